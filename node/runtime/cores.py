"""The processor cores and the memory that this process may use."""

import os
from collections.abc import Iterator
from contextlib import suppress
from math import ceil
from pathlib import Path
from typing import Final

CGROUP: Final = Path("/proc/self/cgroup")  # lines of `ID:CONTROLLERS:PATH`; version 2 names no controllers
CGROUPS: Final = Path("/sys/fs/cgroup")


def cores(cgroup: Path = CGROUP, cgroups: Path = CGROUPS) -> int:
    """Cores that the scheduler may choose, but no more than the quota of the container or systemd service:
    with half a core, more processes would only wait for each other."""
    limits = _limits(cgroup, cgroups, "cpu", "cpu.max", ["cpu.cfs_quota_us", "cpu.cfs_period_us"])
    # Version 1 writes -1 for no quota.
    return min(
        [len(os.sched_getaffinity(0)), *(ceil(quota / period) for quota, period in limits if quota > 0)]
    )


def memory_bytes(cgroup: Path = CGROUP, cgroups: Path = CGROUPS) -> int:
    """The machine's memory, but no more than the limit of the container or systemd service."""
    limits = _limits(cgroup, cgroups, "memory", "memory.max", ["memory.limit_in_bytes"])
    return min([os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"), *(limit for (limit,) in limits)])


def _limits(
    cgroup: Path, cgroups: Path, controller: str, file: str, files_1: list[str]
) -> Iterator[list[int]]:
    """Yield the numbers in a file of this process's control group and of its parents. Version 1 has other
    files."""
    try:
        lines = os.fsdecode(cgroup.read_bytes()).splitlines()
    except OSError:  # The kernel has no control groups.
        return
    for line in lines:
        controllers, _, path = line.partition(":")[2].partition(":")
        if not controllers:
            top, files = cgroups, [file]
        elif controller in controllers.split(","):
            top, files = cgroups / controller, files_1
        else:
            continue
        # With version 1, a container is told the path on its host, but finds its own group at the top.
        group = Path(path.lstrip("/"))
        for folder in (group, *group.parents):
            with suppress(OSError, ValueError):  # The group is not visible, or its limit is `max`.
                numbers = [int(word) for name in files for word in (top / folder / name).read_text().split()]
                if len(numbers) == len(files_1):
                    yield numbers
