"""Decides how many processes serve requests; pure.

A reader takes a second to start and 60 MB of memory, so there are only as many as the load needs.
"""

from collections.abc import Sequence
from typing import Final

BUSY: Final = 0.6  # share of a core; if all processes are busier, another one starts
BUSY_S: Final = 1.0  # for this long
IDLE: Final = 0.3  # if the others would be less busy than this without the last process, it ends
IDLE_S: Final = 120.0


class Scaling:
    """`now` is in seconds of a monotonic clock."""

    def __init__(self, processes_max: int) -> None:
        self._processes_max = processes_max
        self._busy_since: float | None = None
        self._idle_since: float | None = None

    def change(self, busy: Sequence[float], now: float) -> int:
        """Return 1 to start a process, -1 to end one, or 0. `busy`: the share of a core that each process
        uses, with the main process first."""
        is_busy = min(busy) > BUSY and len(busy) < self._processes_max
        is_idle = len(busy) > 1 and sum(busy) < IDLE * (len(busy) - 1)
        self._busy_since = _since(self._busy_since, now) if is_busy else None
        self._idle_since = _since(self._idle_since, now) if is_idle else None
        if self._busy_since is not None and now - self._busy_since >= BUSY_S:
            self._busy_since = None
            return 1
        if self._idle_since is not None and now - self._idle_since >= IDLE_S:
            self._idle_since = None
            return -1
        return 0


def _since(before: float | None, now: float) -> float:
    return now if before is None else before
