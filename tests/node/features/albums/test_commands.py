"""Albums on the state machine: rights, order, limits, and what deletions leave behind."""

import pytest

from node.features.album_access.rows import require_album
from node.features.albums import commands
from node.features.albums.commands import (
    AddAlbumPhotos,
    AlbumChoices,
    ChangeAlbum,
    CreateAlbum,
    DeleteAlbum,
    MoveAlbumPhoto,
    RemoveAlbumPhoto,
    SetContributor,
)
from node.features.albums.reads import photos_page, shown_order
from node.features.deletion.commands import DeleteAccount
from node.features.follows.mute_commands import MuteUser
from node.social.stored_notifications import STORED_NOTIFICATIONS
from tests.node.social.social_fixture import refused, rows_with


@pytest.fixture
def album(network, ann):
    return network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk", audience="me")))


def order(network, ann, album):
    return shown_order(network.rows, (album, require_album(network.rows, album, ann)))


def add(network, ann, album, user, *media):
    """Until its message is delivered, the album does not know that there is no such post."""
    network.run(ann, AddAlbumPhotos(user, album, tuple((album + 1024, one) for one in media)))


def test_only_the_owner_and_contributors_change_an_album(network, ann, bob, album):
    refused("not_found", add, network, ann, album, bob, 1)
    network.run(ann, ChangeAlbum(ann, album, AlbumChoices(audience="")))
    refused("forbidden", add, network, ann, album, bob, 1)
    network.run(ann, SetContributor(ann, album, bob, True))
    add(network, ann, album, ann, 1)
    add(network, ann, album, bob, 2, 2, 3)
    for command in (
        RemoveAlbumPhoto(bob, album, 1),
        MoveAlbumPhoto(bob, album, 2, 1),
        ChangeAlbum(bob, album, AlbumChoices(title="Mine")),
        SetContributor(bob, album, 77, True),
        DeleteAlbum(bob, album),
    ):
        refused("forbidden", network.run, ann, command)
    network.run(ann, SetContributor(bob, album, bob, False))
    network.run(ann, RemoveAlbumPhoto(bob, album, 2))
    assert order(network, ann, album) == [1, 3]


def test_photos_are_moved_and_paged_as_they_are_shown(network, ann, album):
    add(network, ann, album, ann, 1, 2, 3, 4)
    network.run(ann, MoveAlbumPhoto(ann, album, 4, 1))
    network.run(ann, ChangeAlbum(ann, album, AlbumChoices(newest_first=True, cover=1)))
    network.run(ann, MoveAlbumPhoto(ann, album, 3, 99))
    assert order(network, ann, album) == [2, 1, 4, 3]
    _, after = photos_page(network.rows, (album, require_album(network.rows, album, ann)), ann, None, 2)
    network.run(ann, RemoveAlbumPhoto(ann, album, 1))
    row = require_album(network.rows, album, ann)
    rest, end = photos_page(network.rows, (album, row), ann, after, 2)
    assert ([photo.media for photo in rest], end, row.cover) == ([4, 3], None, 0)


def test_wrong_fields_are_refused(network, ann, album):
    for choices in ({"title": " "}, {"title": "a\nb"}, {"text": "x" * 2001}, {"audience": "x"}, {"cover": 5}):
        refused("invalid_field", network.run, ann, ChangeAlbum(ann, album, AlbumChoices(**choices)))


@pytest.mark.slow
def test_a_full_album_takes_no_more_photos_and_is_deleted_in_steps(network, ann, album):
    for first in range(1, commands.PHOTOS_MAX, commands.ADDED_MAX):
        add(network, ann, album, ann, *range(first, first + commands.ADDED_MAX))
    refused("conflict", add, network, ann, album, ann, 9999)
    network.run(ann, DeleteAlbum(ann, album))
    network.settle()
    assert not rows_with(network.rows, album)


def test_nothing_is_left_of_deleted_posts_and_accounts(network, ann, bob, album):
    network.run(ann, SetContributor(ann, album, bob, True))
    add(network, ann, album, bob, 1)
    network.settle()
    assert order(network, ann, album) == []
    network.run(bob, DeleteAccount(bob))
    network.settle()
    assert require_album(network.rows, album, ann).contributors == ()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not rows_with(network.rows, album)


def test_a_muted_owner_sends_no_titles(network, ann, bob, album):
    network.run(bob, MuteUser(bob, ann))
    for contributes in (True, False, True):
        network.run(ann, SetContributor(ann, album, bob, contributes))
    network.run(ann, DeleteAlbum(ann, album))
    network.settle()
    assert not list(STORED_NOTIFICATIONS.scan(network.rows, bob))
