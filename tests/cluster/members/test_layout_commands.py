"""Layouts in the meta group: staged changes, applied layouts, and the replacement of lost nodes."""

import msgspec
import pytest

from cluster.members import layout_rows, meta_rows
from cluster.members.force_new_cluster import make_sole_member
from cluster.members.layout_commands import (
    HISTORY_MAX,
    LAYOUT_LEVEL,
    TIDY_LEVEL,
    ApplyLayout,
    DiscardStaged,
    StageRole,
)
from cluster.members.layout_plan import describe_pending
from cluster.members.layout_rows import DRAIN, REMOVE, RESTORED, StagedRole
from cluster.members.meta import Admit, Boot, FoundCluster, Invite, RaiseLevel, Revoke, SetSetting
from cluster.members.next_layout import NoNodeStays, next_layout, restored_layout
from cluster.partition.keys import META_PARTITION
from cluster.raft.messages import MEMBERS_MAX
from tests.cluster.meta_fixture import Group

ADA, BOB, CAM, DAN, EVE = NODES = [letter * 16 for letter in (b"a", b"b", b"c", b"d", b"e")]
PARTITIONS = 64


def join(group, *nodes):
    for node in nodes:
        assert group.do(Invite(node, b"h" * 32, group.now + 1000)) == "ok"
        assert group.do(Admit(node, b"h" * 32, node, f"{chr(node[0])}:1", "")) == "ok"


@pytest.fixture
def group():
    """A cluster of Ada, Bob, Cam and Dan."""
    group = Group()
    assert group.do(Boot(ADA, 1)) == "ok"
    assert group.do(FoundCluster(b"C" * 16, b"certificate", b"sealed", ADA, "a:1", "")) == "ok"
    join(group, BOB, CAM, DAN)
    assert group.do(RaiseLevel(LAYOUT_LEVEL)) == "ok"
    return group


def computed(group):
    state = meta_rows.layout_state(group.rows)
    return ApplyLayout(state.version, next_layout(state, layout_rows.staged(group.rows), PARTITIONS))


def apply(group, node=None, **change):
    if node:
        assert group.do(StageRole(node, StagedRole(**change))) == "ok"
    assert group.do(computed(group)) == "ok"
    return valid(group)


def valid(group):
    return layout_rows.applied(group.rows)[1]


def owners(layout):
    return [set(layout.named(found)) for found in layout.owners]


def voters(group):
    """The voters of each partition, as the groups follow them."""
    groups = meta_rows.layout(group.rows, PARTITIONS).groups
    return {partition: set(found.voters) for partition, found in groups.items()}


# --- applying ----------------------------------------------------------------------------------------
def test_the_first_layout_copies_nothing_and_hardly_moves_votes(group):
    before = voters(group)
    layout = apply(group)
    after = voters(group)
    assert owners(layout) == [after[partition] for partition in range(PARTITIONS)]
    assert sum(len(after[p] - before[p]) for p in before) <= PARTITIONS * 3 // 10
    assert all(
        set(found.members) == set(NODES[:4]) for found in meta_rows.layout(group.rows, 8).groups.values()
    )


def test_a_layout_is_refused_after_any_change_of_members_settings_or_roles(group):
    for change in (
        StageRole(BOB, StagedRole(weight=50)),
        DiscardStaged(),
        Revoke(DAN),
        SetSetting("replication_factor", "5"),
        Boot(BOB, 1, address="b:1", zone="new"),
    ):
        old = computed(group)
        assert group.do(change) == "ok"
        assert group.do(old) == "conflict"
    old = computed(group)
    assert group.do(old) == "ok"
    digest = group.digest()
    assert group.do(old) == "conflict"
    assert group.digest() == digest


def test_after_the_first_layout_new_nodes_and_settings_wait_for_the_next(group):
    before = apply(group)
    join(group, EVE)
    assert group.do(Boot(BOB, 1, address="b:1", weight=500)) == "ok"
    assert valid(group) == before
    assert all(EVE in found.learners for found in meta_rows.layout(group.rows, PARTITIONS).groups.values())
    after = apply(group)
    assert any(EVE in found for found in owners(after))
    assert next(role for role in after.roles if role.node == BOB).weight == 500


def test_to_undo_a_drain_that_is_not_applied_stages_nothing(group):
    stay = StageRole(CAM, StagedRole(leaving=""))
    assert group.do(stay) == "ok"
    assert layout_rows.staged(group.rows) == {CAM: StagedRole(leaving="")}  # as older nodes do it
    assert group.do(DiscardStaged()) == "ok"
    assert group.do(RaiseLevel(TIDY_LEVEL)) == "ok"
    version = meta_rows.layout_version(group.rows)
    assert group.do(stay) == "ok"
    assert (meta_rows.layout_version(group.rows), layout_rows.staged(group.rows)) == (version, {})
    assert group.do(StageRole(CAM, StagedRole(leaving=DRAIN))) == "ok"
    assert group.do(stay) == "ok"
    assert (meta_rows.layout_version(group.rows), layout_rows.staged(group.rows)) == (version + 2, {})
    apply(group, CAM, leaving=DRAIN)
    assert group.do(stay) == "ok"
    assert layout_rows.staged(group.rows) == {CAM: StagedRole(leaving="")}


def test_staged_values_override_those_of_the_node_until_it_follows_them_again(group):
    apply(group, BOB, zone="north", weight=200)
    assert group.do(Boot(BOB, 1, address="b:1", zone="south", weight=300)) == "ok"
    role = next(role for role in apply(group).roles if role.node == BOB)
    assert (role.zone, role.weight, role.sets_zone, role.sets_weight) == ("north", 200, True, True)
    role = next(role for role in apply(group, BOB, follows=True).roles if role.node == BOB)
    assert (role.zone, role.weight, role.sets_zone, role.sets_weight) == ("south", 300, False, False)


def test_changes_of_the_same_node_add_up(group):
    for change in (
        StagedRole(zone="a"),
        StagedRole(weight=7),
        StagedRole(leaving=DRAIN),
        StagedRole(zone="b"),
    ):
        assert group.do(StageRole(CAM, change)) == "ok"
    assert layout_rows.staged(group.rows) == {CAM: StagedRole("b", 7, DRAIN)}
    assert group.do(StageRole(CAM, StagedRole(follows=True, leaving=""))) == "ok"
    assert layout_rows.staged(group.rows) == {CAM: StagedRole(None, None, "", follows=True)}
    assert group.do(DiscardStaged()) == "ok"
    assert layout_rows.staged(group.rows) == {}
    digest = group.digest()
    assert group.do(DiscardStaged()) == "ok"
    assert group.digest() == digest


def test_a_drained_node_stores_and_decides_nothing_but_stays_a_member(group):
    layout = apply(group, BOB, leaving=DRAIN)
    assert not any(BOB in found for found in owners(layout))
    assert not any(BOB in found for found in voters(group).values())
    assert all(BOB in found.learners for found in meta_rows.layout(group.rows, PARTITIONS).groups.values())
    assert any(BOB in found for found in owners(apply(group, BOB, leaving="")))


def test_a_successor_gets_exactly_the_partitions_of_the_old_node(group):
    before = owners(apply(group))
    join(group, EVE)
    after = owners(apply(group, BOB, leaving=REMOVE, successor=EVE))
    assert after == [{EVE if node == BOB else node for node in found} for found in before]


def test_two_nodes_have_two_copies_and_one_voter():
    group = Group()
    assert group.do(Boot(ADA, 1)) == "ok"
    assert group.do(FoundCluster(b"C" * 16, b"certificate", b"sealed", ADA, "a:1", "")) == "ok"
    join(group, BOB)
    assert group.do(SetSetting("replication_factor", "1")) == "ok"
    assert group.do(RaiseLevel(LAYOUT_LEVEL)) == "ok"
    assert owners(apply(group)) == [{ADA, BOB}] * PARTITIONS
    assert set(map(frozenset, voters(group).values())) == {frozenset({ADA})}
    join(group, CAM)
    assert {len(found) for found in owners(apply(group))} == {2}


def test_not_all_nodes_can_leave(group):
    for node in NODES[:4]:
        assert group.do(StageRole(node, StagedRole(leaving=DRAIN))) == "ok"
    with pytest.raises(NoNodeStays):
        computed(group)


def test_the_history_is_limited(group):
    for _ in range(HISTORY_MAX + 3):
        apply(group)
    history = layout_rows.history(group.rows)
    assert len(history) == HISTORY_MAX
    assert next(iter(history)) == max(history) == meta_rows.layout_version(group.rows)


# --- lost nodes --------------------------------------------------------------------------------------
def restore(group):
    state = meta_rows.layout_state(group.rows)
    layout = restored_layout(state)
    if layout is not None:
        assert group.do(ApplyLayout(state.version, layout)) == "ok"
    return layout


def test_copies_of_a_revoked_node_are_replaced_at_once_and_nothing_else_changes(group):
    join(group, EVE)
    before = owners(apply(group))
    assert restore(group) is None
    assert group.do(StageRole(ADA, StagedRole(weight=1))) == "ok"
    assert group.do(StageRole(BOB, StagedRole(weight=1))) == "ok"
    assert group.do(Revoke(BOB)) == "ok"
    assert all(found for found in voters(group).values())
    restore(group)
    after = owners(valid(group))
    assert valid(group).cause == RESTORED
    assert all(len(found) == 3 and BOB not in found for found in after)
    stayed = sum(old - {BOB} <= new for old, new in zip(before, after, strict=True))
    assert stayed >= PARTITIONS * 9 // 10
    assert restore(group) is None
    assert layout_rows.staged(group.rows) == {ADA: StagedRole(weight=1)}  # still waits for an admin


def test_newer_nodes_replace_lost_ones_only_if_no_other_is_left(group):
    apply(group)
    join(group, EVE)
    for node in (BOB, CAM):
        assert group.do(Revoke(node)) == "ok"
        assert not any(EVE in found for found in owners(restore(group)))
    apply(group, EVE, leaving=DRAIN)
    assert group.do(Revoke(ADA)) == "ok"
    restore(group)
    assert group.do(Revoke(DAN)) == "ok"
    assert voters(group)[META_PARTITION] == {EVE}
    assert set(map(frozenset, owners(restore(group)))) == {frozenset({EVE})}


def test_a_node_that_continues_alone_forgets_all_layouts(group):
    apply(group)
    assert group.do(StageRole(BOB, StagedRole(weight=1))) == "ok"
    make_sole_member(group.rows, META_PARTITION, ADA, 9, {}, group.now)
    assert layout_rows.applied(group.rows) is None and layout_rows.staged(group.rows) == {}
    assert set(map(frozenset, voters(group).values())) == {frozenset({ADA})}


# --- what the status says ----------------------------------------------------------------------------
def described(group):
    return describe_pending(meta_rows.layout_state(group.rows), layout_rows.staged(group.rows))


def test_differences_from_the_applied_layout_are_described(group):
    assert group.do(Boot(BOB, 1, address="b:1", weight=7)) == "ok"
    assert described(group) == ()  # the layout still follows the members
    assert group.do(StageRole(CAM, StagedRole(zone="attic"))) == "ok"
    assert [line[:26] for line in described(group)] == ["1 node has staged changes."]
    apply(group)
    join(group, EVE)
    assert group.do(Boot(BOB, 2, address="b:1", weight=8)) == "ok"
    assert group.do(SetSetting("replication_factor", "5")) == "ok"
    factor, bob, cam, eve = described(group)
    assert "is set to 5, but the layout uses 3" in factor
    assert "weight 8 in its settings, but 7 in the layout. That changes with" in bob
    assert "zone '' in its settings, but 'attic' in the layout. An admin has set it" in cam
    assert f"node {EVE.hex()[:8]} is not in the layout yet" in eve
    apply(group)
    assert described(group) == (cam,)


# --- refusals ----------------------------------------------------------------------------------------
def test_invalid_changes_are_refused_and_change_nothing(group):
    digest = group.digest()
    for node, change, code in (
        (EVE, StagedRole(weight=1), "unknown_node"),
        (BOB, StagedRole(weight=0), "invalid_field"),
        (BOB, StagedRole(zone="z" * 65), "invalid_field"),
        (BOB, StagedRole(leaving="sometimes"), "invalid_field"),
        (BOB, StagedRole(leaving=REMOVE, successor=EVE), "unknown_node"),
        (BOB, StagedRole(leaving=REMOVE, successor=BOB), "invalid_field"),
        (BOB, StagedRole(leaving=DRAIN, successor=CAM), "invalid_field"),
    ):
        assert group.do(StageRole(node, change)) == code
    assert group.digest() == digest


def test_invalid_layouts_are_refused(group):
    good = computed(group)
    layout = good.layout
    for wrong in (
        {"roles": layout.roles[::-1]},
        {"roles": (*layout.roles, msgspec.structs.replace(layout.roles[0], node=EVE))},
        {"voters": ()},
        {"voters": layout.voters[1:]},
        {"voters": (b"", *layout.voters[1:])},
        {"owners": (b"\x00\x00", *layout.owners[1:])},
        {"meta_voters": b"\x04"},
    ):
        bad = ApplyLayout(good.base, msgspec.structs.replace(layout, **wrong))
        assert group.do(bad) == "invalid_field", wrong
    assert group.do(good) == "ok"


def test_layouts_need_a_cluster_whose_members_all_know_them():
    group = Group()
    assert group.do(Boot(ADA, 1)) == "ok"
    assert group.do(DiscardStaged()) == "conflict"
    assert group.do(FoundCluster(b"C" * 16, b"certificate", b"sealed", ADA, "a:1", "")) == "ok"
    for command in (DiscardStaged(), StageRole(ADA, StagedRole(weight=1)), computed(group)):
        assert group.do(command) == "level_too_low"


def test_a_full_cluster_can_still_change_its_layout(group):
    """All limits of rows, layouts and groups allow MEMBERS_MAX nodes."""
    others = [bytes([128 + number]) * 16 for number in range(MEMBERS_MAX - 4)]
    join(group, *others)
    assert group.do(Invite(EVE, b"h" * 32, group.now + 1000)) == "ok"
    assert group.do(Admit(EVE, b"h" * 32, EVE, "e:1", "")) == "conflict"
    before = apply(group)
    assert len(before.roles) == MEMBERS_MAX
    assert {len(found) for found in owners(before)} == {3}
    after = apply(group, others[0], leaving=DRAIN)
    assert not any(others[0] in found for found in owners(after))
    everyone = {*NODES[:4], *others}
    groups = meta_rows.layout(group.rows, PARTITIONS).groups.values()
    assert all(set(found.members) == everyone for found in groups)
    assert group.do(Revoke(others[0])) == "ok"
    assert group.do(Admit(EVE, b"h" * 32, EVE, "e:1", "")) == "ok"
