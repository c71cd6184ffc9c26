"""Posts that are pinned to a profile."""

import re

from node.features.deletion.commands import DeleteAccount
from node.features.pins.commands import PINS, PinPost, pinned
from tests.node.social.media_fixture import all_rows
from tests.node.social.social_fixture import refused
from tests.node.web.visitors import Visitor


def test_three_own_published_posts_can_be_pinned(network, ann, bob):
    posts = [network.post(ann) for _ in range(4)]
    refused("forbidden", network.run, ann, PinPost(bob, posts[0], True))
    refused("conflict", network.run, ann, PinPost(ann, network.photo(ann).post, True))
    for post in posts[:3]:
        network.run(ann, PinPost(ann, post, True))
    refused("conflict", network.run, ann, PinPost(ann, posts[3], True))
    network.delete(ann, posts[0])
    network.run(ann, PinPost(ann, posts[3], True))
    network.run(ann, PinPost(ann, posts[2], False))
    assert pinned(network.rows, ann, bob) == [posts[3], posts[1]]
    network.run(ann, DeleteAccount(ann))
    assert not list(all_rows(network.rows, PINS))


async def test_a_profile_begins_with_the_pinned_posts_that_the_reader_may_see(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    old, new = [(await ada.post_photo())["id"] for _ in range(2)]
    path = f"/v1/users/{ada.id}/pinned"
    async with Visitor(node) as author:
        await author.sign_in("ada")
        assert re.findall(r'data-post="(\d+)"', (await author.get("/@ada")).text) == [new, old]
        await author.send(f"/p/{old}", f"/p/{old}/pin")
        assert re.findall(r'data-post="(\d+)"', (await author.get("/@ada")).text) == [old, new]
    grid = await ada.call("GET", f"/v1/users/{ada.id}/photos")
    assert [post["id"] for post in grid["photos"]] == [new, old]
    assert [(post["id"], post["pinned"]) for post in (await ben.call("GET", path))["posts"]] == [(old, True)]
    await ada.call("PATCH", f"/v1/posts/{old}", json={"audience": "followers"})
    assert (await ben.call("GET", path))["posts"] == []
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    assert (await ben.ask("GET", path)).status_code == 403
