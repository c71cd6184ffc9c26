"""Apps register, get consent, and use their tokens until these end."""

import re
from dataclasses import replace
from urllib.parse import urlencode
from xml.etree import ElementTree

import pytest
import trio

from node.http.routes import PARAMETER
from tests.node.all_routes import API
from tests.node.cluster_fixture import running_cluster
from tests.node.features.kafka.test_bad_input import Client
from tests.node.features.kafka.test_clients import KAFKA, site_of
from tests.node.features.oauth.apps import CALLBACK, App, answer_in, bearer, fields_of, token_of
from tests.node.features.sign_in.test_security_pages import set_up_app
from tests.node.node_fixture import PASSWORD, running
from tests.node.web.visitors import Visitor

# The example of RFC 7636, appendix B.
VERIFIER = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"
PKCE = {"code_challenge": "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM", "code_challenge_method": "S256"}
OOB = "urn:ietf:wg:oauth:2.0:oob"
VERIFY = "/api/v1/apps/verify_credentials"


def error_of(response):
    return response.status_code, response.json()["error"]


async def status(node, token, path="/v1/users/me", method="GET"):
    return (await node.http.request(method, path, headers=bearer(token))).status_code


async def test_the_code_flow_from_sign_in_to_revocation(node):
    ada = await node.sign_up("ada")
    app, other = await App.register(node, "read write admin:read"), await App.register(node)
    texts = ("id", "name", "client_id", "client_secret", "redirect_uri", "vapid_key")
    assert all(isinstance(app.registered[name], str) for name in texts)
    assert (app.registered["website"], app.registered["redirect_uris"]) == (None, [CALLBACK])
    state = "ä &+" * 80
    async with Visitor(node) as browser:
        path = app.path(scope="read write admin:read", state=state, force_login="true", **PKCE)
        for _ in range(2):  # also with a session
            form = await browser.get((await browser.get(path, 303)).headers["location"])
            fields = fields_of(form) | {"username": "ada", "password": PASSWORD}
            page = await browser.get((await browser.http.post("/sign-in", data=fields)).headers["location"])
        policy = page.headers["content-security-policy"]
        assert "Darkroom" in page.text and "form-action" not in policy and "frame-ancestors 'none'" in policy
        forged = await browser.http.post("/oauth/authorize", data=fields_of(page) | {"csrf": ""})
        assert forged.status_code == 403
        answer = answer_in(await browser.http.post("/oauth/authorize", data=fields_of(page)))
    code = answer["code"]
    assert answer["state"] == state
    for wrong in (
        {"code_verifier": ""},
        {"code_verifier": "x" * 43},
        {"redirect_uri": OOB},
        other.credentials,
    ):
        refused = await app.redeem(code, **{"code_verifier": VERIFIER, **wrong})
        assert error_of(refused) == (400, "invalid_grant"), wrong
    assert error_of(await app.redeem(code, client_secret="ä")) == (401, "invalid_client")
    assert error_of(await app.redeem(code, grant_type="password")) == (400, "unsupported_grant_type")
    issued = (await app.redeem(code, code_verifier=VERIFIER)).json()
    token = issued["access_token"]
    assert (issued["token_type"], issued["scope"], type(issued["created_at"])) == (
        "Bearer",
        "read write",
        int,
    )
    assert error_of(await app.redeem(code, code_verifier=VERIFIER)) == (400, "invalid_grant")
    assert (await node.http.get("/v1/users/me", headers=bearer(token))).json()["id"] == ada.id
    assert (await node.http.get(VERIFY, headers=bearer(token))).json()["name"] == "Darkroom"
    assert (await ada.call("GET", "/v1/api-keys"))["api_keys"] == []
    refused = await node.http.post("/oauth/revoke", data={**other.credentials, "token": token})
    assert error_of(refused) == (403, "unauthorized_client")
    for _ in range(2):
        basic = tuple(app.credentials.values())
        assert (await node.http.post("/oauth/revoke", json={"token": token}, auth=basic)).json() == {}
        assert await status(node, token) == 401


@pytest.mark.slow
async def test_consent_can_be_denied_widened_copied_and_withdrawn(node):
    app = await App.register(node, "", redirect_uris=f"{OOB}\r\nhttps://a.example/?x=1", client_name="<b>")
    async with Visitor(node, **{"Accept-Language": "de"}) as browser:
        await browser.sign_up("ada")
        denied = await app.decide(browser, {"deny": "1"}, redirect_uri="https://a.example/?x=1", state="s")
        assert answer_in(denied) == {"x": "1", "error": "access_denied", "state": "s"}
        for wrong in (
            *({"redirect_uri": "https://a.example/"}, {"client_id": "x"}, {"scope": "write"}),
            *({"response_type": "token"}, PKCE | {"code_challenge_method": "plain"}),
        ):
            await browser.get(app.path(**wrong), 400)
        for choices, scope in (({}, "read"), ({"more": "on"}, "read write follow push")):
            page = await app.decide(browser, choices)
            issued = (await app.redeem(re.search(r'id="code"[^>]* value="([^"]+)', page.text)[1])).json()
            assert issued["scope"] == scope
        listed = (await browser.get("/settings/apps")).text
        assert listed.count("Zugriff entziehen</button>") == 2 and "<b>" not in listed
        await browser.send("/settings/apps", re.search(r"/settings/apps/\d+/remove", listed)[0])
    assert await status(node, issued["access_token"]) == 401


async def test_registrations_documents_and_tokens_without_an_account(node):
    usual = {"client_name": "Bot", "redirect_uris": [OOB]}
    for wrong in (
        *({"redirect_uris": uri} for uri in ("JavaScript:x", "data:,x", "/x", "https://a/#b", "https:x", "")),
        *({"client_name": " "}, {"client_name": {}}, {"scopes": "all"}, {"website": "javascript:x"}),
        {"redirect_uris": "a:" + "b" * 2000},
    ):
        assert (await node.http.post("/api/v1/apps", json=usual | wrong)).status_code == 422, wrong
    app = App(node, (await node.http.post("/api/v1/apps", json=usual)).json())
    issued = await node.http.post(
        "/oauth/token", params={**app.credentials, "grant_type": "client_credentials"}
    )
    token = issued.json()["access_token"]
    assert issued.headers["access-control-allow-origin"] == "*"
    assert (await node.http.get(VERIFY, headers=bearer(token))).json()["name"] == "Bot"
    assert (await status(node, token), await status(node, token + "x", VERIFY)) == (403, 401)
    assert await status(node, token, f"/v1/users/{(await node.sign_up('ada')).id}") == 200
    server = (await node.http.get("/.well-known/oauth-authorization-server")).json()
    assert server["token_endpoint"] == f"{node.url}/oauth/token"
    for link in (await node.http.get("/.well-known/nodeinfo")).json()["links"]:
        assert (await node.http.get(link["href"])).json()["software"]["name"] == "heliograph"
    host = ElementTree.fromstring((await node.http.get("/.well-known/host-meta")).text)
    assert host[0].attrib["template"].startswith(node.url)


@pytest.mark.slow
async def test_tokens_open_only_their_scopes_even_for_an_admin(node):
    await node.admin.post(
        "/v1/admin/accounts", json={"username": "ada", "password": PASSWORD, "role": "admin"}
    )
    bob = await node.sign_up("bob")
    everything, follow, profile = [
        await token_of(node, "ada", scope) for scope in ("read write follow push", "follow", "profile")
    ]
    assert await status(node, follow, f"/v1/users/{bob.id}/follow", "POST") < 300
    assert (await status(node, follow, "/v1/feed"), await status(node, everything, "/v1/feed")) == (403, 200)
    assert await status(node, everything, "/settings/apps") == 403
    closed = re.compile(
        "/v1/(admin|moderation|webhooks|archives|api-keys|topics|guest-links)|password|security"
    )
    for route in (route for routes in API for route, _ in routes.handlers):
        if route.sign_in != "ignored" and route.path.startswith("/v1/"):
            token = everything if closed.search(route.path) else profile
            answer = await status(node, token, PARAMETER.sub("1", route.path), route.method)
            assert answer in (403, 404, 405) and (answer == 403 or "admin" in route.path), route.path


@pytest.mark.slow
async def test_a_suspension_ends_tokens_and_codes_for_good(node):
    ada, app = await node.sign_up("ada"), await App.register(node)
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        token, code = await app.token(browser, "read"), answer_in(await app.decide(browser))["code"]
    for change in ("suspend", "unsuspend"):
        assert (await node.admin.post(f"/v1/admin/accounts/{ada.id}/{change}", json={})).status_code < 300
    assert await status(node, token) == 401
    assert error_of(await app.redeem(code)) == (400, "invalid_grant")


@pytest.mark.slow
async def test_a_code_works_once_and_its_token_at_any_node(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b), Visitor(a.node) as browser:
        await browser.sign_up("ada")
        app, answers = await App.register(b.node), []
        code = answer_in(await app.decide(browser))["code"]

        async def redeem(node):
            answers.append((await app.redeem(code, node)).json())

        async with trio.open_nursery() as nursery:
            for member in (a, b):
                nursery.start_soon(redeem, member.node)
        (token,) = [answer["access_token"] for answer in answers if "error" not in answer]
        assert [await status(member.node, token) for member in (a, b)] == [200, 200]
        await b.node.http.post("/oauth/revoke", data={**app.credentials, "token": token})
        assert [await status(member.node, token) for member in (a, b)] == [401, 401]


@pytest.mark.slow
async def test_consent_follows_the_second_factor_and_a_stream_ends_with_its_token(node):
    app = await App.register(node)
    async with Visitor(node) as desk, Visitor(node) as phone:
        _, codes = await set_up_app(await desk.sign_up("ada"))
        step = await phone.sign_in("ada", next=app.path())
        await phone.get(app.path(), 303)
        entered = await phone.http.post("/sign-in/second-step", data=fields_of(step) | {"code": codes[0]})
        assert entered.headers["location"] == app.path()
        token = await app.token(phone, "read")
    bob = await node.sign_up("bob")
    user = (await node.http.get("/v1/users/me", headers=bearer(token))).json()["id"]
    async with node.http.stream("GET", "/v1/events", headers=bearer(token)) as stream:
        assert stream.status_code == 200
        await node.http.post("/oauth/revoke", data={**app.credentials, "token": token})
        await bob.call("POST", f"/v1/users/{user}/follow")
        with trio.fail_after(10):
            assert b"event: notif" not in await stream.aread()


@pytest.mark.slow
async def test_only_the_pages_of_an_apps_sign_in_keep_their_opener(node):
    app, policy = await App.register(node), "cross-origin-opener-policy"
    back = urlencode({"next": app.path()})
    async with Visitor(node) as desk, Visitor(node) as popup:
        _, codes = await set_up_app(await desk.sign_up("ada"))
        pages = [
            await popup.get(path) for path in (f"/sign-in?{back}", f"/sign-up?{back}", "/sign-in/forgotten")
        ]
        assert 'href="/sign-up"' not in pages[0].text  # it would lose the app
        wrong = fields_of(pages[0]) | {"username": "ada", "password": "wrong"}
        pages += [await popup.http.post("/sign-in", data=form) for form in (wrong, wrong | {"csrf": "old"})]
        pages.append(step := await popup.sign_in("ada", next=app.path()))
        for code in ("000000", codes[0]):
            pages.append(await popup.http.post("/sign-in/second-step", data=fields_of(step) | {"code": code}))
        pages += [
            await popup.get(app.path()),
            await popup.get(app.path(scope="none"), 400),
            await app.decide(popup),
        ]
        assert not [page.url.path for page in pages if policy in page.headers]
        for path in ("/", "/sign-in", "/settings/apps", f"/settings?{back}"):
            assert (await popup.get(path)).headers[policy] == "same-origin"
        assert (await popup.http.get("/sign-in/new-password/ended")).headers[policy] == "same-origin"


@pytest.mark.slow
async def test_kafka_clients_cannot_sign_in_with_the_token_of_an_app(tmp_path):
    async with running(tmp_path / "node", *KAFKA) as node:
        _, site = await site_of(node)
        host, _, port = site.address.rpartition(":")
        async with await trio.open_tcp_stream(host, int(port)) as stream:
            with pytest.raises(AssertionError, match="wrong username or API key"):
                await Client(stream).sign_in(replace(site, key=await token_of(node, "ada")))
