"""Event streams and WebSockets with TLS need no task of their own, over either protocol."""

import greenback
import pytest
import trio
from wsproto import events
from wsproto.connection import Connection, ConnectionType

from node.server.event_streams import SLOW, EventBody
from node.server.http2 import frames
from node.server.http2.exchange import Exchange
from node.server.http2.frames import Code
from node.server.http2.stream_states import State
from tests.node.server.http2.raw_client import RawClient, frame, tls_server, tls_stream, until
from tests.node.server.servers import read_all
from tests.node.server.test_server import UPGRADE

WEBSOCKET = [(":protocol", "websocket"), ("sec-websocket-version", "13"), ("sec-websocket-protocol", "chat")]


async def test_streams_and_a_websocket_share_a_connection_of_http2(tmp_path):
    async with tls_server(tmp_path, connections_max=1) as running:
        client, opened = await RawClient.connect(running), running.state.streams
        for count, request in enumerate([("/events",), ("/events",), ("/events", "CONNECT", WEBSOCKET)], 1):
            await client.request(*request)
            await client.read_until(lambda: len(client.headers) == count)  # noqa: B023
        assert running.server._serving.http2_requests == running.server.load.running == 0
        assert await (await RawClient.connect(running)).get("/bytes/1") == (
            200,
            b"x",
        )  # the limit leaves room
        assert client.headers[5].keys() == {":status", "sec-websocket-protocol", "date"}
        assert client.headers[5][":status"] == "200"

        large = b"data: %b\n\n" % (b"x" * 500_000)
        opened[0].write(large)
        await client.read_until(lambda: client.bodies[1] == large)
        opened[0].write(b"last")
        opened[0].end()
        assert await client.response(1) == (200, large + b"last")
        await client.send(frame(frames.RST_STREAM, 0, 3, bytes(4)))
        await until(lambda: not opened[1].is_open)

        socket = Connection(ConnectionType.CLIENT)
        for message in (events.TextMessage("hello"), events.CloseConnection(1000)):
            await client.send(frame(frames.DATA, 0, 5, socket.send(message)))
        socket.receive_data((await client.response(5))[1])
        assert list(socket.events()) == [events.TextMessage("HELLO"), events.CloseConnection(1000, "")]
        assert (await client.get("/bytes/1", "CONNECT", WEBSOCKET))[0] == 404


@pytest.mark.parametrize("protocol", ["h2", "http/1.1"])
async def test_a_client_that_does_not_read_its_events_loses_the_stream(tmp_path, protocol):
    async with tls_server(tmp_path) as running:
        if protocol == "h2":
            client = await RawClient.connect(running, window=1000)
            await client.request("/events")
        else:
            stream = await tls_stream(running, protocol, is_narrow=True)
            await stream.send_all(b"GET /events HTTP/1.1\r\nHost: x\r\n\r\n")
        await until(lambda: running.state.streams)
        (opened,), reasons = running.state.streams, []
        opened.on_end = lambda _, reason: reasons.append(reason)
        for _ in range(400):
            opened.write(bytes(1000))
        assert reasons == [SLOW]
        if protocol == "h2":
            assert await client.get("/bytes/1") == (200, b"x") and client.resets == {1: Code.CANCEL}


async def test_http1_keeps_only_the_socket_and_ends_with_a_closure_alert(tmp_path):
    async with tls_server(tmp_path) as running:
        first, second = [await tls_stream(running, "http/1.1") for _ in range(2)]
        await first.send_all(b"GET /events HTTP/1.1\r\nHost: x\r\n\r\n")
        assert (await first.receive_some()).startswith(b"HTTP/1.1 200")
        await second.send_all(UPGRADE.replace(b"/ws", b"/events"))
        assert (await second.receive_some()).startswith(b"HTTP/1.1 101")
        await until(lambda: not running.server.statistics().connections)
        running.state.streams[0].write(b"event")
        running.state.streams[0].end()
        assert await read_all(first) == b"event"
        await second.send_all(Connection(ConnectionType.CLIENT).send(events.TextMessage("hello")))
        assert await second.receive_some() == b"\x81\x05HELLO"
        running.clients.remove(second)
        with trio.move_on_after(0.1):
            await second.unwrap()  # an alert, without the end of the connection
        await until(lambda: not running.state.streams[1].is_open)


@pytest.mark.parametrize("protocol", ["h2", "http/1.1"])
async def test_a_stream_that_cannot_begin_is_closed(tmp_path, protocol):
    async with tls_server(tmp_path) as running:
        running.state.streams = ()  # so `begin` raises
        if protocol == "h2":
            assert await (await RawClient.connect(running)).get("/events") == (200, b"")
        else:
            stream = await tls_stream(running, protocol)
            await stream.send_all(b"GET /events HTTP/1.1\r\nHost: x\r\n\r\n")
            assert (await read_all(stream)).endswith(b"\r\n\r\n")
            await until(lambda: running.server.statistics().failed_total)
            running.server._errors.count = 0


async def test_a_reset_while_the_source_waits_for_rows_ends_the_stream(tmp_path, monkeypatch):
    async def hold_late(body, outlet):
        await until(lambda: outlet.stream.state is State.RESET)
        hold(body, outlet)

    async def with_portal(exchange):
        await greenback.with_portal_run(run, exchange)

    hold, run = EventBody.hold, Exchange.run
    monkeypatch.setattr(EventBody, "hold", lambda *given: greenback.await_(hold_late(*given)))
    monkeypatch.setattr(Exchange, "run", with_portal)
    async with tls_server(tmp_path) as running:
        client = await RawClient.connect(running)
        number = await client.request("/events")
        await until(lambda: running.server._serving.http2_listeners)
        await client.send(frame(frames.RST_STREAM, 0, number, bytes(4)))
        await until(lambda: running.state.streams and not running.state.streams[0].is_open)
