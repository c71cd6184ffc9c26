"""Impatient clients: they send requests at a fixed rate and give up if the answer takes too long.

This is an open loop: a request is sent when it is due, whether or not earlier ones were answered, as many
independent users would do. It uses an idle connection or opens one. A client that gives up closes the
connection.
"""

import re
import select
import socket
import subprocess
import sys
import time
from collections import Counter, deque
from typing import Final

import msgspec

from bench.machine import CLIENT_CORE, pin

BUFFER_BYTES: Final = 256 << 10
CONNECTIONS_MAX: Final = 4000  # if all are in use, a request is not sent and counts as unanswered

_LENGTH: Final = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)


class ImpatientLoad(msgspec.Struct, frozen=True):
    """Requests at a fixed rate, from clients that give up after `patience_s`."""

    port: int
    request: bytes
    rate: float  # requests per second
    seconds: float
    patience_s: float
    keeps: bool  # False: a new connection for each request
    core: int = CLIENT_CORE


class LoadResult(msgspec.Struct, frozen=True):
    """Counts of the responses that clients received in time."""

    offered: int
    statuses: dict[int, int]  # of the answers that came in time
    unanswered: int  # the client gave up, or the connection was closed
    with_retry_after: int  # answers with that header
    seconds: float
    late_ms: float  # the longest delay before a request was sent; if it is large, the client was too slow

    def rate(self, status: int = 200) -> float:
        return self.statuses.get(status, 0) / self.seconds


def run(load: ImpatientLoad, processes: int = 1) -> LoadResult:
    """Share the load among some client processes."""
    each = msgspec.msgpack.encode(msgspec.structs.replace(load, rate=load.rate / processes))
    clients = [
        subprocess.Popen(
            [sys.executable, "-m", "bench.clients.impatient"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        for _ in range(processes)
    ]
    for client in clients:
        assert client.stdin is not None
        client.stdin.write(each)
        client.stdin.close()
    results: list[LoadResult] = []
    for client in clients:
        assert client.stdout is not None
        results.append(msgspec.msgpack.decode(client.stdout.read(), type=LoadResult))
        client.wait()
    statuses: Counter[int] = Counter()
    for result in results:
        statuses.update(result.statuses)
    return LoadResult(
        sum(result.offered for result in results),
        dict(statuses),
        sum(result.unanswered for result in results),
        sum(result.with_retry_after for result in results),
        load.seconds,
        max(result.late_ms for result in results),
    )


class _Client:
    def __init__(self, load: ImpatientLoad) -> None:
        self._load = load
        self._poll = select.epoll()
        self._idle: list[socket.socket] = []
        self._open: dict[int, socket.socket] = {}
        self._answers: dict[int, bytes] = {}  # by descriptor: what was received of the current answer
        self._deadlines: deque[tuple[float, int, int]] = deque()  # deadline, descriptor, request number
        self._number: dict[int, int] = {}
        self._statuses: Counter[int] = Counter()
        self._unanswered = self._with_retry_after = 0

    def run(self) -> LoadResult:
        load, began, late = self._load, time.perf_counter(), 0.0
        total = int(load.rate * load.seconds)
        number = 0
        while number < total or self._answers:
            now = time.perf_counter()
            due = began + number / load.rate
            if number < total and now >= due:
                late = max(late, now - due)
                self._begin(number, now + load.patience_s)
                number += 1
            while self._deadlines and self._deadlines[0][0] <= now:
                _, descriptor, which = self._deadlines.popleft()
                if self._number.get(descriptor) == which and descriptor in self._answers:
                    self._end(descriptor)
                    self._unanswered += 1
            wait = max(0.0, min(due - now, 0.01)) if number < total else 0.01
            for descriptor, events in self._poll.poll(wait):
                self._handle_event(descriptor, events)
        return LoadResult(
            total, dict(self._statuses), self._unanswered, self._with_retry_after, load.seconds, late * 1000
        )

    def _begin(self, number: int, until: float) -> None:
        if self._idle:
            sock = self._idle.pop()
            self._answers[sock.fileno()] = b""
            sock.send(self._load.request)
        elif len(self._open) >= CONNECTIONS_MAX:
            self._unanswered += 1
            return
        else:
            sock = socket.socket()
            sock.setblocking(False)
            sock.connect_ex(("127.0.0.1", self._load.port))
            self._open[sock.fileno()] = sock
            self._answers[sock.fileno()] = b""
            self._poll.register(sock, select.EPOLLOUT)
        self._number[sock.fileno()] = number
        self._deadlines.append((until, sock.fileno(), number))

    def _handle_event(self, descriptor: int, events: int) -> None:
        sock = self._open.get(descriptor)
        if sock is None:
            return
        try:
            if events & select.EPOLLOUT:
                self._poll.modify(descriptor, select.EPOLLIN)
                sock.send(self._load.request)
                return
            data = sock.recv(BUFFER_BYTES)
        except OSError:
            data = b""
        if descriptor not in self._answers:  # the server closed an idle connection
            self._idle.remove(sock)
            self._end(descriptor)
            return
        if not data:
            self._end(descriptor)
            self._unanswered += 1
            return
        answer = self._answers[descriptor] = self._answers[descriptor] + data
        head, _, body = answer.partition(b"\r\n\r\n")
        length = _LENGTH.search(head)
        if length is None or len(body) < int(length[1]):
            return
        self._statuses[int(head[9:12])] += 1
        self._with_retry_after += b"\r\nretry-after:" in head.lower()
        if self._load.keeps and b"connection: close" not in head.lower():
            del self._answers[descriptor]
            self._idle.append(sock)
        else:
            self._end(descriptor)

    def _end(self, descriptor: int) -> None:
        self._answers.pop(descriptor, None)
        self._open.pop(descriptor).close()


if __name__ == "__main__":
    _load = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=ImpatientLoad)
    pin(_load.core)
    sys.stdout.buffer.write(msgspec.msgpack.encode(_Client(_load).run()))
