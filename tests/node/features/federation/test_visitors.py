"""Visitors see only what an account's own server shows on the web."""

import pytest

from cluster.members import meta_rows
from tests.node.features.federation.peers import (
    PUBLIC,
    note_of,
    peer_server,
    reserved_port,
    set_mode,
    site_flags,
)
from tests.node.features.federation.test_inbox import comments
from tests.node.node_fixture import running

WORDS = {"listedpost", "quietpost", "listedreply", "quietreply"}
LISTED = {"listedpost", "listedreply"}


async def written(node, ada, sam):
    """Let the actor write all WORDS, and return the paths that show them to members."""
    account, own = await sam.followed_by(ada), await ada.post_photo()
    for word, audience in (("listed", {}), ("quiet", {"to": [sam.followers], "cc": [PUBLIC]})):
        await sam.send(node, "Create", sam.photo_note(f"{word}post", **audience))
        await sam.send(node, "Create", sam.note(f"{word}reply", inReplyTo=note_of(node, own), **audience))
    posts = [post["id"] for post in await ada.feed() if post["id"] != own["id"]]
    replies = [comment["id"] for comment in await comments(ada, own["id"])]
    statuses = await ada.call("GET", f"/api/v1/accounts/{account}/statuses")
    assert len(posts) == len(replies) == 2 and len(statuses) == 4
    for post in posts:
        await ada.call("PUT", f"/v1/posts/{post}/repost")
    await node.settled()
    return [
        f"/@{sam.handle}", f"/v1/users/{account}/posts", f"/api/v1/accounts/{account}/statuses",
        f"/api/v1/accounts/{ada.id}/statuses", f"/p/{own['id']}", f"/v1/posts/{own['id']}/comments",
        f"/api/v1/statuses/{own['id']}/context",
        *(f"{path}/{post}" for post in posts for path in ("/p", "/v1/posts")),
        *(f"/api/v1/statuses/{status['id']}" for status in statuses),
    ]  # fmt: skip


async def seen(node, paths, user=None):
    answers = [await (user.ask("GET", path) if user else node.http.get(path)) for path in paths]
    assert {answer.status_code for answer in answers} <= {200, 404}
    return {word for word in WORDS for answer in answers if word in answer.text}


@pytest.mark.slow
async def test_visitors_see_what_the_actor_allows_now(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    paths = await written(node, ada, sam)
    assert await seen(node, paths) == WORDS
    for hides_to, hides_cc, shown in ((False, True, LISTED), (True, True, set()), (False, False, WORDS)):
        choices = {"hidesToPublicFromUnauthedWeb": hides_to, "hidesCcPublicFromUnauthedWeb": hides_cc}
        await sam.send(node, "Update", {**sam.document, **choices})
        assert await seen(node, paths) == shown
        assert await seen(node, paths, ada) == WORDS


@pytest.mark.slow
@pytest.mark.parametrize("hides", [False, True])
async def test_unlisted_notes_are_hidden_until_level_12_knows_the_choice(tmp_path, monkeypatch, hides):
    async with peer_server() as peer:
        with reserved_port() as holder:
            flags = site_flags(holder.getsockname()[1], peer.port)
            sam = peer.actor("sam", hidesCcPublicFromUnauthedWeb=hides)
            with monkeypatch.context() as patch:
                patch.setattr(meta_rows, "supported_level", lambda _: 11)
                async with running(tmp_path / "node", *flags) as node:
                    await set_mode(node, "open")
                    paths = await written(node, await node.sign_up("ada"), sam)
                    assert await seen(node, paths) == LISTED
            async with running(tmp_path / "node", *flags) as node:
                assert await seen(node, paths) == LISTED
                await sam.send(node, "Create", sam.photo_note())
                assert await seen(node, paths) == (LISTED if hides else WORDS)
