"""The layout: balanced voters and leaders, zones, weights, and few moves when members change."""

from collections import Counter
from fractions import Fraction
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.members.layout import LayoutMember, layout_of, voters_count
from cluster.partition.keys import META_PARTITION

PARTITIONS = 256
SEEDS = range(5)


def members(count, seed=0, zones=0, weights=(100,)):
    rng = Random(seed)
    return {
        rng.randbytes(16): LayoutMember(f"z{i % zones}" if zones else "", weights[i % len(weights)], i)
        for i in range(count)
    }


def groups(layout):
    return {partition: layout.of(partition) for partition in range(PARTITIONS)}


def votes(layout):
    return Counter(node for placed in groups(layout).values() for node in placed.voters)


def leads(layout):
    return Counter(placed.voters[0] for placed in groups(layout).values())


def moved(old, new):
    """Return the share of all votes that nodes lose."""
    before, after = groups(old), groups(new)
    lost = sum(len(set(before[p].voters) - set(after[p].voters)) for p in before)
    return Fraction(lost, sum(len(placed.voters) for placed in before.values()))


@pytest.mark.parametrize(
    ("factor", "count", "voters"),
    [
        *((3, 1, 1), (3, 2, 1), (3, 3, 3), (3, 4, 3), (3, 7, 3)),
        *((1, 1, 1), (1, 5, 1), (5, 2, 1), (5, 3, 3), (5, 4, 3), (5, 5, 5), (5, 7, 5), (7, 6, 5), (7, 7, 7)),
    ],
)
def test_the_number_of_voters_is_the_largest_possible_odd_one(factor, count, voters):
    assert voters_count(factor, count) == voters
    layout = layout_of(1, members(count), factor, 16)
    assert {len(layout.of(partition).voters) for partition in range(16)} == {voters}
    assert len(layout.of(META_PARTITION).voters) == voters_count(5, count)


@given(
    st.dictionaries(
        st.binary(min_size=16, max_size=16),
        st.builds(
            LayoutMember, st.sampled_from(["", "a", "b", "c"]), st.integers(1, 10_000), st.integers(0, 9)
        ),
        min_size=1,
        max_size=9,
    ),
    st.sampled_from([1, 3, 5, 7]),
)
@settings(max_examples=60, deadline=None)
def test_every_partition_has_valid_members(placed, factor):
    """All members are in each group once, with as many zones as possible, whatever the order of members."""
    layout = layout_of(7, placed, factor, 12)
    assert layout == layout_of(7, dict(reversed(list(placed.items()))), factor, 12)
    sizes = Counter(member.zone for member in placed.values() if not member.is_edge)
    for partition, placement in layout.groups.items():
        assert sorted(placement.members) == sorted(placed) == list(layout.members)
        assert not any(placed[node].is_edge for node in placement.voters)
        zones = Counter(placed[node].zone for node in placement.voters)
        assert len(zones) == min(len(sizes), len(placement.voters)), f"partition {partition}"
        for zone in zones:
            others = [other for other in sizes if zones[other] < min(sizes[other], zones[zone] - 1)]
            assert not others, f"partition {partition}: {zones} of {sizes}"


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("factor", [1, 3, 5])
@pytest.mark.parametrize("count", [3, 4, 5, 6, 7])
def test_equal_nodes_have_equal_shares(count, factor, seed):
    layout = layout_of(1, members(count, seed), factor, PARTITIONS)
    share = Fraction(PARTITIONS * voters_count(factor, count), count)
    lead = Fraction(PARTITIONS, count)
    assert all(abs(votes(layout)[node] - share) <= share * Fraction(1, 10) for node in layout.members)
    assert all(abs(leads(layout)[node] - lead) <= lead * Fraction(1, 10) for node in layout.members)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(("factor", "zones"), [(3, 0), (3, 3), (5, 0)])
@pytest.mark.parametrize("count", [4, 6, 7])
def test_a_change_of_members_moves_little_more_than_one_share(count, factor, zones, seed):
    with_all = members(count, seed, zones)
    nodes = list(with_all)
    if zones and count % zones != 1:  # otherwise the share of a zone changes for all of its nodes at once
        return
    without = {node: placed for node, placed in with_all.items() if node != nodes[-1]}
    old, new = (layout_of(1, some, factor, PARTITIONS) for some in (without, with_all))
    if voters_count(factor, count) == voters_count(factor, count - 1):
        limit = Fraction(3, 2 * count)
        assert moved(old, new) <= limit
        assert moved(new, old) <= limit
    assert set(new.of(3).members) - set(old.of(3).members) == {nodes[-1]}


def test_votes_follow_weights():
    some = members(5, weights=(100, 100, 100, 100, 50))
    layout, light = layout_of(1, some, 3, PARTITIONS), list(some)[4]
    share = Fraction(PARTITIONS * 3 * 50, 450)
    assert abs(votes(layout)[light] - share) <= share / 10
    some = members(5, weights=(5000, 100, 100, 100, 100))
    layout, heavy = layout_of(1, some, 3, PARTITIONS), next(iter(some))
    assert votes(layout)[heavy] >= PARTITIONS * 92 // 100
    rest = Fraction(PARTITIONS * 2, 4)
    assert all(abs(votes(layout)[node] - rest) <= rest / 10 for node in some if node != heavy)


def test_a_single_node_of_a_zone_votes_everywhere_if_zones_are_few():
    some = members(6, zones=2)
    some = {node: placed for node, placed in some.items() if placed.zone == "z0"} | dict(
        [next((node, placed) for node, placed in some.items() if placed.zone == "z1")]
    )
    layout = layout_of(1, some, 3, PARTITIONS)
    alone = next(node for node, placed in some.items() if placed.zone == "z1")
    assert votes(layout)[alone] == PARTITIONS
    share = Fraction(PARTITIONS * 2, 3)
    assert all(abs(votes(layout)[node] - share) <= share / 10 for node in some if node != alone)


def test_of_two_nodes_the_older_one_votes_everywhere():
    elder, younger = b"z" * 16, b"a" * 16
    layout = layout_of(1, {elder: LayoutMember("", 100, 5), younger: LayoutMember("", 100, 6)}, 3, 4)
    assert set(layout.groups.values()) == {((elder,), (younger,))}


def test_a_cluster_without_members_has_an_empty_layout():
    assert layout_of(0, {}, 3, 4).groups == {}
