"""Passes commands, questions and frames from the event loop to the Raft thread, and runs the node's beat.

While there is a beat (`cluster.beat`), they all wait for it. Otherwise only commands wait, for their batch.
"""

from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import Final

import trio

from cluster.beat import BEAT_S, Beat
from cluster.portals import without_portal
from cluster.replication.applier import EARLY_COMMANDS_MIN
from cluster.replication.loop_watch import LoopWatch
from cluster.replication.multiraft import Proposal, Question
from cluster.replication.proposal_batches import ProposalBatches
from cluster.replication.raft_thread import RaftThread

ROUNDS_MAX: Final = 3  # of the event loop, for which a beat waits, so that it includes what has just arrived
IN_LOOP_BYTES_MAX: Final = 16 << 10  # of a batch that the event loop takes itself: about 200 likes
IN_LOOP_S: Final = 0.1  # for which it does so after several clients have written together


class RaftInput:
    """Set `thread` before any other use. `in_progress` returns the number of commands without a result."""

    thread: RaftThread

    def __init__(self, in_progress: Callable[[], int]) -> None:
        self.beat = Beat(monotonic, self._set_timer)
        self.loop_watch = LoopWatch()
        self._has_peers = False
        self._batches = ProposalBatches(self._propose_batch, lambda: 0 if self._has_peers else in_progress())
        self._timer = trio.CancelScope()
        self._in_loop_until = 0.0

    def set_peers(self, nodes: frozenset[bytes]) -> None:
        self._has_peers = bool(nodes)
        self.thread.peers(sorted(nodes))
        if nodes:
            self.loop_watch.start()

    def propose(self, proposal: Proposal) -> None:
        if self._has_peers and self.beat.defer(partial(self.thread.propose, proposal)):
            self._batches.flush()  # commands from before the beat
        else:
            self._batches.add(proposal)

    def _propose_batch(self, proposals: list[Proposal]) -> None:
        if self._has_peers or not self._suits_loop(proposals) or not self.thread.propose_in_loop(proposals):
            for proposal in proposals:
                self.thread.propose(proposal)

    def _suits_loop(self, proposals: list[Proposal]) -> bool:
        """The event loop takes short commands with early results, and then the deliveries of their messages.
        All others need the apply thread anyway, for the commit before their result."""
        if len(proposals) < EARLY_COMMANDS_MIN and monotonic() >= self._in_loop_until:
            return False
        is_short = all(proposal.early or proposal.is_delivery for proposal in proposals)
        if not is_short or sum([len(proposal.data) for proposal in proposals]) > IN_LOOP_BYTES_MAX:
            return False
        if sum([proposal.early for proposal in proposals]) >= EARLY_COMMANDS_MIN:
            self._in_loop_until = monotonic() + IN_LOOP_S
        return monotonic() < self._in_loop_until

    def ask(self, question: Question) -> None:
        self._batches.flush()  # the question comes after earlier commands
        self.beat.call(partial(self.thread.ask, question))

    def frame(self, sender: bytes, data: bytes) -> None:
        self.beat.call(partial(self.thread.frame, sender, data))

    def link_broke(self, node: bytes) -> None:
        """The node's frames go first, or they would make it a leader again."""
        self.beat.call_now(partial(self.thread.silent, node))

    def stop(self) -> None:
        """Pass on all that waits, and end the Raft thread after it. Call this after `run`."""
        self._batches.flush()
        self.beat.stop()
        self.loop_watch.stop()
        self.thread.stop()

    @without_portal
    async def run(self) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._batches.run)
            while True:
                with self._timer:
                    await trio.sleep_forever()
                latest, self._timer = self._timer.deadline + BEAT_S, trio.CancelScope()
                for _ in range(ROUNDS_MAX):
                    if trio.current_time() > latest or not trio.lowlevel.current_statistics().tasks_runnable:
                        break
                    await trio.lowlevel.checkpoint()
                self.beat.fire()

    def _set_timer(self, seconds: float) -> None:
        self._timer.deadline = trio.current_time() + seconds
