"""Limits the memory of a node as a small machine does, without the privileges that a control group needs.

The kernel refuses allocations of a process beyond the limit. Besides, the memory of all processes and the
cached pages of the data directory are added up every second. If the sum exceeds the limit, pages are dropped
from the cache. Pages that a process has mapped cannot be dropped from outside, so the sum may stay too high,
which `MemoryLimit.peak_bytes` shows.
"""

import ctypes
import mmap
import os
import resource
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from bench.measure import drop_page_cache, with_children

INTERVAL_S: Final = 1.0
DROPPED: Final = ("journal", "shards", "cache")  # folders, those whose pages are least needed first

_LIBC: Final = ctypes.CDLL(None, use_errno=True)
_LIBC.mmap.restype = ctypes.c_void_p


class MemoryLimit:
    def __init__(self, limit_bytes: int, data: Path) -> None:
        self.peak_bytes = 0  # of processes and cached pages, after pages were dropped
        self.peak_process_bytes = 0
        self.drops = 0
        self._limit_bytes = limit_bytes
        self._data = data

    @contextmanager
    def inherited(self) -> Iterator[None]:
        """Limit the allocations of processes that are started in the block."""
        before = resource.getrlimit(resource.RLIMIT_DATA)
        resource.setrlimit(resource.RLIMIT_DATA, (self._limit_bytes, before[1]))
        try:
            yield
        finally:
            resource.setrlimit(resource.RLIMIT_DATA, before)

    @contextmanager
    def watching(self, pid: int) -> Iterator[None]:
        """Limit the sum for a process and its children while the block runs."""
        finished = threading.Event()

        def watch() -> None:
            while not finished.wait(INTERVAL_S):
                with suppress(FileNotFoundError):  # the node has deleted a file meanwhile
                    self._enforce(pid)

        thread = threading.Thread(target=watch)
        thread.start()
        try:
            yield
        finally:
            finished.set()
            thread.join()
        with suppress(FileNotFoundError):
            self._enforce(pid)

    def _enforce(self, pid: int) -> None:
        own = sum(map(_own_bytes, with_children(pid)))
        cached = {name: cached_bytes(self._data / name) for name in DROPPED}
        for name in DROPPED:
            if own + sum(cached.values()) > self._limit_bytes:
                drop_page_cache(self._data / name)
                cached[name] = cached_bytes(self._data / name)
                self.drops += 1
        self.peak_process_bytes = max(self.peak_process_bytes, own)
        self.peak_bytes = max(self.peak_bytes, own + sum(cached.values()))


def _own_bytes(pid: int) -> int:
    """Return the resident memory of a process that belongs to no file; 0 if it has ended."""
    with suppress(FileNotFoundError, ProcessLookupError):
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
        return sum(int(line.split()[1]) << 10 for line in lines if line.startswith(("RssAnon", "RssShmem")))
    return 0


def cached_bytes(folder: Path) -> int:
    """Return how much of the files in a folder is in the page cache."""
    return sum(_cached_pages(path) for path in folder.rglob("*") if path.is_file()) * mmap.PAGESIZE


def _cached_pages(path: Path) -> int:
    with path.open("rb") as file:
        size = ctypes.c_size_t(os.fstat(file.fileno()).st_size)
        if not size.value:
            return 0
        mapped = _LIBC.mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED, file.fileno(), ctypes.c_long(0))
    address, pages = ctypes.c_void_p(mapped), ctypes.create_string_buffer(-(-size.value // mmap.PAGESIZE))
    try:
        if _LIBC.mincore(address, size, pages):
            raise OSError(ctypes.get_errno(), "cannot count the cached pages", str(path))
    finally:
        _LIBC.munmap(address, size)
    return len(pages) - pages.raw.count(0)
