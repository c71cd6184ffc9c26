"""A client that writes records to streams of Redis, for the comparison with topics.

Each connection sends a batch of XADD commands in one piece, and the next one when all responses are there.
The commands are encoded before, so the client takes little time from the server.
"""

import selectors
import socket
import time
from collections.abc import Sequence
from typing import Final

RESPONSE_BYTES: Final = 64 << 10
TIMEOUT_S: Final = 30.0  # without any response, the benchmark fails


def command(*words: bytes) -> bytes:
    """Encode a command in Redis's protocol."""
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


def write(port: int, batches: Sequence[Sequence[bytes]], connections: int, seconds: float) -> float:
    """Write the batches in turn, each connection to its own stream. Returns the records per second."""
    with selectors.DefaultSelector() as selector:
        clients = [_Client(port, number, batches) for number in range(connections)]
        try:
            for client in clients:
                selector.register(client.socket, selectors.EVENT_READ, client)
            began = time.perf_counter()
            for client in clients:
                client.send()
            while time.perf_counter() < began + seconds:
                ready = selector.select(TIMEOUT_S)
                if not ready:
                    raise RuntimeError(f"Redis did not answer within {TIMEOUT_S:g} s")
                for key, _ in ready:
                    key.data.receive()
            return sum(client.stored for client in clients) / (time.perf_counter() - began)
        finally:
            for client in clients:
                client.socket.close()


class _Client:
    def __init__(self, port: int, number: int, batches: Sequence[Sequence[bytes]]) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
        self.stored = 0
        stream = b"log-%d" % number
        self._batches = [
            (len(batch), b"".join(command(b"XADD", stream, b"*", b"v", value) for value in batch))
            for batch in batches
        ]
        self._turn = number
        self._missing = 0  # responses to the last batch

    def send(self) -> None:
        self._turn += 1
        self._missing, data = self._batches[self._turn % len(self._batches)]
        self.socket.sendall(data)

    def receive(self) -> None:
        """Count the responses: the id of each new record, after a `$` and its length."""
        data = self.socket.recv(RESPONSE_BYTES)
        if not data or data[:1] == b"-":
            raise RuntimeError(f"Redis answered {data[:200]!r}")
        count = data.count(b"$")
        self.stored += count
        self._missing -= count
        if self._missing <= 0:
            self.send()
