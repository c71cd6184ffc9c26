"""Slows the clocks of nodes, so that a share of a core looks like a whole one to them (DieCast, NSDI 2008).

The rate of many nodes on a few cores only shows these cores. If N nodes share two cores while their clocks
run N/2 times slower, each seems to have a core, and its timers fit. Disks and networks seem faster than they
are, and the processor's caches smaller. The nodes load `slow_clock.c`, which gcc builds.
"""

import struct
import subprocess
import time
from pathlib import Path
from typing import Final, NamedTuple

FILE_BYTES: Final = 4096  # as in the library
NOTICE_S: Final = 0.2  # a new factor is written this early, so that no process sees its clock go back


class Period(NamedTuple):
    """As in the library. `since` is last, because it marks the others as written."""

    factor: float
    lost_s: float
    since: float


class SlowClock:
    """The clock of all processes that are started with `environment`. Its files are in `folder`."""

    def __init__(self, folder: Path) -> None:
        library, self._path = folder / "slow_clock.so", folder / "slow_clock"
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["gcc", "-O2", "-shared", "-fPIC", "-o", library, source], check=True)
        self.environment = {"LD_PRELOAD": str(library.resolve()), "SLOW_CLOCK": str(self._path.resolve())}
        self._periods = [Period(factor=1.0, lost_s=0.0, since=0.0)]
        self._path.write_bytes(bytes(FILE_BYTES))
        self._write()

    @property
    def factor(self) -> float:
        return self._periods[-1].factor

    def now(self) -> float:
        """Return what `time.monotonic` returns in the slowed processes."""
        now = time.monotonic()
        return now - self._lost_s(now)

    def slow_down(self, factor: float) -> None:
        """Let the clock run `factor` times slower than real time. Timers that are running keep their real
        deadlines, so after a smaller factor they are late once."""
        if factor != self.factor:
            since = time.monotonic() + NOTICE_S
            self._periods.append(Period(factor, self._lost_s(since), since))
            self._write()
            time.sleep(NOTICE_S)

    def _lost_s(self, now: float) -> float:
        factor, lost_s, since = self._periods[-1]
        return lost_s + (now - since) * (1 - 1 / factor)

    def _write(self) -> None:
        with self._path.open("r+b") as file:
            file.write(b"".join(struct.pack("3d", *period) for period in self._periods))
