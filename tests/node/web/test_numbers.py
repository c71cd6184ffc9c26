"""Typed numbers are read as they were meant, or not at all."""

from decimal import Decimal

import pytest

from node.web.numbers import read_number


@pytest.mark.parametrize(
    ("typed", "mark", "meant"),
    [
        ("1,000", ".", "1000"), ("1.000", ",", "1000"), ("1,000", ",", None), ("1.000", ".", None),
        ("2,5", ".", "2.5"), ("0,001", ".", "0.001"), (".5", ".", "0.5"), ("1.000,5", ",", "1000.5"),
        ("1,000,000", ",", "1000000"), ("1,000,5", ".", None), ("1\u202f000", "", "1000"),
        ("1.000", "", "1000"), (" 30 ", "", "30"), ("2,5", "", None), ("1e3", "", None), ("-1", "", None),
        ("", "", None), ("1 2", "", None), ("9" * 5000, "", None),
    ],
    ids=lambda value: ascii(value)[:12],
)  # fmt: skip
def test_a_number_is_never_guessed(typed, mark, meant):
    assert read_number(typed, mark) == (meant and Decimal(meant))
