"""Writes CSV that spreadsheets open with the right letters, and without taking a name for a formula."""

import re
from collections.abc import Iterable, Sequence
from typing import Final

BYTE_ORDER_MARK: Final = "\ufeff"  # without it, Excel takes UTF-8 for an older character set
FORMULA: Final = re.compile("[=+@\t\r-]")
GUARD: Final = "'"


def write_table(rows: Iterable[Sequence[str]], delimiter: str = ";") -> bytes:
    return (BYTE_ORDER_MARK + "".join(delimiter.join(map(_cell, row)) + "\r\n" for row in rows)).encode()


def _cell(text: str) -> str:
    """Return a quoted cell. Spreadsheets calculate what begins like a formula, even within quotes, so an
    apostrophe precedes it; `unguarded` removes it again."""
    if FORMULA.match(text):
        text = GUARD + text
    doubled = text.replace('"', '""')
    return f'"{doubled}"'


def unguarded(text: str) -> str:
    return text[1:] if text.startswith(GUARD) and FORMULA.match(text[1:]) else text
