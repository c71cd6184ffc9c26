"""Events reach apps over WebSockets, as server-sent events, and as push messages."""

import json
from copy import copy

import pytest
import trio
from msgspec.json import encode
from trio_websocket import ConnectionClosed, ConnectionRejected, open_websocket_url

from node.features.mastodon.streams import AppStreams
from node.features.notifications import push_news, push_sender
from node.runtime.database import Behind
from node.server.direct_routes import DirectRoutes
from tests.node.features.oauth.apps import token_of
from tests.node.node_fixture import picture, running
from tests.push_service import PushService

STREAMING = "/api/v1/streaming"


async def next_event(socket):
    with trio.fail_after(15):
        event = json.loads(await socket.get_message())
    return event["stream"], event["event"], json.loads(event["payload"])


async def subscribe(socket, **stream):
    await socket.send_message(json.dumps({"type": "subscribe", **stream}))
    await socket.send_message("{")  # its answer shows that the first message was read
    assert "error" in json.loads(await socket.get_message())


@pytest.mark.slow
@pytest.mark.parametrize("is_held", [True, False])
async def test_a_websocket_gets_what_its_user_may_see_until_the_token_ends(node, monkeypatch, is_held):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    await bob.follow(ada)
    if not is_held:  # as for an unusual path
        find = DirectRoutes.find
        monkeypatch.setattr(
            DirectRoutes, "find", lambda self, head: None if head.upgrade else find(self, head)
        )
    url = node.url.replace("http", "ws") + STREAMING
    with pytest.raises(ConnectionRejected) as rejected:
        async with open_websocket_url(f"{url}?access_token=wrong"):
            pass
    assert rejected.value.status_code == 401
    async with (
        open_websocket_url(f"{url}/user?access_token={bob.access_token}") as his,
        open_websocket_url(f"{url}/", subprotocols=[eve.access_token]) as hers,
    ):
        assert hers.subprotocol == eve.access_token
        await subscribe(hers, stream="hashtag", tag="Lake")
        await ada.post_photo(caption="Close #lake", audience="followers")
        post = await ada.post_photo(picture((1, 2, 3)), caption="Open #lake")
        stream, name, status = await next_event(hers)
        assert (stream, name) == (["hashtag", "Lake"], "update") and "Open" in status["content"]
        assert [(await next_event(his))[2]["visibility"] for _ in range(2)] == ["private", "public"]
        await ada.call("DELETE", f"/v1/posts/{post['id']}")
        assert (await next_event(his))[1:] == (await next_event(hers))[1:] == ("delete", int(status["id"]))
        await eve.follow(bob)
        stream, name, notification = await next_event(his)
        assert (stream, name, notification["type"]) == (["user"], "notification", "follow")
        await bob.call("DELETE", "/v1/sessions")
        with trio.fail_after(15), pytest.raises(ConnectionClosed):
            await his.get_message()


@pytest.mark.slow
async def test_only_the_first_message_of_a_stranger_notifies_apps(tmp_path, monkeypatch):
    monkeypatch.setattr(push_sender, "TICK_S", 0.02)
    monkeypatch.setattr(push_news, "SOON_MS", 20)
    with PushService() as service:
        async with running(tmp_path / "node", service.allowed) as node:
            ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
            app, device = copy(ada), service.new_device()
            app.access_token = await token_of(node, "ada", "read push")
            body = {"subscription": device.subscription, "data": {"alerts": {"mention": True}}}
            await app.call("POST", "/api/v1/push/subscription", json=body)
            await ada.call("POST", f"/api/v1/accounts/{eve.id}/mute")
            sent = [
                await sender.call("POST", f"/v1/users/{ada.id}/messages", json={"text": text})
                for sender, text in ((eve, "Muted"), (bob, "Hello"), (bob, "Again"))
            ]
            pushed = await trio.to_thread.run_sync(device.wait_for)
            await node.settled()
            [mention] = await app.call("GET", "/api/v1/notifications")
            assert (mention["type"], mention["status"]["id"]) == ("mention", sent[1]["id"])
            assert (str(pushed["notification_id"]), pushed["body"]) == (mention["id"], "Hello")


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["confirmed", "no leader", "too many"])
async def test_events_wait_behind_one_that_needs_a_confirmation(node, monkeypatch, ending):
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    is_confirmed, send = trio.Event(), AppStreams._try_to_send

    def send_unless_lagging(self, rows, stream, channel, event, render):
        def render_unless_lagging(rendering):
            payload = render(rendering)
            return payload if is_confirmed.is_set() or bob.id.encode() not in encode(payload) else None

        return send(self, rows, stream, channel, event, render_unless_lagging)

    async def confirm_late(*arguments, confirm=AppStreams._send_when_confirmed):
        await is_confirmed.wait()
        if ending == "no leader":
            raise Behind(0)
        await confirm(*arguments)

    monkeypatch.setattr(AppStreams, "_try_to_send", send_unless_lagging)
    monkeypatch.setattr(AppStreams, "_send_when_confirmed", confirm_late)
    if ending == "too many":
        monkeypatch.setattr("node.features.mastodon.streams.WAITING_MAX", 0)
    url = f"{node.url.replace('http', 'ws')}{STREAMING}/user?access_token="
    async with open_websocket_url(url + ada.access_token) as hers:
        async with open_websocket_url(url + cem.access_token) as his:
            for follower, followed in ((bob, ada), (cem, ada), (ada, cem)):
                await follower.follow(followed)
                await node.settled()
            await next_event(his)  # other streams do not wait
        is_confirmed.set()
        if ending == "confirmed":
            assert [(await next_event(hers))[2]["account"]["id"] for _ in range(2)] == [bob.id, cem.id]
        else:
            with pytest.raises(ConnectionClosed):
                await next_event(hers)


@pytest.mark.slow
async def test_server_sent_events(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    assert (await node.http.get(f"{STREAMING}/health")).text == "OK"
    assert (await node.http.get(f"{STREAMING}/user")).status_code == 401
    headers = {"Authorization": f"Bearer {ada.access_token}"}
    async with node.http.stream("GET", f"{STREAMING}/user/notification", headers=headers) as response:
        lines = response.aiter_lines()
        assert (await anext(lines)).startswith(":")
        await bob.follow(ada)
        while (await anext(lines)) != "event: notification":
            pass
        assert json.loads((await anext(lines)).removeprefix("data: "))["account"]["id"] == bob.id
        await lines.aclose()


@pytest.mark.slow
async def test_push_messages_in_both_codings(tmp_path, monkeypatch):
    monkeypatch.setattr(push_sender, "TICK_S", 0.02)
    monkeypatch.setattr(push_news, "SOON_MS", 20)
    path = "/api/v1/push/subscription"
    with PushService() as service:
        async with running(tmp_path / "node", service.allowed) as node:
            ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
            post, devices = await ada.post_photo(), []
            for is_standard in (False, True):
                app, device = copy(ada), service.new_device()
                app.access_token = await token_of(node, "ada", "read push")
                assert (await app.ask("GET", path)).status_code == 404
                body = {"subscription": {**device.subscription, "standard": is_standard}}
                made = await app.call("POST", path, json={**body, "data": {"alerts": {"favourite": True}}})
                assert 0 < made["id"] < 2**31 and made["alerts"]["favourite"] and not made["alerts"]["poll"]
                changed = await app.call(
                    "PUT", path, data={"data[alerts][follow]": "true", "data[alerts][update]": "true"}
                )
                assert not changed["alerts"]["update"]  # it is never sent
                assert (changed["id"], changed["alerts"]["favourite"]) == (made["id"], False)
                devices.append((app, device))
            await bob.call("POST", f"/v1/posts/{post['id']}/like")
            await bob.follow(ada)
            for (app, device), coding in zip(devices, ("aesgcm", "aes128gcm"), strict=True):
                message = await trio.to_thread.run_sync(device.wait_for)
                assert device.headers[0]["content-encoding"] == coding
                assert (message["notification_type"], message["access_token"]) == ("follow", app.access_token)
                await app.call("GET", f"/api/v1/notifications/{message['notification_id']}")
            assert service.public_keys == {made["server_key"].rstrip("=")} and not service.problems
            assert (await ada.ask("POST", path, json=body)).status_code == 403
            body["subscription"]["endpoint"] = "not an address"
            assert (await app.ask("POST", path, json=body)).status_code == 422
            await app.call("DELETE", path)
            assert (await app.ask("GET", path)).status_code == 404
