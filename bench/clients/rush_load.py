"""The people in a rush for seats: each sends one request, and repeats it until there is an answer.

They use many connections to all nodes. When a node is killed, its people go on at the next one. Latencies
count from the first attempt. Like `bench.clients.load`, this is one epoll loop without an HTTP library.
"""

import heapq
import re
import select
import socket
import subprocess
import sys
import time
from collections import Counter, deque
from typing import Final

import msgspec

RETRY_DELAY_S: Final = 0.2  # after a node was overloaded, or had no leader
TIMEOUT_S: Final = 150.0  # for all people, on a slow machine
BUFFER_BYTES: Final = 64 << 10
HEAD: Final = (  # of each request: path, access token, key, length of the body
    "POST %s HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer %s\r\ncontent-type: application/json\r\n"
    "idempotency-key: %d\r\ncontent-length: %d\r\n\r\n"
)
LENGTH: Final = re.compile(rb"\r\ncontent-length: ([0-9]+)\r\n")  # as the nodes write it


class Rush(msgspec.Struct, frozen=True):
    ports: list[int]
    path: str
    tokens: list[str]  # of all people
    connections: int


class RushResult(msgspec.Struct, frozen=True):
    seconds: float
    latencies: list[float]  # seconds
    statuses: dict[int, int]  # of the final answers
    retries: int


class _Connection:
    __slots__ = ("began", "person", "received", "rests_until", "socket")

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.person = -1
        self.rests_until = 0.0  # after the node was overloaded
        self.began = 0.0
        self.received = b""


class _Crowd:
    def __init__(self, rush: Rush) -> None:
        self._rush = rush
        self._tokens: dict[int, str] = {}  # that keep somebody's place
        self._poll = select.epoll()
        self._by_number: dict[int, _Connection] = {}
        self._free: set[_Connection] = set()  # without a request
        self._next = iter(range(len(rush.tokens)))
        self._again: deque[tuple[int, float]] = deque()  # whose connections broke
        self._later: list[tuple[float, int, float]] = []  # when to try again
        self._turn = 0
        self._retries = 0
        self._refusal = b""  # the last one that was retried
        self._latencies: list[float] = []
        self._statuses: Counter[int] = Counter()

    def run(self) -> RushResult:
        for _ in range(self._rush.connections):
            self._connect()
        began = time.perf_counter()
        while len(self._latencies) < len(self._rush.tokens):
            now = time.perf_counter()
            if now > began + TIMEOUT_S:
                answers = f"{len(self._latencies)} answers, {self._retries} retries"
                raise RuntimeError(f"{answers} after {TIMEOUT_S:.0f} s; the last: {self._refusal!r}")
            for connection in [connection for connection in self._free if connection.rests_until <= now]:
                self._send_next(connection)
            for number, _ in self._poll.poll(RETRY_DELAY_S / 2):
                if ready := self._by_number.get(number):
                    self._receive(ready)
        seconds = time.perf_counter() - began
        return RushResult(seconds, self._latencies, dict(self._statuses), self._retries)

    def _connect(self, rests_until: float = 0.0) -> None:
        """Connect to the next node that accepts connections."""
        for _ in self._rush.ports:
            self._turn += 1
            try:
                connection = _Connection(self._rush.ports[self._turn % len(self._rush.ports)])
            except OSError:
                continue
            connection.rests_until = rests_until
            self._by_number[connection.socket.fileno()] = connection
            self._free.add(connection)
            self._poll.register(connection.socket.fileno(), select.EPOLLIN)
            return
        raise RuntimeError("no node accepts connections")

    def _send_next(self, connection: _Connection) -> None:
        """Send the request of the next person, if there is one."""
        now = time.perf_counter()
        if self._again:
            connection.person, connection.began = self._again.popleft()
        elif self._later and self._later[0][0] <= now:
            _, connection.person, connection.began = heapq.heappop(self._later)
        else:
            connection.person, connection.began = next(self._next, -1), now
        if connection.person < 0:
            self._free.add(connection)
            return
        self._free.discard(connection)
        body = msgspec.json.encode({"count": 1, "token": self._tokens.get(connection.person)})
        head = HEAD % (self._rush.path, self._rush.tokens[connection.person], connection.person, len(body))
        try:
            connection.socket.sendall(head.encode() + body)
        except OSError:
            self._replace(connection)

    def _replace(self, connection: _Connection) -> None:
        del self._by_number[connection.socket.fileno()]
        self._free.discard(connection)
        connection.socket.close()
        if connection.person >= 0:
            self._again.append((connection.person, connection.began))
            self._retries += 1
        self._connect(connection.rests_until)

    def _receive(self, connection: _Connection) -> None:
        try:
            data = connection.socket.recv(BUFFER_BYTES)
        except OSError:
            data = b""
        if not data:
            self._replace(connection)
            return
        data = connection.received = connection.received + data if connection.received else data
        end = data.find(b"\r\n\r\n")
        if end < 0:
            return
        length = LENGTH.search(data, 0, end + 2)
        if length is not None and len(data) < end + 4 + int(length[1]):
            return
        connection.received = b""
        status, now = int(data[9:12]), time.perf_counter()
        if status in (429, 503):
            self._retries += 1
            self._refusal = data[end + 4 :]
            connection.rests_until = now + RETRY_DELAY_S
            if token := msgspec.json.decode(self._refusal).get("token"):
                self._tokens[connection.person] = token
            heapq.heappush(self._later, (now + RETRY_DELAY_S, connection.person, connection.began))
        else:
            self._latencies.append(now - connection.began)
            self._statuses[status] += 1
        connection.person = -1
        if data.find(b"\r\nconnection: close\r\n", 0, end + 2) >= 0:
            self._replace(connection)
        elif connection.rests_until <= now:
            self._send_next(connection)
        else:
            self._free.add(connection)


def start(rush: Rush) -> subprocess.Popen[bytes]:
    process = subprocess.Popen(
        [sys.executable, "-m", "bench.clients.rush_load"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert process.stdin is not None
    process.stdin.write(msgspec.msgpack.encode(rush))
    process.stdin.close()
    return process


def result(process: subprocess.Popen[bytes]) -> RushResult:
    assert process.stdout is not None
    data = process.stdout.read()
    if process.wait():
        raise RuntimeError("the people in the rush gave up")
    return msgspec.msgpack.decode(data, type=RushResult)


if __name__ == "__main__":
    _rush = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Rush)
    sys.stdout.buffer.write(msgspec.msgpack.encode(_Crowd(_rush).run()))
