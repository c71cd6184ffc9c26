"""Six nodes with distributed rows and a beat, under the writes of a real site."""

import greenback
import pytest
import trio

from cluster import beat
from cluster.routing import router
from cluster.row_cache.cache import RowCache
from tests.node.cluster_fixture import distributed_cluster


@pytest.mark.proof
@pytest.mark.release
async def test_mixed_writes_need_no_missing_portal_and_sessions_still_end(tmp_path, monkeypatch):
    portals, wait = [], RowCache._wait

    def watched_wait(cache, reading):
        portals.append(greenback.has_portal())  # without one, it raises NotHeld
        return wait(cache, reading)

    monkeypatch.setattr(RowCache, "_wait", watched_wait)
    for name in ("READ_INDEX_TIMEOUT_S", "CONFIRM_TIMEOUT_S", "DELIVERY_TIMEOUT_S"):
        monkeypatch.setattr(router, name, 15)  # the promises hold for nodes that get an answer
    async with distributed_cluster(tmp_path, "abcdef") as members:
        monkeypatch.setattr(beat.Beat, "busy_from", 1)
        monkeypatch.setattr(beat.Beat, "lasting_from", 1)
        monkeypatch.setattr(beat, "BUSY_S", 3600)
        users = [await member.node.sign_up(f"user{number}") for number, member in enumerate(members)]

        async def visit(user, author):
            path = f"/v1/posts/{(await author.post_photo())['id']}"
            await user.follow(author)
            await user.call("POST", f"{path}/like")
            await user.call("POST", f"{path}/comments", json={"text": "What a light"})
            talk = await user.call("POST", "/v1/conversations", json={"user_ids": [author.id]})
            await user.call("POST", f"/v1/conversations/{talk['id']}/messages", json={"text": "Hello"})
            await user.feed()
            second = await user.node.sign_in(user.name)
            await second.call("DELETE", "/v1/sessions")
            second.node = author.node
            assert (await second.ask("DELETE", f"{path}/like")).status_code == 401

        async with trio.open_nursery() as nursery:
            for number, user in enumerate(users):
                nursery.start_soon(visit, user, users[number - 1])
    assert portals and all(portals)
