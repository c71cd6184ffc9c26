"""Values that were computed from rows, kept until a commit writes one of those rows; pure.

The computation reads through a `Recorder`, which notes every key that it looks up, whether the row exists or
not, and the prefix of every range that it scans. Commits note the keys that they wrote. A value is used again
only if none of its keys was written since, so it equals what the computation would return now. In particular,
access checks among the reads stay exact.

A computation must depend on nothing but its rows, its name and its stamp, and nobody may change its result.
So it is also kept in a run that has guessed rows of other nodes, unless it has missed some itself.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator
from itertools import repeat
from typing import Any, Final

from cluster.row_cache.exactness import exactness
from storage.keys import after
from storage.rows import Reader

# A scan depends on all rows with the same partition, kind and first id; a wider one is never cached.
PREFIX_BYTES: Final = 11
WRITTEN_MAX: Final = 40_000  # keys and prefixes, about 5 MB; values from before them are computed again
VALUE_BYTES: Final = 500  # of a value, besides its keys and what its computation reports
KEY_BYTES: Final = 70


class _Value:
    __slots__ = ("checked", "keys", "result", "size", "stamp")

    def __init__(self, result: Any, stamp: Hashable, keys: list[bytes], checked: int, size: int) -> None:
        self.result = result
        self.stamp = stamp
        self.keys = keys
        self.checked = checked  # the number of the last commit after which it was known to be valid
        self.size = size


class DerivedValues:
    """One task owns it. With `bytes_max` 0 nothing is kept."""

    def __init__(self, bytes_max: int) -> None:
        self._half = bytes_max // 2
        self._young: dict[Hashable, _Value] = {}  # two generations, as in `ByteCache`
        self._old: dict[Hashable, _Value] = {}
        self._young_bytes = 0
        self._commit = 0
        self._written: dict[bytes, int] = {}  # key or prefix → the last commit that wrote it
        self._written_since = 0  # `_written` has all commits after this one

    def changed(self, keys: Iterable[bytes]) -> None:
        """Note the keys that a commit wrote."""
        if not self._young and not self._old:
            return
        self._commit = commit = self._commit + 1
        written = self._written
        for key in keys:
            written[key] = written[key[:PREFIX_BYTES]] = commit
        if len(written) > WRITTEN_MAX:
            written.clear()
            self._written_since = commit

    def clear(self) -> None:
        self._young, self._old, self._written, self._young_bytes = {}, {}, {}, 0

    def get[T](
        self,
        rows: Reader,
        name: Hashable,
        compute: Callable[[Reader], T],
        stamp: Hashable = None,
        size: Callable[[T], int] | None = None,
    ) -> T:
        """Return `compute(rows)`. `name` identifies the computation with its arguments. A value with another
        `stamp` is replaced; it is for arguments that never return, such as times. `size` gives the bytes of a
        result that is not small."""
        if not (self._half and exactness.is_current):
            return compute(rows)
        value = self._young.get(name)
        if value is None and (value := self._old.pop(name, None)) is not None:
            self._keep(name, value)
        if value is not None and exactness.overtaken and _is_overtaken(value.keys):
            return compute(rows)
        if value is None or value.stamp != stamp or (value.checked != self._commit and self._is_old(value)):
            recorder = Recorder(rows)
            result, is_complete = (
                _by_itself(compute, recorder) if exactness.attempt else (compute(recorder), True)
            )
            is_exact = is_complete and exactness.is_current
            if (
                recorder.is_unbounded
                or not is_exact
                or (exactness.overtaken and _is_overtaken(recorder.keys))
            ):
                return result
            held = VALUE_BYTES + KEY_BYTES * len(recorder.keys) + (size(result) if size else 0)
            value = _Value(result, stamp, recorder.keys, self._commit, held)
            self._keep(name, value)
        elif type(rows) is Recorder:  # the outer computation depends on the same rows
            rows.keys += value.keys
        known: T = value.result
        return known

    def stage[T](
        self,
        rows: Reader,
        name: Hashable,
        compute: Callable[[Reader], T],
        size: Callable[[T], int] | None = None,
    ) -> T:
        """Like `get`, but only for the further runs of a request that fetches rows of other nodes. So
        `compute` may also depend on the time, or on the search index."""
        if not exactness.attempt:
            return compute(rows)
        return self.get(rows, name, compute, exactness.attempt, size)

    def _is_old(self, value: _Value) -> bool:
        checked = value.checked
        if checked < self._written_since:
            return True
        if max(map(self._written.get, value.keys, repeat(0)), default=0) > checked:
            return True
        value.checked = self._commit
        return False

    def _keep(self, name: Hashable, value: _Value) -> None:
        replaced = self._young.get(name)
        self._young[name] = value
        self._young_bytes += value.size - (replaced.size if replaced else 0)
        if self._young_bytes > self._half:
            self._old, self._young, self._young_bytes = self._young, {}, 0


def _by_itself[T](compute: Callable[[Reader], T], rows: Reader) -> tuple[T, bool]:
    """Return the result, and whether no row was guessed for it. A computation may cut its work short after a
    guess, so it must not learn of earlier ones."""
    earlier, exactness.guesses = exactness.guesses, 0
    try:
        return compute(rows), not exactness.guesses
    finally:
        exactness.guesses += earlier


def _is_overtaken(keys: list[bytes]) -> bool:
    return not exactness.overtaken.isdisjoint([key[:2] for key in keys])


class Recorder:
    """A Reader that notes on which rows the results of its reads depend."""

    __slots__ = ("is_unbounded", "keys", "rows")

    def __init__(self, rows: Reader) -> None:
        self.rows = rows
        self.keys: list[bytes] = []  # and prefixes
        self.is_unbounded = False  # a scan went beyond one prefix

    def get(self, key: bytes) -> bytes | None:
        self.keys.append(key)
        return self.rows.get(key)

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        keys = list(keys)
        self.keys += keys
        return self.rows.get_many(keys)

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        prefix = start[:PREFIX_BYTES]
        self.keys.append(prefix)
        if len(prefix) < PREFIX_BYTES or not (stop.startswith(prefix) or stop <= after(prefix)):
            self.is_unbounded = True
        return self.rows.scan(start, stop, reverse=reverse)
