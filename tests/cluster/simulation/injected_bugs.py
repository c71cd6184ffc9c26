"""Bugs injected into the parts of a simulated node. If the simulation does not find them, its success proves
little.

`tests.cluster.raft.injected_bugs` has those of the Raft core. Some of them are repeated here, with bugs in
disks, mailboxes, forwarding, reads and members.
"""

from typing import NamedTuple

import msgspec

from cluster.partition import mailbox
from cluster.partition.apply import Partition
from cluster.partition.commands import Trim, encode
from cluster.partition.keys import InboxCursorKey
from cluster.raft.log import Log
from cluster.raft.ready import Lost
from cluster.replication.log_recovery import LogRecovery
from cluster.replication.multiraft import MultiRaft
from cluster.simulation.build import PRODUCTION, Build
from cluster.simulation.cores import whole_state
from cluster.simulation.forwarded_command import ForwardedCommand, LinkLost
from cluster.simulation.membership import SimulatedMembership
from cluster.simulation.node import Node
from cluster.simulation.options import Options
from cluster.simulation.service import Service
from cluster.snapshots import state_stream
from cluster.snapshots.state_stream import End, Rows, StateCheck
from node.simulation.workload import SocialApplication
from storage.entries import HardState
from storage.journal import JournalFailed, JournalFull
from storage.memory_rows import MemoryRows
from tests.cluster.raft import injected_bugs as raft

INJECTED_BUGS = {}
OPTIONS = Options(nodes=0, seconds=40, settle_seconds=25)
# A stale read is detected only if another client wrote the same object, so many clients share few partitions.
FEW_PARTITIONS = Options(
    nodes=5, seconds=30, settle_seconds=25, partitions=3, clients=12, pause_ms=100, faults="isolated leaders"
)
TRANSFERS = msgspec.structs.replace(FEW_PARTITIONS, faults="transfers")
# Relays bring entries to nodes that do not vote.
MANY_LEARNERS = Options(nodes=7, seconds=12, settle_seconds=15, partitions=3, clients=6, faults="partitions")
RIVAL_CANDIDATES = Options(nodes=3, seconds=20, settle_seconds=25, partitions=2, faults="rival candidates")
# A deposed leader still reaches the other voters. Many clients wait for it, so others must be left to read.
HANGING_DISKS = Options(
    nodes=3, seconds=30, settle_seconds=25, partitions=1, clients=40, pause_ms=500, faults="hanging disks"
)
# Only a single voter could commit an entry before its own sync: it needs no response.
SINGLE_VOTER = Options(
    nodes=3, factor=1, seconds=20, settle_seconds=25, partitions=1, clients=12, pause_ms=100, faults="crashes"
)
LOST_RESPONSES = msgspec.structs.replace(FEW_PARTITIONS, faults="partitions")


class InjectedBug(NamedTuple):
    build: Build
    expected: tuple  # one of these checkers must find the bug
    options: Options
    application: type


def inject(name, expected, options=OPTIONS, application=SocialApplication, **parts):
    build = msgspec.structs.replace(PRODUCTION, **parts)
    INJECTED_BUGS[name] = InjectedBug(build, expected, options, application)


def injected_into(part, *expected, options=OPTIONS, application=SocialApplication):
    def take(cls):
        inject(cls.__name__, expected, options, application, **{part: cls})
        return cls

    return take


CORE = ("AssertionError", "LogLost", "CommitLost")  # the core's own assertions
SAFETY = ("state machine safety", "leader completeness", "log matching", "election safety", *CORE)
DURABLE = ("durable before answered", "synced before applied", *SAFETY)

for name, expected in {
    "SkipsTheTermCheck": SAFETY,
    "VotesForAnyLog": SAFETY,
    "CountsLearners": (*DURABLE,),
    "AcknowledgesBeforeItIsSynced": DURABLE,
    "AppendsWithoutMatching": SAFETY,
    "KeepsConflictingEntries": SAFETY,
    "CommitsBeyondWhatWasMatched": SAFETY,
}.items():
    inject(name, expected, raft=raft.INJECTED_BUGS[name])

inject("VotesTwice", SAFETY, RIVAL_CANDIDATES, raft=raft.INJECTED_BUGS["VotesTwice"])
inject("CountsWhatItHasNotSynced", DURABLE, SINGLE_VOTER, raft=raft.INJECTED_BUGS["CountsWhatItHasNotSynced"])

READS = ("linearizable reads", "linearizable names")
inject("ReadsWithoutQuorum", READS, FEW_PARTITIONS, raft=raft.INJECTED_BUGS["ReadsWithoutQuorum"])


# --- the log ---------------------------------------------------------------------------------------------
@raft.injected_log_bug
class AppliesBeforeItIsCommitted(Log):
    __slots__ = ()

    def hand(self, commit):
        return super().hand(self.synced)


inject(
    "AppliesBeforeItIsCommitted",
    (*DURABLE, "equal results"),
    raft=raft.INJECTED_BUGS["AppliesBeforeItIsCommitted"],
)


@injected_into("log_recovery", "votes", "journal", *SAFETY)
class ForgetsTermsAtTheStart(LogRecovery):
    def take(self, record):
        if not isinstance(record, HardState):
            super().take(record)


@injected_into("groups", "exactly once", *CORE, options=TRANSFERS)
class ProposesInAnyTerm(MultiRaft):
    """Accepts a command that was meant for another term, where it has been reported as lost."""

    def propose(self, partition, entries, tickets, term=0):
        super().propose(partition, entries, tickets)


@injected_into("groups", "liveness")
class IgnoresRemovedLeaders(MultiRaft):
    """Idle groups whose leader was removed from the cluster never elect another leader."""

    def tick(self, is_late=False):
        self._quiet.leaders = list
        super().tick(is_late)


# --- the disk --------------------------------------------------------------------------------------------
@injected_into("node", *DURABLE, "journal")
class AcknowledgesBeforeFsync(Node):
    def write(self, records):
        try:
            self.disk.journal.append(records)
        except JournalFull:
            super().write(records)
        else:
            self.after(self.sync_delay(), self._sync_late)
            self.synced()

    def _sync_late(self):
        try:
            self.disk.journal.sync()
        except JournalFailed:
            self.world.kill(self)


# --- the state machine -------------------------------------------------------------------------------------
class _UsesClockOfNode:
    def __init__(self, node, machine):
        self._node, self._machine = node, machine

    def execute(self, apply, body):
        apply.now = self._node.clock_ms()
        return self._machine.execute(apply, body)

    def receive(self, apply, source, body):
        self._machine.receive(apply, source, body)

    def continue_work(self, apply, work):
        return self._machine.continue_work(apply, work)


inject("UsesTheLocalClock", ("equal results", "equal digests"), machine=_UsesClockOfNode)


@injected_into("partition", "exactly once", "equal results", "equal digests")
class ForgetsResultsForRetries(Partition):
    """A retried command takes effect again."""

    def _execute(self, rows, index, command):
        return super()._execute(rows, index, msgspec.structs.replace(command, scope=0))


class _RowsThatLoseCursors:
    """Rows that ignore writes to one in five inbox cursors."""

    def __init__(self, rows):
        self._rows = rows

    def __getattr__(self, name):
        return getattr(self._rows, name)

    def put(self, key, value):
        if len(key) != 5 or key[2] != InboxCursorKey.KIND or key[3:] != b"\x00\x05":
            self._rows.put(key, value)


@injected_into("partition", "exactly once", "equal results", "liveness")
class DropsAnInboxCursor(Partition):
    def _deliver(self, rows, index, command):
        take, mailbox.accept = mailbox.accept, lambda rows, *rest: take(_RowsThatLoseCursors(rows), *rest)
        try:
            return super()._deliver(rows, index, command)
        finally:
            mailbox.accept = take


# --- background tasks of leaders -------------------------------------------------------------------------
@injected_into("service", "exactly once", "liveness")
class TrimsBeforeDelivery(Service):
    def start_task(self, task):
        for delivery in getattr(task, "messages", ()):
            cuts = ((task.partition, delivery.sequence),)
            self.propose(delivery.source, encode(Trim(cuts)), _nothing, _nothing)
        super().start_task(task)


@injected_into("service", "exactly once", "liveness")
class ForgetsTasksOfPreviousLeaders(Service):
    def activate(self):
        for change in self.leader_tasks.elected:
            self.leader_tasks.activate(change, MemoryRows())


# --- reads and forwarding ----------------------------------------------------------------------------------
@injected_into("service", *READS, options=FEW_PARTITIONS)
class AnswersReadsOfADeposedLeader(Service):
    def read_index(self, partition, done, failed):
        if self.leader(partition) != self.node.id:
            super().read_index(partition, done, failed)
        else:
            done(self.node.shard(partition).committed[partition])


inject(
    "IgnoresThePartnersTerm",
    READS,
    HANGING_DISKS,
    read_index_of=lambda own, partner: own.commit or partner.commit,
)


@injected_into("service", *READS, options=FEW_PARTITIONS)
class ReadsWithoutWaiting(Service):
    def reached(self, partition, index, call):
        call()


@injected_into("forwarded_command", "exactly once", options=LOST_RESPONSES)
class RepeatsCommandsWithUnknownOutcome(ForwardedCommand):
    """Sends a command again although only its response was lost."""

    def _failed(self, asked, wrong):
        super()._failed(asked, Lost(str(wrong)) if isinstance(wrong, LinkLost) else wrong)


# --- relays ------------------------------------------------------------------------------------------------
@injected_into("node", "liveness", options=MANY_LEARNERS)
class LosesTheGapsOfRelays(Node):
    """Nodes that lack entries which a relay has not sent never fetch them."""

    def start(self):
        super().start()
        self.replicator.relays._fan_out._note_gap = lambda *_: None


# --- members and snapshots ---------------------------------------------------------------------------------
@injected_into("membership", "one identity per disk", *SAFETY)
class AcceptsRestoredCopies(SimulatedMembership):
    def admits(self, sender):
        super().admits(sender)
        return True


def without_cursors(rows, partition, founder):
    """Return the state as a stream without the inbox cursors."""
    check = StateCheck(partition)
    pieces = [piece for data in whole_state(rows, partition, founder) for piece in check.feed(data)]
    flat = [part for piece in pieces if isinstance(piece, Rows) for part in piece.flat]
    kept = [pair for pair in zip(flat[::2], flat[1::2], strict=True) if pair[0][2] != InboxCursorKey.KIND]
    return framed(pieces[0], kept)


def framed(begin, rows):
    """Return a stream of these rows with a correct checksum, so that the receiver accepts it."""
    hashed = state_stream.blake3()
    data = [state_stream._framed(begin)]
    if rows:
        data.append(state_stream._framed(Rows([part for pair in rows for part in pair])))
    for piece in data:
        hashed.update(piece)
    return [*data, state_stream._framed(End(len(rows), hashed.digest()))]


inject(
    "InstallsWithoutInboxCursors",
    ("equal digests", "equal results", "exactly once", "liveness"),
    state=without_cursors,
)


def _nothing(_):
    pass
