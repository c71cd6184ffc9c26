"""Reads CSV as spreadsheets and people save it: with commas, semicolons, tabs or bars; pure.

The delimiter is the one that Excel's first line `sep=` declares, or else the one that yields the most cells
that the caller knows, such as its headings. Counting the characters would fail for "Müller, Anna;5a".
"""

import csv
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final, NamedTuple

DELIMITERS: Final = ",;\t|"
SAMPLE_LINES: Final = 50  # at the beginning, and as many later ones with a delimiter
_DECLARED: Final = re.compile(r'"?sep=([^"\n])"?\n?')
_ANY_DELIMITER: Final = re.compile(f"[{DELIMITERS}]")

IsKnown = Callable[[str], bool]


class Row(NamedTuple):
    line: int  # on which it begins, from 1
    cells: list[str]  # without spaces around them


class OpenQuote(ValueError):
    """A quotation mark is not closed, so its cell would swallow the next rows."""

    def __init__(self, line: int) -> None:
        super().__init__(f"line {line}: check its quotation marks")
        self.line = line


def read_rows(text: str, is_known: IsKnown) -> Iterator[Row]:
    """Yield the rows that are not empty. Raises OpenQuote."""
    lines = re.findall("[^\n]*\n|[^\n]+", re.sub("\r\n?", "\n", text))
    if lines and (declared := _DECLARED.fullmatch(lines[0])):
        return _rows(["\n", *lines[1:]], declared[1])
    later = (line for line in lines[SAMPLE_LINES:] if line[0] != "#" and _ANY_DELIMITER.search(line))
    return _rows(lines, find_delimiter([*lines[:SAMPLE_LINES], *islice(later, SAMPLE_LINES)], is_known))


def find_delimiter(lines: Sequence[str], is_known: IsKnown) -> str:
    """Of delimiters that yield equally many known cells, one that splits no row into more cells than the
    headings have is the best, and then the one that splits most. Bars also stand for letters, so only known
    cells speak for them."""

    def fit(delimiter: str) -> tuple[int, int, int]:
        rows: list[list[str]] = []
        with suppress(OpenQuote):  # reported if this delimiter is the best
            rows.extend(row.cells for row in _rows(lines, delimiter))
        known = [sum(map(is_known, cells)) for cells in rows]
        width = max((len(cells) for cells, count in zip(rows, known, strict=True) if count), default=0)
        too_long = sum(any(cells[width:]) for cells in rows) if width else 0
        return sum(known), -too_long, 0 if delimiter == "|" else sum(len(cells) - 1 for cells in rows)

    return max(DELIMITERS, key=fit)


def split_line(line: str, delimiter: str) -> list[str]:
    """Return the cells of a single line, whatever its quotation marks."""
    try:
        return [cell.strip() for cell in next(csv.reader([line], delimiter=delimiter, skipinitialspace=True))]
    except csv.Error:  # a cell has more than 128 KiB
        return [line.strip()]


def _rows(lines: Sequence[str], delimiter: str) -> Iterator[Row]:
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=True, strict=True)
    while (line := reader.line_num + 1) <= len(lines):
        try:
            cells = [cell.strip() for cell in next(reader)]
        except csv.Error:
            if reader.line_num > line:
                raise OpenQuote(line) from None
            cells = split_line(lines[line - 1], delimiter)
        if any(cells):
            yield Row(line, cells)
