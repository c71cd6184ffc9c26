"""Lets all threads of a node use one heap.

glibc gives each new thread a heap of its own, up to eight for each core, and each heap keeps much of what was
freed in it. A node's threads come and go, so under load each of these heaps grows to 10 MB or more. Python's
threads mostly take turns, so they seldom wait for a common heap.
"""

import ctypes
import os
from typing import Final

M_ARENA_MAX: Final = -8  # a parameter of mallopt(3)


def share_one_heap() -> None:
    """Call it before the first thread starts. An operator's own MALLOC_ARENA_MAX stays in effect."""
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)  # musl has none, and only one heap
    if mallopt and "MALLOC_ARENA_MAX" not in os.environ:
        mallopt(M_ARENA_MAX, 1)
