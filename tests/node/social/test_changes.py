"""Encoded changes of timelines, which partitions store in their change streams."""

import msgspec
import pytest

from cluster.partition import change_stream
from node.features.accounts.commands import UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Accept, Follow
from node.features.moderation.decision_commands import UndoDecision
from node.features.posts.commands import EditPost
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.features.posts.like_commands import Like, Unlike
from node.social import changes
from node.social import records as tables
from node.social.changes import Published, Restricted, Withdrawn
from node.social.feature_levels import Level
from storage.ids import partition_of
from tests.node.social.moderation_fixture import MODERATOR, decide


@pytest.mark.parametrize("change", [Published(1, 2, 3), Withdrawn(1, 2, 3), Restricted(1)])
def test_round_trip(change):
    assert changes.decode(changes.encode(change)) == change


def test_changes_of_a_newer_version_are_skipped():
    assert changes.decode(msgspec.msgpack.encode([9999, 1, "text"])) == changes.Unknown(9999)


@pytest.mark.parametrize("fields", [[7, 1], [], ["Published", 1, 2, 3]])
def test_malformed_changes_cannot_be_decoded(fields):
    with pytest.raises((msgspec.DecodeError, IndexError)):
        changes.decode(msgspec.msgpack.encode(fields))


def test_the_stored_format_of_changes_is_frozen():
    assert changes.encode(Published(1, 2, 3)) == bytes.fromhex("9401010203")
    assert changes.encode(Withdrawn(1, 2, 3)) == bytes.fromhex("9402010203")
    assert changes.encode(Restricted(1)) == bytes.fromhex("920301")


# --- what the state machine writes ---------------------------------------------------------------------
@pytest.fixture
def post(network, ann):
    return network.post(ann)


def written(network, owner, after=0):
    """The changes in the stream of the owner's partition, after an offset."""
    records = change_stream.read_from(network.rows, partition_of(owner), after + 1)
    return list(changes.decode_all(records))


def end_of(network, owner):
    return len(written(network, owner))


def test_likes_and_comments_are_in_the_stream_of_the_post(network, post, ann, bob):
    start = end_of(network, ann)
    network.run(post, Like(bob, post))
    network.run(post, Like(bob, post))  # changes nothing
    version = tables.LIKES.get(network.rows, tables.LIKES.key(post, bob)).version
    network.run(post, Unlike(bob, post))
    first = network.run(post, AddComment(bob, post, "oh"), Added).comment
    network.run(post, DeleteComment(bob, first))
    assert written(network, ann, start) == [
        changes.Liked(ann, post, bob, version),
        changes.Unliked(ann, post, bob),
        changes.Commented(ann, post, first, bob),
        changes.CommentWithdrawn(ann, post, first, bob),
    ]


def test_what_a_deleted_account_did_is_withdrawn(network, post, ann, bob):
    network.run(post, Like(bob, post))
    comment = network.run(post, AddComment(bob, post, "oh"), Added).comment
    network.run(ann, Follow(ann, bob))
    network.settle()
    start = end_of(network, ann)
    network.run(bob, DeleteAccount(bob))
    network.settle()
    assert set(written(network, ann, start)) == {
        changes.Unliked(ann, post, bob),
        changes.CommentWithdrawn(ann, post, comment, bob),
        changes.Unfollowed(ann, bob),
    }


def test_comments_that_moderators_hide_and_show_are_in_the_stream(network, post, ann, bob):
    comment = network.run(post, AddComment(bob, post, "oh"), Added).comment
    network.settle()
    start = end_of(network, ann)
    decision = decide(network, bob, "remove", ("comment", comment))
    network.settle()
    network.run(bob, UndoDecision(bob, decision, MODERATOR, False))
    network.settle()
    assert written(network, ann, start) == [
        changes.CommentWithdrawn(ann, post, comment, bob),
        changes.Commented(ann, post, comment, bob),
    ]


def test_follows_requests_and_blocks_are_in_the_stream_of_the_followed(network, ann, bob):
    network.run(ann, UpdateProfile(ann, private=True))
    start = end_of(network, ann)
    network.run(ann, Follow(ann, bob))
    network.run(ann, Accept(ann, bob))
    network.run(ann, BlockUser(ann, bob))
    assert written(network, ann, start) == [
        changes.Followed(ann, bob, granted=False),
        changes.Followed(ann, bob, granted=True),
        changes.Unfollowed(ann, bob),
        Restricted(ann),
    ]


def test_edits_of_posts_and_profiles_are_in_the_stream(network, post, ann):
    start = end_of(network, ann)
    network.run(ann, EditPost(ann, post, "new", (), None, ()))
    network.run(ann, EditPost(ann, post, "new", (), None, ()))  # changes nothing
    network.run(ann, UpdateProfile(ann, bio="new"))
    assert written(network, ann, start) == [changes.Edited(ann, post), changes.ProfileChanged(ann)]


def test_older_clusters_write_only_what_older_nodes_can_decode(network, post, ann, bob):
    network.level = Level.CONVERSATIONS - 1
    start = end_of(network, ann)
    network.run(post, Like(bob, post))
    network.run(ann, Follow(ann, bob))
    network.run(ann, UpdateProfile(ann, bio="new"))
    assert written(network, ann, start) == []
