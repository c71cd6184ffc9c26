"""The body of a request that the web framework serves, with backpressure."""

from collections import deque
from collections.abc import Generator
from typing import Any, Final

import trio
from quart_trio.wrappers.request import TrioBody
from werkzeug.exceptions import RequestEntityTooLarge

from node.runtime.problems import Problem
from node.server.arriving_body import DRAIN_BYTES_MAX, DRAIN_S

UNREAD_BYTES_MAX: Final = 1024 * 1024  # of a body; beyond that, the client must wait until the route reads
JOINED_BYTES: Final = 64 * 1024  # smaller chunks are joined, because each costs the route a call


class LimitedBody(TrioBody):
    """A request body with backpressure: the client must wait while more than UNREAD_BYTES_MAX are unread.

    Awaiting the whole body turns this off, because its reader takes nothing before the end. It is allowed up
    to the same size.

    Chunks are kept as they arrived, because the framework's own buffer would copy each byte twice.
    """

    def __init__(self, expected_content_length: int | None, max_content_length: int | None) -> None:
        super().__init__(expected_content_length, None)
        self.unread_max = UNREAD_BYTES_MAX
        self.problem: Problem | None = None  # is raised in place of the end
        self._chunks: deque[bytes] = deque()
        self._unread = 0  # bytes in `_chunks`
        self._arrived = trio.Event()  # more data, or the end
        self._ended = trio.Event()
        self._wanted = trio.Event()
        self._room = trio.Event()
        self._whole = False
        self._is_too_large = False  # to be awaited as a whole
        self._unwanted: int | None = None

    def append(self, data: bytes) -> None:
        if self._unwanted is not None:
            self._unwanted += len(data)
            self._room.set()
            return
        if data and not self._is_too_large:
            self._chunks.append(data)
            self._unread += len(data)
            self._arrived.set()
        if self._whole:
            self._check_whole()

    @property
    def is_wanted(self) -> bool:
        """Whether the route has started to read."""
        return self._wanted.is_set()

    async def wanted(self) -> None:
        """Wait until the route starts to read."""
        await self._wanted.wait()

    async def room(self) -> None:
        """Wait until more can be received, because the route has read enough."""
        while self._unread > self.unread_max and not self._whole and self._unwanted is None:
            self._room = trio.Event()
            await self._room.wait()

    async def __anext__(self) -> bytes:
        self._wanted.set()
        while not self._chunks:
            if self.complete:
                raise self.problem or StopAsyncIteration
            self._arrived = trio.Event()
            await self._arrived.wait()
        data = self._chunks.popleft()
        if self._chunks and len(data) < JOINED_BYTES:
            small = [data]
            while self._chunks and len(self._chunks[0]) < JOINED_BYTES:
                small.append(self._chunks.popleft())
            data = b"".join(small)
        self._unread -= len(data)
        self._room.set()
        return data

    def __await__(self) -> Generator[Any, None, bytes]:
        self._wanted.set()
        self._whole = True
        self._check_whole()
        self._room.set()
        yield from self._ended.wait().__await__()
        if self._is_too_large:
            raise RequestEntityTooLarge
        if self.problem is not None:
            raise self.problem
        return b"".join(self._chunks)

    @property
    def complete(self) -> bool:
        """Whether the client has sent the whole body."""
        return self._ended.is_set()

    def clear(self) -> None:
        """Drop what has arrived."""
        self._chunks.clear()
        self._unread = 0

    def discard(self) -> None:
        """Drop the rest of the body, which nobody will read."""
        if self._unwanted is None:
            self._unwanted = 0
            self.clear()
        self._room.set()

    async def drain(self) -> None:
        """Read and drop the rest, up to a limit, so that the connection can be used for another request."""
        self.discard()
        if self.complete:
            return
        with trio.move_on_after(DRAIN_S):
            while not self.complete and (self._unwanted or 0) <= DRAIN_BYTES_MAX:
                self._room = trio.Event()
                await self._room.wait()

    def set_complete(self) -> None:
        self._ended.set()
        self._arrived.set()
        self._room.set()

    def _check_whole(self) -> None:
        if self._unread > UNREAD_BYTES_MAX:
            self._is_too_large = True
            self.set_complete()
