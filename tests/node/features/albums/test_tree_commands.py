"""Trees of albums on the state machine: their shape, their steps, and changes between those steps."""

import random
from collections import Counter
from contextlib import suppress

import pytest

from cluster.partition.commands import Refused
from node.features.album_access.rows import ALBUMS, SITE_ALBUMS, USER_ALBUMS, link_holder, stored_album
from node.features.album_access.tree_rows import (
    CHILD_ALBUMS,
    DEPTH_MAX,
    TRASHED_CHILDREN,
    TrashedChildrenKey,
    ancestors,
    children_of,
)
from node.features.albums import commands, tree_commands
from node.features.albums.audience_commands import ChangeAudiences
from node.features.albums.commands import (
    AlbumChoices,
    ChangeAlbum,
    CreateAlbum,
    DeleteAlbum,
    MakeAlbumLink,
    SetContributor,
)
from node.features.albums.tree_commands import IN_ITSELF, OTHER_PARTITION, TOO_DEEP
from node.features.albums.tree_reads import plan_audience
from node.features.deletion.commands import DeleteAccount
from node.features.hand_over.commands import AcceptOffer, OfferShared
from node.features.hand_over.reads import find_shared, hand_over_to
from node.features.member_groups.commands import RemoveFromMemberGroup
from node.features.trash.commands import DeleteTrashed, ExpireTrash, Item, RestoreItems, TrashItems
from node.social.album_uses import AlbumKey
from node.social.audiences import EVERYONE, FOLLOWERS, ME
from node.social.trash_rows import TRASH, TrashKey, whole_total
from storage.ids import partition_of
from tests.node.features.hand_over.test_commands import School
from tests.node.social.social_fixture import refused, rows_with

WIDE = 1100  # Even moving so many up changes more rows than one apply may.


class Forest:
    """The albums of partition 1. No method waits for messages or work."""

    def __init__(self, network, owner=None):
        self.network, self.owner = network, owner or network.sign_up("ada", 1)

    def row(self, album):
        return stored_album(self.network.rows, album)

    def ids(self):
        return sorted(key.album for key, _ in SITE_ALBUMS.scan(self.network.rows, 1))

    def children(self, album):
        return list(children_of(self.network.rows, album))

    def make(self, parent=None, **choices):
        owner = self.row(parent).owner if parent else self.owner
        return self.network.run_in(1, CreateAlbum(owner, AlbumChoices(title="A", parent=parent, **choices)))

    def chain(self, length, parent=None):
        return [parent := self.make(parent) for _ in range(length)]

    def move(self, album, parent):
        self.network.run(album, ChangeAlbum(self.row(album).owner, album, AlbumChoices(parent=parent)))

    def _item(self, command, album, *options):
        self.network.run(album, command(self.row(album).owner, (Item(album, True),), *options))

    def trash(self, album):
        self._item(TrashItems, album)

    def restore(self, album):
        self._item(RestoreItems, album, True)

    def empty(self, album):
        self._item(DeleteTrashed, album)

    def delete(self, album):
        self.network.run(album, DeleteAlbum(0, album, as_moderator=True))

    def give(self, album, to):
        owner, rows = self.row(album).owner, self.network.rows
        self.network.run(album, SetContributor(owner, album, to, True))
        self.network.run(album, OfferShared(owner, "album", album, to))
        change = hand_over_to(rows, find_shared(rows, "album", album), to)
        self.network.run(album, AcceptOffer("album", album, owner, change))

    def check_step(self):
        for album in self.ids():
            above = zip(ancestors(self.network.rows, self.row(album)), range(DEPTH_MAX + 1), strict=False)
            assert self.row(album).trashed or len(list(above)) < DEPTH_MAX

    def settle(self):
        """Wait, and check that each album is in its parent, at the top, or has an entry in the trash."""
        self.network.settle()
        self.check_step()
        rows, inner = self.network.rows, Counter()
        assert self.network.dead_letters() == 0
        listed = {key.child: key.parent for album in self.ids() for key, _ in CHILD_ALBUMS.scan(rows, album)}
        assert listed.keys() <= set(self.ids())
        for album in self.ids():
            row = self.row(album)
            entry = TRASH.get(rows, TrashKey(link_holder(album, row), row.trashed)) if row.trashed else None
            if entry and entry.id == album:
                assert album not in listed
            elif row.parent or row.trashed:
                parent = self.row(row.parent)
                assert listed[album] == row.parent
                assert (parent.owner, bool(parent.trashed)) == (row.owner, bool(row.trashed))
                inner[row.owner] += bool(row.trashed and not row.custody)
        assert (TRASHED_CHILDREN.get(rows, TrashedChildrenKey(self.owner)) or 0) == inner[self.owner]


@pytest.fixture
def forest(network):
    return Forest(network)


def test_moves_keep_trees_shallow_and_audiences_as_they_are(network, forest):
    deep, top = forest.chain(DEPTH_MAX), forest.make(audience=FOLLOWERS)
    child, other = forest.make(top), forest.make(top, audience=EVERYONE)
    assert [forest.row(album).audience for album in (child, other)] == [FOLLOWERS, EVERYONE]
    assert refused("conflict", forest.make, deep[-1]) == TOO_DEEP
    assert refused("conflict", forest.move, top, deep[-2]) == TOO_DEEP
    assert (
        refused("conflict", forest.move, top, child)
        == refused("conflict", forest.move, top, top)
        == IN_ITSELF
    )
    for name, partition, code in (("ben", 1, "forbidden"), ("cem", 2, "conflict")):
        user = network.sign_up(name, partition)
        foreign = network.run(user, CreateAlbum(user, AlbumChoices(title="B")))
        detail = refused(code, forest.move, top, foreign)
        refused(code, network.run, user, CreateAlbum(user, AlbumChoices(title="B", parent=deep[0])))
    assert detail == OTHER_PARTITION
    forest.move(top, deep[-3])
    forest.move(other, 0)
    forest.settle()
    assert forest.children(top) == [child] and forest.row(top).audience == FOLLOWERS


def test_a_tree_has_one_entry_and_an_earlier_child_keeps_its_own(network, forest, monkeypatch):
    top, middle, low, lowest = forest.chain(4)
    forest.trash(lowest)
    forest.trash(middle)
    forest.settle()
    assert whole_total(network.rows, forest.owner).albums == 2 and forest.children(top) == []
    monkeypatch.setattr(commands, "OWN_ALBUMS_MAX", 4)
    refused("conflict", forest.make)
    forest.restore(middle)
    forest.settle()
    assert [bool(forest.row(album).trashed) for album in (middle, low, lowest)] == [False, False, True]
    forest.trash(middle)
    forest.restore(lowest)
    assert forest.children(top) == [lowest]
    forest.delete(middle)  # A take-down takes one album, also in the trash.
    forest.restore(low)
    forest.settle()
    assert forest.children(top) == [low, lowest]
    forest.trash(top)
    network.run(top, ExpireTrash(0))
    forest.settle()
    assert forest.ids() == []


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["trash", "account"])
def test_a_wide_tree_changes_in_steps(network, forest, ending):
    ben, (top, middle) = network.sign_up("ben", 2), forest.chain(2)
    leaves = [forest.make(middle) for _ in range(WIDE)]
    for number in range(100):
        network.run(top, SetContributor(forest.owner, leaves[70], network.sign_up(f"user{number}"), True))
        network.run(top, MakeAlbumLink(forest.owner, leaves[70], 0, ""))
    forest.delete(middle)
    forest.settle()
    assert forest.children(top) == leaves
    rest = tuple((id, row.audience) for id, row in plan_audience(network.rows, top, forest.owner, ME).changed)
    while rest:
        rest = rest[network.run(top, ChangeAudiences(forest.owner, ME, rest)) :]
    for step, is_trashed in ((forest.trash, True), (forest.restore, False)):
        step(top)
        forest.settle()
        assert {(row.audience, bool(row.trashed)) for row in map(forest.row, leaves)} == {(ME, is_trashed)}
    forest.give(top, ben)
    forest.settle()
    assert forest.children(top) == leaves and len(list(USER_ALBUMS.scan(network.rows, ben))) == WIDE + 1
    if ending == "trash":
        forest.trash(top)
        forest.empty(top)
    else:
        network.run(ben, DeleteAccount(ben))
    forest.settle()
    assert forest.ids() == [] and not list(CHILD_ALBUMS.scan(network.rows, top))


def test_an_audience_spares_albums_that_have_changed_since_the_preview(network, forest):
    top = forest.make(audience=FOLLOWERS)
    child = forest.make(top)
    network.run(top, ChangeAlbum(forest.owner, child, AlbumChoices(audience=ME)))
    network.run(top, ChangeAudiences(forest.owner, EVERYONE, ((top, FOLLOWERS), (child, FOLLOWERS))))
    assert [forest.row(album).audience for album in (top, child)] == [EVERYONE, ME]


@pytest.mark.parametrize("partition", [1, 2])
def test_a_new_owner_builds_on_the_tree(network, forest, partition):
    ben, (top, middle, low) = network.sign_up("ben", partition), forest.chain(3)
    forest.give(middle, ben)
    new = forest.make(low)
    forest.move(new, middle)
    forest.settle()
    assert forest.children(top) == [] and forest.children(middle) == [low, new]
    assert {key.album for key, _ in USER_ALBUMS.scan(network.rows, ben)} == {middle, low, new}
    network.run(new, MakeAlbumLink(ben, new, 0, ""))
    forest.trash(middle)
    network.run(ben, DeleteAccount(ben))
    forest.settle()
    assert forest.ids() == [top] and not rows_with(network.rows, new)


@pytest.fixture
def school(network):
    """The group's album, with photos of others, is between two albums that have none."""
    school = School(network)
    school.forest = forest = Forest(network, school.teacher)
    school.top = forest.make(audience=ME)
    forest.move(school.id, school.top)
    school.low, school.private = forest.make(school.id), forest.make(school.id, audience=ME)
    return school


def test_the_album_of_a_group_does_not_pass_to_a_stranger(school):
    school.forest.give(school.top, school.stranger)
    school.forest.settle()
    assert (school.row.owner, school.row.parent) == (school.teacher, 0)
    assert school.forest.children(school.id) == [school.low, school.private]


def test_an_owner_who_has_left_takes_nothing_from_the_group(network, school):
    forest = school.forest
    school.run(0, RemoveFromMemberGroup(school.teacher, school.group, school.teacher))
    assert [id for id, _ in plan_audience(network.rows, school.top, school.teacher, None).kept] == [school.id]
    network.run(school.top, ChangeAudiences(school.teacher, ME, ((school.id, school.audience),)))
    forest.trash(school.top)
    forest.settle()
    assert (school.row.audience, school.row.parent) == (school.audience, 0)
    school.take_over(school.heir)
    forest.settle()
    assert forest.children(school.id) == [school.low] and forest.row(school.private).owner == school.teacher


def test_only_albums_with_photos_of_a_group_outlast_their_owner(network, school):
    school.forest.trash(school.forest.chain(3)[0])
    network.run(school.teacher, DeleteAccount(school.teacher))
    school.forest.settle()
    assert school.forest.ids() == [school.id] and (school.row.owner, school.row.parent) == (school.id, 0)
    assert not rows_with(network.rows, school.top) and not rows_with(network.rows, school.low)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(20))
def test_changes_between_steps_lose_no_album(network, forest, monkeypatch, seed):
    monkeypatch.setattr(tree_commands, "PASSED_AT_ONCE", 1)
    chance = random.Random(seed)
    users = [forest.owner, network.sign_up("ben", 1), network.sign_up("cem", 2)]
    for _ in range(25):
        with suppress(Refused):
            forest.make(chance.choice(forest.ids()[-6:] or [None]))
    for _ in range(150):
        ids = forest.ids() or [forest.make()]
        album, other = chance.choice(ids[: chance.choice((4, 100))]), chance.choice(ids)
        is_live, user = ALBUMS.has(network.rows, AlbumKey(album)), chance.choice(users)
        with suppress(Refused):
            match chance.randrange(14):
                case 0 | 1:
                    forest.make(album)
                case 2 | 3:
                    forest.move(other, album)
                case 4 | 5 | 6:
                    (forest.trash if is_live else forest.restore)(album)
                case 7 if is_live:
                    forest.give(album, user)
                case 8:
                    chance.choice((forest.delete, forest.empty))(album)
                case 9 if chance.random() < 0.3:
                    forest.settle()
                case _ if partition_of(album) in network.working_partitions():
                    network.continue_work(1)
        forest.check_step()
    forest.settle()
    for user in users:
        network.run(user, DeleteAccount(user))
    forest.settle()
    assert forest.ids() == []
