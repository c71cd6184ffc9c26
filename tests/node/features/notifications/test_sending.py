"""Push messages from a real node to a push service that decrypts them."""

import pytest
import trio

from node.features.messages import list_commands
from node.features.notifications import push_news as news
from node.features.notifications import push_sender as sender
from node.social.conversation_rows import ConversationKey
from tests.node.features.answers import problem
from tests.node.node_fixture import running
from tests.push_service import PushService


@pytest.fixture
def service():
    with PushService() as service:
        yield service
        assert not service.problems


@pytest.fixture
def soon(monkeypatch):
    """Nodes send soon. The constants are for people, who can wait."""
    for module, name, value in (
        (sender, "TICK_S", 0.02),
        (sender, "RETRY", sender.RETRY._replace(first_ms=100)),
        (news, "SOON_MS", 50),
        (news, "GATHER_MS", 100),
    ):
        monkeypatch.setattr(module, name, value)


@pytest.fixture
async def node(tmp_path, service, soon):
    async with running(tmp_path / "node", service.allowed) as node:
        yield node


async def subscribed(user, service):
    device = service.new_device()
    await user.call("PUT", "/v1/push/subscription", json=device.subscription)
    return device


async def wait_for(device, **wanted):
    """The first message with these fields."""
    is_meant = lambda one: wanted.items() <= one.items()  # noqa: E731
    return await trio.to_thread.run_sync(device.wait_for, is_meant)


async def until_gone(user):
    with trio.fail_after(10):
        while (await user.call("GET", "/v1/push"))["devices"]:
            await trio.sleep(0.02)


@pytest.mark.slow
async def test_devices_get_what_is_new_in_their_language(node, service):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    post = await ada.post_photo(caption="Dusk")
    await bob.call("POST", f"/v1/posts/{post['id']}/like")  # before she subscribes
    phone = service.new_device()
    await ada.call("PUT", "/v1/push/subscription", json={**phone.subscription, "language": "de"})
    laptop = await subscribed(await node.sign_in("ada"), service)
    assert len((await ada.call("GET", "/v1/push"))["devices"]) == 2
    await eve.call("POST", f"/v1/posts/{post['id']}/like")
    liked = await wait_for(laptop, tag=f"like-{post['id']}")
    assert (liked["title"], liked["body"]) == ("eve and 1 other liked your post", "Dusk")
    assert (liked["user"], liked["url"], liked["unread"]) == (ada.id, f"/p/{post['id']}", 1)
    assert (await wait_for(phone))["title"] == "eve und einer anderen Person gefällt dein Beitrag"
    await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Where?"})
    said = await wait_for(phone, body="Where?")
    assert said["title"] == "bob hat kommentiert" and said["url"] == f"/p/{post['id']}#comments"
    assert phone.headers[-1]["urgency"] == "normal" and phone.headers[0]["topic"] != phone.headers[1]["topic"]
    assert len(service.public_keys) == 1
    await ada.call("PUT", "/v1/push/test")
    assert (await wait_for(phone, tag="test"))["title"] == "Es funktioniert"


async def test_edge_nodes_refuse_to_send_tests(node, service, monkeypatch):
    ada = await node.sign_up("ada")
    await subscribed(ada, service)
    monkeypatch.setattr(sender.PushSender, "can_send", lambda *_: False)  # edge nodes have another key
    problem(await ada.ask("PUT", "/v1/push/test"), 409, "conflict")


@pytest.mark.slow
async def test_messages_are_sent_until_they_are_read(node, service):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    await bob.follow(ada)  # so that what ada writes is no request of a stranger
    await node.settled()
    device = await subscribed(bob, service)
    write = f"/v1/users/{bob.id}/messages"
    sent = await ada.call("POST", write, json={"text": "Are you there?"})
    first = await wait_for(device, title="ada")
    assert first["body"] == "Are you there?" and device.headers[0]["urgency"] == "high"
    await eve.call("POST", write, json={"text": "From a stranger"})
    await ada.call("POST", write, json={"text": "Hello?"})
    again = await wait_for(device, title="ada: 2 new messages")
    assert (again["tag"], again["url"], again["body"]) == (first["tag"], first["url"], "Hello?")
    assert first["url"] == f"/messages/{sent['conversation_id']}"
    assert (await wait_for(device, title="eve wants to send you a message"))["body"] == ""
    assert len(device.messages) == 3


@pytest.mark.slow
async def test_a_message_is_sent_when_it_reaches_a_long_list(node, service, monkeypatch):
    monkeypatch.setattr(list_commands, "LONG_LIST_MIN", 1)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    await bob.call("POST", f"/v1/users/{ada.id}/messages", json={"text": "Hello"})
    device = await subscribed(bob, service)
    await node.settled()
    # The announcement of the message may arrive before the list has moved, and then has no effect.
    monkeypatch.setattr(sender, "ConversationKey", lambda _: ConversationKey(0))
    await ada.call("POST", f"/v1/users/{bob.id}/messages", json={"text": "Hi"})
    assert (await wait_for(device, title="ada"))["body"] == "Hi"


@pytest.mark.slow
async def test_both_sides_of_a_follow_request_are_notified(node, service):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    hers, his = await subscribed(ada, service), await subscribed(bob, service)
    await bob.follow(ada)
    asked = await wait_for(hers, title="bob wants to follow you")
    assert asked["url"] == "/requests"
    await ada.call("POST", f"/v1/follow-requests/{bob.id}/accept")
    accepted = await wait_for(his, title="ada accepted your follow request")
    assert accepted["url"] == "/@ada"


@pytest.mark.slow
async def test_subscriptions_end_with_the_session_and_when_the_service_says_so(node, service):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    other = await node.sign_in("ada")
    gone, _ = await subscribed(ada, service), await subscribed(other, service)
    await other.call("DELETE", "/v1/sessions")
    assert len((await ada.call("GET", "/v1/push"))["devices"]) == 1
    gone.status = 410
    await bob.follow(ada)
    await until_gone(ada)
    assert gone.attempts == 1
    problem(await ada.ask("PUT", "/v1/push/test"), 404, "not_found")
    await subscribed(ada, service)
    await ada.call("DELETE", "/v1/push/subscription")
    await until_gone(ada)


@pytest.mark.slow
async def test_a_refusing_or_slow_service_gets_the_message_later_and_delays_nobody(node, service):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    refusing, slow, quick = [
        await subscribed(user, service) for user in (ada, await node.sign_in("ada"), bob)
    ]
    refusing.status, slow.delay_s = 503, 1.0
    await eve.call("POST", f"/v1/users/{ada.id}/follow")
    await trio.to_thread.run_sync(refusing.wait_for_attempts, 2)
    await eve.call("POST", f"/v1/users/{bob.id}/follow")
    await wait_for(quick, tag="follow")
    refusing.status = 201
    assert (await wait_for(refusing))["title"] == "eve started following you"
    await wait_for(slow)
    assert len(slow.messages) == len(refusing.messages) == 1


@pytest.mark.slow
async def test_nothing_is_sent_that_was_read_deleted_or_is_not_wanted(node, service, monkeypatch):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    post = await ada.post_photo()
    device = await subscribed(ada, service)
    topics = {"topics": {"likes": "off", "follows": "following"}, "people_off": [eve.id]}
    assert (await ada.call("PATCH", "/v1/notifications/settings", json=topics))["topics"]["likes"] == "off"
    device.status = 503  # so that something waits
    comments = f"/v1/posts/{post['id']}/comments"
    said = await bob.call("POST", comments, json={"text": "Deleted"})
    await trio.to_thread.run_sync(device.wait_for_attempts, 1)
    await bob.call("DELETE", f"/v1/comments/{said['id']}")
    await bob.call("POST", f"/v1/posts/{post['id']}/like")
    await bob.follow(ada)
    await eve.call("POST", comments, json={"text": "From eve"})
    await ada.call("PUT", "/v1/notifications/read", json={})
    device.status = 201
    await bob.call("POST", comments, json={"text": "Read this"})
    assert (await wait_for(device))["body"] == "Read this"
    assert len(device.messages) == 1


@pytest.mark.slow
async def test_what_a_stopped_node_had_begun_to_send_is_sent_later(tmp_path, service, soon, monkeypatch):
    """The device stays claimed for a while: no other node could know whether the message has arrived."""
    monkeypatch.setattr(sender, "CLAIM_MS", 1500)
    async with running(tmp_path / "node", service.allowed) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        device = await subscribed(ada, service)
        device.status, device.delay_s = 503, 3.0
        await bob.follow(ada)
        await trio.to_thread.run_sync(device.wait_for_attempts, 1)
    device.status, device.delay_s = 201, 0.0
    async with running(tmp_path / "node", service.allowed):
        await wait_for(device, tag="follow")
        assert device.attempts == 2


@pytest.mark.slow
async def test_unusable_subscriptions_are_refused(node, service):
    ada = await node.sign_up("ada")
    good = service.new_device().subscription
    for wrong in (
        {**good, "endpoint": "http://push.example/1"},
        {**good, "endpoint": "ftp://push.example/1"},
        {**good, "keys": {**good["keys"], "p256dh": "AAAA"}},
        {**good, "keys": {**good["keys"], "auth": "AAAA"}},
    ):
        problem(await ada.ask("PUT", "/v1/push/subscription", json=wrong), 422, "invalid_field")
    for settings in (
        {"quiet_hours": {"start": "22:00", "end": "07:00", "time_zone": "Nowhere/Land"}},
        {"quiet_hours": {"start": "24:00", "end": "07:00"}},
        {"topics": {"weather": "off"}},
        {"people_off": ["x"]},
    ):
        problem(await ada.ask("PATCH", "/v1/notifications/settings", json=settings), 422, "invalid_field")
