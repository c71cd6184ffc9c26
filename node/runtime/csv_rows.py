"""Reads CSV as spreadsheets and people save it: with commas, semicolons, tabs or bars; pure.

The delimiter is the one that Excel's first line `sep=` declares, or else the one that yields the most cells
that the caller knows, such as its headings. Counting the characters would fail for "Müller, Anna;5a".
Lines that begin with "#" only break a tie.
"""

import csv
import re
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import islice
from typing import Final, NamedTuple

DELIMITERS: Final = ";\t,|"  # the earlier one wins a tie, because names and notes have commas
SAMPLE_LINES: Final = 50  # at the beginning, and as many later ones with a delimiter
SAMPLE_CELLS: Final = 100  # of a row, in which known cells are looked for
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
    """Return the delimiter that fits best. One whose first known cells are in a row of data, below the
    headings that another delimiter yields, has only found words in a note."""
    is_known = cache(is_known)
    samples = {delimiter: _sample(lines, delimiter, is_known) for delimiter in DELIMITERS}
    data_lines = {line for sample in samples.values() for line in sample.data_lines}
    return max(DELIMITERS, key=lambda one: (samples[one].first_line not in data_lines, samples[one].fit))


class _Fit(NamedTuple):
    """The evidence for a delimiter, with the strongest reason first."""

    known_cells: int
    minus_long_rows: int  # with more cells than the headings
    is_unusual_in_text: bool  # a semicolon or tab next to known cells, unlike the comma of "Name, Vorname"
    splits: int  # none for bars, which also stand for letters
    known_in_comments: int  # headings may begin with "#", too


class _Sample(NamedTuple):
    fit: _Fit
    first_line: int  # with known cells; 0 if there is none
    data_lines: list[int]  # later ones with as many cells


def _sample(lines: Sequence[str], delimiter: str, is_known: IsKnown) -> _Sample:
    rows: list[Row] = []
    known_rows: list[Row] = []
    known_cells = known_in_comments = 0
    for row in _sampled_rows(lines, delimiter):
        count = sum(map(is_known, row.cells[:SAMPLE_CELLS]))
        if row.cells[0].startswith("#") and row.cells[0] != "#":  # alone, it heads a column of numbers
            known_in_comments += count
            continue
        rows.append(row)
        if count:
            known_rows.append(row)
            known_cells += count
    splits = 0 if delimiter == "|" else sum(len(row.cells) - 1 for row in rows)
    if not known_rows:
        return _Sample(_Fit(0, 0, False, splits, known_in_comments), 0, [])
    first, width = known_rows[0], max(len(row.cells) for row in known_rows)
    later = [row for row in rows if row.line > first.line]
    long_rows = sum(any(row.cells[width:]) for row in later)
    fit = _Fit(known_cells, -long_rows, width > 1 and delimiter in ";\t", splits, known_in_comments)
    return _Sample(fit, first.line, [row.line for row in later if len(row.cells) == len(first.cells) > 1])


def _sampled_rows(lines: Sequence[str], delimiter: str) -> Iterator[Row]:
    try:
        yield from _rows(lines, delimiter)
    except OpenQuote as error:  # reported if this delimiter is the best, so its line must count
        yield Row(error.line, split_line(lines[error.line - 1], delimiter))


def split_line(line: str, delimiter: str) -> list[str]:
    """Return the cells of a single line, whatever its quotation marks."""
    try:
        return [cell.strip() for cell in next(csv.reader([line], delimiter=delimiter, skipinitialspace=True))]
    except csv.Error:  # a cell has more than 128 KiB
        return [line.strip()]


def _rows(lines: Sequence[str], delimiter: str) -> Iterator[Row]:
    padded_quote = re.compile(f'" +(?={re.escape(delimiter)}|$)')
    start = 0
    while start < len(lines):
        rest = range(start, len(lines))
        cells, line_count = _first_row((lines[at] for at in rest), delimiter)
        if cells is None:  # the strict reader refuses spaces after a closing quotation mark
            cells, line_count = _first_row((padded_quote.sub('"', lines[at]) for at in rest), delimiter)
        if cells is None:
            if line_count > 1:
                raise OpenQuote(start + 1)
            cells = split_line(lines[start], delimiter)
        if any(cells):
            yield Row(start + 1, cells)
        start += line_count


def _first_row(lines: Iterator[str], delimiter: str) -> tuple[list[str] | None, int]:
    """Return the cells, or None if the quotation marks are wrong; and the number of lines that were read."""
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=True, strict=True)
    try:
        return [cell.strip() for cell in next(reader)], reader.line_num
    except csv.Error:
        return None, reader.line_num
