"""Clients that read feeds over HTTP at a constant rate, while a benchmark does something to the nodes."""

import http.client
import random
import threading
import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from bench.measure import percentile
from bench.servers.cluster import ClusterNode

READERS_PER_NODE: Final = 10  # each has its own connection, so that a slow response delays no other reader
REQUEST_INTERVAL_S: Final = 0.4  # per reader: 25 pages per second and node, which is a small load
TIMEOUT_S: Final = 30.0
SEED: Final = 5
OVERLOADED: Final = b"this node has more requests than it can answer"


class Response(NamedTuple):
    began: float  # intended start, by the monotonic clock
    seconds: float
    stale: bool


class Readers:
    """A context manager; the clients run until the end of its block. Latencies count from the intended start
    of a request, which is repeated while an overloaded node rejects it."""

    def __init__(self, nodes: Sequence[ClusterNode], tokens: list[str]) -> None:
        self.responses: list[Response] = []
        self.errors: list[str] = []
        self._tokens = tokens
        self._stopped = threading.Event()
        self._threads = [
            threading.Thread(target=self._run, args=(node.port, number))
            for node in nodes
            for number in range(READERS_PER_NODE)
        ]

    def __enter__(self) -> Readers:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        for thread in self._threads:
            thread.join()

    def p99(self) -> float:
        """Return the p99 latency in seconds. Raises RuntimeError if any request failed."""
        if self.errors:
            raise RuntimeError(f"{len(self.errors)} requests failed: {self.errors[0]}")
        return percentile([response.seconds for response in self.responses], 99)

    def _run(self, port: int, number: int) -> None:
        try:
            self._read(port, number)
        except (OSError, http.client.HTTPException) as error:
            self.errors.append(repr(error))

    def _read(self, port: int, number: int) -> None:
        randomness = random.Random(SEED + number)
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
        due = time.monotonic() - REQUEST_INTERVAL_S * (1 - number / READERS_PER_NODE)
        while not self._stopped.is_set():
            due += REQUEST_INTERVAL_S
            if (wait_s := due - time.monotonic()) > 0:
                time.sleep(wait_s)
            headers = {"authorization": f"Bearer {randomness.choice(self._tokens)}"}
            while True:
                connection.request("GET", "/v1/feed?limit=20", headers=headers)
                response = connection.getresponse()
                body = response.read()
                if OVERLOADED not in body or time.monotonic() > due + TIMEOUT_S:
                    break
                time.sleep(REQUEST_INTERVAL_S)
            if response.status != 200:
                self.errors.append(f"{response.status} {body[:200]!r}")
            stale = response.headers.get("heliograph-stale") is not None
            self.responses.append(Response(due, time.monotonic() - due, stale))
        connection.close()
