"""Announcements stay on top of the feed until they are read or withdrawn."""

from node.features.announcements.commands import ANNOUNCEMENTS_MAX
from tests.node.node_fixture import PASSWORD
from tests.node.web.visitors import Visitor

PAGE = "/admin/announcements"


async def test_an_announcement_stays_until_it_is_read(node):
    account = {"username": "ada", "password": PASSWORD, "role": "admin"}
    await node.admin.post("/v1/admin/accounts", json=account)
    ben = await node.sign_up("ben")
    assert (await ben.ask("POST", "/v1/admin/announcements", json={"title": "Mine"})).status_code == 403
    async with Visitor(node) as admin, Visitor(node) as member:
        await admin.sign_in("ada")
        await member.sign_in("ben")
        await member.get("/")
        wrong = await admin.send(PAGE, PAGE, title=" ", text="Kept")
        assert wrong.status_code == 422 and "Kept" in wrong.text
        await admin.send(PAGE, PAGE, title="<Fees>", text="Due in May")
        [made] = (await ben.call("GET", "/v1/announcements"))["announcements"]
        assert "&lt;Fees&gt;" in (await member.get("/")).text and not made["read"]
        await member.send("/", f"/notifications/announcements/{made['id']}")
        assert "Fees" not in (await member.get("/")).text and "Fees" in (await admin.get("/")).text
        await admin.send(PAGE, f"{PAGE}/{made['id']}")
        assert "Fees" not in (await admin.get("/")).text
    assert (await ben.ask("PUT", f"/v1/announcements/{made['id']}/read")).status_code == 404
    for status in (*[201] * ANNOUNCEMENTS_MAX, 409):
        assert (await node.admin.post("/v1/admin/announcements", json={"title": "Hi"})).status_code == status
