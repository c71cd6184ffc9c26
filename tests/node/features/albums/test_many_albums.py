"""An account at the limits of albums and guest links. An apply with too many changes would raise."""

import random

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.album_access.reads import find_open_post
from node.features.album_access.rows import AlbumPhotoMore, stored_order
from node.features.albums import commands, consent_request_commands, export
from node.features.albums.batch_rows import BATCH_PHOTOS
from node.features.albums.commands import (
    AddAlbumPhotos,
    AlbumChoices,
    CreateAlbum,
    DeleteAlbum,
    MakeAlbumLink,
    RemoveAlbumPhoto,
    SetContributor,
)
from node.features.albums.reads import COVERS_READ_MAX, find_cover
from node.features.albums.upload_commands import AddAlbumUpload
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.social import guest_links
from node.social.api_keys import DeleteApiKey, Made, MakeApiKey, MakeGuestLinkWithKey
from node.social.feature_levels import Level
from node.social.guest_links import MakeGuestLink, find_link, links_of, links_to
from node.social.stored_notifications import STORED_NOTIFICATIONS
from tests.node.features.albums.test_consent import Shared
from tests.node.social.social_fixture import refused


def create(network, owner, **choices):
    return network.run(owner, CreateAlbum(owner, AlbumChoices("Walk", **choices)))


def test_an_opened_account_requests_consent_in_steps(network, ann, bob, monkeypatch):
    monkeypatch.setattr(consent_request_commands, "ALBUMS_AT_ONCE", 1)
    network.run(ann, UpdateProfile(ann, private=True))
    albums = [Shared(network, ann, bob, "") for _ in range(3)]
    for album in albums:
        album.upload()
    albums[0].run(UpdateProfile(ann, private=False))
    news = [row for _, row in STORED_NOTIFICATIONS.scan(network.rows, bob)]
    assert {row.subject for row in news if row.kind == "album_consent"} == {album.id for album in albums}


def test_hidden_first_photos_leave_a_cover(network, ann, bob, cat):
    album = Shared(network, ann, bob, "")
    for _ in range(COVERS_READ_MAX + 2):
        album.upload()
    album.author = ann
    visible = album.upload()
    network.run(cat, BlockUser(cat, bob))
    network.settle()
    assert find_cover(network.rows, album.listed, cat).media == visible


def test_hidden_albums_do_not_hide_an_upload_in_a_later_one(network, ann, bob):
    first = Shared(network, ann, ann, "me")
    media = first.upload()
    assert find_open_post(network.rows, first.post, bob) is None
    for audience in ["me"] * 300 + [""]:
        album = create(network, ann, audience=audience)
        network.run(ann, AddAlbumPhotos(ann, album, ((first.post, media),)))
    network.settle()
    assert find_open_post(network.rows, first.post, bob)


@pytest.mark.parametrize(
    "count",
    [
        pytest.param(2100, marks=pytest.mark.slow),
        pytest.param(commands.OWN_ALBUMS_MAX, marks=[pytest.mark.proof, pytest.mark.release]),
    ],
)
def test_an_account_at_the_limits_is_opened_exported_and_deleted(network, ann, bob, monkeypatch, count):
    monkeypatch.setattr(commands, "OWN_ALBUMS_MAX", count)
    monkeypatch.setattr(guest_links, "ACCOUNT_LINKS_MAX", 2 * count)
    network.run(ann, UpdateProfile(ann, private=True))
    Shared(network, bob, ann, "")  # an invitation does not count
    post = network.post(ann)
    photos = ((post, network.row(post).media[0].media),)
    albums = [create(network, ann) for _ in range(count - 1)]
    newest = Shared(network, ann, bob, "")
    refused("conflict", create, network, ann)
    for album_id in [*albums, newest.id] * 2:
        network.run(ann, MakeAlbumLink(ann, album_id, 0, ""))
    refused("conflict", network.run, ann, MakeAlbumLink(ann, newest.id, 0, ""))
    for album_id in albums:
        network.run(ann, AddAlbumPhotos(ann, album_id, photos))
    newest.upload()
    newest.run(UpdateProfile(ann, private=False))
    assert "album_consent" in [row.kind for _, row in STORED_NOTIFICATIONS.scan(network.rows, bob)]
    assert len(list(export.albums(network.rows, ann))) == count + 1
    for user in (ann, bob):
        network.run(user, DeleteAccount(user))
    network.settle()
    network.collect_all()
    assert not network.dead_letters() and not network.leftovers()


def test_links_from_below_level_13_are_found_and_end(network, ann, monkeypatch):
    monkeypatch.setattr(guest_links, "LINKS_MAX", 3)
    monkeypatch.setattr(guest_links, "ENDED_AT_ONCE", 1)
    network.level = Level.VERSION_1_2
    album_id, key = create(network, ann), network.run(ann, MakeApiKey(ann, "Tool", "all"), Made).key
    earlier = [network.run(ann, MakeAlbumLink(ann, album_id, 0, "")) for _ in range(3)]
    with_key = MakeGuestLinkWithKey(key, MakeGuestLink(ann, 0, 0, "", False, False, False))
    refused("conflict", network.run, ann, with_key)
    network.level = Level.VERSION_1_3
    oldest, _, _ = [network.run(ann, with_key) for _ in range(3)]
    assert find_link(network.rows, ann, oldest, network.now)
    network.run(ann, DeleteApiKey(ann, key))
    assert oldest in dict(links_of(network.rows, ann))
    assert not find_link(network.rows, ann, oldest, network.now)
    network.settle()
    assert list(dict(links_of(network.rows, ann))) == list(dict(links_to(network.rows, ann, album_id)))
    assert list(dict(links_of(network.rows, ann))) == earlier[::-1]
    network.run(ann, DeleteAlbum(ann, album_id))
    assert not {"GuestLinkKey", "LinksToKey", "LinkCountKey"} & network.leftovers()


@pytest.mark.parametrize("newest_first", [False, True])
def test_the_rows_of_batches_give_the_order_of_a_scan(network, ann, bob, newest_first):
    orders = []
    for network.level in (Level.VERSION_1_2, Level.VERSION_1_3):
        album_id, chance = create(network, ann, newest_first=newest_first), random.Random(1)
        network.run(ann, SetContributor(ann, album_id, bob, True))
        for media in chance.sample(range(1, 81), 80):
            details = AlbumPhotoMore(batch=chance.choice(["", "a", "b"]), rank=chance.randrange(8))
            network.run(ann, AddAlbumUpload(chance.choice([ann, bob]), album_id, album_id, media, details))
            network.run(ann, RemoveAlbumPhoto(ann, album_id, chance.randrange(1, 160)))
        orders.append(stored_order(network.rows, album_id))
    assert orders[0] == orders[1] and any(BATCH_PHOTOS.scan(network.rows, album_id))
    network.run(ann, DeleteAlbum(ann, album_id))
    network.settle()
    assert not any(BATCH_PHOTOS.scan(network.rows, album_id))
