"""Mails over a real mail server: addresses, forgotten passwords, notices, and a mail server with problems."""

import re
from pathlib import Path
from typing import get_args

import pytest
import trio

from node.features.mail import queue_commands as mail_queue
from node.features.notifications.admin_alerts import Topic
from node.features.sign_in import forgotten_passwords
from node.social import moderator_news
from node.web.i18n import Catalogue
from tests.node.cluster_fixture import running_cluster
from tests.node.features.answers import problem
from tests.node.features.sign_in.test_second_factors_api import PATH, add_app, first_step
from tests.node.mail_server import link_of, mail_server
from tests.node.node_fixture import running

ADDRESS = "ada@example.org"
NEW = "quite another password"
SECRET = "the server's password"


@pytest.fixture
def server():
    with mail_server() as server:
        yield server


@pytest.fixture
async def node(tmp_path, server):
    async with running(tmp_path / "node", *server.settings) as node:
        yield node


async def confirm(node, user, server, address=ADDRESS):
    """Give the user a confirmed address, as people do it."""
    before = len(server.mails)
    view = await user.call("PUT", f"{PATH}/address", json={"address": address})
    assert view["unconfirmed_address"] == address
    link = link_of(await server.next(address, before))
    answer = await node.http.post("/v1/sessions/confirmed-address", json={"link": link})
    assert answer.status_code == 204, answer.text
    again = await node.http.post("/v1/sessions/confirmed-address", json={"link": link})
    problem(again, 410, "link_ended")


async def forgot(node, account):
    answer = await node.http.post("/v1/sessions/forgotten-password", json={"account": account})
    assert (answer.status_code, answer.content) == (202, b"")
    return {name for name in answer.headers if not name.lower().startswith(("x-request-id", "date"))}


async def set_password(node, **body):
    return await node.http.post("/v1/sessions/new-password", json={"password": NEW, **body})


@pytest.mark.slow
async def test_a_forgotten_password_is_replaced_with_a_mailed_link(node, server):
    ada = await node.sign_up("ada")
    await confirm(node, ada, server)
    assert (await ada.call("GET", PATH))["address"] == ADDRESS
    for account in ("Ada", "ADA@example.org"):
        before = len(server.mails)
        await forgot(node, account)
        mail = await server.next(ADDRESS, before)
        assert "ada" in mail.get_content() and mail["Auto-Submitted"] == "auto-generated"
    assert (await set_password(node, link=link_of(mail))).status_code == 204
    problem(await set_password(node, link=link_of(mail)), 410, "link_ended")
    problem(await ada.ask("GET", "/v1/users/me"), 401, "unauthenticated")
    await node.sign_in("ada", NEW)


@pytest.mark.slow
async def test_earlier_accounts_of_an_address_do_not_crowd_out_the_newest(node, server, monkeypatch):
    monkeypatch.setattr(forgotten_passwords, "MAILED_MAX", 1)
    for number in range(6):
        await confirm(node, await node.sign_up(f"child{number}"), server)
    await node.settled()
    before = len(server.mails)
    await forgot(node, ADDRESS)
    assert "child5" in (await server.next(ADDRESS, before)).get_content()


@pytest.mark.slow
async def test_responses_do_not_reveal_accounts_and_addresses(node, server):
    ada, _ = await node.sign_up("ada"), await node.sign_up("bob")
    await confirm(node, ada, server)
    before = len(server.mails)
    accounts = ("nobody", "bob", "nobody@example.org", "@", "a b", "ä", "ada")
    assert len({frozenset(await forgot(node, account)) for account in accounts}) == 1
    await server.next(ADDRESS, before)  # requests are worked off in order, so the others got none
    assert [mail["To"] for mail in server.mails[before:]] == [ADDRESS]
    assert ADDRESS not in (await node.http.get(f"/v1/users/{ada.id}")).text


@pytest.mark.slow
async def test_a_mailed_link_does_not_replace_the_second_factor(node, server):
    ada = await node.sign_up("ada")
    await confirm(node, ada, server)
    before = len(server.mails)
    _, codes = await add_app(ada)
    assert "authenticator app" in (await server.next(ADDRESS, before)).get_content()
    before = len(server.mails)
    await forgot(node, "ada")
    assert (await set_password(node, link=link_of(await server.next(ADDRESS, before)))).status_code == 204
    assert (await first_step(node, password=NEW))["token"]
    problem(await set_password(node, username="ada", code=codes[0]), 401, "second_factor_needed")


async def test_a_sign_in_on_an_unknown_device_is_reported(tmp_path, server):
    flags = (*server.settings, "http.trusted_proxies=127.0.0.1")
    async with running(tmp_path / "node", *flags) as node:
        ada = await node.sign_up("ada")
        await confirm(node, ada, server)
        await node.sign_in("ada")  # from the address of the sign-up
        before = len(server.mails)
        node.http.headers["X-Forwarded-For"] = "203.0.113.9"
        node.http.headers["User-Agent"] = "Mozilla/5.0 (iPhone; CPU like Mac OS X) Safari/604.1"
        for _ in range(2):
            await node.sign_in("ada")
        mail = await server.next(ADDRESS, before)
        assert "Safari · iPhone" in mail.get_content() and "203.0.113" not in mail.get_content()
        await node.settled()
        assert len(server.mails) == before + 1


async def test_a_recovery_code_sets_a_password_without_mail(node):
    ada = await node.sign_up("ada")
    codes = (await ada.call("PUT", f"{PATH}/recovery-codes"))["recovery_codes"]
    for body in ({"username": "ada", "code": "xxxx-xxxx-xxxx"}, {"username": "bob", "code": codes[0]}):
        problem(await set_password(node, **body), 401, "wrong_code")
    weak = await set_password(node, username="ada", code=codes[0], password="password")
    problem(weak, 422, "invalid_password")
    assert (await set_password(node, username="ADA", code=codes[0])).status_code == 204
    problem(await set_password(node, username="ada", code=codes[0]), 401, "wrong_code")
    await node.sign_in("ada", NEW)


async def test_invalid_addresses_are_rejected(node):
    ada = await node.sign_up("ada")
    for address in (
        "ada",
        "ada@",
        "@x",
        "a b@x.org",
        "a@x.org\nBcc: b@x.org",
        "a@x..org",
        "<a@x.org>",
        "ä@x.org",
    ):
        answer = await ada.ask("PUT", f"{PATH}/address", json={"address": address})
        problem(answer, 422, "invalid_field")


async def test_failures_are_visible_to_the_operator_without_addresses(node, server):
    ada = await node.sign_up("ada")
    server.answer = f"550 {ADDRESS}: no such mailbox"
    await ada.call("PUT", f"{PATH}/address", json={"address": ADDRESS})
    with trio.fail_after(15):
        while not (status := (await node.admin.get("/v1/admin/mail")).json())["failed"]:
            await trio.sleep(0.05)
    assert ADDRESS not in str(status) and "no such mailbox" in status["failed"][0]["reason"]
    assert (status["configured"], status["failed"][0]["username"]) == (True, "ada")
    test = await node.admin.post("/v1/admin/mail/test", json={"address": ADDRESS})
    assert "550" in problem(test, 409, "conflict")["detail"]
    server.answer = "250 OK"
    assert (await node.admin.post("/v1/admin/mail/test", json={"address": ADDRESS})).status_code == 204


async def test_without_a_mail_server_an_admin_makes_a_link(tmp_path):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await add_app(ada)
        answer = await node.http.post("/v1/sessions/forgotten-password", json={"account": "ada"})
        problem(answer, 409, "conflict")
        problem(await ada.ask("PUT", f"{PATH}/address", json={"address": ADDRESS}), 409, "conflict")
        made = await node.admin.post(f"/v1/admin/accounts/{ada.id}/recovery", json={})
        assert made.status_code == 201, made.text
        assert (await set_password(node, link=made.json()["url"])).status_code == 204
        await node.sign_in("ada", NEW)  # the second factor was lost, too
        assert (await node.admin.get("/v1/admin/mail")).json()["configured"] is False


@pytest.mark.slow
async def test_a_mail_survives_a_rejected_password_and_a_restart(tmp_path, monkeypatch):
    monkeypatch.setattr(mail_queue, "RETRY_MS", 10)
    monkeypatch.setattr(mail_queue, "CLAIM_MS", 500)  # the node may stop during an attempt
    password = tmp_path / "password"
    password.write_text("not this one\n")
    with mail_server(SECRET) as server:
        flags = (*server.settings, "mail.user=photos", f"mail.password_file={password}")
        async with running(tmp_path / "node", *flags) as node:
            ada = await node.sign_up("ada")
            await ada.call("PUT", f"{PATH}/address", json={"address": ADDRESS})
            with trio.fail_after(15):
                while not (status := (await node.admin.get("/v1/admin/mail")).json())["postponed"]:
                    await trio.sleep(0.05)
            assert status["waiting"] == 1 and not server.mails
        password.write_text(SECRET + "\n")
        async with running(tmp_path / "node", *flags) as node:
            link_of(await server.next(ADDRESS))


@pytest.mark.slow
async def test_two_nodes_send_each_mail_once(tmp_path, server):
    async with running_cluster(tmp_path, "ab", *server.settings) as (a, b):
        people = [await (a, b)[number % 2].node.sign_up(f"p{number}") for number in range(4)]
        for number, person in enumerate(people):
            await person.call("PUT", f"{PATH}/address", json={"address": f"p{number}@example.org"})
        for number in range(4):
            await server.next(f"p{number}@example.org")
        await a.node.settled()
        await b.node.settled()
        assert len(server.mails) == 4


@pytest.mark.slow
async def test_applicants_learn_the_decision_by_mail(node, server):
    await node.admin.post("/v1/admin/site", json={"name": "Ruderclub", "sign_up": "approval"})
    german = {"Accept-Language": "de"}
    for name, email in (("ben", "ben@example.org"), ("cem", "cem@example.org"), ("dora", "")):
        body = {"username": name, "password": NEW, "answer": "x", "email": email}
        made = await node.http.post("/v1/users", json=body, headers=german)
        assert made.status_code == 202, made.text
    wrong = {"username": "eve", "password": NEW, "answer": "x", "email": "nowhere"}
    problem(await node.http.post("/v1/users", json=wrong), 422, "invalid_field")
    ben, cem, dora = (
        one["user_id"] for one in (await node.admin.get("/v1/admin/applications")).json()["applications"]
    )
    await node.admin.post("/v1/admin/applications/approve", json={"user_ids": [ben, dora]})
    await node.admin.post("/v1/admin/applications/reject", json={"user_ids": [cem], "reason": "Zu voll."})
    assert "Willkommen bei Ruderclub" in (await server.next("ben@example.org"))["Subject"]
    assert "Zu voll." in (await server.next("cem@example.org")).get_content()
    assert len(server.mails) == 2


async def test_the_owner_is_warned_of_a_new_api_key(node, server):
    ada = await node.sign_up("ada")
    await confirm(node, ada, server)
    await ada.call("POST", "/v1/api-keys", json={"name": "my {bot}"})
    assert "“my {bot}”" in (await server.next(ADDRESS, about="sign-in")).get_content()


def test_every_mail_can_be_written_with_the_values_that_its_sender_gives():
    given = {"confirm": {"link"}, "recovery": {"link"}, "test": {"url"}, "rejected": {"reason"}}
    given |= {f"{topic}_failed": {"detail"} for topic in get_args(Topic)}
    given["oidc_renew"] = {"date", "provider", "url"}
    given |= {kind: {"page"} for kind in moderator_news.KINDS}
    for path in (Path(__file__).parents[4] / "node").rglob("*.py"):
        for name, values in re.findall(r'\.notify\([\w.]+, "(\w+)"(.*)\)', path.read_text()):
            given[name] = set(re.findall(r"(\w+)=", values))
    for t in Catalogue().languages.values():
        names = [match[1] for key in t.texts if (match := re.fullmatch(r"mail_(\w+)_subject", key))]
        assert len(names) > 20
        for name in names:
            values = {value: f"<{value}>" for value in given.get(name, ())}
            text = t(f"mail_{name}", **values) + t(f"mail_{name}_subject", site="Club")
            assert "{" not in text and all(value in text for value in values.values()), (t.language, name)
