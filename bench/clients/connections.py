"""The connections of the load clients, for HTTP/1.1 with and without TLS and for HTTP/2: one epoll loop in
which nothing else waits.

Like a browser, a connection is opened when it has a request, and opened again after the server has ended it
in order.
"""

import select
import socket
import ssl
import time
from collections import deque
from functools import cache
from typing import Final, Literal

from bench.clients.exchanges import NO_RESPONSE, Exchange, Http1
from bench.clients.http2_frames import Http2
from cluster.tls import Tls

Protocol = Literal["http", "https", "h2"]
NAMES: Final[dict[Protocol, str]] = {
    "http": "plain HTTP/1.1",
    "https": "HTTP/1.1 with TLS",
    "h2": "HTTP/2 with TLS",
}
BUFFER_BYTES: Final = 256 << 10
RESPONSE_TIMEOUT_S: Final = 30.0  # without any response, the benchmark fails


@cache
def tls_context(protocol: Protocol) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # it is our own, on loopback
    # Browsers use X25519, which `ssl` cannot select. This is nearly as cheap; a system's default may not be.
    context.set_ecdh_curve("prime256v1")
    context.set_alpn_protocols(["h2" if protocol == "h2" else "http/1.1"])
    return context


class Client:
    """Waits for all connections to one server. A context manager, which closes them."""

    def __init__(self, port: int, protocol: Protocol = "http") -> None:
        self.port, self.protocol = port, protocol
        self.side = Http2 if protocol == "h2" else Http1
        self.cipher = ""  # with the version of TLS, of the first handshake
        self.poll = select.epoll()
        self.open: dict[int, Connection] = {}  # by descriptor
        self._buffer = memoryview(bytearray(BUFFER_BYTES))

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        for connection in list(self.open.values()):
            connection.close()
        self.poll.close()

    def receive(self, timeout_s: float) -> list[tuple[Connection, Exchange]]:
        """Wait once for the sockets. Returns the exchanges that have ended, perhaps with NO_RESPONSE."""
        ended = []
        for descriptor, _ in self.poll.poll(timeout_s):
            connection = self.open[descriptor]
            for exchange in connection.proceed(self._buffer):
                exchange.has_ended = True
                ended.append((connection, exchange))
        return ended

    def responses(self) -> list[tuple[Connection, Exchange]]:
        """Wait until some exchanges have ended. Raises RuntimeError after RESPONSE_TIMEOUT_S."""
        deadline = time.monotonic() + RESPONSE_TIMEOUT_S
        while not (ended := self.receive(RESPONSE_TIMEOUT_S)):
            if time.monotonic() >= deadline:
                raise RuntimeError(f"no response within {RESPONSE_TIMEOUT_S:.0f} s")
        return ended

    def complete(self, *exchanges: Exchange) -> None:
        """Wait until these have ended. Raises RuntimeError unless all have succeeded."""
        for exchange in exchanges:
            while not exchange.has_ended:
                self.responses()
            if exchange.status // 100 != 2:
                raise RuntimeError(f"status {exchange.status} for {exchange.request.splitlines()[0]!r}")


class Connection:
    """Sends its requests as soon as the protocol has room for them."""

    __slots__ = ("_client", "_is_blocked", "_side", "_socket", "_tls", "_unsent", "_waiting")

    def __init__(self, client: Client) -> None:
        self._client = client
        self._socket: socket.socket | None = None
        self._waiting: deque[Exchange] = deque()

    def send(self, *exchanges: Exchange) -> None:
        self._waiting += exchanges
        self._advance()

    def cancel(self, exchange: Exchange) -> None:
        """Give up an exchange that has not ended. With HTTP/1.1, that closes the connection."""
        exchange.has_ended = True
        if exchange in self._waiting:
            self._waiting.remove(exchange)
        else:
            self._side.cancel(exchange)
            self._advance()

    def close(self) -> None:
        if self._socket is not None:
            del self._client.open[self._socket.fileno()]
            self._socket.close()  # which also removes it from epoll
            self._socket = None

    def proceed(self, buffer: memoryview) -> list[Exchange]:
        """Read and write what the socket allows. Returns the exchanges that have ended."""
        assert self._socket is not None
        side, ended = self._side, []
        try:
            data: bytes | memoryview = buffer[: self._socket.recv_into(buffer)]
            if not data:
                raise ConnectionResetError
            if self._tls is not None:
                data = self._tls.decrypt(data)
                if not self._client.cipher and self._tls.is_established:
                    self._client.cipher = "{1}, {0}".format(*self._tls.session.cipher())
            if data:
                ended = side.receive(data)
        except BlockingIOError:
            pass
        except ConnectionError:
            ended, side.running, side.is_ending = list(side.running.values()), {}, True
            for exchange in ended:
                exchange.status = NO_RESPONSE
        if side.refused:
            self._waiting.extendleft(reversed(side.refused))
            side.refused.clear()
        if self._waiting or side.output or side.is_ending or self._unsent:
            self._advance()
        return ended

    def _advance(self) -> None:
        if self._socket is not None and self._side.is_ending and not self._side.running:
            self.close()
        if self._socket is None:
            if not self._waiting:
                return
            self._open()
        side, tls = self._side, self._tls
        while self._waiting and side.has_room:
            side.start(self._waiting.popleft())
        if tls is not None and not tls.is_established:
            self._write(tls.encrypt(b""))
        else:
            data = b"".join(side.output)
            side.output.clear()
            self._write(data if tls is None else tls.encrypt(data))

    def _open(self) -> None:
        client = self._client
        self._socket = sock = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.connect_ex(("127.0.0.1", client.port))
        client.open[sock.fileno()] = self
        client.poll.register(sock, select.EPOLLIN)
        self._side = client.side()
        self._unsent: deque[bytes | memoryview] = deque()
        self._is_blocked = False
        self._tls = None
        if client.protocol != "http":
            self._tls = Tls(tls_context(client.protocol), server_side=False)
            self._tls.decrypt(b"")  # begins the handshake

    def _write(self, data: bytes) -> None:
        assert self._socket is not None
        unsent = self._unsent
        if data:
            unsent.append(data)
        try:
            while unsent:
                if (size := self._socket.send(unsent[0])) < len(unsent[0]):
                    unsent[0] = memoryview(unsent[0])[size:]
                    break
                unsent.popleft()
        except BlockingIOError:
            pass
        except ConnectionError:  # the next read finds the end
            unsent.clear()
        if self._is_blocked != bool(unsent):
            self._is_blocked = bool(unsent)
            self._client.poll.modify(self._socket, select.EPOLLIN | (select.EPOLLOUT if unsent else 0))


def fetch(port: int, request: bytes, protocol: Protocol = "http") -> bytes:
    """Return the body of the response to one request. Raises RuntimeError unless it succeeds."""
    exchange = Exchange(request, keeps_body=True)
    with Client(port, protocol) as client:
        Connection(client).send(exchange)
        client.complete(exchange)
    return bytes(exchange.body or b"")
