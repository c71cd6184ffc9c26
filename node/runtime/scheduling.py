"""Lets long computations yield their core to threads that wake up, without giving up their share of it."""

import ctypes
import os
import struct
from functools import cache
from typing import Final

SCHED_SETATTR: Final = {"x86_64": 314, "aarch64": 274, "riscv64": 274}  # glibc has no function before 2.41
LONG_SLICE_NS: Final = 10_000_000  # Linux 6.12 and later let a thread with a shorter slice interrupt it.
_ATTRIBUTES: Final = struct.Struct("=IIQiIQQQ")  # sched_setattr(2)


@cache
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None)


def set_policy(policy: int) -> None:
    """Set this thread's policy of sched(7). Some sandboxes forbid that; then only latencies suffer.

    The call may switch threads, so it must not hold Python's lock, as `os.sched_setscheduler` does."""
    slice_ns, nice = LONG_SLICE_NS if policy == os.SCHED_BATCH else 0, os.getpriority(os.PRIO_PROCESS, 0)
    attributes = _ATTRIBUTES.pack(_ATTRIBUTES.size, policy, 0, nice, 0, slice_ns, 0, 0)
    libc, number = _libc(), SCHED_SETATTR.get(os.uname().machine)
    if number is None or libc.syscall(ctypes.c_long(number), ctypes.c_long(0), attributes, ctypes.c_long(0)):
        libc.sched_setscheduler(0, policy, ctypes.byref(ctypes.c_int(0)))
