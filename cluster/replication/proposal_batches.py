"""Hands the commands of the event loop to the Raft thread in batches.

Waking a thread, syncing the journal and committing a shard cost almost the same for one command as for many.
So commands wait while the event loop has work that may produce more. A single node also keeps them while
earlier commands are in progress, so that clients fall into step. Otherwise an idle loop waits for no timer.
"""

import math
from collections.abc import Callable
from time import monotonic
from typing import Final

import trio

from cluster.replication.multiraft import Proposal

GATHER_S_MAX: Final = 0.01  # how long a batch grows while the event loop is busy …
GAP_S_MAX: Final = 0.002  # … and how long it waits there for its next command


class ProposalBatches(trio.abc.Instrument):
    """`propose` gets the commands in the order in which they were added. `in_progress` returns how many
    commands a batch may wait for, including its own."""

    def __init__(self, propose: Callable[[list[Proposal]], None], in_progress: Callable[[], int]) -> None:
        self._in_progress = in_progress
        self._timer = trio.CancelScope()  # ends the wait for earlier commands
        self._propose = propose
        self._proposals: list[Proposal] = []
        self._first_at = self._last_at = 0.0  # when commands of this batch were added
        self._size_when_idle = 0  # of the batch, when the loop last had nothing to do

    def add(self, proposal: Proposal) -> None:
        self._last_at = monotonic()
        if not self._proposals:
            self._first_at = self._last_at
            if self._in_progress() > 1:
                self._timer.deadline = trio.current_time() + GATHER_S_MAX
        self._proposals.append(proposal)

    def flush(self) -> None:
        """Hand over all commands now."""
        proposals, self._proposals, self._size_when_idle = self._proposals, [], 0
        self._timer.deadline = math.inf
        if proposals:
            self._propose(proposals)

    async def run(self) -> None:
        """Hand over batches until cancelled. Call `flush` afterwards."""
        trio.lowlevel.add_instrument(self)
        try:
            while True:
                self.flush()
                with trio.CancelScope() as self._timer:
                    await trio.sleep_forever()
        finally:
            trio.lowlevel.remove_instrument(self)

    def before_io_wait(self, timeout: float) -> None:
        size = len(self._proposals)
        if not size or (self._timer.deadline < math.inf and self._in_progress() > size):
            return
        if monotonic() >= min(self._first_at + GATHER_S_MAX, self._last_at + GAP_S_MAX) or (
            timeout > 0 and size in (1, self._size_when_idle)
        ):
            self.flush()
        elif timeout > 0:
            # Several clients write. One more round starts the requests that have arrived or were waiting.
            self._size_when_idle = size
            trio.lowlevel.current_trio_token().run_sync_soon(_nothing)


def _nothing() -> None:
    pass
