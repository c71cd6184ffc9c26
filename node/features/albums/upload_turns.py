"""Lets uploaders take turns, so that a large album delays no small one and fills no queue."""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from typing import Final

import trio

from node.runtime.problems import Problem

REQUESTS_MAX: Final = 64  # of one uploader at once; each holds a staged file
RETRY_AFTER_S: Final = 5


@dataclass(slots=True)
class _Uploader:
    turns: trio.CapacityLimiter
    requests: int = 0


class UploadTurns:
    """Each uploader has only a few files in the node's queue, which is first in, first out."""

    def __init__(self, workers: int) -> None:
        self.files_each = workers + 1  # one is stored while the others are processed
        self._turns = trio.CapacityLimiter(2 * self.files_each)
        self._uploaders: dict[int, _Uploader] = {}

    @contextmanager
    def request(self, user: int) -> Iterator[None]:
        """Count a request from before its file is read. Raises Problem `rate_limited`."""
        uploader = self._uploaders.setdefault(user, _Uploader(trio.CapacityLimiter(self.files_each)))
        if uploader.requests == REQUESTS_MAX:
            raise busy(f"you are sending {REQUESTS_MAX} files at once")
        uploader.requests += 1
        try:
            yield
        finally:
            uploader.requests -= 1
            if not uploader.requests:
                del self._uploaders[user]

    @asynccontextmanager
    async def turn(self, user: int) -> AsyncIterator[None]:
        """Wait, within `request`, until the file may be stored and processed."""
        async with self._uploaders[user].turns, self._turns:
            yield


def busy(reason: str) -> Problem:
    detail = f"{reason}; send this one again in {RETRY_AFTER_S} s"
    return Problem("rate_limited", detail, {"Retry-After": str(RETRY_AFTER_S)})
