"""Counts what a node in this process does, in all its threads."""

import sys
import threading
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[2]
# Only our own functions count, because those of Python and of libraries change with their versions.
OURS = tuple(f"{ROOT / package}/" for package in ("storage", "cluster", "node"))
CALLS, READS, WAKE_UPS = range(3)
# Each gives work to another thread. `notify` is behind events, conditions and queues.
HAND_OVERS = ("TrioToken.run_sync_soon", "ThreadCache.start_thread_soon", "Condition.notify")
BUILT_IN = {
    "SimpleQueue.put": WAKE_UPS,
    "SimpleQueue.put_nowait": WAKE_UPS,
    "Transaction.get": READS,
    **{
        f"Cursor.{method}": READS
        for method in ("get", "getmulti", "set_key", "set_range", "first", "last", "next", "prev")
    },
}


class Counts(NamedTuple):
    calls: int  # of our functions and templates; a generator or coroutine counts each time that it continues
    lmdb_reads: int  # of one row or of many, or the beginning of a range
    wake_ups: int  # of another thread


@cache
def _kind_of(filename, name):
    if name in HAND_OVERS:
        return WAKE_UPS
    return CALLS if filename.startswith(OURS) else None


class Counter:
    """Counts in the threads that start within its block, and in this one within `here`."""

    def __init__(self):
        self._counts = [0, 0, 0]
        self._has_ended = False

    def __enter__(self):
        threading.setprofile(self._count)
        return self

    def __exit__(self, *_):
        threading.setprofile(None)
        self._has_ended = True

    @contextmanager
    def here(self):
        sys.setprofile(self._count)
        try:
            yield
        finally:
            sys.setprofile(None)

    def take(self):
        """Return the counts since the last call."""
        counts, self._counts = self._counts, [0, 0, 0]
        return Counts(*counts)

    def _count(self, frame, event, function):
        if self._has_ended:
            sys.setprofile(None)  # trio keeps its threads for later tests
        elif event == "call":
            if (kind := _kind_of(frame.f_code.co_filename, frame.f_code.co_qualname)) is not None:
                self._counts[kind] += 1
        elif event == "c_call" and (kind := BUILT_IN.get(function.__qualname__)) is not None:
            self._counts[kind] += 1
