"""The state machine keeps texts with their readers when requests cross, and for photos of version 1.3."""

import pytest

from node.features.album_access.rows import AlbumPhotoMore
from node.features.albums.alt_text_commands import ALT_TEXTS_FILL, FillAltAudiences
from node.features.albums.commands import AlbumChoices, CreateAlbum, CreateAlbumPost
from node.features.albums.upload_commands import AddAlbumUpload
from node.features.library.commands import MakeDescribedUpload, Step, TakeUploads, texts_digest
from node.features.posts.choices import Choices
from node.features.posts.commands import Created, CreatePost, EditPost
from node.social import media as media_rows
from node.social.audiences import CLOSE, EVERYONE, ME
from node.social.feature_levels import Level
from node.social.index_fills import STEP_ROWS
from node.social.upload_claims import LASTS_MS
from storage.ids import partition_of
from tests.node.social.media_fixture import JPEG, MediaNetwork


@pytest.fixture
def network():
    return MediaNetwork()


def new_upload(network, user, alt=""):
    network.store_blob(blob := network.picture(), 77, user)
    post, media = network.run(user, CreateAlbumPost(user, blob, JPEG, 1000, 77, alt))
    network.make_ready(media)
    return post, media


def new_album(network, user, audience=EVERYONE):
    return network.run(user, CreateAlbum(user, AlbumChoices("Lake", audience=audience)))


def take(network, user, album, media, post, texts):
    [step] = network.run(user, TakeUploads(user, ((media, post, texts),), album), list[Step])
    assert not step.code
    return step.post


def test_only_one_album_gets_an_unused_upload(network):
    ada = network.sign_up("ada")
    first, second = new_album(network, ada), new_album(network, ada)
    post, media = new_upload(network, ada, "Water")
    planned = media, post, texts_digest(network.row(post))
    assert [take(network, ada, first, *planned) for _ in range(2)] == [post, post]
    copy = take(network, ada, second, *planned)
    assert copy != post and network.row(copy).media[0].alt == "Water"
    network.run(first, AddAlbumUpload(ada, first, post, media, AlbumPhotoMore()))
    network.settle()
    network.run(ada, EditPost(ada, post, "Secret", (), None, ()))
    assert [take(network, ada, album, *planned) for album in (first, second)] == [post, 0]


def test_a_new_upload_is_kept_for_its_request_until_that_has_surely_failed(network):
    ada = network.sign_up("ada")
    album, (_, media) = new_album(network, ada), new_upload(network, ada)
    post = network.run(ada, MakeDescribedUpload(ada, media, "", "Lake", (), ()), int)
    planned = media, post, texts_digest(network.row(post))
    assert take(network, ada, album, *planned) != post
    network.now += LASTS_MS
    assert take(network, ada, album, *planned) == post


def test_an_album_gets_the_upload_of_a_failed_request_only_with_the_same_texts(network):
    ada = network.sign_up("ada")
    album, (_, media) = new_album(network, ada), new_upload(network, ada)
    first, same, other = (
        network.run(ada, MakeDescribedUpload(ada, media, "", caption, (), (), album), int)
        for caption in ("Secret", "Secret", "Lake")
    )
    assert first == same != other


def post_with(network, user, media, audience):
    command = CreatePost(user, "", "", (), (media,), Choices(audience=audience))
    return network.row(network.run(user, command, Created).post).media[0].alt


@pytest.mark.parametrize("in_album", [False, True])
@pytest.mark.parametrize(("audience", "alt"), [(ME, ""), (CLOSE, ""), (EVERYONE, "Water")])
def test_an_alt_text_of_version_1_3_stays_with_its_readers(network, in_album, audience, alt):
    network.level = Level.VERSION_1_3
    ada = network.sign_up("ada")
    uploads = [new_upload(network, ada, "Water") for _ in range(3)]
    for post, media in uploads[:2]:
        if in_album:
            album = new_album(network, ada, audience)
            network.run(album, AddAlbumUpload(ada, album, post, media, AlbumPhotoMore()))
        else:
            post_with(network, ada, media, audience)
    for post in media_rows.get(network.rows, ada, uploads[1][1]).posts:
        network.run(ada, EditPost(ada, post, None, (), None, ((uploads[1][1], ""),)))
    network.settle()
    network.level = Level.VERSION_1_4
    shown, cleared, unused = [media for _, media in uploads]
    network.run(ada, FillAltAudiences())
    assert post_with(network, ada, shown, audience) == "Water"
    alts = [post_with(network, ada, media, EVERYONE) for media in (shown, cleared, unused)]
    assert alts == [alt, "", "Water"]


def test_a_new_site_needs_no_fill_of_alt_texts(network):
    new_upload(network, ada := network.sign_up("ada"), "Water")
    assert ALT_TEXTS_FILL.next_ms(network.rows, partition_of(ada)) is None


def test_the_alt_texts_of_many_posts_get_their_audiences_in_steps(network):
    network.level = Level.VERSION_1_3
    ada = network.sign_up("ada")
    media = [new_upload(network, ada, "Water")[1] for _ in range(7)]
    for media_id in media:
        for _ in range(STEP_ROWS // 6 + 1):
            post_with(network, ada, media_id, ME)
    network.level = Level.VERSION_1_4
    network.run(ada, FillAltAudiences())
    network.settle()
    assert {post_with(network, ada, media_id, EVERYONE) for media_id in media} == {""}
