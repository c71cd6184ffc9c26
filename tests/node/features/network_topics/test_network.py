"""The built-in topics: who gets which events, and that private ones reach nobody else."""

from contextlib import nullcontext

import msgspec
import pytest

from node.features.accounts.commands import SetRole, UpdateProfile
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.close_friend_commands import AddCloseFriend
from node.features.follows.commands import Accept, Follow
from node.features.moderation.report_commands import MakeReport
from node.features.network_topics.service import network_topics
from node.features.posts.choices import Choices
from node.features.posts.commands import EditPost
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.features.posts.like_commands import Like
from node.features.topics.batches import decode
from node.features.topics.state.rows import NETWORK
from tests.node.features.topics.test_state import create
from tests.node.social.moderation_fixture import decide
from tests.node.social.social_fixture import refused

SITE = "https://photos.example"


@pytest.fixture
def topics(network):
    return network_topics(lambda: nullcontext(network.rows), lambda: SITE, 256)


async def seen(topics, viewer, name=NETWORK):
    """What a viewer reads from the beginning: the type and the value of each record."""
    topic, found = topics[name].built_in, []
    for number in (0, 3, 40, 200):
        offset = 1
        while True:
            fetched = await topic.read(number, offset, viewer, 1 << 20)
            for batch in fetched.batches:
                for place, record in decode(batch):
                    assert offset <= place < fetched.next
                    found.append((dict(record.headers)["type"].decode(), msgspec.json.decode(record.value)))
            if fetched.next == offset:
                break
            offset = fetched.next
    return found


def about(events, *types):
    return [value for kind, value in events if kind in types]


async def test_each_person_gets_what_concerns_them(network, topics, ann, bob, cat):
    post = network.post(ann)
    network.run(post, Like(bob, post))
    made = network.run(post, AddComment(bob, post, "Where?"), Added).comment
    network.run(ann, Follow(ann, bob))
    network.settle()
    for viewer in (ann, bob):
        found = await seen(topics, viewer)
        (liked,) = about(found, "liked")
        assert liked == {
            "post_id": str(post),
            "url": f"{SITE}/p/{post}",
            "user": {"id": str(bob), "username": "bob", "url": f"{SITE}/@bob"},
        }
        (said,) = about(found, "commented")
        assert said["comment_id"] == str(made) and said["url"].endswith(f"#comment-{made}")
        (followed,) = about(found, "followed")
        assert followed["user"]["username"] == "bob" and followed["accepted"]
        assert len(about(found, "posted")) == (viewer == ann)
    others = await seen(topics, cat)
    assert {kind for kind, _ in others} == {"published", "profile_changed"}
    assert [value["post_id"] for value in about(others, "published")] == [str(post)]
    assert await seen(topics, bob, "network.liked") == [("liked", liked)]


async def test_private_posts_and_their_end_only_concern_followers(network, topics, ann, bob, cat):
    network.run(ann, UpdateProfile(ann, private=True))
    network.run(ann, Follow(ann, bob))
    network.run(ann, Accept(ann, bob))
    network.settle()
    post = network.post(ann)
    network.settle()
    assert about(await seen(topics, bob), "published") and not about(await seen(topics, cat), "published")
    network.delete(ann, post)
    network.settle()
    network.run(ann, UpdateProfile(ann, private=False))  # later, everybody sees the account's posts
    network.run(ann, Follow(ann, cat))
    network.settle()
    assert about(await seen(topics, bob), "deleted") == [
        {"kind": "post", "id": str(post), "user_id": str(ann)}
    ]
    assert not about(await seen(topics, cat), "deleted")


async def test_a_smaller_audience_counts_as_a_deletion_for_those_who_lose_access(
    network, topics, ann, bob, cat
):
    for viewer in (bob, cat):
        network.run(ann, Follow(ann, viewer))
    network.run(ann, AddCloseFriend(ann, bob))
    post = network.post(ann)
    network.run(post, EditPost(ann, post, None, (), None, (), None, Choices(audience="close")))
    network.settle()
    assert not about(await seen(topics, bob), "deleted") and not about(await seen(topics, ann), "deleted")
    assert [one["id"] for one in about(await seen(topics, cat), "deleted")] == [str(post)]
    network.delete(ann, post)
    network.settle()
    assert len(about(await seen(topics, bob), "deleted")) == 1
    assert not about(await seen(topics, cat), "deleted")  # the post ended for its close friends only


async def test_people_who_block_each_other_get_nothing_of_each_other(network, topics, ann, bob):
    post = network.post(ann)
    network.run(post, Like(bob, post))
    made = network.run(post, AddComment(bob, post, "Where?"), Added).comment
    network.run(ann, Follow(ann, bob))
    network.run(ann, BlockUser(ann, bob))
    network.run(post, DeleteComment(ann, made))
    network.delete(ann, post)
    network.settle()
    names = str(await seen(topics, bob)).replace(str(bob), "")
    assert str(ann) not in names and str(post) not in names


async def test_moderators_get_reports_and_deletions_but_no_private_events(network, topics, ann, bob, cat):
    network.run(cat, SetRole(cat, "moderator"))
    post = network.post(ann)
    network.run(post, Like(bob, post))
    network.settle()
    network.run(bob, MakeReport(bob, "post", post, "spam", "Buy nothing here"))
    network.settle()
    (reported,) = about(await seen(topics, cat), "reported")
    assert (reported["kind"], reported["id"], reported["user_id"]) == ("post", str(post), str(ann))
    assert (reported["category"], reported["text"]) == ("spam", "Buy nothing here")
    assert reported["url"] == f"{SITE}/admin/queue/{reported['case_id']}"
    assert not about(await seen(topics, cat), "liked", "commented", "followed", "posted")
    for viewer in (ann, bob):
        assert not about(await seen(topics, viewer), "reported")
    decide(network, ann, "hide", ("post", post))
    network.settle()
    assert [one["id"] for one in about(await seen(topics, cat), "deleted")] == [str(post)]
    assert not about(await seen(topics, ann), "deleted")  # its author still sees it


async def test_everybody_learns_that_an_account_was_deleted(network, topics, ann, bob):
    network.post(ann)
    network.settle()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    found = await seen(topics, bob)
    assert about(found, "deleted") == [{"kind": "account", "id": str(ann), "user_id": str(ann)}]
    assert not about(found, "published")


def test_nobody_can_take_the_names_of_built_in_topics(network, ann):
    for name in ("network", "network.liked", "Network.x"):
        refused("conflict", create, network, ann, name)
    create(network, ann, "networks")
