"""Membership by gossip in virtual time: how soon all nodes know of a failure, the traffic, and false alarms.

`test_a_thousand_nodes` is a long proof. Its figures are in the summary of the tests.
"""

import pytest

from cluster.gossip.messages import State
from cluster.simulation.gossip import GossipCluster
from cluster.simulation.scheduler import MS, SECOND
from tests.proof_scale import IS_SMALL

ALIVE, UNREACHABLE = State.ALIVE, State.UNREACHABLE
BYTES_PER_SECOND_MAX = 100_000  # that a node sends, in a cluster of any size


def rates(cluster, duration_us):
    """Return the bytes per second that each node sends."""
    before = [node.sent_bytes for node in cluster.nodes]
    cluster.run(duration_us)
    return [(node.sent_bytes - sent) * SECOND // duration_us
            for node, sent in zip(cluster.nodes, before, strict=True)]  # fmt: skip


def disturb(cluster):
    """Make every tenth node slow, and pause some others for a moment."""
    count = len(cluster.nodes)
    for node in cluster.nodes[::10]:
        node.response_us = (1 * MS, 300 * MS)
    for _ in range(max(1, count // 50)):
        cluster.pause(cluster.scheduler.between(0, count - 1), cluster.scheduler.between(50, 400) * MS)


@pytest.mark.parametrize("loss", [0.0, pytest.param(0.05, marks=pytest.mark.slow)])
def test_six_nodes_know_of_a_failure_within_a_second(loss, tell):
    delays = []
    for seed in range(30):
        cluster = GossipCluster(6, seed=seed, loss=loss)
        cluster.run(3 * SECOND + cluster.scheduler.between(0, 300) * MS)
        cluster.kill(seed % 6)
        delays.append(cluster.run_until_known(UNREACHABLE, [seed % 6], 5 * SECOND) // MS)
        assert not cluster.wrong
    tell(f"6 nodes, {loss:.0%} loss: {sorted(delays)[len(delays) // 2]} ms, at most {max(delays)} ms")
    assert max(delays) <= 1000


@pytest.mark.slow
def test_slow_nodes_cause_no_false_alarms(tell):
    cluster = GossipCluster(12, seed=1, loss=0.05)
    for _ in range(60):
        disturb(cluster)
        cluster.run(SECOND)
    assert not cluster.wrong
    refuted = sum(node.membership.refuted for node in cluster.nodes)
    tell(f"12 nodes, 5 % loss, slow and paused ones: {refuted} suspicions in 60 s, all refuted")


def test_a_restarted_node_and_both_sides_of_a_partition_return():
    cluster = GossipCluster(9, seed=1)
    cluster.run(2 * SECOND)
    cluster.kill(0)
    assert cluster.run_until_known(UNREACHABLE, [0], 5 * SECOND)
    cluster.restart(0)
    assert cluster.run_until_known(ALIVE, [0], 5 * SECOND)
    cluster.separate(range(4))
    cluster.run(8 * SECOND)
    for node in cluster.nodes:
        assert node.membership.statistics().unreachable == (5 if node.number < 4 else 4)
    cluster.separate(())
    assert cluster.run_until_known(ALIVE, range(9), 15 * SECOND)
    assert not cluster.wrong


def test_a_lost_zone_is_noticed():
    cluster = GossipCluster(12, seed=3)
    cluster.run(2 * SECOND)
    zone = range(0, 12, 3)
    for number in zone:
        cluster.kill(number)
    assert cluster.run_until_known(UNREACHABLE, zone, 5 * SECOND)
    assert not cluster.wrong


@pytest.mark.proof
def test_many_nodes(tell):
    sent = {}
    many = 200 if IS_SMALL else 1000
    for count in (64, many):
        cluster = GossipCluster(count, seed=1, loss=0.05)
        cluster.run(2 * SECOND)
        disturb(cluster)
        sent[count] = rates(cluster, 2 * SECOND)
    cluster.kill(7)
    known = cluster.run_until_known(UNREACHABLE, [7], 10 * SECOND)
    average = {count: sum(rate) // count // 1000 for count, rate in sent.items()}
    tell(
        f"{many:,} nodes, 5 % loss: failure known everywhere after {known // MS} ms; each sends "
        f"{average[many]} KB/s, at most {max(sent[many]) // 1000} KB/s ({average[64]} KB/s with 64 nodes)"
    )
    assert not cluster.wrong
    assert max(sent[many]) <= BYTES_PER_SECOND_MAX
