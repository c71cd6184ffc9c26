"""Plans of seats that are made from a few numbers."""

from node.features.booking.simple_plans import make_rows, row_label


def test_rows_have_letters_seats_numbers_and_aisles_are_gaps():
    rows = make_rows(2, 6, {2, 4, 6})
    assert [row.label for row in rows] == ["A", "B"]
    assert rows[0].seats == rows[1].seats == ("1", "2", "", "3", "4", "", "5", "6")
    assert [row_label(number) for number in (0, 25, 26, 51, 52, 701, 702)] == [
        *("A", "Z", "AA", "AZ", "BA", "ZZ", "AAA")
    ]
