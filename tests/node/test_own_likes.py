"""Users see their own likes at every node, also without a token."""

import pytest

from cluster.partition.outbox_relay import OutboxRelay
from cluster.row_cache.holder import Holder
from storage.ids import partition_of
from tests.node.test_absent_partitions import node_without_ada
from tests.node.test_any_node import session_at
from tests.node.test_consistent_reads import long_timeouts  # noqa: F401
from tests.node.test_outages import eventually


async def marks_of(user, post, comment):
    """Return whether each way to read them shows the post and the comment as liked."""
    path, status = f"/v1/posts/{post['id']}", "/api/v1/statuses/"
    return [
        (await user.call("GET", "/v1/feed"))["posts"][0]["liked_by_me"],
        (await user.call("GET", path))["liked_by_me"],
        (await user.call("GET", f"/v1/users/{post['user']['id']}/photos"))["photos"][0]["liked_by_me"],
        (await user.call("GET", f"{path}/comments"))["comments"][0].get("liked_by_me", False),
        (await user.call("GET", status + post["id"]))["favourited"],
        (await user.call("GET", status + comment["id"]))["favourited"],
    ]


@pytest.mark.slow
async def test_a_node_whose_copy_of_the_post_lags_shows_the_like(tmp_path, monkeypatch, started_nodes):
    for module in ("forwarding", "router"):
        monkeypatch.setattr(f"cluster.routing.{module}.DELIVERY_TIMEOUT_S", 30.0)
    async with node_without_ada(tmp_path, started_nodes) as (ada, member, _):
        bob = await ada.node.sign_up("bob")
        while partition_of(int(bob.id)) == partition_of(int(ada.id)):
            bob = await ada.node.sign_up(f"{bob.name}b")
        await bob.follow(ada)
        post = await ada.post_photo()
        comment = await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Mine"})
        reader = session_at(member.node, bob)
        await eventually(lambda: reader.ask("GET", "/v1/feed"), lambda feed: '"comment_count":1' in feed.text)
        assert not any(await marks_of(reader, post, comment))
        monkeypatch.setattr(Holder, "_send", lambda *_: None)  # notices are late
        for method, is_liked in (("POST", True), ("DELETE", False)):
            await bob.call(method, f"/v1/comments/{comment['id']}/like")
            await bob.call(method, f"/v1/posts/{post['id']}/like")
            assert await marks_of(reader, post, comment) == [is_liked] * 6


@pytest.mark.slow
async def test_an_app_gets_the_result_of_its_favourite_although_the_message_is_late(node, monkeypatch):
    ada = await node.sign_up("ada")
    post = await ada.post_photo()
    await node.settled()
    with monkeypatch.context() as patch:
        patch.setattr("cluster.routing.router.DELIVERY_TIMEOUT_S", 0.01)
        patch.setattr(OutboxRelay, "next_batch", lambda _: None)
        status = await ada.call("POST", f"/api/v1/statuses/{post['id']}/favourite")
    assert (status["favourited"], status["favourites_count"]) == (True, 1)
