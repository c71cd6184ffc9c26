"""Six processes, each of which holds half of the partitions, do all that full nodes do.

Features are used at every node, so also at those that hold none of their rows. The steps share one cluster,
because it takes longer to start than most of them.
"""

from collections import defaultdict
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from itertools import count, cycle, product

import httpx
import pytest
import trio

from cluster.replication.holdings import partition_of_key
from storage.ids import partition_of
from storage.shard_check import read_shard
from tests.chaos import checks
from tests.chaos.distributed import PARTITIONS, get, holders, place_rows, small_cluster
from tests.chaos.processes import free_port, heliograph
from tests.node.features.albums.test_uploads import new_album
from tests.node.features.archives.test_api import made, opened
from tests.node.features.hand_over.test_access_matrix import check_hand_over_matrix
from tests.node.features.kafka.clients import Confluent, Site
from tests.node.features.member_groups.groups import new_group
from tests.node.features.member_groups.test_access_matrix import check_group_matrix
from tests.node.features.test_access_matrix import check_matrix
from tests.node.node_fixture import PASSWORD, UNDER_WAY, Node, picture
from tests.webhook_receiver import WebhookReceiver

pytestmark = pytest.mark.proof

NODES = 6
STEP_TIMEOUT_S = 240
NOTICE_TIMEOUT_S = 30  # ends the wait for a lost notice, before a long poll ends by itself
OUTAGE_S = 5.0  # in which background tasks meet the lost partitions
in_thread = trio.to_thread.run_sync


def is_current(answer):
    return answer.status_code == 200 and "Heliograph-Stale" not in answer.headers


class Spread:
    """An HTTP client that sends each request to the next node, unless `at` names one. Like the web app, it
    returns each person's newest token."""

    def __init__(self, cluster, client, is_admin=False):
        self._nodes, self._client, self._is_admin = cycle(cluster.up), client, is_admin
        self._tokens = {}

    async def request(self, method, path, at=None, headers=(), **request):
        node, headers = at or next(self._nodes), dict(headers or ())
        if self._is_admin:
            headers["Authorization"] = f"Bearer {(node.data / 'keys' / 'admin.token').read_text().strip()}"
        person = headers.get("Authorization")
        if person in self._tokens:
            headers["Heliograph-Token"] = self._tokens[person]
        url = httpx.URL(node.process.admin_url if self._is_admin else node.url).join(path)
        answer = await self._client.request(method, url, headers=headers, **request)
        if person and "Heliograph-Token" in answer.headers:
            self._tokens[person] = answer.headers["Heliograph-Token"]
        return answer

    def get(self, path, **request):
        return self.request("GET", path, **request)

    def post(self, path, **request):
        return self.request("POST", path, **request)


class PartialSite(Node):
    """All nodes, in the place of one."""

    def __init__(self, cluster, client, receiver):
        self.cluster, self.client, self.receiver = cluster, client, receiver
        self.nodes = cluster.up
        self.http, self.admin = Spread(cluster, client), Spread(cluster, client, is_admin=True)
        self._numbers = count()

    async def settled(self):
        for node in self.nodes * 2:
            while any(map((await get(node, "status")).get, UNDER_WAY)):
                await trio.sleep(0.05)
        async with trio.open_nursery() as nursery:
            for node in self.nodes:
                nursery.start_soon(self._catch_up, node)

    async def _catch_up(self, node):
        for partition in range(PARTITIONS):
            # For an index that no command has, the node catches up with the leader.
            token = {"Heliograph-Token": f"{partition}:{10**15}"}
            while not is_current(await self.client.get(f"{node.url}/v1/users?limit=1", headers=token)):
                await trio.sleep(0.05)
        while await in_thread(node.process.metric, "heliograph_search_behind_seconds"):
            await trio.sleep(0.05)

    async def person(self):
        """Sign up somebody whose partition only some nodes hold."""
        while not partition_of(int((one := await self.sign_up(f"person{next(self._numbers)}")).id)):
            pass
        return one

    async def statuses(self, person, path):
        return [(await person.ask("GET", path, at=node)).status_code for node in self.nodes]


async def people_see_their_own_writes(site):
    ada, bob = await site.person(), await site.person()
    comments = f"/v1/posts/{(await bob.post_photo())['id']}/comments"
    for writer in site.nodes:
        for reader in site.nodes:
            text = f"from {writer.number} to {reader.number}"
            await ada.call("PATCH", "/v1/users/me", json={"bio": text}, at=writer)
            assert (await ada.call("GET", f"/v1/users/{ada.id}", at=reader))["bio"] == text
            await ada.call("POST", comments, json={"text": text}, at=writer)
            assert text in (await ada.ask("GET", f"{comments}?limit=100", at=reader)).text


async def restrictions_hold_everywhere(site):
    viewer, blocking, deleting, closing, reported = [await site.person() for _ in range(5)]
    posts = {one: (await one.post_photo())["id"] for one in (blocking, deleting, closing, reported)}
    await viewer.call("POST", "/v1/reports", json={"kind": "post", "id": posts[reported], "category": "spam"})
    await site.settled()
    (case,) = (await site.admin.get("/v1/admin/cases")).json()["cases"]
    for post in posts.values():  # now all nodes have them in their caches
        assert await site.statuses(viewer, f"/v1/posts/{post}") == [200] * NODES
    await blocking.call("POST", f"/v1/users/{viewer.id}/block")
    await deleting.call("DELETE", f"/v1/posts/{posts[deleting]}")
    await closing.call("PATCH", "/v1/users/me", json={"private": True})
    decision = {"actions": ["remove"], "reason": "spam"}
    decided = await site.admin.post(f"/v1/admin/cases/{case['id']}/decide", json=decision)
    assert decided.status_code == 200, decided.text
    with trio.fail_after(NOTICE_TIMEOUT_S):
        for post in posts.values():
            while await site.statuses(viewer, f"/v1/posts/{post}") != [404] * NODES:
                await trio.sleep(0.05)


async def leavers_lose_access_everywhere(site):
    teacher, pupil = await site.person(), await site.person()
    group = await new_group(site, teacher, pupil, name="Leavers")
    album = await new_album(teacher, group_id=group.id)
    await site.settled()
    assert await site.statuses(pupil, album) == [200] * NODES
    await teacher.call("DELETE", f"{group.path}/members/{pupil.id}")
    with trio.fail_after(NOTICE_TIMEOUT_S):
        while await site.statuses(pupil, album) != [404] * NODES:
            await trio.sleep(0.05)


async def visitors_lose_an_account_for_members_everywhere(site):
    pupil, member = await site.person(), await site.person()
    post = await pupil.post_photo(caption="#wallaby", location="Wallaby Bay")
    await pupil.call("PATCH", "/v1/users/me", json={"bio": "wallaby"})
    paths = (
        *(f"/v1/users/{pupil.id}", f"/@{pupil.name}", f"/v1/posts/{post['id']}", "/v1/community"),
        *(f"/v1/search?q=wallab&kind={kind}" for kind in ("posts", "tags", "places")),
    )

    async def until_all(*, show):
        with trio.fail_after(NOTICE_TIMEOUT_S):
            for path, node in product(paths, site.nodes):
                while ("wallaby" in (answer := await site.http.get(path, at=node)).text.lower()) != show:
                    await trio.sleep(0.05)
                assert answer.status_code in (200, 404), path

    await until_all(show=True)
    await pupil.call("PATCH", "/v1/users/me", json={"members_only": True})
    await until_all(show=False)
    assert await site.statuses(member, paths[2]) == [200] * NODES


async def events_arrive_at_every_node(site):
    ada, bob = await site.person(), await site.person()
    signed = {"Authorization": f"Bearer {ada.access_token}"}
    async with AsyncExitStack() as stack:
        streams = []
        for node in site.nodes:
            stream = site.client.stream("GET", f"{node.url}/v1/events", headers=signed)
            streams.append((await stack.enter_async_context(stream)).aiter_lines())
            stack.push_async_callback(streams[-1].aclose)
            while not (await anext(streams[-1])).startswith("id: "):
                pass
        await bob.follow(ada)
        with trio.fail_after(NOTICE_TIMEOUT_S):
            for lines in streams:
                while await anext(lines) != "event: follow":
                    pass


async def topics_wake_readers_and_webhooks(site):
    ada, records = await site.person(), "/v1/topics/goals/records"
    await ada.call("POST", "/v1/topics", json={"name": "goals", "partitions": 1})
    hook = await ada.call("POST", "/v1/webhooks", json={"url": site.receiver.url, "topic": "goals"})
    site.receiver.secret = hook["secret"]

    async def wait(node, number):
        page = await ada.call("GET", records, params={"from": f"0:{number}", "wait": 60}, at=node)
        assert [record["value"] for record in page["records"]] == [number]

    for number, writer in enumerate(site.nodes):
        with trio.fail_after(NOTICE_TIMEOUT_S):
            async with trio.open_nursery() as nursery:
                for node in site.nodes:
                    nursery.start_soon(wait, node, number)
                await trio.sleep(0.2)  # until they wait
                await ada.call("POST", records, json={"records": [{"value": number}]}, at=writer)
    await in_thread(site.receiver.wait_for, lambda message: message["data"] == NODES - 1)
    assert [message["data"] for message in site.receiver.messages] == list(range(NODES))


async def kafka_works_from_every_node(site):
    ada = await site.person()
    key = (await ada.call("POST", "/v1/api-keys", json={"name": "kafka"}))["key"]
    await ada.call("POST", "/v1/topics", json={"name": "matches", "partitions": 4})
    records = [(b"%d" % node.number, b"goal") for node in site.nodes]
    for node, record in zip(site.nodes, records, strict=True):
        broker = Site(f"127.0.0.1:{node.settings[-1].removeprefix('kafka.port=')}", ada.name, key)
        await in_thread(Confluent.write, broker, "matches", [record])
    assert sorted(await in_thread(Confluent.read, broker, "matches", NODES)) == records


async def seats_are_sold_once(site):
    people = [await site.person() for _ in site.nodes]
    starts = (datetime.now(UTC) + timedelta(days=1)).isoformat()
    wanted = {"title": "Walk", "starts_at": starts, "seats": NODES - 1, "hold_s": 0}
    event = await people[0].call("POST", "/v1/booking/events", json=wanted)
    path, answers = f"/v1/booking/events/{event['id']}/reservations", []

    async def reserve(person, node):
        answers.append(await person.ask("POST", path, json={"count": 1}, at=node))

    async with trio.open_nursery() as nursery:
        for person, node in zip(people, site.nodes, strict=True):
            nursery.start_soon(reserve, person, node)
    assert sorted(answer.status_code for answer in answers) == [201] * (NODES - 1) + [409]
    assert len({answer.json()["ticket"] for answer in answers if answer.is_success}) == NODES - 1


async def an_archive_has_the_comments_of_others(site):
    ada, photo = await site.person(), picture((9, 9, 9))
    post = await ada.post_photo(photo)
    for node in site.nodes:
        comment = {"text": f"at node {node.number}"}
        await (await site.person()).call("POST", f"/v1/posts/{post['id']}/comments", json=comment, at=node)
    archive = await made(ada.ask, "/v1/archives")
    for _ in site.nodes:
        found = await opened(ada.ask, archive)
        files = [found.read(name) for name in found.namelist()]
        assert photo in files and any(file.count(b"at node") == NODES for file in files)


async def lost_partitions_never_read_as_empty(site):
    held, author = await holders(site.cluster), await site.person()
    lost = held[partition_of(int(author.id))]
    while len(held[partition_of(int((viewer := await site.person()).id))] & lost) > 1:
        pass
    await viewer.follow(author)
    post = await author.post_photo()
    await site.settled()
    try:
        for node in lost:
            await in_thread(node.kill)
        await trio.sleep(OUTAGE_S)
        statuses = set()

        async def read(node, path, shown):
            answer = await viewer.ask("GET", path, at=node)
            statuses.add(answer.status_code)
            is_cached = answer.status_code == 200 and "Heliograph-Stale" in answer.headers
            assert answer.status_code == 503 or (is_cached and shown in answer.text), (path, answer.text)

        async with trio.open_nursery() as nursery:
            for node in site.cluster.up:
                for path in (f"/v1/posts/{post['id']}", f"/v1/users/{author.id}/photos", "/v1/feed"):
                    nursery.start_soon(read, node, path, post["id"])
                nursery.start_soon(read, node, f"/v1/users/{author.id}/followers", viewer.id)
        assert 503 in statuses
    finally:
        async with trio.open_nursery() as nursery:
            for node in lost:
                nursery.start_soon(site.cluster.start, node)
    await site.cluster.healthy()
    assert await site.statuses(viewer, f"/v1/posts/{post['id']}") == [200] * NODES


class RowDigests:
    """Hashes the rows of each partition. The heads are left out, because a restore begins a new term."""

    def __init__(self):
        self.hashes = defaultdict(sha256)

    def begin(self, rows):
        pass

    def take(self, rows):
        for key, value in rows:
            if (partition := partition_of_key(key)) < PARTITIONS:
                self.hashes[partition].update(repr((bytes(key), bytes(value))).encode())


def digests(*folders):
    """Return the pairs (partition, digest) of these data directories, whose nodes may run. Blocking."""
    found = set()
    for shard in (shard for data in folders for shard in (data / "shards").glob("[0-9][0-9]")):
        read_shard(shard, rows := RowDigests())
        found |= {(partition, digest.hexdigest()) for partition, digest in rows.hashes.items()}
    return found


async def a_backup_restores_to_one_node(site):
    """Timers write now and then, so each partition is compared with its state before or after the backup."""
    folder, first = site.cluster.folder, site.nodes[0]
    (folder / "passphrase").write_text(PASSWORD)
    words = (folder / "backups", "--passphrase-file", folder / "passphrase")
    await site.settled()
    expected = await in_thread(digests, *(node.data for node in site.nodes))
    await in_thread(first.command, "backup", "create", *words)
    expected |= await in_thread(digests, *(node.data for node in site.nodes))
    await in_thread(heliograph, "backup", "restore", *words, "--data", folder / "restored")
    restored = await in_thread(digests, folder / "restored")
    assert dict(restored).keys() == dict(expected).keys() and not restored - expected
    await in_thread(heliograph, "node", "check", "--data", folder / "restored")


async def all_rows_return_to_every_node(site):
    ada = await site.person()
    post = await ada.post_photo()
    await checks.digests_equal(site.nodes)
    await place_rows(site.cluster, "everywhere")
    await site.cluster.healthy()
    assert {len(nodes) for nodes in (await holders(site.cluster)).values()} == {NODES}
    await checks.digests_equal(site.nodes)
    for node in site.nodes[1:]:
        await in_thread(node.kill)
    assert (await ada.call("GET", f"/v1/posts/{post['id']}", at=site.nodes[0]))["id"] == post["id"]


STEPS = (
    check_matrix,  # first, because it expects no other people
    check_group_matrix,
    check_hand_over_matrix,
    leavers_lose_access_everywhere,
    visitors_lose_an_account_for_members_everywhere,
    people_see_their_own_writes,
    restrictions_hold_everywhere,
    events_arrive_at_every_node,
    topics_wake_readers_and_webhooks,
    kafka_works_from_every_node,
    seats_are_sold_once,
    an_archive_has_the_comments_of_others,
    a_backup_restores_to_one_node,
    lost_partitions_never_read_as_empty,
    all_rows_return_to_every_node,
)


async def test_six_partial_nodes_keep_all_promises(tmp_path, monkeypatch, tell):
    with WebhookReceiver() as receiver:
        async with (
            small_cluster(tmp_path, monkeypatch, receiver.allowed, "kafka.enabled=true") as cluster,
            httpx.AsyncClient(timeout=40, trust_env=False) as client,
        ):
            first = await cluster.found(settings=[f"kafka.port={free_port()}"])
            for _ in range(NODES - 1):
                await cluster.join(first, settings=[f"kafka.port={free_port()}"])
            await cluster.healthy()
            await place_rows(cluster, "distributed")
            assert {len(nodes) for partition, nodes in (await holders(cluster)).items() if partition} == {3}
            site, failures = PartialSite(cluster, client, receiver), []
            for step in STEPS:
                began = trio.current_time()
                try:
                    with trio.fail_after(STEP_TIMEOUT_S):
                        await step(site)
                except Exception as error:  # noqa: BLE001 (raised below, so that one run shows all)
                    failures.append(error)
                tell(f"{step.__name__}: {trio.current_time() - began:.1f} s")
            if failures:
                raise ExceptionGroup("steps have failed", failures)
