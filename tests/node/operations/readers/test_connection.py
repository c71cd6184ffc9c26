"""One connection of a reader process must not keep the others waiting, or stay in memory after its end."""

import socket

import trio

from node.http.request import Response
from node.http.routes import Route
from node.operations.readers.connection import LoopTimes, ReaderConnection
from node.server.direct_routes import DirectRoutes
from node.server.endpoints import Endpoint
from tests.cycles import no_cycles
from tests.node.server.servers import make_settings

ANSWERS = 100


async def test_clients_that_always_have_a_next_request_take_turns():
    listener = (await trio.open_tcp_listeners(0, host="127.0.0.1"))[0]
    clients = [await trio.open_tcp_stream(*listener.socket.getsockname()) for _ in range(2)]
    order = []

    def ask(number):
        clients[number].socket._sock.send(b"GET /turns/%d HTTP/1.1\r\nHost: x\r\n\r\n" % number)

    async def answer(request):
        number = request.parameters["number"]
        order.append(number)
        ask(number)
        if len(order) == ANSWERS:
            nursery.cancel_scope.cancel()
        return Response(200, b"a turn")

    reads = DirectRoutes(make_settings(), lambda *_: None)
    reads.add(Endpoint(Route("GET", "/turns/<id:number>", "A turn", "turns", "turn"), answer))
    async with trio.open_nursery() as nursery:
        for number in range(2):
            served = (await listener.accept()).socket._sock
            ask(number)
            connection = ReaderConnection(served, reads, make_settings(), LoopTimes(), lambda _: None)
            nursery.start_soon(connection.run)
    assert abs(order.count(0) - order.count(1)) < ANSWERS // 4  # not exactly half: bytes may arrive late


async def test_an_ended_connection_needs_no_garbage_collector():
    settings = make_settings()
    reads = DirectRoutes(settings, lambda *_: None)
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as client,
        listener.accept()[0] as served,
    ):
        served.setblocking(False)
        client.sendall(b"GET /for-the-main-process HTTP/1.1\r\nHost: x\r\n\r\n")
        with no_cycles():
            assert await ReaderConnection(served, reads, settings, LoopTimes(), lambda _: None).run()
