"""The load client: sends one request at a time on each of its connections, from another core.

It is a closed loop: each connection sends its next request when the previous response has arrived. This finds
the maximum rate. It uses no HTTP library, so the client is not the bottleneck; `bench.cases.feed_http`
measures its maximum rate against nginx. `bench.clients.open_load` has the open loop.
"""

import itertools
import sys
import time
from collections import Counter
from collections.abc import Sequence
from typing import Final

import msgspec

from bench.clients.connections import Client, Connection, Protocol
from bench.clients.exchanges import Exchange
from bench.machine import CLIENT_CORE, as_client
from bench.measure import CpuMeter, percentile

WARM_S: Final = 0.5


class Load(msgspec.Struct, frozen=True):
    """The requests. Connection k starts with request k, and continues in steps of `connections`."""

    port: int
    requests: list[bytes]
    connections: int
    seconds: float  # longer if there are fewer responses than connections by then
    warm_s: float | None = None  # by default WARM_S, or a third of `seconds` if that is less
    core: int = CLIENT_CORE
    protocol: Protocol = "http"
    keeps: bool = True  # False: a new connection for each request
    pids: Sequence[int] = ()  # of the server, whose CPU time is measured, with their children


class LoadResult(msgspec.Struct, frozen=True):
    rate: float  # responses per second
    latencies_ms: list[float]  # 50th, 90th, 99th percentile
    statuses: dict[int, int]
    body_bytes: float  # average size of a body
    cpu_us: float  # CPU time of the server per response
    client_us: float  # CPU time of the client per response
    cipher: str  # with the version of TLS

    def require(self, status: int = 200) -> LoadResult:
        """Return this result. Raises RuntimeError if any response had another status, because then the rate
        is meaningless."""
        if set(self.statuses) != {status}:
            raise RuntimeError(f"statuses {self.statuses}, expected only {status}")
        return self


def request(method: str, path: str, headers: Sequence[tuple[str, str]] = (), body: bytes = b"") -> bytes:
    lines = [f"{method} {path} HTTP/1.1", "host: 127.0.0.1", *(f"{name}: {value}" for name, value in headers)]
    if body or method in ("POST", "PUT"):
        lines.append(f"content-length: {len(body)}")
    return "\r\n".join([*lines, "", ""]).encode() + body


def run(load: Load) -> LoadResult:
    """Run the load client in this thread."""
    requests, step = load.requests, load.connections
    with as_client(load.core), Client(load.port, load.protocol) as client:
        numbers = {Connection(client): itertools.count(first, step) for first in range(step)}
        for connection, number in numbers.items():
            connection.send(Exchange(requests[next(number) % len(requests)], time.perf_counter()))

        def keep_busy(seconds: float) -> list[tuple[float, int, int]]:
            """Return the latency, status and size of each response."""
            answers, now = [], time.perf_counter()
            end = now + seconds
            while now < end or (seconds and len(answers) < step):
                for connection, exchange in client.responses():
                    now = time.perf_counter()
                    answers.append((now - exchange.began, exchange.status, exchange.body_bytes))
                    if not load.keeps:
                        connection.close()
                    connection.send(Exchange(requests[next(numbers[connection]) % len(requests)], now))
            return answers

        keep_busy(min(WARM_S, load.seconds / 3) if load.warm_s is None else load.warm_s)
        server = CpuMeter(load.pids)
        began, cpu_s = time.perf_counter(), time.thread_time()
        answers = keep_busy(load.seconds)
        seconds, cpu_s = time.perf_counter() - began, time.thread_time() - cpu_s
        server_s = server.lap()
    latencies, statuses, sizes = zip(*answers, strict=True)
    return LoadResult(
        len(answers) / seconds,
        [percentile(latencies, percent) * 1000 for percent in (50, 90, 99)],
        dict(Counter(statuses)),
        sum(sizes) / len(answers),
        server_s / len(answers) * 1e6,
        cpu_s / len(answers) * 1e6,
        client.cipher,
    )


class Batches:
    """Sends given numbers of requests, over connections that stay open in between."""

    def __init__(self, port: int, connections: int, protocol: Protocol = "http") -> None:
        self._client = Client(port, protocol)
        self._connections = [Connection(self._client) for _ in range(connections)]
        self._bytes = self._answers = 0

    @property
    def body_bytes(self) -> float:
        """The average size of a body."""
        return self._bytes / self._answers

    def send(self, requests: Sequence[bytes]) -> float:
        """Return the seconds until all are answered. Raises RuntimeError unless all succeed."""
        began, unsent, answers = time.perf_counter(), iter(requests), self._answers + len(requests)
        for connection, data in zip(self._connections, unsent, strict=False):
            connection.send(Exchange(data))
        while self._answers < answers:
            for connection, exchange in self._client.responses():
                self._client.complete(exchange)
                self._answers += 1
                self._bytes += exchange.body_bytes
                if data := next(unsent, b""):
                    connection.send(Exchange(data))
        return time.perf_counter() - began

    def close(self) -> None:
        self._client.close()


if __name__ == "__main__":
    _load = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Load)
    sys.stdout.buffer.write(msgspec.msgpack.encode(run(_load)))
