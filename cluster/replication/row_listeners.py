"""Tells caches and background tasks which rows a commit wrote, each only those of the kinds that it uses."""

from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import chain
from typing import Final

KIND_AT: Final = 2  # in a key: its kind, or its family if it has one (`storage.keys`)

RowListener = Callable[[Iterable[bytes]], None]


class RowListeners:
    def __init__(self) -> None:
        self._listeners: list[tuple[RowListener, frozenset[int]]] = []

    def add(self, listener: RowListener, kinds: Collection[int] = ()) -> None:
        """Without `kinds`, the listener gets all keys."""
        self._listeners.append((listener, frozenset(kinds)))

    def notify(self, written: Sequence[Iterable[bytes]]) -> None:
        """Call each listener at most once, in the order in which they were added."""
        keys = list(chain.from_iterable(written))
        if not keys:
            return
        present = {key[KIND_AT] for key in keys}
        for listener, kinds in self._listeners:
            if not kinds:
                listener(keys)
            elif not kinds.isdisjoint(present):
                listener([key for key in keys if key[KIND_AT] in kinds])
