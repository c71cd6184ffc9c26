"""The state of one Raft replica, and the small steps that all parts of `cluster.raft.core` share: changing
role and term, changing the log, and sending."""

from collections.abc import Callable
from typing import NamedTuple

from cluster.raft.configurations import Configurations
from cluster.raft.log import Log
from cluster.raft.messages import (
    Configuration,
    Message,
)
from cluster.raft.progress import Progress
from cluster.raft.read_rounds import ReadRounds
from cluster.raft.ready import (
    DEFAULTS,
    HardState,
    LeaderStatus,
    NotLeader,
    RaftSettings,
    Ready,
    Start,
)
from cluster.raft.roles import NEXT, Event, Role
from cluster.raft.turns import turn_ticks


class Installation(NamedTuple):
    """A snapshot that is not on disk yet."""

    write: int  # number of the `Ready` that contains it
    commit: int  # the commit index of the log that it replaces


class ReplicaState:
    """What a replica knows. `cluster.raft.core.Raft` adds the rules."""

    __slots__ = (
        *("group", "me", "_random", "_settings"),
        *("log", "term", "vote", "_hard_state_changed", "_hard_state_write", "configurations"),
        *("commit", "applied_index", "role", "leader", "quiet", "_installing"),
        *("uses_relays", "is_relayed"),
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
        """What a checkpoint of the journal must keep of this group.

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
        self.leader = leader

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

    # --- log ---------------------------------------------------------------------------------------------
    def _append_to_log(self, term: int, entries: list[bytes]) -> None:
        self.configurations.read(self.log.last + 1, entries)
        self.log.append(term, entries)

    def _truncate_log(self, index: int) -> None:
        """Remove the entries from `index` on."""
        if index <= self.commit:
            raise AssertionError(f"group {self.group}: truncation at {index}, commit index {self.commit}")
        self.log.truncate(index)
        self.configurations.truncate(index)

    # --- waking ------------------------------------------------------------------------------------------
    def _require_leader(self) -> None:
        """Raises NotLeader. Wakes a quiet group, because there is something to do."""
        if not self.is_leader:
            raise NotLeader(self.group, self.leader)
        self.wake()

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

    # --- sending -----------------------------------------------------------------------------------------
    def _send(self, to: bytes, message: Message) -> None:
        """Send at once, unless a crash could make this node forget the term of the message."""
        if self._hard_state_changed or self._hard_state_write > self.log.synced_number:
            self._output.after_sync.append((to, message))
        else:
            self._output.messages.append((to, message))

    def _send_after_sync(self, to: bytes, message: Message) -> None:
        """Send once everything before the message is synced."""
        self._output.after_sync.append((to, message))
