"""Score sheets as spreadsheets and people save them."""

import pytest

from node.features.booking.guest_list import FORMS
from node.features.contests.access import ContestAccess
from node.features.contests.marking_commands import MarkChange
from node.features.contests.marking_views import MarkedEntry, MarkSheet
from node.features.contests.rows import Ballot, Contest, ContestTerms
from node.features.contests.score_sheets import read_score_sheet, write_score_sheet
from node.web.i18n import Catalogue

LANGUAGES = list(Catalogue().languages.values())
ACCESS = ContestAccess(1, Contest(1, ContestTerms("Water", 0, half_marks=True), ()), None, 1)
SHEET = MarkSheet(ACCESS, 0, Ballot(), order=(1, 2, 0), entries={}, first=1, numbers=[1, 2])


def entry(number, title, mark=None, comment="", held=False):
    return MarkedEntry(str(number), number, title, "", "", "", "", False, mark, comment, held)


def read(text, title="Möwe", encoding="utf-8"):
    return read_score_sheet(text.encode(encoding), SHEET, [entry(1, title), entry(2, "Duck")], LANGUAGES)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("t", LANGUAGES)
def test_our_own_sheet_comes_back_unchanged(form, t):
    entries = [entry(1, '=1+1; "@x"', 17.5, "- soft,\n+ calm", held=True), entry(2, "Duck")]
    reading = read_score_sheet(write_score_sheet(SHEET, entries, t, form), SHEET, entries, LANGUAGES)
    assert reading[:3] == ({2: MarkChange(1, 35, held=True)}, [], [])


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "cp1252", "mac-roman"])
@pytest.mark.parametrize("separator", ",;\t")
def test_rows_and_columns_may_move(encoding, separator):
    text = "Abend\r\n\r\nPunkte (1-20)|Bemerkung|Titel|Nr.|Kommentar\r\n"
    text += '9||Duck|2\r\n"17,5"|x|Möwe|001|"\'- grün\nschön"\r\n1|||3'
    reading = read(text.replace("|", separator), encoding=encoding)
    assert reading[:3] == ({4: MarkChange(2, 18), 5: MarkChange(1, 35, "- grün\nschön")}, [3], [])


@pytest.mark.parametrize(
    "text",
    ["Number;Mark;Held;Note\n1;9;x;3", "Numéro;Note;Mise de côté\n1;9;OUI", "Número;Nota;Apartada\n1;9;Sí"],
)
def test_a_note_is_the_mark_unless_another_column_has_it(text):
    assert read(text)[:3] == ({2: MarkChange(1, 18, held=True)}, [], [])


@pytest.mark.parametrize(
    "headings", ["N°;Notes;Commentaires", "Numéro;Note /20;Remarques", "N.º;Puntuación;Comentarios"]
)
def test_french_and_spanish_headings(headings):
    assert read(f"{headings}\n1;9;bien")[:3] == ({2: MarkChange(1, 18, "bien")}, [], [])


@pytest.mark.parametrize("cell", ["17.5", "17,50", "17½", "17 ½", "17 1/2", "'17.5", "17.5/20"])
def test_spellings_of_a_half_mark(cell):
    assert read(f"Number;Mark\n1;{cell}", encoding="cp1252").changes == {2: MarkChange(1, 35)}


@pytest.mark.parametrize(
    ("title", "cell"),
    [
        ("1/2", "01. Feb"), ("007", "7"), ("May 5", "05/05/2027"), ("5 am", "05:00:00"), ("true", "WAHR"),
        ("1234567890123", "1,23E+12"), ("Łódź 🦢", "?ód? ??"), ("-ish", "#NAME?"), ("It's me", "ITS ME"),
        ("1/2", "01-févr"), ("1/4", "01-abr"), ("true", "VRAI"),
    ],
)  # fmt: skip
def test_a_spreadsheet_may_mangle_a_title(title, cell):
    assert not read(f"Number;Title;Mark\n1;{cell};5", title).faults
    assert read(f"Number;Title;Mark\n1;{cell};5", "Swan 2").faults


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        *(
            (f"1,,{cell}", f"Line 2: “{cell}” is not")
            for cell in ("21", "17.25", "17. Mai", "7/10", "-1", "nan")
        ),
        ("1,,17,5", "Line 2: The cells do not fit"),
        ("1,Duck,5", "Line 2: Entry 1 is “Möwe”, not “Duck”"),
        ("4,,5", "Line 2: No entry has the number “4”"),
        (",Duck,5", "Line 2: No entry"),
        ('1,,5,"a\nb"\n1,,6', "Line 4: Entry 1 is already on line 2"),
        ('1,,5,"a\n2,,6', "Line 2: A quotation mark"),
        ("1,,5,,perhaps", "Line 2: Write “x”"),
        pytest.param("1,,5," + "a" * 1001, "Line 2: The comment has more", id="long"),
        ("1,Möwe,", "The sheet has no marks"),
    ],
)
def test_a_bad_line_is_named(lines, message):
    [fault] = read(f"Number,Title,Mark,Comment,Held\n{lines}").faults
    assert fault.text(LANGUAGES[0]).startswith(message)


@pytest.mark.parametrize(
    ("text", "cause"),
    [("PK\x03\x04", "workbook"), ("%PDF", "file"), ("", "headings"), ("No,Mark,Score\n1,2,3", "columns")],
)
def test_other_files_are_explained(text, cause):
    [fault] = read(text).faults
    assert fault.cause == cause and fault.text(LANGUAGES[1])
