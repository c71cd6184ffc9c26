"""Rare chores, the beat and late event loops, with their times checked in virtual time."""

import pytest

from cluster.replication.leader_tasks import UNTRIMMED_MAX
from cluster.simulation.network import Weather
from cluster.simulation.scheduler import MS, SECOND
from tests.cluster.simulation.busy_cluster import BusyCluster

FAILOVER_S = 1.5
SEEDS = (1, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(2, 6)))


def kill(node):
    node.world.kill(node)


def freeze(node):
    node.stalled_until = node.scheduler.now + 3 * SECOND


def block_loop(node):
    node.block_loop(3 * SECOND)


@pytest.mark.slow
def test_messages_that_a_killed_leader_has_not_trimmed_take_effect_once():
    cluster, count = BusyCluster(), UNTRIMMED_MAX - 1
    leader = cluster.leader(0)
    for number in range(count):
        cluster.pay(leader, 0, 1 + number % 7)
    cluster.seconds_until(lambda: all(cluster.paid(node) == count for node in cluster.nodes))
    cluster.run(1)
    assert [node.partition(0).head.outbox_rows for node in cluster.nodes] == [count] * 3
    kill(leader)
    cluster.settle()
    assert [cluster.paid(node) for node in cluster.nodes] == [count] * 3


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("clients", [0, 48])
@pytest.mark.parametrize("fail", [kill, freeze, block_loop])
def test_a_leader_is_replaced_in_time(fail, clients, seed):
    cluster = BusyCluster(seed)
    leader = cluster.leader()
    cluster.start_clients(clients, cluster.others(leader))
    cluster.run(0.3 + seed / 20)
    assert [node.beat.is_on() for node in cluster.nodes] == [clients > 0] * 3
    cluster.world.is_ending = False  # or a killed node would be started again
    fail(leader)
    assert cluster.seconds_until(lambda: cluster.is_replaced(leader)) <= FAILOVER_S
    cluster.world.heal()
    cluster.run(0.2)
    cluster.settle()
    assert not cluster.failures and [cluster.paid(node) for node in cluster.nodes] == [cluster.likes] * 3


@pytest.mark.slow
def test_one_client_never_starts_the_beat():
    cluster = BusyCluster()
    cluster.start_clients(1)
    cluster.run(3)
    assert cluster.likes > 50 and cluster.world.history.beats == 0


@pytest.mark.slow
def test_the_beat_ends_with_the_load():
    cluster = BusyCluster()
    cluster.start_clients(48)
    cluster.run(0.5)
    cluster.settle()
    beats = cluster.world.history.beats
    cluster.start_clients(1)
    cluster.run(1)
    assert cluster.world.history.beats == beats > 0


@pytest.mark.slow
@pytest.mark.parametrize("clients", [0, 2])
def test_a_follower_with_a_blocked_loop_starts_no_pre_vote(clients):
    cluster = BusyCluster(partitions=2)
    leader = cluster.leader()
    follower = cluster.others(leader)[0]
    cluster.start_clients(clients, [leader])
    cluster.run(0.2)
    timeouts = follower.replicator.counts.election_timeouts
    block_loop(follower)
    cluster.run(5)
    assert follower.replicator.counts.election_timeouts == timeouts


def test_a_leader_waits_for_slow_followers_whose_nodes_send_something():
    cluster = BusyCluster()
    elections = cluster.count("elections_won")
    for delay_ms in (300, 600, 900):  # slowly enough that no node seems silent
        cluster.world.network.weather = Weather((delay_ms * MS, delay_ms * MS), stragglers=0)
        cluster.run(1)
    leader = cluster.leader(0)
    cluster.pay(leader, 0, 1)
    cluster.seconds_until(lambda: cluster.paid(leader) == 1)
    assert cluster.count("elections_won") == elections


def test_one_false_alarm_causes_no_further_ones():
    """The response of a slow voter to the pre-vote arrives when the group is quiet again."""
    cluster = BusyCluster()
    leader = cluster.leader()
    alarmed, slow = cluster.others(leader)
    send = slow.service.send_frame
    slow.service.send_frame = lambda *frame: slow.after(300 * MS, send, *frame)
    alarmed.link_broke(leader.id)
    cluster.run(3)
    timeouts = cluster.count("election_timeouts")
    cluster.run(20)
    assert cluster.count("election_timeouts") == timeouts


def test_a_leader_that_receives_nothing_steps_down_after_two_quorum_checks():
    cluster = BusyCluster()
    leader = cluster.leader(0)
    cluster.world.network.cuts = {(other.number, leader.number) for other in cluster.others(leader)}
    cluster.pay(leader, 0, 1)
    assert cluster.seconds_until(lambda: not leader.service.leads(0)) <= 2


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_a_busy_leader_that_pauses_for_less_than_a_second_stays(seed):
    cluster = BusyCluster(seed)
    cluster.start_clients(12)
    cluster.run(0.2)
    timeouts = cluster.count("election_timeouts")
    cluster.leader().block_loop(900 * MS)
    cluster.run(2)
    assert cluster.count("election_timeouts") == timeouts
