"""Raft for one group, as a state machine without I/O: messages and ticks go in, a `Ready` comes out.

    raft.step(sender, message), raft.tick(), raft.propose([command]), …
    ready = raft.ready()                    # None: nothing to do
    … write, send and apply as `cluster.raft.ready` describes …
    raft.synced(ready.number), raft.applied(index)

It implements "In Search of an Understandable Consensus Algorithm" (Ongaro and Ousterhout, 2014), which
comments call the paper, and parts of Ongaro's dissertation of the same year, which they cite by section, such
as §9.6.

    follower ──► pre-candidate ──► candidate ──► leader      `cluster.raft.roles` lists all transitions,
        ▲               │              │            │        and the methods `_become_…` perform them.
        └───────────────┴──────────────┴────────────┘

A core knows no clock, files or network, and gets randomness as a function. Ticks only decide when a replica
asks for an election and when a leader steps down. What is committed, who leads and what may be read follows
from terms, indexes and majorities, so no clock can make it wrong.

The class is built in four steps, each of which uses only those before it:

    replica_state      state, terms, sending
    log_replication    log replication (follower, leader), commit, snapshots
    heartbeats         heartbeats, reads, quiet groups
    this module        roles, ticks, messages, elections, members, relays, leadership transfer, output
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

from cluster.raft.configurations import changed
from cluster.raft.heartbeats import Heartbeats
from cluster.raft.messages import (
    NO_OP,
    Append,
    AppendRejected,
    AppendResponse,
    Commit,
    Configuration,
    Dropped,
    Heartbeat,
    HeartbeatResponse,
    Install,
    Message,
    PreVote,
    PreVoteResponse,
    Release,
    Stale,
    TimeoutNow,
    Vote,
    VoteResponse,
    encode_configuration,
)
from cluster.raft.progress import Flow, Progress
from cluster.raft.ready import (
    DEFAULTS,
    Change,
    ChangeRefused,
    HandingOver,
    Promote,
    RaftSettings,
    Ready,
    Start,
)
from cluster.raft.roles import Event, Role
from cluster.raft.turns import gives_way

FROM_LEADER: Final = (Append, Heartbeat, Install, Commit, Release)


class Raft(Heartbeats):
    """One replica of one group. `random(n)` returns a number from 0 to n - 1, for election timeouts."""

    __slots__ = ("_handlers",)

    def __init__(
        self,
        group: int,
        me: bytes,
        start: Start,
        random: Callable[[int], int],
        settings: RaftSettings = DEFAULTS,
    ) -> None:
        super().__init__(group, me, start, random, settings)
        self._handlers: dict[type, Callable[[bytes, Any], None]] = {
            PreVote: self._on_pre_vote,
            PreVoteResponse: self._on_pre_vote_response,
            Vote: self._on_vote,
            VoteResponse: self._on_vote_response,
            TimeoutNow: self._on_timeout_now,
            Append: self._on_append,
            AppendResponse: self._on_append_response,
            AppendRejected: self._on_append_rejected,
            Commit: self._on_commit,
            Release: self._on_release,
            Install: self._on_install,
            Heartbeat: self._on_heartbeat,
            HeartbeatResponse: self._on_heartbeat_response,
            Stale: self._on_stale,
            Dropped: self._on_dropped,
        }

    # --- roles -------------------------------------------------------------------------------------------
    def _become_pre_candidate(self) -> None:
        self._transition(Event.TIMEOUT)
        self._votes = {self.me: True}

    def _become_candidate(self, event: Event) -> None:
        self._transition(event)
        self._quick_pre_votes = 0
        self._restart_election_timer()
        self.leader = None
        self._set_term(self.term + 1, vote=self.me)
        self._votes = {self.me: True}

    def _become_leader(self) -> None:
        """Begin the term with a no-op, which commits entries of earlier terms (§5.4.2 of the paper)."""
        self._transition(Event.WON)
        self.leader = self.me
        self.term_start = self.log.last + 1
        self._append_to_log(self.term, [NO_OP])
        # Learners may lack entries that the former leader was sending, or not know that they are learners.
        self._update_members(added=self.configuration.learners)

    # --- ticks -------------------------------------------------------------------------------------------
    def tick(self, is_patient: bool = False) -> None:
        """One unit of time has passed. Quiet groups need no ticks. `is_patient`: the time does not count
        against other members, so it leads to no election and no quorum check."""
        if self.quiet:
            return
        if self.is_leader:
            self._tick_leader(is_patient)
        elif not is_patient:
            self._elapsed += 1
            if self._elapsed >= self._timeout:
                self._start_pre_vote()

    def _tick_leader(self, is_patient: bool) -> None:
        settings = self._settings
        self._quorum_ticks += not is_patient
        self._heartbeat_ticks += 1
        self._idle_ticks += 1
        if self._transfer_target is not None:
            self._transfer_ticks += 1
            if self._transfer_ticks >= settings.election_ticks:
                self._transfer_target = None
        if self._heartbeat_ticks >= settings.heartbeat_ticks:
            self._heartbeat_ticks = 0
            self._send_heartbeats(skip_contacted=True)
        if self._quorum_ticks >= settings.election_ticks:
            self._quorum_ticks = 0
            if not self._check_quorum():
                self._become_follower(Event.NO_QUORUM, self.term, None)
                return
        if self.uses_relays and len(self.progress) >= len(self.configuration.voters):
            self._release_learners()
        if self._can_fall_quiet():
            self._fall_quiet()

    # --- messages and terms ------------------------------------------------------------------------------
    def step(self, sender: bytes, message: Message) -> None:
        """Process a message of another member."""
        kind = type(message)
        if self.quiet and kind is PreVote and (self.is_leader or sender == self.leader):
            self.wake()  # The sender may lack entries. If it was the leader, it no longer is.
        if message.term != self.term and not self._settle_term(sender, message):
            return
        if self.quiet and self._wakes(sender, message):
            self.wake()
        if kind in FROM_LEADER and (self.leader != sender or self.role is not Role.FOLLOWER):
            self._accept_leader(sender)
        self._handlers[kind](sender, message)

    def _settle_term(self, sender: bytes, message: Message) -> bool:
        """Handle a message of another term; the later term wins. Returns whether to process it further."""
        if message.term < self.term:
            self._reject_old_term(sender, message)
            return False
        if self._is_response_of_stranger(sender, message):
            return False
        if isinstance(message, PreVote) or (isinstance(message, PreVoteResponse) and message.granted):
            return True  # These are about a term that nobody has entered yet.
        if isinstance(message, Vote) and not message.transfer and self._has_active_leader(sender):
            return False
        leader = sender if isinstance(message, FROM_LEADER) else None
        self._become_follower(Event.HIGHER_TERM, message.term, leader)
        return True

    def _reject_old_term(self, sender: bytes, message: Message) -> None:
        """Tell a deposed leader or a late candidate the current term. Late responses need no answer."""
        match message:
            case Append() | Heartbeat() | Install():
                self._send(sender, Stale(self.group, self.term))
            case PreVote():
                self._send(sender, PreVoteResponse(self.group, self.term, False))
                self._notice_learner(sender)
            case Vote():
                self._send(sender, VoteResponse(self.group, self.term, False))

    def _is_response_of_stranger(self, sender: bytes, message: Message) -> bool:
        """A response of a node that is no longer a member must not depose a leader. Requests are different: a
        candidate or a new leader may be a member by entries that this replica lacks."""
        if not self.is_leader or sender in self.progress:
            return False
        return not isinstance(message, (*FROM_LEADER, Vote, PreVote, TimeoutNow))

    def _accept_leader(self, sender: bytes) -> None:
        if self.leader is not None and self.leader != sender:
            raise AssertionError(f"group {self.group}: two leaders in term {self.term}")
        self._become_follower(Event.LEADER_FOUND, self.term, sender)

    def _on_stale(self, sender: bytes, message: Stale) -> None:
        """The sender was in a later term, which `_settle_term` has adopted. Nothing else to do."""

    # --- elections (§5.2 and §5.4.1 of the paper) ----------------------------------------------------------
    def campaign(self) -> None:
        """Start an election now instead of after a timeout. Leaders ignore this."""
        if not self.is_leader:
            self._start_pre_vote()

    def _start_pre_vote(self) -> None:
        """Ask whether an election could be won before raising the term, so that a replica that was
        disconnected does not depose a working leader (§9.6). Learners ask too, to wake a quiet leader."""
        self._restart_election_timer()
        if self._quick_pre_votes:
            self._quick_pre_votes -= 1
            self._timeout = self._turn_ticks + self._random(self._turn_ticks)
        self.quiet = self.is_relayed = False
        self.leader = None
        if self._can_campaign():
            self._become_pre_candidate()
            if self._count_votes():
                return
        request = PreVote(self.group, self.term + 1, self.log.last, self.log.last_term)
        for node in self.configuration.voters:
            if node != self.me:
                self._send(node, request)

    def _start_election(self, event: Event) -> None:
        self._become_candidate(event)
        if self._count_votes():
            return
        transfer = event is Event.TRANSFER
        request = Vote(self.group, self.term, self.log.last, self.log.last_term, transfer)
        for node in self.configuration.voters:
            if node != self.me:
                self._send_after_sync(node, request)  # The vote for itself must be durable first.

    def _can_campaign(self) -> bool:
        """A voter whose removal is not committed may still be needed, if no other log is complete (§4.2.2).
        It does not count its own vote then."""
        return self.configurations.any_has_voter(self.me) and not self._installing

    def _count_votes(self) -> bool:
        """Continue if a majority has decided. Returns whether it has."""
        configuration = self.configuration
        votes = [self._votes[node] for node in configuration.voters if node in self._votes]
        granted = sum(votes)
        if granted >= configuration.quorum:
            if self.role is Role.PRE_CANDIDATE:
                self._start_election(Event.WON)
            else:
                self._become_leader()
            return True
        if len(votes) - granted >= configuration.quorum:
            self._transition(Event.LOST)
            return True
        return False

    def _on_pre_vote(self, sender: bytes, message: PreVote) -> None:
        granted = (
            message.term > self.term
            and not self._has_active_leader(sender)
            and self.log.up_to_date(message.last, message.last_term)
        )
        self._send(sender, PreVoteResponse(self.group, message.term if granted else self.term, granted))
        is_rival = granted and self.role is Role.PRE_CANDIDATE
        if is_rival and gives_way(self.me, self.log, sender, message, self.configuration):
            self._transition(Event.LOST)
        if granted and self.role is Role.FOLLOWER:  # an own attempt would disturb that of the sender
            self._timeout = max(self._timeout, self._elapsed + self._turn_ticks)
        self._notice_learner(sender)

    def _on_pre_vote_response(self, sender: bytes, message: PreVoteResponse) -> None:
        expected_term = self.term + 1 if message.granted else self.term
        if self.role is Role.PRE_CANDIDATE and message.term == expected_term:
            self._votes[sender] = message.granted
            self._count_votes()

    def _on_vote(self, sender: bytes, message: Vote) -> None:
        granted = self._can_vote_for(sender) and self.log.up_to_date(message.last, message.last_term)
        if granted:
            if not self.vote:
                self._set_term(self.term, vote=sender)
            self._elapsed = 0
        self._send_after_sync(sender, VoteResponse(self.group, self.term, granted))

    def _on_vote_response(self, sender: bytes, message: VoteResponse) -> None:
        if self.role is Role.CANDIDATE:
            self._votes[sender] = message.granted
            self._count_votes()

    def _can_vote_for(self, candidate: bytes) -> bool:
        """One vote per term, and none once the leader of the term is known."""
        return self.vote == candidate or (not self.vote and self.leader is None)

    def _has_active_leader(self, candidate: bytes) -> bool:
        """While the leader is active, other candidates are rejected, so that removed or disconnected replicas
        do not depose it (§4.2.3). A leader that is a candidate itself has stepped down."""
        if self.leader is None or self.leader == candidate:
            return False
        return self.is_leader or self.quiet or self._elapsed < self._settings.election_ticks

    # --- members: one change at a time (§4.1) --------------------------------------------------------------
    def change(self, change: Change) -> int:
        """Propose a change. Returns the entry's index. Raises NotLeader, ChangeRefused, HandingOver."""
        self._require_leader()
        if self.configurations.index > self.commit:
            raise ChangeRefused(f"the change at index {self.configurations.index} is not committed yet")
        if not self._has_committed_in_term():
            # Otherwise two leaders could each change the members, and their majorities might not overlap.
            raise ChangeRefused("nothing of this term is committed yet")
        configuration = changed(self.configuration, change)
        if isinstance(change, Promote):
            self._check_caught_up(change.node)
            self.progress[change.node].is_candidate = False
        if self._transfer_target is not None:
            raise HandingOver(self.group)
        self._append_to_log(self.term, [encode_configuration(configuration)])
        self._update_members(added=(change.node,))
        self._idle_ticks = 0
        return self.log.last

    def _check_caught_up(self, node: bytes) -> None:
        """A voter that lacks many entries would delay commits (§4.2.1)."""
        learner = self.progress.get(node)
        if learner is None:
            self._replicate_to(node)
            self.progress[node].is_candidate = True
            raise ChangeRefused(f"{node.hex()} gets entries through relays, and cannot vote yet")
        lag = self.log.last - learner.match
        if learner.flow is not Flow.REPLICATE or lag > self._settings.promote_lag:
            raise ChangeRefused(f"{learner.node.hex()} lacks {lag} entries and cannot vote yet")

    def _update_members(self, added: Sequence[bytes] = ()) -> None:
        """Track the progress of the members of a new configuration, whose entry is the last one. With relays,
        these are the voters and the learners that were `added`, until they are up to date."""
        members = self.configuration.members
        for node in (*self.configuration.voters, *added) if self.uses_relays else members:
            if node not in self.progress and node != self.me and node in members:
                self.progress[node] = Progress(node, self.log.last)
        for node in [node for node in self.progress if node not in members]:
            del self.progress[node]
        if self._transfer_target not in self.configuration.voters:
            self._transfer_target = None
        self._may_send = True
        self._advance_commit()

    def take_over(self, term: int, learners: tuple[bytes, ...], command: bytes) -> None:
        """Lead as the only voter after `command`. Safe only as `cluster.members.survivors` describes."""
        if self._installing:
            raise ChangeRefused(f"group {self.group} is installing a snapshot")
        self._become_follower(Event.HIGHER_TERM, max(term, self.term + 1), None)
        # In this order, a torn write cannot leave the new members without the command.
        self._append_to_log(self.term, [command, encode_configuration(Configuration((self.me,), learners))])
        self._start_pre_vote()

    def _is_removed(self) -> bool:
        """A leader that is no voter any more leads until that is committed (§4.2.2)."""
        return self.me not in self.configuration.voters and self.commit >= self.configurations.index

    # --- relays: `cluster.gossip.fan_out` brings committed entries to learners -----------------------------
    # A leader replicates to a learner only until that is up to date. So its work does not grow with the
    # number of learners. Committed entries never change, so it does not matter who sends them.
    def _notice_learner(self, sender: bytes) -> None:
        """A learner that sends a PreVote has restarted, or lacks entries that no relay has."""
        if self.is_leader and sender not in self.progress and sender in self.configuration.learners:
            self._replicate_to(sender)

    def _replicate_to(self, learner: bytes) -> None:
        """Replicate to a learner directly, until it is released."""
        self.wake()
        self.progress[learner] = Progress(learner, self.log.last)
        self._may_send = True

    def _release_learners(self) -> None:
        """Release the learners that have been up to date for a while."""
        # They must know that they do not vote, because voters take no entries from relays.
        needed = max(self.log.last - self._settings.promote_lag, self.configurations.index)
        for node in self.configuration.learners:
            progress = self.progress.get(node)
            if progress is not None and progress.has_settled(needed):
                self._release(node)

    def _release(self, learner: bytes) -> None:
        progress = self.progress.pop(learner)
        self._send(learner, Release(self.group, self.term, min(progress.match, self.commit)))

    def _on_release(self, sender: bytes, message: Release) -> None:
        if self._installing:
            return
        self._commit_to(message.commit)
        if not self.configurations.any_has_voter(self.me):
            self.quiet = self.is_relayed = True

    def deliver(self, first: int, term: int, entries: list[bytes], leader: bytes) -> None:
        """Take committed entries that came through a relay. They follow the commit index, or overlap with the
        entries before it. `leader`: of this term; empty if unknown. Voters ignore them."""
        if self._installing or self.configurations.any_has_voter(self.me) or first > self.commit + 1:
            return
        last = first + len(entries) - 1
        if last <= self.commit:
            return
        was_relayed = self.is_relayed
        if term > self.term:
            self._become_follower(Event.HIGHER_TERM, term, leader or None)
        elif term == self.term and leader and self.leader is None:
            self._become_follower(Event.LEADER_FOUND, term, leader)
        known = self.commit + 1 - first
        self._merge(Append(self.group, self.term, self.commit, 0, last, term, entries[known:]))
        self._commit_to(last)
        self._elapsed = 0
        # Without a leader, ticks continue, so that this node soon asks the voters for it.
        self.quiet = self.is_relayed = was_relayed and self.leader is not None

    def catch_up(self, leader: bytes) -> None:
        """Ask this leader to replicate to this learner directly, because no relay has the next entries."""
        if self._installing:
            return
        self.quiet = self.is_relayed = False
        self._restart_election_timer()
        self._send(leader, PreVote(self.group, self.term + 1, self.log.last, self.log.last_term))

    # --- leadership transfer (§3.10) -----------------------------------------------------------------------
    def transfer(self, target: bytes) -> None:
        """Make another voter the leader. Proposals are refused until then, for at most an election timeout.
        Raises NotLeader, ChangeRefused."""
        self._require_leader()
        if target == self.me or target not in self.configuration.voters:
            raise ChangeRefused(f"{target.hex()} is not another voter")
        self._transfer_target = target
        self._transfer_ticks = 0
        self._idle_ticks = 0
        self._may_send = True
        self._finish_transfer()

    def _on_timeout_now(self, sender: bytes, message: TimeoutNow) -> None:
        if not self.is_leader and self._can_campaign():
            self._start_election(Event.TRANSFER)

    # --- output ------------------------------------------------------------------------------------------
    @property
    def has_ready(self) -> bool:
        """Whether `ready` has something after a tick or a sync. Most of them only change counters."""
        return bool(
            self._output.messages
            or self._output.after_sync
            or (self.log.handed < self.commit and not self._installing)
            or self._may_send
            or self._hard_state_changed
            or self.log.written < self.log.last
            or self._status_changed()
        )

    def _status_changed(self) -> bool:
        role, term, leader = self._reported_status
        return role is not self.role or term != self.term or leader != self.leader

    def ready(self) -> Ready | None:
        """What to do now; None if there is nothing. Call it after every input."""
        if self.is_leader:
            if self._is_removed():
                self._become_follower(Event.REMOVED, self.term, None)
            else:
                if self._reads.waiting:
                    self._start_read_round()
                if self._may_send:
                    self._send_entries()
        log, ready = self.log, self._output
        if log.written < log.last:
            ready.appends = log.take_unwritten()
        if log.truncated:
            ready.truncate = log.take_truncation()
        if self._hard_state_changed:
            ready.hard_state = self.hard_state()
        if ready.appends or ready.truncate or ready.hard_state is not None or ready.install is not None:
            ready.writes = True
            number = log.mark()
            if self._hard_state_changed:
                self._hard_state_changed = False
                self._hard_state_write = number
        if log.handed < self.commit and not self._installing:
            ready.committed = log.hand(self.commit)
            self.configurations.applied(log.handed)
        if ready.after_sync and not log.unsynced:  # All writes are synced already.
            ready.messages += ready.after_sync
            ready.after_sync = []
        if self._status_changed():
            ready.leader_status = self._reported_status = self.leader_status
        if not (
            ready.writes
            or ready.committed
            or ready.messages
            or ready.after_sync
            or ready.leader_status
            or ready.needs
            or ready.reads
            or ready.reads_lost
        ):
            return None
        ready.number = log.number
        self._output = Ready()
        return ready

    def synced(self, number: int) -> None:
        """Everything to write up to `Ready` number `number` is on disk, including a snapshot."""
        self.log.sync(number)
        if self._installing and number >= self._installing.write:
            self._installing = None
        if self.is_leader:
            self._advance_commit()

    def applied(self, index: int) -> None:
        """The state machine has applied all entries up to `index`, or a snapshot that includes them."""
        if index > self.log.handed:
            raise AssertionError(
                f"group {self.group}: entry {index} was applied, but only {self.log.handed} were handed out"
            )
        self.applied_index = max(self.applied_index, index)

    def compacted(self, index: int) -> None:
        """The journal no longer has the entries up to `index`."""
        if index > self.applied_index:
            raise AssertionError(
                f"group {self.group}: entry {index} was compacted, but only {self.applied_index} were applied"
            )
        self.log.compact(index)
