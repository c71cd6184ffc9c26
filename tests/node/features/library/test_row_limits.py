"""The library's commands and its index stay within the changes of one apply, which raises otherwise."""

import pytest

from node.features.album_access.rows import AlbumPhoto, AlbumPhotoMore, stored_order
from node.features.albums.commands import AddAlbumPhotos, AlbumChoices, CreateAlbum
from node.features.deletion.commands import DeleteAccount
from node.features.library.commands import (
    ITEMS_MAX,
    AddLibraryPhotos,
    EditPosts,
    MakeUploads,
    SetTimesTaken,
    TakeOutPhotos,
    TrashPhotos,
)
from node.features.media.derived_commands import DERIVED_MAX, AddDerived
from node.features.posts.choices import Choices
from node.features.posts.commands import ALBUM_MAX, Created, CreatePost, EditPost
from node.features.trash.commands import Passed, RestoreItems, Span
from node.social import library_rows
from node.social.album_uses import FORGOTTEN_AT_ONCE
from node.social.audiences import EVERYONE, ME
from node.social.hashtags import hashtags
from node.social.media import MEDIA_PER_PIECE, POSTS_PER_MEDIUM_MAX
from node.social.records import DerivedBlob
from tests.node.features.library.test_index import listed, steps, upload
from tests.node.social.test_row_limits import clip

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def every_medium_in_a_sheet(monkeypatch):
    monkeypatch.setattr(library_rows, "UNLISTED_MAX", 0)


def pass_all(network, command_of, items):
    """Send the items in as many commands as they need, after the sheets were made."""
    network.settle()
    while items:
        passed = steps(network, command_of(tuple(items)))
        assert passed and not any(step.code for step in passed), passed
        items = items[len(passed) :]
    network.settle()
    network.check()


def caption(word):
    return " ".join(f"#{word}{number}" for number in range(100))


def with_many_files(network, owner, media_id):
    blobs = (network.new_blob(media_id, owner) for _ in range(DERIVED_MAX))
    files = tuple(DerivedBlob(f"{number}.webp", blob) for number, blob in enumerate(blobs))
    network.run(owner, AddDerived(owner, media_id, network.medium(owner, media_id).original, files))
    return media_id


def delete_account(network, user):
    network.run(user, DeleteAccount(user))
    network.settle()
    network.collect_all()
    assert not network.dead_letters() and network.leftovers() == set()


@pytest.mark.parametrize("kind", ["photos", "videos"])
def test_the_largest_posts_are_changed(network, ann, kind):
    def medium():
        return (
            clip(network, ann)
            if kind == "videos"
            else with_many_files(network, ann, network.ready_medium(ann))
        )

    media = [tuple(medium() for _ in range(ALBUM_MAX)) for _ in range(3)]
    posts = [network.album(ann, *own).post for own in media]
    for text in (caption("dusk"), caption("dawn")):
        pass_all(network, lambda items, text=text: EditPosts(ann, items, text, hashtags(text)), posts)
    for audience in (ME, EVERYONE):
        pass_all(network, lambda items, audience=audience: EditPosts(ann, items, audience=audience), posts)
    pass_all(network, lambda items: MakeUploads(ann, items), [id for own in media[:2] for id in own])
    for _ in range(FORGOTTEN_AT_ONCE // ALBUM_MAX + 1):
        album = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk")))
        network.run(ann, AddAlbumPhotos(ann, album, tuple((posts[2], id) for id in media[2])))
    pass_all(network, lambda items: TrashPhotos(ann, items), [(posts[0], id) for id in media[0][1:]])
    network.run(ann, EditPost(ann, posts[2], None, (), None, (), media[1], Choices(audience=ME)))
    network.run(ann, EditPost(ann, posts[2], None, (), None, (), media[1][:1]))
    network.settle()
    span = Span(ann)
    while span:
        span = network.run(ann, RestoreItems(ann, span, with_links=True), Passed).rest
    network.settle()
    network.check()
    assert tuple(entry.media for entry in network.row(posts[0]).media) == media[0]
    assert len(stored_order(network.rows, album)) == ALBUM_MAX - 1  # The post has no room for the last.
    pass_all(network, lambda items: TakeOutPhotos(ann, items), [(posts[1], media[1][1:])])
    assert len(listed(network, ann, q="dawn")) == 2 * ALBUM_MAX
    delete_account(network, ann)


@pytest.mark.parametrize("size", [1, ALBUM_MAX])
def test_photos_in_the_most_posts_get_a_time(network, ann, size):
    media = [network.ready_medium(ann) for _ in range(max(size, 4))]
    text, shown = caption("dusk"), Choices(shows=("taken",))
    for start in range(0, len(media), size):
        for _ in range(POSTS_PER_MEDIUM_MAX - 1):
            command = CreatePost(ann, text, "", hashtags(text), tuple(media[start : start + size]), shown)
            network.run(ann, command, Created)
    pass_all(network, lambda items: MakeUploads(ann, items), media)
    pass_all(network, lambda items: SetTimesTaken(ann, items, "1998-07-12", 0), media[:4])
    assert listed(network, ann, period="1998") == media[3::-1]
    delete_account(network, ann)


@pytest.mark.parametrize("is_own", [True, False])
def test_the_most_photos_are_added_to_an_album(network, ann, bob, is_own):
    owner = ann if is_own else bob
    album = network.run(owner, CreateAlbum(owner, AlbumChoices(title="Walk", is_open=True)))
    details = AlbumPhotoMore("IMG_1.jpg", is_full_size=True, is_listed=True)
    uploads = [upload(network, ann) for _ in range(ITEMS_MAX)]
    network.settle()
    photos = tuple((media, AlbumPhoto(post, ann, details)) for post, media in uploads)
    network.run(album, AddLibraryPhotos(ann, album, photos))
    network.settle()
    network.check()
    assert (
        len(stored_order(network.rows, album)) == ITEMS_MAX and listed(network, ann, in_no_album=True) == []
    )
    pass_all(network, lambda items: EditPosts(ann, items, audience=EVERYONE), [post for post, _ in uploads])
    network.run(bob, DeleteAccount(bob))
    delete_account(network, ann)


def test_an_account_leaves_no_sheets_although_its_last_marks_had_to_wait(network, ann):
    for _ in range(MEDIA_PER_PIECE + 1):
        with_many_files(network, ann, network.row(network.post(ann)).media[0].media)
    network.settle()
    delete_account(network, ann)
