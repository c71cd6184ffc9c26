"""Webhooks from a real node to receivers on loopback, which check the signatures and misbehave."""

import threading
import time

import pytest
import trio

from cluster.replication.applier import Applier
from node.features.jobs import runner
from node.features.webhooks import delivery, schedule, sending
from node.runtime import supervision
from tests.node.features.answers import problem
from tests.node.features.mail.test_api import confirm
from tests.node.features.test_ended_rights import with_key
from tests.node.mail_server import mail_server
from tests.node.node_fixture import running
from tests.webhook_receiver import WebhookReceiver


@pytest.fixture
def receiver():
    with WebhookReceiver() as receiver:
        yield receiver
        assert not receiver.problems


@pytest.fixture
def soon(monkeypatch):
    for module, name, value in (
        (schedule, "RETRY", schedule.RETRY._replace(first_ms=50)),
        (runner, "RETRY", runner.RETRY._replace(first_ms=50)),
        (delivery, "SAVE_MS", 50),
    ):
        monkeypatch.setattr(module, name, value)


@pytest.fixture
def mails():
    with mail_server() as server:
        yield server


@pytest.fixture
async def node(tmp_path, receiver, soon, mails):
    async with running(tmp_path / "node", receiver.allowed, *mails.settings) as node:
        yield node


async def hooked(user, receiver, path="", **more):
    """Create a webhook for the receiver."""
    made = await user.call("POST", "/v1/webhooks", json={"url": receiver.url + path, **more})
    receiver.secret = receiver.secret or made["secret"]
    return made


async def wait_for(receiver, **wanted):
    """The first message whose fields, or those of its data, have these values."""
    is_meant = lambda one: wanted.items() <= {**one["data"], **one}.items()  # noqa: E731
    return await trio.to_thread.run_sync(receiver.wait_for, is_meant)


async def until(user, hook, condition):
    with trio.fail_after(10):
        while not condition(found := await user.call("GET", f"/v1/webhooks/{hook['id']}")):
            await trio.sleep(0.02)
    return found


@pytest.mark.slow
async def test_a_leader_that_does_not_know_a_new_topic_yet_asks_for_it(node, receiver, monkeypatch):
    look_up, calls = delivery.Delivery._look_up, []

    def late(self):
        calls.append(self)
        return look_up(self) if len(calls) > 1 else None

    monkeypatch.setattr(delivery.Delivery, "_look_up", late)
    ada = await node.sign_up("ada")
    await ada.call("POST", "/v1/topics", json={"name": "matches"})
    await hooked(ada, receiver, topic="matches")
    await ada.call("POST", "/v1/topics/matches/records", json={"records": [{"value": {"goals": 1}}]})
    with trio.fail_after(delivery.CHECK_S / 2):
        await wait_for(receiver, goals=1)


@pytest.mark.slow
async def test_signed_messages_reach_only_those_whom_they_concern(node, receiver):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    post = await ada.post_photo()
    hook = await hooked(ada, receiver, types=["liked", "followed"])
    with WebhookReceiver() as others:  # not allowed, so nothing is ever sent to it
        refused = await eve.ask("POST", "/v1/webhooks", json={"url": others.url})
        assert "https" in problem(refused, 422, "invalid_field")["detail"]
        guarded = {"url": f"https://{others.host}/"}
        own = await eve.call("POST", "/v1/webhooks", json=guarded)
        tested = await eve.call("PUT", f"/v1/webhooks/{own['id']}/test")
        assert not tested["delivered"] and "no public address" in tested["reason"]
        await eve.call("DELETE", f"/v1/webhooks/{own['id']}")
        assert not others.attempts
    await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Where?"})
    await bob.call("POST", f"/v1/posts/{post['id']}/like")
    liked = await wait_for(receiver, type="liked")
    assert liked["data"]["post_id"] == post["id"] and liked["data"]["user"]["username"] == "bob"
    assert (liked["topic"], liked["key"]) == ("network", ada.id)
    tested = await ada.call("PUT", f"/v1/webhooks/{hook['id']}/test")
    assert tested["delivered"] and tested["status"] == 200
    again = await ada.call("POST", f"/v1/webhooks/{hook['id']}/secret")
    assert again["secret"] != receiver.secret
    await bob.follow(ada)
    await wait_for(receiver, type="followed")  # signed with both secrets
    receiver.secret = again["secret"]
    await eve.follow(ada)
    await trio.to_thread.run_sync(
        receiver.wait_for, lambda one: one["data"].get("user", {}).get("id") == eve.id
    )
    assert {one["type"] for one in receiver.messages} == {"liked", "followed", "test"}
    found = await until(ada, hook, lambda one: one["delivered_count"] == 3)
    assert [one["outcome"] for one in found["attempts"]] == ["delivered"] * 3
    assert "secret" not in found and not (await bob.call("GET", "/v1/webhooks"))["webhooks"]
    problem(await bob.ask("GET", f"/v1/webhooks/{hook['id']}"), 404, "not_found")
    problem(await bob.ask("DELETE", f"/v1/webhooks/{hook['id']}"), 404, "not_found")
    await ada.call("DELETE", f"/v1/webhooks/{hook['id']}")
    await bob.call("DELETE", f"/v1/posts/{post['id']}/like")
    assert not (await ada.call("GET", "/v1/webhooks"))["webhooks"]


@pytest.mark.slow
async def test_receivers_that_fail_hang_redirect_or_answer_garbage(node, receiver, monkeypatch):
    monkeypatch.setattr(sending, "TIMEOUT_S", 2.0)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    elsewhere, noticed = WebhookReceiver(), threading.Event()
    answers = [
        lambda _: 500,
        lambda _: (302, {"Location": elsewhere.url}, b""),
        lambda _: noticed.wait(20) and 200,
        lambda _: (200, {"Content-Type": "text/html"}, b"\0garbage" * 100_000),
    ]
    receiver.answer = lambda message: answers.pop(0)(message) if answers else 200
    with elsewhere:
        hook = await hooked(ada, receiver, types=["liked"])
        await bob.call("POST", f"/v1/posts/{post['id']}/like")
        await until(ada, hook, lambda one: "no complete" in str(one["attempts"][:1]))
        noticed.set()
        liked = await wait_for(receiver, type="liked")
        assert not elsewhere.attempts
    found = await until(ada, hook, lambda one: one["delivered_count"] == 1)
    assert {one["message_id"] for one in found["attempts"]} == {liked["id"]}
    reasons = [one["reason"] for one in reversed(found["attempts"])]
    assert reasons[:2] == ["status 500", "status 302: redirects are not followed"]
    assert "no complete response" in reasons[2] and reasons[-1] is None
    assert not found["paused"] and found["failing_since"] is None


@pytest.mark.slow
async def test_what_is_rejected_for_long_becomes_a_dead_letter(node, receiver, mails, monkeypatch):
    monkeypatch.setattr(schedule, "GIVE_UP_MS", 200)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await confirm(node, ada, mails)
    post = await ada.post_photo()
    receiver.answer = lambda message: 400 if message["type"] == "liked" else 200
    hook = await hooked(ada, receiver, types=["liked", "followed"])
    await bob.call("POST", f"/v1/posts/{post['id']}/like")
    await bob.follow(ada)  # has the same key, so it waits
    await wait_for(receiver, type="followed")
    assert receiver.attempts.index(receiver.messages[0]["id"]) == len(receiver.attempts) - 1 >= 2
    await until(ada, hook, lambda one: one["attempts"][0]["outcome"] == "delivered")
    (letter,) = (await node.admin.get("/v1/admin/dead-letters")).json()["letters"]
    assert letter["kind"] == "DeliverAgain" and "status 400" in letter["detail"]
    receiver.answer = lambda _: 200
    assert (await node.admin.post(f"/v1/admin/dead-letters/{letter['id']}/retry")).status_code == 204
    assert (await wait_for(receiver, type="liked"))["id"] == receiver.attempts[0]
    receiver.answer = lambda _: 410
    await bob.call("DELETE", f"/v1/follows/{ada.id}")
    await bob.follow(ada)
    await until(ada, hook, lambda one: one["paused_by"] == "gone")
    mail = (await mails.next(about="webhook")).get_content()
    assert "127.0.0.1" in mail and receiver.url not in mail
    receiver.answer = lambda _: 200
    await ada.call("PATCH", f"/v1/webhooks/{hook['id']}", json={"paused": False})
    await until(ada, hook, lambda one: one["delivered_count"] == 3)


@pytest.mark.slow
async def test_a_restarted_node_continues(tmp_path, receiver, soon):
    receiver.answer = lambda _: 503
    async with running(tmp_path / "node", receiver.allowed) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        hook = await hooked(ada, receiver, types=["followed"])
        await bob.follow(ada)
        await until(ada, hook, lambda one: one["waiting_count"] == 1)
    receiver.answer = lambda _: 200
    async with running(tmp_path / "node", receiver.allowed):
        assert (await wait_for(receiver, type="followed"))["id"] == receiver.attempts[0]


@pytest.mark.slow
async def test_a_webhook_skips_what_others_did_while_it_was_paused(node, receiver):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    hook = await hooked(ada, receiver, types=["followed"])
    await ada.call("PATCH", f"/v1/webhooks/{hook['id']}", json={"paused": True})
    await bob.follow(eve)
    await eve.follow(bob)
    await ada.call("PATCH", f"/v1/webhooks/{hook['id']}", json={"paused": False})
    await trio.sleep(0.3)  # it reads what has happened, and finds nothing for ada
    await eve.follow(ada)
    await wait_for(receiver, type="followed")
    assert len(receiver.messages) == 1


@pytest.mark.slow
async def test_slow_receivers_delay_only_the_webhooks_of_their_account(tmp_path, receiver, monkeypatch):
    monkeypatch.setattr(sending, "CONNECTIONS_MAX", 2)
    monkeypatch.setattr(sending, "PER_ACCOUNT_MAX", 1)
    monkeypatch.setattr(sending, "TIMEOUT_S", 60)  # no connection becomes free before the deadline
    async with running(tmp_path / "node", receiver.allowed) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        slow = await hooked(ada, receiver, types=["liked"])
        quick = await hooked(bob, receiver, types=["followed"])
        receiver.secret, goes_on = "", threading.Event()
        answers = [lambda: goes_on.wait(60) and 200] * 2
        receiver.answer = lambda message: answers.pop()() if answers else 200
        async with trio.open_nursery() as nursery:
            for _ in range(3):
                nursery.start_soon(ada.call, "PUT", f"/v1/webhooks/{slow['id']}/test")
            await trio.to_thread.run_sync(receiver.wait_for_attempts, 1)
            await trio.sleep(0.2)
            answers.clear()
            with trio.fail_after(20):
                assert (await bob.call("PUT", f"/v1/webhooks/{quick['id']}/test"))["delivered"]
            goes_on.set()


async def test_a_webhook_ends_with_the_key_that_chose_its_url(node, receiver):
    ada = await node.sign_up("ada")
    program, key = await with_key(ada, "all")
    kept, redirected = await hooked(ada, receiver), await hooked(ada, receiver)
    await hooked(program, receiver)
    await program.call("PATCH", f"/v1/webhooks/{kept['id']}", json={"description": "only described"})
    await program.call("PATCH", f"/v1/webhooks/{redirected['id']}", json={"url": receiver.url + "/other"})
    await ada.call("DELETE", key)
    assert [one["id"] for one in (await ada.call("GET", "/v1/webhooks"))["webhooks"]] == [kept["id"]]


@pytest.mark.slow
async def test_a_webhook_goes_on_after_an_unexpected_error(node, receiver, monkeypatch):
    body_of = delivery.body_of

    def fails_once(*_):
        monkeypatch.setattr(delivery, "body_of", body_of)
        raise KeyError("a row")

    monkeypatch.setattr(delivery, "body_of", fails_once)
    ada = await node.sign_up("ada")
    await hooked(ada, receiver)
    await ada.post_photo()
    await wait_for(receiver)
    assert supervision.failures.pop("webhook") == 1


@pytest.mark.slow
async def test_the_owner_learns_of_a_pause_that_is_committed_late(node, receiver, mails, monkeypatch):
    commit = Applier.commit

    def slow_commit(applier, now):
        applier._report(committed=False)  # as under load, the results come first
        time.sleep(0.1)
        commit(applier, now)

    def gone(_message):
        monkeypatch.setattr(Applier, "commit", slow_commit)
        monkeypatch.setattr("node.runtime.database.CATCH_UP_TIMEOUT_S", 0)
        return 410

    monkeypatch.setattr(runner, "RETRY", runner.RETRY._replace(first_ms=60_000))
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await confirm(node, ada, mails)
    receiver.answer = gone
    await hooked(ada, receiver, types=["followed"])
    await bob.follow(ada)
    assert "127.0.0.1" in (await mails.next(about="webhook")).get_content()
