"""The number of processor cores that this process may use."""

import os
from math import ceil
from pathlib import Path
from typing import Final

CGROUP: Final = Path("/proc/self/cgroup")  # `0::PATH` for version 2
CGROUPS: Final = Path("/sys/fs/cgroup")


def cores(cgroup: Path = CGROUP, cgroups: Path = CGROUPS) -> int:
    """Cores that the scheduler may choose, but no more than the quota of the container or systemd service:
    with half a core, more processes would only wait for each other."""
    allowed = len(os.sched_getaffinity(0))
    try:
        path = next(line for line in cgroup.read_text().splitlines() if line.startswith("0::"))[3:]
        quota, period = (cgroups / path.strip("/") / "cpu.max").read_text().split()
        return min(allowed, max(1, ceil(int(quota) / int(period))))
    except (OSError, StopIteration, ValueError):  # no cgroups of version 2, or `max`: no quota
        return allowed
