"""Committed entries on their way to all nodes: new ones, repeated ones, and gaps."""

import msgspec
import pytest

from cluster.gossip.fan_out import (
    CATCH_UP_TIMEOUT_MS,
    COMPARE_INTERVAL_MS,
    FETCH_TIMEOUT_MS,
    IN_TRANSIT_MS,
    RELAY_BYTES,
    CatchUp,
    Deliver,
    FanOut,
    FanOutStatistics,
    Group,
    Send,
    Supply,
)
from cluster.gossip.relay_messages import Ahead, Compacted, Compare, Fetch, Relay, Run
from cluster.peers.messages import DecodedFrame, decode_messages, encode

LEADER, VOTER, ME, ADA, BOB = (letter * 16 for letter in (b"l", b"v", b"m", b"a", b"b"))
NODES = dict.fromkeys((LEADER, VOTER, ME, ADA, BOB), "")


class Node:
    """A node whose log is a number. `take` carries deliveries out, as the Raft thread does."""

    partitions = (7, 8)

    def __init__(self, me=ME, nodes=NODES):
        self.me, self.indexes, self.voters = me, {7: 10, 8: 20}, (LEADER, VOTER)
        self.fan_out = FanOut(me, self, lambda n: 0, 0)
        self.fan_out.set_nodes(nodes)
        self.tick, self.statistics = self.fan_out.tick, self.fan_out.statistics
        self.next_deadline = self.fan_out.next_deadline

    def commit_index(self, partition):
        return self.indexes[partition]

    def group(self, partition):
        return Group(self.voters, LEADER)

    def committed(self, runs):
        for one in runs:
            self.indexes[one.partition] = one.last
        return self.fan_out.committed(runs)

    def receive(self, sender, message, now):
        effects = self.fan_out.receive(sender, message, now)
        for one in effects:
            if isinstance(one, Deliver):
                assert one.run.first == self.indexes[one.run.partition] + 1
                self.indexes[one.run.partition] = one.run.last
        return effects


make = Node


def run(first, count=1, partition=7):
    return Run(partition, first, 3, [b"%d" % index for index in range(first, first + count)], LEADER)


def test_voters_send_what_raft_has_committed_except_the_leader():
    assert make(LEADER).committed([run(11)]) == []
    sent = make(VOTER).committed([run(11, 2), run(21, partition=8)])
    assert sum(len(one.message.runs) for one in sent) == 4  # two relays for each partition
    assert len({one.to for one in sent}) == len(sent)  # one message per node


def test_new_entries_are_delivered_and_passed_on():
    relays = [one.to for one in make(VOTER).committed([run(11)])]
    relay = make(relays[0])
    effects = relay.receive(VOTER, Relay((run(11),)), 0)
    (last,) = {ME, ADA, BOB} - set(relays)
    assert effects == [Deliver(run(11)), Send(last, Relay((run(11),)))]
    assert relay.receive(VOTER, Relay((run(11),)), 0) == []
    assert relay.receive(VOTER, Relay((run(10, 4),)), 0)[0] == Deliver(run(12, 2))
    assert relay.indexes == {7: 13, 8: 20}
    assert relay.statistics() == FanOutStatistics(relayed=3, repeated=3, fetched=0, gaps=0)


def test_entries_after_a_gap_are_fetched_from_the_sender():
    node = make()
    node.tick(0)
    assert node.receive(ADA, Relay((run(13),)), 5) == []
    assert node.next_deadline() == 5
    assert node.tick(5) == [Send(ADA, Fetch(((7, 10),)))]
    first = node.receive(ADA, Relay((run(11),)), 6)
    assert first[0] == Deliver(run(11))
    assert node.tick(6) == [Send(ADA, Fetch(((7, 11),)))]  # there is more
    node.receive(ADA, Relay((run(12, 2),)), 7)
    assert node.indexes[7] == 13 and node.statistics().gaps == 0


def test_nodes_compare_what_they_have():
    node, other = make(), make(ADA)
    other.receive(BOB, Relay((run(11, 5),)), 0)
    ((_, compare),) = node.tick(0)
    assert compare == Compare(((7, 10), (8, 20)))
    assert node.next_deadline() == COMPARE_INTERVAL_MS
    ((_, ahead),) = other.receive(ME, compare, 0)
    assert ahead == Ahead(((7, 15),))
    assert node.receive(ADA, ahead, 1) == [] and node.next_deadline() == 1 + IN_TRANSIT_MS
    assert other.receive(ME, Compare(((7, 15), (8, 30))), 0) == []
    assert node.tick(1 + IN_TRANSIT_MS) == [Send(ADA, Fetch(((7, 10),)))]
    assert other.receive(ME, Fetch(((7, 10), (8, 20), (9, 1))), 0) == [Supply(ME, 7, 11, 15)]


def test_entries_that_were_on_their_way_are_not_fetched():
    node = make()
    node.tick(0)
    node.receive(ADA, Ahead(((7, 11),)), 0)
    node.receive(BOB, Relay((run(11),)), 50)
    assert node.tick(IN_TRANSIT_MS) == [] and node.statistics().fetched == 0


def test_another_node_is_asked_if_the_first_does_not_respond():
    node = make()
    node.tick(0)
    node.receive(ADA, Relay((run(13),)), 0)
    assert node.tick(0) == [Send(ADA, Fetch(((7, 10),)))]
    node.receive(BOB, Ahead(((7, 13),)), 1)
    assert all(type(one.message) is Compare for one in node.tick(FETCH_TIMEOUT_MS))
    node.receive(BOB, Ahead(((7, 13),)), FETCH_TIMEOUT_MS)
    assert node.tick(FETCH_TIMEOUT_MS + IN_TRANSIT_MS) == [Send(BOB, Fetch(((7, 10),)))]


def test_the_leader_is_asked_for_deleted_entries():
    node = make()
    node.tick(0)
    assert node.receive(ADA, Compacted(7, LEADER), 0) == []  # not requested
    node.receive(ADA, Relay((run(500),)), 0)
    assert node.receive(ADA, Compacted(7, LEADER), 0) == []
    assert node.tick(0) == [Send(ADA, Fetch(((7, 10),)))]
    assert node.receive(BOB, Compacted(7, LEADER), 1) == []
    assert node.receive(ADA, Compacted(7, b""), 1) == []  # it does not know the leader either
    assert node.receive(ADA, Compacted(7, LEADER), 1) == [CatchUp(7, LEADER)]
    assert all(type(one.message) is Compare for one in node.tick(CATCH_UP_TIMEOUT_MS))
    node.indexes[7] = 500  # a snapshot was installed
    node.tick(1 + CATCH_UP_TIMEOUT_MS)
    assert node.statistics().gaps == 0
    assert node.receive(ADA, Relay((run(501),)), 2)[0] == Deliver(run(501))


def test_the_response_of_a_distant_node_is_awaited():
    node = make()
    node.fan_out.set_round_trips({ADA: 300})
    node.tick(0)
    node.receive(ADA, Relay((run(500),)), 0)
    assert node.tick(0) == [Send(ADA, Fetch(((7, 10),)))]
    node.tick(300)
    assert node.receive(ADA, Compacted(7, LEADER), 300) == [CatchUp(7, LEADER)]


def test_only_raft_writes_the_log_of_a_voter():
    voter = make(VOTER)
    assert voter.receive(ADA, Relay((run(11),)), 0) == voter.receive(ADA, Ahead(((7, 12),)), 0) == []
    assert voter.indexes[7] == 10 and voter.statistics().gaps == 0 and voter.tick(0) == []
    node = make()
    node.receive(ADA, Ahead(((7, 12),)), 0)
    node.voters = (LEADER, ME)  # it votes now
    assert node.tick(IN_TRANSIT_MS) == [] and node.statistics().gaps == 0


def test_large_entries_are_divided_into_messages():
    voter = make(VOTER)
    large = [Run(7, index, 3, [bytes(RELAY_BYTES // 2)]) for index in range(11, 16)]
    sent = voter.committed(large)
    relay = sent[0].to
    assert [len(one.message.runs) for one in sent if one.to == relay] == [2, 2, 1]


def test_unknown_partitions_are_ignored():
    node = make()
    assert node.receive(ADA, Relay((run(1, partition=9),)), 0) == []
    assert node.receive(ADA, Ahead(((9, 5),)), 0) == [] and node.statistics().gaps == 0


def test_a_node_alone_compares_with_nobody():
    assert make(nodes={ME: ""}).tick(0) == []


@pytest.mark.parametrize(
    "message",
    [Relay((run(11, 2),)), Compare(((7, 1),)), Ahead(((7, 1),)), Fetch(((7, 1),)), Compacted(7, LEADER)],
)
def test_messages_are_decoded_as_they_were_encoded(message):
    assert decode_messages(encode(DecodedFrame(0, None, [message]))).messages == [message]


@pytest.mark.parametrize(
    "data", [[20, [[7, 0, 1, [b""]]]], [20, [[7, 1, 1, []]]], [21, [[1 << 16, 1]]], [25], [23, [[1, -1]]]]
)
def test_bad_messages_are_rejected(data):
    with pytest.raises(msgspec.DecodeError):
        decode_messages(encode([0, None, [data]]))
