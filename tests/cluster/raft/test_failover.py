"""After the loss of a leader, the first election succeeds, and begins without a random timeout."""

import pytest

from tests.cluster.raft.manual_network import SETTINGS, ManualNetwork
from tests.cluster.raft.replica_fixture import node


@pytest.fixture
def network():
    network = ManualNetwork(1, 2, 3)
    network.elect(1)
    network.tick(2)
    return network


def lose_leader(network, *numbers):
    network.isolate(1)
    for number in numbers:
        network.core(number).node_silent(node(1), is_lost=True)


def new_terms(network):
    return [network.core(number).term for number in (2, 3) if network.core(number).is_leader]


def test_a_voter_campaigns_at_the_first_tick(network):
    lose_leader(network, 2, 3)
    network.tick()
    assert new_terms(network) == [2]


@pytest.mark.parametrize("complete", [2, 3])
def test_the_voter_with_the_longer_log_wins_in_its_turn(network, complete):
    network.cut(1, 5 - complete)
    network.propose(1, b"x")
    lose_leader(network, 2, 3)
    network.tick(SETTINGS.election_ticks // 2)
    assert network.core(complete).is_leader


def test_voters_that_campaign_at_once_do_not_split_the_votes(network):
    lose_leader(network, 2, 3)
    for number in (2, 3):
        network.core(number).campaign()
        network.replicas[number].drive()
    network.settle()
    assert new_terms(network) == [2]


def test_one_broken_link_deposes_no_leader(network):
    network.cut(1, 2)
    network.core(2).node_silent(node(1), is_lost=True)
    network.tick(3 * SETTINGS.election_ticks)
    assert network.core(1).is_leader and network.core(1).term == 1
