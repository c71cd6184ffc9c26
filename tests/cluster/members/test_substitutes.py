"""Substitutes for lost nodes: when they are needed, which nodes they are, and when they are released."""

import msgspec
import pytest

from cluster.members import meta_rows
from cluster.members.layout_commands import ApplyLayout
from cluster.members.layout_rows import RESTORED
from cluster.members.meta import Revoke
from cluster.members.substitutes import Absences, are_replaced, with_substitutes
from tests.cluster.members.test_layout_commands import (  # noqa: F401
    ADA,
    BOB,
    CAM,
    DAN,
    EVE,
    NODES,
    PARTITIONS,
    apply,
    computed,
    group,
    join,
    owners,
    restore,
    valid,
)

STEP_S = 2.0


# --- when --------------------------------------------------------------------------------------------
def test_a_node_is_lost_after_it_was_unreachable_for_a_while():
    absences = Absences(STEP_S)
    for now in range(0, 60, 2):
        absences.observe([ADA], 1000.0 + now)
    assert not absences.lost(60)
    absences.observe([ADA, BOB], 1060.0)
    assert absences.lost(60) == {ADA}
    absences.observe([BOB], 1062.0)
    assert not absences.lost(60)


def test_a_suspended_process_does_not_count_the_time():
    absences = Absences(STEP_S)
    absences.observe([ADA], 1000.0)
    absences.observe([ADA], 5000.0)
    assert not absences.lost(60)


# --- which -------------------------------------------------------------------------------------------
@pytest.fixture
def five(group):  # noqa: F811
    """A cluster of five with an applied layout."""
    join(group, EVE)
    apply(group)
    return group


def replace(group, lost, possible=(ADA, BOB, CAM, DAN, EVE)):  # noqa: F811
    """Apply the layout with substitutes for the lost nodes, and return the substitutes of each partition."""
    layout = with_substitutes(valid(group), lost, possible)
    assert group.do(ApplyLayout(meta_rows.layout_version(group.rows), layout)) == "ok"
    return [set(layout.substitutes_of(partition)) for partition in range(PARTITIONS)]


def test_each_partition_of_a_lost_node_gets_one_substitute_and_nothing_else_changes(five):
    before = owners(valid(five))
    found = replace(five, {BOB})
    assert valid(five).cause == RESTORED and owners(valid(five)) == before
    assert [len(one) for one in found] == [BOB in stored for stored in before]
    assert all(not one & (stored | {BOB}) for one, stored in zip(found, before, strict=True))
    loads = [sum(node in one for one in found) for node in (ADA, CAM, DAN, EVE)]
    assert max(loads) - min(loads) <= 4


def test_a_second_loss_changes_no_substitute_that_is_still_there(five):
    first = replace(five, {BOB})
    second = replace(five, {BOB, CAM})
    assert all(one - {CAM} <= two for one, two in zip(first, second, strict=True))
    assert all(
        len(two) == len({BOB, CAM} & stored)
        for two, stored in zip(second, owners(valid(five)), strict=True)
        if len(stored | two) < 5
    )


def test_substitutes_are_released_when_the_node_is_back(five):
    replace(five, {BOB})
    assert not any(replace(five, set()))
    assert (valid(five).lost, valid(five).substitutes) == (b"", ())


def test_nodes_without_space_are_no_substitutes(five):
    found = replace(five, {BOB}, possible=[ADA, CAM])
    assert set().union(*found) <= {ADA, CAM}


def test_it_is_known_whether_all_copies_are_replaced(five):
    assert are_replaced(valid(five), set()) and not are_replaced(valid(five), {BOB})
    replace(five, {BOB}, possible=[ADA])
    assert not are_replaced(valid(five), {BOB})
    replace(five, {BOB})
    assert are_replaced(valid(five), {BOB}) and not are_replaced(valid(five), {BOB, CAM})


def test_leaving_and_edge_nodes_are_no_substitutes(five):
    layout = valid(five)
    for change in ({"leaving": "drain"}, {"is_edge": True}):
        roles = [msgspec.structs.replace(role, **change) for role in layout.roles if role.node == EVE]
        changed = msgspec.structs.replace(layout, roles=(*layout.roles[:-1], *roles))
        found = with_substitutes(changed, {BOB}, NODES)
        assert not any(EVE in found.substitutes_of(partition) for partition in range(PARTITIONS))


def test_an_admin_can_apply_a_layout_meanwhile(five):
    before = replace(five, {BOB})
    assert five.do(computed(five)) == "ok"
    layout = valid(five)
    assert [set(layout.substitutes_of(partition)) for partition in range(PARTITIONS)] == before
    assert layout.named(layout.lost) == (BOB,)


def test_substitutes_take_over_when_the_lost_node_is_revoked(five):
    before, substitutes = owners(valid(five)), replace(five, {BOB})
    assert five.do(Revoke(BOB)) == "ok"
    restore(five)
    after = owners(valid(five))
    stayed = sum((old - {BOB}) | new == now for old, new, now in zip(before, substitutes, after, strict=True))
    assert stayed >= PARTITIONS * 8 // 10


def test_a_layout_with_wrong_substitutes_is_refused(five):
    replace(five, {BOB})
    layout = valid(five)
    for change in (
        {"substitutes": layout.substitutes[1:]},
        {"substitutes": layout.owners},
        {"lost": b"\x09"},
    ):
        wrong = msgspec.structs.replace(layout, **change)
        assert five.do(ApplyLayout(meta_rows.layout_version(five.rows), wrong)) == "invalid_field"
