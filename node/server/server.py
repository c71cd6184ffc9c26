"""The HTTP server: accepts connections, isolates their errors and shuts down gracefully.

Hypercorn's own `serve` ends when one connection raises, does not limit connections and cuts off requests at
shutdown. This server runs in the node's nursery, counts rejected and failed connections, and finishes running
requests before it stops.
"""

import errno
import os
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Protocol

import msgspec
import trio

from node.runtime.listeners import SPARE_FILES, allow_files, open_listeners
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.runtime.rate_limits import ConnectionLimiter
from node.runtime.settings import Http
from node.server.asgi import Ends
from node.server.certificate import Certificate, CertificateFiles
from node.server.client_socket import ClientSocket, has_left
from node.server.connections import Connection
from node.server.early_answers import http1_answer, is_read, target_of
from node.server.overload import Load, Start
from node.server.serving import Serving

ACCEPTED_AT_ONCE_MAX = 64  # connections per turn of the event loop
HANDSHAKES_WHILE_BUSY_MAX = 1  # per turn, while requests wait: each takes as long as several requests
OUT_OF_RESOURCES = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS)
ACCEPT_RETRY_DELAY_S = 0.1  # after an error for lack of file descriptors or memory
REJECTION_TIMEOUT_S = 1.0  # for sending 503 to a client beyond the limit
METHOD_TIMEOUT_S = 0.25  # for the request of that client, because HEAD must get no body

log = get_logger("http")

TakeSocket = Callable[[socket.socket], None]
TakeRelayed = Callable[[socket.socket, Ends], None]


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

    async def run(self, take_back: TakeSocket, answer_relayed: TakeRelayed) -> None: ...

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
        self._serving = Serving(app, settings)
        self._settings = settings
        self._open: set[Connection] = set()
        self._others = others
        self._starting: set[ClientSocket] = set()  # accepted, but their tasks have not run yet
        if certificate is None and settings.tls_cert:
            certificate = CertificateFiles("http", settings.tls_cert, settings.tls_key)
        self._certificate = certificate
        if certificate is not None and others is not None:
            certificate.on_change = others.use_certificate
            others.use_certificate(certificate.pem)
        self._is_serving = False
        most_each = (
            settings.connections_per_address_max or settings.connections_max + settings.event_streams_max
        )
        self._limiter = ConnectionLimiter(most_each, self._serving.proxies)
        self._accepted = self._refused = self._cut = 0
        self._errors = self._serving.errors

    @property
    def load(self) -> Load:
        return self._serving.load

    def statistics(self) -> Statistics:
        failed = self._errors.count
        return Statistics(self._connections_open, self._accepted, self._refused, failed, self._cut)

    @property
    def _tls(self) -> ssl.SSLContext | None:
        return self._certificate.context if self._certificate else None

    @property
    def _connections_open(self) -> int:
        return len(self._open) + (self._others.connections if self._others is not None else 0)

    def _is_full(self, more: int = 0) -> bool:
        """Connections with an event stream count against `event_streams_max` instead."""
        return self._connections_open + more - self._serving.http2_listeners >= self._settings.connections_max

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
        async with self._serving.running(), trio.open_nursery() as processes:
            processes.start_soon(self._serving.room.run)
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
            if self._certificate is not None:
                accepting.start_soon(self._certificate.watch)
            for listener in listeners:
                accepting.start_soon(self._accept, listener, self._connections)
            started()
            await shutdown.wait()
            await trio.sleep(self._settings.ready_delay_s)
            self._serving.is_stopping = True
            accepting.cancel_scope.cancel()
        self._serving.room.release_new()
        for connection in list(self._open):
            connection.stop()
        self._connections.cancel_scope.deadline = trio.current_time() + self._settings.graceful_s
        if self._others is not None:
            await self._others.leave()

    async def _accept(self, listener: Any, connections: trio.Nursery) -> None:
        """Accept connections until cancelled, then close the listener."""
        async with listener:
            with socket.socket(fileno=os.dup(listener.socket.fileno())) as waiting:
                waiting.setblocking(False)
                try:
                    while True:
                        await trio.lowlevel.wait_readable(waiting)
                        for sock in await _accepted(waiting, self._tls is not None, self.load.is_busy):
                            self._admit(sock, connections)
                finally:
                    if self._serving.is_stopping:  # closing would reset those that the kernel has accepted
                        with suppress(OSError):  # no connection is left, or no descriptor
                            for _ in range(self._settings.connections_max):
                                self._admit(waiting.accept()[0], connections)

    def _admit(self, sock: socket.socket, connections: trio.Nursery) -> None:
        with self._errors.contained(sock.close):
            if self._give(sock, is_new=True):
                return
            client, room = ClientSocket(sock, self._tls), self._serving.room
            if self._tls is None and room.is_needed() and not self._is_full(room.new):
                room.enter_new(client, partial(self._leave_room, client, connections))
            else:
                self._starting.add(client)
                connections.start_soon(self._guard, client)

    # --- other processes -------------------------------------------------------------------------------
    def _give(self, sock: socket.socket, *, is_new: bool) -> bool:
        """Let another process serve a connection, if one has fewer. Takes over the socket if it returns
        True."""
        own = len(self._open) + len(self._starting)
        if self._others is None or not self._others.has_room(own):
            return False
        try:
            peer = sock.getpeername()[0]
        except OSError:
            return False
        if (is_new and self._is_full()) or not self._limiter.enter(peer):
            return False

        def ended(reason: str) -> None:
            self._limiter.leave(peer)
            self._cut += bool(reason)

        if not self._others.give(sock, own, ended):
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

    def answer_relayed(self, sock: socket.socket, ends: Ends) -> None:
        """Answer a request of a connection that stays in another process, which also bounds their number."""
        with self._errors.contained(sock.close):
            client = ClientSocket(sock)
            if self._is_serving and (first := client.read()):
                self._connections.start_soon(
                    self._run_relayed, Connection(self._serving, client, first, ends=ends)
                )
            else:
                client.close()

    def take_back(self, sock: socket.socket) -> None:
        """Continue with a connection that another process cannot serve, usually with a request that has
        arrived. That is answered even if the server has begun to stop. With TLS, the handshake must not have
        begun."""
        with self._errors.contained(sock.close):
            client = ClientSocket(sock, self._tls)
            peer, first = _peer_of(sock), None if self._tls else client.read()
            # The connection has just left the limiter, so it gets its place back.
            if not peer or first == b"" or not self._is_serving or not self._limiter.enter(peer):
                client.close()
                return
            self._connections.start_soon(partial(self._guard, client, first or b"", peer=peer))

    # --- connections -----------------------------------------------------------------------------------
    def _leave_room(self, client: ClientSocket, connections: trio.Nursery, data: bytes | None) -> None:
        """Serve a new connection in its turn. `data` is what `Leave` describes (waiting_room.py)."""
        if data == b"":
            client.close()
        elif not data or self.load.rejects(target_of(data), is_read(data)):
            connections.start_soon(self._guard, client, data or b"")
        else:

            def start() -> bool:
                if has_left(client.descriptor):
                    client.close()
                    return False
                connections.start_soon(self._guard, client, data, start)
                return True

            self.load.add(start, target_of(data), is_read(data))

    def _end_turn(self, turn: Start | None) -> None:
        """Give up the turn of a request that no connection will run."""
        if turn is not None:
            self.load.end(turn, trio.current_time())

    async def _guard(
        self, client: ClientSocket, first: bytes = b"", turn: Start | None = None, *, peer: str = ""
    ) -> None:
        """Run one connection, within the limits.

        `first` are bytes that were already read, and `turn` is the turn of their request. `peer` is the
        address of a connection from another process, which already has its place in the limiter.
        """
        self._starting.discard(client)
        connection = None
        with self._errors.contained():
            try:
                is_new, address = not peer, peer or _peer_of(client.socket)
                if not address:  # the client left before the connection was accepted
                    return
                if is_new and (self._is_full() or not self._limiter.enter(address)):
                    self._refused += 1
                    self._end_turn(turn)
                    turn = None
                    await _reject(client, first)
                    return
                peer = address
                self._accepted += is_new
                give = self._give_copy if self._others is not None else None
                connection = Connection(self._serving, client, first, turn, give=give)
                self._open.add(connection)
                await connection.run()
            finally:
                if peer:
                    self._limiter.leave(peer)
                if connection is not None:
                    self._forget(connection)
                else:  # a connection would have owned both
                    self._end_turn(turn)
                    client.close()

    def _forget(self, connection: Connection) -> None:
        self._open.remove(connection)
        if connection.reason:
            self._cut += 1
            log.debug("a connection was cut", reason=connection.reason)

    async def _run_relayed(self, connection: Connection) -> None:
        with self._errors.contained():
            await connection.run()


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


async def _accepted(waiting: socket.socket, has_tls: bool, is_busy: bool) -> list[socket.socket]:
    """Accept several waiting connections. One per turn of a busy event loop would be too slow, unless each
    needs a handshake."""
    accepted: list[socket.socket] = []
    for _ in range(ACCEPTED_AT_ONCE_MAX):
        try:
            sock = waiting.accept()[0]
            if has_tls and has_left(sock.fileno()):
                sock.close()
                continue
            sock.setblocking(False)
            accepted.append(sock)
            if has_tls and is_busy and len(accepted) >= HANDSHAKES_WHILE_BUSY_MAX:
                break
        except BlockingIOError:
            break
        except OSError as error:
            if error.errno in OUT_OF_RESOURCES:
                log.warning("connections cannot be accepted", reason=str(error))
                await trio.sleep(ACCEPT_RETRY_DELAY_S)
            break  # or the client has left
    return accepted


def _peer_of(sock: socket.socket) -> str:
    """Return the address of the client; empty if it has disconnected."""
    try:
        return str(sock.getpeername()[0])
    except OSError:
        return ""


async def _reject(client: ClientSocket, first: bytes | None) -> None:
    """Close a connection beyond the limit, after a 503 response unless that needs a TLS handshake."""
    try:
        if client.tls is None:
            problem = Problem("unavailable", "too many connections", {"Retry-After": "5"})
            with trio.move_on_after(REJECTION_TIMEOUT_S), suppress(OSError):  # the client has left
                with trio.move_on_after(METHOD_TIMEOUT_S):
                    while not first and (first := client.read()) is None:
                        await trio.lowlevel.wait_readable(client.descriptor)
                is_head = first is not None and first.startswith(b"HEAD ")
                client.write(http1_answer(problem, b"", (), closes=True, is_head=is_head))
                client.send_eof()
                await trio.lowlevel.wait_readable(client.descriptor)
                client.read()
    finally:
        client.close()
