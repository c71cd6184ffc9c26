"""The pages for second factors, recovery and sessions, without scripts."""

import re

import pytest

from tests.node.features.sign_in.test_second_factors_api import App
from tests.node.mail_server import link_of, mail_server
from tests.node.node_fixture import PASSWORD, running
from tests.node.web.visitors import Visitor, csrf_of

PATH = "/settings/security"
NEW = "quite another password"
ADDRESS = "ada@example.org"


async def set_up_app(visitor):
    """Set up an authenticator app with the page's form. Returns the app and the recovery codes."""
    html = (await visitor.get(f"{PATH}/app")).text
    setup = re.search(r'name="setup" value="(\w+)"', html)[1]
    app = App({"setup": setup, "secret": re.search(r"<code>([A-Z2-7 ]+)</code>", html)[1]})
    assert '<svg class="qr"' in html
    fields = {"csrf": csrf_of(html, f"{PATH}/app"), "setup": setup}
    wrong = await visitor.http.post(f"{PATH}/app", data={**fields, "code": "000000"})
    assert wrong.status_code == 401 and setup in wrong.text and "This code is wrong" in wrong.text
    answer = await visitor.http.post(f"{PATH}/app", data={**fields, "code": app.code()})
    assert answer.headers["Cache-Control"] == "no-store"
    return app, re.findall(r"<li><code>([\w-]+)</code>", answer.text)


async def begin(visitor):
    """Sign in with the password. Returns the fields of the second step."""
    answer = await visitor.sign_in("ada", next="/people")
    assert answer.status_code == 200 and "One more step" in answer.text and PASSWORD not in answer.text
    token = re.search(r'name="token" value="([^"]+)"', answer.text)[1]
    return {"csrf": csrf_of(answer.text, "/sign-in/second-step"), "token": token, "next": "/people"}


@pytest.mark.slow
async def test_a_code_is_required_after_the_password(node):
    async with Visitor(node) as ada, Visitor(node) as phone:
        await ada.sign_up("ada")
        app, codes = await set_up_app(ada)
        assert len(codes) == 10
        assert "A code is required after your password." in (await ada.get(PATH)).text
        fields = await begin(phone)
        wrong = await phone.http.post("/sign-in/second-step", data={**fields, "code": "1"})
        assert wrong.status_code == 401 and "This code is wrong" in wrong.text
        answer = await phone.http.post("/sign-in/second-step", data={**fields, "code": codes[3]})
        assert (answer.status_code, answer.headers["Location"]) == (303, "/people")
        assert "9 codes are left" in (await phone.get(PATH)).text
        late = await phone.http.post("/sign-in/second-step", data={**fields, "token": "x", "code": "1"})
        assert late.headers["Location"].startswith("/sign-in")
        done = await ada.send(PATH, f"{PATH}/app/remove")
        assert done.headers["Location"] == f"{PATH}?done" and app


@pytest.mark.slow
async def test_sessions_can_be_ended(node):
    async with Visitor(node) as ada, Visitor(node) as phone, Visitor(node) as third:
        await ada.sign_up("ada")
        for visitor in (phone, third):
            await visitor.sign_in("ada")
        html = (await ada.get(PATH)).text
        assert html.count("this device") == 1
        action = re.search(rf'action="({PATH}/sessions/\d+)"', html)[1]
        assert (await ada.send(PATH, action)).status_code == 303
        assert sorted([(await one.http.get(PATH)).status_code for one in (phone, third)]) == [200, 303]
        await ada.send(PATH, f"{PATH}/sessions")
        assert [(await one.http.get(PATH)).status_code for one in (phone, third)] == [303, 303]
        assert "Sign out everywhere else" not in (await ada.get(PATH)).text
        await make_api_key(node, ada)


async def make_api_key(node, visitor):
    """Make a key for a program, use it, and remove it."""
    made = await visitor.send(PATH, f"{PATH}/keys", name="<b>bot</b>", all="on")
    assert made.headers["Cache-Control"] == "no-store" and "&lt;b&gt;bot&lt;/b&gt;" in made.text
    key = re.search(r'value="(hgk_[\w-]+)"', made.text)[1]
    headers = {"Authorization": f"Bearer {key}"}
    assert (await node.http.get("/v1/users/me", headers=headers)).status_code == 200
    html = (await visitor.get(PATH)).text
    assert key not in html
    await visitor.send(PATH, re.search(rf'action="({PATH}/keys/\d+/remove)"', html)[1])
    assert (await node.http.get("/v1/users/me", headers=headers)).status_code == 401
    assert (await visitor.send(PATH, f"{PATH}/keys", name=" ")).status_code == 422


@pytest.mark.slow
async def test_a_forgotten_password_is_replaced_by_a_link_or_a_code(tmp_path):
    with mail_server() as server:
        async with (
            running(tmp_path / "node", *server.settings) as node,
            Visitor(node) as ada,
            Visitor(node) as visitor,
        ):
            await ada.sign_up("ada")
            wrong = await ada.send(PATH, f"{PATH}/address", address="nonsense")
            assert wrong.status_code == 422 and "isn’t a mail address" in wrong.text
            await ada.send(PATH, f"{PATH}/address", address=ADDRESS)
            assert "to confirm it" in (await ada.get(PATH)).text
            link = link_of(await server.next(ADDRESS))
            confirmed = await visitor.send(link, "/sign-in/address", link=link)
            assert "Your address is confirmed" in confirmed.text
            codes = await ada.send(PATH, f"{PATH}/codes")
            code = re.search(r"<li><code>([\w-]+)</code>", codes.text)[1]
            sent = await visitor.send("/sign-in/forgotten", "/sign-in/forgotten", account="ada")
            assert "Check your mail" in sent.text
            link = link_of(await server.next(ADDRESS, about="New password"))
            path = "/sign-in/new-password"
            weak = await visitor.send(link, path, link=link, password="password")
            assert weak.status_code == 422 and 'value="ada"' in weak.text
            done = await visitor.send(link, path, link=link, password=NEW)
            assert "Your password has been changed" in done.text
            used = await visitor.get(link, 410)
            assert "no longer valid" in used.text
            assert (await visitor.sign_in("ada", NEW)).status_code == 303
            fields = {"username": "ada", "password": PASSWORD}
            path = "/sign-in/recovery-code"
            wrong = await visitor.send("/sign-in/forgotten", path, code="x", **fields)
            assert wrong.status_code == 401 and "This code is wrong" in wrong.text
            done = await visitor.send("/sign-in/forgotten", path, code=code, **fields)
            assert "Your password has been changed" in done.text


@pytest.mark.slow
async def test_admins_help_others_and_can_be_required_to_have_a_second_factor(node):
    async with Visitor(node) as ada, Visitor(node) as bob:
        await ada.sign_up("ada")
        await bob.sign_up("bob")
        user = (await ada.http.get("/v1/users/me")).json()["id"]
        await node.admin.post(f"/v1/admin/accounts/{user}/role", json={"role": "admin"})
        page = "/admin/sign-in"
        unknown = await ada.send(page, f"{page}/link", username="nobody")
        assert unknown.status_code == 422
        made = await ada.send(page, f"{page}/link", username="@bob")
        link = re.search(r'value="[^"]*(/sign-in/new-password/\w[^"]+)"', made.text)[1]
        assert (
            "Your password has been changed"
            in (await bob.send(link, "/sign-in/new-password", link=link, password=NEW)).text
        )
        refused = await ada.send(page, page, required="on")
        assert refused.status_code == 422 and "First set up a second factor" in refused.text
        await set_up_app(ada)
        assert (await ada.send(page, page, required="on")).status_code == 303
        await ada.get(page)
        async with Visitor(node) as carl:
            await carl.sign_up("carl")
            user = (await carl.http.get("/v1/users/me")).json()["id"]
            await node.admin.post(f"/v1/admin/accounts/{user}/role", json={"role": "admin"})
            assert "requires a second factor" in (await carl.get(page, 403)).text
            await set_up_app(carl)
            await carl.get(page)


@pytest.mark.parametrize("path", ["/sign-in/new-password/x", "/sign-in/address/x"])
async def test_a_broken_link_is_explained(node, path):
    async with Visitor(node) as visitor:
        assert "no longer valid" in (await visitor.get(path, 410)).text
