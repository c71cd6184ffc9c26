"""Decides when Python's garbage collector searches for reference cycles, and measures its pauses.

A search stops all threads, for up to a microsecond per object. Other nodes start elections if it lasts
long. Nearly all of a node's objects are its engine's state and cached values, which are freed by their
reference counts. So a busy node searches only its young objects, and often. The old ones are searched when
it is idle, and only if memory has grown.

Python's own trigger counts allocations less deallocations. While full caches replace their entries, it would
not fire for minutes, and then find all of them young.
"""

import gc
import math
import mmap
import sys
import time
from collections import deque
from pathlib import Path
from typing import Final

import msgspec

from node.runtime.activity import sleep_until_next
from node.runtime.cores import memory_bytes

# These versions have one young generation. Each search that they begin themselves, and each of generation 1,
# also takes old objects, and the first of a round marks all of them. So their own trigger is off.
IS_INCREMENTAL: Final = (3, 14) <= sys.version_info < (3, 14, 5)
# A page creates hundreds of short-lived objects and no cycles. With Python's default thresholds, looking for
# cycles takes a fourteenth of a request's time. With these, a burst adds at most 10,000 objects to a search.
GC_THRESHOLDS: Final = (0, 0, 0) if IS_INCREMENTAL else (5_000, 0, 1 << 30)
YOUNG: Final = 0 if IS_INCREMENTAL else 1  # the oldest of Python's young generations
YOUNG_INTERVAL_S: Final = 1.0
BUSY_SEARCHES: Final = 4  # in an interval, of a process that is not idle
WINDOW_INTERVALS: Final = 60  # over which the longest pause and the load are measured
IDLE_SHARE: Final = 0.1  # of a core
GROWTH: Final = 1.25  # of the allocated blocks since the last full search; less cannot hide much garbage
POSTPONED_WINDOWS_MAX: Final = 12 * 60  # then a node that is never idle makes its full search anyway
GROWTH_BYTES_MAX: Final = 640 << 20  # … or after this growth, which small caches cannot explain
MEMORY_SHARE_MAX: Final = 0.25  # … or after growth by this share of a small machine's memory


class Pauses(msgspec.Struct):
    """The garbage collections of this process."""

    count: int = 0
    total_s: float = 0.0
    _began: float | None = None
    _longest_s: deque[float] = msgspec.field(default_factory=lambda: deque([0.0], WINDOW_INTERVALS))

    @property
    def longest_s(self) -> float:
        """The longest one in the last WINDOW_INTERVALS."""
        return max(self._longest_s)

    def note(self, phase: str, _details: object) -> None:
        """A callback of the collector, which runs in any thread."""
        if phase == "start":
            self._began = time.perf_counter()
        elif self._began is not None:  # a search of another thread may be older than this callback
            pause_s = time.perf_counter() - self._began
            self.count += 1
            self.total_s += pause_s
            self._longest_s[-1] = max(self._longest_s[-1], pause_s)

    def begin_interval(self) -> None:
        self._longest_s.append(0.0)


class FullSearches:
    """Decides when all objects are searched. Pure."""

    def __init__(self, blocks: int, resident_bytes: int, machine_bytes: float = math.inf) -> None:
        """The first two describe the memory after the last full search. Python's allocated blocks shrink with
        its garbage. The resident memory seldom does, but it includes buffers, such as those of TLS."""
        self._growth_bytes_max = min(GROWTH_BYTES_MAX, MEMORY_SHARE_MAX * machine_bytes)
        self._blocks, self._resident_bytes = blocks, resident_bytes
        self._postponed = 0

    def is_due(self, blocks: int, resident_bytes: int, cpu_share: float) -> bool:
        """Call it once per window."""
        if resident_bytes > self._resident_bytes + self._growth_bytes_max:
            return True
        if blocks < GROWTH * self._blocks:
            return False
        self._postponed += 1
        return cpu_share < IDLE_SHARE or self._postponed > POSTPONED_WINDOWS_MAX


PAUSES: Final = Pauses()


async def collect_cycles() -> None:
    """Run the garbage collector of this process until cancelled. Start it when the process is set up,
    because the objects that exist then are never searched."""
    thresholds = gc.get_threshold()
    gc.set_threshold(*GC_THRESHOLDS)
    gc.freeze()
    gc.callbacks.append(PAUSES.note)
    try:
        while True:
            await _collect_young_until_due(FullSearches(*_memory(), memory_bytes()))
            gc.collect()
    finally:
        gc.callbacks.remove(PAUSES.note)
        gc.set_threshold(*thresholds)


def _memory() -> tuple[int, int]:
    """Return Python's allocated blocks, and the resident bytes without mapped files."""
    try:
        _, resident, shared, *_ = map(int, Path("/proc/self/statm").read_text().split())
    except OSError:  # no descriptor is free
        resident = shared = 0
    return sys.getallocatedblocks(), (resident - shared) * mmap.PAGESIZE


async def _collect_young_until_due(full_searches: FullSearches) -> None:
    cpu_shares: deque[float] = deque(maxlen=WINDOW_INTERVALS)
    while True:
        for _ in range(WINDOW_INTERVALS):
            searches = 1 if not cpu_shares or cpu_shares[-1] < IDLE_SHARE else BUSY_SEARCHES
            cpu_s = time.process_time()
            for _ in range(searches):
                await sleep_until_next(YOUNG_INTERVAL_S / searches)
                gc.collect(YOUNG)
            cpu_shares.append((time.process_time() - cpu_s) / YOUNG_INTERVAL_S)
            PAUSES.begin_interval()
        if full_searches.is_due(*_memory(), sum(cpu_shares) / WINDOW_INTERVALS):
            return
