"""The kind of a post, and for whom it is there in each state."""

import pytest

from node.features.albums.commands import CreateAlbumPost, ForEntry
from node.features.albums.upload_commands import CreateEntryPost
from node.features.contests.photo_commands import EntryPhotoReleased, entry_photo_released
from node.social.hiding import REVIEW
from node.social.post_kinds import is_upload, kind_of
from node.social.post_states import MODERATION, REMOVED, is_deleted, is_for_readers, is_gone
from node.social.visibility import find_post
from tests.node.social.media_fixture import JPEG
from tests.node.social.moderation_fixture import within
from tests.node.social.test_hiding import hide


def from_file(network, author, command_type, **fields):
    blob = network.picture()
    network.store_blob(blob, 77, author)
    post_id, media_id = network.run(author, command_type(author, blob, JPEG, 1000, 77, "", **fields))
    network.make_ready(media_id)
    return post_id


def test_each_way_to_make_a_post_gives_its_kind(network, ann):
    kinds = {
        network.post(ann): "post",
        from_file(network, ann, CreateAlbumPost): "upload",
        from_file(network, ann, CreateEntryPost, entry=ForEntry()): "entry",
    }
    for post_id, kind in kinds.items():
        assert kind_of(network.rows, post_id, network.row(post_id)) == kind
        assert is_upload(network.row(post_id)) == (kind != "post")


def test_a_released_entry_is_an_upload(network, ann):
    post_id = from_file(network, ann, CreateEntryPost, entry=ForEntry())
    within(network, post_id, entry_photo_released, 0, EntryPhotoReleased(post_id, deletes=False))
    assert kind_of(network.rows, post_id, network.row(post_id)) == "upload"


@pytest.mark.parametrize(
    ("state", "is_there_for"),
    [
        ("published", {"readers", "author", "moderators"}),
        (MODERATION, {"author", "moderators"}),
        (REVIEW, {"author", "moderators"}),
        (REMOVED, {"moderators"}),
        ("deleted", set()),
    ],
)
def test_each_state_keeps_a_post_from_the_right_people(network, ann, bob, state, is_there_for):
    post_id = network.post(ann)
    if state == "deleted":
        network.delete(ann, post_id)  # The row stays until the work has run.
    elif state != "published":
        hide(network, post_id, state)
    post = network.row(post_id)
    answers = {
        "readers": is_for_readers(post),
        "author": not is_gone(post),
        "moderators": not is_deleted(post),
    }
    assert {people for people, is_there in answers.items() if is_there} == is_there_for
    assert bool(find_post(network.rows, post_id, bob)) == answers["readers"]
    assert bool(find_post(network.rows, post_id, ann)) == answers["author"]
