"""Guarantees that the Raft groups of a node add to those of a single core: outcomes of commands, stored
terms, and late reports of shards."""

from random import Random

import pytest

from cluster.raft.messages import (
    Append,
    AppendResponse,
    Commit,
    Configuration,
    Heartbeat,
    Install,
    PreVoteResponse,
    VoteResponse,
)
from cluster.raft.ready import Start
from cluster.replication.multiraft import (
    ANNOUNCED_MAX,
    ELECTION_TICKS,
    HEARTBEAT_TICKS,
    SILENT_TICKS,
    MultiRaft,
)
from storage.entries import HardState
from tests.cluster.raft.replica_fixture import node

A, B, C, D, E = map(node, range(1, 6))
GROUP = 7
FIVE = Configuration((A, B, C, D, E))


def of_five(**start):
    return MultiRaft(A, 1, {GROUP: Start(configuration=FIVE, **start)}, Random(1).randrange)


def drive(groups):
    """Carry out all pending batches and report them as synced."""
    batches = []
    while (batch := groups.ready()) is not None:
        groups.synced()
        batches.append(batch)
    return batches


def lead(groups):
    for _ in range(2 * ELECTION_TICKS):
        groups.tick()
    term = groups.raft(GROUP).term + 1
    groups.step(B, [PreVoteResponse(GROUP, term, True)])
    groups.step(C, [PreVoteResponse(GROUP, term, True)])
    drive(groups)
    groups.step(B, [VoteResponse(GROUP, term, True)])
    groups.step(C, [VoteResponse(GROUP, term, True)])
    drive(groups)
    assert groups.raft(GROUP).is_leader


@pytest.fixture
def truncated():
    """This node led and proposed an entry, which another leader replaced here with an uncommitted one."""
    groups = of_five()
    lead(groups)
    groups.propose(GROUP, [b"\x01mine"], ["ticket"])
    drive(groups)
    groups.step(C, [Append(GROUP, 2, 0, 0, 0, 2, [b""])])
    batches = drive(groups)
    assert groups.raft(GROUP).log.last == 1
    assert [batch.lost for batch in batches] == [[] for _ in batches]
    return groups


def test_a_command_with_a_truncated_entry_can_still_take_effect(truncated):
    """Figure 8 of the Raft paper: node D still has the entry, becomes leader after C, and commits it. If the
    command had been reported as lost, the caller would have sent it twice."""
    truncated.step(D, [Append(GROUP, 3, 0, 0, 0, 1, [b"", b"\x01mine"])])
    truncated.step(D, [Append(GROUP, 3, 2, 1, 3, 3, [b""])])
    batches = drive(truncated)
    found = [ticket for batch in batches for run in batch.committed for ticket in run.tickets]
    assert [ticket for ticket in found if ticket] == ["ticket"]
    assert not any(batch.lost for batch in batches)


def test_a_command_is_lost_when_an_entry_of_a_later_term_is_committed_in_its_place(truncated):
    truncated.step(C, [Append(GROUP, 2, 1, 2, 1, 2, [])])
    assert [ticket for batch in drive(truncated) for ticket in batch.lost] == ["ticket"]


def test_a_snapshot_of_a_later_term_decides_the_outcome_of_entries_after_it(truncated):
    truncated.step(D, [Install(GROUP, 3, 1, 3, FIVE)])
    batches = drive(truncated)
    assert [ticket for batch in batches for ticket in batch.lost] == ["ticket"]
    assert not any(batch.unknown for batch in batches)


def test_after_a_snapshot_the_outcome_of_covered_commands_is_unknown(truncated):
    truncated.step(D, [Install(GROUP, 3, 5, 3, FIVE)])
    assert [ticket for batch in drive(truncated) for ticket in batch.unknown] == ["ticket"]


def test_the_commit_index_of_a_snapshot_is_stored_only_after_its_installation():
    """After a crash in between, the journal still has uncommitted entries, which must not be applied."""
    stale = (b"\x01old",) * 5
    groups = of_five(terms=((1, 1),), last=5, recent=stale)
    groups.step(D, [Install(GROUP, 4, 9, 3, FIVE)])
    written = [record for batch in drive(groups) for record in batch.records if isinstance(record, HardState)]
    assert [(one.term, one.commit) for one in written] == [(4, 0)]
    assert [(one.term, one.commit) for one in groups.hard_states()] == [(4, 0)]
    groups.installed(GROUP)
    assert [(one.term, one.commit) for one in groups.hard_states()] == [(4, 9)]


def test_a_late_report_from_before_a_snapshot_is_accepted():
    """A slow shard may report its progress while the partition is being replaced."""
    groups = of_five()
    groups.step(B, [Append(GROUP, 1, 0, 0, 2, 1, [b"", b"\x01one"])])
    drive(groups)
    groups.step(B, [Install(GROUP, 1, 9, 1, FIVE)])
    drive(groups)
    groups.applied(GROUP, 2)
    assert groups.applied_index(GROUP) == 9


# --- followers learn the commit index -----------------------------------------------------------------------
def leader_of(count):
    """Return the leader of `count` groups with three voters, which have committed its first entry."""
    numbers = range(count)
    three = Configuration((A, B, C))
    groups = MultiRaft(A, 1, {number: Start(configuration=three) for number in numbers}, Random(1).randrange)
    for number in numbers:
        groups.campaign(number)
    drive(groups)
    for response in (PreVoteResponse, VoteResponse):
        groups.step(B, [response(number, 1, True) for number in numbers])
        drive(groups)
    for follower in (B, C):
        groups.step(follower, [AppendResponse(number, 1, 1) for number in numbers])
    groups.tick()
    drive(groups)
    return groups


def told(batches):
    """Return the followers and groups of all Commits."""
    messages = [pair for batch in batches for pair in batch.messages]
    return [(to, message.group, message.commit) for to, message in messages if isinstance(message, Commit)]


def test_each_follower_learns_a_commit_index_as_soon_as_it_has_the_entries():
    groups = leader_of(1)
    groups.propose(0, [b"\x01one"], ["ticket"])
    drive(groups)
    groups.step(B, [AppendResponse(0, 1, 2)])
    first = groups.ready()
    assert first.committed and told([first]) == [(B, 0, 2)]
    groups.synced()
    groups.step(C, [AppendResponse(0, 1, 2)])  # after the majority
    assert told(drive(groups)) == [(C, 0, 2)]


def test_an_append_makes_the_announcement_unnecessary():
    groups = leader_of(1)
    groups.propose(0, [b"\x01one"], ["ticket"])
    drive(groups)
    groups.step(B, [AppendResponse(0, 1, 2)])
    groups.propose(0, [b"\x01two"], ["ticket"])
    batches = drive(groups)
    assert [(to, message.commit) for to, message in batches[0].messages] == [(B, 2), (C, 2)]
    assert told(batches) == []


def test_a_busy_leader_announces_all_commit_indexes_at_the_next_tick():
    count = ANNOUNCED_MAX + 1
    groups = leader_of(count)
    for number in range(count):
        groups.propose(number, [b"\x01one"], ["ticket"])
    drive(groups)
    groups.step(B, [AppendResponse(number, 1, 2) for number in range(count)])
    batches = drive(groups)
    assert len(batches[0].committed) == count and told(batches) == []
    groups.tick()
    assert told(drive(groups)) == [(B, number, 2) for number in range(count)]


def test_the_late_commit_of_a_single_entry_makes_its_group_quiet():
    groups = of_five()
    lead(groups)

    def confirm_late():
        sent = drive(groups)
        for _ in range(2 * HEARTBEAT_TICKS - 1):
            groups.tick()
            sent += drive(groups)
        for follower in (B, C, D, E):
            groups.step(follower, [AppendResponse(GROUP, 1, groups.raft(GROUP).log.last)])
        return [message for batch in sent + drive(groups) for to, message in batch.messages if to == B]

    confirm_late()
    groups.propose(GROUP, [b"\x01like"], ["ticket"])
    assert confirm_late() == [Append(GROUP, 1, 1, 1, 1, 1, [b"\x01like"]), Heartbeat(GROUP, 1, 2, 0, True)]
    assert groups.idle


# --- quiet groups after a lost link -------------------------------------------------------------------------
def exchange(nodes, ticks, cut=None):
    """Tick all nodes and deliver what they send, except to and from the node `cut`."""
    for _ in range(ticks):
        for groups in nodes.values():
            groups.tick()
        for sender, batch in [(me, batch) for me, groups in nodes.items() for batch in drive(groups)]:
            for to, message in batch.messages:
                if cut not in (sender, to):
                    nodes[to].step(sender, [message])
            for to, heartbeat in batch.heartbeats.items():
                if cut not in (sender, to):
                    nodes[to].heartbeat(sender, heartbeat)


def are_quiet(nodes):
    return all(groups.raft(number).quiet for groups in nodes.values() for number in groups.partitions)


@pytest.mark.parametrize(
    "configuration",
    [Configuration((A, B, C)), FIVE, Configuration((A, C, D), (B,))],
    ids=["of three", "of five", "learner"],
)
def test_a_follower_falls_quiet_again_whenever_its_link_returns(configuration):
    """Its groups ask their leader in turns. Those that still wait must not wake those that are done."""
    members, numbers = (*configuration.voters, *configuration.learners), range(8)
    for ticks in range(2 * SILENT_TICKS):
        starts = {number: Start(configuration=configuration) for number in numbers}
        nodes = {me: MultiRaft(me, 1, starts, Random(ticks).randrange) for me in members}
        for groups in nodes.values():
            groups.peers(members)
        for number in numbers:
            nodes[A].campaign(number)
        exchange(nodes, ELECTION_TICKS)
        assert are_quiet(nodes)
        nodes[B].silent(A, is_lost=True)
        exchange(nodes, ticks, cut=B)
        exchange(nodes, 3 * ELECTION_TICKS)
        assert are_quiet(nodes), f"after a cut of {ticks} ticks"
        assert {(nodes[B].raft(number).leader, nodes[B].raft(number).term) for number in numbers} == {(A, 1)}
