"""The connections with TLS of a reader process.

Their keys cannot move to another process, so the reader serves them until they end, with the same code as the
main process: handshake, HTTP/1.1, HTTP/2 and all their deadlines. It answers the reads that it can, and
relays other requests to the main process (`relay.py`).
"""

import socket
from collections.abc import AsyncIterable, Callable
from contextlib import suppress
from typing import Any, Final

import trio

from node.http.conditions import SAFE
from node.http.problem_mapping import after_write
from node.http.request import Response
from node.http.routes import Route
from node.operations.readers.channel import Channel
from node.operations.readers.messages import Relayed
from node.operations.readers.relay import NoResponse, Relay, RelayedEvents
from node.runtime.node import ForMainProcess
from node.runtime.problems import Problem
from node.runtime.settings import Http
from node.server.asgi import Ends
from node.server.certificate import Certificate
from node.server.client_socket import ClientSocket
from node.server.connections import Connection
from node.server.direct_routes import DirectRoutes, Found
from node.server.early_answers import parts_of
from node.server.endpoints import Endpoint, Observe
from node.server.http1_parser import RequestHead
from node.server.outlets import HeldBody
from node.server.overload import overloaded
from node.server.response_rules import cors_headers
from node.server.serving import Serving


async def _no_handler(_request: Any) -> Response:
    raise ForMainProcess


OF_MAIN_PROCESS: Final = Endpoint(Route("GET", "", "All that a reader relays", "", ""), _no_handler)


class ReadsOrRelay(DirectRoutes):
    """Finds an endpoint for every request, so that a reader needs no web framework."""

    events: RelayedEvents

    def __init__(self, settings: Http, reads: DirectRoutes, channel: Channel[Any], observe: Observe) -> None:
        super().__init__(settings, observe)
        self._reads = reads
        self._channel = channel

    def find(self, head: RequestHead) -> Found:
        return self._reads.find(head) or Found(OF_MAIN_PROCESS, "", b"", {}, 0.0)

    async def respond(
        self,
        matched: Found,
        head: RequestHead,
        ends: Ends,
        body: AsyncIterable[bytes] | None = None,
        end_turn: Callable[[], None] = lambda: None,
    ) -> Response:
        if matched.endpoint is not OF_MAIN_PROCESS:
            try:
                return await self._reads.respond(matched, head, ends)
            except ForMainProcess:
                matched.endpoint = OF_MAIN_PROCESS
        end_turn()  # it waits for its turn in the main process
        relay = self._open(head, ends)
        if relay is None:
            self.count_rejection()
            return _answer(overloaded(), head, self._http)
        response = None
        try:
            response = await relay.response(body, self.events)
        except NoResponse:
            problem = Problem("unavailable", "the request was not answered")
            return _answer(
                problem if head.method.decode() in SAFE else after_write(problem), head, self._http
            )
        except Problem as too_slow:
            return _answer(too_slow, head, self._http)
        finally:
            if response is None or not isinstance(response.body, (Relay, HeldBody)):
                relay.close()
        return response

    def _open(self, head: RequestHead, ends: Ends) -> Relay | None:
        """Give the main process a socket with the request; None if it does not keep up."""
        if self._channel.is_full:
            return None
        with suppress(OSError):  # no free descriptor
            ours, theirs = socket.socketpair()
            relay = Relay(ours, head)
            self._channel.send(Relayed(ends), theirs.detach())
            return relay
        return None

    def end(self, matched: Found, status: int) -> None:
        if matched.endpoint is not OF_MAIN_PROCESS:  # that process counts the others
            super().end(matched, status)


def _answer(problem: Problem, head: RequestHead, settings: Http) -> Response:
    status, lines, body = parts_of(problem)
    headers = [(name.decode(), value.decode()) for name, value in lines]
    origin = dict(head.headers).get(b"origin", b"").decode("latin-1")
    headers += cors_headers(origin or None, settings.cors_origins).items()
    return Response(status, b"" if head.method == b"HEAD" else body, headers)


class TlsConnections:
    def __init__(
        self, settings: Http, pem: bytes, reads: DirectRoutes, channel: Channel[Any], observe: Observe
    ) -> None:
        """`pem`: the certificate chain and its key."""
        self.observe = observe
        self.direct = ReadsOrRelay(settings, reads, channel, observe)
        self.certificate = Certificate()
        self.certificate.replace(pem)
        self._serving = Serving(self, settings)
        self._open: set[Connection] = set()
        self._is_running = trio.Event()
        self._is_leaving = False

    async def __call__(self, _scope: Any, _receive: Any, _send: Any) -> None:
        raise AssertionError("`direct` takes every request")

    async def run(self) -> None:
        """Run until cancelled."""
        async with self._serving.running():
            self.direct.events = RelayedEvents(self._serving.watch)
            self._is_running.set()
            await self._serving.room.run()

    async def serve(self, sock: socket.socket) -> str:
        """Serve a new connection until it ends. Returns why the server ended it, if it did."""
        await self._is_running.wait()
        client = ClientSocket(sock, self.certificate.context)
        connection = Connection(self._serving, client, should_move=lambda: self._is_leaving)
        self._open.add(connection)
        try:
            await connection.run()
        finally:
            self._open.discard(connection)
        return connection.reason

    async def leave(self, is_stopping: bool) -> None:
        """Ask clients to connect again when they send their next requests, and end event streams. If the node
        `is_stopping`, idle connections end too."""
        await self._is_running.wait()
        self._is_leaving = True
        self.direct.events.end_all()
        if is_stopping:
            self._serving.is_stopping = True
            for connection in list(self._open):
                connection.stop()
