"""However an account was suspended, its owner reads it and can appeal."""

import pytest
import trio

from cluster.members import meta_rows
from node.features.accounts.commands import Suspend
from node.features.moderation import suspension_actions
from storage.ids import partition_of
from tests.node.features.albums.test_pages import news
from tests.node.features.answers import problem
from tests.node.features.mail.test_api import ADDRESS, confirm
from tests.node.mail_server import mail_server
from tests.node.node_fixture import running
from tests.node.operations.admin.test_cluster_page import make_admin
from tests.node.web.visitors import Visitor

ADMIN = "/v1/admin"


class Member:
    """Mia, whom the operator suspends."""

    def __init__(self, node, user):
        self.node, self.id, self.access = node, user.id, {}
        self.path = f"/v1/admin/accounts/{user.id}"

    async def change(self, action, status=200, **body):
        response = await self.node.admin.post(f"{self.path}/{action}", json=body or None)
        assert response.status_code == status, response.text
        return response.json()

    async def suspend_without_decision(self):
        async def as_released(caller, user, _):
            await caller.do(partition_of(user), Suspend(user))

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(suspension_actions, "suspend_account", as_released)
            await self.change("suspend")

    async def read(self, path="/v1/decisions"):
        await self.node.settled()
        if not self.access:
            async with Visitor(self.node) as visitor:
                self.access = {"access": (await visitor.sign_in("mia")).headers["location"].partition("=")[2]}
        return await self.node.http.get(path, params=self.access)

    async def decisions(self):
        return (await self.read()).json()["decisions"]

    async def appeal(self, decision):
        path = f"/v1/decisions/{decision['id']}/appeal"
        return (await self.node.http.post(path, params=self.access, json={"text": "Why?"})).status_code


async def open_cases(node):
    await node.settled()
    return (await node.admin.get(f"{ADMIN}/cases")).json()["cases"]


async def grant(node):
    [case] = await open_cases(node)
    ruling = {"actions": ["restore"], "reason": "Sorry."}
    assert (await node.admin.post(f"{ADMIN}/cases/{case['id']}/decide", json=ruling)).is_success


@pytest.fixture
async def mia(node):
    return Member(node, await node.sign_up("mia"))


@pytest.mark.slow
@pytest.mark.parametrize("level", [10, 11])
@pytest.mark.parametrize("body", [{}, {"reason": "Only ads."}])
async def test_a_granted_appeal_ends_a_suspension(tmp_path, monkeypatch, level, body):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with running(tmp_path / "node") as node:
        mia = Member(node, await node.sign_up("mia"))
        for _ in range(2):
            assert (await mia.change("suspend", **body))["suspension_reason"] == body.get("reason", "")
        await mia.change("suspend", 409, reason="Another one.")
        assert body.get("reason", "No reason was given.") in (await mia.read("/settings/decisions")).text
        [decision] = await mia.decisions()
        assert await mia.appeal(decision) == 200
        await grant(node)
        await node.sign_in("mia")


@pytest.mark.slow
async def test_a_double_click_is_one_decision(mia):
    async with trio.open_nursery() as nursery:
        for _ in range(3):
            nursery.start_soon(mia.change, "suspend")
    assert len(await mia.decisions()) == 1


@pytest.mark.slow
@pytest.mark.parametrize("reason", ["", "Given later."])
async def test_a_suspension_of_an_earlier_version_can_be_appealed(node, mia, reason):
    await mia.suspend_without_decision()
    await mia.change("suspend", reason=reason)
    assert "Send appeal" in (await mia.read("/settings/decisions")).text
    [decision] = await mia.decisions()
    assert decision["reason"] == reason
    assert [await mia.appeal(decision), await mia.appeal(decision)] == [200, 409]
    await grant(node)
    assert await mia.appeal({"id": mia.id}) == 409
    await node.sign_in("mia")


@pytest.mark.slow
async def test_such_an_appeal_keeps_its_text_below_level_11(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with running(tmp_path / "node") as node:
        mia = Member(node, await node.sign_up("mia"))
        await mia.suspend_without_decision()
        assert (await mia.read()).json()["suspended"]
        page = await node.http.post(f"/settings/decisions/{mia.id}", params=mia.access, data={"text": "Why?"})
        assert "The site is being upgraded" in page.text and "Why?</textarea>" in page.text
        assert (await mia.change("unsuspend"))["state"] == "active"


@pytest.mark.slow
@pytest.mark.parametrize("appeals", [True, False])
async def test_ending_it_by_hand_leaves_nothing_open(node, mia, appeals):
    await mia.change("suspend", reason="First.")
    [first] = await mia.decisions()
    if appeals:
        assert await mia.appeal(first) == 200
    await mia.change("unsuspend")
    ended = (await mia.decisions())[-1]
    assert ended["suspension_ended"] and ended["undone_at"] and not await open_cases(node)
    assert ended["answer"] == ("granted" if appeals else "")
    assert "account is suspended" not in (await mia.read("/settings/decisions")).text
    await mia.change("suspend", reason="Second.")
    assert [await mia.appeal(first), await mia.appeal((await mia.decisions())[0])] == [409, 200]
    await grant(node)
    await node.sign_in("mia")


@pytest.mark.slow
async def test_ending_it_by_hand_keeps_a_removal_and_its_appeal(node, mia):
    post = await (await node.sign_in("mia")).post_photo()
    ruling = {"kind": "post", "id": post["id"], "actions": ["remove", "suspend"], "reason": "Ads."}
    assert (await node.admin.post(f"{ADMIN}/decisions", json=ruling)).is_success
    assert await mia.appeal((await mia.decisions())[0]) == 200
    await mia.change("unsuspend")
    [decision] = await mia.decisions()
    assert decision["suspension_ended"] and not decision["undone_at"] and await open_cases(node)


@pytest.mark.slow
async def test_an_appeal_among_reports_has_its_own_form(node, mia):
    ada = await node.sign_up("ada")
    await make_admin(node, ada)
    await ada.call("POST", "/v1/reports", json={"kind": "user", "id": mia.id, "category": "spam"})
    await mia.change("suspend")
    [decision] = await mia.decisions()
    await mia.appeal(decision)
    page = f"/admin/queue/{(await open_cases(node))[0]['id']}"
    async with Visitor(node) as admin:
        await admin.sign_in("ada")
        assert "Keep the decision" in (await admin.get(page)).text
        form = {"shown": decision["id"], f"item-{decision['id']}": "on", "reason": "It stays."}
        assert (await admin.send(page, page, do="dismiss", **form)).status_code == 303
    html = (await mia.read("/settings/decisions")).text
    assert "It stays." in html and "A report about you" not in html and await open_cases(node)


async def test_the_only_admin_cannot_suspend_herself(node):
    ada = await node.sign_up("ada")
    await make_admin(node, ada)
    assert (await ada.ask("POST", f"/v1/admin/accounts/{ada.id}/suspend")).status_code == 403


async def moderator(node):
    mod = await node.sign_up("moritz")
    await Member(node, mod).change("role", role="moderator")
    return mod


@pytest.mark.slow
@pytest.mark.parametrize("level", [10, 11])
@pytest.mark.parametrize("is_reported", [False, True])
async def test_a_moderator_cannot_end_an_admins_suspension(tmp_path, monkeypatch, level, is_reported):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with running(tmp_path / "node") as node, Visitor(node) as browser:
        mia, mod = Member(node, await node.sign_up("mia")), await moderator(node)
        if is_reported:
            await mod.call("POST", "/v1/reports", json={"kind": "user", "id": mia.id, "category": "spam"})
        await mia.change("suspend")
        [decision] = await mia.decisions()
        await mia.appeal(decision)
        [case] = await open_cases(node)
        problem(await mod.ask("POST", f"{ADMIN}/decisions/{decision['id']}/undo"), 403, "forbidden")
        ruling = {"actions": ["restore"], "reason": "Sorry."}
        problem(await mod.ask("POST", f"{ADMIN}/cases/{case['id']}/decide", json=ruling), 403, "forbidden")
        await browser.sign_in("moritz")
        for page in ("/admin/decisions", f"/admin/queue/{case['id']}"):
            html = (await browser.get(page)).text
            assert "Only admins can end" in html and "/undo" not in html and 'value="restore"' not in html
        await grant(node)
        await node.sign_in("mia")


@pytest.mark.slow
async def test_a_moderator_undoes_an_admins_decision_on_a_case(node, mia):
    mod = await moderator(node)
    await mod.call("POST", "/v1/reports", json={"kind": "user", "id": mia.id, "category": "spam"})
    [case] = await open_cases(node)
    ruling = {"actions": ["suspend"], "reason": "Ads."}
    decision = (await node.admin.post(f"{ADMIN}/cases/{case['id']}/decide", json=ruling)).json()
    await mod.call("POST", f"{ADMIN}/decisions/{decision['id']}/undo")
    await node.sign_in("mia")


@pytest.mark.slow
@pytest.mark.parametrize("needs_renewal", [False, True])
async def test_a_member_who_was_signed_in_reads_of_the_suspension(node, mia, needs_renewal):
    async with Visitor(node) as browser:
        await browser.sign_in("mia")
        await mia.change("suspend")
        for cookie in browser.http.cookies.jar:
            if needs_renewal and cookie.name == "heliograph-session":
                cookie.value = cookie.value[cookie.value.index("~") :]
        for path in ("/", "/settings", "/v1/users/me"):
            assert "Sign in to read why and to appeal." in (await browser.get(path, 403)).text
        await mia.change("unsuspend")
        await browser.get("/")
        await browser.get("/settings", 303)


@pytest.mark.slow
async def test_a_rejected_appeal_and_an_undone_suspension_are_mailed(tmp_path):
    with mail_server() as server:
        async with running(tmp_path / "node", *server.settings) as node:
            user = await node.sign_up("mia")
            await confirm(node, user, server)

            async def mail_after(path, **body):
                before = len(server.mails)
                assert (await node.admin.post(path, json=body or None)).is_success
                return (await server.next(ADDRESS, before)).get_content()

            mia = Member(node, user)
            await mail_after(f"{mia.path}/suspend")
            [decision] = await mia.decisions()
            await mia.appeal(decision)
            [case] = await open_cases(node)
            mail = await mail_after(f"{ADMIN}/cases/{case['id']}/decide", actions=["dismiss"], reason="Ads.")
            assert "rejected your appeal" in mail and "Ads." in mail
            assert "has ended" in await mail_after(f"{ADMIN}/decisions/{decision['id']}/undo")


@pytest.mark.slow
async def test_no_notification_is_empty(node, mia):
    await mia.change("suspend")
    await mia.appeal((await mia.decisions())[0])
    await mia.change("unsuspend")
    user = await node.sign_in("mia")
    assert await news(user) == ["unsuspended"]
    assert (await user.call("GET", "/v1/notifications/unread"))["unread_count"] == 1
