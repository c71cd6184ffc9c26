"""Impatient clients: they send requests at a fixed rate and give up if the answer takes too long.

This is an open loop: a request is sent when it is due, whether or not earlier ones were answered, as many
independent users would do. A client that gives up closes its connection, or resets its stream if it keeps a
connection with HTTP/2.
"""

import time
from collections import Counter, deque
from typing import Final

import msgspec

from bench.clients.connections import Client, Connection, Protocol
from bench.clients.exchanges import NO_RESPONSE, Exchange
from bench.clients.load import request
from bench.machine import as_client
from node.runtime.listeners import SPARE_FILES, allow_files

GREETING: Final = request("GET", "/healthz")  # opens a connection that is kept
OPENED_AT_ONCE: Final = 16
SENT_AT_ONCE_MAX: Final = 64  # by a client that is late, before it reads again
WAIT_MAX_S: Final = 0.01


class ImpatientLoad(msgspec.Struct, frozen=True):
    """Requests at a fixed rate, from clients that give up after `patience_s`."""

    port: int
    protocol: Protocol
    request: bytes
    rate: float  # requests per second
    seconds: float
    patience_s: float
    connections: int  # if all are in use, a request is not sent and counts as unanswered
    streams: int  # requests at once on each connection
    keeps: bool  # True: the connections are open from the start; False: a new one for each request


class LoadResult(msgspec.Struct, frozen=True):
    """Counts of the responses that clients received in time."""

    offered: int
    offered_rate: float  # if it is below the intended one, the client was too slow
    statuses: dict[int, int]
    with_retry_after: int  # answers with that header
    seconds: float  # until the last answer, and at least while requests were offered

    @property
    def unanswered(self) -> int:
        return self.offered - sum(self.statuses.values())

    def rate(self, status: int = 200) -> float:
        return self.statuses.get(status, 0) / self.seconds


def run(load: ImpatientLoad) -> LoadResult:
    allow_files(load.connections + SPARE_FILES)
    with as_client(), Client(load.port, load.protocol) as client:
        connections = [Connection(client) for _ in range(load.connections)]
        for first in range(0, len(connections) if load.keeps else 0, OPENED_AT_ONCE):
            opened = {each: Exchange(GREETING) for each in connections[first : first + OPENED_AT_ONCE]}
            for connection, exchange in opened.items():
                connection.send(exchange)
            client.complete(*opened.values())
        return _offer(load, client, deque(connections * load.streams))


def _offer(load: ImpatientLoad, client: Client, free: deque[Connection]) -> LoadResult:
    """`free` has each connection once for every request that it can take."""
    sent: deque[tuple[Connection, Exchange]] = deque()
    statuses: Counter[int] = Counter()
    error_heads: list[bytes] = []  # decoded afterwards, which saves time now
    total, number = max(1, int(load.rate * load.seconds)), 0
    began = offered_at = answered_at = time.perf_counter()

    def release(connection: Connection) -> None:
        if not load.keeps:
            connection.close()
        free.append(connection)

    while number < total or sent:
        now = time.perf_counter()
        for _ in range(min(SENT_AT_ONCE_MAX, min(total, int((now - began) * load.rate) + 1) - number)):
            number, offered_at = number + 1, now
            if free:
                connection, exchange = free.popleft(), Exchange(load.request, now)
                connection.send(exchange)
                sent.append((connection, exchange))
        wait_s = began + number / load.rate - time.perf_counter() if number < total else WAIT_MAX_S
        for connection, exchange in client.receive(max(0.0, min(wait_s, WAIT_MAX_S))):
            release(connection)
            if exchange.status != NO_RESPONSE:
                statuses[exchange.status] += 1
                answered_at = now
            if exchange.status >= 400:
                error_heads.append(exchange.head)
        while sent and (sent[0][1].has_ended or sent[0][1].began + load.patience_s <= now):
            connection, exchange = sent.popleft()
            if not exchange.has_ended:
                connection.cancel(exchange)
                release(connection)
    offered_s = max(load.seconds, offered_at - began)
    advised = sum(b"retry-after" in client.side.header_names(head) for head in error_heads)
    return LoadResult(total, total / offered_s, dict(statuses), advised, max(offered_s, answered_at - began))
