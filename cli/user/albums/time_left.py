"""Shows how far the transfer of many files is, and how long the rest will take."""

import sys
import time
from typing import Final

from cli.client.output import ProgressBar, note

LINE_INTERVAL_S: Final = 10.0  # between two lines in a log
FILE_BYTES: Final = 1 << 20  # Even a tiny file takes about as long as this many further bytes.


class TimeLeft:
    def __init__(self, bar: ProgressBar, sizes: list[int]) -> None:
        self._bar, self._all = bar, len(sizes)
        self._work_left, self._work_done, self._done = sum(sizes) + FILE_BYTES * len(sizes), 0, 0
        self._start_s = self._line_s = time.monotonic()

    def advance(self, size: int) -> None:
        """Count one file. Threads call this under a lock."""
        self._done += 1
        self._work_done += size + FILE_BYTES
        self._work_left -= size + FILE_BYTES
        now_s = time.monotonic()
        left = f"about {duration((now_s - self._start_s) * self._work_left / self._work_done)} left"
        self._bar.update(left, self._done, self._all)
        if not sys.stderr.isatty() and now_s >= self._line_s + LINE_INTERVAL_S:
            self._line_s = now_s
            note(f"{self._done} of {self._all} files, {left}")


def duration(seconds: float) -> str:
    hours, minutes = divmod(round(seconds / 60), 60)
    return f"{hours} h {minutes} min" if hours else f"{minutes} min" if seconds >= 90 else f"{seconds:.0f} s"
