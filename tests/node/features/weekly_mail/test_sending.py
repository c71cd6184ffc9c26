"""Weekly mails from real nodes to a real mail server."""

import logging
import re
import shutil
from datetime import datetime

import pytest
import trio

from cluster.clock import now_ms, now_s
from node.features.jobs import runner
from node.features.mail.smtp import compose, offer_unsubscribing
from node.features.weekly_mail.api import PATH
from node.features.weekly_mail.rows import WEEK_MS
from node.features.weekly_mail.unsubscribe_links import SETTINGS, UNSUBSCRIBE
from node.runtime.settings import Mail
from node.social.people import rfc3339
from storage.ids import partition_of
from tests.node.cluster_fixture import distributed_cluster, invited, ready, running_cluster
from tests.node.features.answers import problem
from tests.node.features.copies.test_copies import adopt, evidence
from tests.node.features.mail.test_api import confirm, forgot
from tests.node.features.mail.test_api import server as server
from tests.node.features.notifications.test_killed_leader import transfer
from tests.node.features.wall_clock import advance_clock
from tests.node.mail_server import PUBLIC_URL
from tests.node.node_fixture import picture, running
from tests.node.web.visitors import Visitor

WEEK_S = WEEK_MS // 1000 + 60  # with the delay after which other nodes take over
LONG_SESSIONS = f"accounts.access_token_s={4 * WEEK_S}"
ONE_CLICK = {"List-Unsubscribe": "One-Click"}

pytestmark = pytest.mark.slow


@pytest.fixture
def advance(monkeypatch):
    monkeypatch.setattr(runner, "IDLE_S_MAX", 0.05)
    return lambda seconds: advance_clock(monkeypatch, seconds)


@pytest.fixture
async def node(tmp_path, server, advance):
    async with running(tmp_path / "node", *server.settings, LONG_SESSIONS) as node:
        yield node


async def subscriber(node, server, name="ada", **choice):
    user = await node.sign_up(name)
    await confirm(node, user, server, f"{name}@example.org")
    await user.call("PUT", PATH, json={"enabled": True, **choice})
    return user


async def new_album(user, title="Harbour", **more):
    return (await user.call("POST", "/v1/albums", json={"title": title, **more}))["id"]


async def weekly_mails(server, user):
    """Return all weekly mails to the user, once this week is done."""
    with trio.fail_after(40):
        while datetime.fromisoformat((await user.call("GET", PATH))["next_at"]).timestamp() < now_s() + 86400:
            await trio.sleep(0.05)
    return [mail for mail in server.mails if mail["List-Unsubscribe"] and mail["To"].startswith(user.name)]


def off_path(mail):
    return re.fullmatch(rf"<{PUBLIC_URL}(\S+)>", dict(mail.raw_items())["List-Unsubscribe"])[1]


async def test_a_mail_has_the_news_once(node, server, advance):
    ada, ben = await subscriber(node, server, language="de-AT"), await node.sign_up("ben")
    hours = {"start": "22:00", "end": "07:00", "time_zone": "Asia/Tokyo"}
    await ada.call("PATCH", "/v1/notifications/settings", json={"quiet_hours": hours})
    comments = f"/v1/posts/{(await ada.post_photo())['id']}/comments"
    read = await ben.call("POST", comments, json={"text": "Read already"})
    await ada.call("PUT", "/v1/notifications/read", json={"up_to": read["id"]})
    await ben.call("POST", comments, json={"text": "Schön\n.\nBcc: {link} <b>"})
    await ben.follow(ada)
    album = await new_album(ben)
    for start in ("2999-05-01T10:00:00Z", "9999-12-31T23:00:00Z"):
        walk = {"title": "Walk", "place": "Pier", "starts_at": start, "seats": 1}
        await ben.call("POST", "/v1/booking/events", json=walk)
    await node.settled()
    for _ in range(2):
        advance(WEEK_S)
        (mail,) = await weekly_mails(server, ada)
    text = mail.get_content()
    assert "Deine Woche" in mail["Subject"] and "Read already" not in text
    assert "- @ben hat kommentiert: „Schön . Bcc: {link} <b>“" in text
    assert f"/albums/{album}" in text and "2999-05-01 19:00 JST, Pier" in text and off_path(mail) in text


async def test_a_mail_has_only_what_its_reader_may_see(node, server, advance):
    ada = await subscriber(node, server)
    people = {name: await node.sign_up(name) for name in ("ben", "blocker", "muted", "limited", "suspended")}
    for name, user in people.items():
        await user.follow(ada)
        for texts in ({"title": f"By {name}"}, {"title": "Secret", "audience": "followers"}):
            await new_album(user, **texts)
            event = {**texts, "starts_at": rfc3339(now_ms() + 2 * WEEK_MS), "seats": 1}
            await user.call("POST", "/v1/booking/events", json=event)
    ben = people.pop("ben")
    await ben.call("POST", f"/v1/users/{ada.id}/messages", json={"text": "Secret"})
    upload = {"files": {"photo": ("a.jpg", picture(), "image/jpeg")}, "data": {"caption": "Secret @ada"}}
    photo = await ben.call("POST", f"/v1/albums/{await new_album(ben)}/uploads", **upload)
    await node.settled()
    await ben.call("POST", f"/v1/posts/{photo['post_id']}/comments", json={"text": "Secret @ada"})
    await people["blocker"].call("POST", f"/v1/users/{ada.id}/block")
    await ada.call("POST", f"/v1/users/{people['muted'].id}/mute")
    for name, action in (("limited", "limit"), ("suspended", "suspend")):
        decision = {"kind": "user", "id": people[name].id, "actions": [action], "reason": "spam"}
        answer = await node.admin.post("/v1/admin/decisions", json=decision)
        assert answer.is_success, answer.text
    await node.settled()
    advance(WEEK_S)
    text = (await weekly_mails(server, ada))[0].get_content()
    assert text.count("By ben") == 2 and "@ben mentioned you" in text
    assert not [word for word in ("Secret", *people) if word in text]


async def until_metric(node, line):
    with trio.fail_after(15):
        while line not in (await node.admin.get("/metrics")).text:
            await trio.sleep(0.05)


async def until_runs(node, count):
    await until_metric(node, f'heliograph_job_runs_total{{kind="weekly_mail",outcome="done"}} {count}.0')


async def test_a_suspended_account_gets_no_mail(node, server, advance):
    ada = await subscriber(node, server)
    await new_album(await node.sign_up("ben"))
    await node.admin.post(f"/v1/admin/accounts/{ada.id}/suspend", json={"reason": "spam"})
    await node.settled()
    advance(WEEK_S)
    await until_runs(node, 1)
    assert not any(mail["List-Unsubscribe"] for mail in server.mails)


async def test_a_refused_mail_is_made_again_and_delays_no_password_link(node, server, advance):
    ada, ben = await subscriber(node, server), await node.sign_up("ben")
    await new_album(ben)
    mistake = await new_album(ben, "Mistake")
    server.answer = "451 Try later"
    advance(WEEK_S)
    await until_runs(node, 1)
    server.answer = "250 OK"
    await forgot(node, "ada")
    await server.next(about="password")
    await ben.call("DELETE", f"/v1/albums/{mistake}")
    advance(700)
    (mail,) = await weekly_mails(server, ada)
    assert "Harbour" in mail.get_content() and "Mistake" not in mail.get_content()


async def test_one_click_unsubscribes_on_a_closed_site(node, server, advance, caplog, capfd):
    caplog.set_level(logging.DEBUG, "heliograph")
    ada, ben = await subscriber(node, server), await node.sign_up("ben")
    await new_album(ben)
    assert (await node.admin.post("/v1/admin/site", json={"readers": "members"})).is_success
    advance(WEEK_S)
    (mail,) = await weekly_mails(server, ada)
    path = off_path(mail)
    assert mail["List-Unsubscribe-Post"] == "List-Unsubscribe=One-Click"
    assert '<form method="post">' in (await node.http.get(path)).text
    for wrong in (path[:-1], f"{UNSUBSCRIBE}/ü", f"{UNSUBSCRIBE}/{int(ben.id):016x}{path[-22:]}"):
        assert (await node.http.post(wrong, data=ONE_CLICK)).status_code == 404
    assert (await ada.call("GET", PATH))["enabled"]
    for body in ({"data": ONE_CLICK}, {"files": {"List-Unsubscribe": (None, "One-Click")}}):
        await ada.call("PUT", PATH, json={"enabled": True})
        assert [(await node.http.post(path, **body)).status_code for _ in range(2)] == [200, 200]
        assert not (await ada.call("GET", PATH))["enabled"]
    assert path[-22:] not in "".join([*capfd.readouterr(), caplog.text])


def test_the_header_is_one_line_of_ascii():
    message = compose(Mail(sender="a@example.org"), "Grüße", "b@example.org", "ü" * 200, "", "1", 0)
    offer_unsubscribing(message, "https://bücher.example:8443/ä/" + "x" * 99)
    line = b"List-Unsubscribe: <https://xn--bcher-kva.example:8443/%C3%A4/" + b"x" * 99 + b">"
    assert line in message.as_bytes().split(b"\r\n") and message.as_bytes().isascii()


async def test_the_page_says_what_is_missing_and_switches_the_mail(tmp_path, server):
    for flags, missing in (((), "This site sends no mail"), (server.settings, "You need a confirmed")):
        async with running(tmp_path / str(len(flags)), *flags) as node, Visitor(node) as visitor:
            ada = await node.sign_up("ada")
            await visitor.sign_in("ada")
            assert missing in (await visitor.get(SETTINGS)).text
            problem(await ada.ask("PUT", PATH, json={"enabled": True}), 409, "conflict")
            if flags:
                await confirm(node, ada, server)
                for fields, state in (({"enabled": "on"}, "is on."), ({}, "is off.")):
                    await visitor.send(SETTINGS, SETTINGS, **fields)
                    assert state in (await visitor.get(SETTINGS)).text


async def test_after_weeks_a_copy_sends_nothing_and_one_mail_once_it_is_adopted(tmp_path, server, advance):
    async with running(tmp_path / "site", *server.settings) as node:
        await subscriber(node, server)
        await new_album(await node.sign_up("ben"))
    advance(3 * WEEK_S)
    async with running(shutil.copytree(node.data, tmp_path / "copy"), *server.settings) as node:
        ada = await node.sign_in("ada")
        assert await evidence(node) and not any(mail["List-Unsubscribe"] for mail in server.mails)
        await adopt(node.data)
        assert len(await weekly_mails(server, ada)) == 1


async def test_nodes_with_distributed_rows_send_each_mail_once(tmp_path, server, advance):
    flags = (*server.settings, LONG_SESSIONS)
    async with distributed_cluster(tmp_path, "abc", *flags, replication_factor=1) as members:
        users = [await subscriber(members[0].node, server, name) for name in ("ada", "ben", "cem")]
        for user in users:
            await new_album(user)
        advance(WEEK_S)  # so late that all nodes compete
        for user, member in zip(users, members, strict=True):
            (mail,) = await weekly_mails(server, user)
            assert mail.get_content().count("Harbour") == 2
            assert (await member.node.http.post(off_path(mail), data=ONE_CLICK)).status_code == 200
            assert not (await user.call("GET", PATH))["enabled"]


async def test_the_next_leader_sends_a_mail_that_was_claimed(tmp_path, server, advance):
    flags = (*server.settings, LONG_SESSIONS)
    async with running_cluster(tmp_path, "ab", *flags) as (a, _):
        async with running(tmp_path / "c", *flags, token=await invited(a)) as leader:
            await ready(leader)
            ada = await subscriber(a.node, server)
            await new_album(await a.node.sign_up("ben"))
            status = (await leader.admin.get("/v1/admin/cluster/status")).json()
            await transfer(a.node, partition_of(int(ada.id)), status["node_id"])
            server.answer = "451 Try later"
            advance(WEEK_MS // 1000)
            await until_runs(leader, 1)
        server.answer = "250 OK"
        advance(700)
        assert len(await weekly_mails(server, ada)) == 1
