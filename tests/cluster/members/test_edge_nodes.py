"""Edge nodes in the meta group and in layouts: they learn everything, but never vote or own blobs."""

import pytest

from cluster.members import layout_rows, meta_rows
from cluster.members.force_new_cluster import make_sole_member
from cluster.members.layout_commands import ApplyLayout, StageRole
from cluster.members.layout_plan import ReceivingRate, describe_pending, make_plan
from cluster.members.layout_rows import REMOVE, StagedRole
from cluster.members.meta import EDGE_LEVEL, Admit, Boot, FoundCluster, Invite, RaiseLevel, Revoke
from cluster.members.next_layout import NoNodeStays, next_layout, restored_layout
from cluster.members.rebalance import RebalancePlanner
from cluster.members.substitutes import with_substitutes
from cluster.partition.keys import META_PARTITION
from tests.cluster.meta_fixture import Group

ADA, BOB, CAM, DAN, EVE = NODES = [letter * 16 for letter in (b"a", b"b", b"c", b"d", b"e")]
PARTITIONS = 64


def admit(group, node, **more):
    assert group.do(Invite(node, b"h" * 32, group.now + 1000)) == "ok"
    return group.do(Admit(node, b"h" * 32, node, f"{chr(node[0])}:1", "", **more))


def founded(level):
    group = Group()
    assert group.do(Boot(ADA, 1)) == "ok"
    assert group.do(FoundCluster(b"C" * 16, b"certificate", b"sealed", ADA, "a:1", "")) == "ok"
    if level > 1:
        assert group.do(RaiseLevel(level)) == "ok"
    return group


@pytest.fixture
def group():
    """A cluster of Ada, Bob and Cam with the edge node Eve."""
    group = founded(EDGE_LEVEL)
    assert [admit(group, node) for node in (BOB, CAM)] == ["ok"] * 2
    assert admit(group, EVE, is_edge=True) == "ok"
    return group


def computed(group):
    state = meta_rows.layout_state(group.rows)
    return next_layout(state, layout_rows.staged(group.rows), PARTITIONS)


def apply(group):
    layout = computed(group)
    assert group.do(ApplyLayout(meta_rows.layout_version(group.rows), layout)) == "ok"
    return layout


def test_edge_nodes_need_a_feature_level_and_change_no_other_rows():
    old, new = founded(EDGE_LEVEL - 1), founded(EDGE_LEVEL - 1)
    assert admit(old, EVE, is_edge=True) == "level_too_low"
    assert not meta_rows.members(old.rows).keys() - {ADA}
    assert new.do(Invite(EVE, b"h" * 32, new.now + 1000)) == "ok"
    new.now += 1
    assert old.digest() == new.digest()


def test_a_node_stays_what_it_was_admitted_as(group):
    assert meta_rows.edges(group.rows) == {EVE}
    repeated = Admit(EVE, b"h" * 32, EVE, "e:2", "")
    assert group.do(repeated) == "conflict"
    assert group.do(Admit(EVE, b"h" * 32, EVE, "e:2", "", is_edge=True)) == "ok"
    assert group.do(Admit(BOB, b"h" * 32, BOB, "b:2", "", is_edge=True)) == "conflict"
    assert group.do(Boot(EVE, 1, address="e:3", zone="north", weight=900)) == "ok"
    assert meta_rows.edges(group.rows) == {EVE}


def test_no_layout_chooses_an_edge_node(group):
    automatic = meta_rows.layout(group.rows, PARTITIONS)
    assert all(placed.learners == (EVE,) for placed in automatic.groups.values())
    layout = apply(group)
    chosen = {node for found in (*layout.owners, *layout.voters) for node in layout.named(found)}
    assert chosen == {ADA, BOB, CAM}
    assert not describe_pending(meta_rows.layout_state(group.rows), ())
    assert admit(group, DAN, is_edge=True) == "ok"
    assert not describe_pending(meta_rows.layout_state(group.rows), ())
    present = meta_rows.layout(group.rows, PARTITIONS)
    assert all({DAN, EVE} <= set(placed.learners) for placed in present.groups.values())

    assert group.do(StageRole(BOB, StagedRole(leaving=REMOVE, successor=EVE))) == "invalid_field"
    assert group.do(Revoke(BOB)) == "ok"
    restored = restored_layout(meta_rows.layout_state(group.rows))
    assert {node for found in restored.owners for node in restored.named(found)} == {ADA, CAM}


def test_an_edge_node_does_not_replace_a_lost_one(group):
    layout = with_substitutes(apply(group), {BOB}, {ADA, CAM, EVE})
    assert not layout.substitutes


def test_a_plan_says_why_an_edge_node_stores_nothing(group):
    layout = computed(group)
    storing = dict.fromkeys(range(PARTITIONS), (ADA, BOB, CAM))
    rate = ReceivingRate(1, "given")
    plan = make_plan(storing, storing, layout, [1] * PARTITIONS, dict.fromkeys(NODES, 100), (), rate)
    (eve,) = [node for node in plan.nodes if node.node_id == EVE.hex()]
    assert "edge node" in eve.why_nothing and not eve.stored_bytes
    assert not plan.moves and any("no share of the photos" in note for note in plan.notes)


def test_with_two_other_nodes_one_votes(group):
    assert group.do(Revoke(CAM)) == "ok"
    placed = meta_rows.layout(group.rows, PARTITIONS).of(0)
    assert (placed.voters, placed.learners) == ((ADA,), (BOB, EVE))


def test_the_last_node_that_stores_data_cannot_leave(group):
    assert [group.do(Revoke(node)) for node in (BOB, CAM, ADA)] == ["ok", "ok", "conflict"]
    assert group.do(StageRole(ADA, StagedRole(leaving=REMOVE))) == "ok"
    with pytest.raises(NoNodeStays):
        computed(group)
    assert group.do(Revoke(EVE)) == "ok" and not meta_rows.edges(group.rows)


def test_an_edge_node_never_leads_in_place_of_others():
    planner = RebalancePlanner(ADA)
    planner.detector.set_members((ADA, EVE), 0)
    planner.set_edges(frozenset({EVE}))
    assert planner.unfit(0) == {EVE} and EVE not in planner.fit(0)


def test_an_edge_node_that_continues_alone_becomes_a_normal_one(group):
    make_sole_member(group.rows, META_PARTITION, EVE, 9, {}, group.now)
    assert meta_rows.members(group.rows).keys() == {EVE} and not meta_rows.edges(group.rows)
    assert meta_rows.layout(group.rows, PARTITIONS).of(0).voters == (EVE,)
