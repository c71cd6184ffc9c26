"""Likes and comments of several clients at once, which are answered before their rows can be read."""

from functools import partial

import pytest
import trio


@pytest.mark.slow
async def test_tokens_show_concurrent_likes_and_an_ended_session_is_refused_at_once(node):
    users = [await node.sign_up(f"user{number}") for number in range(8)]
    path = f"/v1/posts/{(await users[0].post_photo())['id']}"

    async def react(user):
        liked = await user.ask("POST", f"{path}/like")
        token = {"Heliograph-Token": liked.headers["Heliograph-Token"]}
        commented = await user.ask("POST", f"{path}/comments", json={"text": "Nice"}, headers=token)
        token = {"Heliograph-Token": commented.headers["Heliograph-Token"]}
        assert (await user.call("GET", path, headers=token))["liked_by_me"]
        comments = (await user.call("GET", f"{path}/comments", headers=token))["comments"]
        assert commented.json() in comments
        invalid = await user.ask("POST", f"{path}/like", headers={"Heliograph-Token": "x"})
        assert invalid.json()["code"] == "invalid_token"
        await user.call("DELETE", "/v1/sessions")
        assert (await user.ask("POST", f"{path}/like")).status_code == 401

    async with trio.open_nursery() as clients:
        for user in users:
            clients.start_soon(partial(react, user))
