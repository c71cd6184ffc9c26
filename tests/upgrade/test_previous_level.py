"""Everyday actions work while a node of the previous release keeps the feature level low."""

from datetime import UTC, datetime, timedelta

import pytest

from cluster.replication.engine import Engine
from node.social.feature_levels import Level
from tests.node.node_fixture import picture, running
from tests.node.web.visitors import Visitor


@pytest.mark.slow
async def test_everyday_actions_work_before_the_last_node_is_upgraded(tmp_path, monkeypatch):
    monkeypatch.setattr(Engine, "level", property(lambda _: Level.TOPICS, lambda *_: None), raising=False)
    async with running(tmp_path / "node") as node:
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        await ben.post_photo()
        async with Visitor(node) as browser:
            await browser.sign_in("ada")
            assert 'data-most="10"' in (await browser.get("/new")).text
        data = picture((1, 2, 3))
        promise = await ada.call("POST", "/v1/media/upload", json={"content_type": "", "size": len(data)})
        await ada.call("PUT", promise["upload_url"], content=data)
        await ada.call("POST", "/v1/posts", json={"media_ids": [promise["media_id"]]})
        await ada.call("POST", f"/v1/users/{ben.id}/messages", json={"text": "Hello"})
        new = {"title": "Walk", "starts_at": (datetime.now(UTC) + timedelta(days=3)).isoformat(), "seats": 2}
        event = f"/v1/booking/events/{(await ada.call('POST', '/v1/booking/events', json=new))['id']}"
        await ben.call("POST", f"{event}/reservations", json={"count": 1})
        await ada.call("PATCH", event, json={"place": "Harbour"})
        assert (
            await node.admin.post(f"/v1/admin/accounts/{ben.id}/role", json={"role": "moderator"})
        ).is_success
        await node.settled()
        assert (await ben.call("GET", "/v1/notifications"))["notifications"] == []
