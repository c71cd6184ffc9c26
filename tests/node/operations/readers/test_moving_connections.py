"""Connections move between processes, and lose neither requests nor their place in a limit."""

import socket

import pytest
import trio

from node.operations.readers.connection import LoopTimes, ReaderConnection
from node.server.application import make_application
from node.server.direct_routes import DirectRoutes
from node.server.overload import WAIT_MAX_S
from node.server.server import Server
from tests.node.server.servers import make_settings, read_all

GET = b"GET %b HTTP/1.1\r\nHost: x\r\n\r\n"


class OtherProcess:
    """Takes the first connection, and returns it when the test or the shutdown wants that."""

    def __init__(self):
        self.taken = trio.Event()
        self.connections = 0

    def has_room(self, _own):
        return not self.taken.is_set()

    def give(self, sock, _own, ended):
        self.sock, self.ended, self.connections = sock, ended, 1
        self.taken.set()
        return True

    async def run(self, take_back, _answer_relayed):
        self.take_back = take_back

    def give_back(self):
        self.connections = 0
        self.ended("")
        self.take_back(self.sock)

    async def leave(self):
        if self.connections:
            self.give_back()


@pytest.fixture
async def moved(nursery):
    """A server with room for one connection, another process that has it, and its client."""
    settings = make_settings(connections_per_address_max=1)
    app = make_application(settings)

    @app.post("/write")
    async def write():
        return "written"

    other, shutdown = OtherProcess(), trio.Event()
    server = Server(app, settings, other)
    address = await nursery.start(
        lambda task_status: server.run(host="127.0.0.1", port=0, shutdown=shutdown, task_status=task_status)
    )
    client = await trio.open_tcp_stream(address.host, address.port)
    await other.taken.wait()
    return server, other, client, shutdown


async def test_a_returned_connection_keeps_its_place_in_the_limit(moved):
    server, other, client, _ = moved
    other.give_back()
    assert not server._limiter.enter("127.0.0.1"), "another client must not get the place"
    await client.send_all(GET % b"/nothing")
    assert (await client.receive_some()).startswith(b"HTTP/1.1 404")
    await client.aclose()
    with trio.fail_after(15):
        while not server._limiter.enter("127.0.0.1"):
            await trio.sleep(0.01)


async def test_a_request_that_arrived_before_the_server_stopped_is_answered(moved):
    _, _, client, shutdown = moved
    await client.send_all(b"POST /write HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n")
    shutdown.set()
    answer = await read_all(client)
    assert answer.startswith(b"HTTP/1.1 200") and answer.endswith(b"written")
    assert b"connection: close" in answer


class Late(LoopTimes):
    """The times of a reader whose requests have waited for too long."""

    def waited_s(self):
        return WAIT_MAX_S * 2


async def test_a_busy_reader_rejects_reads_but_not_the_probes_of_load_balancers():
    settings = make_settings()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = await trio.open_tcp_stream(*listener.getsockname())
        sock, _ = listener.accept()
    sock.setblocking(False)
    answering = []
    reads = DirectRoutes(settings, lambda *_: None)
    connection = ReaderConnection(sock, reads, settings, Late(), answering.append)
    async with client, trio.open_nursery() as nursery:

        async def serve(task_status):
            task_status.started()
            assert await connection.run(), "the main process answers the probe"
            assert sock.recv(1000) == GET % b"/readyz"

        await nursery.start(serve)
        await client.send_all(GET % b"/v1/feed")
        assert (await client.receive_some()).startswith(b"HTTP/1.1 503")
        await client.send_all(GET % b"/readyz")
    assert answering == [True, False]


async def test_a_busy_reader_closes_a_connection_after_what_its_parser_takes_for_the_last_request():
    settings = make_settings()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = await trio.open_tcp_stream(*listener.getsockname())
        sock, _ = listener.accept()
    sock.setblocking(False)
    connection = ReaderConnection(sock, DirectRoutes(settings, lambda *_: None), settings, Late(), bool)
    async with client, trio.open_nursery() as nursery:
        nursery.start_soon(connection.run)
        await client.send_all(b"GET /v1/feed HTTP/1.1\r\nHost: x\r\nProxy-Connection: close\r\n\r\n")
        answer = await client.receive_some()
        assert answer.startswith(b"HTTP/1.1 503") and b"connection: close" in answer.lower()
