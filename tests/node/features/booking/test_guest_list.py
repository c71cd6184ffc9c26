"""The list of bookings: spreadsheets read it in every language, and calculate nothing in it."""

import csv
from io import StringIO

import pytest

from node.features.booking.guest_list import FORMS, SEPARATORS, plain, usual_form, write_guest_list

NASTY = (
    "=1+1", "+1", "-1", "@SUM(A1)", " =1", "\t=1", "\r\n=1", "\uff1d1+1", "x\n=2", '"=1', "'=1",
    'a";=1+1;"b', "a,=HYPERLINK(1)", "a; \t@b",
)  # fmt: skip
BEGINS = tuple("=+-@\uff1d\uff0b\uff0d\uff20")


@pytest.mark.parametrize("form", FORMS)
def test_no_text_becomes_a_formula_even_with_another_separator(form):
    data = write_guest_list([["Name", "Seats"], *([text, "A 1"] for text in NASTY)], form)
    text = data.decode("utf-16" if form == "tab" else "utf-8-sig")
    rows = list(csv.reader(StringIO(text), delimiter=SEPARATORS[form]))
    assert len(rows) == 1 + len(NASTY) and all(len(row) == 2 for row in rows)
    for separator in SEPARATORS.values():
        for row in csv.reader(StringIO(text), delimiter=separator):
            assert not [
                cell for cell in row if cell.strip(" \"'\t").startswith(BEGINS) and "'" not in cell
            ], row


def test_names_stay_readable():
    names = ("Zoë Müller-Lüdenscheidt", "Ada, the first", "Søren (2 + 1)", "李小龍", "a - b", "x@y.org")
    assert [plain(name) for name in names] == list(names)
    assert (usual_form("en"), usual_form("de")) == ("comma", "semicolon")
