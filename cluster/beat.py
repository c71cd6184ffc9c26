"""Lets a busy node of a cluster do the work between nodes and threads together, once per beat; pure.

Waking a thread, writing to a link and syncing the journal cost almost the same for one command as for fifty.
With hundreds of groups, no batches form by themselves. So while several commands are in progress, that work
waits for the next beat. Only the timing changes. A node with few commands has no beat, and waits for nothing.

`cluster.replication.raft_input` runs it in the event loop, `cluster.simulation.node` in virtual time.
"""

import math
from collections.abc import Callable
from typing import Final

BEAT_S: Final = 0.01  # between two beats, at least
BUSY_S: Final = 0.25  # for which the beat goes on after the last busy moment

Call = Callable[[], None]
Defer = Callable[[Call], bool]  # see `Beat.defer`


def never(_call: Call) -> bool:
    """The `Defer` of links without a beat."""
    return False


class Beat:
    """`clock` returns seconds. `set_timer(seconds)` must call `fire` once, after that time. Only `is_on` may
    be called from other threads."""

    busy_from = 6  # commands in progress
    # Commands that begin in busy moments, without a calm one in between, before the beat starts. A single
    # write can cause a few of them: a photo stores all its variants at once.
    lasting_from = 16

    def __init__(self, clock: Callable[[], float], set_timer: Callable[[float], None]) -> None:
        self._clock = clock
        self._set_timer = set_timer
        self._calls: dict[Call, None] = {}
        self._has_timer = self._is_stopped = False
        self._busy_commands = 0
        self._on_until = self._fired_at = -math.inf

    def is_on(self) -> bool:
        return self._clock() < self._on_until

    def command_began(self, in_progress: int) -> None:
        """`in_progress` includes the new command."""
        if in_progress >= self.busy_from:
            self._busy_commands += 1
            if self._busy_commands >= self.lasting_from and not self._is_stopped:
                self._on_until = self._clock() + BUSY_S
        elif in_progress == 1 and not self.is_on():
            self._busy_commands = 0

    def defer(self, call: Call) -> bool:
        """Call this once at the next beat, after those that were deferred before. Returns False, without a
        call, if there is no beat; then no earlier call is waiting."""
        if not self._has_timer:
            if (now := self._clock()) >= self._on_until:
                return False
            self._has_timer = True
            self._set_timer(max(0.0, self._fired_at + BEAT_S - now))
        self._calls[call] = None
        return True

    def call(self, call: Call) -> None:
        """Run `call` at the next beat, or at once on a node without a beat."""
        if not self.defer(call):
            call()

    def call_now(self, call: Call) -> None:
        """Call this without waiting, but after all that was deferred."""
        self._flush()
        call()

    def fire(self) -> None:
        self._has_timer, self._fired_at = False, self._clock()
        self._flush()

    def stop(self) -> None:
        """End the beat forever, because its timer has stopped."""
        self._is_stopped, self._has_timer, self._on_until = True, False, -math.inf
        self._flush()

    def _flush(self) -> None:
        calls, self._calls = self._calls, {}
        for call in calls:
            call()
