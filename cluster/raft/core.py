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

The rules share one state, so they are one class. Its sections: state, roles, ticks, messages and terms,
elections, log, log replication (follower, leader), commit, snapshots, members, relays, leadership transfer,
heartbeats, reads, quiet groups, output.
"""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from cluster.raft.configurations import Configurations, changed
from cluster.raft.log import Log
from cluster.raft.messages import (
    CONFIGURATION_MARK,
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
from cluster.raft.progress import Flow, Progress, ProgressEvent
from cluster.raft.read_rounds import READS_MAX, ReadRounds
from cluster.raft.ready import (
    DEFAULTS,
    Change,
    ChangeRefused,
    CommitLost,
    HandingOver,
    HardState,
    LeaderStatus,
    LogLost,
    NeedEntries,
    NeedSnapshot,
    NotLeader,
    Overfull,
    Promote,
    RaftSettings,
    Ready,
    Start,
)
from cluster.raft.roles import NEXT, Event, Role
from cluster.raft.turns import QUICK_PRE_VOTES, gives_way, turn_ticks, voters_in_turn

# By name, because a group with a table of its own methods would be a cycle, and outlive its replica.
HANDLERS: Final[dict[type, str]] = {
    PreVote: "_on_pre_vote",
    PreVoteResponse: "_on_pre_vote_response",
    Vote: "_on_vote",
    VoteResponse: "_on_vote_response",
    TimeoutNow: "_on_timeout_now",
    Append: "_on_append",
    AppendResponse: "_on_append_response",
    AppendRejected: "_on_append_rejected",
    Commit: "_on_commit",
    Release: "_on_release",
    Install: "_on_install",
    Heartbeat: "_on_heartbeat",
    HeartbeatResponse: "_on_heartbeat_response",
    Stale: "_on_stale",
    Dropped: "_on_dropped",
}
FROM_LEADER: Final = (Append, Heartbeat, Install, Commit, Release)
# A group falls quiet without a follower that was silent for this many quorum checks in a row.
MISSED_CHECKS_MAX: Final = 2


class Installation(NamedTuple):
    """A snapshot that is not on disk yet."""

    write: int  # number of the `Ready` that contains it
    commit: int  # the commit index of the log that it replaces


class Raft:
    """One replica of one group. `random(n)` returns a number from 0 to n - 1, for election timeouts."""

    __slots__ = (
        *("group", "me", "_random", "_settings"),
        *("log", "term", "vote", "_hard_state_changed", "_hard_state_write", "configurations"),
        *("commit", "applied_index", "role", "leader", "quiet", "_installing"),
        *("uses_relays", "is_relayed", "missed_leader"),
        *("_votes", "_elapsed", "_timeout", "_quick_pre_votes", "_turn_ticks"),
        *("progress", "term_start", "_may_send", "has_unannounced", "_reads", "_transfer_target"),
        *("_transfer_ticks", "_quorum_ticks", "_heartbeat_ticks", "_idle_ticks"),
        *("_output", "_reported_status"),
    )

    # --- state -------------------------------------------------------------------------------------------
    def __init__(
        self,
        group: int,
        me: bytes,
        start: Start,
        random: Callable[[int], int],
        settings: RaftSettings = DEFAULTS,
    ) -> None:
        self.group = group
        self.me = me
        self._random = random
        self._settings = settings

        # Persistent state (Figure 2 of the paper). After a torn write, the log may have entries of a later
        # term than the hard state. This node has sent no vote in that term, because votes are synced first.
        self.log = Log(start, settings.window_bytes)
        self.term = max(start.hard_state.term, self.log.last_term)
        self.vote = start.hard_state.vote if self.term == start.hard_state.term else b""  # empty: none
        self._hard_state_changed = False  # term or vote changed since the last hard state was handed out
        self._hard_state_write = 0  # number of the write with the newest hard state
        self.configurations = Configurations(start.applied, start.configuration)
        unapplied = start.recent[len(start.recent) - (start.last - start.applied) :]
        self.configurations.read(start.applied + 1, unapplied)

        # Volatile state.
        self.commit = min(max(start.hard_state.commit, start.applied), start.last)
        self.applied_index = start.applied
        self.role = Role.FOLLOWER
        self.leader: bytes | None = None
        self.missed_leader: bytes | None = None  # of this term, if it has become silent for this replica
        self.quiet = False
        self.uses_relays = False  # learners get entries through relays, if they do not need more
        self.is_relayed = False  # this learner does; then it is quiet too
        self._installing: Installation | None = None
        self._votes: dict[bytes, bool] = {}  # of a candidate or pre-candidate: responses by voter
        self._elapsed = 0  # ticks since a message of the leader, a vote for another node, or an own election
        self._quick_pre_votes, self._turn_ticks = 0, turn_ticks(settings.election_ticks)
        self._restart_election_timer()
        self._reset_leader_state()

        self._output = Ready()  # the next one, as far as it is known
        self._reported_status = self.leader_status

    def _reset_leader_state(self) -> None:
        """Volatile state on leaders (Figure 2 of the paper). In all other roles it stays as it is here."""
        self.progress: dict[bytes, Progress] = {}  # of all other members, voters and learners
        self.term_start = 0  # index of the no-op with which this leader began its term
        self._may_send = False  # there may be entries to send
        self.has_unannounced = False  # followers may have committed entries without knowing it
        self._reads = ReadRounds()
        self._transfer_target: bytes | None = None
        self._transfer_ticks = 0
        self._quorum_ticks = 0  # since the last quorum check
        self._heartbeat_ticks = 0  # since the last heartbeat
        self._idle_ticks = 0  # since the last request of a client or operator

    @property
    def is_leader(self) -> bool:
        return self.role is Role.LEADER

    @property
    def leader_status(self) -> LeaderStatus:
        return LeaderStatus(self.role, self.term, self.leader)

    @property
    def configuration(self) -> Configuration:
        return self.configurations.current

    def hard_state(self) -> HardState:
        """Return the state of this group that a checkpoint of the journal must keep.

        Its commit index only covers entries that are synced, because a write that contains both may be torn.
        That of a snapshot counts once the snapshot is installed: if the node crashes before, its journal may
        have uncommitted entries of another leader at the same indexes.
        """
        commit = self._installing.commit if self._installing else self.commit
        return HardState(self.term, self.vote, min(commit, self.log.synced))

    # --- roles -------------------------------------------------------------------------------------------
    def _transition(self, event: Event) -> None:
        role = NEXT.get((self.role, event))
        if role is None:
            raise AssertionError(
                f"group {self.group}, term {self.term}: {event.value!r} cannot happen to a {self.role.value}"
            )
        self.role = role

    def _become_follower(self, event: Event, term: int, leader: bytes | None) -> None:
        if self.is_leader:
            self._output.reads_lost += self._reads.tokens()
            self._reset_leader_state()
            self._restart_election_timer()
        self._transition(event)
        self.quiet = self.is_relayed = False
        if self._quick_pre_votes or self._timeout < self._settings.election_ticks:
            self._quick_pre_votes = 0  # the other replica gets a whole election timeout
            self._restart_election_timer()
        if term > self.term:
            self._set_term(term, vote=b"")
        self.leader, self.missed_leader = leader, None

    def _become_pre_candidate(self) -> None:
        self._transition(Event.TIMEOUT)
        self._votes = {self.me: True}

    def _become_candidate(self, event: Event) -> None:
        self._transition(event)
        self._quick_pre_votes = 0
        self._restart_election_timer()
        self.leader = self.missed_leader = None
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

    def _require_leader(self) -> None:
        """Raises NotLeader. Wakes a quiet group, because there is something to do."""
        if not self.is_leader:
            raise NotLeader(self.group, self.leader)
        self.wake()

    def _set_term(self, term: int, vote: bytes) -> None:
        """Enter a new term, or vote in the current one."""
        if term < self.term:
            raise AssertionError(f"group {self.group}: from term {self.term} back to {term}")
        if term == self.term and self.vote and vote != self.vote:
            raise AssertionError(f"group {self.group}: a second vote in term {term}")
        self.term, self.vote = term, vote
        self._hard_state_changed = True

    def _restart_election_timer(self) -> None:
        """Timeouts are random, so that two replicas seldom become candidates at once (§5.2 of the paper)."""
        self._elapsed = 0
        self._timeout = self._settings.election_ticks + self._random(self._settings.election_ticks)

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
        getattr(self, HANDLERS[kind])(sender, message)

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

    def _send(self, to: bytes, message: Message) -> None:
        """Send at once, unless a crash could make this node forget the term of the message."""
        if self._hard_state_changed or self._hard_state_write > self.log.synced_number:
            self._output.after_sync.append((to, message))
        else:
            self._output.messages.append((to, message))

    def _send_after_sync(self, to: bytes, message: Message) -> None:
        """Send once everything before the message is synced."""
        self._output.after_sync.append((to, message))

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
        self.leader, self.missed_leader = None, self.leader or self.missed_leader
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

    # --- log ---------------------------------------------------------------------------------------------
    def _append_to_log(self, term: int, entries: list[bytes]) -> None:
        self.configurations.read(self.log.last + 1, entries)
        self.log.append(term, entries)

    def _truncate_log(self, index: int) -> None:
        """Remove the entries from `index` on."""
        if index <= self.commit:
            raise CommitLost(f"group {self.group}: the leader lacks entry {index}, which is committed here")
        self.log.truncate(index)
        self.configurations.truncate(index)

    # --- log replication: follower (§5.3 of the paper) -----------------------------------------------------
    def _on_append(self, sender: bytes, message: Append) -> None:
        self._elapsed = 0
        if self._installing:
            return
        log, previous = self.log, message.previous
        if previous == log.last and message.previous_term == log.last_term:
            if message.entries:
                self._append_to_log(message.entries_term, message.entries)
        elif previous < log.base:
            # That entry is compacted here, so it is committed. The logs agree up to the commit index.
            self._send_after_sync(sender, AppendResponse(self.group, self.term, self.commit))
            return
        elif not self._matches(previous, message.previous_term):
            hint, hint_term = log.agreement(previous, message.previous_term)
            self._send(sender, AppendRejected(self.group, self.term, previous, hint, hint_term))
            return
        else:
            self._merge(message)
        match = previous + len(message.entries)
        if message.commit > self.commit:
            self._commit_to(min(message.commit, match))
        self._acknowledge(sender, match)

    def _matches(self, index: int, term: int) -> bool:
        return self.log.term_at(index) == term

    def _merge(self, message: Append) -> None:
        """Keep the entries that the leader has too, and replace all from the first conflict on."""
        log, term = self.log, message.entries_term
        index = message.previous + 1
        end = message.previous + len(message.entries)
        while index <= min(end, log.last) and log.term_at(index) == term:
            index = log.run_end(index, end)[1] + 1
        if index > end:
            return
        if index <= log.last:
            self._truncate_log(index)
        self._append_to_log(term, message.entries[index - message.previous - 1 :])

    def _acknowledge(self, leader: bytes, match: int) -> None:
        self._send_after_sync(leader, AppendResponse(self.group, self.term, match))

    # --- log replication: leader (§5.3 of the paper) -------------------------------------------------------
    # Entries are sent while the leader still writes them itself (§10.2.1).
    def propose(self, entries: list[bytes]) -> int:
        """Append commands to the log. Returns the index of the first one.

        They take effect if, and only if, entries of the current term are committed at these indexes. Raises
        NotLeader, and Overfull if too many entries wait for a majority or for the disk.
        """
        for entry in entries:
            if not entry or entry[0] == CONFIGURATION_MARK:
                raise ValueError("a command must not be empty or start with the mark of configurations")
        was_quiet = self.quiet
        self._require_leader()
        if was_quiet:
            self._heartbeat_ticks = 0  # The Append wakes the followers.
        log, settings = self.log, self._settings
        if self._transfer_target is not None:
            raise HandingOver(self.group)
        unapplied = log.last - log.handed
        if log.unhanded_bytes > settings.uncommitted_bytes or unapplied > settings.uncommitted_entries:
            raise Overfull(f"group {self.group}: {unapplied} entries wait for a majority or for the disk")
        first = log.last + 1
        log.append(self.term, entries)
        self._may_send = True
        self._idle_ticks = 0
        return first

    def _send_entries(self) -> None:
        """Send each follower what it lacks, as far as flow control allows."""
        self._may_send = False
        last, settings = self.log.last, self._settings
        for progress in self.progress.values():
            while progress.has_unsent(last) and progress.may_send(settings):
                self._send_next(progress)

    def _send_next(self, progress: Progress) -> None:
        """Send the next entries of one term, from memory if they are there, else from the journal."""
        log, first, settings = self.log, progress.next, self._settings
        previous_term = log.term_at(first - 1)
        if previous_term is None:
            self._need_snapshot(progress)
        elif first > log.last:
            self._send_append(progress, previous_term, self.term, [], 0)
        elif first < log.window_first:
            _, last = log.run_end(first, min(log.window_first - 1, first + settings.append_entries - 1))
            progress.reading = True
            need = NeedEntries(progress.node, self.term, first, last, settings.append_bytes)
            self._output.needs.append(need)
        else:
            entries = log.cut(first, settings.append_entries, settings.append_bytes)
            self._send_append(progress, previous_term, *entries)

    def _probe(self, progress: Progress) -> None:
        """Send an Append without entries, to learn whether the follower has all entries before `next`."""
        previous_term = self.log.term_at(progress.next - 1)
        if previous_term is None:
            self._need_snapshot(progress)
        else:
            self._send_append(progress, previous_term, self.term, [], 0)

    def _send_append(
        self, progress: Progress, previous_term: int, term: int, entries: list[bytes], size: int
    ) -> None:
        previous = progress.next - 1
        message = Append(self.group, self.term, previous, previous_term, self.commit, term, entries)
        waiting = self._output.messages or self._output.after_sync
        if waiting:  # Followers with the same progress get the same object, which the shell encodes once.
            other = waiting[-1][1]
            if type(other) is Append and other.previous == previous and other == message:
                message = other
        self._send(progress.node, message)
        progress.sent(previous + len(entries), size)
        progress.commit_sent = max(progress.commit_sent, min(self.commit, previous + len(entries)))

    def supply(self, need: NeedEntries, entries: list[bytes]) -> None:
        """Entries that the journal has from `need.first` on; none if they have been compacted meanwhile."""
        progress = self.progress.get(need.node)
        if need.term != self.term or progress is None or not progress.reading:
            return
        progress.reading = False
        self._may_send = True
        if progress.next != need.first:
            return
        previous_term = self.log.term_at(need.first - 1)
        if not entries or previous_term is None:
            self._need_snapshot(progress)
            return
        term, last = self.log.run_end(need.first, need.first + len(entries) - 1)
        entries = entries[: last - need.first + 1]
        self._send_append(progress, previous_term, term, entries, sum(map(len, entries)))

    def _on_append_response(self, sender: bytes, message: AppendResponse) -> None:
        progress = self.progress.get(sender)
        if progress is None:
            return
        progress.active = True
        if message.match > self.log.last:
            raise LogLost(
                f"group {self.group}: entry {message.match} is committed, but the log ends at {self.log.last}"
            )
        if progress.flow is Flow.SNAPSHOT and message.match < self.log.base:
            return  # The follower sent this before the snapshot arrived.
        if progress.accepted(message.match):
            self._advance_commit()
            self.has_unannounced = True
        if progress.has_unsent(self.log.last):
            self._may_send = True
        if sender == self._transfer_target:
            self._finish_transfer()

    def _on_append_rejected(self, sender: bytes, message: AppendRejected) -> None:
        progress = self.progress.get(sender)
        if progress is None:
            return
        progress.active = True
        agreement, _ = self.log.agreement(message.hint, message.hint_term)
        if progress.rejected(message.previous, agreement):
            self._may_send = True

    # --- commit ------------------------------------------------------------------------------------------
    def _advance_commit(self) -> None:
        index = self._majority_match()
        if index > self.commit and self._can_commit(index):
            self._commit_to(index)
            self._may_send = self.has_unannounced = True

    def _majority_match(self) -> int:
        """The last index up to which a majority of the voters has synced the leader's log."""
        voters, progress = self.configuration.voters, self.progress
        if not voters:
            return 0
        own = self._own_match()
        matches = sorted([progress[node].match if node in progress else own for node in voters])
        return matches[(len(matches) - 1) // 2]

    def _own_match(self) -> int:
        """A leader counts itself only up to what it has synced. Others may have synced more."""
        return self.log.synced

    def _can_commit(self, index: int) -> bool:
        """Only entries of the current term are committed by counting replicas. Earlier ones are committed
        with them (§5.4.2 of the paper)."""
        return index >= self.term_start

    def _has_committed_in_term(self) -> bool:
        return self.commit >= self.term_start

    def _commit_to(self, index: int) -> None:
        if index > self.log.last:
            raise LogLost(
                f"group {self.group}: entry {index} was confirmed, but the log ends at {self.log.last}"
            )
        if index > self.commit:
            self.commit = index

    def announce(self) -> None:
        """Tell followers the commit index now, as far as they have confirmed the entries, instead of with the
        next Append or heartbeat. This includes a follower that confirms an entry only after a majority has:
        its Append contained the commit index from before. A group with nothing else to do falls quiet."""
        if self.is_leader and not self.quiet and self._can_fall_quiet():
            self._fall_quiet()  # The last heartbeats carry the commit index too.
        self.has_unannounced = False
        for progress in self.progress.values():
            commit = min(progress.match, self.commit)
            if commit > progress.commit_sent:
                progress.commit_sent = commit
                self._send(progress.node, Commit(self.group, self.term, commit))

    def _on_commit(self, sender: bytes, message: Commit) -> None:
        self._elapsed = 0
        if message.commit > self.commit and not self._installing:
            self._commit_to(message.commit)

    # --- snapshots (§7 of the paper) -----------------------------------------------------------------------
    def _need_snapshot(self, progress: Progress) -> None:
        """The follower needs entries that are compacted."""
        progress.transition(ProgressEvent.COMPACTED)
        self._output.needs.append(NeedSnapshot(progress.node, self.term))

    def _on_dropped(self, sender: bytes, message: Dropped) -> None:
        if (progress := self.progress.get(sender)) is not None:
            progress.active = True
            if progress.flow is not Flow.SNAPSHOT:
                self._need_snapshot(progress)

    def snapshot_sent(self, node: bytes, index: int) -> None:
        """`node` has received the state as of `index` and its Install. The response may be lost: probe."""
        progress = self.progress.get(node)
        if progress is not None and progress.flow is Flow.SNAPSHOT:
            progress.transition(ProgressEvent.SNAPSHOT_SENT)
            progress.next = max(progress.match, min(index, self.log.last)) + 1
            self._probe(progress)

    def snapshot_failed(self, node: bytes) -> None:
        """The state was not sent to `node`. The next heartbeat response starts another attempt."""
        progress = self.progress.get(node)
        if progress is not None and progress.flow is Flow.SNAPSHOT:
            progress.transition(ProgressEvent.SNAPSHOT_FAILED)
            progress.next = progress.match + 1
            progress.waiting = True

    def _on_install(self, sender: bytes, message: Install) -> None:
        self._elapsed = 0
        if self._installing:
            return
        if message.last > self.commit:
            if self.log.term_at(message.last) == message.last_term:
                self._commit_to(message.last)  # The log has all entries of the snapshot.
            else:
                self._replace_log(message)
        self._send_after_sync(sender, AppendResponse(self.group, self.term, self.commit))

    def _replace_log(self, install: Install) -> None:
        self._installing = Installation(self.log.number + 1, min(self.commit, self.log.synced))
        self._output.install = install
        self.log.reset(install.last, install.last_term)
        self.configurations.reset(install.last, install.configuration)
        self.commit = self.applied_index = install.last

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

    def _finish_transfer(self) -> None:
        """Tell the target to start an election, once it has the whole log."""
        progress = self.progress.get(self._transfer_target or b"")
        if progress is not None and progress.match == self.log.last:
            self._send(progress.node, TimeoutNow(self.group, self.term))

    def _on_timeout_now(self, sender: bytes, message: TimeoutNow) -> None:
        if not self.is_leader and self._can_campaign():
            self._start_election(Event.TRANSFER)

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

    def _fall_quiet(self) -> None:
        for progress in self.progress.values():
            if progress.match == self.log.last:
                self._send_heartbeat(progress, quiet=True)
        self.log.trim(self.log.last + 1)
        self.quiet = True

    def wake(self) -> None:
        """A quiet group continues as if all members had been active until now."""
        if not self.quiet:
            return
        self.quiet = self.is_relayed = False
        self._elapsed = 0
        if self.is_leader:
            self._idle_ticks = self._quorum_ticks = 0
            self._heartbeat_ticks = self._settings.heartbeat_ticks  # The next tick sends heartbeats.
            self._may_send = True
            for progress in self.progress.values():
                progress.active = True
                progress.missed_checks = 0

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
            self.leader, self.missed_leader = None, sender
            self._elapsed = max(self._elapsed, self._settings.election_ticks)
            others = voters_in_turn(self.configuration, self.group, sender)
            if self.me in others:
                self._quick_pre_votes = QUICK_PRE_VOTES
                self._timeout = self._elapsed + 1 + (others.index(self.me) + (not is_lost)) * self._turn_ticks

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
        """Return the pending work, or None. Call it after every input."""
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
