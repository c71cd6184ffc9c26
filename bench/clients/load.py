"""The load client: sends raw HTTP/1.1 over persistent connections, from its own process on another core.

It is a closed loop: each connection sends its next request when the previous response has arrived. This finds
the maximum rate. One epoll loop without an HTTP library takes about 20 µs per request, so the client is not
the bottleneck; `bench.cases.feed_http` measures its maximum rate against nginx. `bench.clients.open_load` has
the open loop.
"""

import re
import select
import socket
import ssl
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from typing import Final, Literal

import msgspec

from bench.clients.http2_frames import Exchanges
from bench.machine import CLIENT_CORE, pin
from bench.measure import percentile

BUFFER_BYTES: Final = 256 << 10
RESPONSE_TIMEOUT_S: Final = 30.0  # without any response, the benchmark fails

Protocol = Literal["http", "https", "h2"]  # HTTP/1.1, the same with TLS, and HTTP/2 with TLS

_LENGTH: Final = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)


class Load(msgspec.Struct, frozen=True):
    """The requests. Connection k starts with request k, and continues in steps of `connections`."""

    port: int
    requests: list[bytes]
    connections: int
    seconds: float
    warm_s: float = 0.5
    core: int = CLIENT_CORE
    protocol: Protocol = "http"


class LoadResult(msgspec.Struct, frozen=True):
    rate: float  # responses per second
    body_rate: float  # bytes of response bodies per second
    latencies_ms: list[float]  # 50th, 90th, 99th percentile
    statuses: dict[int, int]
    body_bytes: float  # average size of a body
    answers: int  # total number of responses, including those of the warm-up

    def require(self, status: int = 200) -> "LoadResult":
        """Return this result. Raises RuntimeError if any response had another status, because then the rate
        is meaningless."""
        if set(self.statuses) != {status}:
            raise RuntimeError(f"statuses {self.statuses}, expected only {status}")
        return self


def run(load: Load) -> LoadResult:
    """Run the load client in a new process."""
    done = subprocess.run(
        [sys.executable, "-m", "bench.clients.load"],
        input=msgspec.msgpack.encode(load),
        stdout=subprocess.PIPE,
        check=True,
    )
    return msgspec.msgpack.decode(done.stdout, type=LoadResult)


def request(method: str, path: str, headers: Sequence[tuple[str, str]] = (), body: bytes = b"") -> bytes:
    lines = [f"{method} {path} HTTP/1.1", "host: 127.0.0.1", *(f"{name}: {value}" for name, value in headers)]
    if body or method in ("POST", "PUT"):
        lines.append(f"content-length: {len(body)}")
    return "\r\n".join([*lines, "", ""]).encode() + body


class _Connection:
    __slots__ = ("began", "body_left", "head", "http2", "next", "socket", "status")

    def __init__(self, port: int, first: int, protocol: Protocol = "http") -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if protocol != "http":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # it is our own, on loopback
            context.set_alpn_protocols(["h2" if protocol == "h2" else "http/1.1"])
            self.socket = context.wrap_socket(self.socket)
        self.http2 = Exchanges() if protocol == "h2" else None
        self.next = first
        self.head = b""
        self.body_left = -1  # -1: the headers are incomplete
        self.began = 0.0
        self.status = 0

    def send(self, data: bytes) -> None:
        self.began = time.perf_counter()
        self.socket.sendall(self.http2.request(data) if self.http2 else data)


class Batches:
    """Sends given numbers of requests from this process, over connections that stay open in between."""

    def __init__(self, port: int, connections: int) -> None:
        self._receiver = _Receiver()
        opened = [_Connection(port, 0) for _ in range(connections)]
        self._connections = {connection.socket.fileno(): connection for connection in opened}
        self._poll = select.epoll()
        for number in self._connections:
            self._poll.register(number, select.EPOLLIN)

    @property
    def body_bytes(self) -> float:
        """The average size of a body."""
        return self._receiver.bytes / self._receiver.statuses.total()

    def send(self, requests: Sequence[bytes]) -> float:
        """Return the seconds until all are answered. Raises RuntimeError unless all succeed."""
        began, unsent, missing = time.perf_counter(), iter(requests), len(requests)
        for connection, data in zip(self._connections.values(), unsent, strict=False):
            connection.send(data)
        while missing:
            for number in _ready(self._poll):
                connection = self._connections[number]
                if self._receiver.receive(connection):
                    missing -= 1
                    if data := next(unsent, b""):
                        connection.send(data)
        if any(status // 100 != 2 for status in self._receiver.statuses):
            raise RuntimeError(f"statuses {dict(self._receiver.statuses)} for {requests[-1][:60]!r}")
        return time.perf_counter() - began

    def close(self) -> None:
        self._poll.close()
        for connection in self._connections.values():
            connection.socket.close()


def _ready(poll: select.epoll) -> list[int]:
    ready = poll.poll(RESPONSE_TIMEOUT_S)
    if not ready:
        raise RuntimeError(f"no response within {RESPONSE_TIMEOUT_S:.0f} s")
    return [number for number, _ in ready]


class _Receiver:
    """Reads responses, and counts them."""

    def __init__(self) -> None:
        self.buffer = memoryview(bytearray(BUFFER_BYTES))
        self.latencies: list[float] = []
        self.statuses: Counter[int] = Counter()
        self.bytes = 0

    def receive(self, connection: _Connection) -> bool:
        """Read what has arrived. Returns whether the response is complete."""
        size = connection.socket.recv_into(self.buffer)
        if not size:
            raise ConnectionError("the server closed a persistent connection")
        if connection.http2 is not None:
            if not connection.http2.receive(self.buffer[:size].tobytes()):
                return False
            self.bytes += connection.http2.body_bytes
            self.latencies.append(time.perf_counter() - connection.began)
            self.statuses[connection.http2.status] += 1
            return True
        if connection.body_left < 0:
            connection.head += self.buffer[:size].tobytes()
            end = connection.head.find(b"\r\n\r\n")
            if end < 0:
                return False
            match = _LENGTH.search(connection.head, 0, end + 2)
            length = int(match[1]) if match else 0
            connection.status = int(connection.head[9:12])
            self.bytes += length
            connection.body_left = length - (len(connection.head) - end - 4)
        else:
            connection.body_left -= size
        if connection.body_left <= 0:
            self.latencies.append(time.perf_counter() - connection.began)
            self.statuses[connection.status] += 1
            connection.head, connection.body_left = b"", -1
            return True
        return False


class _Client(_Receiver):
    def __init__(self, load: Load) -> None:
        super().__init__()
        self.load = load
        self.answers_before = 0
        self._poll = select.epoll()
        self._connections: dict[int, _Connection] = {}

    def closed_loop(self) -> LoadResult:
        for opened in [self._connect(number) for number in range(self.load.connections)]:
            self._send(opened)
        began = time.perf_counter() + self.load.warm_s
        end = began + self.load.seconds
        measuring = False
        while (now := time.perf_counter()) < end:
            if not measuring and now >= began:
                measuring, began = True, now
                self.answers_before = len(self.latencies)
                self.latencies.clear()
                self.statuses.clear()
                self.bytes = 0
            for number in _ready(self._poll):
                self._continue(self._connections[number])
        seconds = time.perf_counter() - began
        answers = sum(self.statuses.values())
        return LoadResult(
            answers / seconds,
            self.bytes / seconds,
            [percentile(self.latencies, percent) * 1000 for percent in (50, 90, 99)],
            dict(self.statuses),
            self.bytes / max(1, answers),
            self.answers_before + answers,
        )

    def _connect(self, first: int) -> _Connection:
        connection = _Connection(self.load.port, first, self.load.protocol)
        self._connections[connection.socket.fileno()] = connection
        self._poll.register(connection.socket.fileno(), select.EPOLLIN)
        return connection

    def _continue(self, connection: _Connection) -> None:
        try:
            if self.receive(connection):
                self._send(connection)
        except (ConnectionError, ssl.SSLEOFError):
            if self.load.protocol == "http":
                raise
            # A node moves connections with TLS to another process by asking their clients to connect again.
            self._poll.unregister(connection.socket.fileno())
            connection.socket.close()
            self._send(self._connect(connection.next))

    def _send(self, connection: _Connection) -> None:
        requests = self.load.requests
        data = requests[connection.next % len(requests)]
        connection.next += self.load.connections
        connection.send(data)


if __name__ == "__main__":
    _load = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Load)
    pin(_load.core)
    sys.stdout.buffer.write(msgspec.msgpack.encode(_Client(_load).closed_loop()))
