"""The part of `cluster.raft.core` that confirms a leader: heartbeats, the reads that wait for them, and quiet
groups, which do without them."""

from typing import Final

from cluster.raft.log_replication import LogReplication
from cluster.raft.messages import (
    AppendResponse,
    Heartbeat,
    HeartbeatResponse,
    Message,
    PreVote,
    PreVoteResponse,
)
from cluster.raft.progress import Flow, Progress
from cluster.raft.read_rounds import READS_MAX
from cluster.raft.ready import (
    Overfull,
)
from cluster.raft.roles import Role
from cluster.raft.turns import QUICK_PRE_VOTES, voters_in_turn

# A group falls quiet without a follower that was silent for this many quorum checks in a row.
MISSED_CHECKS_MAX: Final = 2


class Heartbeats(LogReplication):
    __slots__ = ()

    # --- heartbeats and quorum checks (§6.2) ---------------------------------------------------------------
    def _send_heartbeats(self, *, skip_contacted: bool = False) -> None:
        """An Append since the last heartbeat replaces this one, unless reads wait for a response to it."""
        for progress in self.progress.values():
            skipped = skip_contacted and progress.contacted and not self._reads.under_way
            progress.contacted = False
            if not skipped:
                self._send_heartbeat(progress, quiet=False)

    def _send_heartbeat(self, progress: Progress, *, quiet: bool) -> None:
        commit = min(progress.match, self.commit)  # The follower may lack later entries, or have others.
        progress.commit_sent = max(progress.commit_sent, commit)
        self._send(progress.node, Heartbeat(self.group, self.term, commit, self._reads.last, quiet))

    def _on_heartbeat(self, sender: bytes, message: Heartbeat) -> None:
        self._elapsed = 0
        if message.commit > self.commit and not self._installing:
            self._commit_to(message.commit)
        self.is_relayed = False
        self.quiet = message.quiet and self.log.last == message.commit and not self._installing
        if not self.quiet:
            self._send(sender, HeartbeatResponse(self.group, self.term, message.round))

    def _on_heartbeat_response(self, sender: bytes, message: HeartbeatResponse) -> None:
        progress = self.progress.get(sender)
        if progress is None:
            return
        progress.active = True
        if message.round > progress.round:
            progress.round = message.round
            self._confirm_reads()
        if progress.match < self.log.last:  # An Append or its response may be lost.
            if progress.flow is Flow.PROBE:
                progress.waiting = False
                self._may_send = True
            elif progress.flow is Flow.REPLICATE and not progress.contacted and not progress.reading:
                self._probe(progress)

    def _check_quorum(self) -> bool:
        """Returns whether a majority of the voters was active since the last check. Without one, a leader
        steps down, so that clients look for another."""
        voters = self.configuration.voters
        active = sum(node == self.me or self.progress[node].active for node in voters)
        for progress in self.progress.values():
            progress.missed_checks = 0 if progress.active else progress.missed_checks + 1
            progress.active = False
        return active >= self.configuration.quorum

    # --- linearizable reads (§6.4) -------------------------------------------------------------------------
    def read(self, token: int) -> None:
        """Request a linearizable read. `Ready.reads` or `Ready.reads_lost` will contain the token. Raises
        NotLeader, Overfull."""
        self._require_leader()
        if self._reads.is_full:
            raise Overfull(f"group {self.group}: {READS_MAX} reads wait for a majority")
        self._reads.add(token)
        self._idle_ticks = 0

    def _start_read_round(self) -> None:
        """A new leader knows the commit index only after it has committed an entry of its own term."""
        if self._reads.can_start and self._has_committed_in_term():
            self._reads.start(self.commit)
            self._send_heartbeats()
            self._confirm_reads()

    def _confirm_reads(self) -> None:
        if self._reads.under_way:
            self._output.reads += self._reads.confirm(self._confirmed_round())

    def _confirmed_round(self) -> int:
        """The last round of heartbeats to which a majority of the voters has responded."""
        voters, last = self.configuration.voters, self._reads.last
        rounds = sorted(last if node == self.me else self.progress[node].round for node in voters)
        return rounds[(len(rounds) - 1) // 2] if rounds else 0

    # --- quiet groups: `cluster.raft.quiescence` explains them and why they are safe -----------------------
    def _can_fall_quiet(self) -> bool:
        """Nothing has happened for a while, and all followers that are reachable have the whole log."""
        log, configuration, limit = self.log, self.configuration, self._settings.quiet_ticks
        if not limit or self._idle_ticks < limit or self._transfer_target is not None or self._reads:
            return False
        if not log.last == self.commit == log.handed:
            return False
        behind = [one for one in self.progress.values() if one.match < log.last]
        if any(one.missed_checks < MISSED_CHECKS_MAX or one.flow is Flow.SNAPSHOT for one in behind):
            return False
        lagging = {one.node for one in behind}
        if self.uses_relays and any(
            node in self.progress and node not in lagging for node in configuration.learners
        ):
            return False  # the learner will be released soon
        return sum(node not in lagging for node in configuration.voters) >= configuration.quorum

    def announce(self) -> None:
        """If the group has nothing else to do, the message with the commit index also makes it quiet."""
        if self.is_leader and not self.quiet and self._can_fall_quiet():
            self._fall_quiet()
        super().announce()

    def _fall_quiet(self) -> None:
        for progress in self.progress.values():
            if progress.match == self.log.last:
                self._send_heartbeat(progress, quiet=True)
        self.log.trim(self.log.last + 1)
        self.quiet = True

    def _wakes(self, sender: bytes, message: Message) -> bool:
        """Whether a message wakes a quiet group. PreVotes and heartbeats have rules of their own, and late
        responses of followers with the whole log are no news. Nor is a late response to a pre-vote: the
        follower would wake alone, miss its leader, and cause the next late response."""
        if self.is_leader and isinstance(message, HeartbeatResponse | AppendResponse):
            return sender in self._lagging()
        return not isinstance(message, PreVote | PreVoteResponse | Heartbeat)

    def _lagging(self) -> list[bytes]:
        """Followers that lack entries."""
        return [node for node, progress in self.progress.items() if progress.match < self.log.last]

    def quiet_followers(self) -> tuple[list[bytes], list[bytes]]:
        """On a leader: followers that have the whole log, and followers that lack entries."""
        lagging = self._lagging()
        return [node for node in self.progress if node not in lagging], lagging

    def node_heartbeat(self, sender: bytes, term: int) -> None:
        """The node `sender` is alive and leads this group in `term`; 0 if it does not lead it.

        Only quiet groups need this. A follower wakes if its leader no longer leads it in the same term, and a
        leader wakes if `sender` was unreachable when the group fell quiet and lacks entries."""
        if not self.quiet:
            return
        if self.is_leader:
            if sender in self._lagging():
                self.wake()
        elif term != self.term:
            self.node_silent(sender)

    def node_silent(self, sender: bytes, *, is_lost: bool = False) -> None:
        """The node `sender` was unreachable for an election timeout, or has restarted. If it was the leader,
        the other voters campaign in turn. `is_lost`: it is not just paused, so the first turn begins at
        once."""
        if sender == self.leader and self.role is Role.FOLLOWER:
            self.wake()
            self.leader = None
            self._elapsed = max(self._elapsed, self._settings.election_ticks)
            others = voters_in_turn(self.configuration, self.group, sender)
            if self.me in others:
                self._quick_pre_votes = QUICK_PRE_VOTES
                self._timeout = self._elapsed + 1 + (others.index(self.me) + (not is_lost)) * self._turn_ticks
