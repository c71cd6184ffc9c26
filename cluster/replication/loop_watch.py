"""Notices when the event loop is late.

Frames of other nodes pass through the event loop, but the Raft thread counts the time. While the loop does
not read its sockets, the silence of the others is this node's own fault, and must not start elections.
"""

import math
from time import monotonic
from typing import Final

import trio

from cluster.replication.multiraft import LATE_MS

LATE_S: Final = LATE_MS / 1000
# Rounds of the loop in which a frame gets from a socket to the Raft thread. A tick after so many counts,
# however long they took, or a node that is always late would never replace a dead leader.
FRAME_ROUNDS: Final = 3


class LoopWatch(trio.abc.Instrument):
    """Call `start` and `stop` in the event loop, and `is_late` in the Raft thread."""

    def __init__(self) -> None:
        self._late_at = math.inf
        self._is_started = False
        self._rounds = self._counted_rounds = 0  # now, and at the last tick that was not late

    def start(self) -> None:
        self._is_started = True
        trio.lowlevel.add_instrument(self)

    def stop(self) -> None:
        if self._is_started:
            self._is_started, self._late_at = False, math.inf
            trio.lowlevel.remove_instrument(self)

    def is_late(self, due: float) -> bool:
        """Return whether the ticks that were `due` at this time must not count. If they are late themselves,
        the whole process may have been paused, even though the loop seems to wait for its sockets."""
        is_late = monotonic() > min(self._late_at, due + LATE_S)
        if is_late and self._rounds < self._counted_rounds + FRAME_ROUNDS:
            return True
        self._counted_rounds = self._rounds
        return False

    def before_io_wait(self, timeout: float) -> None:
        if timeout > 0:
            self._late_at = monotonic() + timeout + LATE_S

    def after_io_wait(self, timeout: float) -> None:
        self._rounds += 1
        self._late_at = monotonic() + LATE_S
