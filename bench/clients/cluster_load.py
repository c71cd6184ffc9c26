"""Clients at all nodes of a cluster, on open connections with HTTP/2 and TLS.

In a closed loop, each client sends its next request after an answer, or after the pause that a rejection
requests. In an open loop, requests are sent at a fixed rate, whatever became of earlier ones.
"""

import itertools
import select
import time
from collections import Counter, deque
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import msgspec

from bench.clients.connections import Client, Connection
from bench.clients.exchanges import Exchange
from bench.clients.impatient import GREETING, WAIT_MAX_S
from node.server.overload import RETRY_AFTER_S

PATIENCE_S: Final = 5.0  # a later success does not count
LATE: Final = "late"


class Answers(NamedTuple):
    seconds: float
    latencies_s: list[float]  # of the successes that arrived in time
    failures: Counter[str]  # by problem code, or LATE

    @property
    def rate(self) -> float:
        return len(self.latencies_s) / self.seconds


class ClusterLoad:
    """`write(node)` returns a request for the node with that position in `ports`. `clients`: of each node.
    `rate`: of all requests in an open loop; 0 for a closed one. All times are those of `clock`. Call `close`
    at the end."""

    def __init__(
        self,
        ports: Sequence[int],
        clients: int,
        write: Callable[[int], bytes],
        rate: float = 0.0,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._clock = clock
        self._clients = [Client(port, "h2") for port in ports]
        self._nodes = {
            Connection(client): n for _ in range(clients) for n, client in enumerate(self._clients)
        }
        self._write = write
        self._rate = rate
        self._in_turn = itertools.cycle(self._nodes)
        self._paused = deque(() if rate else ((0.0, connection) for connection in self._nodes))
        self._unanswered = 0
        self.successes = 0  # since the start, including late ones
        for connection, node in self._nodes.items():
            connection.send(greeting := Exchange(GREETING))
            self._clients[node].complete(greeting)

    def run(self, seconds: float, *, until_success: bool = False) -> Answers:
        """Return the answers that arrive in this time. Requests that are under way go on in the next call.
        `until_success`: if there is no success yet, go on for up to PATIENCE_S."""
        answers, offered = Answers(seconds, [], Counter()), 0
        began = now = self._clock()
        while now < began + seconds + (PATIENCE_S if until_success and not answers.latencies_s else 0):
            while self._paused and self._paused[0][0] <= now:
                self._send(self._paused.popleft()[1])
            while offered < (now - began) * self._rate:
                offered += 1
                self._send(next(self._in_turn))
            for connection, exchange in self._receive(answers):
                if not self._rate and exchange.status // 100 == 2:
                    self._send(connection)
                elif not self._rate:
                    self._paused.append((self._clock() + RETRY_AFTER_S, connection))
            now = self._clock()
        return answers._replace(seconds=now - began)

    def close(self) -> None:
        """Wait for the last answers, so that their work does not fall into the next measurement."""
        deadline = self._clock() + PATIENCE_S
        while self._unanswered and self._clock() < deadline:
            self._receive(Answers(0.0, [], Counter()))
        for client in self._clients:
            client.close()

    def _send(self, connection: Connection) -> None:
        self._unanswered += 1
        connection.send(Exchange(self._write(self._nodes[connection]), self._clock(), keeps_body=True))

    def _receive(self, answers: Answers) -> list[tuple[Connection, Exchange]]:
        ready = select.select([client.poll for client in self._clients], [], [], WAIT_MAX_S)[0]
        ended = [pair for client in self._clients if client.poll in ready for pair in client.receive(0)]
        self._unanswered -= len(ended)
        for _, exchange in ended:
            self.successes += exchange.status // 100 == 2
            if exchange.status // 100 != 2:
                answers.failures[_problem_code(exchange)] += 1
            elif (latency_s := self._clock() - exchange.began) > PATIENCE_S:
                answers.failures[LATE] += 1
            else:
                answers.latencies_s.append(latency_s)
        return ended


def _problem_code(exchange: Exchange) -> str:
    if not (exchange.status and exchange.body):
        return "cut off"
    is_json = exchange.body.startswith(b"{")  # or a page
    return str(msgspec.json.decode(exchange.body)["code"]) if is_json else f"status {exchange.status}"
