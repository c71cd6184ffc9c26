"""Sessions in a browser: forms without scripts, the session cookie and its renewal, and protection against
forged requests."""

import re

import pytest
import trio

from cluster.clock import now_ms, now_s
from tests.node.cases import case
from tests.node.features.answers import problem
from tests.node.node_fixture import PASSWORD, running
from tests.node.web.visitors import Visitor

SESSION = "heliograph-session"
HOUR_S = 3600


@pytest.mark.slow
async def test_users_can_sign_up_sign_out_and_sign_in(node):
    async with Visitor(node) as ada:
        answer = await ada.send(
            "/sign-up?next=/people", "/sign-up", username="ada", password=PASSWORD,
            display_name="Ada L.", next="/people",
        )  # fmt: skip
        assert (answer.status_code, answer.headers["Location"]) == (303, "/people")
        cookie = answer.headers["Set-Cookie"]
        assert cookie.startswith(SESSION) and "HttpOnly" in cookie and "SameSite=Lax" in cookie
        assert "Ada L." in (await ada.get("/@ada")).text
        out = await ada.send("/settings", "/sign-out")
        assert out.status_code == 303 and SESSION not in ada.http.cookies
        assert out.headers["Clear-Site-Data"] == '"cache", "storage"'
        answer = await ada.get("/settings", 303)
        assert answer.headers["Location"] == "/sign-in?next=%2Fsettings"
        assert (await ada.sign_in("ada", next="/settings")).headers["Location"] == "/settings"
        await ada.get("/settings")


@pytest.mark.slow
async def test_signing_out_ends_the_session(node):
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        stolen = ada.http.cookies[SESSION]
        await ada.send("/settings", "/sign-out")
        ada.http.cookies.set(SESSION, stolen)
        await ada.get("/settings", 303)


@pytest.mark.slow
async def test_a_failed_sign_in_is_explained(node):
    await node.sign_up("ada")
    for fields, status, said in (
        ({"username": "ada", "password": "something else"}, 401, "Wrong username or password."),
        ({"username": "nobody", "password": PASSWORD}, 401, "Wrong username or password."),
        ({}, 401, "Wrong username or password."),
    ):
        with case(fields):
            async with Visitor(node) as visitor:
                answer = await visitor.send("/sign-in", "/sign-in", **fields)
                assert answer.status_code == status and said in answer.text
                assert f'value="{fields.get("username", "")}"' in answer.text and PASSWORD not in answer.text
                assert SESSION not in visitor.http.cookies


async def test_a_failed_sign_up_is_explained(node):
    await node.sign_up("ada")
    for fields, status, said in (
        ({"username": "ada", "password": PASSWORD}, 409, "This username is already taken."),
        ({"username": "bob", "password": "short"}, 422, "Passwords need 8 to 1024 characters"),
        ({"username": "b b", "password": PASSWORD}, 422, "Usernames have up to 30"),
    ):
        with case(fields):
            async with Visitor(node) as visitor:
                answer = await visitor.send("/sign-up", "/sign-up", display_name="B <b>", **fields)
                assert answer.status_code == status and said in answer.text
                assert 'value="B &lt;b&gt;"' in answer.text


@pytest.mark.slow
async def test_sign_in_redirects_only_to_this_site(node):
    await node.sign_up("ada")
    for there in (
        "//elsewhere.example/",
        "https://elsewhere.example",
        "/\\elsewhere.example",
        "javascript:1",
        "",
    ):
        with case(there):
            async with Visitor(node) as ada:
                assert (await ada.sign_in("ada", next=there)).headers["Location"] == "/"


@pytest.mark.slow
async def test_forms_are_accepted_only_from_pages_of_this_site(node):
    await node.sign_up("ada")
    fields = {"username": "ada", "password": PASSWORD}
    async with Visitor(node) as visitor, Visitor(node) as other:
        for headers in (
            {"Origin": "https://elsewhere.example"}, {"Origin": "null"}, {"Origin": "http://["},
            {"Sec-Fetch-Site": "cross-site"}, {"Sec-Fetch-Site": "same-site"},
        ):  # fmt: skip
            answer = await visitor.send("/sign-in", "/sign-in", headers, **fields)
            assert answer.status_code == 403 and "This page has expired." in answer.text
        html = (await other.get("/sign-in")).text
        foreign = re.search(r'name="csrf" value="([^"]+)"', html)[1]
        for token in ("", "x", "é", foreign):
            await visitor.get("/sign-in")
            answer = await visitor.http.post("/sign-in", data={**fields, "csrf": token})
            assert answer.status_code == 403
        assert SESSION not in visitor.http.cookies
        same = {"Origin": node.url, "Sec-Fetch-Site": "same-origin"}
        assert (await visitor.send("/sign-in", "/sign-in", same, **fields)).status_code == 303


@pytest.mark.slow
async def test_the_api_accepts_the_cookie_for_reads_and_requires_a_token_for_writes(node):
    bob = await node.sign_up("bob")
    async with Visitor(node) as ada, Visitor(node) as eve:
        await ada.sign_up("ada")
        await eve.sign_up("eve")
        assert (await ada.http.get("/v1/users/me")).json()["username"] == "ada"
        follow = f"/v1/users/{bob.id}/follow"
        problem(await ada.http.post(follow), 403, "forbidden")
        foreign = {"Heliograph-CSRF": await eve.token()}
        problem(await ada.http.post(follow, headers=foreign), 403, "forbidden")
        token = {"Heliograph-CSRF": await ada.token()}
        cross = {**token, "Origin": "https://elsewhere.example"}
        problem(await ada.http.post(follow, headers=cross), 403, "forbidden")
        assert (await ada.http.get(follow.removesuffix("/follow"))).json()["followed_by_me"] is False
        assert (await ada.http.post(follow, headers={**token, "Origin": node.url})).status_code == 200
        # Bearer tokens need no such protection, because browsers do not send them automatically.
        assert (await bob.ask("POST", follow.replace(bob.id, str((await me(ada))["id"])))).status_code == 200


async def me(visitor):
    return (await visitor.http.get("/v1/users/me")).json()


@pytest.mark.slow
async def test_csrf_tokens_differ_on_each_page_and_all_are_valid(node):
    bob = await node.sign_up("bob")
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        tokens = {await ada.token() for _ in range(3)}
        assert len(tokens) == 3
        for token in tokens:
            headers = {"Heliograph-CSRF": token}
            assert (await ada.http.post(f"/v1/users/{bob.id}/follow", headers=headers)).status_code == 200


@pytest.mark.slow
async def test_a_session_is_renewed_when_its_access_token_expires(tmp_path):
    async with running(tmp_path / "node", "accounts.access_token_s=1") as node, Visitor(node) as ada:
        await ada.sign_up("ada")
        first = ada.http.cookies[SESSION]
        renewed = None
        with trio.fail_after(20):
            while renewed is None:  # until the token has expired
                ada.http.cookies.set(SESSION, first)
                answer = await ada.get("/settings")
                renewed = answer.headers.get("Set-Cookie")
        assert "HttpOnly" in renewed and first not in renewed
        # Concurrent requests with the old cookie, as from an open page, all get the same new one.
        for path in ("/settings", "/v1/users/me", "/requests"):
            ada.http.cookies.clear()
            ada.http.cookies.set(SESSION, first)
            again = await ada.get(path)
            assert again.headers["Set-Cookie"].partition("~")[2] == renewed.partition("~")[2]


async def change_password(visitor, current, new, status=204, **headers):
    body = {"current": current, "new": new}
    headers = {"Heliograph-CSRF": await visitor.token(), **headers}
    answer = await visitor.http.post("/v1/users/me/password", json=body, headers=headers)
    assert answer.status_code == status, answer.text
    return answer


@pytest.mark.slow
@pytest.mark.parametrize("headers", [{}, {"Idempotency-Key": "k"}], ids=["", "key"])
async def test_after_a_password_change_an_old_cookie_is_useless(tmp_path, monkeypatch, headers):
    ahead = [0]
    monkeypatch.setattr("node.http.cookies.now_s", lambda: now_s() + ahead[0])
    async with running(tmp_path / "node") as node, Visitor(node) as ada, Visitor(node) as thief:
        await ada.sign_up("ada")
        stolen = ada.http.cookies[SESSION]
        thief.http.cookies.set(SESSION, stolen)
        await thief.get("/settings")
        answer = await change_password(ada, PASSWORD, "another good one", **headers)
        cookie = answer.headers["Set-Cookie"]
        assert "HttpOnly" in cookie and refresh_of(cookie.partition(";")[0]) not in ("", refresh_of(stolen))
        # The page that changed the password continues with the new token from the response. Other pages get
        # their own.
        write = {"Heliograph-CSRF": answer.headers["Heliograph-CSRF"]}
        for token in (write, {"Heliograph-CSRF": await ada.token()}):
            assert (await ada.http.patch("/v1/users/me", json={"bio": "x"}, headers=token)).status_code == 200
        # A thief can neither use the old access token nor renew the session.
        access, _, refresh = stolen.partition("~")
        bearer = {"Authorization": f"Bearer {access}"}
        problem(await node.http.get("/v1/users/me", headers=bearer), 401, "unauthenticated")
        answer = await node.http.post("/v1/sessions/refresh", json={"refresh_token": refresh})
        problem(answer, 401, "unauthenticated")
        for ahead[0] in (0, HOUR_S):
            thief.http.cookies.set(SESSION, stolen)
            await thief.get("/settings", 303)
        assert "Set-Cookie" in (await ada.get("/settings")).headers  # ada's cookie was renewed
        await node.sign_in("ada", "another good one")


@pytest.mark.slow
async def test_a_failed_password_change_keeps_the_session(node):
    async with Visitor(node) as ada, Visitor(node) as eve:
        await ada.sign_up("ada")
        await eve.sign_in("ada")
        old = ada.http.cookies[SESSION]
        wrong = await change_password(ada, "not this one", "another good one", 401)
        assert problem(wrong, 401, "wrong_credentials") and "Set-Cookie" not in wrong.headers
        assert ada.http.cookies[SESSION] == old
        for visitor in (ada, eve):
            await visitor.get("/settings")


async def test_a_password_change_with_a_bearer_token_sets_no_cookie(node):
    ada = await node.sign_up("ada")
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        body = {"current": PASSWORD, "new": "another good one"}
        # The cookie is ignored if there is a bearer token.
        answer = await ada.ask(
            "POST", "/v1/users/me/password", json=body,
            headers={"Cookie": f"{SESSION}={browser.http.cookies[SESSION]}"},
        )  # fmt: skip
        assert answer.status_code == 204
        assert "Set-Cookie" not in answer.headers and "Heliograph-CSRF" not in answer.headers
        assert (await ada.call("GET", "/v1/users/me"))["username"] == "ada"
        await browser.get("/settings", 303)


def refresh_of(cookie):
    return cookie.partition("~")[2]


@pytest.mark.slow
@pytest.mark.parametrize("lost", [1, 4])
async def test_a_session_survives_several_lost_responses(node, monkeypatch, lost):
    ahead = [0]
    for place in (
        "cluster.routing.router.now_ms",
        "node.features.sign_in.session_actions.now_ms",
        "node.runtime.caller.now_ms",
    ):
        monkeypatch.setattr(place, lambda: now_ms() + ahead[0] * 1000)
    for place in (
        "node.features.sign_in.session_actions.now_s",
        "node.http.cookies.now_s",
        "node.http.auth.now_s",
    ):
        monkeypatch.setattr(place, lambda: now_s() + ahead[0])

    async def renewed(cookie, status=200):
        ahead[0] += HOUR_S
        async with Visitor(node, Cookie=f"{SESSION}={cookie}") as browser:
            answer = await browser.get("/settings", status)
        return answer.headers.get("Set-Cookie", "").partition("=")[2].partition(";")[0]

    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        first = ada.http.cookies[SESSION]
    got = [await renewed(first) for _ in range(lost + 1)]
    assert len({refresh_of(cookie) for cookie in got}) == 1
    third = await renewed(got[-1])
    assert len({refresh_of(cookie) for cookie in (first, got[0], third)}) == 3
    # older than the last two cookies, so it is a copy, and the session ends
    assert await renewed(first, 303) == ""
    assert await renewed(third, 303) == ""


@pytest.mark.slow
async def test_an_invalid_cookie_is_ignored(node):
    """The session may have ended. The user then sees public pages like any visitor."""
    ada = await node.sign_up("ada")
    for value in ("", "~", "garbage", "a~b", "a~b~c", "é~"):
        with case(value):
            async with Visitor(node, Cookie=f"{SESSION}={value}".encode()) as visitor:
                for path in ("/", "/people", "/@ada", f"/v1/users/{ada.id}"):
                    answer = await visitor.get(path)
                    # The cookie is not deleted, because the browser may already receive a newer one.
                    assert "Set-Cookie" not in answer.headers and 'name="me"' not in answer.text
                answer = await visitor.get("/settings", 303)
                assert answer.headers["Location"] == "/sign-in?next=%2Fsettings"
                problem(await visitor.http.get("/v1/users/me"), 401, "unauthenticated")
                assert (await visitor.http.get("/sign-in")).status_code == 200


async def test_signing_in_again_ends_the_previous_session(node):
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        before = ada.http.cookies[SESSION]
        await ada.sign_in("ada")
        assert (await ada.get("/settings")).status_code == 200
        async with Visitor(node, Cookie=f"{SESSION}={before}") as copy:
            await copy.get("/settings", 303)


async def test_a_repeated_sign_up_form_creates_one_account(node):
    async with Visitor(node) as ada:
        csrf = re.search(r'name="csrf" value="([^"]+)"', (await ada.get("/sign-up")).text)[1]
        form = {"csrf": csrf, "username": "ada", "password": PASSWORD, "display_name": "Ada"}
        for _ in range(2):
            assert (await ada.http.post("/sign-up", data=form)).status_code == 303
            assert "Ada" in (await ada.get("/settings")).text
        answer = await ada.http.post("/sign-up", data={**form, "display_name": "Eve"})
        assert answer.status_code == 409  # the form was changed, so it is a new request


async def test_a_rate_limited_form_shows_how_long_to_wait(tmp_path):
    async with running(tmp_path / "node", "limits.sign_up_count=1") as node:
        async with Visitor(node) as ada, Visitor(node) as bob:
            await ada.sign_up("ada")
            answer = await bob.send("/sign-up", "/sign-up", username="bob", password=PASSWORD)
        assert answer.status_code == 429 and 3500 < int(answer.headers["Retry-After"]) <= 3600
        assert "Please wait 60 minutes." in answer.text and 'value="bob"' in answer.text


async def test_http_basic_credentials_of_a_proxy_are_ignored(node):
    async with Visitor(node, Authorization="Basic YTpi") as ada:
        await ada.get("/")
        await ada.sign_up("ada")
        assert 'name="me"' in (await ada.get("/")).text
        assert (await ada.http.get("/v1/users/me")).json()["username"] == "ada"


@pytest.mark.slow
async def test_a_form_from_an_earlier_session_is_rejected_with_an_explanation(node):
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        csrf = re.search(r'name="csrf" value="([^"]+)"', (await ada.get("/settings")).text)[1]
        await ada.sign_in("ada")
        for action in ("/sign-out", "/preferences"):
            answer = await ada.http.post(action, data={"csrf": csrf})
            assert (
                answer.status_code == 403
                and "This page has expired." in answer.text
                and 'href="/settings"' in answer.text
            )
            assert (await ada.get(action, 303)).headers["Location"] == "/"  # the page is loaded again
        await ada.get("/settings")


async def test_sign_in_without_cookies_is_rejected_with_an_explanation(node):
    async with Visitor(node) as ada:
        csrf = re.search(r'name="csrf" value="([^"]+)"', (await ada.get("/sign-up")).text)[1]
        ada.http.cookies.clear()
        answer = await ada.http.post("/sign-up", data={"csrf": csrf, "username": "ada", "password": PASSWORD})
        assert answer.status_code == 403 and f"open it at {node.url}" in answer.text


async def test_with_tls_the_cookie_is_restricted_to_this_host(tmp_path):
    async with (
        running(tmp_path / "node", "http.public_url=https://photos.example") as node,
        Visitor(node) as ada,
    ):
        page = await ada.get("/sign-up")
        cookie = page.headers["Set-Cookie"]
        assert cookie.startswith("__Host-") and "Secure" in cookie and "Path=/" in cookie
        csrf = re.search(r'name="csrf" value="([^"]+)"', page.text)[1]
        answer = await ada.http.post(
            "/sign-up",
            data={"csrf": csrf, "username": "ada", "password": PASSWORD},
            headers={"Cookie": cookie.partition(";")[0], "Origin": "https://photos.example"},
        )
        assert answer.status_code == 303
        assert answer.headers["Set-Cookie"].startswith("__Host-heliograph-session=")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("trusted", "proto", "secure"),
    [
        ("127.0.0.1", "https", True),
        ("127.0.0.0/8,10.0.0.1", "HTTPS, http", True),
        ("127.0.0.1", "http", False),
        ("127.0.0.1", "http, https", False),
        ("127.0.0.1", None, False),
        ("10.0.0.1", "https", False),
        ("", "https", False),
    ],
)
async def test_behind_a_trusted_tls_proxy_the_cookie_is_secure(tmp_path, trusted, proto, secure):
    headers = {} if proto is None else {"X-Forwarded-Proto": proto}
    async with (
        running(tmp_path / "node", f"http.trusted_proxies={trusted}") as node,
        Visitor(node, **headers) as ada,
    ):
        page = await ada.get("/sign-up")
        visit = page.headers["Set-Cookie"]
        csrf = re.search(r'name="csrf" value="([^"]+)"', page.text)[1]
        data = {"csrf": csrf, "username": "ada", "password": PASSWORD}
        answer = await ada.http.post("/sign-up", data=data, headers={"Cookie": visit.partition(";")[0]})
        assert answer.status_code == 303, answer.text
        session = answer.headers["Set-Cookie"]
        for cookie in (visit, session):
            assert ("Secure" in cookie, cookie.startswith("__Host-")) == (secure, secure)
        me = await ada.http.get("/v1/users/me", headers={"Cookie": session.partition(";")[0]})
        assert me.json()["username"] == "ada"
        scheme = "https" if secure else "http"  # of links in previews for other sites
        assert f'property="og:url" content="{scheme}://' in (await ada.get("/@ada")).text


async def test_other_sites_cannot_sign_users_out(node):
    """Browsers send the form of another site without the session cookie."""
    async with Visitor(node) as ada:
        for headers in ({"Sec-Fetch-Site": "cross-site"}, {"Origin": "https://elsewhere.example"}):
            answer = await ada.http.post("/sign-out", data={"csrf": ""}, headers=headers)
            assert answer.status_code == 303
            assert "Set-Cookie" not in answer.headers and "Clear-Site-Data" not in answer.headers


@pytest.mark.slow
async def test_a_known_browser_is_not_locked_out_by_failed_sign_ins_of_others(tmp_path):
    limits = ("limits.sign_in_count=2", "limits.sign_in_window_s=86400", "http.trusted_proxies=127.0.0.1")
    async with running(tmp_path / "node", *limits) as node, Visitor(node) as ada:
        await ada.sign_up("ada")
        await ada.send("/settings", "/sign-out")
        wrong = {"username": "ada", "password": "not this one"}
        for host in range(10):
            for _ in range(2):
                headers = {"X-Forwarded-For": f"198.51.100.{host}"}
                assert (await node.http.post("/v1/sessions", json=wrong, headers=headers)).status_code == 401
        ada.http.headers["X-Forwarded-For"] = "203.0.113.1"  # another address, as in a mobile network
        assert (await ada.sign_in("ada")).status_code == 303
        async with Visitor(node, **{"X-Forwarded-For": "203.0.113.2"}) as stranger:
            assert (await stranger.sign_in("ada")).status_code == 429
