"""The delimiter, the quotation marks and the line numbers of CSV."""

import pytest

from node.runtime.csv_rows import SAMPLE_CELLS, SAMPLE_LINES, OpenQuote, read_rows


def read(text):
    return [tuple(row) for row in read_rows(text, lambda cell: cell in ("name", "class"))]


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("delimiter", ",;\t|")
def test_known_cells_decide_about_the_delimiter(delimiter, end):
    lines = ["One, two; three", "", f"name{delimiter} class", f'"Müller, A;\nB"{delimiter}5a', delimiter, "x"]
    assert read(end.join(lines))[1:] == [(3, ["name", "class"]), (4, ["Müller, A;\nB", "5a"]), (7, ["x"])]


def test_excel_declares_its_delimiter():
    assert read("sep=:\nname,class:b") == [(2, ["name,class", "b"])]


def test_a_single_column_is_not_split():
    assert read("name\nMüller, Anna")[1] == (2, ["Müller, Anna"])
    assert read("a|b\nc") == [(1, ["a|b"]), (2, ["c"])]


def test_the_first_delimiter_may_come_late():
    assert read("a\n" * 3 * SAMPLE_LINES + "b, c;class")[-1][1] == ["b, c", "class"]


def test_an_open_quotation_mark_is_named_unless_it_harms_no_other_line():
    assert read('name;class\n"Jo" Doe;5a')[1] == (2, ["Jo Doe", "5a"])
    with pytest.raises(OpenQuote, match="line 2"):
        read('name;class\n"Jo;5a\nAl;5b')


@pytest.mark.parametrize("delimiter", ";\t")
def test_a_comma_loses_a_tie(delimiter):
    text = f"name, first{delimiter}foo\nMüller, Anna{delimiter}5a\nMeier, Bo"
    rows = read_rows(text, lambda cell: cell in ("name", "name, first"))
    assert list(rows)[1].cells == ["Müller, Anna", "5a"]


def test_comments_only_break_a_tie():
    assert read("# a, b, c\nfoo;\nbar;")[1] == (2, ["foo", ""])
    assert read("# see, name, class\nfoo;class")[1] == (2, ["foo", "class"])
    assert read("# no.|name\n1|Anna")[1] == (2, ["1", "Anna"])
    assert read("#,name\n1,a;b;c;d")[1] == (2, ["1", "a;b;c;d"])


def test_words_in_a_note_are_no_headings():
    assert read("name;note\nAnna;lacks, name, class, more")[0] == (1, ["name", "note"])


def test_rows_above_the_first_known_cell_may_be_longer():
    assert read("a,b\nname")[0] == (1, ["a", "b"])


def test_spaces_may_follow_a_closing_quotation_mark():
    rows = read('name;note\nAnna;"a\nb" \n"Bo" ;"c\nd"  ;e\nCy;x')
    assert rows[1:] == [(2, ["Anna", "a\nb"]), (4, ["Bo", "c\nd", "e"]), (6, ["Cy", "x"])]


def test_an_open_quotation_mark_in_the_first_row_is_named():
    with pytest.raises(OpenQuote, match="line 1"):
        read('a,class,"b\nc')


def test_the_caller_judges_few_cells_of_wide_rows_and_each_only_once():
    judged = []
    line = ";".join(map(str, range(10 * SAMPLE_CELLS)))
    read_rows(f"{line}\n" * SAMPLE_LINES, lambda cell: bool(judged.append(cell)))
    assert len(judged) == SAMPLE_CELLS + 1  # and the whole line
