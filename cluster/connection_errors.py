"""Keeps an unexpected error of one connection from ending its listener, and with it the node."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import structlog

log = structlog.stdlib.get_logger("heliograph.connections")


class ConnectionErrors:
    """Logs and counts the errors of the connections of one protocol."""

    def __init__(self, protocol: str) -> None:
        self.count = 0
        self._protocol = protocol

    @contextmanager
    def contained(self, close: Callable[[], None] = lambda: None) -> Iterator[None]:
        """Run all work for a connection in this block, from its first step. An error ends the block, and
        calls `close`."""
        try:
            yield
        except* Exception as errors:
            self.count += 1
            log.warning("a connection failed and was closed", protocol=self._protocol, exc_info=errors)
            close()
