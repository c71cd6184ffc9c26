"""Alerts reach every admin once per cause, by notification and by mail."""

from typing import get_args

import pytest

from node.features.notifications.admin_alerts import AdminAlerts, Topic
from tests.node.features.albums.test_pages import news
from tests.node.features.mail.test_api import ADDRESS, confirm
from tests.node.mail_server import mail_server
from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor


async def sign_up_admin(node, name):
    user = await node.sign_up(name)
    assert (await node.admin.post(f"/v1/admin/accounts/{user.id}/role", json={"role": "admin"})).is_success
    await node.settled()
    return await node.sign_in(name)


@pytest.mark.slow
async def test_admins_are_told_once_per_cause_also_after_a_restart(tmp_path, monkeypatch):
    services, initialise = [], AdminAlerts.__init__
    monkeypatch.setattr(AdminAlerts, "__init__", lambda *all: services.append(all[0]) or initialise(*all))
    with mail_server() as server:
        async with running(tmp_path / "node", *server.settings) as node:
            ada, bob = await sign_up_admin(node, "ada"), await sign_up_admin(node, "bob")
            cem = await node.sign_up("cem")
            await confirm(node, ada, server)
            for topic in get_args(Topic):
                assert await services[-1].tell(topic, "<b>{closed}\0" + "x" * 9000, cause="port")
                assert (
                    "<b>{closed}"
                    in (
                        await server.next(ADDRESS, about="CDN" if topic == "cdn" else topic[1:])
                    ).get_content()
                )
            assert await news(cem) == []
            assert (await news(bob))[:5] == [f"{topic}_failed" for topic in reversed(get_args(Topic))]
            async with Visitor(node) as visitor:
                await visitor.sign_in("bob")
                assert "&lt;b&gt;{closed}" in (await visitor.get("/notifications")).text
        async with running(tmp_path / "node", *server.settings) as node:
            await services[-1].tell("certificate", "other words", cause="port")
            await services[-1].tell("certificate", "another cause", cause="dns")
            assert (await news(await node.sign_in("bob"))).count("certificate_failed") == 2
