"""The delimiter, the quotation marks and the line numbers of CSV."""

import pytest

from node.runtime.csv_rows import SAMPLE_LINES, OpenQuote, read_rows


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
