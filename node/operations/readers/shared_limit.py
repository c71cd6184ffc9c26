"""A rate limit whose counts are in memory that several processes share.

The memory is a table of keys and their times (see `node.runtime.rate_limits`). A key belongs to one group of
SLOTS entries, which its hash selects. If the group is full, the key that is closest to its schedule is
forgotten. The hash is keyed, so clients cannot choose addresses whose entries displace each other.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import Final

from blake3 import blake3

from node.operations.readers.shared_memory import SharedMemory
from node.runtime.rate_limits import Limit, Verdict
from node.runtime.settings import Limits as LimitSettings
from node.runtime.tokens import derive

SLOTS: Final = 8
ENTRY_BYTES: Final = 16
HASHES_KEPT: Final = 4096
LOCK_TRIES: Final = 50  # about 50 µs on an idle core; the lock is held for less than 10 µs


def table_bytes(entries: int) -> int:
    """Return the size of a table with room for at least `entries` keys."""
    return (entries // SLOTS + 1) * SLOTS * ENTRY_BYTES


class SharedLimit(Limit):
    """Like `Limit`. Each process has its own instance, with the same memory and `secret` (32 bytes)."""

    def __init__(
        self, count: int, window_s: float, memory: memoryview, descriptor: int, secret: bytes
    ) -> None:
        """`descriptor`: of the file behind the memory, whose locks guard the groups."""
        super().__init__(count, window_s, 0)
        self._groups = len(memory) // (SLOTS * ENTRY_BYTES)
        self._hashes = memory.cast("Q")[::2]
        self._times = memory.cast("d")[1::2]
        self._descriptor = descriptor
        self._hash = lru_cache(HASHES_KEPT)(
            lambda key: int.from_bytes(blake3(key.encode(), key=secret).digest(8), "little") or 1
        )

    def _stored(self, key: str, now: float) -> float:
        at, is_known = self._find(self._hash(key))  # without a lock: only `take` decides
        return self._times[at] if is_known else now

    def take(self, key: str, now: float) -> Verdict:
        key_hash = self._hash(key)
        with self._locked(key_hash % self._groups):
            at, is_known = self._find(key_hash)
            due = self._due_time(self._times[at] if is_known else now, now)
            is_allowed = due + self._spacing - now <= self.window_s * (1 + 1e-9)
            if is_allowed:
                due += self._spacing
            self._hashes[at] = key_hash
            self._times[at] = due
        return self._verdict(due, now, allowed=is_allowed)

    def forgive(self, key: str) -> None:
        key_hash = self._hash(key)
        with self._locked(key_hash % self._groups):
            at, is_known = self._find(key_hash)
            if is_known:
                self._times[at] -= self._spacing

    @contextmanager
    def _locked(self, group: int) -> Iterator[None]:
        """Lock a group against other processes, unless one keeps the lock: it may have been suspended, and
        must not stop this one. Without the lock, two requests may be counted as one.

        The kernel releases the locks of a process that ends.
        """
        for _ in range(LOCK_TRIES):
            try:
                fcntl.lockf(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, group)
                break
            except OSError:  # EACCES or EAGAIN: another process has it
                os.sched_yield()
        try:
            yield
        finally:
            fcntl.lockf(self._descriptor, fcntl.LOCK_UN, 1, group)

    def _find(self, key_hash: int) -> tuple[int, bool]:
        """Return the place of a key, or the one that it would get, and whether it is there."""
        first = key_hash % self._groups * SLOTS
        for at in range(first, first + SLOTS):
            if self._hashes[at] == key_hash:
                return at, True
        return min(range(first, first + SLOTS), key=self._times.__getitem__), False


def shared_reads(settings: LimitSettings, memory: SharedMemory, secret: bytes) -> SharedLimit:
    """Return the limit of reads. `secret` is that of the cluster."""
    return SharedLimit(
        settings.reads_count,
        settings.reads_window_s,
        memory.limit,
        memory.descriptor,
        derive(secret, "read limit"),
    )
