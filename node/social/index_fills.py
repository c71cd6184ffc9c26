"""Fills an index for the rows that an earlier version has stored, in steps.

A feature declares an `IndexFill`, and one type that is both its command (`begin`) and its work (`go_on`).
Leaders send the command with `app.fill`. Apply functions write the index if `is_kept`,
and readers rely on it once it `is_complete`.
"""

from collections.abc import Callable
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.keys import PostKey
from node.social.state_machine import encode
from storage.ids import compose
from storage.keys import U16, Key, after
from storage.records import Codec
from storage.rows import Reader, Table

CHECK_INTERVAL_S: Final = 2  # a fill begins this long after an upgrade
STEP_ROWS: Final = 500  # that one step reads
COMPLETE: Final = b""


class IndexFillKey(Key, kind=0x7F):
    partition: U16
    fill: U16


INDEX_FILLS: Final = Table(IndexFillKey, Codec(bytes))  # the key at which the fill goes on, or COMPLETE


def posts_prefix(partition: int) -> bytes:
    return PostKey(compose(0, partition, 0)).encode()[:-8]


def skip_if_empty(apply: Apply, number: int, prefix: bytes, level: int) -> bool:
    """From this level on, complete a fill whose source has no rows. Returns whether the fill has begun."""
    key = IndexFillKey(apply.partition, number)
    if INDEX_FILLS.has(apply, key):
        return True
    if apply.level < level or any(apply.scan(prefix, after(prefix))):
        return False
    INDEX_FILLS.put(apply, key, COMPLETE)
    return True


class IndexFill(NamedTuple):
    number: int  # its name on disk
    source: Callable[[int], bytes]  # returns the prefix of a partition's rows from which the index is made
    add: Callable[[Apply, bytes, bytes], None]  # indexes a row by key and value, also if it is indexed
    changes_per_row: int  # at most

    def is_kept(self, apply: Apply) -> bool:
        """Return whether this apply must update the index. Call it before writing a row of the source, so
        that a partition without earlier rows needs no fill.

        A command of a lower level can follow the fill, so the level alone does not decide."""
        return skip_if_empty(apply, self.number, self.source(apply.partition), Level.VERSION_1_3)

    def is_complete(self, rows: Reader, partition: int) -> bool:
        position = INDEX_FILLS.get(rows, IndexFillKey(partition, self.number))
        return not self._has_source(rows, partition) if position is None else position == COMPLETE

    def has_ended(self, rows: Reader, partition: int) -> bool:
        """Like `is_complete`, but False for an empty source. It reads one row, so results can be cached."""
        return INDEX_FILLS.get(rows, IndexFillKey(partition, self.number)) == COMPLETE

    def next_ms(self, rows: Reader, partition: int) -> int | None:
        """Return 0 if the fill has yet to begin."""
        has_begun = INDEX_FILLS.has(rows, IndexFillKey(partition, self.number))
        return 0 if not has_begun and self._has_source(rows, partition) else None

    def begin(self, apply: Apply, command: msgspec.Struct) -> None:
        if self.step(apply):
            apply.add_work(encode(command))

    def go_on(self, apply: Apply, work: msgspec.Struct) -> msgspec.Struct | None:
        return work if self.step(apply) else None

    def step(self, apply: Apply) -> bool:
        """Index the next rows, and return whether work must go on with further ones."""
        key, prefix = IndexFillKey(apply.partition, self.number), self.source(apply.partition)
        position = INDEX_FILLS.get(apply, key)
        if position == COMPLETE:
            return False
        source_rows = list(islice(apply.scan(position or prefix, after(prefix)), STEP_ROWS + 1))
        INDEX_FILLS.put(apply, key, COMPLETE)
        for count, (source_key, value) in enumerate(source_rows):
            if count == STEP_ROWS or not apply.has_room(self.changes_per_row + 1):
                INDEX_FILLS.put(apply, key, source_key)
                return True
            self.add(apply, source_key, value)
        return False

    def _has_source(self, rows: Reader, partition: int) -> bool:
        prefix = self.source(partition)
        return any(rows.scan(prefix, after(prefix)))
