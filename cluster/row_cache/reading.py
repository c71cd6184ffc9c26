"""One request's view of the partitions that other nodes hold; pure.

A `Reading` pins each partition to the index that its copy had at the first access, and holders answer for
that index. So it never mixes two moments of a partition, and it keeps what it has fetched, however fast rows
change.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from cluster.peers.row_messages import Found, Range, Wanted
from cluster.row_cache.copies import Copy, Piece
from cluster.row_cache.read_ahead import read_ahead

FIRST_ROWS: Final = 40  # of a range: enough for a page, and for a few hidden entries
LATER_ROWS: Final = 512  # if a scan goes on after them


class Moved(Exception):
    """No holder can show the moment of which rows were already read."""


class Reading:
    """`on_miss` is called when rows are lacking. If it returns True, it has fetched some of `wanted`;
    otherwise they pass for absent."""

    def __init__(self, copies: Mapping[int, Copy], on_miss: Callable[[Reading], bool]) -> None:
        self._copies = copies
        self._on_miss = on_miss
        self.has_missed = False  # rows have passed for absent since the last `wanted`
        self._own: dict[int, Copy] = {}  # at the pinned indexes
        self._used: set[int] = set()  # partitions of which this run has read something
        self._keys: defaultdict[int, dict[bytes, None]] = defaultdict(dict)
        self._ranges: defaultdict[int, dict[Range, None]] = defaultdict(dict)

    def overtaken(self) -> frozenset[bytes]:
        """Return the pinned partitions for which a notice has come, as their keys begin."""
        copies = self._copies
        return frozenset(
            number.to_bytes(2, "big")
            for number, own in self._own.items()
            if number not in copies or copies[number].index != own.index
        )

    def begin_again(self) -> None:
        """Note that all results so far were thrown away."""
        self._used.clear()

    # --- reading ---------------------------------------------------------------------------------------
    def get_many(self, keys: Iterable[tuple[int, bytes]], values: dict[bytes, bytes]) -> None:
        """Add the existing ones of these rows, each with its partition, to `values`."""
        while True:
            missing = []
            for partition, key in keys:
                known = self._row(partition, key)
                if known is None:
                    missing.append((partition, key))
                    self._keys[partition][key] = None
                else:
                    self._used.add(partition)
                    if known[0] is not None:
                        values[key] = known[0]
            if not missing or not self._has_fetched():
                return
            keys = missing

    def scan(self, partition: int, start: bytes, stop: bytes, reverse: bool) -> Iterator[tuple[bytes, bytes]]:
        count, goes_on = 0, False
        while start < stop:
            piece = self._piece(partition, stop if reverse else start, reverse)
            if piece is None:
                # A scan that goes on and on doubles its rows, and so takes few rounds.
                rows_max = max(LATER_ROWS, count) if goes_on else FIRST_ROWS
                rows_max = max(rows_max, read_ahead.rows)
                self._ranges[partition][start, stop, reverse, rows_max] = None
                if not self._has_fetched():
                    return
                continue
            self._used.add(partition)
            rows = piece.between(start, stop)
            yield from reversed(rows) if reverse else rows
            start, stop = (start, piece.start) if reverse else (piece.stop, stop)
            count, goes_on = count + len(rows), True

    def _has_fetched(self) -> bool:
        self.has_missed = not self._on_miss(self)
        return not self.has_missed

    def _pinned(self, partition: int) -> Copy:
        own = self._own.get(partition)
        if own is None:
            shared = self._copies.get(partition) or Copy()
            own = self._own[partition] = Copy(shared.index)
        return own

    def _row(self, partition: int, key: bytes) -> tuple[bytes | None, int] | None:
        own = self._own.get(partition) or self._pinned(partition)
        shared = self._copies.get(partition)
        if shared is not None and (known := shared.find(key)) and known[1] <= own.index <= shared.index:
            return known
        return own.find(key) if own.bytes else None

    def _piece(self, partition: int, bound: bytes, reverse: bool) -> Piece | None:
        own, shared = self._pinned(partition), self._copies.get(partition)
        piece = shared.piece_at(bound, reverse=reverse) if shared is not None else None
        if shared is not None and piece is not None and piece.since <= own.index <= shared.index:
            return piece
        return own.piece_at(bound, reverse=reverse)

    # --- fetching --------------------------------------------------------------------------------------
    def wanted(self) -> list[Wanted]:
        """Return what was lacking since the last call."""
        wanted = [
            Wanted(
                partition,
                self._own[partition].index,
                list(self._keys[partition]),
                list(self._ranges[partition]),
            )
            for partition in sorted({*self._keys, *self._ranges})
        ]
        self._keys.clear()
        self._ranges.clear()
        self.has_missed = False
        return wanted

    def add(self, wanted: Wanted, found: Found) -> None:
        """Raises Moved."""
        if found.notice is not None:
            if wanted.partition in self._used:
                raise Moved(wanted.partition)
            self._own[wanted.partition] = Copy(found.index)
        self._own[wanted.partition].add(wanted, found, is_shared=False)
