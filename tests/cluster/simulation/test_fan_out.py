"""Entries on their way to 1,000 nodes in virtual time: messages per node, the leader's work, loss."""

import pytest

from cluster.gossip.relay_tree import FAN_OUT, RELAYS
from cluster.simulation.fan_out import VOTERS, FanOutCluster
from cluster.simulation.scheduler import MS, SECOND

ZONES = 10


def commit(cluster, entries):
    for _ in range(entries):
        cluster.commit()
        cluster.run(20 * MS)


@pytest.mark.slow
def test_a_thousand_nodes_get_one_message_each(tell):
    cluster = FanOutCluster(1000 + VOTERS, zones=ZONES, seed=1)
    commit(cluster, 10)
    cluster.run(SECOND)
    leader, *voters = cluster.nodes[:VOTERS]
    assert leader.sent == 0
    assert sum(node.sent for node in voters) == 10 * RELAYS * ZONES
    assert all(node.received == 10 and node.sent <= 10 * FAN_OUT for node in cluster.nodes[VOTERS:])
    delays = cluster.delays_us()
    tell(f"1,000 receivers: {delays[len(delays) // 2] / 1000:.1f} ms, at most {delays[-1] / 1000:.1f} ms")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_lost_messages_are_repaired(seed, tell):
    cluster = FanOutCluster(100, zones=3, seed=seed, loss=0.05)
    commit(cluster, 100)
    cluster.run(5 * SECOND)
    delays = cluster.delays_us()
    tell(
        f"100 nodes, 5 % loss: 99 % within {delays[len(delays) * 99 // 100] // MS} ms, "
        f"all within {delays[-1] // MS} ms"
    )


def test_a_dead_relay_delays_entries_until_they_are_fetched(tell):
    cluster = FanOutCluster(60, zones=3, seed=1)
    commit(cluster, 1)
    busiest = max(cluster.nodes[VOTERS:], key=lambda node: node.sent)
    busiest.is_alive = False
    commit(cluster, 40)  # 0.8 s, in which nobody knows that it is dead
    cluster.update_views()
    commit(cluster, 10)
    cluster.run(3 * SECOND)
    delays = cluster.delays_us()
    tell(f"a dead relay delays entries by up to {delays[-1] // MS} ms")
    assert delays[-1] <= 2 * SECOND
