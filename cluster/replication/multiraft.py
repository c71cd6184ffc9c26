"""Runs the Raft cores of all groups of a node; pure.

    groups.propose(7, [command], [ticket]) / groups.step(sender, messages) / groups.tick() / …
    while (batch := groups.ready()) is not None:
        … send batch.messages; write batch.records to the journal in one piece and sync …
        groups.synced()
        … apply batch.committed; process the other results …

There is one core per partition (`cluster.raft.core`). Only cores that have received an input are asked for
their `Ready`, so an idle group costs nothing. A batch contains the results of all these cores: their records
need one write to the journal, and their messages to the same node need one frame.

A *ticket* is any object passed with a command. It is returned with the committed entry, in `lost` if another
entry was committed instead, or in `unknown` if a snapshot hides what happened.

Send the messages of a batch before its records are written, so that followers write at the same time. Votes
and acknowledgements must wait until this node has synced what they promise. They are held back here, and are
in the first batch after `synced`.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from cluster.partition.apply import Applied
from cluster.raft import dropped
from cluster.raft import ready as raft_ready
from cluster.raft.core import Raft
from cluster.raft.dropped import Position
from cluster.raft.messages import Configuration, Dropped, Install, Message, TimeoutNow
from cluster.raft.quiescence import NodeHeartbeat, QuietGroups
from cluster.raft.ready import (
    Change,
    ChangeRefused,
    LeaderStatus,
    LogSummary,
    NeedEntries,
    NeedSnapshot,
    NotLeader,
    RaftSettings,
    RaftStatistics,
    Ready,
    Start,
)
from cluster.raft.summaries import log_summary_of, statistics_of
from cluster.raft.term_views import TermViews
from cluster.replication.tickets import Ticket, Tickets
from storage.entries import Entry, HardState, LogState, Record, Truncation

TICK_MS: Final = 50  # how often `tick` is called
ELECTION_TICKS: Final = 16  # a timeout of 0.8 to 1.6 s: longer than the pauses of a busy machine
# Between heartbeats of a group that is not quiet. An Append replaces one, so followers can get nothing for
# twice as long. Together with OVERDUE_TICKS, that must not exceed ELECTION_TICKS.
HEARTBEAT_TICKS: Final = 4
QUIET_TICKS: Final = 2  # until an idle group falls quiet, so that an entry causes no round of heartbeats
NODE_HEARTBEAT_TICKS: Final = 2  # between heartbeats of the node, which serve all its quiet groups
RARE_HEARTBEAT_TICKS: Final = 5  # … once gossip says which nodes are reachable, so relays are in use
# If a node sends nothing for this long, its groups elect new leaders, in two turns within 1.5 s.
SILENT_TICKS: Final = 20
OVERDUE_TICKS: Final = 8  # of such a silence: a heartbeat is missing
# With distributed rows, teams share no groups. Up to so many peers all get heartbeats nevertheless, because
# these cost less than the pings of gossip that they replace.
ALL_PARTNERS_MAX: Final = 5
LATE_MS: Final = 100  # since this node has read its sockets; then it blames nobody for their silence
# A response waits in the event loops four times. So while the nodes of all followers send something, a leader
# waits this many times longer for a majority before it steps down.
QUORUM_PATIENCE: Final = 4
# If at most this many groups have a new commit index, their followers are told at once. With more, the node
# is busy. Then they are told at the next tick, so that they apply many entries together.
ANNOUNCED_MAX: Final = 8
# Committed entries of all groups that wait to be applied: half a second of work. A node with more accepts no
# leadership. Its logs look complete to the leaders, but each command would wait behind all these entries.
BACKLOG_ENTRIES_MAX: Final = 4096
SETTINGS: Final = RaftSettings(
    election_ticks=ELECTION_TICKS,
    heartbeat_ticks=HEARTBEAT_TICKS,
    quiet_ticks=QUIET_TICKS,
    window_bytes=64 << 10,
)


class Unknown(Exception):
    """This node cannot know whether the command takes effect, mostly because a snapshot replaced the log."""


class Proposal:
    """A command that the event loop gives to the Raft thread. Later the event loop calls `done` or `failed`.

    `term`: the command is proposed only if this node leads in that term; 0 allows any term. `waits`: if the
    disk is full, the command waits for space instead of being rejected. `early`: nobody reads its rows
    without waiting for them, so the result need not wait for the commit of the shard.
    """

    __slots__ = ("data", "done", "early", "failed", "is_delivery", "partition", "term", "waits")

    def __init__(
        self,
        partition: int,
        data: bytes,
        done: Callable[[Applied], None],
        failed: Callable[[Exception], None],
        *,
        term: int = 0,
        waits: bool = False,
        early: bool = False,
    ) -> None:
        self.partition = partition
        self.data = data
        self.done = done
        self.failed = failed
        self.term = term
        self.waits = waits
        self.early = early
        self.is_delivery = False  # of messages between partitions


class Question:
    """A request of the event loop to the Raft cores. Later the event loop calls `done` or `failed`.

    `ask` runs in the Raft thread. It returns the answer, or LATER if the answer will be in a later batch.
    """

    __slots__ = ("ask", "done", "failed")

    def __init__(
        self,
        ask: Callable[[MultiRaft, Question], Any],
        done: Callable[[Any], None],
        failed: Callable[[Exception], None],
    ) -> None:
        self.ask = ask
        self.done = done
        self.failed = failed


LATER: Final = object()


class Committed(NamedTuple):
    """Consecutive committed entries of one term, to be applied in order. `tickets` has the ticket of each
    entry, or None if another node proposed it. If this node proposed none of the entries, `tickets` is
    empty."""

    partition: int
    first: int
    term: int
    entries: list[bytes]
    tickets: list[Ticket]


class LeaderChange(NamedTuple):
    """The new leader status of a group. `term_start` is the index of the first entry of this leader's term.
    If this node leads, it is active once that entry is applied."""

    partition: int
    status: LeaderStatus
    term_start: int


class Batch(msgspec.Struct):
    """Everything that the cores want done at one time."""

    records: list[Record] = []
    messages: list[tuple[bytes, Message]] = []
    heartbeats: dict[bytes, NodeHeartbeat] = {}
    committed: list[Committed] = []
    installs: list[tuple[int, Install]] = []
    needs: list[tuple[int, NeedEntries | NeedSnapshot]] = []
    reads: list[tuple[Ticket, int]] = []
    reads_lost: list[Ticket] = []
    lost: list[Ticket] = []  # of commands without effect: other entries were committed instead
    unknown: list[Ticket] = []  # of commands whose outcome is hidden by a snapshot
    leader_changes: list[LeaderChange] = []


class MultiRaft:
    """The cores of the node `me`. `boot`: how often the node was started. `random(n)` returns a number from 0
    to n - 1."""

    def __init__(
        self,
        me: bytes,
        boot: int,
        starts: Mapping[int, Start],
        random: Callable[[int], int],
        settings: RaftSettings = SETTINGS,
        raft_type: type[Raft] = Raft,
    ) -> None:
        self.me = me
        self.terms = TermViews(me)
        self.declines_leadership = False  # it has ignored a transfer, and still has its backlog
        self._new_core: Callable[[int, Start], Raft] = lambda n, at: raft_type(n, me, at, random, settings)
        self._rafts = {number: self._new_core(number, start) for number, start in starts.items()}
        # Replicas whose empty cores get no input, with the ends of their former logs.
        self.dropped = {n: Position(*start.dropped) for n, start in starts.items() if start.dropped}
        self.unwanted: frozenset[int] | None = None  # by the layout; None unless rows are distributed
        self._deleting: set[int] = set()  # dropped replicas whose rows are still there
        self._begun: Batch | None = None  # the next batch, if it has results already
        self._quiet = QuietGroups(me, boot)
        # Quiet groups, with term, leader, and whether entries come through relays.
        self._asleep: dict[int, tuple[int, bytes | None, bool]] = {}
        self._awake: dict[int, Raft] = {
            n: r for n, r in self._rafts.items() if n not in self.dropped
        }  # need ticks
        self._touched: dict[int, Raft] = dict(self._awake)  # cores with an input since their last Ready
        self._tickets = Tickets()
        self._writing: dict[int, int] = {}  # groups in the current batch, with the number of their Ready
        # Groups that install a snapshot, with the last Ready that is synced. Their cores learn of that sync
        # only when the snapshot is installed.
        self._installing: dict[int, int] = {}
        self._after_sync: dict[int, list[tuple[bytes, Message]]] = {}  # messages that wait for a sync
        self._to_send: list[tuple[bytes, Message]] = []  # messages for the next batch
        self._reads: dict[int, Ticket] = {}  # by the token that the core knows
        self._reads_asked = 0
        self._peers: frozenset[bytes] = frozenset()  # the other members of the cluster
        # Peers that lead groups of this node or follow those led here: `_punctual_ticks` of the last frame.
        self._last_contact: dict[bytes, int] = {}
        self._last_received = 0  # `_punctual_ticks` of the last frame of any node
        self._compared: set[bytes] = set()  # senders of heartbeats since the last `ready`
        self._uses_relays = False
        self._are_partners_current = False  # no core has had an input since they were determined
        self._ticks = 0
        self._punctual_ticks = 0  # those at which this node was not late
        self._is_heartbeat_due = False
        # Groups led here with followers that may not know the commit index yet.
        self._unannounced: dict[int, Raft] = {}
        self._is_announcement_due = False

    # --- state -------------------------------------------------------------------------------------------
    @property
    def idle(self) -> bool:
        """Whether a tick would change nothing."""
        return not self._awake and not self._peers

    @property
    def has_backlog(self) -> bool:
        """Whether more than BACKLOG_ENTRIES_MAX committed entries are not applied. Any thread may ask."""
        return sum([raft.commit - raft.applied_index for raft in self._rafts.values()]) > BACKLOG_ENTRIES_MAX

    @property
    def empty_ticks(self) -> int:
        """How many of the next ticks only count the time, unless there is another input."""
        if self._awake or self._touched or self._unannounced:
            return 0
        until_silent = [at + SILENT_TICKS - self._punctual_ticks for at in self._last_contact.values()]
        until_heartbeat = self._heartbeat_ticks - self._ticks % self._heartbeat_ticks
        return min(ticks for ticks in (until_heartbeat, *until_silent) if ticks > 0) - 1

    @property
    def _heartbeat_ticks(self) -> int:
        return RARE_HEARTBEAT_TICKS if self._uses_relays else NODE_HEARTBEAT_TICKS

    @property
    def partitions(self) -> Collection[int]:
        return self._rafts.keys()

    def raft(self, partition: int) -> Raft:
        return self._rafts[partition]

    def configuration(self, partition: int) -> Configuration:
        return self._rafts[partition].configuration

    def statistics(self, partition: int) -> RaftStatistics:
        return statistics_of(self._rafts[partition])

    def log_summary(self, partition: int) -> LogSummary:
        return log_summary_of(self._rafts[partition])

    def hard_states(self) -> list[HardState]:
        """Return the hard states of all groups, for a checkpoint of the journal."""
        states = ((number, raft.hard_state()) for number, raft in self._rafts.items())
        return [HardState(number, *state) for number, state in states if state.term]

    def log_states(self) -> tuple[LogState, ...]:
        """Return the hard state and the last index of each group."""
        return tuple(
            LogState(number, *raft.hard_state(), raft.log.last) for number, raft in self._rafts.items()
        )

    # --- requests ----------------------------------------------------------------------------------------
    def propose(self, partition: int, entries: list[bytes], tickets: Sequence[Ticket], term: int = 0) -> None:
        """Append commands to the log. If `term` is not 0, this node must lead in that term. Raises NotLeader,
        Overfull."""
        raft = self._touch(partition)
        if term and raft.term != term:
            raise NotLeader(partition, raft.leader)
        self._tickets.add(partition, raft.propose(entries), raft.term, tickets)

    def change(self, partition: int, change: Change) -> int:
        """Raises NotLeader, ChangeRefused, Overfull."""
        return self._touch(partition).change(change)

    def transfer(self, partition: int, target: bytes) -> None:
        """Raises NotLeader, ChangeRefused."""
        self._touch(partition).transfer(target)

    def take_over(self, partition: int, term: int, survivors: Collection[bytes], command: bytes) -> None:
        """Continue a group whose majority is lost, with the other survivors as learners. Raises
        ChangeRefused."""
        if partition in self.dropped:
            raise ChangeRefused(f"this node has no replica of group {partition}")
        raft = self._touch(partition)
        if sum(voter in survivors for voter in raft.configuration.voters) >= raft.configuration.quorum:
            raise ChangeRefused(f"group {partition} has a majority")
        raft.take_over(term, tuple(sorted(set(survivors) - {self.me})), command)

    def campaign(self, partition: int) -> None:
        self._touch(partition).campaign()

    def campaign_alone(self) -> None:
        """Lead the groups whose only voter is this node, without waiting for an election timeout."""
        for number, raft in self._rafts.items():
            if raft.configuration.voters == (self.me,):
                self.campaign(number)

    def read(self, partition: int, ticket: Ticket) -> None:
        """Request a read index (§6.4 of Ongaro's dissertation). A later batch contains the ticket: in `reads`
        with the index, or in `reads_lost`. Raises NotLeader, Overfull."""
        self._reads_asked += 1
        self._touch(partition).read(self._reads_asked)
        self._reads[self._reads_asked] = ticket

    # --- events ------------------------------------------------------------------------------------------
    def synced(self) -> None:
        """Note that the records of the last batch are on disk."""
        writing, self._writing = self._writing, {}
        for number, upto in writing.items():
            if number in self._installing:
                self._installing[number] = upto
            else:
                self._synced(number, upto)

    def installed(self, partition: int) -> None:
        """Note that a snapshot has replaced the state of the partition."""
        self._synced(partition, self._installing.pop(partition))

    def _synced(self, number: int, upto: int) -> None:
        raft = self._rafts[number]
        raft.synced(upto)
        if raft.has_ready:  # for most cores, a sync changes nothing else
            self._touched[number] = raft
        if number in self._after_sync:
            self._to_send += self._after_sync.pop(number)

    def applied(self, partition: int, index: int) -> None:
        self._rafts[partition].applied(index)

    def applied_index(self, partition: int) -> int:
        return self._rafts[partition].applied_index

    def installing(self, partition: int) -> bool:
        return partition in self._installing or partition in self._deleting

    def compacted(self, partition: int, index: int) -> None:
        if partition not in self.dropped:
            self._rafts[partition].compacted(index)

    def supply(self, partition: int, need: NeedEntries, entries: list[bytes]) -> None:
        self._touch(partition).supply(need, entries)

    def snapshot_sent(self, partition: int, node: bytes, index: int) -> None:
        self._touch(partition).snapshot_sent(node, index)

    def snapshot_failed(self, partition: int, node: bytes) -> None:
        self._touch(partition).snapshot_failed(node)

    # --- time and peers ----------------------------------------------------------------------------------
    def tick(self, is_late: bool = False) -> None:
        """Note that TICK_MS have passed. `is_late`: frames may have waited in this node for LATE_MS. Then it
        sends heartbeats, but advances no election timer, quorum check or silence."""
        self._ticks += 1
        self._punctual_ticks += not is_late
        self.declines_leadership = self.declines_leadership and self.has_backlog
        silences = {node: self._punctual_ticks - at for node, at in self._last_contact.items()}
        overdue = [node for node, ticks in silences.items() if ticks >= OVERDUE_TICKS]
        waits_for_quorum = bool(silences and self._punctual_ticks % QUORUM_PATIENCE)
        self._is_announcement_due = bool(self._unannounced)
        for number, raft in self._awake.items():
            if raft.is_leader:
                raft.tick(is_late or (waits_for_quorum and raft.progress.keys().isdisjoint(overdue)))
            else:  # the silence of a whole node is judged once, for all its groups
                raft.tick(is_late or raft.leader in overdue)
            if raft.quiet or raft.has_ready:
                self._touched[number] = raft
        for node in overdue:  # the first turn is at the next tick, when the other voters have noticed it too
            if silences[node] >= SILENT_TICKS:
                self.silent(node, is_lost=True)
        if self._ticks % self._heartbeat_ticks == 0 and self._peers:
            if self._uses_relays and not self._are_partners_current:
                self._update_partners()
            self._is_heartbeat_due = bool(self._last_contact)
            for node in self._quiet.leaders():
                if node not in self._peers:  # a former member, which the loop above does not check
                    self.silent(node)

    def peers(self, nodes: Iterable[bytes]) -> None:
        """Set the other members of the cluster."""
        self._peers = frozenset(nodes) - {self.me}
        self._update_partners()

    def _update_partners(self) -> None:
        """Exchange heartbeats with the nodes that lead groups of this one, or follow those led here. Without
        relays, these are all peers. So they are while the leader of a group is unknown: this node may only
        know former voters, and the heartbeat wakes the leader of an idle group."""
        partners = set(self._peers)
        self._are_partners_current = True
        unused = self.dropped.keys() & (self.unwanted or ())
        has_all = not self._uses_relays or (self.unwanted is not None and len(partners) <= ALL_PARTNERS_MAX)
        if not has_all and all(r.leader is not None or n in unused for n, r in self._rafts.items()):
            sharing: set[bytes] = set()
            for raft in self._rafts.values():
                if raft.is_leader:
                    sharing.update(raft.progress)
                elif raft.leader is not None and not raft.is_relayed:
                    sharing.add(raft.leader)
            partners &= sharing
        self._last_contact = {
            node: self._last_contact.get(node, self._punctual_ticks) for node in sorted(partners)
        }

    def silent(self, node: bytes, *, is_lost: bool = False) -> None:
        """Let the groups that a node led elect new leaders. `is_lost`: at once, because its link broke or it
        has sent nothing for too long."""
        for number in self._quiet.silent(node):
            self._touch(number).node_silent(node, is_lost=is_lost)
        for number, raft in self._awake.items():
            if raft.leader == node:
                raft.node_silent(node, is_lost=is_lost)
                self._touched[number] = raft

    def heartbeat(self, sender: bytes, heartbeat: NodeHeartbeat) -> None:
        """Wake quiet groups: those whose leader has restarted or does not count them as quiet, and those led
        here in which the sender was unreachable and lacks entries.

        Call this after the sender's earlier messages and before its later ones. Otherwise a group that often
        falls quiet makes the digests differ, and the sender loses all its quiet groups."""
        self._note_contact(sender)
        for number, raft in self._touched.items():
            if raft.quiet or number in self._asleep:
                self._update_quiet(number, raft)
        awake = [(number, raft.term) for number, raft in self._awake.items() if raft.missed_leader == sender]
        wakes = self._quiet.compare(sender, heartbeat, is_backlog=sender in self._compared, awake=awake)
        self._compared.add(sender)
        for number in wakes.freed:
            self._touch(number).node_silent(sender)
        for number in wakes.lacking:
            self._touch(number).node_heartbeat(sender, 0)

    def _note_contact(self, sender: bytes) -> None:
        self._last_received = self._punctual_ticks
        if sender in self._last_contact:
            self._last_contact[sender] = self._punctual_ticks

    def step(self, sender: bytes, messages: Iterable[Message]) -> None:
        """Process messages of a peer. Raises KeyError for an unknown partition, which is the peer's fault."""
        self._note_contact(sender)
        rafts, touched = self._rafts, self._touched
        for message in self._admitted(sender, messages) if self.dropped else messages:
            if type(message) is TimeoutNow and self.has_backlog:
                self.declines_leadership = True  # the leader goes on, as after a lost message
                continue
            raft = touched[message.group] = rafts[message.group]
            raft.step(sender, message)

    # --- distributed rows: see `cluster.raft.dropped` ------------------------------------------------------
    def set_unwanted(self, partitions: frozenset[int] | None) -> None:
        """Set the partitions that the layout gives to other nodes. Cores that never had an input rest."""
        self.unwanted, self._are_partners_current = partitions, False
        for number in partitions or ():
            if not self._rafts[number].term and self._awake.pop(number, None) is not None:
                self.dropped[number] = Position(0, 0)

    def drop(self, partition: int, committed: Position) -> Position | None:
        """Forget the log of a group that did not have this node at a committed entry, and return its end.
        Store that in place of the rows, and call `deleted`. Returns None if it is not possible now."""
        raft, number = self._rafts[partition], partition
        is_busy = number in self._touched or number in self._writing or self.installing(number)
        if is_busy or raft.applied_index < raft.log.handed or not dropped.is_removed(raft, committed):
            return None
        start = Start(hard_state=raft_ready.HardState(raft.term, raft.vote, 0))
        self._rafts[number] = self._new_core(number, start)
        for groups in (self._awake, self._asleep, self._unannounced):
            groups.pop(number, None)
        self._quiet.woke(number)
        self._deleting.add(number)
        self._are_partners_current = False
        batch = self._begun = self._begun or Batch()
        batch.unknown += self._tickets.drop(number)
        batch.leader_changes.append(LeaderChange(number, self._rafts[number].leader_status, 0))
        return self.dropped.setdefault(number, dropped.end_of(raft))

    def deleted(self, partition: int) -> None:
        self._deleting.discard(partition)

    def _admitted(self, sender: bytes, messages: Iterable[Message]) -> Iterable[Message]:
        for message in messages:
            number, raft = message.group, self._rafts[message.group]
            if (end := self.dropped.get(number)) is None:
                yield message
            elif isinstance(message, Install) and dropped.revives(raft, end, message):
                del self.dropped[number]
                self._awake[number] = raft
                self._begun = self._begun or Batch()
                self._begun.records.append(Truncation(number, message.last + 1))  # of the former log
                yield message
            elif dropped.needs_response(raft, message) and number not in self._deleting:
                self._to_send.append((sender, Dropped(number, message.term)))

    # --- relays: see `cluster.replication.relays` ----------------------------------------------------------
    def use_relays(self) -> None:
        """From now on, learners get entries through relays instead of from leaders."""
        self._uses_relays = True
        self._are_partners_current = False
        for number, raft in self._rafts.items():
            raft.uses_relays = True
            if raft.quiet and raft.is_leader:
                self._touch(number).wake()  # to release its learners

    def returned(self, node: bytes) -> None:
        """Note that a node is reachable again. It may send no heartbeats to this one, because it may not know
        yet who leads its groups."""
        for number in self._quiet.lacking(node):
            self._touch(number).node_heartbeat(node, 0)

    def deliver(self, partition: int, first: int, term: int, entries: list[bytes], leader: bytes) -> None:
        """Take committed entries that came through a relay."""
        self._touch(partition).deliver(first, term, entries, leader)

    def catch_up(self, partition: int, leader: bytes) -> None:
        """Ask this leader for entries that no relay has."""
        self._touch(partition).catch_up(leader)

    def _touch(self, partition: int) -> Raft:
        """Return the core for an input. The next `ready` asks it for its results."""
        raft = self._touched[partition] = self._rafts[partition]
        return raft

    # --- results -----------------------------------------------------------------------------------------
    def ready(self) -> Batch | None:
        """Return the next batch, or None if there is nothing to do. Call `synced` after each batch, and then
        call this again."""
        if self._writing:
            raise AssertionError("the last batch is not synced yet")
        self._compared.clear()
        is_due = self._is_heartbeat_due or self._is_announcement_due
        if not (self._touched or self._to_send or is_due or self._begun):
            return None
        batch, self._begun = self._begun or Batch(), None
        batch.messages, self._to_send = self._to_send, []
        self._collect_results(batch)
        if self._unannounced and (self._is_announcement_due or len(self._unannounced) <= ANNOUNCED_MAX):
            self._announce_commits(batch)
        if self._is_heartbeat_due:
            self._is_heartbeat_due = False
            batch.heartbeats = self._heartbeats()
        if batch == _NOTHING:
            return None
        return batch

    def _heartbeats(self) -> dict[bytes, NodeHeartbeat]:
        """A node that receives nothing, as behind a closed port, can commit nothing. So it confirms no quiet
        group, and the followers elect other leaders."""
        confirms = self._punctual_ticks - self._last_received < SILENT_TICKS
        return {node: self._quiet.heartbeat(node, confirms=confirms) for node in self._last_contact}

    def _collect_results(self, batch: Batch) -> None:
        touched, self._touched = self._touched, {}
        if touched:
            self._are_partners_current = False
        for number, raft in touched.items():
            ready = raft.ready()
            if raft.quiet or number in self._asleep:
                self._update_quiet(number, raft)
            if ready is not None:
                self._add_results(number, raft, ready, batch)
            if raft.has_unannounced:
                self._unannounced[number] = raft

    def _announce_commits(self, batch: Batch) -> None:
        """Send new commit indexes to the followers that this batch does not tell by an Append. Readers on
        these nodes may be waiting for the entries."""
        self._is_announcement_due = False
        unannounced, self._unannounced = self._unannounced, {}
        for number, raft in unannounced.items():
            raft.announce()
            if raft.quiet or raft.has_ready:
                self._touched[number] = raft
        self._collect_results(batch)

    def _update_quiet(self, number: int, raft: Raft) -> None:
        if not raft.quiet:
            del self._asleep[number]
            self._awake[number] = raft
            self._quiet.woke(number)
            return
        state = (raft.term, raft.leader, raft.is_relayed)
        if self._asleep.get(number) == state:
            return
        self._asleep[number] = state
        self._awake.pop(number, None)
        if raft.is_relayed:  # the leader does not count it as quiet
            self._quiet.woke(number)
        elif raft.leader is not None:
            self._quiet.fell_quiet(number, raft.term, raft.leader, *raft.quiet_followers())

    def _add_results(self, number: int, raft: Raft, ready: Ready, batch: Batch) -> None:
        self.terms.publish(raft)
        if ready.writes:
            self._add_records(number, ready, batch)
        if ready.messages:
            batch.messages += ready.messages
        if ready.after_sync:
            if number in self._after_sync:
                self._after_sync[number] += ready.after_sync
            else:
                self._after_sync[number] = ready.after_sync
            if number not in self._writing and number not in self._installing:
                raise AssertionError(f"group {number}: messages wait for a write, but there is none")
        for first, term, entries in ready.committed:
            tickets = self._tickets.committed(number, first, term, len(entries), batch.lost)
            batch.committed.append(Committed(number, first, term, entries, tickets))
        if ready.reads or ready.reads_lost:
            batch.reads += [(self._reads.pop(token), index) for token, index in ready.reads]
            batch.reads_lost += [self._reads.pop(token) for token in ready.reads_lost]
        if ready.needs:
            batch.needs += [(number, need) for need in ready.needs]
        if ready.leader_status is not None:
            batch.leader_changes.append(LeaderChange(number, ready.leader_status, raft.term_start))

    def _add_records(self, number: int, ready: Ready, batch: Batch) -> None:
        """Add the records of one group in the order in which they must be written."""
        records = batch.records
        if ready.hard_state is not None:
            records.append(HardState(number, *ready.hard_state))
        if ready.truncate:
            records.append(Truncation(number, ready.truncate))
            self._tickets.truncated(number, ready.truncate)
        for first, term, entries in ready.appends:
            if len(entries) == 1:
                records.append(Entry(number, term, first, entries[0]))
            else:
                records += [Entry(number, term, index, entry) for index, entry in enumerate(entries, first)]
        if ready.install is not None:
            self._add_install(number, ready.install, batch)
        self._writing[number] = ready.number

    def _add_install(self, number: int, install: Install, batch: Batch) -> None:
        self._installing[number] = 0
        batch.installs.append((number, install))
        self._tickets.truncated(number, 1)
        for index, _, ticket in self._tickets.decided(number, install.last + 1, install.last_term):
            # The snapshot may contain the effects of the command, but not its result.
            (batch.unknown if index <= install.last else batch.lost).append(ticket)


_NOTHING: Final = Batch()
