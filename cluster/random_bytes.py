"""Random bytes for commands. Each call of the operating system lets other threads take over, which costs more
than the call, so one call serves many commands."""

import os
from typing import Final

STOCK_BYTES: Final = 4096


class RandomBytes:
    """Bytes of `os.urandom`, each returned once. One thread of one process owns the object."""

    def __init__(self) -> None:
        self._stock = b""

    def take(self, size: int) -> bytes:
        if len(self._stock) < size:
            self._stock = os.urandom(max(size, STOCK_BYTES))
        taken, self._stock = self._stock[:size], self._stock[size:]
        return taken
