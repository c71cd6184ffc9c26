"""Nothing reaches the owner of a paused account, and everything works again afterwards."""

from urllib.parse import urlsplit

import pytest
import trio
from trio_websocket import ConnectionClosed, open_websocket_url

from cluster.clock import now_ms
from node.features.kafka.messages import MetadataRequest
from node.features.mail.mailer import Mailer
from node.features.mail.queue_commands import Letter
from node.features.notifications.alert_commands import AlertAdmin, AlertModerator
from node.features.notifications.push_sender import PushSender
from node.features.webhooks import delivery
from node.features.weekly_mail.rows import find_subscription
from storage.ids import partition_of
from tests.chaos.processes import free_port
from tests.node.features.answers import problem
from tests.node.features.kafka.test_bad_input import Client
from tests.node.features.kafka.test_clients import KAFKA, site_of
from tests.node.features.mail.test_api import server
from tests.node.features.notifications.test_sending import service, soon, subscribed, wait_for
from tests.node.features.oauth.apps import token_of
from tests.node.features.oidc.sites import pause, provider_site, resume
from tests.node.features.test_ended_rights import with_key
from tests.node.features.topics.test_api import create, write
from tests.node.features.topics.test_streams import listening
from tests.node.features.webhooks.test_deliveries import hooked, receiver
from tests.node.features.weekly_mail.test_sending import (
    LONG_SESSIONS,
    WEEK_S,
    advance,
    new_album,
    subscriber,
    weekly_mails,
)

__all__ = ["advance", "receiver", "server", "service", "soon"]


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def declining(monkeypatch, owner, name):
    """Return an event that is set once the method has found nothing to do."""
    method, declined = getattr(owner, name), trio.Event()

    def watched(*arguments):
        if not (result := method(*arguments)):
            declined.set()
        return result

    monkeypatch.setattr(owner, name, watched)
    return declined


@pytest.mark.slow
async def test_tokens_and_secret_addresses_stop_but_posts_stay(site):
    node = site
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    program, _ = await with_key(ada, "all")
    tokens = (ada.access_token, program.access_token, await token_of(node, "ada"))
    await ada.follow(bob)
    own, private = await ada.post_photo(), await bob.post_photo(audience="followers")
    status = f"/api/v1/statuses/{private['id']}"
    (attachment,) = (await ada.call("GET", status))["media_attachments"]
    guest_link = await ada.call("POST", "/v1/guest-links", json={})

    async def statuses():
        answers = [await node.http.get(status, headers=bearer(token)) for token in tokens]
        answers += [await node.http.get(urlsplit(secret["url"]).path) for secret in (attachment, guest_link)]
        return [answer.status_code for answer in answers]

    assert await statuses() == [200] * 5
    await pause(node, ada.id)
    assert await statuses() == [401, 401, 401, 404, 410]
    problem(refused := await program.ask("POST", f"/v1/posts/{own['id']}/like"), 401, "unauthenticated")
    assert "identity provider" in refused.text
    for path in ("/@ada", f"/v1/posts/{own['id']}", own["photo_url"]):
        assert (await node.http.get(path)).status_code == 200
    await resume(node, ada.id)
    assert await statuses() == [200] * 5


@pytest.mark.slow
async def test_open_connections_end(tmp_path):
    async with provider_site(tmp_path, *KAFKA) as node:
        (ada, site), bob = await site_of(node), await node.sign_up("bob")
        await create(bob, readers="everyone")
        host, _, port = site.address.rpartition(":")
        streaming = f"{node.url.replace('http', 'ws')}/api/v1/streaming/user?access_token={ada.access_token}"
        async with (
            await trio.open_tcp_stream(host, int(port)) as connection,
            listening(node, ada) as topic,
            node.http.stream("GET", "/v1/events", headers=bearer(ada.access_token)) as events,
            open_websocket_url(streaming) as app,
        ):
            kafka = Client(connection)
            await kafka.sign_in(site)
            await pause(node, ada.id)
            await write(bob, {"value": "secret"})
            await bob.follow(ada)
            with trio.fail_after(20):
                assert await topic.next() is None
                assert b"data:" not in await events.aread()
                with pytest.raises(ConnectionClosed):
                    await app.get_message()
                await kafka.send(kafka.request(MetadataRequest(())))
                assert await kafka.answer() is None


@pytest.mark.slow
async def test_push_waits(tmp_path, service, soon, monkeypatch):
    async with provider_site(tmp_path, service.allowed) as node:
        ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
        device = await subscribed(ada, service)
        await pause(node, ada.id)
        declined = declining(monkeypatch, PushSender, "_when")
        await bob.follow(ada)
        with trio.fail_after(20):
            await declined.wait()
        assert not device.attempts
        await resume(node, ada.id)
        await cem.follow(ada)
        await wait_for(device)


@pytest.mark.slow
async def test_a_webhook_waits(tmp_path, receiver, monkeypatch):
    monkeypatch.setattr(delivery, "CHECK_S", 0.05)
    async with provider_site(tmp_path, receiver.allowed) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        await create(bob, readers="everyone")
        await hooked(ada, receiver, topic="matches")
        await pause(node, ada.id)
        declined = declining(monkeypatch, delivery.Delivery, "_look_up")
        await write(bob, {"value": {"goals": 1}})
        with trio.fail_after(20):
            await declined.wait()
        assert not receiver.attempts
        await resume(node, ada.id)
        await trio.to_thread.run_sync(receiver.wait_for)


@pytest.mark.slow
async def test_only_notices_about_the_account_are_mailed(
    tmp_path, started_nodes, server, advance, monkeypatch
):
    port = free_port()  # mails need a public URL, and the browser of `pause` follows it
    monkeypatch.setattr("tests.node.mail_server.PUBLIC_URL", url := f"http://127.0.0.1:{port}")
    flags = (*server.settings, LONG_SESSIONS, f"http.port={port}", f"http.public_url={url}")
    async with provider_site(tmp_path, *flags) as node:
        ada, bob = await subscriber(node, server), await node.sign_up("bob")
        services, user = started_nodes[0], int(ada.id)
        await node.admin.post(f"/v1/admin/accounts/{user}/role", json={"role": "admin"})
        await pause(node, ada.id)
        home, letter = partition_of(user), Letter("Alert", "Something waits.")
        await services.database.do(home, AlertModerator(user, "new_reports", 1, letter))
        await services.database.do(home, AlertAdmin(user, "backup_failed", 1, "", letter), bool)
        await services.get(Mailer).notify(user, "password_changed")
        await server.next("ada@example.org", about="was changed")
        await new_album(bob)
        await node.settled()
        advance(WEEK_S)
        tomorrow_ms = now_ms() + 86_400_000
        with trio.fail_after(20):
            while await services.database.with_rows(
                lambda rows: find_subscription(rows, user).due_ms < tomorrow_ms
            ):
                await trio.sleep(0.05)
        await resume(node, ada.id)
        assert not await weekly_mails(server, ada)
        await new_album(bob)
        await node.settled()
        advance(WEEK_S)
        assert len(await weekly_mails(server, ada)) == 1
        assert "Alert" not in [mail["Subject"] for mail in server.mails]
