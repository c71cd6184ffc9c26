"""The HTTP server: accepts connections, isolates their errors and shuts down gracefully.

Hypercorn's own `serve` ends when one connection raises, does not limit connections and cuts off requests at
shutdown. This server runs in the node's nursery, counts rejected and failed connections, and finishes running
requests before it stops.
"""

import errno
import logging
import os
import socket
import ssl
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

import msgspec
import trio
from hypercorn.config import Config
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import AppWrapper
from hypercorn.utils import wrap_app

from node.runtime.listeners import SPARE_FILES, allow_files, open_listeners
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.runtime.rate_limits import ConnectionLimiter, Proxies
from node.runtime.settings import Http
from node.server.certificate import Certificate, CertificateFiles
from node.server.connections import Connection, has_left
from node.server.early_answers import http1_answer, target_of
from node.server.guarded_stream import RECEIVE_BYTES
from node.server.overload import Load, Start, starting_when_idle
from node.server.relayed_requests import RelayedRequest
from node.server.waiting_room import WaitingRoom
from node.server.websockets import MESSAGE_BYTES_MAX, PING_S

REQUESTS_PER_CONNECTION_MAX = 100_000  # then clients reconnect, and a proxy can distribute them again
STREAMS_PER_CONNECTION_MAX = 100  # concurrent HTTP/2 requests
ACCEPTED_AT_ONCE_MAX = 64  # connections per turn of the event loop
OUT_OF_RESOURCES = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS)
ACCEPT_RETRY_DELAY_S = 0.1  # after an error for lack of file descriptors or memory
REJECTION_TIMEOUT_S = 1.0  # for sending 503 to a client beyond the limit

log = get_logger("http")

TakeSocket = Callable[[socket.socket], None]


class Statistics(msgspec.Struct, frozen=True):
    """Numbers of connections. Totals count from the start of the server."""

    connections: int  # open now
    accepted_total: int
    refused_total: int  # beyond connections_max or connections_per_address_max
    failed_total: int  # closed because of an unexpected exception
    cut_total: int  # closed because of a timeout


class Address(msgspec.Struct, frozen=True):
    """The address on which the server listens, with the actual port."""

    scheme: str
    host: str
    port: int

    @property
    def url(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}"


class OtherProcesses(Protocol):
    """Reader processes (`node.operations.readers`), to which a server gives some of its connections."""

    @property
    def connections(self) -> int: ...

    def has_room(self, own: int) -> bool: ...

    def give(self, sock: socket.socket, own: int, ended: Callable[[str], None]) -> bool: ...

    def use_certificate(self, pem: bytes) -> None: ...

    async def run(self, take_back: TakeSocket, answer_relayed: TakeSocket) -> None: ...

    async def leave(self) -> None: ...


class Server:
    """The public or the admin listener, with its connections."""

    def __init__(
        self,
        app: Any,
        settings: Http,
        others: OtherProcesses | None = None,
        certificate: Certificate | None = None,
    ) -> None:
        """`certificate` takes the place of the files in `settings`. Raises SettingsError for bad files."""
        self._app = app
        self._settings = settings
        self._wrapped, self._config, self._context = hypercorn_parts(app, settings)
        self._open: set[Connection] = set()
        self._others = others
        self._moving: set[Connection] = set()  # their clients were asked to connect again
        if certificate is None and settings.tls_cert:
            certificate = CertificateFiles("http", settings.tls_cert, settings.tls_key)
        self._certificate = certificate
        if certificate is not None and others is not None:
            certificate.on_change = others.use_certificate
            others.use_certificate(certificate.pem)
        self._is_serving = False
        most_each = settings.connections_per_address_max or settings.connections_max
        self._limiter = ConnectionLimiter(most_each, Proxies(settings.trusted_proxies))
        self._accepted = self._refused = self._failed = self._cut = 0
        self.load = Load()
        self._observe = getattr(app, "observe", lambda _route, _method, _status, _seconds: None)
        self._room = WaitingRoom(self.load, settings.cors_origins, self._observe)

    def statistics(self) -> Statistics:
        return Statistics(self._connections_open, self._accepted, self._refused, self._failed, self._cut)

    @property
    def _tls(self) -> ssl.SSLContext | None:
        return self._certificate.context if self._certificate else None

    @property
    def _connections_open(self) -> int:
        return len(self._open) + (self._others.connections if self._others is not None else 0)

    async def run(
        self,
        *,
        host: str,
        port: int,
        shutdown: trio.Event,
        task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Serve until `shutdown` is set, then finish running requests.

        New connections are accepted for another ready_delay_s, until load balancers have noticed that /readyz
        returns 503. Then running requests have graceful_s to end.

        Raises CannotListen.
        """
        settings = self._settings
        allow_files(settings.connections_max + settings.event_streams_max + SPARE_FILES)
        listeners = await open_listeners(host, port)
        bound = listeners[0].socket.getsockname()
        address = Address("https" if self._tls else "http", bound[0], bound[1])
        with starting_when_idle(self.load):
            async with trio.open_nursery() as processes:
                if self._others is not None:
                    processes.start_soon(self._others.run, self.take_back, self.answer_relayed)
                async with trio.open_nursery() as self._connections:
                    self._is_serving = True
                    try:
                        await self._serve(listeners, shutdown, lambda: task_status.started(address))
                    finally:
                        self._is_serving = False
                processes.cancel_scope.cancel()

    async def _serve(self, listeners: list[Any], shutdown: trio.Event, started: Callable[[], None]) -> None:
        async with trio.open_nursery() as accepting:
            accepting.start_soon(self._room.run)
            if self._certificate is not None:
                accepting.start_soon(self._certificate.watch)
            for listener in listeners:
                accepting.start_soon(self._accept, listener, self._connections)
            started()
            await shutdown.wait()
            await trio.sleep(self._settings.ready_delay_s)
            accepting.cancel_scope.cancel()
        await self._context.terminated.set()
        for connection in list(self._open):
            connection.end_if_idle()
        self._connections.cancel_scope.deadline = trio.current_time() + self._settings.graceful_s
        if self._others is not None:
            await self._others.leave()

    async def _accept(self, listener: Any, connections: trio.Nursery) -> None:
        """Accept connections until cancelled, then close the listener."""
        async with listener:
            with socket.socket(fileno=os.dup(listener.socket.fileno())) as waiting:
                waiting.setblocking(False)
                while True:
                    await trio.lowlevel.wait_readable(waiting)
                    for sock in await _accepted(waiting):
                        if self._give(sock, is_new=True):
                            continue
                        is_full = self._connections_open + self._room.new >= self._settings.connections_max
                        if self._tls is None and self._room.is_needed() and not is_full:
                            self._room.enter_new(sock.fileno(), partial(self._leave_room, sock, connections))
                        else:
                            connections.start_soon(self._guard, stream_of(sock, self._tls))

    # --- other processes -------------------------------------------------------------------------------
    def _give(self, sock: socket.socket, *, is_new: bool) -> bool:
        """Let another process serve a connection, if one has fewer. Takes over the socket if it returns
        True."""
        if self._others is None or not self._others.has_room(len(self._open)):
            return False
        try:
            peer = sock.getpeername()[0]
        except OSError:
            return False
        is_full = is_new and self._connections_open >= self._settings.connections_max
        if is_full or not self._limiter.enter(peer):
            return False

        def ended(reason: str) -> None:
            self._limiter.leave(peer)
            self._cut += bool(reason)

        if not self._others.give(sock, len(self._open), ended):
            self._limiter.leave(peer)
            return False
        self._accepted += is_new
        return True

    def _give_copy(self, descriptor: int) -> bool:
        """Like `_give`, for a connection that its own task closes here."""
        if self._others is None or not self._others.has_room(len(self._open)):
            return False  # usually, so a copy is made only if it is needed
        try:
            copy = socket.socket(fileno=os.dup(descriptor))
        except OSError:  # no free descriptor
            return False
        if self._give(copy, is_new=False):
            return True
        copy.close()
        return False

    def _should_move(self, connection: Connection) -> bool:
        """Return whether the client of a connection with TLS should connect again, because another process
        would then serve it. That process may have started after all clients had connected."""
        # Each one that moves will be one less here, and one more there.
        if self._others is not None and self._others.has_room(len(self._open) - 2 * len(self._moving) - 1):
            self._moving.add(connection)
        return connection in self._moving

    def answer_relayed(self, sock: socket.socket) -> None:
        """Answer a request of a connection that stays in another process."""
        if self._is_serving:
            self._connections.start_soon(self._guard_relayed, sock)
        else:
            sock.close()

    async def _guard_relayed(self, sock: socket.socket) -> None:
        request = RelayedRequest(sock, self.load)
        try:
            await request.answer(self._app, lambda method: self._observe("none", method, 503, 0.0))
        except Exception as error:
            self._failed += 1
            log.warning("a relayed request failed", exc_info=error)

    def take_back(self, sock: socket.socket) -> None:
        """Continue with a connection that another process cannot serve, usually with a request that has
        arrived. That is answered even if the server has begun to stop. With TLS, the handshake must not have
        begun."""
        first = b""
        try:
            peer = sock.getpeername()[0]
            first = b"" if self._tls else sock.recv(RECEIVE_BYTES)
            has_ended = not first and not self._tls
        except BlockingIOError:
            has_ended = False
        except OSError:
            has_ended = True
        # The connection has just left the limiter, so it gets its place back.
        if has_ended or not self._is_serving or not self._limiter.enter(peer):
            sock.close()
            return
        self._connections.start_soon(partial(self._guard, stream_of(sock, self._tls), first, peer=peer))

    # --- connections -----------------------------------------------------------------------------------
    def _leave_room(self, sock: socket.socket, connections: trio.Nursery, data: bytes | None) -> None:
        """Serve a new connection in its turn. `data` is what `Leave` describes (waiting_room.py)."""
        if data == b"":
            sock.close()
        elif not data or self.load.rejects(target_of(data)):
            connections.start_soon(self._guard, stream_of(sock), data or b"")
        else:

            def start() -> bool:
                if has_left(sock):
                    sock.close()
                    return False
                connections.start_soon(self._guard, stream_of(sock), data, start)
                return True

            self.load.add(start, target_of(data))

    def _end_turn(self, turn: Start | None) -> None:
        """Give up the turn of a request that no connection will run."""
        if turn is not None:
            self.load.end(turn, trio.current_time())

    async def _guard(
        self, stream: Any, first: bytes = b"", turn: Start | None = None, *, peer: str = ""
    ) -> None:
        """Run one connection. Its errors are counted and logged, and end no other connection.

        `first` are bytes that were already read, and `turn` is the turn of their request. `peer` is the
        address of a connection from another process, which already has its place in the limiter.
        """
        is_new = not peer
        try:
            peer = peer or _peer_of(stream)
        except OSError:  # the client left before the connection was accepted
            self._end_turn(turn)
            await trio.aclose_forcefully(stream)
            return
        is_full = self._connections_open >= self._settings.connections_max
        if is_new and (is_full or not self._limiter.enter(peer)):
            self._refused += 1
            self._end_turn(turn)
            await _reject(stream)
            return
        self._accepted += is_new
        connection = Connection(
            self._app,
            self._wrapped,
            self._config,
            self._context,
            self._settings,
            stream,
            self._room,
            first,
            turn,
            self._give_copy if self._others is not None else None,
            self._should_move if self._others is not None and self._tls is not None else None,
        )
        self._open.add(connection)
        try:
            await connection.run()
        except Exception as error:
            self._failed += 1
            log.warning("a connection failed and was closed", exc_info=error)
        except BaseExceptionGroup as group:
            cancelled, rest = group.split(trio.Cancelled)
            if rest is not None:
                self._failed += 1
                log.warning("a connection failed and was closed", exc_info=rest)
            if cancelled is not None:
                raise cancelled from None
        finally:
            self._limiter.leave(peer)
            self._open.discard(connection)
            self._moving.discard(connection)
            if connection.reason:
                self._cut += 1
                log.debug("a connection was cut", reason=connection.reason)


async def serve(
    app: Any,
    *,
    host: str,
    port: int,
    settings: Http,
    shutdown: trio.Event,
    task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve the ASGI `app` until `shutdown` is set. `task_status` reports the address; port 0 selects a free
    port."""
    await Server(app, settings).run(host=host, port=port, shutdown=shutdown, task_status=task_status)


def hypercorn_parts(app: Any, settings: Http) -> tuple[AppWrapper, Config, WorkerContext]:
    """Return what the connections of one process share for HTTP/2 and WebSockets."""
    return wrap_app(app, 0, "asgi"), _hypercorn_config(settings), WorkerContext(None)


def _hypercorn_config(settings: Http) -> Config:
    config = Config()
    config.h11_max_incomplete_size = settings.header_bytes_max
    config.h2_max_header_list_size = settings.header_bytes_max
    config.h2_max_concurrent_streams = STREAMS_PER_CONNECTION_MAX
    config.keep_alive_max_requests = REQUESTS_PER_CONNECTION_MAX
    config.websocket_max_message_size = MESSAGE_BYTES_MAX
    config.websocket_ping_interval = PING_S
    config.include_server_header = False
    config.errorlog = logging.getLogger("heliograph.http")
    return config


def stream_of(sock: socket.socket, tls: ssl.SSLContext | None = None) -> Any:
    stream = trio.SocketStream(trio.socket.from_stdlib_socket(sock))
    return stream if tls is None else trio.SSLStream(stream, tls, server_side=True, https_compatible=True)


async def _accepted(waiting: socket.socket) -> list[socket.socket]:
    """Accept several waiting connections. One per turn of a busy event loop would be too slow."""
    accepted: list[socket.socket] = []
    while len(accepted) < ACCEPTED_AT_ONCE_MAX:
        try:
            sock = waiting.accept()[0]
            sock.setblocking(False)
            accepted.append(sock)
        except BlockingIOError:
            break
        except OSError as error:
            if error.errno in OUT_OF_RESOURCES:
                log.warning("connections cannot be accepted", reason=str(error))
                await trio.sleep(ACCEPT_RETRY_DELAY_S)
            break  # or the client has left
    return accepted


def _peer_of(stream: Any) -> str:
    """Return the address of the client. Raises OSError if it has disconnected."""
    below = stream.transport_stream if isinstance(stream, trio.SSLStream) else stream
    peer: str = below.socket.getpeername()[0]
    return peer


async def _reject(stream: Any) -> None:
    """Close a connection beyond the limit, after a 503 response unless that needs a TLS handshake."""
    with trio.CancelScope(shield=True, deadline=trio.current_time() + REJECTION_TIMEOUT_S):
        try:
            if isinstance(stream, trio.SocketStream):
                problem = Problem("unavailable", "too many connections", {"Retry-After": "5"})
                await stream.send_all(http1_answer(problem, b"", (), closes=True))
                await stream.send_eof()
                await stream.receive_some(1)
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            log.debug("a rejected client had already left")
        finally:
            await trio.aclose_forcefully(stream)
