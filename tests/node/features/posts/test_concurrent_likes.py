"""Concurrent likes are answered before their commit, but no read of a single node misses them."""

import pytest
import trio


@pytest.mark.slow
async def test_a_visitor_sees_all_likes_that_were_acknowledged(node):
    people = [await node.sign_up(f"user{number}") for number in range(6)]
    path = f"/v1/posts/{(await people[0].post_photo())['id']}"

    async def like_and_read(user):
        acknowledged = (await user.call("POST", f"{path}/like"))["like_count"]
        assert (await node.http.get(path)).json()["like_count"] >= acknowledged

    async with trio.open_nursery() as nursery:
        for user in people:
            nursery.start_soon(like_and_read, user)
