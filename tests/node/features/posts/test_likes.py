"""Likes and comments: counts, lists on both sides, refusals, and deletions while messages are pending."""

import pytest

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion import commands as account_deletion
from node.features.follows.commands import Follow, Unfollow
from node.features.posts import comment_commands as comments
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.features.posts.like_commands import Like, Likes, Unlike
from node.social import records as tables
from tests.node.social.social_fixture import refused


@pytest.fixture
def cat(network):
    return network.sign_up("cat", partition=3)  # in the partition after ann's


@pytest.fixture
def post(network, ann):
    return network.post(ann)


def likes_given(network, viewer):
    return [key.post for key, _ in tables.LIKES_GIVEN.scan(network.rows, viewer)]


def comments_made(network, author):
    return [key.comment for key, _ in tables.COMMENTS_MADE.scan(network.rows, author)]


# --- likes ---------------------------------------------------------------------------------------------
def test_likes_are_idempotent_and_counted(network, post, ann, bob, cat):
    assert network.run(post, Unlike(bob, post), Likes) == Likes(0, False)
    assert network.run(post, Like(bob, post), Likes) == Likes(1, True)
    assert network.run(post, Like(bob, post), Likes) == Likes(1, True)
    assert network.run(post, Like(cat, post), Likes) == Likes(2, True)
    assert network.run(post, Like(ann, post), Likes) == Likes(3, True)
    network.settle()
    assert [likes_given(network, user) for user in (ann, bob, cat)] == [[post]] * 3
    assert network.run(post, Unlike(bob, post), Likes) == Likes(2, False)
    assert network.run(post, Unlike(bob, post), Likes) == Likes(2, False)
    network.settle()
    assert likes_given(network, bob) == []
    network.check()


def test_likes_are_listed_newest_first(network, post, bob, cat):
    for command in (Like(bob, post), Like(cat, post), Unlike(bob, post), Like(bob, post)):
        network.run(post, command)
    assert [end.user for _, end in tables.LIKE_LIST.scan(network.rows, post)] == [bob, cat]


def test_the_like_of_a_deleted_user_is_removed(network, post, bob, cat):
    network.run(post, Like(cat, post))
    network.run(post, Like(bob, post))
    network.run(bob, account_deletion.DeleteAccount(bob))
    network.settle()
    assert network.row(post).likes == 1
    network.check()


def test_a_like_of_an_unknown_user_is_removed(network, post):
    network.run(post, Like(12345 << 23, post))
    network.settle()
    assert network.row(post).likes == 0
    network.check()


def test_a_late_removal_does_not_end_a_newer_like(network, post, bob):
    network.run(post, Like(bob, post))
    old = tables.LIKES.get(network.rows, tables.LIKES.key(post, bob)).version
    network.run(post, Unlike(bob, post))
    network.run(post, Like(bob, post))
    network.settle()
    new = tables.LIKES.get(network.rows, tables.LIKES.key(post, bob)).version
    assert new > old
    given_row = tables.LIKES_GIVEN.get(network.rows, tables.LIKES_GIVEN.key(bob, post))
    assert given_row.version == new
    network.check()


def test_a_post_and_its_liker_can_be_deleted_while_messages_are_pending(network, post, ann, bob):
    """A like, the deletion of the post and the deletion of the liker happen at the same time."""
    network.run(post, Like(bob, post))
    network.delete(ann, post)
    network.run(bob, account_deletion.DeleteAccount(bob))
    network.settle()
    network.check()
    assert network.row(post) is None


@pytest.mark.slow
def test_many_likes_of_a_deleted_user_are_removed_in_pieces(network, ann, bob):
    liked = [network.post(ann) for _ in range(account_deletion.OBJECTS_PER_PIECE + 10)]
    for post in liked:
        network.run(post, Like(bob, post))
    network.settle()
    network.run(bob, account_deletion.DeleteAccount(bob))
    network.settle()
    assert all(network.row(post).likes == 0 for post in liked)
    network.check()


# --- permissions ---------------------------------------------------------------------------------------
def commands(post, user):
    return Like(user, post), Unlike(user, post), AddComment(user, post, "oh")


def test_only_followers_can_like_and_comment_on_posts_of_a_private_account(network, post, ann, bob):
    network.run(ann, Follow(ann, bob))
    network.settle()
    network.run(ann, UpdateProfile(ann, private=True))
    for command in commands(post, bob):
        network.run(post, command)
    network.run(ann, Unfollow(ann, bob))
    for command in commands(post, bob):
        refused("not_found", network.run, post, command)
    network.settle()
    network.check()


@pytest.mark.parametrize("turned", [False, True])
def test_a_block_prevents_likes_and_comments_in_both_directions(network, post, ann, bob, turned):
    one, other = (bob, ann) if turned else (ann, bob)
    network.run(one, BlockUser(one, other))
    network.settle()
    for command in commands(post, bob):
        refused("not_found", network.run, post, command)


def test_posts_of_a_suspended_account_cannot_be_liked(network, post, ann, bob):
    network.run(ann, Suspend(ann))
    for command in commands(post, bob):
        refused("not_found", network.run, post, command)


def test_unknown_posts_and_comments_are_not_found(network, ann, bob):
    for command in commands(ann + 7, bob):
        refused("not_found", network.run, ann, command)
    refused("not_found", network.run, ann, DeleteComment(bob, ann + 7))


# --- comments ------------------------------------------------------------------------------------------
def test_comments_are_counted_and_listed_for_their_author(network, post, bob):
    first = network.run(post, AddComment(bob, post, "one"), Added)
    second = network.run(post, AddComment(bob, post, "two"), Added)
    assert first.created_ms == network.now - 1
    network.settle()
    assert network.row(post).comments == 2
    assert comments_made(network, bob) == [first.comment, second.comment]
    texts = [row.text for _, row in tables.COMMENTS.scan(network.rows, post)]
    assert texts == ["two", "one"]
    network.run(post, DeleteComment(bob, first.comment))
    network.settle()
    assert comments_made(network, bob) == [second.comment]
    refused("not_found", network.run, post, DeleteComment(bob, first.comment))
    network.check()


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("", "invalid_field"),
        ("a", None),
        ("\U0001f30a" * comments.COMMENT_MAX, None),
        ("a" * (comments.COMMENT_MAX + 1), "invalid_field"),
        ("a\0", "invalid_field"),
        ("שלום \u202e abc", None),
    ],
)
def test_only_valid_comments_are_accepted(network, post, bob, text, code):
    if code:
        refused(code, network.run, post, AddComment(bob, post, text))
    else:
        network.run(post, AddComment(bob, post, text))


def test_a_comment_can_be_deleted_by_its_author_and_the_author_of_the_post(network, post, ann, bob, cat):
    def comment():
        return network.run(post, AddComment(bob, post, "oh"), Added).comment

    network.run(post, DeleteComment(bob, comment()))
    network.run(post, DeleteComment(ann, comment()))
    last = comment()
    refused("forbidden", network.run, post, DeleteComment(cat, last))
    network.run(ann, BlockUser(ann, cat))
    refused("not_found", network.run, post, DeleteComment(cat, last))
    network.run(ann, BlockUser(ann, bob))
    # users may delete their own comments on posts that are hidden from them
    network.run(post, DeleteComment(bob, last))
    network.settle()
    network.check()


def test_the_comments_of_a_deleted_user_are_removed(network, post, bob, cat):
    network.run(post, AddComment(bob, post, "before"))
    network.settle()
    network.run(post, AddComment(bob, post, "under way"))
    network.run(post, AddComment(cat, post, "stays"))
    network.run(bob, account_deletion.DeleteAccount(bob))
    network.settle()
    assert network.row(post).comments == 1
    network.check()


def test_a_comment_can_be_deleted_while_its_author_is_deleted(network, post, ann, bob):
    comment = network.run(post, AddComment(bob, post, "oh"), Added).comment
    network.run(bob, account_deletion.DeleteAccount(bob))
    network.run(post, DeleteComment(ann, comment))
    network.settle()
    assert network.row(post).comments == 0
    network.check()
