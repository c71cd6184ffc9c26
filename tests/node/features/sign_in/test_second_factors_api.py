"""Signing in with codes and passkeys over the API, and the list of sessions."""

import time
from itertools import pairwise

import pytest

from node.features.sign_in import passkeys
from node.features.sign_in.totp import STEP_S, code_at
from tests.node.cluster_fixture import running_cluster
from tests.node.features.answers import problem
from tests.node.features.sign_in.authenticator import PRESENT, Authenticator
from tests.node.node_fixture import PASSWORD, User, running

PATH = "/v1/users/me/security"
ORIGIN = "https://photos.example"
CREDENTIALS = {"username": "ada", "password": PASSWORD}


class App:
    """An authenticator app. Each code works once, so `code` returns one of the steps that are valid now."""

    def __init__(self, setup):
        from base64 import b32decode

        self.setup = setup["setup"]
        self._secret = b32decode(setup["secret"].replace(" ", ""))
        self._used = 0

    def code(self):
        step = max(self._used + 1, int(time.time()) // STEP_S)  # the previous step may expire on the way
        self._used = step
        return code_at(self._secret, step)


async def add_app(user):
    app = App(await user.call("GET", f"{PATH}/authenticator-app"))
    body = {"setup": app.setup, "code": app.code()}
    codes = (await user.call("PUT", f"{PATH}/authenticator-app", json=body))["recovery_codes"]
    return app, codes


async def first_step(node, **credentials):
    """The `second_step` of the response to the right password."""
    answer = await node.http.post("/v1/sessions", json=CREDENTIALS | credentials)
    assert answer.status_code == 401 and answer.json()["code"] == "second_factor_needed", answer.text
    return answer.json()["second_step"]


async def second_step(node, token, **proof):
    return await node.http.post("/v1/sessions/second-step", json={"token": token, **proof})


async def test_a_code_of_the_app_is_required_after_the_password(node):
    ada = await node.sign_up("ada")
    app, codes = await add_app(ada)
    assert len(set(codes)) == 10
    step = await first_step(node)
    assert step["methods"] == ["authenticator_app", "recovery_code"]
    problem(await second_step(node, step["token"], code="000000"), 401, "wrong_code")
    code = app.code()
    answer = await second_step(node, step["token"], code=f"{code[:3]} {code[3:]}")
    assert answer.status_code == 201, answer.text
    assert (await User(node, answer.json()).call("GET", "/v1/users/me"))["username"] == "ada"
    problem(await second_step(node, step["token"], code=code), 401, "wrong_code")  # used
    for token in ("", "x", step["token"] + "x", "1.1.99999999999.x", f"1.1.{'9' * 5000}.x"):
        problem(await second_step(node, token, code="123456"), 401, "unauthenticated")
    problem(await second_step(node, step["token"]), 422, "invalid_field")
    problem(
        await node.http.post("/v1/sessions", json=CREDENTIALS | {"password": "no"}), 401, "wrong_credentials"
    )


async def test_each_recovery_code_replaces_the_app_once(node):
    ada = await node.sign_up("ada")
    _, codes = await add_app(ada)
    token = (await first_step(node))["token"]
    assert (await second_step(node, token, code=codes[0].upper().replace("-", " "))).status_code == 201
    problem(await second_step(node, token, code=codes[0]), 401, "wrong_code")
    assert (await ada.call("GET", PATH))["recovery_codes"] == 9
    fresh = (await ada.call("PUT", f"{PATH}/recovery-codes"))["recovery_codes"]
    problem(await second_step(node, token, code=codes[1]), 401, "wrong_code")
    assert (await second_step(node, token, code=fresh[1])).status_code == 201


async def test_signing_in_takes_one_command(node):
    ada = await node.sign_up("ada")
    answers = [await node.http.post("/v1/sessions", json=CREDENTIALS) for _ in range(4)]
    indexes = [int(answer.headers["Heliograph-Token"].rpartition(":")[2]) for answer in answers]
    assert min(later - earlier for earlier, later in pairwise(indexes)) == 1
    assert len((await ada.call("GET", "/v1/sessions"))["sessions"]) == 5


async def test_an_account_without_an_app_signs_in_as_before(node):
    ada = await node.sign_up("ada")
    await add_app(ada)
    await ada.call("DELETE", f"{PATH}/authenticator-app")
    assert (await node.sign_in("ada")).id == ada.id


@pytest.mark.slow
async def test_wrong_codes_are_limited_and_a_new_password_ends_the_second_step(tmp_path):
    async with running(tmp_path / "node", "limits.sign_in_count=5", "limits.sign_in_window_s=86400") as node:
        ada = await node.sign_up("ada")
        _, codes = await add_app(ada)
        token = (await first_step(node))["token"]
        for _ in range(5):
            problem(await second_step(node, token, code="000000"), 401, "wrong_code")
        answer = await second_step(node, token, code=codes[0])
        problem(answer, 429, "rate_limited")
        assert int(answer.headers["Retry-After"]) > 0
    async with running(tmp_path / "node") as node:
        token = (await first_step(node))["token"]
        change = {"password": "another good one"}
        await node.admin.post(f"/v1/admin/accounts/{ada.id}/password", json=change)
        problem(await second_step(node, token, code=codes[0]), 401, "unauthenticated")
        token = (await first_step(node, **change))["token"]
        assert (await second_step(node, token, code=codes[0])).status_code == 201


async def test_changes_need_a_recent_sign_in(tmp_path):
    async with running(tmp_path / "node", "accounts.admin_session_s=0.001") as node:
        ada = await node.sign_up("ada")
        for method, path in (
            ("GET", "authenticator-app"), ("DELETE", "authenticator-app"), ("PUT", "recovery-codes"),
            ("GET", "passkeys"), ("DELETE", "passkeys/1"), ("DELETE", "address"),
        ):  # fmt: skip
            problem(await ada.ask(method, f"{PATH}/{path}"), 403, "session_too_old")
        assert (await ada.call("GET", PATH))["authenticator_app"] is False


# --- passkeys ------------------------------------------------------------------------------------------
@pytest.fixture
async def named_node(tmp_path):
    async with running(tmp_path / "node", f"http.public_url={ORIGIN}") as node:
        yield node


async def add_passkey(user, **options):
    key = Authenticator(ORIGIN, **options)
    body = key.create(await user.call("GET", f"{PATH}/passkeys"))
    return key, await user.call("PUT", f"{PATH}/passkeys", json=body)


async def challenge(node):
    return (await node.http.get("/v1/sessions/passkey")).json()


async def sign_in(node, passkey):
    return await node.http.post("/v1/sessions/passkey", json={"passkey": passkey})


async def test_a_passkey_signs_in_without_a_password(named_node):
    node = named_node
    ada = await node.sign_up("ada")
    key, view = await add_passkey(ada)
    assert [one["name"] for one in view["passkeys"]] == ["Key"] and view["passkey_after_password"] is False
    answered = key.get(await challenge(node))
    answer = await sign_in(node, answered)
    assert answer.status_code == 201 and answer.json()["user"]["id"] == ada.id, answer.text
    problem(await sign_in(node, answered), 401, "unauthenticated")  # replayed
    unverified = key.get(await challenge(node), flags=PRESENT)
    problem(await sign_in(node, unverified), 401, "wrong_code")  # somebody else may have found the key
    assert (await node.sign_in("ada")).id == ada.id  # a passkey alone is no second factor
    (one,) = view["passkeys"]
    await ada.call("DELETE", f"{PATH}/passkeys/{one['id']}")
    problem(await sign_in(node, key.get(await challenge(node))), 401, "wrong_code")


async def test_a_passkey_can_be_required_after_the_password(named_node):
    node = named_node
    ada = await node.sign_up("ada")
    key, _ = await add_passkey(ada, count=7)
    await ada.call("PATCH", PATH, json={"passkey_after_password": True})
    step = await first_step(node)
    assert step["methods"] == ["passkey", "recovery_code"]
    assert step["passkeys"] == [passkeys.to_text(key.id)]
    answered = key.get(await challenge(node), flags=PRESENT)  # the password was checked
    assert (await second_step(node, step["token"], passkey=answered)).status_code == 201
    copy = Authenticator(ORIGIN, count=0)
    copy.id, copy.user, copy._key = key.id, key.user, key._key
    problem(
        await second_step(node, step["token"], passkey=copy.get(await challenge(node))), 401, "wrong_code"
    )


@pytest.mark.slow
async def test_invalid_answers_of_passkeys_are_rejected(named_node):
    node = named_node
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    key, _ = await add_passkey(ada)
    options = await challenge(node)
    good = key.get(options)
    other = Authenticator("https://elsewhere.example")
    other.id, other.user, other._key = key.id, key.user, key._key
    own = await ada.call("GET", f"{PATH}/passkeys")
    wrong = [
        other.get(options),  # a page that imitates this one
        key.get({**options, "rp_id": "elsewhere.example"}),
        key.get({**options, "challenge": own["challenge"]}),  # for another purpose
        key.get({**options, "challenge": "AAAA"}),
        good | {"signature": good["signature"][:-4] + "AAAA"},
        good | {"user": passkeys.to_text(int(bob.id).to_bytes(8, "big"))},
        good | {"user": ""},
        good | {"user": passkeys.to_text(b"\xff" * 9)},
        good | {"id": "AAAA"},
        good | {"client_data": "e30"},
        good | {"client_data": "W10"},
        good | {"client_data": "é"},
        good | {"authenticator_data": "AA"},
    ]
    for answer in wrong:
        problem(await sign_in(node, answer), 401, "wrong_code")
    assert (await sign_in(node, good)).status_code == 201
    body = key.create(own)
    for broken in ({"attestation": "AAAA"}, {"attestation": ""}, {"client_data": good["client_data"]}):
        problem(await bob.ask("PUT", f"{PATH}/passkeys", json=body | broken), 422, "invalid_field")


async def test_passkeys_need_a_site_with_a_name(node):
    ada = await node.sign_up("ada")
    assert "name" in problem(await ada.ask("GET", f"{PATH}/passkeys"), 409, "conflict")["detail"]


# --- sessions ------------------------------------------------------------------------------------------
async def test_users_see_and_end_their_sessions(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    agent = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"
    signed = await node.http.post("/v1/sessions", json=CREDENTIALS, headers={"User-Agent": agent})
    phone, third = User(node, signed.json()), await node.sign_in("ada")
    listed = (await ada.call("GET", "/v1/sessions"))["sessions"]
    assert len(listed) == 3 and [one["current"] for one in listed].count(True) == 1
    (found,) = [one for one in listed if one["device"] == "Firefox · Linux"]
    await bob.call("DELETE", f"/v1/sessions/{found['id']}")  # not his
    await phone.call("GET", "/v1/users/me")
    await ada.call("DELETE", f"/v1/sessions/{found['id']}")
    problem(await phone.ask("GET", "/v1/users/me"), 401, "unauthenticated")
    await ada.call("DELETE", "/v1/sessions/others")
    problem(await third.ask("GET", "/v1/users/me"), 401, "unauthenticated")
    assert len((await ada.call("GET", "/v1/sessions"))["sessions"]) == 1


@pytest.mark.slow
async def test_a_code_works_once_on_two_nodes_and_a_second_step_continues_on_another(tmp_path):
    async with running_cluster(tmp_path, "ab", f"http.public_url={ORIGIN}") as (a, b):
        ada = await a.node.sign_up("ada")
        app, codes = await add_app(ada)
        key, _ = await add_passkey(ada)
        token, code = (await first_step(a.node))["token"], app.code()
        answers = [await second_step(one.node, token, code=code) for one in (b, a)]
        assert [answer.status_code for answer in answers] == [201, 401]
        answers = [await second_step(one.node, token, code=codes[0]) for one in (a, b)]
        assert [answer.status_code for answer in answers] == [201, 401]
        answered = key.get(await challenge(a.node))
        answers = [await sign_in(one.node, answered) for one in (b, a)]
        assert [answer.status_code for answer in answers] == [201, 401]


async def test_a_suspended_person_needs_both_factors_to_read_why(node):
    ada = await node.sign_up("ada")
    app, codes = await add_app(ada)
    about = {"kind": "user", "id": ada.id, "actions": ["suspend"], "reason": "Spam."}
    assert (await node.admin.post("/v1/admin/decisions", json=about)).is_success
    token = (await first_step(node))["token"]
    problem(await second_step(node, token, code="000000"), 401, "wrong_code")
    for code in (app.code(), codes[0]):
        link = problem(await second_step(node, token, code=code), 403, "suspended")["detail"].split()[1]
        [decision] = (await node.http.get(link)).json()["decisions"]
        assert decision["reason"] == "Spam."
