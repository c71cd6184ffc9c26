"""A server that ends a connection of its own accord serves the requests that are on their way."""

import socket

import pytest
import trio

from node.server.http2 import connection
from node.server.http2.frames import ACK, DATA, END_STREAM, NUMBER_MAX, PING, Code
from tests.node.server.http2.raw_client import RawClient, frame, tls_server, until
from tests.node.server.servers import exchange, read_all, running_server
from tests.node.server.test_server import make_app

ANNOUNCED = NUMBER_MAX, Code.NO_ERROR
WRITE = b"POST /whole HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx"
REASONS = {"stop": {}, "idle": {"idle_s": 0.05}, "stalled": {"send_stall_s": 0.05}}


@pytest.mark.parametrize("reason", REASONS)
async def test_a_write_that_crosses_the_announcement_is_served(tmp_path, reason, idle_clock):
    async with tls_server(tmp_path, **REASONS[reason]) as running:
        client = await RawClient.connect(running, window=100)
        await client.request("/file" if reason == "stalled" else "/bytes/1")
        await client.read_until(lambda: client.headers)
        if reason == "stop":
            running.shutdown.set()
        if reason != "stalled":
            await client.answer_ping()
        await client.read_until(lambda: client.pings)
        await client.send(frame(PING, ACK, 0, b"not ours"))
        await client.round_trip()
        assert client.go_away == ANNOUNCED
        write = await client.request("/upload", "PUT")
        await client.send(frame(PING, ACK, 0, client.pings.pop()))
        await client.read_until(lambda: client.go_away == (write, Code.NO_ERROR))
        late = await client.request("/bytes/1")
        await client.send(frame(DATA, END_STREAM, write, b"photo"))
        assert await client.response(write) == (200, b"5")
        assert await client.closed() == Code.NO_ERROR and late not in client.headers


@pytest.mark.parametrize("reason", ["stop", "idle"])
async def test_a_client_that_reads_nothing_while_idle_gets_its_response_first(tmp_path, reason, idle_clock):
    async with tls_server(tmp_path, **REASONS[reason]) as running:
        client = await RawClient.connect(running)
        await client.get("/bytes/1")
        if reason == "stop":
            running.shutdown.set()
        await client.read_until(lambda: client.pings)
        number = await client.request("/slow")
        await client.answer_ping()
        await client.round_trip()
        assert client.go_away is None
        running.state.release.set()
        assert await client.response(number) == (200, b"slowly") and client.go_away == ANNOUNCED


async def test_a_busy_connection_accepts_requests_until_the_announcement(tmp_path):
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        await client.request("/slow")
        await until(lambda: running.state.waiting)
        running.shutdown.set()
        await until(lambda: running.server._serving.is_stopping)
        assert await client.get("/bytes/1") == (200, b"x")


@pytest.mark.parametrize("path", ["/bytes/1", "/slow"])
async def test_a_silent_client_learns_the_last_stream_and_is_closed(tmp_path, monkeypatch, path):
    monkeypatch.setattr(connection, "PING_TIMEOUT_S", 100 if path == "/slow" else 0.01)
    async with tls_server(tmp_path, graceful_s=0.1 if path == "/slow" else 100) as running:
        client = await RawClient.connect(running)
        await client.request(path)
        await client.round_trip()
        running.shutdown.set()
        await client.read_until(lambda: client.go_away == (1, Code.NO_ERROR))
        if path == "/slow":
            await running.ended.wait()
        else:
            await client.read_until(lambda: client.is_closed)


@pytest.mark.parametrize("is_overloaded", [False, True])
async def test_http1_serves_a_write_that_crosses_the_stop(is_overloaded, idle_clock):
    async with running_server(make_app()) as running:
        serving = running.server._serving
        serving.room.is_needed = lambda: is_overloaded
        used = await running.connect()
        await used.send_all(WRITE)
        await used.receive_some()
        new = await running.connect()
        running.shutdown.set()
        await until(lambda: serving.is_stopping)
        for stream in (used, new):
            answer = await exchange(stream, WRITE)
            assert answer.startswith(b"HTTP/1.1 200") and b"connection: close" in answer


async def test_connections_that_the_kernel_has_accepted_are_served(monkeypatch):
    monkeypatch.setattr("node.server.server.ACCEPTED_AT_ONCE_MAX", 1)
    async with running_server(make_app()) as running:
        sockets = [socket.create_connection((running.address.host, running.address.port)) for _ in range(10)]
        for sock in sockets:
            sock.sendall(WRITE.replace(b"1.1", b"1.0"))
        running.shutdown.set()
        for sock in sockets:
            async with trio.SocketStream(trio.socket.from_stdlib_socket(sock)) as stream:
                assert (await read_all(stream)).startswith(b"HTTP/1.1 200")
