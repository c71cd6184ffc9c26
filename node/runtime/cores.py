"""The number of processor cores that this process may use."""

import os
from collections.abc import Iterator
from math import ceil
from pathlib import Path
from typing import Final

CGROUP: Final = Path("/proc/self/cgroup")  # lines of `ID:CONTROLLERS:PATH`; version 2 names no controllers
CGROUPS: Final = Path("/sys/fs/cgroup")


def cores(cgroup: Path = CGROUP, cgroups: Path = CGROUPS) -> int:
    """Cores that the scheduler may choose, but no more than the quota of the container or systemd service:
    with half a core, more processes would only wait for each other."""
    return min([len(os.sched_getaffinity(0)), *_quotas(cgroup, cgroups)])


def _quotas(cgroup: Path, cgroups: Path) -> Iterator[int]:
    """Yield the quotas of this process's control group and of its parents, rounded up to whole cores."""
    try:
        lines = os.fsdecode(cgroup.read_bytes()).splitlines()
    except OSError:  # The kernel has no control groups.
        return
    for line in lines:
        controllers, _, path = line.partition(":")[2].partition(":")
        if not controllers:
            top, files = cgroups, ["cpu.max"]
        elif "cpu" in controllers.split(","):
            top, files = cgroups / "cpu", ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
        else:
            continue
        # With version 1, a container is told the path on its host, but finds its own group at the top.
        group = Path(path.lstrip("/"))
        for folder in (group, *group.parents):
            try:
                quota, period = map(int, " ".join((top / folder / f).read_text() for f in files).split())
            except (OSError, ValueError):  # The group is not visible, or its quota is `max`.
                continue
            if quota > 0:  # Version 1 writes -1 for no quota.
                yield ceil(quota / period)
