"""The Raft loop without threads: what is written, sent and applied, and in which order."""

from collections import deque
from random import Random

import pytest

from cluster.partition.apply import Partition
from cluster.partition.commands import Execute
from cluster.partition.commands import encode as encode_command
from cluster.peers.messages import DecodedFrame, decode_messages
from cluster.peers.messages import encode as encode_frame
from cluster.raft.dropped import Position
from cluster.raft.messages import Append, Configuration, Heartbeat, Install
from cluster.raft.quiescence import DIFFERENCES_MAX, NodeHeartbeat
from cluster.raft.ready import AddLearner, NotLeader, Promote, Start
from cluster.replication.applier import Applier, ApplySettings
from cluster.replication.multiraft import ELECTION_TICKS, NODE_HEARTBEAT_TICKS, MultiRaft, Proposal
from cluster.replication.replicator import FRAME_BYTES, READ_ENTRIES_MAX, Frame, Replicator
from cluster.simulation.shard import MemoryStore
from storage.entries import Entry, JournalFull
from storage.memory_journal import MemoryJournal
from storage.memory_rows import MemoryRows
from tests.cluster.bank_machine import Bank, balance, encode

A, B, C, D = (bytes([number]) * 16 for number in range(1, 5))
GROUP = 0
NONE_QUIET = NodeHeartbeat(boot=1, groups=0, digest=0)
SEGMENT_BYTES = 200  # space for about one command


class Shard:
    """Applies entries at once, over rows in memory."""

    def __init__(self, applied_indexes):
        self.rows, self.applied_indexes, self.results = MemoryRows(), applied_indexes, []
        self.applier = Applier(
            0, MemoryStore(self.rows), {GROUP: Partition(GROUP, Bank())}, ApplySettings(), self.post
        )
        self.committed = self.applier.committed
        self.install = self.applier.install

    def post(self, report):
        for proposal, applied in report.applied:
            proposal.done(applied)

    def submit(self, runs):
        self.applied_indexes.append(self.applier.apply(runs, 0))
        self.applier.finish(0, commit=True)


class Node:
    def __init__(self, me, *voters, learners=()):
        start = Start(configuration=Configuration(voters, learners))
        self.journal, self.reports, self.calls = MemoryJournal(segment_bytes=SEGMENT_BYTES), [], []
        applied_indexes = deque()
        self.groups = MultiRaft(me, 1, {GROUP: start}, Random(me[0]).randrange)
        self.shard = Shard(applied_indexes)
        self.replicator = Replicator(
            *(
                self.groups,
                self.journal,
                [self.shard],
                applied_indexes,
                self.reports.append,
                self.calls.append,
            ),
            *(lambda: 0, lambda *_: iter(()), Random(me[0]).randrange),
        )
        self.replicator.set_peers([node for node in (*voters, *learners) if node != me])

    def turn(self, *requests, is_tick=False):
        """Process the requests completely, and return the written records."""
        written = []
        self.replicator.turn(requests, is_tick=is_tick)
        while (records := self.replicator.next_records()) is not None:
            if records:
                self.journal.write(records)
            self.replicator.synced()
            written += records
        self.replicator.report()
        return written

    def take(self, field):
        """Return everything that was reported in a field of the reports since the last call."""
        return [one for report in self.reports for one in getattr(report, field)]


def add(amount, results, *, waits=False):
    data = encode_command(Execute(1, 1, bytes(16), 0, bytes(16), b"", encode(["add", amount])))
    return Proposal(GROUP, data, results.append, results.append, waits=waits)


@pytest.fixture
def single():
    node = Node(A, A)
    node.groups.campaign_alone()
    node.turn()
    return node


def test_proposals_of_one_turn_are_one_write_and_are_applied(single):
    results = []
    records = single.turn(add(1, results), add(2, results))
    assert [record.index for record in records if isinstance(record, Entry)] == [2, 3]
    assert [applied.index for applied in results] == [2, 3]
    assert balance(single.shard.rows, GROUP) == 3


def test_with_a_full_disk_commands_are_rejected_or_wait(single):
    rejected, waiting = [], []
    single.journal.disk_full = True
    assert single.turn(add(1, rejected), add(2, waiting, waits=True)) == []
    ((proposal, error),) = single.take("failed")
    assert proposal.done == rejected.append and isinstance(error, JournalFull)
    assert single.replicator.holds_commands and single.replicator.lack
    single.journal.disk_full = False
    single.turn(is_tick=True)
    assert not single.replicator.holds_commands and not single.replicator.lack
    assert [applied.index for applied in waiting] == [2]
    assert balance(single.shard.rows, GROUP) == 2


def test_a_new_follower_gets_the_journal_in_portions(single, monkeypatch):
    single.turn(*[add(1, []) for _ in range(3 * READ_ENTRIES_MAX)])
    while not single.groups.raft(GROUP).quiet:  # then its entries are only in the journal
        single.turn(is_tick=True)
    reads, read, synced = [0], single.journal.read, single.replicator.synced

    def count(*range_, **limit):
        entries = read(*range_, **limit)
        reads[-1] += len(entries)
        return entries

    monkeypatch.setattr(single.journal, "read", count)
    monkeypatch.setattr(single.replicator, "synced", lambda: (reads.append(0), synced()))
    new = Node(B)
    single.turn(lambda: single.groups.change(GROUP, AddLearner(B)))
    exchange_frames({A: single, B: new})
    assert balance(new.shard.rows, GROUP) == 3 * READ_ENTRIES_MAX
    assert max(reads) == READ_ENTRIES_MAX


def test_a_voter_gets_the_journal_before_a_learner():
    nodes = {me: Node(me, A, B, learners=(C, D)) for me in (A, B, C, D)}
    leader = nodes[A]
    raft = leader.groups.raft(GROUP)

    def tick_until_quiet(reachable):
        while not raft.quiet:
            leader.turn(is_tick=True)
            exchange_frames(reachable)

    tick_until_quiet(nodes)
    leader.turn(lambda: leader.groups.change(GROUP, Promote(D)))  # so the group lists the learner first
    tick_until_quiet(nodes)
    leader.turn(*[add(1, []) for _ in range(READ_ENTRIES_MAX)])
    tick_until_quiet({A: leader, B: nodes[B]})  # then its entries are only in the journal
    leader.turn(add(1, []))
    receivers = []
    while not receivers:  # both respond in the same turn, the learner first
        leader.turn(is_tick=True)
        responses = []
        for me, follower in ((C, nodes[C]), (D, nodes[D])):
            follower.turn(*[Frame(A, data) for to, data in leader.take("frames") if to == me])
            responses += [Frame(me, data) for _, data in follower.take("frames")]
            follower.reports.clear()
        leader.reports.clear()
        leader.turn(*responses)
        receivers = [
            to
            for to, data in leader.take("frames")
            for message in decode_messages(data).messages
            if isinstance(message, Append) and len(message.entries) > READ_ENTRIES_MAX / 2
        ]
    assert receivers == [D, C]


def exchange_frames(nodes):
    """Deliver frames until there are no more. Those for other nodes are lost."""
    while any(node.take("frames") for node in nodes.values()):
        for sender, node in nodes.items():
            frames, node.reports[:] = node.take("frames"), []
            for to, data in frames:
                if to in nodes:
                    nodes[to].turn(Frame(sender, data))


@pytest.fixture
def pair():
    """The leader and the follower of a quiet group."""
    a, b = Node(A, A, B), Node(B, A, B)
    for _ in range(3 * ELECTION_TICKS):
        a.turn(is_tick=True)
        b.turn(is_tick=a.groups.raft(GROUP).is_leader)  # Earlier ticks could let it win the election.
        exchange_frames({A: a, B: b})
    assert a.groups.raft(GROUP).is_leader and b.groups.raft(GROUP).quiet
    return a, b


def test_messages_leave_before_the_records_are_written(pair):
    a, _ = pair
    a.replicator.turn([add(1, [])], is_tick=False)
    a.reports.clear()
    assert any(isinstance(record, Entry) for record in a.replicator.next_records())
    ((to, data),) = a.take("frames")  # though nothing is written yet
    assert to == B and decode_messages(data).messages[0].entries


def frame_of_leader(heartbeat, *, quiet):
    return Frame(A, encode_frame(DecodedFrame(0, heartbeat, [Heartbeat(GROUP, 1, 1, 0, quiet)])))


def test_a_group_that_falls_quiet_right_after_each_heartbeat_keeps_its_leader(pair):
    """A busy follower gets several frames in one turn."""
    _, b = pair
    for _ in range(DIFFERENCES_MAX):
        b.turn(frame_of_leader(NONE_QUIET, quiet=False), frame_of_leader(None, quiet=True))
    assert b.groups.raft(GROUP).leader == A


@pytest.mark.parametrize(("quiet", "leader"), [(False, A), (True, None)])
def test_a_heartbeat_is_compared_after_the_messages_of_its_frame(pair, quiet, leader):
    _, b = pair
    for _ in range(DIFFERENCES_MAX):
        b.turn(frame_of_leader(None, quiet=not quiet), frame_of_leader(NONE_QUIET, quiet=quiet))
    assert b.groups.raft(GROUP).leader == leader


def test_a_backlog_of_heartbeats_counts_as_one_difference(pair):
    _, b = pair
    b.turn(*[frame_of_leader(NONE_QUIET, quiet=True)] * DIFFERENCES_MAX)
    assert b.groups.raft(GROUP).leader == A


def test_a_heartbeat_follows_all_messages_of_its_batch(pair):
    a, _ = pair
    for _ in range(NODE_HEARTBEAT_TICKS):
        a.groups.tick()
    a.turn(Proposal(GROUP, b"\x01" * FRAME_BYTES, pytest.fail, pytest.fail))
    first, last = (decode_messages(data) for _, data in a.take("frames"))
    assert first.messages and first.heartbeat is None and last.heartbeat == NONE_QUIET


def test_a_follower_rejects_proposals_and_bad_frames():
    follower = Node(A, A, B)
    follower.turn(add(1, []), Frame(B, b"nonsense"))
    assert [type(error) for _, error in follower.take("failed")] == [NotLeader]
    assert [sender for sender, _ in follower.take("bad_frames")] == [B]


def test_a_snapshot_of_known_entries_is_not_installed():
    follower = Node(A, A, B)
    append = Append(GROUP, 1, previous=0, previous_term=0, commit=1, entries_term=1, entries=[b""])
    follower.turn(lambda: follower.groups.step(B, [append]))
    assert follower.shard.committed == {GROUP: 1}
    done = []
    install = Install(GROUP, 1, last=1, last_term=1, configuration=Configuration((A, B)))
    follower.turn(lambda: follower.replicator.install(B, install, None, lambda: done.append(True)))
    for call in follower.take("called"):
        call()
    assert done == [True] and not follower.groups.installing(GROUP)


def test_the_journal_keeps_a_dropped_log_only_until_its_rows_are_deleted():
    node = Node(B, A)
    node.replicator.saves_space = True
    for previous in range(8):  # entries that are never committed here
        node.groups.step(A, [Append(GROUP, 1, previous, min(previous, 1), 0, 1, [b"\x01" * SEGMENT_BYTES])])
        node.turn()
    assert node.groups.drop(GROUP, Position(1, 9)) == (1, 8)
    node.replicator.release()
    assert node.journal.read(GROUP, 1, 1)
    node.groups.deleted(GROUP)
    node.replicator.release()
    assert not node.journal.read(GROUP, 1, 1)
