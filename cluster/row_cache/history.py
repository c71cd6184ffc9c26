"""What a holder remembers of recent commits, and its answers to other nodes; pure."""

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from itertools import chain, islice
from typing import Final

import msgspec

from cluster.partition.change_stream import StreamRecord
from cluster.partition.keys import HEADS, HEADS_PARTITION, Head, HeadKey
from cluster.peers.row_messages import Found, Notice, Range, Rows, Wanted
from cluster.row_cache.copies import VALUE_BYTES_MAX, is_noticed
from storage.rows import Reader

KEPT_BYTES_MAX: Final = 16 << 20  # of all partitions: some seconds of the fastest writes
ITEM_BYTES: Final = 100  # of a key or record in memory, besides its own bytes
NOTICE_BYTES_MAX: Final = 1 << 20  # in memory; a node that lacks more empties its copy
NEIGHBOURS_MAX: Final = 1000  # ranges in the answer for one partition, besides the wanted ones

# Gets the key and value of a wanted row. Returns ranges in its partition that readers usually want next.
Neighbours = Callable[[bytes, bytes], Iterable[Range]]


class _Commit(msgspec.Struct, frozen=True, gc=False):
    since: int
    until: int
    keys: tuple[bytes, ...]
    records: tuple[tuple[int, bytes], ...]
    size: int


def head_of(shard: Reader, partition: int) -> Head:
    return HEADS.get(shard, HeadKey(HEADS_PARTITION, partition)) or Head()


class History:
    """`carries` selects the small rows that many pages read, whose new values are sent with notices."""

    def __init__(self, carries: Callable[[bytes], bool] = lambda _key: False) -> None:
        self.neighbours: Neighbours = lambda _key, _value: ()
        self._carries = carries
        self._indexes: dict[int, int] = {}
        self._commits: defaultdict[int, deque[_Commit]] = defaultdict(deque)
        self._order: deque[tuple[deque[_Commit], int]] = deque()  # of all commits, with their sizes
        self._bytes = 0

    def begin(self, partition: int, index: int) -> None:
        """Forget the past of a partition, whose rows now show this index."""
        self._indexes[partition] = index
        self._commits.pop(partition, None)

    def committed(
        self, indexes: Mapping[int, int], written: Iterable[bytes], changes: Iterable[StreamRecord]
    ) -> None:
        keys: defaultdict[int, list[bytes]] = defaultdict(list)
        for key in filter(is_noticed, written):
            keys[key[0] << 8 | key[1]].append(key)
        records: defaultdict[int, list[tuple[int, bytes]]] = defaultdict(list)
        for partition, offset, body in changes:
            records[partition].append((offset, body))
        for partition, index in indexes.items():
            since, self._indexes[partition] = self._indexes.get(partition, index), index
            size = ITEM_BYTES * (2 + len(keys[partition]) + len(records[partition]))
            size += sum(map(len, keys[partition])) + sum([len(body) for _, body in records[partition]])
            commit = _Commit(since, index, tuple(keys[partition]), tuple(records[partition]), size)
            self._commits[partition].append(commit)
            self._order.append((self._commits[partition], size))
            self._bytes += size
        while self._bytes > KEPT_BYTES_MAX:
            commits, size = self._order.popleft()
            commits.popleft()
            self._bytes -= size

    def notice(self, rows: Reader, partition: int, since: int) -> Notice:
        """Return the changes after `since` up to the index of the shard `rows`, whose commit was reported."""
        head = head_of(rows, partition)
        index = head.applied
        commits, first, size = [], index, 0
        for commit in reversed(self._commits[partition]):
            if first <= since or size > NOTICE_BYTES_MAX:
                break
            if commit.until == first:
                commits.append(commit)
                first, size = commit.since, size + commit.size
        if first > since or size > NOTICE_BYTES_MAX:
            return Notice(partition, index, index, head.stream_next)
        written, carried = [], []
        for key in sorted({key for commit in commits for key in commit.keys}):
            if self._carries(key) and len((value := rows.get(key)) or b"") <= VALUE_BYTES_MAX:
                carried.append((key, value))
            else:
                written.append(key)
        records = [record for commit in reversed(commits) for record in commit.records]
        return Notice(partition, first, index, head.stream_next, written, carried, records)

    def answer(self, rows: Reader, wanted: Wanted, bytes_max: int, *, with_neighbours: bool = False) -> Found:
        """Return the wanted rows, up to the first one beyond `bytes_max`."""
        index = head_of(rows, wanted.partition).applied
        values: list[bytes | None] = []
        for key in wanted.keys:
            if bytes_max > 0:
                values.append(value := rows.get(key))
                bytes_max -= 8 + len(value or b"")
        pieces = []
        for start, stop, reverse, rows_max in chain(
            wanted.ranges, self._next_to(wanted, values) if with_neighbours else ()
        ):
            if bytes_max <= 0:
                break
            found: Rows = []
            for key, value in islice(rows.scan(start, stop, reverse=reverse), rows_max):
                found.append((key, value))
                if (bytes_max := bytes_max - len(key) - len(value)) <= 0:
                    break
            if len(found) == rows_max or bytes_max <= 0:
                start, stop = (found[-1][0], stop) if reverse else (start, found[-1][0] + b"\0")
            pieces.append((start, stop, found[::-1] if reverse else found))
            bytes_max -= len(start) + len(stop)
        notice = None if index == wanted.index else self.notice(rows, wanted.partition, wanted.index)
        return Found(index, notice, values, pieces)

    def _next_to(self, wanted: Wanted, values: list[bytes | None]) -> Iterable[Range]:
        rows = ((key, value) for key, value in zip(wanted.keys, values, strict=False) if value is not None)
        ranges = dict.fromkeys(chain.from_iterable(self.neighbours(key, value) for key, value in rows))
        # This moment and its notices are those of one partition.
        partition = wanted.partition.to_bytes(2, "big")
        return islice((near for near in ranges if near[0].startswith(partition)), NEIGHBOURS_MAX)


def bytes_of(notice: Notice | None) -> int:
    """Return about the size of a notice in a message."""
    if notice is None:
        return 0
    carried = sum([len(key) + len(value or b"") for key, value in notice.carried])
    return sum(map(len, notice.written)) + carried + sum([len(body) + 8 for _, body in notice.records])
