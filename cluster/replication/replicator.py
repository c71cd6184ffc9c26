"""Connects the Raft cores of a node with its journal, its shards and its peers; pure.

    replicator.turn(requests, is_tick=…)                # all requests that have arrived since the last turn
    while (records := replicator.next_records()) is not None:
        … write them to the journal in one piece and sync …
        replicator.synced()
    replicator.report()                                 # results for the event loop

`next_records` sends the messages of a batch before its records are written, so that followers write at the
same time. It also passes committed entries to the shards, which apply them during the write.

A command is proposed only if the journal has space for it, because an entry in the log cannot be rejected any
more. Votes and other leaders' entries cannot be rejected at all. If the disk is full, the caller must wait
until they can be written, and other nodes take over this node's leaderships.

`cluster.replication.raft_thread` runs this code in a thread, `cluster.simulation.node` in virtual time.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple, Protocol, cast

import msgspec

from cluster.gossip import relay_messages
from cluster.peers.messages import DecodedFrame, decode_messages
from cluster.peers.messages import encode as encode_frame
from cluster.raft.messages import Append, Install, Message
from cluster.raft.quiescence import NodeHeartbeat
from cluster.raft.ready import ChangeRefused, Lost, NeedEntries, NeedSnapshot, NotLeader, Overfull
from cluster.replication.applier import Installation
from cluster.replication.multiraft import (
    LATER,
    Batch,
    Committed,
    LeaderChange,
    MultiRaft,
    Proposal,
    Question,
    Unknown,
)
from cluster.replication.raft_counts import RaftCounts
from cluster.replication.relays import Relays
from storage.entries import Entry, HardState, JournalFull, LogState, Record

FRAME_BYTES: Final = 1 << 20  # a frame is complete when its entries have this size
# Commands that waited for space and are proposed together. They may be deliveries of up to 512 KiB each.
HELD_AT_ONCE_MAX: Final = 8
# Segments that a cluster keeps although all shards have applied them. Nodes that were unreachable can catch
# up from them without a snapshot.
SEGMENTS_KEPT: Final = 4
# Read from the journal for followers after one batch: 3 ms, and far longer while other threads are busy. A
# new node may need the whole journal, and no command is proposed or committed during a read.
READ_ENTRIES_MAX: Final = 256


class Frame(NamedTuple):
    """An encoded `RaftFrame` of a peer."""

    sender: bytes
    data: bytes


Request = Proposal | Question | Frame | Callable[[], None]


class RaftReport(msgspec.Struct):
    """Results that the event loop must process."""

    frames: list[tuple[bytes, bytes]] = []  # to be sent: node, encoded RaftFrame
    leader_changes: list[LeaderChange] = []
    answers: list[tuple[Question, Any]] = []
    failed: list[tuple[Proposal | Question, Exception]] = []
    snapshots: list[tuple[int, NeedSnapshot]] = []  # to be sent: partition, request
    bad_frames: list[tuple[bytes, Exception]] = []  # could not be decoded: sender, error
    called: list[Callable[[], None]] = []  # to be called, such as the callbacks of installed snapshots


class Shard(Protocol):
    """The methods of `apply_thread.ApplyThread` that are used here."""

    committed: dict[int, int]

    def submit(self, batch: list[Committed]) -> None: ...

    def install(self, installation: Installation) -> None: ...


class Journal(Protocol):
    """The methods of `storage.journal.Journal` that are used here."""

    def make_room(self, records: int, size: int) -> None: ...

    def read(self, partition: int, first: int, last: int, *, bytes_max: int | None = None) -> list[Entry]: ...

    def mark(self) -> int: ...

    def save_state(self, logs: tuple[LogState, ...]) -> None: ...

    def release(
        self, applied: Callable[[int], int], hard_states: Iterable[HardState], *, keep: int = 0
    ) -> dict[int, int]: ...

    def drop_spares(self) -> int: ...


class Replicator:
    """The state between the requests and their results. One thread owns it."""

    segments_kept = SEGMENTS_KEPT

    def __init__(
        self,
        groups: MultiRaft,
        journal: Journal,
        shards: Sequence[Shard],
        applied_indexes: deque[dict[int, int]],
        post: Callable[[RaftReport], None],
        call_soon: Callable[[Callable[[], None]], None],
        clock_ms: Callable[[], int],
        install_steps: Callable[[int, Install, Any], Iterator[list[bytes]]],
        random: Callable[[int], int],
    ) -> None:
        """`applied_indexes`: filled by the shards; partition: last index applied. `post` passes a report to
        the event loop. `call_soon` adds a request, from any thread. `clock_ms`: the time that frames carry.
        `install_steps(partition, install, spool)` installs a received snapshot, one transaction per step.
        `random(n)` returns a number from 0 to n - 1."""
        self.lack = ""  # the kind of disk space that was missing last; empty if there was enough
        self.saves_space = False  # releases these segments too
        self.batches = 0
        self.entries = 0
        self.counts = RaftCounts()
        self.fed_shards: set[int] = set()  # got entries since the owner last checked their backlog
        self._groups = groups
        self._journal = journal
        self._shards = shards
        self._mask = len(shards) - 1
        self._applied_indexes = applied_indexes
        self._post = post
        self._call_soon = call_soon
        self._clock_ms = clock_ms
        self._install_steps = install_steps
        self._held: deque[Proposal] = deque()  # commands that wait for space
        # Received snapshots by partition: the spool with their rows, and the callback for the end.
        self._spools: dict[int, tuple[Any, Callable[[], None]]] = {}
        self._needs: dict[tuple[int, bytes], NeedEntries] = {}  # by partition and follower; not read yet
        self._batch: Batch | None = None  # the batch whose records are being written
        self._report = RaftReport()
        self._relayed: list[tuple[bytes, bytes]] = []  # frames of relays, to be sent with the next batch
        self.relays = Relays(groups.me, groups, journal, random, self._relay)
        self._has_peers = False
        self._marked_at = 0  # value of `batches` at the last check for a mark
        self._saved_at = 0  # value of `batches` when the state was last saved

    @property
    def holds_commands(self) -> bool:
        """Whether commands wait for disk space."""
        return bool(self._held)

    # --- requests --------------------------------------------------------------------------------------
    def turn(self, requests: Iterable[Request], *, is_tick: bool, is_late: bool = False) -> None:
        """Process the requests that have arrived since the last turn. `is_tick`: TICK_MS have passed.
        `is_late`: as in `MultiRaft.tick`."""
        self._take_applied_indexes()
        proposals: list[Proposal] = []
        for request in requests:
            if type(request) is Proposal:
                proposals.append(request)
            elif type(request) is Frame:
                self._step(request)
            elif isinstance(request, Question):
                self._answer(request)
            else:
                assert callable(request)
                request()
        self._propose(proposals)
        if is_tick:
            self._groups.tick(is_late)
            self.relays.tick()

    def _take_applied_indexes(self) -> None:
        while self._applied_indexes:
            for number, index in self._applied_indexes.popleft().items():
                self._groups.applied(number, index)

    def _step(self, frame: Frame) -> None:
        try:
            decoded = decode_messages(frame.data)
            if decoded.messages and type(decoded.messages[0]) in relay_messages.TYPES:
                self.relays.receive(frame.sender, cast(Sequence[relay_messages.Message], decoded.messages))
            else:
                self._groups.step(frame.sender, cast(Sequence[Message], decoded.messages))
            if decoded.heartbeat is not None:
                self._groups.heartbeat(frame.sender, decoded.heartbeat)
        except (msgspec.DecodeError, KeyError) as error:  # the peer's fault
            self._report.bad_frames.append((frame.sender, error))

    def _answer(self, question: Question) -> None:
        try:
            answer = question.ask(self._groups, question)
        except (NotLeader, Overfull, ChangeRefused) as error:
            self._report.failed.append((question, error))
            return
        if answer is not LATER:
            self._report.answers.append((question, answer))

    def set_peers(self, nodes: Sequence[bytes]) -> None:
        """Set the other members of the cluster."""
        self._groups.peers(nodes)
        self._has_peers = bool(nodes)

    def install(self, sender: bytes, install: Install, spool: Any, done: Callable[[], None]) -> None:
        """Install a received snapshot, whose rows are in `spool`. The event loop calls `done` when the
        snapshot has replaced the partition's rows, or turns out not to be needed."""
        number = install.group
        if number in self._spools or self._groups.installing(number):
            self._report.called.append(done)  # another copy is being installed
            return
        self._groups.step(sender, [install])
        self._spools[number] = (spool, done)

    # --- commands --------------------------------------------------------------------------------------
    def _propose(self, proposals: list[Proposal]) -> None:
        if self._held:
            self._propose_held()
        if not proposals:
            return
        if not self._has_room(proposals):
            self._held += [proposal for proposal in proposals if proposal.waits]
            full = JournalFull(f"the journal has no space for this write: {self.lack}")
            self._report.failed += [(proposal, full) for proposal in proposals if not proposal.waits]
            return
        self._submit(proposals)

    def _propose_held(self) -> None:
        """Propose the commands that wait for space, as far as there is some now."""
        held = self._held
        while held:
            some = [held.popleft() for _ in range(min(HELD_AT_ONCE_MAX, len(held)))]
            if not self._has_room(some):
                held.extendleft(reversed(some))
                return
            self._submit(some)

    def _submit(self, proposals: list[Proposal]) -> None:
        grouped: dict[tuple[int, int], list[Proposal]] = {}
        for proposal in proposals:
            key = proposal.partition, proposal.term
            if key in grouped:
                grouped[key].append(proposal)
            else:
                grouped[key] = [proposal]
        for (number, term), group in grouped.items():
            try:
                self._groups.propose(number, [proposal.data for proposal in group], group, term)
            except (NotLeader, Overfull) as error:
                self._report.failed += [(proposal, error) for proposal in group]
            else:
                self.entries += len(group)

    def _has_room(self, proposals: list[Proposal]) -> bool:
        """Return whether the journal has space for these commands. If not, release segments first."""
        size = sum(len(proposal.data) for proposal in proposals)
        try:
            self._journal.make_room(len(proposals), size)
        except JournalFull:
            self.release()
            try:
                self._journal.make_room(len(proposals), size)
            except JournalFull as full:
                self.lack = str(full)
                return False
        self.lack = ""
        return True

    # --- batches ---------------------------------------------------------------------------------------
    def next_records(self) -> list[Record] | None:
        """Begin the next batch and return its records, perhaps none. Write and sync them, then call `synced`.
        Returns None if there is no batch."""
        batch = self._batch = self._groups.ready()
        for number in [number for number in self._spools if not self._groups.installing(number)]:
            self._report.called.append(self._spools.pop(number)[1])  # the core did not need this snapshot
        if batch is not None and batch.committed:
            self.relays.committed(batch.committed)
        self._send(batch)
        if batch is None:
            return None
        if batch.committed:  # earlier batches have synced these entries
            self._submit_to_shards(batch.committed)
        return batch.records

    def synced(self) -> None:
        """Complete the batch, whose records are synced now."""
        batch, self._batch = self._batch, None
        assert batch is not None
        if batch.records:
            self.lack = ""
            self.batches += 1
        self.counts.add(batch)
        self._groups.synced()
        self._process_results(batch)

    def cannot_write(self, full: JournalFull) -> None:
        """Try to make space for the records of the current batch. They must be written, because the logs in
        memory contain them already."""
        self.lack = str(full)
        self.release()

    def report(self) -> None:
        """Post the results that have not been reported yet."""
        if self._report != _EMPTY_REPORT:
            report, self._report = self._report, RaftReport()
            self._post(report)

    def _send(self, batch: Batch | None) -> None:
        """Post the frames of the relays, and the messages of the batch. They are sent now, so that followers
        write at the same time as this node."""
        frames, self._relayed = self._relayed, []
        if batch is not None and (batch.messages or batch.heartbeats):
            frames += self._frames(batch)
        if frames:
            self._post(RaftReport(frames=frames))

    def _frames(self, batch: Batch) -> list[tuple[bytes, bytes]]:
        """Encode the messages for each node as one frame, or as several if they are large. The heartbeat is
        in the last one, because it describes the groups after all these messages."""
        waiting: dict[bytes, list[Message]] = {node: [] for node in batch.heartbeats}
        sizes: dict[bytes, int] = {}
        frames: list[tuple[bytes, bytes]] = []

        def close_frame(node: bytes, messages: list[Message], heartbeat: NodeHeartbeat | None = None) -> None:
            frames.append((node, encode_frame(DecodedFrame(self._clock_ms(), heartbeat, messages))))

        for node, message in batch.messages:
            messages = waiting.get(node)
            if messages is None:
                messages = waiting[node] = []
            messages.append(message)
            if type(message) is Append:
                sizes[node] = size = sizes.get(node, 0) + sum(map(len, message.entries))
                if size >= FRAME_BYTES:
                    close_frame(node, messages)
                    waiting[node], sizes[node] = [], 0
        for node, messages in waiting.items():
            if messages or node in batch.heartbeats:
                close_frame(node, messages, batch.heartbeats.get(node))
        return frames

    def _relay(self, node: bytes, message: relay_messages.Message) -> None:
        self._relayed.append((node, encode_frame(DecodedFrame(self._clock_ms(), None, [message]))))

    def _submit_to_shards(self, runs: list[Committed]) -> None:
        if self._mask == 0:
            self._shards[0].submit(runs)
            self.fed_shards.add(0)
            return
        parts: list[list[Committed]] = [[] for _ in self._shards]
        for run in runs:
            parts[run.partition & self._mask].append(run)
        for number, part in enumerate(parts):
            if part:
                self._shards[number].submit(part)
                self.fed_shards.add(number)

    def _process_results(self, batch: Batch) -> None:
        """Process what may only happen after the records of the batch are synced."""
        report = self._report
        report.leader_changes += batch.leader_changes
        report.answers += batch.reads
        if batch.reads_lost:
            report.failed += [(question, Lost("the leadership was lost")) for question in batch.reads_lost]
        if batch.lost:
            report.failed += [
                (proposal, Lost("an entry of another leader replaced it")) for proposal in batch.lost
            ]
        if batch.unknown:
            report.failed += [
                (proposal, Unknown("a snapshot has replaced the log")) for proposal in batch.unknown
            ]
        for number, need in batch.needs:
            if isinstance(need, NeedEntries):
                self._needs[number, need.node] = need
            else:
                report.snapshots.append((number, need))
        if self._needs:
            self._supply_some()
        for number, install in batch.installs:
            spool, done = self._spools.pop(number)
            installed = partial(self._call_soon, partial(self._installed, number, done))
            steps = self._install_steps(number, install, spool)
            self._shards[number & self._mask].install(Installation(number, steps, installed))

    def _installed(self, number: int, done: Callable[[], None]) -> None:
        self._groups.installed(number)
        self._report.called.append(done)

    def _supply_some(self) -> None:
        """Read up to READ_ENTRIES_MAX entries. Sending them causes the next batch, which reads more.

        Voters come first, because commits may wait for them. Groups are completed one after the other, from
        the meta group down, because a new node counts as ready when it has entries of all."""

        def rank(key: tuple[int, bytes]) -> tuple[bool, int]:
            return key[1] in self._groups.configuration(key[0]).voters, key[0]

        left, keys = READ_ENTRIES_MAX, list(self._needs)
        if sum([need.last + 1 - need.first for need in self._needs.values()]) > left:
            keys.sort(key=rank, reverse=True)
        for number, node in keys:
            need = self._needs.pop((number, node))
            last = min(need.last, need.first + left - 1)
            self._supply(number, need, last)
            if not (left := left - (last + 1 - need.first)):
                return

    def _supply(self, number: int, need: NeedEntries, last: int) -> None:
        """Read entries that a follower needs from the journal, because the core no longer has them in
        memory."""
        entries = self._journal.read(number, need.first, last, bytes_max=need.bytes_max)
        commands = [entry.command for entry in entries] if entries and entries[0].index == need.first else []
        self._groups.supply(number, need, commands)

    # --- the journal's segments ------------------------------------------------------------------------
    def maintain_journal(self) -> None:
        """Release segments, and check whether a full disk has space again. Call this regularly, because
        otherwise only proposals cause such a check."""
        self.release()
        if self.lack:
            self._has_room([])

    def release(self) -> None:
        """Release the segments whose entries all shards have applied."""
        self._take_applied_indexes()
        groups = self._groups
        try:
            released = self._release()
        except JournalFull:  # there is not even space for the checkpoint
            if not self._journal.drop_spares():
                return  # the segments stay
            try:
                released = self._release()
            except JournalFull:
                return
        for number, index in released.items():
            groups.compacted(number, index)

    def _release(self) -> Mapping[int, int]:
        groups, shards, mask = self._groups, self._shards, self._mask

        def applied(number: int) -> int:
            if number in groups.dropped and not groups.installing(number):
                return relay_messages.INDEX_MAX
            return min(shards[number & mask].committed[number], groups.applied_index(number))

        self._mark_when_idle()
        self._save_state()
        keep = self.segments_kept if self._has_peers and not self.lack and not self.saves_space else 0
        return self._journal.release(applied, groups.hard_states(), keep=keep)

    def _mark_when_idle(self) -> None:
        """Write a mark if there was no batch since the last call. Without this mark, start-up would mistake
        damage to the last batch for an unfinished write. Under load it is not needed: each batch marks the
        one before."""
        if self._marked_at == self.batches:
            self._journal.mark()
        self._marked_at = self.batches

    def _save_state(self) -> None:
        """Save the state of all logs, which the next start needs if records of the journal are damaged."""
        if self._saved_at != self.batches:
            self._journal.save_state(self._groups.log_states())
        self._saved_at = self.batches


_EMPTY_REPORT: Final = RaftReport()
