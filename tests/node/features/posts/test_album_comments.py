"""An album's owner removes the comments that were written in that album, and no others."""

import pytest

from cluster.members import meta_rows
from cluster.partition.commands import FEATURE_LEVEL
from node.features.albums.commands import RemoveAlbumPhoto
from node.features.posts.comment_commands import AddComment, DeleteAlbumComment
from node.social.audiences import ME, InAlbum
from node.social.reaction_spans import OPEN, ReactionSpanKey
from tests.node.cluster_fixture import distributed_cluster
from tests.node.features.album_access.test_reactions import new_album, status, texts
from tests.node.features.albums.test_consent import Shared
from tests.node.features.albums.test_pages import news, upload
from tests.node.node_fixture import picture, running
from tests.node.social.social_fixture import refused, rows_with
from tests.node.web.visitors import Visitor


@pytest.mark.parametrize("level", [11, FEATURE_LEVEL])
@pytest.mark.parametrize("is_own_photo", [False, True])
def test_the_state_machine_checks_the_album_and_its_owner(network, ann, bob, cat, level, is_own_photo):
    network.level = level
    album = Shared(network, ann, ann if is_own_photo else bob, "")
    media, post = album.upload(), album.post
    command = AddComment(cat, post, "Rubbish", audience=ME, album=InAlbum(album.id, ""))
    first, second = (network.run(post, command)[0] for _ in range(2))
    network.level = FEATURE_LEVEL
    other = Shared(network, ann, bob, "")
    for actor, album_id in ((bob, album.id), (cat, album.id), (ann, other.id)):
        refused("not_found", network.run, post, DeleteAlbumComment(actor, first, album_id))
    network.run(post, DeleteAlbumComment(ann, first, album.id))
    network.settle()
    span = ReactionSpanKey(network.row(post).author, OPEN).encode().hex()  # It keeps the id as a time.
    assert network.row(post).comments == 1 and {key for key, _ in rows_with(network.rows, first)} <= {span}
    refused("not_found", network.run, post, DeleteAlbumComment(ann, first, album.id))
    album.run(RemoveAlbumPhoto(ann, album.id, media))
    refused("not_found", network.run, post, DeleteAlbumComment(ann, second, album.id))


async def say(user, post, text, **fields):
    return (await user.call("POST", f"{post}/comments", json={"text": text, **fields}))["id"]


@pytest.mark.slow
async def test_the_owner_removes_only_what_was_written_in_the_album(node, monkeypatch):
    # The albums share an upload, as those of version 1.3 can.
    monkeypatch.setattr("node.features.library.plans._shareable", lambda _uses, photo, _circle: photo.posts)
    ada, ben, cem, dan = [await node.sign_up(name) for name in ("ada", "ben", "cem", "dan")]
    own, other = [await new_album(owner, ben, audience="everyone") for owner in (ada, dan)]
    photo, _ = await upload(ben, own, 0), await upload(ben, other, 0)
    post, page = f"/v1/posts/{photo['post_id']}", f"/p/{photo['post_id']}"
    here = await say(cem, post, "Here", album_id=own.split("/")[-1])
    reply = await say(ben, post, "Reply", reply_to=here)
    there = await say(cem, post, "There", album_id=other.split("/")[-1])
    await node.settled()
    comments = (await ada.call("GET", f"{post}/comments"))["comments"]
    assert {comment["id"] for comment in comments if comment.get("in_my_album")} == {here, reply}
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        for path in (page, f"{own[3:]}/{photo['id']}", f"{page}/comments/{here}"):
            assert (await browser.get(path)).text.count('data-act="delete"') == 2
    for user, comment in ((ada, there), (dan, here), (cem, reply), (ada, 1023)):
        assert await status(user, "DELETE", f"/v1/comments/{comment}") == 404
    assert [await status(ada, "DELETE", f"/v1/comments/{reply}") for _ in range(2)] == [204, 404]
    await ben.call("PATCH", post, json={"audience": "everyone"})
    assert await status(ada, "DELETE", f"/v1/comments/{await say(cem, post, 'Public')}") == 403
    await ada.call("DELETE", f"/v1/comments/{here}")
    assert await texts(ben, post) == ["Public", "There"] and await news(cem) == []
    assert (await ben.call("GET", post))["comment_count"] == 2


@pytest.mark.slow
async def test_the_owner_waits_for_the_upgrade(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 11)
    async with running(tmp_path) as node:
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        photo = await upload(ben, await new_album(ada, ben), 0)
        comment = await say(ben, f"/v1/posts/{photo['post_id']}", "Early")
        assert await status(ada, "DELETE", f"/v1/comments/{comment}") in (409, 503)


@pytest.mark.slow
async def test_nodes_without_the_partitions_remove_comments(tmp_path):
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as members:
        ada, ben = [await members[0].node.sign_up(name) for name in ("ada", "ben")]
        photo = await ben.call("POST", f"{await new_album(ada, ben)}/uploads", files={"photo": picture()})
        for member in members:
            comment = await say(ben, f"/v1/posts/{photo['post_id']}", "Hello")
            await (await member.node.sign_in("ada")).call("DELETE", f"/v1/comments/{comment}")
