"""Likes and edits of comments, turning them off, and the first ones in the feed."""

import pytest

from node.features.comments import commands
from node.features.comments.commands import EditComment, LikeComment, SetPostSwitches
from node.features.deletion.commands import DeleteAccount
from node.features.notifications.reads import notifications_page
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.features.posts.comment_mark_rows import COMMENT_LIKES, COMMENT_LIKES_GIVEN, COMMENT_MARKS
from node.features.posts.reads import comments_page
from node.features.posts.switch_rows import SWITCHES
from node.social.findings import OTHER, WORDS, Review
from tests.node.features.checks.test_site_checks import eventually
from tests.node.social.media_fixture import all_rows
from tests.node.social.social_fixture import avatar_url, refused
from tests.node.web.visitors import Visitor


@pytest.fixture
def post(network, ann):
    return network.post(ann)


@pytest.fixture
def comment(network, bob, post):
    return network.run(post, AddComment(bob, post, "Nice"), Added).comment


def listed(network, post, viewer):
    return comments_page(network.rows, post, viewer, None, 9, avatar_url).comments


def told(network, user):
    network.settle()
    return [
        notification.kind for notification in notifications_page(network.rows, user, None, 9).notifications
    ]


def test_a_like_counts_and_notifies_once(network, ann, bob, post, comment):
    counts = [network.run(post, LikeComment(ann, comment, wish)) for wish in (True, True, False, True)]
    assert (counts, told(network, bob)) == ([1, 1, 0, 1], ["comment_like"])
    assert [listed(network, post, viewer)[0].liked_by_me for viewer in (ann, bob, 0)] == [True, False, False]
    network.run(post, LikeComment(ann, comment, False))
    assert told(network, bob) == []


@pytest.mark.parametrize("deleted", ["comment", "post", "writer", "likers"])
def test_deletions_leave_no_like(network, ann, bob, post, comment, deleted, monkeypatch):
    monkeypatch.setattr(commands, "LIKES_PER_PIECE", 1)
    likers = [network.sign_up(name) for name in ("cem", "dan")]
    for user in likers:
        network.run(post, LikeComment(user, comment, True))
    if deleted == "comment":
        network.run(post, DeleteComment(bob, comment))
    elif deleted == "post":
        network.delete(ann, post)
    else:
        network.settle()
        for user in [bob] if deleted == "writer" else likers:
            network.run(user, DeleteAccount(user))
    network.settle()
    assert not [*all_rows(network.rows, COMMENT_LIKES), *all_rows(network.rows, COMMENT_LIKES_GIVEN)]
    left = [marks.likes for _, marks in all_rows(network.rows, COMMENT_MARKS)]
    assert left == ([0] if deleted == "likers" else [])


def test_an_edit_is_marked_and_notifies_new_mentions_once(network, ann, bob, post, comment):
    cem = network.sign_up("cem")
    refused("forbidden", network.run, post, EditComment(ann, comment, "Bad", None, ()))
    for text in ("@cem", "@cem, look"):
        network.run(post, EditComment(bob, comment, text, None, (cem,)))
    [edited] = listed(network, post, 0)
    assert edited.text == "@cem, look" and edited.edited_at and told(network, cem) == ["mention"]

    network.run(post, EditComment(bob, comment, "Doubtful", Review(WORDS, OTHER, "a word"), ()))
    network.settle()
    assert (listed(network, post, 0), network.row(post).comments) == ((), 0)
    refused("not_found", network.run, post, EditComment(bob, comment, "Harmless", None, ()))
    network.check()


def test_only_the_author_turns_comments_off(network, ann, bob, post, comment):
    refused("forbidden", network.run, post, SetPostSwitches(bob, post, True, None))
    network.run(post, SetPostSwitches(ann, post, True, None))
    refused("forbidden", network.run, post, AddComment(bob, post, "More"))
    refused("forbidden", network.run, post, EditComment(bob, comment, "More", None, ()))
    assert len(listed(network, post, 0)) == 1
    network.run(post, SetPostSwitches(ann, post, False, None))
    network.run(post, AddComment(bob, post, "More"))
    network.run(post, SetPostSwitches(ann, post, None, True))
    network.delete(ann, post)
    network.settle()
    assert not list(all_rows(network.rows, SWITCHES))


@pytest.mark.slow
async def test_the_feed_shows_the_first_comments_that_its_reader_may_see(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    post = (await ada.post_photo())["id"]
    await cem.follow(ada)
    path = f"/v1/posts/{post}/comments"
    first = (await ben.call("POST", path, json={"text": "One"}))["id"]
    await ada.call("POST", path, json={"text": "Reply", "reply_to": first})
    second = (await ada.call("POST", path, json={"text": "Two"}))["id"]
    await ada.call("POST", path, json={"text": "Three"})

    async def shown():
        await node.settled()
        pages = [await cem.call("GET", "/v1/feed?comments=true") for _ in range(3)]  # the last one is cached
        assert pages[0] == pages[2]
        return [comment["text"] for comment in pages[0]["posts"][0]["first_comments"]]

    assert await shown() == ["One", "Two"]
    assert "first_comments" not in (await cem.call("GET", "/v1/feed"))["posts"][0]
    assert (await ben.call("PATCH", f"/v1/comments/{first}", json={"text": "Sunrise"}))["edited_at"]
    assert (await ben.ask("PATCH", f"/v1/comments/{first}", json={"text": " "})).status_code == 422
    assert await shown() == ["Sunrise", "Two"]
    await ben.call("POST", f"/v1/users/{cem.id}/block")
    assert await shown() == ["Two", "Three"]
    assert (await cem.ask("POST", f"/v1/comments/{first}/like")).status_code == 404
    assert (await cem.call("POST", f"/v1/comments/{second}/like"))["like_count"] == 1
    await ada.call("DELETE", f"/v1/comments/{second}")
    assert await shown() == ["Three"]

    async with Visitor(node) as author:
        await author.sign_in("ada")
        assert "Sunrise" in (await author.get("/")).text
        await author.send(f"/p/{post}", f"/p/{post}/switches", comments="off")
        assert "Comments are turned off" in (await author.get(f"/p/{post}")).text
    assert (await cem.ask("POST", path, json={"text": "More"})).status_code == 403
    await ada.call("PATCH", f"/v1/posts/{post}", json={"audience": "me"})
    assert (await ben.ask("POST", f"/v1/comments/{first}/like")).status_code == 404
    assert (await ben.ask("PATCH", f"/v1/comments/{first}", json={"text": "Hm"})).status_code == 404


@pytest.mark.slow
async def test_edits_and_new_usernames_are_checked_for_forbidden_words_and_edits_are_searched(node):
    words = [{"entry": "bad"}, {"entry": "worse", "action": "reject"}]
    assert (await node.admin.post("/v1/admin/forbidden-words", json={"words": words})).status_code == 204
    ada = await node.sign_up("ada")
    comments = f"/v1/posts/{(await ada.post_photo())['id']}/comments"
    path = f"/v1/comments/{(await ada.call('POST', comments, json={'text': 'heron'}))['id']}"

    async def search(word):
        return (await ada.call("GET", f"/v1/search?kind=comments&q={word}"))["comments"]

    await eventually(lambda: search("heron"))
    await ada.call("PATCH", path, json={"text": "egret"})
    await eventually(lambda: search("egret"))
    assert not await search("heron")

    assert (await ada.ask("PATCH", path, json={"text": "worse"})).json()["code"] == "text_not_allowed"
    assert (await ada.call("PATCH", path, json={"text": "bad"}))["in_review"]
    assert (await ada.call("GET", comments))["comments"] == []
    renamed = await ada.ask("PUT", "/v1/users/me/username", json={"username": "bad"})
    assert renamed.json()["code"] == "text_not_allowed"


@pytest.mark.slow
async def test_readers_share_first_comments_unless_something_sets_them_apart(node):
    ada, ben, cem, dee = [await node.sign_up(name) for name in ("ada", "ben", "cem", "dee")]
    post = (await ada.post_photo())["id"]
    path = f"/v1/posts/{post}/comments"
    for reader in (cem, dee):
        await reader.follow(ada)
    first = (await ben.call("POST", path, json={"text": "One"}))["id"]
    for text in ("Two", "Three"):
        await ada.call("POST", path, json={"text": text})

    async def shown():
        """Return the comments of Cem and of Dee; a liked one has a star."""
        await node.settled()
        feeds = [await reader.call("GET", "/v1/feed?comments=true") for reader in (cem, dee)]
        comments = [feed["posts"][0]["first_comments"] for feed in feeds]
        return [" ".join(one["text"] + "*" * one.get("liked_by_me", 0) for one in own) for own in comments]

    await cem.call("POST", f"/v1/comments/{first}/like")
    assert await shown() == ["One* Two", "One Two"]
    await dee.call("POST", f"/v1/users/{ben.id}/mute")
    assert await shown() == ["One* Two", "Two Three"]
    await dee.call("DELETE", f"/v1/users/{ben.id}/mute")
    await dee.follow(ben)
    await cem.call("POST", "/v1/reports", json={"kind": "user", "id": ben.id, "category": "spam"})
    await node.settled()
    [case] = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    await node.admin.post(
        f"/v1/admin/cases/{case['id']}/decide", json={"actions": ["limit"], "reason": "spam"}
    )
    assert await shown() == ["Two Three", "One Two"]
