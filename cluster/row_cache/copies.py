"""The rows that a node has cached of partitions that it does not hold; pure.

Invariant: each row and range of a `Copy` equals the partition at every index from the one at which it was
stored up to `Copy.index`. So a copy is a replica with holes, which also serves readers of a slightly older
index.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from typing import Final

import msgspec

from cluster.peers.row_messages import Found, Notice, Wanted
from storage.keys import after

ROW_BYTES: Final = 200  # of memory, besides key and value
VALUE_BYTES_MAX: Final = 16 << 10  # larger rows, such as batches of topics, are seldom read twice
APPLICATION_KINDS: Final = 0x20  # the first one
LIST_BYTES: Final = 12  # of a key in a family: its partition, family, owner and kind


def is_noticed(key: bytes) -> bool:
    """Return whether notices name this row, so that it can be cached. Mailboxes and change streams change
    with nearly every entry, and few pages read them."""
    return len(key) > 2 and key[2] >= APPLICATION_KINDS


class Piece(msgspec.Struct, frozen=True, gc=False):
    """All rows with start <= key < stop. The garbage collector skips it."""

    start: bytes
    stop: bytes
    rows: tuple[tuple[bytes, bytes], ...]
    since: int

    def between(self, start: bytes, stop: bytes) -> tuple[tuple[bytes, bytes], ...]:
        return self.rows[bisect_left(self.rows, (start,)) : bisect_left(self.rows, (stop,))]


def _bytes_of(piece: Piece) -> int:
    return 2 * ROW_BYTES + sum([ROW_BYTES + len(key) + len(value) for key, value in piece.rows])


class Copy:
    """The known parts of one partition."""

    __slots__ = ("_pieces", "_starts", "bytes", "index", "rows")

    def __init__(self, index: int = 0) -> None:
        self.index = index  # 0 before the first notice
        self.bytes = 0
        self.rows: dict[bytes, tuple[bytes | None, int]] = {}  # the value, None if absent, and since when
        self._pieces: list[Piece] = []  # disjoint, in order
        self._starts: list[bytes] = []

    def clear(self) -> None:
        self.rows, self._pieces, self._starts, self.bytes = {}, [], [], 0

    def find(self, key: bytes) -> tuple[bytes | None, int] | None:
        """Return a row as `rows` has it, also from a piece; None if it is not known."""
        known = self.rows.get(key)
        if known is not None or not (at := bisect_right(self._starts, key)):
            return known
        piece = self._pieces[at - 1]
        if key >= piece.stop:
            return None
        at = bisect_left(rows := piece.rows, (key,))
        return rows[at][1] if at < len(rows) and rows[at][0] == key else None, piece.since

    def piece_at(self, bound: bytes, *, reverse: bool = False) -> Piece | None:
        """Return the piece with the keys from `bound` on, or with those just before it."""
        at = (bisect_left if reverse else bisect_right)(self._starts, bound) - 1
        if at >= 0 and (bound <= self._pieces[at].stop if reverse else bound < self._pieces[at].stop):
            return self._pieces[at]
        return None

    def pieces(self) -> Iterable[Piece]:
        return self._pieces

    def advance(self, notice: Notice) -> None:
        """Go on to a later index. Everything is forgotten if the notice leaves a gap."""
        assert notice.index > self.index
        if notice.since > self.index:
            self.clear()
        self.index = notice.index
        if not self.bytes:
            return
        for key in notice.written:
            self._forget(key)
        for key, value in notice.carried:
            if self._forget(key):
                self._keep(key, value)

    def add(self, wanted: Wanted, found: Found, *, is_shared: bool) -> None:
        """Store an answer for this index. A copy that `is_shared` outlives it, so it keeps only small rows
        that notices name."""
        assert found.index == self.index
        for key, value in zip(wanted.keys, found.values, strict=False):
            if key not in self.rows and not (is_shared and not _is_cacheable(key, value)):
                self._keep(key, value)
        for start, stop, rows in found.pieces:
            if not is_shared or (is_noticed(start) and all(_is_cacheable(*row) for row in rows)):
                self._fill(Piece(start, stop, tuple(rows), self.index))

    def _keep(self, key: bytes, value: bytes | None) -> None:
        self.rows[key] = value, self.index
        self.bytes += ROW_BYTES + len(key) + len(value or b"")

    def _forget(self, key: bytes) -> bool:
        """Drop the row, and its list from the piece around it. Returns whether the row was there."""
        if (piece := self.piece_at(key)) is not None:
            at = bisect_left(self._starts, piece.start)
            del self._pieces[at], self._starts[at]
            self.bytes -= _bytes_of(piece)
            self._keep_other_lists(piece, key[:LIST_BYTES])
        known = self.rows.pop(key, None)
        if known is not None:
            self.bytes -= ROW_BYTES + len(key) + len(known[0] or b"")
        return known is not None

    def _keep_other_lists(self, piece: Piece, prefix: bytes) -> None:
        """Keep what a piece with several lists of one owner has before and after one of them."""
        if len(piece.start) == len(piece.stop) == LIST_BYTES:
            for start, stop in ((piece.start, prefix), (after(prefix), piece.stop)):
                self._fill(Piece(start, stop, piece.between(start, stop), piece.since))

    def _fill(self, piece: Piece) -> None:
        """Add the parts of a piece that lie between the known ones."""
        start = piece.start
        while start < piece.stop:
            if (known := self.piece_at(start)) is not None:
                start = known.stop
                continue
            at = bisect_right(self._starts, start)
            stop = min([piece.stop, *self._starts[at : at + 1]])
            is_whole = start == piece.start and stop == piece.stop
            part = piece if is_whole else Piece(start, stop, piece.between(start, stop), piece.since)
            self._pieces.insert(at, part)
            self._starts.insert(at, start)
            self.bytes += _bytes_of(part)
            start = stop


def _is_cacheable(key: bytes, value: bytes | None) -> bool:
    return is_noticed(key) and len(value or b"") <= VALUE_BYTES_MAX


class Copies(dict[int, Copy]):
    """The copies of all absent partitions, within a limit of memory."""

    def __init__(self, bytes_max: int) -> None:
        super().__init__()
        self.evicted = 0  # copies that were emptied
        self._bytes_max = bytes_max
        self._bytes_bound = 0  # at least the size of all copies

    @property
    def bytes(self) -> int:
        return sum([copy.bytes for copy in self.values()])

    def advance(self, notice: Notice) -> None:
        """Like `Copy.advance`, which can split pieces, and so needs memory."""
        copy = self[notice.partition]
        self._bytes_bound -= copy.bytes
        copy.advance(notice)
        self._resized(copy)

    def add(self, wanted: Wanted, found: Found) -> None:
        """Cache an answer, unless a notice has overtaken it."""
        copy = self.get(wanted.partition)
        if copy is None or copy.index != found.index:
            return
        self._bytes_bound -= copy.bytes
        copy.add(wanted, found, is_shared=True)
        self._resized(copy)

    def _resized(self, copy: Copy) -> None:
        self._bytes_bound += copy.bytes
        if self._bytes_bound > self._bytes_max:
            self._bytes_bound = self.bytes
        # The largest copy has gone longest without being emptied. Its frequent rows soon return.
        while self._bytes_bound > self._bytes_max:
            largest = max(self.values(), key=lambda copy: copy.bytes)
            self._bytes_bound -= largest.bytes
            self.evicted += 1
            largest.clear()
