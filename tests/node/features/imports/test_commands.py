"""Imported posts: their dates and order, where they appear, and that repeating an import creates nothing."""

import pytest

from cluster.partition.commands import Refused
from node.features.accounts.commands import UpdateProfile
from node.features.follows.commands import Follow
from node.features.imports import linked_post_commands as linked_posts
from node.features.imports.commands import (
    AddImportedPhotos,
    FileDetails,
    Imported,
    ImportedCaption,
    ImportedComment,
    ImportedFile,
    ImportedPhoto,
    ImportPost,
    StartImported,
    own_post,
    waiting_media,
)
from node.features.imports.linked_post_commands import AddLinkedPost, ClearLinkedPosts, EndLinkedPost
from node.features.notifications import reads as notifications
from node.features.posts.choices import Choices
from node.features.posts.commands import EditPost
from node.features.posts.like_commands import Like
from node.features.posts.reads import grid_page
from node.social import changes, media, publication
from node.social.guest_photos import photos_of
from node.social.people import user_view
from node.social.records import COMMENTS
from node.social.validation import id_ms
from storage.ids import partition_of
from tests.node.social.social_fixture import DAY_MS, avatar_url, refused

YEAR_MS = 365 * DAY_MS


def ids(network, author, viewer):
    return [seen.id for seen in grid_page(network.rows, author, viewer, None, 50).posts]


def test_imported_posts_are_ordered_by_their_dates_and_in_no_timeline(network, ann, bob):
    network.run(ann, Follow(ann, bob))
    own = network.post(ann)
    network.settle()
    before = len(network.changes)
    old, older, oldest = (
        network.import_post(ann, str(years), network.now - years * YEAR_MS).post for years in (1, 2, 3)
    )
    assert ids(network, ann, ann) == [own, old, older, oldest]
    assert ids(network, ann, bob) == [own]  # the others have no variants yet
    network.start_imported(ann)
    network.settle()
    network.check()
    assert ids(network, ann, bob) == [own, old, older, oldest]
    assert user_view(network.rows, ann, bob, avatar_url).post_count == 4
    written = [changes.decode(change.body) for change in network.changes[before:]]
    assert written == [changes.Edited(ann, post) for post in (old, older, oldest)]
    assert network.row(old).created_ms < network.now - YEAR_MS < id_ms(old)
    network.run(old, Like(bob, old))
    network.delete(ann, older)
    network.settle()
    network.check()
    assert ids(network, ann, bob) == [own, old, oldest]
    assert user_view(network.rows, ann, bob, avatar_url).post_count == 3
    assert not notifications.notifications_page(network.rows, bob, None, 10).notifications


def test_a_repeated_import_creates_nothing_until_the_post_is_deleted(network, ann, bob):
    first = network.import_post(ann, "a", 5)
    assert first.is_new
    again = network.import_post(ann, "a", 5)
    assert (again.post, again.is_new) == (first.post, False)
    assert network.import_post(bob, "a", 5).is_new
    assert own_post(network.rows, ann, first.post) and not own_post(network.rows, bob, first.post)
    network.delete(ann, first.post)
    network.settle()
    assert not own_post(network.rows, ann, first.post)
    assert network.import_post(ann, "a", 5).is_new
    network.settle()
    network.collect_all()
    network.check()


def test_imported_drafts_stay_hidden_until_they_are_published(network, ann, bob):
    draft = network.import_post(ann, "a", 5, 3, choices=Choices(draft=True)).post
    network.start_imported(ann)
    network.settle()
    network.check()
    assert ids(network, ann, bob) == ids(network, ann, ann) == []
    network.run(ann, EditPost(ann, draft, None, (), None, (), choices=Choices(draft=False)))
    network.settle()
    network.check()
    assert ids(network, ann, bob) == [draft]
    assert publication.is_imported(network.row(draft))


def test_a_new_date_moves_an_imported_post(network, ann):
    new, old = (network.import_post(ann, str(at), at * DAY_MS).post for at in (20, 10))
    network.start_imported(ann)
    assert ids(network, ann, ann) == [new, old]
    network.run(ann, EditPost(ann, old, None, (), None, (), choices=Choices(date="1999")))
    assert ids(network, ann, ann) == [old, new]
    network.run(ann, EditPost(ann, old, None, (), None, (), choices=Choices(date="")))
    assert ids(network, ann, ann) == [new, old]
    network.settle()
    network.check()


def test_a_post_is_deleted_while_its_photos_wait(network, ann):
    post = network.import_post(ann, "a", 5, 10).post
    assert len(waiting_media(network.rows, partition_of(ann), 100)) == 10
    network.run(ann, UpdateProfile(ann, private=True))
    network.delete(ann, post)
    network.settle()
    assert waiting_media(network.rows, partition_of(ann), 100) == []
    network.check()


def test_uploaded_media_can_be_imported_once(network, ann, bob):
    medium = network.ready_medium(ann)
    files = (ImportedFile("Hills", media=medium),)

    def imported(author, mark, files=files, created_ms=5):
        network.run(author, ImportPost(author, mark * 16, created_ms, "", "", (), files, False))

    refused("invalid_field", imported, bob, b"a")
    imported(ann, b"a")
    refused("conflict", imported, ann, b"b")
    refused("invalid_field", imported, ann, b"c", ())
    refused("invalid_field", imported, ann, b"c", files, network.now + DAY_MS)
    network.settle()
    network.check()
    assert network.row(next(iter(ids(network, ann, bob)))).media[0].alt == "Hills"


def test_a_draft_that_was_never_published_becomes_a_post_like_any_other(network, ann, bob):
    network.run(bob, Follow(bob, ann))
    draft = network.import_post(ann, "a", 5, choices=Choices(draft=True), is_unpublished=True).post
    network.start_imported(ann)
    network.settle()
    network.run(ann, EditPost(ann, draft, None, (), None, (), choices=Choices(draft=False)))
    network.settle()
    network.check()
    assert not publication.is_imported(network.row(draft)) and ids(network, ann, bob) == [draft]
    assert id_ms(draft) < id_ms(network.row(draft).published)
    network.delete(ann, draft)
    network.settle()
    network.check()


def test_comments_and_photos_of_guests_come_with_a_post(network, ann):
    comments = tuple(ImportedComment(f"No. {number}", number + 1) for number in range(3))
    post = network.import_post(ann, "a", 5, comments=comments).post
    photos = tuple(ImportedPhoto("Eve", network.imported_file(ann)) for _ in range(2))
    for _ in range(2):  # a repetition adds nothing
        network.run(ann, AddImportedPhotos(ann, post, photos))
    network.start_imported(ann)
    network.settle()
    network.check()
    found = [
        (comment.author, comment.text, comment.created_ms) for _, comment in COMMENTS.scan(network.rows, post)
    ]
    assert found == [(ann, f"No. {number}", number + 1) for number in (2, 1, 0)]
    assert [photo.name for _, photo in photos_of(network.rows, post)] == ["Eve", "Eve"]
    assert network.row(post).comments == 3
    with pytest.raises(Refused):
        network.import_post(ann, "b", 5, comments=comments * 34)
    network.delete(ann, post)
    network.settle()
    network.collect_all()
    network.check()


def test_focal_points_and_subtitles_are_kept_when_media_are_processed(network, ann):
    photo = network.imported_file(ann)
    text = network.imported_file(ann)
    subtitles = ImportedCaption("de", "Deutsch", text.hash, text.provisional)
    video = network.imported_file(ann, mime="video/mp4")
    details = (FileDetails((20, 80)), FileDetails(None, (subtitles,)))
    command = ImportPost(ann, b"x" * 16, 5, "", "", (), (photo, video), False, details=details)
    post = network.run(ann, command, Imported).post
    network.settle()
    network.check()
    first, second = (entry.media for entry in network.row(post).media)
    assert media.get(network.rows, ann, first).more.focus == (20, 80)
    network.run(ann, StartImported((first, second)), int)
    network.make_ready(first)
    network.make_video_ready(second)
    network.settle()
    network.check()
    assert media.get(network.rows, ann, first).more.focus == (20, 80)
    [caption] = network.row(post).more.media[1].video.captions
    assert (caption.language, caption.blob) == ("de", text.hash)


def test_posts_that_wait_for_photos_of_other_servers(network, ann):
    marks = [bytes([number]) * 16 for number in range(4)]
    for mark in marks * 2:
        network.run(ann, AddLinkedPost(ann, mark, "Sea", b"{}"))
    network.run(ann, EndLinkedPost(ann, marks[0], 7))
    network.run(ann, EndLinkedPost(ann, marks[1], 0, "status 404"))
    network.run(ann, EndLinkedPost(ann, marks[1], 9))  # the result is known already
    waiting, imported, failed = (
        linked_posts.linked_posts(network.rows, ann, state, None, 10) for state in linked_posts.STATES
    )
    assert [mark for mark, _ in waiting] == marks[2:]
    assert [(mark, one.post, one.request) for mark, one in imported] == [(marks[0], 7, b"")]
    assert [one.reason for _, one in failed] == ["status 404"]
    network.run(ann, AddLinkedPost(ann, marks[1], "Sea", b"{}"))  # another attempt
    assert len(linked_posts.linked_posts(network.rows, ann, linked_posts.WAITING, None, 10)) == 3
    [(owner, row)] = linked_posts.linked_owners(network.rows, partition_of(ann))
    assert (owner, row.posts, row.waiting) == (ann, 4, 3)
    assert network.run(ann, ClearLinkedPosts(ann), bool)
    assert not list(linked_posts.linked_owners(network.rows, partition_of(ann)))
