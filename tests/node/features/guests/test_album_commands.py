"""Uploads of guests on the state machine: their link, and what decisions and deletions leave behind."""

import pytest

from node.features.album_access.rows import ALBUM_PHOTOS, AlbumPhotoMore, count_waiting, stored_order
from node.features.albums.commands import (
    AddAlbumPhotos,
    AlbumChoices,
    CreateAlbum,
    DeleteAlbum,
    MakeAlbumLink,
    MakeFullAlbumLink,
)
from node.features.albums.upload_commands import WAITING_MAX, AddGuestUpload, DecideGuestUploads
from node.features.deletion.commands import DeleteAccount
from node.features.guests.commands import AddGuestPhoto
from node.social.guest_links import RevokeGuestLink
from node.social.keys import CountsKey, PostKey
from node.social.records import COUNTS, POSTS
from tests.node.social.social_fixture import refused

JPEG = "image/jpeg"


@pytest.fixture
def album(network, ann):
    return network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk")))


@pytest.fixture
def link(network, ann, album):
    return network.run(ann, MakeFullAlbumLink(ann, album, 0, "", True, False))


def offer(network, owner, link):
    blob = network.picture()
    network.store_blob(blob, 77, owner)
    command = AddGuestUpload(owner, blob, JPEG, 1000, 77, "", link, AlbumPhotoMore(guest="Eve"))
    post, media = network.run(owner, command)
    network.make_ready(media)
    return post, media


def test_only_a_working_link_that_allows_it_takes_uploads(network, ann, bob, album, link):
    refused("link_ended", offer, network, ann, network.run(ann, MakeAlbumLink(ann, album, 0, "")))
    refused("link_ended", offer, network, bob, link)
    refused("link_ended", network.run, ann, AddGuestPhoto(ann, link, "", network.picture(), JPEG, 1000, 77))
    network.run(ann, RevokeGuestLink(ann, link))
    refused("link_ended", offer, network, ann, link)


def test_rejecting_spares_what_the_owner_shows_by_now(network, ann, album, link):
    other = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Best")))
    here, elsewhere, _ = uploads = [offer(network, ann, link) for _ in range(3)]
    network.run(ann, AddAlbumPhotos(ann, album, (here,)))
    network.run(ann, AddAlbumPhotos(ann, other, (elsewhere,)))
    network.settle()
    network.run(ann, DecideGuestUploads(ann, album, tuple(media for _, media in uploads), False))
    network.settle()
    assert [POSTS.has(network.rows, PostKey(post)) for post, _ in uploads] == [True, True, False]
    assert [photo.guest for _, photo in ALBUM_PHOTOS.scan(network.rows, album)] == ["Eve"]


def test_nothing_waits_for_a_deleted_account(network, ann, album, link):
    uploads = [offer(network, ann, link) for _ in range(3)]
    network.run(ann, DecideGuestUploads(ann, album, (uploads[0][1],), True))
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not count_waiting(network.rows, album)
    assert not any(POSTS.has(network.rows, PostKey(post)) for post, _ in uploads)


@pytest.mark.slow
def test_a_full_queue_is_decided_and_deleted_in_steps(network, ann, album, link):
    media = tuple(offer(network, ann, link)[1] for _ in range(WAITING_MAX))
    refused("conflict", offer, network, ann, link)
    accepted = network.run(ann, DecideGuestUploads(ann, album, media, True))
    rejected = network.run(ann, DecideGuestUploads(ann, album, media[accepted:], False))
    assert stored_order(network.rows, album) == [*media[:accepted]]
    assert count_waiting(network.rows, album) == WAITING_MAX - accepted - rejected
    network.run(ann, DeleteAlbum(ann, album))
    network.settle()
    assert not count_waiting(network.rows, album)
    assert COUNTS.get(network.rows, CountsKey(ann)).uploads == 1000 * accepted
