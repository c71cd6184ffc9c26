"""A copy of a site does nothing in the original's name until it is adopted."""

import json
import secrets
import shutil
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

import pytest
import trio

from node.buckets import retries
from node.features.offload import ownership
from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from storage import origin
from storage.directory import ORIGIN
from tests.buckets import error
from tests.node.cluster_fixture import ready, running_cluster
from tests.node.features.albums.test_pages import news
from tests.node.features.federation.peers import peer_server, reserved_port, set_mode, site_flags
from tests.node.features.federation.test_delivery import followed
from tests.node.features.mail.test_api import ADDRESS, confirm
from tests.node.features.notifications.test_admin_alerts import sign_up_admin
from tests.node.features.notifications.test_sending import subscribed, wait_for
from tests.node.features.offload.test_offload import AT_ONCE, files, names, path_of, sweep, until
from tests.node.features.offload.test_offload import store as store
from tests.node.features.sign_in.test_second_factors_api import PATH
from tests.node.features.webhooks import test_deliveries as webhooks
from tests.node.mail_server import mail_server
from tests.node.node_fixture import picture, running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent
from tests.node.operations.backups.test_buckets import run
from tests.node.test_cluster import see, stopped, well
from tests.node.web.visitors import Visitor
from tests.push_service import PushService
from tests.webhook_receiver import WebhookReceiver


async def evidence(node):
    """Return why `doctor` takes the site for a copy, once that is decided."""
    with trio.fail_after(30):
        while json.loads((node.data / ORIGIN).read_text())["pending"]:
            await trio.sleep(0.02)
    findings = (await node.admin.get("/v1/admin/diagnosis")).json()["findings"]
    return "".join(finding["found"] for finding in findings if finding["check"] == "copy")


async def adopt(data, *options):
    return await trio.to_thread.run_sync(run, "node", "adopt", "--data", data, *options)


def cloned(data, target):
    """Copy a directory as a machine is cloned that keeps its id and its network cards."""
    shutil.copytree(data, target)
    noted = origin.load(data)
    origin.save(target, noted)
    return target


async def test_a_copied_directory_sends_no_mail_until_it_is_adopted(tmp_path):
    with mail_server() as server:
        async with running(tmp_path / "site") as node:
            await node.sign_up("ada")
            assert await evidence(node) == ""
        async with running(shutil.copytree(node.data, tmp_path / "copy"), *server.settings) as node:
            assert origin.COPIED in await evidence(node)
            await (await node.sign_in("ada")).call("PUT", f"{PATH}/address", json={"address": ADDRESS})
            await node.settled()
            assert "heliograph_site_is_copy 1.0" in (await node.admin.get("/metrics")).text
            assert not server.mails
            await adopt(node.data)
            await server.next(ADDRESS)
            assert await evidence(node) == ""


@pytest.mark.slow
async def test_the_admins_of_a_copy_get_a_notification_and_no_outdated_mail(tmp_path):
    async def waiting_mails(node):
        return (await node.admin.get("/v1/admin/mail")).json()["waiting"]

    with mail_server() as server:
        async with running(tmp_path / "site", *server.settings) as node:
            await confirm(node, await sign_up_admin(node, "ada"), server)
            await node.sign_up("bob")
            with trio.fail_after(30):
                while await waiting_mails(node):
                    await trio.sleep(0.05)
        async with running(shutil.copytree(node.data, tmp_path / "moved"), *server.settings) as node:
            ada, bob = await node.sign_in("ada"), await node.sign_in("bob")
            with trio.fail_after(30):
                while "site_is_copy" not in await news(ada):
                    await trio.sleep(0.05)
            assert await news(bob) == []
            async with Visitor(node) as visitor:
                await visitor.sign_in("ada")
                page = (await visitor.get("/notifications")).text
                assert "sends no mail" in page and "heliograph node adopt" in page
            assert not await waiting_mails(node)
            await adopt(node.data)
            assert "site_is_copy" not in await news(ada)  # so it is not pushed either


@pytest.mark.slow
@pytest.mark.parametrize("is_running", [False, True])
async def test_a_machine_id_that_changes_at_each_start_can_be_ignored(tmp_path, monkeypatch, is_running):
    monkeypatch.setattr(origin, "MACHINE_ID", tmp_path / "machine-id")

    def container(data=tmp_path / "site"):
        origin.MACHINE_ID.write_text(secrets.token_hex(16))
        return running(data)

    async with container():
        pass
    async with container() as node:
        assert origin.CLONED in await evidence(node)
        assert "--ignore machine" in (await node.admin.get("/v1/admin/diagnosis")).text
        if is_running:
            await adopt(node.data, "--ignore", "machine")
    await adopt(node.data, *(() if is_running else ("--ignore", "machine")))
    for _ in range(2):
        async with container() as node:
            assert await evidence(node) == ""
    async with container(shutil.copytree(node.data, tmp_path / "copy")) as node:
        assert origin.COPIED in await evidence(node)
        await adopt(node.data, "--ignore", "both")
    async with container(shutil.copytree(node.data, tmp_path / "other inodes")) as node:
        assert await evidence(node) == ""


@pytest.mark.slow
async def test_a_restored_site_sends_no_push_messages_webhooks_or_activities(tmp_path, monkeypatch):
    monkeypatch.setattr("node.features.notifications.push_news.SOON_MS", 50)
    monkeypatch.setattr("node.features.notifications.push_news.GATHER_MS", 50)
    async with AsyncExitStack() as stack:
        peer, push = await stack.enter_async_context(peer_server()), stack.enter_context(PushService())
        receiver, port = stack.enter_context(WebhookReceiver()), stack.enter_context(reserved_port())
        others = (allowed.rpartition(":")[2] for allowed in (push.allowed, receiver.allowed))
        flags = site_flags(port.getsockname()[1], peer.port, *others)
        async with running(tmp_path / "site", *flags) as node:
            await set_mode(node, "open")
            ada, _ = await followed(node, peer)
            await webhooks.hooked(ada, receiver, types=["liked"])
            await node.settled()
            await back_up(node, tmp_path / "backups")
        restore(find_backup(tmp_path / "backups"), tmp_path / "copy", PASSPHRASE, now=NOW, on_progress=silent)
        async with running(tmp_path / "copy", *flags) as node:
            assert origin.RESTORED in await evidence(node)
            ada, bob = await node.sign_in("ada"), await node.sign_up("bob")
            device, requests = await subscribed(ada, push), len(peer.requests)
            post = await ada.post_photo()
            await bob.call("POST", f"/v1/posts/{post['id']}/like")
            await node.settled()
            with trio.move_on_after(1):
                await until(lambda: device.messages or receiver.attempts or peer.requests[requests:])
                pytest.fail("the copy has sent something")
        await adopt(node.data)
        async with running(node.data, *flags) as node:
            await peer.received("Create")
            await webhooks.wait_for(receiver, type="liked")
            await wait_for(device, tag=f"like-{post['id']}")


@pytest.mark.slow
@pytest.mark.parametrize("way", ["copied", "cloned", "cloned before an upgrade"])
async def test_a_copy_deletes_nothing_from_the_bucket_until_it_is_adopted(tmp_path, store, way):
    site = partial(running, tmp_path / "site", *store.flags, *AT_ONCE)
    async with site() as node:
        earlier = await (await node.sign_up("ada")).post_photo()
        await until(lambda: not files(node))
    copy = (shutil.copytree if way == "copied" else cloned)(node.data, tmp_path / "copy")
    async with site() as node:
        later = await (await node.sign_in("ada")).post_photo(picture((1, 2, 3)))
        await until(lambda: not files(node))
    if way == "cloned before an upgrade":
        for file in (copy / ORIGIN, copy / "stopped", node.data / ORIGIN):
            file.unlink()
        for mark in store.bucket().list(ownership.OWNERS):
            store.bucket().delete(mark.name)
    live = names(store)
    async with running(copy, *store.flags, *AT_ONCE) as node:
        ada = await node.sign_in("ada")
        await ada.call("DELETE", f"/v1/posts/{earlier['id']}")
        await node.settled()
        assert (await sweep(node))["kept"] == len(live) and names(store) == live
        assert (origin.COPIED if way == "copied" else "has used the bucket") in await evidence(node)
    async with site() as node:
        assert (await sweep(node))["missing"] == 0 and await evidence(node) == ""
        for post in (earlier, later):
            assert (await node.http.get(path_of(post["photo_url"]))).status_code == 200
    async with running(copy, *store.flags, *AT_ONCE) as node:
        await sweep(node, adopt=True)
        assert not names(store) and await evidence(node) == ""
    async with site() as node:
        await sweep(node)
        assert "has used the bucket" in await evidence(node)


@pytest.mark.slow
async def test_a_clone_that_tries_the_upgrade_keeps_what_the_earlier_version_uploads_later(
    tmp_path, store, monkeypatch
):
    @asynccontextmanager
    async def earlier_version():
        with monkeypatch.context() as patch:
            patch.setattr(ownership.Ownership, "_check_bucket", lambda *_: trio.sleep(0))  # it has no marks
            async with running(tmp_path / "site", *store.flags, *AT_ONCE) as node:
                yield node
                await until(lambda: not files(node))

    async with earlier_version() as node:
        await (await node.sign_up("ada")).post_photo()
    clone = partial(running, cloned(node.data, tmp_path / "clone"), *store.flags, *AT_ONCE)
    async with clone() as node:
        await sweep(node)
        assert await evidence(node) == ""
    async with earlier_version() as node:
        await (await node.sign_in("ada")).post_photo(picture((1, 2, 3)))
    live = names(store)
    async with clone() as node:
        with monkeypatch.context() as patch:  # as if the objects had come after the search
            patch.setattr(ownership.Ownership, "_search", lambda _: trio.sleep(0))
            assert (await sweep(node))["kept"] and names(store) == live
        assert (await sweep(node))["kept"] and names(store) == live
        assert "has used the bucket" in await evidence(node)
    async with running(tmp_path / "site", *store.flags, *AT_ONCE) as node:
        assert (await sweep(node))["missing"] == 0 and await evidence(node) == ""


@pytest.mark.slow
async def test_a_full_bucket_stays_the_site_s_own_and_an_unreadable_mark_stops_deletions(tmp_path, store):
    site = partial(running, tmp_path / "site", *store.flags, *AT_ONCE)
    async with site() as node:
        post = await (await node.sign_up("ada")).post_photo()
        await until(lambda: not files(node))
    store.fault = lambda request: error(403, "AccessDenied") if ownership.OWNERS in request.path else None
    async with site() as node:
        await (await node.sign_in("ada")).call("DELETE", f"/v1/posts/{post['id']}")
        await node.settled()
        refused = await node.admin.post("/v1/admin/storage/sweep", json={})
        assert "unknown whether the bucket belongs" in refused.text and names(store)
        store.fault = lambda request: error(507, "Full") if request.method == "PUT" else None
        for _ in range(ownership.MARKS_KEPT + 1):
            await sweep(node)
        assert not names(store) and await evidence(node) == ""
        refusals = [error(503, "SlowDown") for _ in range(2 * retries.ATTEMPTS)]
        store.fault = lambda request: refusals.pop() if refusals else None
        await sweep(node)  # it waits for the mark


@pytest.mark.slow
async def test_a_moved_member_is_no_copy_but_a_copied_cluster_is(tmp_path):
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        await well(a, 3)
        await stopped(c)
        async with running(shutil.copytree(c.data, tmp_path / "moved")) as node:
            await ready(node)
            assert await evidence(node) == "" == await evidence(a.node)
        ports = {
            it["node_id"]: it["address"].rpartition(":")[2] for it in (await see(a, "members"))["members"]
        }
        flags = [f"cluster.port={ports[(await see(it, 'status'))['node_id']]}" for it in (a, b)]
    async with (
        running(shutil.copytree(a.data, tmp_path / "a2"), flags[0]) as first,
        running(shutil.copytree(b.data, tmp_path / "b2"), flags[1]) as second,
    ):
        assert origin.COPIED in await evidence(first) and origin.COPIED in await evidence(second)
        await adopt(second.data)
        with trio.fail_after(30):
            while await evidence(first):
                await trio.sleep(0.05)
