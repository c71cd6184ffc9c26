"""Assignments of partitions to nodes: exact shares, zones, weights, and minimal moves when nodes change."""

from collections import Counter
from fractions import Fraction
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.members.assignment import Place, assign, choose_leaders

PARTITIONS = range(256)
SEEDS = range(3)
PLACES = st.dictionaries(
    st.binary(min_size=16, max_size=16),
    st.builds(Place, st.sampled_from(["", "a", "b", "c"]), st.integers(1, 10_000)),
    min_size=1,
    max_size=9,
)


def places(count, seed=0, zones=1, weights=(100,)):
    rng = Random(seed)
    return {rng.randbytes(16): Place(f"z{i % zones}", weights[i % len(weights)]) for i in range(count)}


def loads(assigned):
    return Counter(node for nodes in assigned.values() for node in nodes)


def moved(old, new):
    """Return the share of all copies that nodes receive."""
    copies = sum(len(nodes) for nodes in new.values())
    return Fraction(sum(len(set(new[p]) - set(old[p])) for p in new), copies)


def check(assigned, nodes, copies):
    """Each partition has the right number of different nodes, as evenly spread over the zones as possible."""
    sizes = Counter(place.zone for place in nodes.values())
    for partition, chosen in assigned.items():
        assert len(set(chosen)) == len(chosen) == min(copies, len(nodes))
        zones = Counter(nodes[node].zone for node in chosen)
        for zone in zones:
            emptier = [other for other in sizes if zones[other] < min(sizes[other], zones[zone] - 1)]
            assert not emptier, f"partition {partition}: {zones} of {sizes}"


@pytest.mark.slow
@given(PLACES, PLACES, st.integers(1, 7))
@settings(max_examples=80, deadline=None)
def test_every_assignment_is_valid_whatever_came_before(before, nodes, copies):
    partitions = range(5, 17)
    old = assign(partitions, copies, before, {})
    check(old, before, copies)
    new = assign(partitions, copies, before | nodes, old)
    check(new, before | nodes, copies)
    assert assign(partitions, copies, dict(reversed(list((before | nodes).items()))), old) == new
    check(assign(partitions, copies, nodes, new), nodes, copies)


@given(PLACES, st.integers(1, 5))
@settings(max_examples=50, deadline=None)
def test_nothing_moves_if_nothing_changes(nodes, copies):
    assigned = assign(range(40), copies, nodes, {})
    assert assign(range(40), copies, nodes, assigned) == assigned


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("count", range(3, 13))
def test_a_new_node_gets_its_share_and_nothing_else_moves(count, seed):
    with_all = places(count + 1, seed)
    newcomer = list(with_all)[-1]
    old = assign(PARTITIONS, 3, {node: with_all[node] for node in with_all if node != newcomer}, {})
    new = assign(PARTITIONS, 3, with_all, old)
    assert moved(old, new) <= Fraction(115, 100 * (count + 1))
    assert max(loads(new).values()) - min(loads(new).values()) <= 1
    received = {node for p in PARTITIONS for node in set(new[p]) - set(old[p])}
    assert received == {newcomer}


@pytest.mark.parametrize("zones", [1, 3])
@pytest.mark.parametrize("seed", SEEDS)
def test_a_lost_node_is_replaced_and_little_else_moves(seed, zones):
    nodes = places(9, seed, zones)
    lost = list(nodes)[4]
    old = assign(PARTITIONS, 3, nodes, {})
    new = assign(PARTITIONS, 3, {node: nodes[node] for node in nodes if node != lost}, old)
    assert moved(old, new) <= Fraction(115, 100 * 9)


def test_shares_follow_weights_and_a_changed_weight_moves_only_the_difference():
    nodes = places(6, weights=(100, 100, 200))
    assigned = assign(PARTITIONS, 3, nodes, {})
    for node, place in nodes.items():
        assert abs(loads(assigned)[node] - Fraction(256 * 3 * place.weight, 800)) < 1
    light = next(node for node in nodes if nodes[node].weight == 100)
    heavier = assign(PARTITIONS, 3, nodes | {light: Place("z0", 200)}, assigned)
    difference = Fraction(200, 900) - Fraction(100, 800)
    assert abs(moved(assigned, heavier) - difference) < Fraction(1, 100)


def test_a_node_heavier_than_all_others_has_each_partition_once():
    nodes = places(5, weights=(9000, 1, 1, 1, 1))
    assigned = loads(assign(PARTITIONS, 3, nodes, {}))
    assert [assigned[node] for node in nodes] == [256, 128, 128, 128, 128]


@given(PLACES, st.sampled_from([1, 3]))
@settings(max_examples=50, deadline=None)
def test_every_leader_is_a_voter(nodes, copies):
    voters = assign(range(30), copies, nodes, {})
    led = choose_leaders(voters, nodes, {})
    assert {p: sorted(found) for p, found in led.items()} == {p: sorted(found) for p, found in voters.items()}
    assert choose_leaders(voters, nodes, led) == led


def test_leaders_are_spread_evenly_and_stay_where_they_are():
    nodes = places(7)
    voters = assign(PARTITIONS, 3, nodes, {})
    led = choose_leaders(voters, nodes, {})
    leads = Counter(found[0] for found in led.values())
    assert max(leads.values()) - min(leads.values()) <= 1
    fewer = {node: nodes[node] for node in list(nodes)[1:]}
    after = choose_leaders(assign(PARTITIONS, 3, fewer, voters), fewer, led)
    stayed = sum(after[p][0] == led[p][0] for p in PARTITIONS)
    assert stayed >= 256 * 8 // 10  # of six sevenths that can stay
