"""HTTP/2 over real sockets: uploads with high latency, back-pressure, and invalid requests that do not affect
others."""

import h2.events
import pytest
import trio
from quart import request

from node.server.application import make_application
from node.server.http2.frames import STREAM_WINDOW_BYTES
from tests.node.server.servers import H2, make_settings, running_server

DELAY_S = 0.01  # one way
PIECE = 16_384  # the largest DATA frame


def make_app():
    app = make_application(make_settings())
    app.go = trio.Event()

    @app.get("/ok")
    async def ok():
        return "fine"

    @app.post("/early")
    async def early():
        return "early", 401

    @app.post("/count")
    async def count():
        return str(sum([len(chunk) async for chunk in request.body]))

    @app.post("/held")
    async def blocked():
        await app.go.wait()
        return str(sum([len(chunk) async for chunk in request.body]))

    return app


async def delaying_proxy(nursery, port):
    """Return the port of a proxy that delays all bytes by DELAY_S and has no limit on bandwidth."""

    async def carry(source, target):
        on_the_way, arriving = trio.open_memory_channel(10_000)

        async def arrive():
            async for due, data in arriving:
                await trio.sleep_until(due)
                await target.send_all(data)
            await target.send_eof()

        async with trio.open_nursery() as both:
            both.start_soon(arrive)
            async with on_the_way:
                async for data in source:
                    await on_the_way.send((trio.current_time() + DELAY_S, data))

    async def serve(client):
        server = await trio.open_tcp_stream("127.0.0.1", port)
        async with client, server, trio.open_nursery() as both:
            both.start_soon(carry, client, server)
            both.start_soon(carry, server, client)

    listeners = await nursery.start(lambda task_status: trio.serve_tcp(
        serve, 0, host="127.0.0.1", task_status=task_status
    ))  # fmt: skip
    return listeners[0].socket.getsockname()[1]


async def connected(stream):
    """Return a client that has received the server's settings and the enlarged window of the connection."""
    client = H2(stream)
    await client.flush()
    await client.events_until(h2.events.WindowUpdated)
    return client


async def upload(client, number, size):
    """Send `size` bytes, and return how often the client had to wait for flow control."""
    waits = 0
    while size:
        room = min(client.h2.local_flow_control_window(number), PIECE, size)
        if room:
            client.h2.send_data(number, b"x" * room)
            size -= room
            continue
        await client.flush()
        waits += 1
        while not client.h2.local_flow_control_window(number):
            assert await client.events_until(h2.events.WindowUpdated)
    client.h2.end_stream(number)
    await client.flush()
    return waits


async def answer(client, number):
    events = await client.events_until(h2.events.StreamEnded, number)
    return b"".join(event.data for event in events if isinstance(event, h2.events.DataReceived))


async def test_an_upload_with_high_latency_waits_for_few_round_trips():
    size = 8 * 2**20
    async with running_server(make_app()) as running, trio.open_nursery() as nursery:
        port = await delaying_proxy(nursery, running.address.port)
        with trio.fail_after(30):
            client = await connected(await trio.open_tcp_stream("127.0.0.1", port))
            number = await client.post("/count", size)
            assert client.h2.local_flow_control_window(number) == STREAM_WINDOW_BYTES
            # With the default window of 64 KiB, the client would wait for 128 round trips.
            assert await upload(client, number, size) <= 32
            assert await answer(client, number) == str(size).encode()
        nursery.cancel_scope.cancel()


async def test_an_upload_that_is_not_read_is_limited_and_does_not_block_others():
    app, size = make_app(), 5 * 2**20
    async with running_server(app) as running:
        client = await connected(await running.connect())
        with trio.fail_after(20):
            blocked = await client.post("/held", size)
            for _ in range(STREAM_WINDOW_BYTES // PIECE):
                client.h2.send_data(blocked, b"x" * PIECE)
                await client.flush()
            other = await client.post("/count", size)
            await upload(client, other, size)
            assert await answer(client, other) == str(size).encode()
            assert client.h2.local_flow_control_window(blocked) == 0
            app.go.set()
            await upload(client, blocked, size - STREAM_WINDOW_BYTES)
            assert await answer(client, blocked) == str(size).encode()


async def test_refused_uploads_return_their_flow_control_window():
    async with running_server(make_app()) as running:
        client = await connected(await running.connect())
        with trio.fail_after(30):
            for _ in range(12):
                number = await client.post("/early", 2**20)
                await upload(client, number, 2**20)
            number = await client.post("/count", 6 * 2**20)
            await upload(client, number, 6 * 2**20)
            assert await answer(client, number) == str(6 * 2**20).encode()


@pytest.mark.parametrize(
    "name, value",
    [
        (":path", b"/caf\xc3\xa9"),
        (":path", b"/a b"),
        (":path", b""),
        (":method", b"G\xcbT"),
        ("connection", b"close"),
        ("te", b"gzip"),
        ("host", b"other"),
        ("X-Capital", b"1"),
        (":status", b"200"),
    ],
)
async def test_a_malformed_request_does_not_affect_others_on_the_connection(name, value):
    async with running_server(make_app()) as running:
        client = await connected(await running.connect())
        client.h2.config.validate_outbound_headers = client.h2.config.normalize_outbound_headers = False
        first = await client.post("/count", 5)
        pseudo = {":method": b"GET", ":path": b"/ok", ":scheme": b"http", ":authority": b"x", name: value}
        number = client.h2.get_next_available_stream_id()
        client.h2.send_headers(number, list(pseudo.items()), end_stream=True)
        await client.flush()
        with trio.fail_after(5):
            events = await client.events_until(h2.events.StreamReset, number)
            heads = [event for event in events if isinstance(event, h2.events.ResponseReceived)]
            assert dict(heads[0].headers)[":status"] == "400"
            await upload(client, first, 5)
            assert await answer(client, first) == b"5"
        assert running.server.statistics().failed_total == 0
