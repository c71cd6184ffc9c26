"""Medians of alternating rounds, percentiles, and CPU time, memory and writes of processes."""

import contextlib
import ctypes
import os
import statistics
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

ROUNDS: Final = 5
POLL_INTERVAL_S: Final = 0.1

_LIBC: Final = ctypes.CDLL(None)


def alternating(measurements: Sequence[Callable[[], float]], *, rounds: int = ROUNDS) -> list[float]:
    """Run the measurements in turn, several times, so that a slow minute affects all of them. Each returns a
    rate or a time. Returns their medians."""
    results: list[list[float]] = [[] for _ in measurements]
    for _ in range(rounds):
        for values, measurement in zip(results, measurements, strict=True):
            values.append(measurement())
    return [statistics.median(values) for values in results]


def percentile(values: Sequence[float], percent: float) -> float:
    """Return the nearest-rank percentile; 0 if there are no values."""
    if not values:
        return 0.0
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(len(ordered) * percent / 100))]


# --- processes and files ----------------------------------------------------------------------------
def written_bytes(pid: int | str = "self") -> int:
    """Return the bytes that a process has passed to write calls. LMDB writes whole pages, the journal its
    records.

    The kernel's other counter, `write_bytes`, is too high: it counts a whole large folio when 4 KB of it were
    written.
    """
    lines = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return int(lines["wchar"])


def cpu_seconds(pids: Iterable[int]) -> float:
    """Return the CPU time of these processes so far. It is the scheduler's count in nanoseconds, as in
    `/proc/PID/task/*/schedstat`, but includes threads that have ended."""
    seconds, clock = 0.0, ctypes.c_int()
    for pid in pids:
        if _LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)) == 0:
            with contextlib.suppress(OSError):  # a worker may have exited
                seconds += time.clock_gettime(clock.value)
    return seconds


class CpuMeter:
    """The CPU time of processes and their children, which may start and end at any time."""

    def __init__(self, pids: Sequence[int]) -> None:
        self._pids = pids
        self._used: dict[int, float] = {}
        self.lap()

    def lap(self) -> float:
        """Return the seconds since the last call."""
        before = self._used
        self._used = {pid: cpu_seconds([pid]) for parent in self._pids for pid in with_children(parent)}
        return sum(max(0.0, used - before.get(pid, 0.0)) for pid, used in self._used.items())


def with_children(pid: int) -> list[int]:
    """Return the ids of a process and its child processes, which any of its threads may have started."""
    pids = [pid]
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # threads end when they are idle
            pids += [int(child) for child in (thread / "children").read_text().split()]
    return pids


def resident_bytes(pid: int, excluded: Path) -> int:
    """Return the resident memory of a process, without files under `excluded` that it has mapped. The pages
    of an LMDB file are page cache, which the kernel can free at any time."""
    total = 0
    counts = True
    for line in Path(f"/proc/{pid}/smaps").read_text().splitlines():
        first = line.split(maxsplit=1)[0]
        if "-" in first and not first.endswith(":"):
            counts = str(excluded) not in line
        elif counts and first == "Rss:":
            total += int(line.split()[1]) * 1024
    return total


class PeakMemory:
    """The maximum resident memory of a process while the block runs."""

    def __init__(self, pid: int, excluded: Path, *, with_workers: bool = False) -> None:
        self.bytes = 0
        self._pid, self._excluded, self._with_workers = pid, excluded, with_workers
        self._finished = threading.Event()
        self._thread = threading.Thread(target=self._poll)

    def __enter__(self) -> PeakMemory:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._finished.set()
        self._thread.join()

    def _poll(self) -> None:
        while not self._finished.wait(POLL_INTERVAL_S):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a process may end first
                pids = with_children(self._pid) if self._with_workers else [self._pid]
                self.bytes = max(self.bytes, sum(resident_bytes(pid, self._excluded) for pid in pids))


def drop_page_cache(folder: Path) -> None:
    """Make the kernel drop the cached pages of all files in a folder, so that the next read comes from
    disk."""
    for path in folder.rglob("*"):
        if path.is_file():
            descriptor = os.open(path, os.O_RDONLY)
            try:
                os.fsync(descriptor)
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
            finally:
                os.close(descriptor)


def folder_bytes(folder: Path) -> int:
    """Return the allocated disk space of a folder. LMDB's files are sparse, so their sizes would be too
    high."""
    return sum(path.stat().st_blocks * 512 for path in folder.rglob("*") if path.is_file())
