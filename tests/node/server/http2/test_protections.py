"""What keeps one client of HTTP/2 with TLS from hurting the node, or its own other requests."""

import gc
import os
import ssl
import tracemalloc
import weakref

import pytest
import trio
import trio.testing

from node.server.certificate import reload_requests
from node.server.client_socket import ClientSocket
from node.server.http2 import connection, frames
from node.server.http2.frames import FRAME_BYTES, STREAM_WINDOW_BYTES, STREAMS_MAX, Code
from node.server.http2.sending import PIECE_BYTES_MAX
from tests.node.server.http2.raw_client import FILE, WIDE, RawClient, frame, tls_server, tls_stream, until
from tests.node.server.test_server import make_certificate

PING = frame(frames.PING, payload=bytes(8))


def reset(number):
    return frame(frames.RST_STREAM, 0, number, Code.CANCEL.to_bytes(4))


def requests_with(after, path="/slow"):
    return lambda client: b"".join(
        data + after(number) for number, data in (client.head(path) for _ in range(400))
    )


FLOODS = {
    "resets": requests_with(reset),
    "provoked resets": requests_with(lambda number: frame(frames.WINDOW_UPDATE, 0, number, bytes(4))),
    "streams": requests_with(lambda _: b""),
    "pings": lambda _: PING * 2000,
    "settings": lambda _: frame(frames.SETTINGS) * 2000,
    "priorities": lambda _: frame(frames.PRIORITY, 0, 1, bytes(5)) * 2000,
    "windows": lambda _: frame(frames.WINDOW_UPDATE, payload=b"\0\0\0\1") * 2000,
    "unknown frames": lambda _: frame(77) * 2000,
    "empty data": lambda client: client.head("/count", "PUT")[1] + frame(frames.DATA, 0, 1) * 2000,
    "tiny data": lambda client: client.head("/count", "PUT")[1] + frame(frames.DATA, 0, 1, b"x") * 2000,
    "many fields": lambda client: b"".join(
        client.head("/slow", headers=[("a", "")] * 900)[1] for _ in range(30)
    ),
    "empty continuations": lambda _: frame(frames.HEADERS, 0, 1) + frame(frames.CONTINUATION, 0, 1) * 2000,
    "large continuations": lambda client: client.head("/slow", headers=[("x", "x" * 300_000)])[1],
}


@pytest.mark.slow
async def test_a_flood_ends_only_its_own_connection(tmp_path):
    async with tls_server(tmp_path) as running:
        other = await RawClient.connect(running)
        for name, flood in FLOODS.items():
            client, before = await RawClient.connect(running), running.state.waiting
            await client.send(flood(client))
            assert await client.closed() == Code.ENHANCE_YOUR_CALM, name
            assert running.state.waiting - before <= STREAMS_MAX
            assert await other.get("/bytes/1") == (200, b"x")


async def test_requests_that_were_reset_count_until_their_handlers_end(tmp_path, monkeypatch):
    monkeypatch.setattr(connection, "RUNNING_MAX", 5)
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        for count in range(1, 6):
            number = await client.request("/slow")
            await until(lambda: running.state.waiting == count)  # noqa: B023
            await client.send(reset(number))
        number = await client.request("/slow")
        await client.read_until(lambda: client.resets)
        assert client.resets == {number: Code.REFUSED_STREAM}
        running.state.release.set()
        await until(lambda: not running.server.load.running)
        assert await client.get("/slow") == (200, b"slowly")


async def test_oversized_headers_get_431_also_if_they_are_small_on_the_wire(tmp_path):
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        for headers in ([("x", "x" * 33_000)], [("x", "x" * 4000)] * 5000):
            status, body = await client.get("/bytes/1", headers=headers)
            assert status == 431 and b"headers_too_large" in body
        assert await client.get("/bytes/1", headers=[("x", "x" * 31_000)]) == (200, b"x")


async def test_uploads_beyond_the_windows_are_refused(tmp_path):
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)

        async def upload(count):
            number = await client.request("/count", "PUT")
            await client.send(frame(frames.DATA, 0, number, bytes(FRAME_BYTES)) * count)
            return number

        full = STREAM_WINDOW_BYTES // FRAME_BYTES
        number = await upload(full + 1)
        await client.read_until(lambda: client.resets)
        assert client.resets == {number: Code.FLOW_CONTROL_ERROR}
        for count in (full, full, 1):
            await upload(count)
        assert await client.closed() == Code.FLOW_CONTROL_ERROR
    assert running.state.counted == []


@pytest.mark.slow
@pytest.mark.parametrize("window", [0, WIDE], ids=["closed windows", "full socket"])
@pytest.mark.parametrize("path", ["/file", "/bytes/300000"])
async def test_a_client_that_reads_nothing_takes_little_memory_and_is_cut_off(
    tmp_path, window, path, idle_clock
):
    async with tls_server(tmp_path, send_stall_s=0.2) as running:
        client = await RawClient.connect(running, window=window, is_narrow=True)
        descriptors = len(os.listdir("/proc/self/fd"))
        tracemalloc.start()
        try:
            await client.send(b"".join(client.head(path)[1] for _ in range(STREAMS_MAX)))
            await trio.testing.wait_all_tasks_blocked(0.02)
            peak_bytes = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
        assert peak_bytes < 50 * PIECE_BYTES_MAX
        await until(lambda: not running.server._serving.http2_requests)
        client.stream.transport_stream.socket.close()
        await until(lambda: running.server.statistics().cut_total == 1)
        assert len(os.listdir("/proc/self/fd")) < descriptors


@pytest.mark.slow
async def test_postponed_responses_all_arrive_once_the_client_reads(tmp_path):
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running, is_narrow=True)
        numbers = [await client.request("/bytes/270000") for _ in range(50)]
        await trio.testing.wait_all_tasks_blocked(0.02)
        assert running.state.answered < 45
        for number in numbers:
            assert await client.response(number) == (200, b"x" * 270_000)


async def test_opening_a_window_byte_by_byte_does_not_keep_a_response(tmp_path, idle_clock):
    async with tls_server(tmp_path, send_stall_s=0.2) as running:
        client = await RawClient.connect(running, window=1)
        number = await client.request("/file")
        while not client.resets:
            await client.read()
            await trio.sleep(0.01)
            await client.send(frame(frames.WINDOW_UPDATE, 0, number, b"\0\0\0\1"))
        assert 1 < len(client.bodies[number]) < 100


async def test_paused_downloads_hold_up_nothing_and_end_alone(tmp_path, idle_clock):
    async with tls_server(tmp_path, send_stall_s=0.2) as running:
        client = await RawClient.connect(running, window=100_000)
        await client.request("/events")
        paused = await client.request("/file")
        others = [await client.request("/bytes/400000") for _ in range(20)]
        small = await client.request("/bytes/90000")
        await client.read_until(lambda: small in client.headers or client.resets)
        assert small in client.headers and await client.response(small) == (200, b"x" * 90_000)
        await client.read_until(lambda: client.resets.keys() == {paused, *others})
        assert client.resets[paused] == Code.CANCEL and client.bodies[paused] == FILE[:100_000]
        assert await client.get("/file", headers=[("range", "bytes=100000-100009")]) == (
            206,
            FILE[100_000:100_010],
        )


async def test_large_downloads_hold_up_neither_a_small_response_nor_each_other(tmp_path):
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running, is_narrow=True)
        large = [await client.request(path) for path in ("/file", f"/bytes/{len(FILE)}")]
        await client.read_until(lambda: len(client.bodies[large[0]]) > 500_000)
        await trio.testing.wait_all_tasks_blocked(0.01)
        before = sum(map(len, client.bodies.values()))
        assert await client.get("/bytes/1000") == (200, b"x" * 1000)
        assert sum(map(len, client.bodies.values())) - before < 2 * PIECE_BYTES_MAX
        assert len(client.bodies[large[1]]) > 100_000


@pytest.mark.parametrize(("delay_s", "expected"), [(float("inf"), 1), (0, 10)])
async def test_ready_responses_leave_together_and_wait_for_no_slow_one(
    tmp_path, monkeypatch, delay_s, expected
):
    monkeypatch.setattr("node.server.workers.FLUSH_DELAY_S", delay_s)
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        await client.get("/bytes/1")
        writes, write = [], ClientSocket.write
        monkeypatch.setattr(
            ClientSocket, "write", lambda sock, data: writes.append(data) or write(sock, data)
        )
        numbers, heads = zip(*map(client.head, ["/bytes/100"] * 10 + ["/slow"]), strict=True)
        await client.send(b"".join(heads))
        await client.read_until(lambda: client.ended >= {*numbers[:10]})
        assert len(writes) == expected


@pytest.mark.slow
async def test_slow_headers_and_idle_connections_are_closed_despite_pings(tmp_path, idle_clock):
    async with tls_server(tmp_path, header_s=0.1, idle_s=0.3) as running:
        for beginning in (frame(frames.HEADERS, 0, 3, b"\x82"), frame(frames.HEADERS, 4, 3, bytes(9))[:12]):
            client = await RawClient.connect(running)
            await client.request("/events")  # it keeps the connection from being idle
            await client.send(beginning)
            assert await client.closed() == Code.NO_ERROR
        client = await RawClient.connect(running)
        while not client.go_away:
            await client.send(PING)
            await client.read()
            await trio.sleep(0.02)


@pytest.mark.parametrize("protocol", ["h2", "http/1.1"])
@pytest.mark.parametrize("is_damaged", [False, True])
async def test_a_cut_or_damaged_record_completes_no_upload(tmp_path, protocol, is_damaged):
    async with tls_server(tmp_path) as running:
        running.state.release.set()
        other, stream = await RawClient.connect(running), await tls_stream(running, protocol)
        if protocol == "h2":
            await (client := RawClient(stream)).greet()
            await client.send(client.head("/count", "PUT")[1] + frame(frames.DATA, 0, 1, b"first"))
        else:
            await stream.send_all(b"PUT /count HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nfirst")
        await until(lambda: running.server.load.running)
        tcp, stream.transport_stream = stream.transport_stream, trio.testing.MemorySendStream()
        await stream.send_all(
            frame(frames.DATA, frames.END_STREAM, 1, b"last") if protocol == "h2" else b"last"
        )
        record, stream.transport_stream = stream.transport_stream.get_data_nowait(), tcp
        await tcp.send_all(record[:-1] + (bytes([record[-1] ^ 1]) if is_damaged else b""))
        assert await other.get("/bytes/1") == (200, b"x")  # the part of a record belongs to its connection
        if not is_damaged:
            await tcp.send_eof()
        await until(lambda: not running.server.load.running)
        assert running.state.counted == [] and await other.get("/bytes/1") == (200, b"x")


async def test_a_new_certificate_leaves_open_connections_alone(tmp_path):
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        number = await client.request("/slow")
        before = running.server._tls
        make_certificate(running.cert, running.key)
        reload_requests.unpark_all()
        await until(lambda: running.server._tls is not before)
        later = await RawClient.connect(running)
        assert later.stream.getpeercert(True) == ssl.PEM_cert_to_DER_cert(running.cert.read_text())
        running.state.release.set()
        assert await client.response(number) == await later.get("/slow") == (200, b"slowly")


async def test_a_server_that_stops_says_which_requests_it_finishes(tmp_path, monkeypatch, idle_clock):
    monkeypatch.setattr(connection, "GO_AWAY_DELAY_S", 0.1)
    async with tls_server(tmp_path) as running:
        idle, busy, eager = clients = [await RawClient.connect(running) for _ in range(3)]
        await idle.get("/bytes/1")
        for client in (busy, eager):
            await client.request("/slow")
        await until(lambda: running.state.waiting == 2)
        running.shutdown.set()
        await idle.closed()
        for client in (busy, eager):
            await client.read_until(lambda: client.pings)  # noqa: B023
        await eager.send(frame(frames.PING, frames.ACK, 0, eager.pings.pop()))
        await eager.request("/bytes/1")
        running.state.release.set()
        for client in clients:
            await client.closed()
            assert client.go_away == (1, Code.NO_ERROR) and client.ended == {1}
            await client.stream.transport_stream.aclose()
        await running.ended.wait()
        assert running.state.answered == 1 and running.server.statistics().cut_total == 0


async def test_a_closed_connection_needs_no_garbage_collector(tmp_path):
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        await client.request("/events")
        await client.get("/bytes/100000")
        (served,) = running.server._open
        session = weakref.ref(served._socket.tls.session)
        del served
        running.state.streams.clear()
        gc.disable()
        try:
            await client.stream.aclose()
            await until(lambda: not running.server.statistics().connections)
            await (await RawClient.connect(running)).get("/bytes/1")  # the watch knows its last connection
            assert session() is None
        finally:
            gc.enable()
