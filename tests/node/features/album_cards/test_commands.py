"""Cards on the state machine: their days, their samples, and what deletions leave behind."""

import pytest

from node.features.album_access.rows import AlbumPhotoMore
from node.features.album_cards.reads import card_photos, read_chunk
from node.features.albums.card_commands import DAY_MS, SAMPLE_MAX
from node.features.albums.commands import CreateAlbumPost, DeleteAlbum, SetContributor
from node.features.albums.consent_commands import AgreeToListing
from node.features.albums.order_commands import RemoveAlbumPhotos
from node.features.albums.upload_commands import AddAlbumUpload
from node.features.deletion.commands import DeleteAccount
from node.features.follows.mute_commands import MuteUser
from node.features.weekly_mail.reads import weekly_content
from node.features.weekly_mail.rows import WEEK_MS
from storage.ids import ID_MAX
from tests.node.features.albums.test_consent import Shared
from tests.node.social.media_fixture import JPEG
from tests.node.social.social_fixture import refused, rows_with


def upload(album, author):
    network, blob = album.network, album.network.picture()
    network.store_blob(blob, 77, author)
    post, media = network.run(author, CreateAlbumPost(author, blob, JPEG, 1000, 77, ""))
    network.make_ready(media)
    album.run(AddAlbumUpload(author, album.id, post, media, AlbumPhotoMore(is_listed=True)))
    return media


def pictures(album, viewer):
    """Return the media on each card, newest card first."""
    rows = album.network.rows
    return [
        [shown.medium.media for shown in card_photos(rows, album.listed, card.day, viewer)]
        for _, card, _ in read_chunk(rows, ID_MAX)
    ]


def test_each_day_has_one_card_until_its_photos_are_gone(network, ann, bob):
    album = Shared(network, ann, bob, "")
    first = [upload(album, ann), upload(album, bob)]
    network.now += DAY_MS
    assert [[upload(album, bob)], first] == pictures(album, ann)
    network.run(bob, DeleteAccount(bob))
    network.settle()
    assert pictures(album, ann) == [first[:1]]
    assert [card.authors for _, card, _ in read_chunk(network.rows, ID_MAX)] == [(ann,)]
    album.run(DeleteAlbum(ann, album.id))
    assert not read_chunk(network.rows, ID_MAX) and not rows_with(network.rows, album.id)


@pytest.mark.slow
def test_neither_hidden_nor_removed_photos_empty_a_card(network, ann, bob, cat):
    album = Shared(network, ann, bob, "")
    of_ann = upload(album, ann)
    oldest, *others = [upload(album, bob) for _ in range(SAMPLE_MAX + 1)]
    network.run(cat, MuteUser(cat, bob))
    assert pictures(album, cat) == [[of_ann]] and pictures(album, ann) == [[of_ann, *others[-3:]]]
    album.run(RemoveAlbumPhotos(ann, album.id, tuple(others), ()))
    assert pictures(album, ann) == [[of_ann, oldest]]


def test_the_weekly_mail_names_an_album_with_new_cards_once(network, ann, bob, cat):
    def titles(user):
        return [album.title for album in weekly_content(network.rows, (), user, network.now + 1).grown_albums]

    album = Shared(network, ann, bob, "me")
    network.now += 2 * WEEK_MS
    album.upload()
    assert not titles(ann)
    for _ in range(2):
        upload(album, bob)
        network.now += DAY_MS
    album.run(SetContributor(ann, album.id, cat, True))
    assert [titles(user) for user in (ann, bob, cat)] == [["Walk"], [], []]
    album.agree()
    assert titles(cat) == ["Walk"]
    network.now += WEEK_MS
    assert not titles(ann)
    upload(album, ann)
    last_mail_ms = network.now = network.now + 1000
    upload(album, bob)
    network.now = last_mail_ms + WEEK_MS - 1
    assert titles(ann) == ["Walk"] and not titles(bob)


def test_an_earlier_upload_is_on_a_card_only_while_its_author_agrees(network, ann, bob, cat):
    album = Shared(network, ann, bob, "me")
    earlier, new = album.upload(), upload(album, ann)
    album.run(AgreeToListing(ann, album.id, True))
    refused("not_found", album.run, AgreeToListing(cat, album.id, True))
    assert pictures(album, ann) == [[new]]
    album.run(AgreeToListing(bob, album.id, True))
    assert pictures(album, ann) == [[earlier, new]]
    album.run(AgreeToListing(bob, album.id, False))
    assert pictures(album, ann) == [[new]]
    album.run(DeleteAlbum(ann, album.id))
    assert not rows_with(network.rows, album.id)
