"""An approval covers the photos that the person saw, and no others."""

import re

import pytest

from cluster.members import meta_rows
from tests.node.features.answers import problem
from tests.node.node_fixture import picture, running
from tests.node.web.visitors import Visitor


class TaggedPost:
    """A post of Ada with two photos. Ben, who approves tags first, is tagged in the first."""

    async def create(self, node):
        self.node, self.ada, self.ben = node, await node.sign_up("ada"), await node.sign_up("ben")
        posts = [await self.ada.post_photo(picture((shade, 0, 0))) for shade in (0, 200)]
        self.id, self.path = posts[0]["id"], f"/v1/posts/{posts[0]['id']}"
        self.first, self.second = (post["media"][0]["id"] for post in posts)
        await self.ben.call("PUT", "/v1/users/me/tag-settings", json={"approve_first": True})
        await self.show(self.first, self.second)
        await self.tag(self.first)
        return self

    async def show(self, *media):
        await self.ada.call("PATCH", self.path, json={"media_ids": media})

    async def tag(self, *media):
        people = [{"user_id": self.ben.id, "media_id": medium} for medium in media]
        return await self.ada.ask("PUT", f"{self.path}/people", json={"people": people})

    async def approve(self, query=""):
        await self.node.settled()
        await self.ben.call("PUT", f"{self.path}/people/me{query}")

    async def seen(self):
        """Return the photos in which visitors see the tag, and whether Ben has a request."""
        await self.node.settled()
        people = (await self.node.http.get(f"{self.path}/people")).json()["people"]
        listed = (await self.node.http.get(f"/v1/users/{self.ben.id}/tagged")).json()["posts"]
        assert bool(listed) == bool(people)
        requests = (await self.ben.call("GET", "/v1/users/me/tag-requests"))["posts"]
        return [tag["media_id"] for tag in people], bool(requests)


@pytest.fixture
async def post(node):
    return await TaggedPost().create(node)


@pytest.mark.slow
async def test_a_tag_in_another_photo_needs_another_approval(post):
    await post.approve()
    await post.show(post.second, post.first)
    await post.tag(post.first)
    assert await post.seen() == ([post.first], False)
    await post.tag(post.first, post.second)
    assert await post.seen() == ([post.first], True)
    await post.show(post.second)
    await post.tag(post.second)
    assert await post.seen() == ([], True)
    await post.approve()
    assert await post.seen() == ([post.second], False)


async def test_a_photo_that_was_absent_during_the_approval_waits(post):
    await post.tag(post.first, post.second)
    await post.show(post.first)
    await post.approve()
    await post.show(post.first, post.second)
    assert await post.seen() == ([post.first], True)


@pytest.mark.slow
async def test_an_outdated_page_approves_only_what_it_showed(post, node):
    await node.settled()
    async with Visitor(node) as ben:
        await ben.sign_in("ben")
        pages = [(await ben.get(path)).text for path in ("/settings/tags", f"/p/{post.id}")]
        await post.tag(post.second)
        await ben.send("/settings/tags", f"/p/{post.id}/people/me", approve="1", media_ids=post.first)
    await post.approve(f"?media_ids={post.first}")
    assert await post.seen() == ([], True)
    assert [re.findall(r'name="media_ids" value="(\d+)"', page) for page in pages] == [[post.first]] * 2


@pytest.mark.slow
async def test_a_tag_that_needs_approval_cannot_move_while_a_cluster_is_upgraded(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with running(tmp_path / "node") as node:
        post = await TaggedPost().create(node)
        await post.approve()
        problem(await post.tag(post.second), 409, "conflict")
        assert (await post.tag(post.first)).is_success
        assert await post.seen() == ([post.first], False)
        await post.ben.call("PUT", "/v1/users/me/tag-settings", json={"approve_first": False})
        assert (await post.tag(post.second)).is_success
