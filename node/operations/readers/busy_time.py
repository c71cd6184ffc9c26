"""How long this thread was busy: the measure of whether another process would help."""

import time
from pathlib import Path
from typing import Final

SCHEDSTAT: Final = Path("/proc/thread-self/schedstat")  # nanoseconds on a core, and waiting for one
# Waiting counts up to so many times the time on a core. If a thread waits for longer, other programs use the
# machine, and another process would only make it slower.
WAITING_MAX: Final = 2.0


class BusyTime:
    """Measures the calling thread."""

    def __init__(self) -> None:
        self._at = time.monotonic()
        self._times = _times()

    def share(self) -> float:
        """Return the share of the time since the last call in which the thread ran or waited for a core."""
        at, times = time.monotonic(), _times()
        running, waiting = (after - before for before, after in zip(self._times, times, strict=True))
        share = busy(running, waiting) / max(at - self._at, 1e-6)
        self._at, self._times = at, times
        return share


def busy(running: float, waiting: float) -> float:
    """Return the time that counts, of the time on a core and the time of waiting for one."""
    return running + min(waiting, WAITING_MAX * running)


def _times() -> tuple[float, float]:
    """Seconds on a core, and waiting for one."""
    try:
        running, waiting, _ = SCHEDSTAT.read_text().split()
    except (OSError, ValueError):  # not all kernels count it
        return time.thread_time(), 0.0
    return int(running) / 1e9, int(waiting) / 1e9
