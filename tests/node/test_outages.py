"""Some partitions have no leader, or no holder. Responses say what that means for them, and all background
tasks go on with the other partitions and catch up later."""

from contextlib import AsyncExitStack

import pytest
import trio
from blake3 import blake3
from structlog.testing import capture_logs

from cluster.partition.keys import META_PARTITION
from node.blobs.services import BlobServices
from node.features.live_events import service as live_events
from node.features.notifications.admin_alerts import AdminAlerts
from node.runtime import supervision
from node.social.keys import SITE_PARTITION
from storage.ids import partition_of
from tests.node.cluster_fixture import READY_S, apply_layout, rows_moved, running_cluster
from tests.node.features.answers import problem
from tests.node.features.mail.test_api import confirm, forgot
from tests.node.features.webhooks.test_deliveries import wait_for
from tests.node.mail_server import mail_server
from tests.node.node_fixture import PARTITIONS, picture, running
from tests.node.operations.readers import test_readers
from tests.node.operations.readers.test_readers import clients, readers  # noqa: F401
from tests.node.test_cluster import stopped
from tests.webhook_receiver import WebhookReceiver

pytestmark = pytest.mark.slow

STALE = "Heliograph-Stale"


class Site:
    """Nodes with one voter for each partition. The leader of the meta group is `here`, and will stay."""

    def __init__(self, members, rows):
        self._members, self._rows = members, rows

    async def spread(self):
        first = self._members[0]
        setting = {"name": "replication_factor", "value": "1"}
        assert (await first.node.admin.post("/v1/admin/cluster/settings", json=setting)).is_success
        await apply_layout(first, self._rows)
        await rows_moved(self._members)
        (self.here,) = [member for member in self._members if member.services.engine.leads(META_PARTITION)]
        self.others = [member for member in self._members if member is not self.here]
        self.node, self.services = self.here.node, self.here.services
        self.near = {number for number in range(1, PARTITIONS) if self.services.engine.leads(number)}
        self.far = self.services.database.holdings.absent or set(range(1, PARTITIONS)) - self.near

    async def sign_up(self, prefix, partitions):
        names = (f"{prefix}{number}" for number in range(1000))
        return await self.node.sign_up(
            next(name for name in names if self.services.partition_of_name(name) in partitions)
        )

    async def cut_off(self):
        for member in self.others:
            await stopped(member)
        database = self.services.database
        await self.here.until(lambda: not any(map(database.is_reachable, self.far)))
        await self.here.until(lambda: not database.is_current())


@pytest.fixture
def site_of(monkeypatch, started_nodes):
    monkeypatch.setattr(supervision, "CATCH_UP_S", 0.1)
    monkeypatch.setattr("node.features.archives.builder.RETRY_DELAY_S", 0.5)
    monkeypatch.setattr(live_events, "RELOAD_S", 0.1)

    async def site_of(members, rows):
        for member, node in zip(members, started_nodes, strict=True):
            member.services = node
        site = Site(members, rows)
        await site.spread()
        return site

    return site_of


async def eventually(ask, is_expected):
    with trio.fail_after(READY_S):
        while not is_expected(answer := await ask()):
            await trio.sleep(0.05)
    return answer


async def test_a_response_is_stale_if_any_partition_that_it_has_read_is(tmp_path, site_of, readers):  # noqa: F811
    async with running_cluster(tmp_path, "abc", "http.processes=2") as members:
        site = await site_of(members, "everywhere")
        # Many responses read the site's own partition, so its leader stays.
        lost = next(member for member in site.others if not member.services.engine.leads(SITE_PARTITION))
        site.others, site.far = [lost], set(filter(lost.services.engine.leads, range(PARTITIONS)))
        near, far = await site.sign_up("near", site.near), await site.sign_up("far", site.far)
        own, post = await near.post_photo(picture((1, 2, 3))), await far.post_photo()
        tag = {"media_id": post["media"][0]["id"], "user_id": near.id}
        await far.call("PUT", f"/v1/posts/{post['id']}/people", json={"people": [tag]})
        commented = await near.post_photo(picture((4, 5, 6)))
        await far.call("POST", f"/v1/posts/{commented['id']}/comments", json={"text": "Lovely"})
        link = await far.call("POST", "/v1/guest-links", json={"post_id": post["id"]})
        tagged = f"/v1/users/{near.id}/tagged"
        await eventually(lambda: near.call("GET", tagged), lambda page: page["posts"])
        stale = {
            tagged: post["id"],
            f"/@{near.name}/tagged": post["id"],
            f"/v1/posts/{commented['id']}/comments": far.name,
            f"/p/{commented['id']}": far.name,
            f"/api/v1/statuses/{commented['id']}/context": far.name,
            f"/@{far.name}/feed.atom": post["id"],
            link["url"].removeprefix(site.node.url): far.name,
        }
        current = [f"/v1/posts/{own['id']}", f"/v1/users/{near.id}/photos", "/healthz", "/robots.txt"]
        own_readers = readers[members.index(site.here)]
        await test_readers.ready(own_readers)
        async with clients(site.node, near) as opened:

            async def marks(path, shown=""):
                answers = [await client.get(path) for client in (site.node.http, *opened)]
                assert all(answer.is_success and shown in answer.text for answer in answers), path
                marked = [answer for answer in answers if STALE in answer.headers]
                assert all(answer.headers["Cache-Control"] == "no-store" for answer in marked)
                return {STALE in answer.headers for answer in answers}

            for path in (*stale, *current):  # the caches have them afterwards
                await eventually(lambda path=path: marks(path), {False}.__eq__)
            await site.cut_off()
            await eventually(lambda: marks(tagged), {True}.__eq__)  # the reader learns it later
            for path, shown in stale.items():
                assert await marks(path, shown) == {True}, path
            for path in current:
                assert await marks(path) == {False}, path
        async with clients(site.node, near) as opened:  # new connections, of which the reader gets some
            await eventually(lambda: trio.sleep(0), lambda _: own_readers.connections)
            assert await marks(tagged) == {True} and own_readers.connections


async def events_of(user, names, task_status):
    """Collect the names of the user's live events."""
    signed = {"Authorization": f"Bearer {user.access_token}"}
    async with user.node.http.stream("GET", "/v1/events", headers=signed, timeout=None) as stream:
        task_status.started()
        async for line in stream.aiter_lines():
            if line.startswith("event: "):
                names.append(line.removeprefix("event: "))


@pytest.mark.parametrize(
    "rows", ["distributed", pytest.param("everywhere", marks=[pytest.mark.proof, pytest.mark.release])]
)
async def test_tasks_go_on_with_the_reachable_partitions_and_catch_up(tmp_path, site_of, rows):
    def logged():
        return {line["event"] for line in logs}

    with mail_server() as mails, WebhookReceiver() as receiver, capture_logs() as logs:
        flags = (*mails.settings, receiver.allowed)
        async with running_cluster(tmp_path, "abc", *flags) as members, trio.open_nursery() as streams:
            site = await site_of(members, rows)
            node, services = site.node, site.services
            near, far = await site.sign_up("near", site.near), await site.sign_up("far", site.far)
            for user in (near, far):
                await confirm(node, user, mails, f"{user.name}@example.org")
                role = await node.admin.post(f"/v1/admin/accounts/{user.id}/role", json={"role": "admin"})
                assert role.is_success
            near, far = await node.sign_in(near.name), await node.sign_in(far.name)
            await far.follow(near)
            await near.follow(far)
            post = await near.post_photo()
            group = await near.call(
                "POST", "/v1/conversations", json={"user_ids": [far.id], "name": "Family"}
            )
            assert partition_of(int(group["id"])) in site.near
            # While it is paused, the webhook falls behind in a partition that will be unreachable.
            hook = await near.call("POST", "/v1/webhooks", json={"url": receiver.url})
            hook_path = f"/v1/webhooks/{hook['id']}"
            await near.call("PATCH", hook_path, json={"paused": True})
            unseen = await far.post_photo(picture((4, 5, 6)))
            events = {near: [], far: []}
            for user, names in events.items():
                await streams.start(events_of, user, names)
            alone = await site.sign_up("alone", site.near)
            await alone.post_photo(original := picture((7, 8, 9)))
            sent = len(mails.mails)

            await site.cut_off()
            for path in [*site.here.data.rglob(f"{blake3(original).hexdigest()}*")]:
                path.unlink()  # only now, because a repair would fetch it again
            blobs = site.here.blobs()
            services.database.row_cache.fetcher.forget()  # as a full cache would
            for user in (far, near):
                await forgot(node, user.name)
            assert not await services.get(AdminAlerts).tell("backup", "the disk is not mounted")
            for about in ("password", "Backups"):
                await mails.next(f"{near.name}@example.org", sent, about)

            renamed = await near.ask("PATCH", f"/v1/conversations/{group['id']}", json={"name": "Friends"})
            if rows == "distributed":
                assert "may have taken effect" in problem(renamed, 503, "outcome_unknown")["detail"]
            problem(await far.ask("PATCH", "/v1/users/me", json={"bio": "new"}), 503, "unavailable")

            await near.call("PATCH", hook_path, json={"paused": False})
            await near.call("DELETE", f"/v1/posts/{post['id']}")
            await wait_for(receiver, type="deleted", user_id=near.id)
            await site.here.until(lambda: "post_removed" in events[near])
            await site.here.until(lambda: {"post_removed", "reload"} & {*events[far]})

            await alone.call("POST", "/v1/archives", json={})
            await site.here.until(lambda: "archive_postponed" in logged())
            await services.get(BlobServices).garbage_collector.check_files()
            assert site.here.blobs() >= blobs
            errors = {line["event"] for line in logs if line["log_level"] == "error"}
            assert errors <= {"blob_not_served"} and "task_postponed" not in logged()

            async with AsyncExitStack() as returned:
                reloads = events[far].count("reload")
                for member in site.others:
                    await returned.enter_async_context(running(member.data, *flags))
                for about in ("password", "Backups"):
                    await mails.next(f"{far.name}@example.org", sent, about)
                await site.here.until(lambda: not reloads or events[far].count("reload") > reloads)
                await wait_for(receiver, type="published", post_id=unseen["id"])
                assert (await near.call("GET", f"/v1/conversations/{group['id']}"))["name"] == "Friends"
                await eventually(
                    lambda: alone.call("GET", "/v1/archives"),
                    lambda own: own["archives"][0]["state"] == "ready",
                )
                assert "file_not_archived" not in logged()
                assert len(mails.mails) == sent + 4
                streams.cancel_scope.cancel()
