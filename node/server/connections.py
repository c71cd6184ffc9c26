"""One connection of a client: finds out which protocol it speaks, and ends it in order.

No client can hurt the others: everything it can delay has a deadline, and an exception ends only its own
connection.
"""

import socket
from collections.abc import Awaitable, Callable
from functools import partial
from math import inf
from typing import Final, Protocol

import trio

from node.server.asgi import Ends
from node.server.client_socket import ClientSocket, has_left
from node.server.early_answers import is_read, target_of
from node.server.guarded_stream import NO_REQUEST, GuardedStream
from node.server.http1 import Http1
from node.server.http2.connection import Http2Connection
from node.server.http2.progress import PERIODS_MAX
from node.server.outlets import Outlet, SocketOutlet
from node.server.overload import STARTED, Start
from node.server.serving import Serving

REJECTED_PAUSE_S: Final = 0.1  # before the next request of a rejected client is read
# HTTP/1.1 can announce the end only in a response, so at shutdown a request on its way gets this long.
LAST_REQUEST_S: Final = 0.5
BODY_RECEIVE_BYTES: Final = 1024 * 1024  # large reads make uploads cheap


def ends_of(sock: socket.socket, scheme: str) -> Ends:
    """Raises OSError if the client has left."""
    return Ends(scheme, sock.getpeername()[:2], sock.getsockname()[:2])


class OtherSession(Protocol):
    def stop(self) -> None: ...


class Connection:
    """States: handshake (handshake_s) → idle (idle_s) → head (header_s, from the first byte of a request) →
    response (bodies and sends have their own deadlines) → idle … → lingering → closed."""

    def __init__(
        self,
        serving: Serving,
        sock: ClientSocket,
        first: bytes = b"",
        turn: Start | None = None,
        *,
        ends: Ends | None = None,
        give: Callable[[int], bool] | None = None,
        should_move: Callable[[], bool] = lambda: False,
    ) -> None:
        """Takes over the socket. `first` are bytes that were received before, and `turn` is the turn of their
        request. `ends` are those of a client whose request another process relays. `give` lets another
        process continue with a descriptor, or returns False. That is impossible with TLS, so between requests
        `should_move` says whether to ask the client to connect again."""
        self._serving = serving
        self._socket = sock
        self._ends = ends
        self._give = give if sock.tls is None else None
        self._should_move = should_move
        self._is_given = self._is_held = False
        self._http1: Http1 | None = None
        self._other: OtherSession | None = None
        self._settings = serving.settings
        self._room = serving.room
        self._load = serving.load
        self._turn = turn  # of the current request of HTTP/1.1
        stall_s = serving.settings.send_stall_s * (PERIODS_MAX if ends is not None and ends.is_paced else 1)
        self._stream = GuardedStream(sock, stall_s, first)
        self.send, self.send_file = self._stream.send, self._stream.send_file
        self._is_idle = True  # between two requests of HTTP/1.1
        self._is_closing = False

    @property
    def reason(self) -> str:
        """Why the server ended the connection, if the client did not want it."""
        return self._stream.reason

    async def run(self) -> None:
        """Serve until either side ends it. Raises whatever the protocols raise; the server handles that."""
        try:
            with self._stream.scope:
                if await self._serve():
                    self._end_turn()
                    await self._stream.linger()
        except OSError as error:
            self._stream.reason = self._stream.reason or str(error)
        finally:
            self._end_turn()
            self._http1 = self._other = None  # they refer to this object, and would wait for the collector
            if not self._is_held:
                self._socket.close()

    def stop(self) -> None:
        """For shutdown: end an idle connection soon, and a busy one after its responses."""
        if self._other is not None:
            self._other.stop()
        elif self._is_idle and not self._stream.first:
            self._stream.set_deadline(trio.current_time() + LAST_REQUEST_S)

    async def _serve(self) -> bool:
        """Return whether the connection is to be closed in order."""
        stream, tls = self._stream, self._socket.tls
        ends = self._ends or ends_of(self._socket.socket, "http" if tls is None else "https")
        if tls is not None and not await stream.handshake(self._settings.handshake_s):
            return False
        if tls is None or tls.session.selected_alpn_protocol() != "h2":
            self._http1 = Http1(self, self._serving, ends, self._is_last)
            other = await self._http1.serve()
            self._http1 = None
            self._end_turn()  # the connection may stay for hours
            if other is None:
                return not (self._is_given or self._is_held)
            if not other.is_http2:
                from node.server.hypercorn_session import HypercornSession  # few nodes ever need it

                session = self._other = HypercornSession(stream, self._serving.app, ends, self._settings)
                await session.serve(other.data)
                return True
            stream.first = other.data
            del other
        http2 = self._other = Http2Connection(self._serving, self._socket, ends, self._should_move)
        await http2.run(stream.take_first())
        stream.reason = http2.reason
        return http2.is_drained

    def _is_last(self) -> bool:
        """Return whether the current response of HTTP/1.1 must end the connection."""
        return self._serving.is_stopping or self._should_move()

    # --- for HTTP/1.1 ----------------------------------------------------------------------------------
    async def receive_request(self) -> bytes:
        """Return the first bytes of a request; b"" if there are none in time."""
        if not self._stream.first:
            self._end_turn()
            if self._gives_away():
                return b""
        while not self._is_closing:
            self._is_idle = True
            data = await self._receive_beginning()
            self._is_idle = False
            if not data and self._stream.reason == NO_REQUEST:
                data = self._socket.read() or b""  # a busy event loop sees the deadline before the request
                if data or self._serving.is_stopping:
                    self._stream.reason = ""
            if not data or self._is_closing:
                break
            if self._turn is None and self._load.starts_at_once():
                self._turn = STARTED
            if self._turn is not None or await self._take_turn(data):
                return data
        return b""

    def _gives_away(self) -> bool:
        """Let another process continue, if the last request was one that it could have answered too. If not,
        the next one would probably come back."""
        if self._give is None or self._http1 is None or not self._http1.has_read:
            return False
        self._is_given = not self._is_closing and self._give(self._socket.descriptor)
        return self._is_given

    def _receive_beginning(self) -> Awaitable[bytes]:
        """Wait for the next request: during overload with all other connections, otherwise by itself."""
        if self._serving.is_stopping:
            return self._stream.receive(trio.current_time() + LAST_REQUEST_S)
        deadline = trio.current_time() + self._settings.idle_s
        if self._room.is_needed():
            return self._stream.receive_with(partial(self._room.receive, self._socket, self._queue), deadline)
        return self._stream.receive(deadline)

    def _queue(self, data: bytes, started: trio.Event) -> None:
        """Let a request from the waiting room wait for its turn, while this connection's task sleeps."""
        target = target_of(data)
        if self._load.rejects(target, is_read(data)):  # only a part has arrived; `_take_turn` rejects it
            started.set()
            return
        self._is_idle = False
        self._stream.set_deadline(inf)  # now the client waits for the node
        has_waited = False

        def start() -> bool:
            started.set()
            if has_waited and has_left(self._socket.descriptor):
                self._turn, self._is_closing = None, True
                return False
            return True

        self._turn = start
        self._load.add(start, target, is_read(data))
        has_waited = True

    async def _take_turn(self, data: bytes) -> bool:
        """Wait for the turn of the request that begins with `data`. Returns False if it was rejected or its
        client has left.

        The request is not parsed before, because that costs more than a rejection.
        """
        target = target_of(data)
        if self._load.rejects(target, is_read(data)):
            response, self._is_closing = self._room.reject(data, closes=self._serving.is_stopping)
            await self._stream.send(response)
            if not self._is_closing:
                await trio.sleep(REJECTED_PAUSE_S)
            return False
        turn = trio.Event()

        def start() -> bool:
            turn.set()
            return True

        self._turn = start
        self._load.add(start, target, is_read(data))
        if not turn.is_set():
            await turn.wait()
            if has_left(self._socket.descriptor):
                self._load.abandoned += 1
                self._is_closing = True
        return not self._is_closing

    def _end_turn(self) -> None:
        if self._turn is not None:
            self._load.end(self._turn, trio.current_time())
            self._turn = None

    async def receive_head(self, deadline: float) -> bytes:
        """Return more bytes of a request's head; b"" if there are none in time."""
        return await self._stream.receive(deadline)

    async def receive_body(self) -> bytes:
        """Return bytes that arrive during a request; b"" if the client has closed its side."""
        return await self._stream.receive(inf, BODY_RECEIVE_BYTES)

    def end_turn(self) -> None:
        """Let other requests run: this response will take hours."""
        self._end_turn()

    def hold(self) -> Outlet:
        """Return the socket, which stays open when this connection's task ends."""
        outlet = SocketOutlet(self._socket, self._serving.watch)
        self._is_held = True
        return outlet
