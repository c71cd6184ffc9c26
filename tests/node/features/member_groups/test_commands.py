"""The state machine decides who changes a group, and who adds to its albums."""

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.album_access.rows import may_see
from node.features.albums.commands import AddAlbumPhotos, DeleteAlbum, SetContributor
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.features.member_groups import export
from node.features.member_groups.commands import (
    ADDED_MAX,
    ADMIN,
    JOINED_MAX,
    LEADERS_MAX,
    MEMBERS_MAX,
    OWN_GROUPS_MAX,
    AddToMemberGroup,
    ChangeMemberGroup,
    CreateMemberGroup,
    DeleteMemberGroup,
    GroupChoices,
    JoinMemberGroup,
    RemoveFromMemberGroup,
    SetGroupMakers,
)
from node.features.member_groups.rows import ROLLS, find_named, groups_of, member_ids, require_group
from node.features.member_groups.sharing_commands import SendRoll
from node.social.audiences import group_audience
from storage.ids import compose, partition_of
from tests.node.features.albums.test_consent import Shared
from tests.node.features.member_groups.groups import change_privacy_and_delete
from tests.node.social.social_fixture import SocialNetwork, refused, rows_with


def run(network, command):
    result = network.run(0, command)
    network.settle()
    return result


def make(network, leader, *members, name="7a", joining="managed", maker="admins"):
    group = run(network, CreateMemberGroup(leader, maker, GroupChoices(name, name, "", joining)))
    run(network, AddToMemberGroup(leader, group, members, None))
    run(network, SendRoll(leader, group))
    return group


@pytest.fixture(params=[0, 1])
def owner(request, network):
    """The site's partition reads the members themselves, and the others read a roll."""
    return network.sign_up("owner", request.param)


def test_admins_decide_who_makes_groups(network, ann):
    refused("forbidden", make, network, ann, maker="moderators")
    run(network, SetGroupMakers("moderators"))
    refused("forbidden", make, network, ann, maker="members")
    group = make(network, ann, maker="moderators")
    assert groups_of(network.rows, ann) == [group]


def test_a_group_never_becomes_more_open(network, ann, bob, cat):
    group = make(network, ann, joining="open")
    run(network, JoinMemberGroup(bob, group))
    run(network, ChangeMemberGroup(ann, group, GroupChoices(joining="on_request")))
    refused("conflict", run, network, ChangeMemberGroup(ADMIN, group, GroupChoices(joining="open")))
    run(network, JoinMemberGroup(cat, group))
    assert set(member_ids(network.rows, group)) == {ann, bob}
    run(network, RemoveFromMemberGroup(ann, group, cat))
    run(network, ChangeMemberGroup(ann, group, GroupChoices(joining="managed")))
    refused("forbidden", run, network, JoinMemberGroup(cat, group))
    assert (require_group(network.rows, group).members, require_group(network.rows, group).requests) == (2, 0)


def test_only_leaders_change_a_group(network, ann, bob, cat):
    group = make(network, ann, bob, cat)
    run(network, AddToMemberGroup(ann, group, (cat,), True))
    run(network, RemoveFromMemberGroup(cat, group, ann))
    for actor in (ann, bob):
        refused("forbidden", run, network, AddToMemberGroup(actor, group, (actor,), True))
        refused("forbidden", run, network, RemoveFromMemberGroup(actor, group, cat))
        refused("forbidden", run, network, ChangeMemberGroup(actor, group, GroupChoices(is_archived=True)))
        refused("forbidden", run, network, DeleteMemberGroup(actor, group))


def test_an_archived_group_frees_its_name_and_keeps_its_albums(network, ann, bob, cat):
    group = make(network, ann, cat, joining="open")
    album = Shared(network, ann, bob, group_audience(group))
    media = album.upload()
    refused("group_name_taken", make, network, bob)
    run(network, ChangeMemberGroup(ann, group, GroupChoices(is_archived=True)))
    assert make(network, bob) == find_named(network.rows, " 7A ")
    assert album.shows(media, cat)
    refused("conflict", run, network, JoinMemberGroup(bob, group))
    refused("conflict", run, network, SendRoll(ann, group))
    refused("group_name_taken", run, network, ChangeMemberGroup(ann, group, GroupChoices(is_archived=False)))


def test_only_present_members_add_photos(network, owner, bob, cat):
    group = make(network, owner)
    refused("forbidden", run, network, SendRoll(bob, group))
    refused("forbidden", Shared, network, bob, cat, group_audience(group))
    album = Shared(network, owner, bob, group_audience(group))
    album.run(SetContributor(owner, album.id, bob, False))
    refused("not_found", album.upload)
    run(network, AddToMemberGroup(owner, group, (bob,), None))
    media = album.upload()
    run(network, AddToMemberGroup(owner, group, (cat,), None))
    assert album.shows(media, cat) and not album.held_back()
    run(network, RemoveFromMemberGroup(bob, group, bob))
    refused("not_found", album.upload)
    assert album.shows(media, cat) and not may_see(network.rows, album.listed[1], bob)
    run(network, RemoveFromMemberGroup(owner, group, owner))
    refused("forbidden", album.run, AddAlbumPhotos(owner, album.id, ()))
    album.run(AddAlbumPhotos(cat, album.id, ()))


@pytest.mark.parametrize(
    ("before", "after"), [("me", "7a"), ("followers", "7a"), ("7b", "7a"), ("7b", "followers"), ("7b", "")]
)
def test_another_audience_needs_consent(network, ann, bob, cat, before, after):
    groups = {"7a": make(network, ann, cat), "7b": make(network, ann, name="7b")}
    before, after = (group_audience(groups[name]) if name in groups else name for name in (before, after))
    if after == "followers":
        network.run(ann, Follow(ann, cat))
    album = Shared(network, ann, bob, before)
    media = album.upload()
    album.set_audience(after)
    assert not album.shows(media, cat) and album.held_back() == 1
    album.agree()
    assert album.shows(media, cat) and not album.held_back()


def test_opening_the_owners_account_changes_nothing_for_a_group(network, bob, cat):
    teacher = network.sign_up("teacher", private=True)
    album = Shared(network, teacher, bob, group_audience(make(network, teacher, cat)))
    media = album.upload()
    assert album.shows(media, cat)
    album.run(UpdateProfile(teacher, private=False))
    assert album.shows(media, cat) and not album.held_back()


@pytest.mark.parametrize("audience", ["group:", "group:0", "group:07", "group:-1", "group:" + "9" * 30])
def test_a_malformed_audience_is_refused(network, ann, bob, audience):
    refused("invalid_field", Shared, network, ann, bob, audience)


def test_older_levels_know_no_groups(network, ann, bob):
    network.level = 11
    refused("conflict", make, network, ann)
    refused("invalid_field", Shared, network, ann, bob, "group:1")


def test_a_deleted_group_leaves_no_rows(network, owner, bob):
    group = make(network, owner, joining="open")
    run(network, JoinMemberGroup(bob, group))
    album = Shared(network, owner, bob, group_audience(group))
    refused("conflict", run, network, DeleteMemberGroup(owner, group))
    album.run(DeleteAlbum(owner, album.id))
    run(network, DeleteMemberGroup(owner, group))
    assert not rows_with(network.rows, group)


def test_deleted_accounts_leave_their_groups(network, owner, bob, cat):
    groups = make(network, owner, bob), make(network, bob, owner, name="7b")
    for user in (bob, cat):
        network.run(user, DeleteAccount(user))
    run(network, AddToMemberGroup(owner, groups[0], (cat,), True))
    assert [member_ids(network.rows, group) for group in groups] == [[owner]] * 2
    assert [require_group(network.rows, group).leaders for group in groups] == [(owner,), ()]
    assert all(users == (owner,) for _, users in ROLLS.scan(network.rows, partition_of(owner)))


@pytest.mark.slow
def test_a_full_group_with_a_roll_in_each_partition_fits_into_applies():
    network = SocialNetwork(256)
    users = [compose(1000 + number, number % 256, 0) for number in range(MEMBERS_MAX + 1)]
    group = network.run(0, CreateMemberGroup(ADMIN, "admins", GroupChoices("All", "all")))
    for start in range(0, MEMBERS_MAX, ADDED_MAX):
        if start == MEMBERS_MAX - ADDED_MAX:
            for user in users[:256]:
                network.run(0, SendRoll(user, group))
        network.run(0, AddToMemberGroup(ADMIN, group, tuple(users[start : start + ADDED_MAX]), None))
    refused("conflict", network.run, 0, AddToMemberGroup(ADMIN, group, (users[-1],), None))
    refused("conflict", network.run, 0, AddToMemberGroup(ADMIN, group, tuple(users[: LEADERS_MAX + 1]), True))
    while (0, 1) in network.pending_pairs():
        network.deliver((0, 1), 50)
    assert sorted(user for _, part in ROLLS.scan(network.rows, 1) for user in part) == users[:-1]
    network.run(0, DeleteMemberGroup(ADMIN, group))
    while 0 in network.working_partitions():
        network.continue_work(0)
    assert not member_ids(network.rows, group)


@pytest.mark.parametrize(
    ("level", "limit"), [(12, JOINED_MAX), pytest.param(13, OWN_GROUPS_MAX, marks=pytest.mark.slow)]
)
def test_a_user_is_in_a_limited_number_of_groups(network, ann, level, limit):
    network.level = level
    for name in map(str, range(limit)):
        network.run(0, CreateMemberGroup(ann, "admins", GroupChoices(name, name)))
    refused("conflict", make, network, ann)
    assert len(list(export.groups(network.rows, ann))) == len(groups_of(network.rows, ann)) == limit
    change_privacy_and_delete(network, ann)
