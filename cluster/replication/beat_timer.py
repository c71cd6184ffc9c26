"""Runs the beat of a node (`cluster.beat`) in the event loop."""

from time import monotonic
from typing import Final

import trio

from cluster.beat import BEAT_S, Beat
from cluster.portals import without_portal

ROUNDS_MAX: Final = 3  # of the event loop, for which a beat waits, so that it includes what has just arrived


class BeatTimer:
    def __init__(self) -> None:
        self.beat = Beat(monotonic, self._set)
        self._sleep = trio.CancelScope()

    def _set(self, seconds: float) -> None:
        self._sleep.deadline = trio.current_time() + seconds

    @without_portal
    async def run(self) -> None:
        """Run until cancelled. Nothing is deferred afterwards."""
        try:
            while True:
                with self._sleep:
                    await trio.sleep_forever()
                latest = self._sleep.deadline + BEAT_S
                self._sleep = trio.CancelScope()
                for _ in range(ROUNDS_MAX):
                    if trio.current_time() > latest or not trio.lowlevel.current_statistics().tasks_runnable:
                        break
                    await trio.lowlevel.checkpoint()
                self.beat.fire()
        finally:
            self.beat.stop()
