"""Describes the machine of a run, and assigns its cores: one to the measured server, another to the
client."""

import gc
import os
import platform
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

_CORES: Final = sorted(os.sched_getaffinity(0))
SERVER_CORE: Final = _CORES[0]
CLIENT_CORE: Final = _CORES[-1]  # the same core if there is only one; `describe` mentions that


def describe() -> str:
    """Return one line with processor, cores, memory, kernel and Python version."""
    alone = ", server and client share one" if SERVER_CORE == CLIENT_CORE else ""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return (
        f"{_processor()}, {len(_CORES)} cores{alone}, {memory:.0f} GiB, "
        f"{platform.system()} {platform.release()}, Python {platform.python_version()}"
    )


def steal_s() -> float:
    """Return how long the host of a virtual machine has kept the mean core waiting since the boot."""
    ticks = int(Path("/proc/stat").read_text().split()[8])
    return ticks / os.sysconf("SC_CLK_TCK") / os.sysconf("SC_NPROCESSORS_ONLN")


def pin(core: int, pid: int = 0) -> None:
    os.sched_setaffinity(pid, {core})


@contextmanager
def as_client(core: int = CLIENT_CORE) -> Iterator[None]:
    """Pin this thread during the block, without the pauses of the garbage collector over the benchmark's
    data."""
    before = os.sched_getaffinity(0)
    pin(core)
    gc.freeze()
    try:
        yield
    finally:
        gc.unfreeze()
        os.sched_setaffinity(0, before)


def _processor() -> str:
    """Virtual machines often give several generations the same name, so the family follows it."""
    lines = (line.partition(":") for line in Path("/proc/cpuinfo").read_text().splitlines())
    fields = {name.strip(): value.strip() for name, _, value in lines}
    if "model name" in fields and "cpu family" in fields:
        return f"{fields['model name']} (family {fields['cpu family']})"
    return fields.get("model name", platform.machine())
