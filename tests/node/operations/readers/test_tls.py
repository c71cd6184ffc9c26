"""Readers serve connections with TLS, and relay what they cannot answer to the main process."""

import os
import signal
import socket
import ssl
from contextlib import asynccontextmanager
from types import SimpleNamespace

import httpx
import pytest
import trio
from wsproto.connection import Connection, ConnectionType
from wsproto.events import TextMessage

from node.operations.readers.messages import Leave
from node.server.certificate import reload_requests
from node.server.http2 import frames
from tests.node.node_fixture import User, large_picture
from tests.node.operations.readers.test_readers import readers as readers
from tests.node.operations.readers.test_readers import ready, with_reader
from tests.node.server.http2.raw_client import RawClient, frame
from tests.node.server.http2.test_open_responses import WEBSOCKET
from tests.node.server.test_server import make_certificate

pytestmark = pytest.mark.slow
both_protocols = pytest.mark.parametrize("http2", [False, True], ids=["http1", "http2"])


class Site:
    """A node with a certificate and a reader, and clients whose connections the reader serves."""

    def __init__(self, node, readers, trusted, http2):
        self.node, self.readers, self._trusted, self._http2 = node, readers, trusted, http2
        self.clients = []

    async def connect(self):
        """Return a new client, and whether the reader has its connection."""
        trusting = ssl.create_default_context(cadata=self._trusted)
        client = httpx.AsyncClient(
            base_url=self.node.url, verify=trusting, http2=self._http2, trust_env=False, timeout=20,
            limits=httpx.Limits(keepalive_expiry=None),
        )  # fmt: skip
        self.clients.append(client)
        before = self.readers.connections
        answer = await client.get("/healthz")
        assert answer.http_version == ("HTTP/2" if self._http2 else "HTTP/1.1")
        return client, self.readers.connections > before

    async def client_of_reader(self):
        while True:
            client, is_of_reader = await self.connect()
            if is_of_reader:
                return client


@asynccontextmanager
async def site_with_reader(tmp_path, readers, http2, *more_flags):
    cert, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    make_certificate(cert, key)
    flags = f"http.tls_cert={cert}", f"http.tls_key={key}", "http.graceful_s=20"
    async with with_reader(tmp_path, readers, *flags, *more_flags) as node:
        site = Site(node, readers[-1], cert.read_text(), http2)
        node.http = await site.client_of_reader()
        yield site
        for client in site.clients:
            await client.aclose()


@asynccontextmanager
async def raw_client_of_reader(site, tmp_path, **options):
    running = SimpleNamespace(address=site.node.addresses.http, cert=tmp_path / "cert.pem", clients=[])
    with trio.fail_after(30):
        while site.readers.connections < 2:
            client = await RawClient.connect(running, **options)
            await client.get("/healthz")
        yield client
    for stream in running.clients:
        await stream.transport_stream.aclose()


def json_of(user):
    return [("authorization", f"Bearer {user.access_token}"), ("content-type", "application/json")]


async def until(condition):
    with trio.fail_after(20):
        while not condition():
            await trio.sleep(0.02)


@both_protocols
async def test_one_connection_of_a_reader_does_everything(tmp_path, readers, http2):
    async with site_with_reader(tmp_path, readers, http2) as site:
        node = site.node
        ada: User = await node.sign_up("ada")
        photo = large_picture(5 << 20)  # more than the windows of HTTP/2, and the buffers of sockets
        post = await ada.post_photo(photo)
        assert (await node.http.get(post["media"][0]["urls"]["original"])).content == photo
        assert (await node.http.get(post["photo_url"])).content.startswith(b"\xff\xd8")
        for number in range(10):
            await ada.call("PATCH", "/v1/users/me", json={"bio": f"version {number}"})
            assert (await ada.call("GET", "/v1/users/me"))["bio"] == f"version {number}"
        assert (await ada.ask("GET", "/v1/posts/1")).status_code == 404
        assert (await node.http.head("/v1/users")).status_code == 200
        await until(lambda: site.readers.statistics().answered >= 10)
        assert (site.readers.connections, site.readers.statistics().died) == (1, 0)


async def test_a_reader_passes_websockets_on_and_asks_for_a_body_only_if_it_is_wanted(tmp_path, readers):
    async with site_with_reader(tmp_path, readers, http2=True) as site:
        ada, bob = await site.node.sign_up("ada"), await site.node.sign_up("bob")
        running = SimpleNamespace(address=site.node.addresses.http, cert=tmp_path / "cert.pem", clients=[])
        signed = [("authorization", f"Bearer {ada.access_token}")]
        with trio.fail_after(20):
            while site.readers.connections < 2:
                client = await RawClient.connect(running)
                await client.get("/healthz")
            headers = [("expect", "100-continue"), ("content-type", "application/json")]
            assert (await client.get("/v1/users/me", "PATCH", headers))[0] == 401
            number = await client.request("/v1/users/me", "PATCH", headers + signed)
            await client.read_until(lambda: number in client.headers)
            assert client.headers[number][":status"] == "100"
            await client.send(frame(frames.DATA, frames.END_STREAM, number, b'{"bio": "asked for"}'))
            assert b"asked for" in (await client.response(number))[1]

            cut = await client.request("/v1/users/me", "PATCH", headers[1:] + signed)
            await client.send(frame(frames.DATA, 0, cut, b'{"bio": "cut off"}'))
            socket = await client.request("/api/v1/streaming", "CONNECT", WEBSOCKET[:2] + signed)
            await client.read_until(lambda: socket in client.headers)
            await client.send(frame(frames.RST_STREAM, 0, cut, bytes(4)))
            for text in ('{"type": "subscribe", "stream": "user"}', "{"):
                message = Connection(ConnectionType.CLIENT).send(TextMessage(text))
                await client.send(frame(frames.DATA, 0, socket, message))
            await client.read_until(lambda: b"error" in client.bodies[socket])
            await bob.follow(ada)
            await client.read_until(lambda: b"notification" in client.bodies[socket])
            assert (await ada.call("GET", "/v1/users/me"))["bio"] == "asked for"
            for stream in running.clients:
                await stream.transport_stream.aclose()
            while "heliograph_event_streams 0.0" not in (await site.node.admin.get("/metrics")).text:
                await trio.sleep(0.02)


@both_protocols
async def test_a_relayed_write_without_a_response_has_an_unknown_outcome(tmp_path, readers, http2):
    async with site_with_reader(tmp_path, readers, http2) as site:
        site.readers._answer_relayed = lambda sock, _ends: sock.close()
        assert (await site.node.http.post("/v1/users", json={})).json()["code"] == "outcome_unknown"
        assert (await site.node.http.get("/v1/posts/1")).json()["code"] == "unavailable"


@both_protocols
async def test_clients_leave_a_reader_that_ends_without_an_error(tmp_path, readers, http2):
    async with site_with_reader(tmp_path, readers, http2) as site:
        ada = await site.node.sign_up("ada")
        (reader,) = site.readers._readers
        listener = await site.client_of_reader()
        async with listener.stream(
            "GET", "/v1/events", headers={"Authorization": f"Bearer {ada.access_token}"}
        ) as events:
            parts = events.aiter_bytes()
            assert await anext(parts)
            reader.is_leaving = True
            reader.channel.send(Leave())
            with trio.fail_after(20):
                async for _ in parts:  # it ends in order, or this raises
                    pass
        await listener.aclose()
        with trio.fail_after(20):
            while reader in site.readers._readers:
                await ada.call("PATCH", "/v1/users/me", json={"bio": "still here"})
        assert site.readers.statistics().died == 0


@pytest.mark.parametrize("is_stopping", [False, True])
async def test_a_reader_that_ends_relays_the_writes_of_a_proxy(tmp_path, readers, is_stopping):
    async with (
        site_with_reader(tmp_path, readers, True, "http.trusted_proxies=127.0.0.1") as site,
        raw_client_of_reader(site, tmp_path) as proxy,
    ):
        write = "/v1/users/me", "PATCH", json_of(await site.node.sign_up("ada"))
        body, long_write = b'{"bio": "served"}', await proxy.request(*write)
        site.node.stop.set() if is_stopping else site.readers._retire_all()
        while not proxy.pings:
            assert (await proxy.get("/healthz"))[0] == 200
        crossing = await proxy.request(*write)
        await proxy.send(frame(frames.PING, frames.ACK, 0, proxy.pings.pop()))
        for number in (long_write, crossing):
            await proxy.send(frame(frames.DATA, frames.END_STREAM, number, body))
            assert (await proxy.response(number))[0] == 200
        await proxy.closed()
        assert proxy.go_away == (crossing, frames.Code.NO_ERROR)


@both_protocols
async def test_a_reader_of_a_node_that_gives_up_rows_relays_its_reads(tmp_path, readers, http2):
    async with site_with_reader(tmp_path, readers, http2) as site:
        ada = await site.node.sign_up("ada")
        await ada.call("GET", "/v1/users/me")
        relayed, answer = [], site.readers._answer_relayed
        site.readers._answer_relayed = lambda *request: relayed.append(answer(*request))
        await ada.call("GET", "/v1/users/me")
        assert not relayed
        site.readers._retire_all()
        await ada.call("GET", "/v1/users/me")
        assert relayed


@both_protocols
async def test_a_reader_shows_a_new_certificate_and_keeps_its_connections(tmp_path, readers, http2):
    async with site_with_reader(tmp_path, readers, http2) as site:
        before = site.readers._tls_pem
        make_certificate(tmp_path / "cert.pem", tmp_path / "key.pem")
        reload_requests.unpark_all()
        await until(lambda: site.readers._tls_pem != before)
        site._trusted = (tmp_path / "cert.pem").read_text()
        await site.client_of_reader()
        assert (await site.node.http.get("/healthz")).status_code == 200  # it trusts only the old one


@both_protocols
async def test_a_new_reader_gets_only_new_connections(tmp_path, readers, http2):
    async with site_with_reader(tmp_path, readers, http2) as site:
        site.readers._start_at = float("inf")
        (process,) = site.readers.statistics().processes
        os.kill(process, signal.SIGKILL)
        await until(lambda: site.readers.statistics().died)
        clients = [(await site.connect())[0] for _ in range(6)]
        site.readers._start_at = 0.0
        await ready(site.readers, after=process)
        for client in 2 * clients:
            assert (await client.get("/v1/users")).status_code == 200
        assert site.readers.connections == 0
        assert [(await site.connect())[1] for _ in range(3)] == [True] * 3


async def test_connections_that_arrive_together_are_shared_and_then_stay(tmp_path, readers):
    async with site_with_reader(tmp_path, readers, http2=True) as site:
        await site.node.http.get("/healthz")
        address, before = site.node.addresses.http, site.readers.connections
        sockets = [socket.create_connection((address.host, address.port)) for _ in range(8)]
        await until(lambda: site.readers.connections == before + 4)
        clients = [await site.connect() for _ in range(6)]
        for sock in sockets:
            sock.close()
        for client, is_of_reader in clients:
            if is_of_reader:
                await client.aclose()
        await until(lambda: site.readers.connections == before)
        for client in 2 * [client for client, is_of_reader in clients if not is_of_reader]:
            assert (await client.get("/healthz")).status_code == 200
        assert site.readers.connections == before


@both_protocols
async def test_a_node_that_stops_finishes_an_upload_in_a_reader(tmp_path, readers, http2):
    async with site_with_reader(tmp_path, readers, http2) as site:
        ada = await site.node.sign_up("ada")
        (reader,) = site.readers._readers
        has_arrived, answer = trio.Event(), site.readers._answer_relayed
        site.readers._answer_relayed = lambda *relayed: (has_arrived.set(), answer(*relayed))

        async def body():
            yield b'{"bio": '
            await until(has_arrived.is_set)
            site.node.stop.set()
            await until(lambda: reader.is_leaving)
            yield b'"the last words"}'

        headers = {"Content-Type": "application/json"}
        assert (await ada.call("PATCH", "/v1/users/me", content=body(), headers=headers))[
            "bio"
        ] == "the last words"


async def test_relayed_transfers_wait_while_another_one_fills_the_link(tmp_path, readers):
    flags = "http.body_stall_s=1", "http.send_stall_s=1"
    async with (
        site_with_reader(tmp_path, readers, True, *flags) as site,
        raw_client_of_reader(site, tmp_path, window=1000) as client,
    ):
        write = "/v1/users/me", "PATCH", json_of(await site.node.sign_up("ada"))
        await site.node.http.get("/openapi.json")
        download = await client.request("/openapi.json")  # larger than the buffer between the processes
        first, second = [await client.request(*write) for _ in range(2)]
        dead = [await client.request(path, *write[1:]) for path in (write[0], "/v1/users/%6De")]
        for _ in range(50):
            await client.send(frame(frames.DATA, 0, first, b" " * 10_000))
            await trio.sleep(0.05)
        await client.send(frame(frames.SETTINGS, payload=frames.SETTING.pack(frames.INITIAL_WINDOW, 2**30)))
        await client.send(frame(frames.DATA, frames.END_STREAM, second, b'{"bio": "waited"}'))
        statuses = [(await client.response(number))[0] for number in (second, download, *dead)]
        assert statuses == [200, 200, 408, 408] and len(client.bodies[download]) > 400_000
