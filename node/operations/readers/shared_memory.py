"""Memory that the main process and its readers share: what a reader must know for each request.

| bytes | content |
|---|---|
| 8 | flags of the node: READY, SINGLE, CURRENT, IN_STEP |
| 8 | when the main process last wrote the states of the partitions, in ms of the monotonic clock |
| 8 | the time that reads may need because other nodes are distant, in ms |
| 8 | the generation of readers that may use the shards |
| 8 × SHARDS_MAX | batches of each shard whose results were returned, but are not readable yet |
| 1 × PARTITIONS | whether changes of the partition reach this node without delay |
| 1 × CONNECTIONS_MAX | whether a reader has taken a request and not answered it completely |
| the rest | the rate limit of reads, with its own locks |

Each value has one writer at a time: that of a connection is written by its reader, and by the main process
once the connection has left the reader. Aligned words are written at once, so no lock is needed.
"""

import mmap
import os
import time
from typing import Final

from node.runtime.memory_file import memory_file
from storage.ids import PARTITIONS_MAX

READY: Final = 1  # the node has data of all partitions
SINGLE: Final = 2  # it belongs to no cluster
CURRENT: Final = 4  # changes of all partitions reach it without delay
IN_STEP: Final = 8  # it is an edge node that is known to be at most seconds behind
SHARDS_MAX: Final = 64
CONNECTIONS_MAX: Final = 1 << 16  # that readers serve at the same time
STATES_MS_MAX: Final = 1000  # then the main process hangs, and the states of the partitions are not used
_WORDS: Final = 4 + SHARDS_MAX
_PARTITIONS_AT: Final = 8 * _WORDS
_CONNECTIONS_AT: Final = _PARTITIONS_AT + PARTITIONS_MAX + 8  # the meta group follows the others
_LIMIT_AT: Final = _CONNECTIONS_AT + CONNECTIONS_MAX


class SharedMemory:
    def __init__(self, descriptor: int) -> None:
        self.descriptor = descriptor
        self._map = mmap.mmap(descriptor, 0)
        whole = memoryview(self._map)
        self._words = whole[:_PARTITIONS_AT].cast("Q")
        self.uncommitted = self._words[4:]
        self._currency = whole[_PARTITIONS_AT:_CONNECTIONS_AT]  # of each partition: 1 if it is current
        self.answering = whole[_CONNECTIONS_AT:_LIMIT_AT]
        self.limit = whole[_LIMIT_AT:]

    @classmethod
    def create(cls, limit_bytes: int) -> SharedMemory:
        """Memory that lasts as long as one of the processes. `limit_bytes` is a multiple of 8."""
        descriptor = memory_file("heliograph-readers")
        os.truncate(descriptor, _LIMIT_AT + limit_bytes)
        return cls(descriptor)

    # --- written by the main process -------------------------------------------------------------------
    def set_node(
        self, *, is_ready: bool, is_single: bool, is_current: bool, is_in_step: bool, transit_s: float
    ) -> None:
        self._words[0] = READY * is_ready | SINGLE * is_single | CURRENT * is_current | IN_STEP * is_in_step
        self._words[1] = _now_ms()
        self._words[2] = round(transit_s * 1000)

    def next_generation(self) -> None:
        """Make all readers that run now leave every request to the main process."""
        self._words[3] += 1

    def set_partition_current(self, partition: int, is_current: bool) -> None:
        self._currency[min(partition, PARTITIONS_MAX)] = is_current

    # --- read by readers -------------------------------------------------------------------------------
    @property
    def generation(self) -> int:
        return self._words[3]

    @property
    def is_ready(self) -> bool:
        return bool(self._words[0] & READY)

    @property
    def is_single(self) -> bool:
        return bool(self._words[0] & SINGLE)

    @property
    def is_current(self) -> bool:
        return bool(self._words[0] & CURRENT)

    def is_partition_current(self, partition: int) -> bool:
        return bool(self._currency[min(partition, PARTITIONS_MAX)])

    @property
    def is_in_step(self) -> bool:
        return bool(self._words[0] & IN_STEP)

    @property
    def transit_s(self) -> float:
        return self._words[2] / 1000

    @property
    def is_fresh(self) -> bool:
        """Whether the main process has written the states recently."""
        return _now_ms() - self._words[1] < STATES_MS_MAX


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000
