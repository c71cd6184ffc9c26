"""A connection to the search index that keeps large results until the index changes.

Many people search for the same common words, and type the same first letters. Those searches read the most
rows.
"""

import sqlite3
from collections.abc import Callable, Hashable
from typing import Any, Final

KEPT_MAX: Final = 32  # results of a connection, each of up to 1,000 rows: about 8 MB
KEPT_ROWS_MIN: Final = 100  # shorter results are cheap, and would replace the others


class ReadConnection(sqlite3.Connection):
    """One thread at a time uses it, and only reads."""

    def __init__(self, *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords)
        self._version = 0
        self._kept: dict[Hashable, list[Any]] = {}  # the least recently used first

    def kept(self, name: Hashable, read: Callable[[], list[Any]]) -> list[Any]:
        """Return the result of `read`, which must depend only on the index and `name`. Nobody may change
        it."""
        (version,) = self.execute("PRAGMA data_version").fetchone()  # differs after each commit of the writer
        if version != self._version:
            self._version, self._kept = version, {}
        rows = self._kept.pop(name, None) or read()
        if len(rows) >= KEPT_ROWS_MIN:
            self._kept[name] = rows
            if len(self._kept) > KEPT_MAX:
                del self._kept[next(iter(self._kept))]
        return rows
