"""The body of a request that a connection answers without the web framework. It is read from the socket when
the handler wants it, so a client cannot send more than the node processes."""

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from node.http.request import ArrivedBody
from node.runtime.problems import Problem
from node.server.http1_parser import END, BodyPart, Malformed, RequestParser

DRAIN_BYTES_MAX: Final = 1024 * 1024  # of an unwanted body, read so that the connection can be used again
DRAIN_S: Final = 1.0  # and how long to read it
CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"


class ArrivingBody(ArrivedBody):
    """Iterates over the body's chunks. Raises Problem malformed_request if it ends early or is invalid."""

    def __init__(
        self,
        parser: RequestParser,
        receive: Callable[[], Awaitable[bytes]],
        send: Callable[[bytes], Awaitable[None]],
        *,
        expects_continue: bool,
    ) -> None:
        self._parser = parser
        self._receive = receive
        self._send = send
        self._must_continue = expects_continue
        self.is_complete = False
        self._is_malformed = False

    def __aiter__(self) -> ArrivingBody:
        return self

    async def __anext__(self) -> bytes:
        while not self.is_complete:
            if chunk := self._take():
                return chunk
            if not self.is_complete:
                await self._receive_more()
        raise StopAsyncIteration

    def _take(self) -> bytes:
        """Return all of the body that has arrived."""
        parts, events = [], self._parser.events
        while events and not self.is_complete:
            event = events.popleft()
            if isinstance(event, BodyPart):
                parts.append(event.data)
            elif isinstance(event, Malformed):
                self._is_malformed = True
                raise Problem(event.code, event.detail)
            self.is_complete = event is END
        return parts[0] if len(parts) == 1 else b"".join(parts)

    async def _receive_more(self) -> None:
        if self._must_continue:
            self._must_continue = False
            await self._send(CONTINUE)
        data = await self._receive()
        if not data:
            raise Problem("malformed_request", "the connection ended before the body")
        self._parser.feed(data)

    def take_whole(self) -> bytes | None:
        """Return all of the body, if it has arrived in one piece and nobody has read from it; otherwise
        None."""
        events = self._parser.events
        if len(events) < 2 or events[1] is not END or not isinstance(events[0], BodyPart):
            return None
        data = events[0].data
        events.popleft()
        events.popleft()
        self.is_complete = True
        return data

    async def finish(self) -> bool:
        """Read and drop what the handler did not want, up to a limit. Returns whether the body has ended, so
        that the connection can be used for another request."""
        if self._is_malformed:
            return False
        left = DRAIN_BYTES_MAX
        try:
            self._take()
            if not self.is_complete and not self._must_continue:
                with trio.move_on_after(DRAIN_S):
                    while left > 0 and (chunk := await anext(self, b"")):
                        left -= len(chunk)
        except Problem:
            return False
        return self.is_complete
