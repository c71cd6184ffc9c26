"""Those who may decide a report, an appeal or an application learn that it waits, but not what it is."""

import pytest
import trio

from node.social import moderator_news
from tests.node.features.albums.test_pages import news
from tests.node.features.mail.test_api import ADDRESS, confirm
from tests.node.features.moderation.test_api import reported
from tests.node.features.notifications.test_admin_alerts import sign_up_admin
from tests.node.features.notifications.test_sending import service, soon, subscribed, wait_for
from tests.node.mail_server import mail_server
from tests.node.node_fixture import PASSWORD, running

__all__ = ["service", "soon"]
pytestmark = pytest.mark.slow


async def sign_up_moderator(node, name):
    user = await node.sign_up(name)
    await node.admin.post(f"/v1/admin/accounts/{user.id}/role", json={"role": "moderator"})
    await node.settled()
    return await node.sign_in(name)


async def alerts(user, count=0):
    """Return the user's alerts, the oldest first, when there are at least so many."""
    with trio.fail_after(30):
        while len(kinds := [kind for kind in await news(user) if kind in moderator_news.KINDS]) < count:
            await trio.sleep(0.02)
    return kinds[::-1]


async def test_urgent_reports_alert_at_once_and_others_once_an_hour(tmp_path, service, soon, monkeypatch):
    with mail_server() as server:
        async with running(tmp_path / "node", *server.settings, service.allowed) as node:
            mod = await sign_up_moderator(node, "mod")
            ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
            await confirm(node, mod, server)
            device, post = await subscribed(mod, service), await ben.post_photo(caption="Secret")
            await reported(node, ada, "user", ben.id)
            assert await alerts(mod, 1) == ["new_reports"]
            await reported(node, ada, "user", cem.id)
            await reported(node, ada, "post", post["id"], "self_harm", text="Secret")
            assert await alerts(mod, 2) == ["new_reports", "urgent_report"]
            mail = (await server.next(ADDRESS, about="urgent")).get_content()
            assert "/admin/queue" in mail and "Secret" not in mail and "ben" not in mail
            pushed = await wait_for(device, title="An urgent report is waiting for a moderator")
            assert (pushed["body"], pushed["url"]) == ("", "/admin/queue")
            await reported(node, cem, "post", post["id"], "self_harm")  # it is known to be urgent
            await reported(node, ben, "user", ada.id, "child_safety")
            assert await alerts(mod, 3) == ["new_reports", "urgent_report", "urgent_report"]
            assert await alerts(ada) == []
        for module in ("node.social.moderator_news", "node.features.notifications.alert_commands"):
            monkeypatch.setattr(f"{module}.PAUSE_MS", 0)
        async with running(tmp_path / "node", *server.settings, service.allowed) as node:
            assert (await alerts(await node.sign_in("mod"), 4))[3:] == ["new_reports"]


async def test_only_those_who_may_decide_are_alerted(node):
    admin, accused, mod = (
        await sign_up_admin(node, "ada"),
        await sign_up_moderator(node, "ben"),
        await sign_up_moderator(node, "cem"),
    )
    eve = await node.sign_up("eve")
    await reported(node, eve, "user", accused.id, "child_safety")
    assert await alerts(admin, 1) == ["urgent_report"]
    await reported(node, eve, "user", admin.id, "child_safety")
    post = await eve.post_photo()
    await admin.call("POST", f"/v1/admin/posts/{post['id']}/remove", json={"reason": "Spam"})
    [decision] = (await eve.call("GET", "/v1/decisions"))["decisions"]
    await eve.call("POST", f"/v1/decisions/{decision['id']}/appeal", json={"text": "Why?"})
    assert await alerts(admin, 2) == ["urgent_report", "new_reports"]
    assert await alerts(accused, 1) == await alerts(mod, 1) == ["new_reports"]


async def test_an_application_alerts_the_moderators(node):
    mod = await sign_up_moderator(node, "mod")
    await node.admin.post("/v1/admin/site", json={"sign_up": "approval"})
    await node.http.post("/v1/users", json={"username": "new", "password": PASSWORD, "answer": "Hello"})
    assert await alerts(mod, 1) == ["new_applications"]
