"""Tells which machine this is, and whether it is idle, apart from work with a low priority.

The kernel counts the time of such processes separately (`nice` in /proc/stat), so encoders do not count, on
whatever node of the machine. The measurement covers the time between two calls.
"""

from pathlib import Path
from typing import Final, NamedTuple

import trio

STAT: Final = Path("/proc/stat")
BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")  # random(4)
WINDOW_S: Final = 30.0  # which a measurement covers at least
OLD_S: Final = 300.0  # a longer time says little about now
BUSY_MAX: Final = 0.25  # of the time of all processors, on an idle machine


def machine() -> str:
    """Return a text that all nodes on this machine share, also those in containers; empty if there is
    none."""
    try:
        return BOOT_ID.read_text().strip()
    except OSError:
        return ""


class ProcessorTime(NamedTuple):
    """Ticks of all processors since the machine was started."""

    urgent: int  # processes with a normal priority, and the kernel
    total: int


def read_times(text: str) -> ProcessorTime:
    """Return the first line of /proc/stat (proc(5)): user, nice, system, idle, iowait, irq, softirq, steal,
    …"""
    user, nice, system, idle, iowait, irq, softirq, steal = map(int, text.split()[1:9])
    urgent = user + system + irq + softirq + steal
    return ProcessorTime(urgent, urgent + nice + idle + iowait)


class Idleness:
    def __init__(self) -> None:
        self._since = 0.0
        self._before: ProcessorTime | None = None
        self._is_idle = False

    def check(self) -> bool:
        """Return whether the machine was idle in the last minute or so. False until that is known."""
        try:
            return self.observe(read_times(STAT.read_text()), trio.current_time())
        except OSError:  # no such file in this sandbox
            return True

    def observe(self, now: ProcessorTime, at: float) -> bool:
        before, elapsed = self._before, at - self._since
        if before is not None and elapsed < WINDOW_S:
            return self._is_idle
        self._is_idle = False
        if before is not None and elapsed < OLD_S and now.total > before.total:
            self._is_idle = now.urgent - before.urgent < BUSY_MAX * (now.total - before.total)
        self._before, self._since = now, at
        return self._is_idle
