"""Several processes of one node answer requests as one would."""

import os
import resource
import signal
from contextlib import asynccontextmanager

import httpx
import pytest
import trio

from node.operations.readers import scaling, supervisor
from storage.directory import PARTITION_COUNT
from storage.part_list import PART_BYTES
from tests.node.cluster_fixture import ready as until_ready
from tests.node.cluster_fixture import running_cluster
from tests.node.node_fixture import PASSWORD, large_picture, picture, running
from tests.node.web.visitors import Visitor

CONNECTIONS = 8
STARTED_TIMEOUT_S = 30.0  # a reader takes a second


@pytest.fixture
def readers(monkeypatch, capfd):
    """The readers of the nodes that the test runs. They start at once, whatever the load is."""
    found = []
    monkeypatch.setattr(scaling, "BUSY", -1.0)
    monkeypatch.setattr(scaling, "BUSY_S", 0.0)
    begin = supervisor.Readers.__init__

    def seen(self, *arguments):
        found.append(self)
        begin(self, *arguments)

    monkeypatch.setattr(supervisor.Readers, "__init__", seen)
    yield found
    # Clients do not notice a reader's bug, because the main process then answers.
    assert not [line for line in "".join(capfd.readouterr()).splitlines() if '"request_failed"' in line]


@asynccontextmanager
async def with_reader(path, readers, *flags):
    """A node with one reader, which serves connections."""
    async with running(path / "node", "http.processes=2", *flags) as node:
        await ready(readers[-1])
        yield node


async def ready(readers, after=0):
    """Return the process of a reader, other than the process `after`, once it serves connections."""
    with trio.fail_after(STARTED_TIMEOUT_S):
        while True:
            for reader in readers._readers:
                if reader.is_ready and reader.process.pid != after:
                    return reader.process.pid
            await trio.sleep(0.02)


@asynccontextmanager
async def clients(node, person, count=CONNECTIONS):
    """Clients of one person with a connection each, which both processes serve."""
    async with trio.open_nursery():
        headers = {"Authorization": f"Bearer {person.access_token}"}
        opened = [
            httpx.AsyncClient(base_url=node.url, headers=headers, trust_env=False, timeout=20)
            for _ in range(count)
        ]
        for client in opened:
            assert (await client.get("/v1/users/me")).status_code == 200
        yield opened
        for client in opened:
            await client.aclose()


@pytest.mark.slow
async def test_both_processes_answer_and_every_connection_shows_each_write_at_once(tmp_path, readers):
    async with with_reader(tmp_path, readers) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        await bob.follow(ada)
        async with clients(node, ada) as opened:
            for number in range(40):
                writer, *others = opened[number % CONNECTIONS :] + opened[: number % CONNECTIONS]
                changed = await writer.patch("/v1/users/me", json={"bio": f"version {number}"})
                assert changed.status_code == 200
                for client in others:
                    assert (await client.get("/v1/users/me")).json()["bio"] == f"version {number}"
            assert 0 < readers[0].connections < CONNECTIONS
        async with clients(node, bob) as opened:
            post = await ada.post_photo()
            await node.settled()
            for client in opened:
                (found,) = (await client.get("/v1/feed")).json()["posts"]
                assert found["id"] == post["id"]
                photo = await client.get(found["photo_url"])
                assert photo.status_code == 200 and photo.content.startswith(b"\xff\xd8")
            assert (await ada.call("DELETE", f"/v1/posts/{post['id']}")) is None
            await node.settled()
            for client in opened:
                assert (await client.get("/v1/feed")).json()["posts"] == []
                assert (await client.get(f"/v1/posts/{post['id']}")).status_code == 404
        with trio.fail_after(15):  # readers report twice a second
            while not readers[0].statistics().answered > 100:
                await trio.sleep(0.05)


@pytest.mark.proof
async def test_a_reader_that_is_killed_causes_no_error(tmp_path, readers):
    async with with_reader(tmp_path, readers) as node:
        ada = await node.sign_up("ada")
        done, all_killed = 0, trio.Event()

        async def read(client):
            nonlocal done
            while not all_killed.is_set():
                answer = await client.get("/v1/users/me")
                assert answer.status_code == 200 and answer.json()["username"] == "ada"
                done += 1

        async with clients(node, ada) as opened, trio.open_nursery() as nursery:
            for client in opened:
                nursery.start_soon(read, client)
            for kill in range(2):
                process = await ready(readers[0])
                while done < 100 * (kill + 1) or not readers[0].connections:
                    await trio.sleep(0.001)
                os.kill(process, signal.SIGSTOP)
                while any(readers[0]._memory.answering):  # a response that was half sent would be lost
                    os.kill(process, signal.SIGCONT)
                    await trio.sleep(0.001)
                    os.kill(process, signal.SIGSTOP)
                os.kill(process, signal.SIGKILL)
                await ready(readers[0], after=process)
            all_killed.set()
        assert readers[0].statistics().died == 2


@pytest.mark.proof
@pytest.mark.release
async def test_a_reader_that_hangs_gets_no_new_connections_and_is_replaced(tmp_path, readers, monkeypatch):
    monkeypatch.setattr(supervisor, "INTERVAL_S", 0.05)
    monkeypatch.setattr(supervisor, "RESPONSIVE_MAX", 20)
    monkeypatch.setattr(supervisor, "SILENT_MAX", 200)
    async with with_reader(tmp_path, readers) as node:
        ada = await node.sign_up("ada")
        async with clients(node, ada) as opened:
            (reader,) = readers[0]._readers
            assert reader.held
            while any(readers[0]._memory.answering):
                await trio.sleep(0.001)
            os.kill(reader.process.pid, signal.SIGSTOP)
            with trio.fail_after(30):
                while reader.silent <= supervisor.RESPONSIVE_MAX:
                    await trio.sleep(0.01)
                async with clients(node, ada, CONNECTIONS * 2):
                    assert reader in readers[0]._readers, "the new clients did not wait for its end"
                for client in opened:
                    assert (await client.get("/v1/users/me")).status_code == 200
        assert readers[0].statistics().died == 1


@pytest.mark.proof
async def test_a_reader_without_free_descriptors_returns_connections(tmp_path, readers):
    async with with_reader(tmp_path, readers) as node:
        ada = await node.sign_up("ada")
        (process,) = readers[0].statistics().processes
        resource.prlimit(process, resource.RLIMIT_NOFILE, (1, 1))  # it keeps those that are open
        async with clients(node, ada) as opened:
            for client in opened:
                assert (await client.get("/v1/users/me")).status_code == 200
        assert readers[0].statistics().died == 0


@pytest.mark.proof
async def test_a_reader_that_cannot_start_does_not_end_the_node(tmp_path, readers, monkeypatch):
    tried = trio.Event()

    class Python:
        @property
        def executable(self):
            tried.set()
            return str(tmp_path / "missing")

    monkeypatch.setattr(supervisor, "sys", Python())
    async with running(tmp_path / "node", "http.processes=2") as node:
        with trio.fail_after(STARTED_TIMEOUT_S):
            await tried.wait()
        await node.sign_up("ada")


@pytest.mark.proof
async def test_a_reader_that_is_not_needed_returns_its_connections(tmp_path, readers, monkeypatch):
    async with with_reader(tmp_path, readers) as node:
        ada = await node.sign_up("ada")
        async with clients(node, ada) as opened:
            assert readers[0].connections
            monkeypatch.setattr(scaling, "BUSY", 2.0)
            monkeypatch.setattr(scaling, "IDLE", 100.0)
            monkeypatch.setattr(scaling, "IDLE_S", 0.0)
            with trio.fail_after(10):
                while readers[0].statistics().processes:
                    assert (await opened[0].get("/v1/users/me")).status_code == 200
            for client in opened:
                assert (await client.get("/v1/users/me")).status_code == 200
        assert readers[0].statistics().died == 0


@pytest.mark.slow
async def test_reads_are_limited_once_for_all_processes(tmp_path, readers):
    flags = ("limits.reads_count=100", "limits.reads_window_s=3600")
    async with with_reader(tmp_path, readers, *flags) as node:
        ada = await node.sign_up("ada")
        statuses = []

        async def read(client):
            answers = [await client.get("/v1/users/me") for _ in range(30)]
            statuses.extend(answer.status_code for answer in answers)

        async with clients(node, ada) as opened, trio.open_nursery() as nursery:
            for client in opened:
                nursery.start_soon(read, client)
        assert statuses.count(200) == 100 - CONNECTIONS
        assert statuses.count(429) == 30 * CONNECTIONS - statuses.count(200)
        with trio.fail_after(15):  # the reader rejects requests itself, so they cost the main process nothing
            while not readers[0].statistics().answered > 100:
                await trio.sleep(0.05)


async def test_requests_that_a_reader_cannot_answer_reach_the_main_process(tmp_path, readers):
    async with with_reader(tmp_path, readers) as node:
        ada = await node.sign_up("ada")
        async with clients(node, ada) as opened:
            for client in opened * 2:
                assert (await client.get("/v1/users/12345")).status_code == 404
                assert (await client.get("/v1/feed", params={"cursor": "x"})).status_code == 400
                assert (await client.head("/v1/users/me")).status_code == 200
                assert (
                    await client.get("/v1/feed", headers={"Authorization": "Bearer x"})
                ).status_code == 401
                assert (await client.post("/v1/follows", json={})).status_code == 422
                assert (await client.get("/readyz")).json() == {"status": "ok"}
                assert (await client.get("/@ada", headers={"Accept-Encoding": "gzip"})).status_code == 200


@pytest.mark.proof
async def test_keys_and_site_settings_are_followed(tmp_path, readers):
    async with with_reader(tmp_path, readers) as node:
        ada = await node.sign_up("ada")
        assert (await node.admin.post("/v1/admin/keys/rotate")).status_code == 200
        assert (await node.admin.post("/v1/admin/site", json={"name": "Darkroom"})).status_code == 200
        signed_in = await node.http.post("/v1/sessions", json={"username": "ada", "password": PASSWORD})
        token = signed_in.json()["access_token"]
        async with clients(node, ada) as opened:
            for client in opened:
                headers = {"Authorization": f"Bearer {token}"}
                assert (await client.get("/v1/users/me", headers=headers)).status_code == 200
                assert "Darkroom" in (await client.get("/people")).text


@pytest.mark.proof
async def test_the_node_stops_while_readers_have_connections(tmp_path, readers):
    async with with_reader(tmp_path, readers) as node:
        ada = await node.sign_up("ada")
        async with clients(node, ada):
            assert readers[0].connections
            (process,) = readers[0].statistics().processes
            with trio.fail_after(10):
                node.stop.set()
                while readers[0]._readers:
                    await trio.sleep(0.02)
    with pytest.raises(ProcessLookupError):
        os.kill(process, 0)


@pytest.mark.proof
async def test_a_node_of_a_cluster_shows_writes_on_other_nodes_at_once(tmp_path, readers):
    async with running_cluster(tmp_path, "ab", "http.processes=2") as (a, b):
        for one in readers:
            await ready(one)
        ada = await a.node.sign_up("ada")
        async with clients(b.node, ada) as opened:
            for number in range(30):
                await ada.call("PATCH", "/v1/users/me", json={"bio": f"version {number}"})
                for client in opened:
                    answer = await client.get("/v1/users/me")
                    while "Heliograph-Stale" in answer.headers:  # on a busy machine, a leader may answer late
                        answer = await client.get("/v1/users/me")
                    assert answer.json()["bio"] == f"version {number}"
            assert readers[1].connections


@pytest.mark.proof
async def test_a_new_reader_keeps_uploads_in_progress(tmp_path, readers):
    async with running(tmp_path / "node", "http.processes=2"):
        upload = tmp_path / "node" / "staging" / "upload"
        upload.write_bytes(b"half a photo")
        await ready(readers[0])
        assert upload.exists()


@pytest.mark.slow
async def test_readers_send_photos(tmp_path, readers):
    # Readers are processes of their own, in which blobs are always spread over all partitions.
    async with running(tmp_path / "node", "http.processes=2", partitions=PARTITION_COUNT) as node:
        await ready(readers[0])
        ada = await node.sign_up("ada")
        photo = (await ada.post_photo())["photo_url"]
        large = large_picture(PART_BYTES + 1000)
        original = (await ada.post_photo(large))["media"][0]["urls"]["original"]
        async with clients(node, ada) as opened:
            for client in opened:
                answers = [await client.get(photo) for _ in range(20)]
                assert {answer.status_code for answer in answers} == {200}
                assert (await client.get(original)).content == large  # readers leave it to the main process
        with trio.fail_after(15):  # readers report twice a second
            while readers[0].statistics().answered < 40:
                await trio.sleep(0.05)


@pytest.mark.proof
async def test_readers_serve_cached_photos_of_an_edge_node(tmp_path, readers):
    """The main process learns of these reads, because it decides which files stay in the cache."""
    async with running(tmp_path / "a", "http.processes=1", partitions=PARTITION_COUNT) as a:
        assert (await a.admin.post("/v1/admin/cluster/init", json={})).status_code == 200
        token = (await a.admin.post("/v1/admin/cluster/invitations", json={})).json()["token"]
        ada = await a.sign_up("ada")
        post = await ada.post_photo(picture((9, 9, 9)))
        async with running(tmp_path / "e", "cluster.edge=true", "http.processes=2", token=token) as edge:
            await until_ready(edge)
            await ready(readers[-1])
            async with clients(edge, ada) as opened:
                for client in opened * 10:
                    answer = await client.get(post["photo_url"])
                    assert answer.status_code == 200 and answer.content[:3] == b"\xff\xd8\xff"
            with trio.fail_after(STARTED_TIMEOUT_S):
                while readers[-1].statistics().answered < CONNECTIONS:
                    await trio.sleep(0.05)
                while (await edge.admin.get("/v1/admin/status")).json()["cache_hit_percent"] < 90:
                    await trio.sleep(0.05)


@pytest.mark.slow
async def test_readers_show_the_notice_of_the_trash(tmp_path, readers):
    async with with_reader(tmp_path, readers) as node, Visitor(node) as browser:
        ada = await node.sign_up("ada")
        post = (await ada.post_photo())["id"]
        await browser.sign_in("ada")
        trashed = await browser.send(f"/p/{post}", "/trash", next="/@ada", **{f"post_{post}": "on"})
        async with clients(node, ada) as opened:
            for client in opened:
                client.cookies = browser.http.cookies
                del client.headers["Authorization"]
                assert "trash-notice" in (await client.get(trashed.headers["location"])).text
            assert readers[0].connections
