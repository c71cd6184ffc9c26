"""Streams on the bulk lane. Each connection carries one stream at a time, requested by the receiving node.

TCP provides the flow control: the sender writes a chunk, waits until the connection has accepted it, and then
reads the next one. A few idle connections per peer are kept for later streams, because making one costs two
round trips and a signature. A stream fails for lack of progress, and not because it is slow.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

import msgspec
import trio

from cluster.peers import frames, hello, messages
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.handshake import LinkBroken, Wire

STREAMS_MAX: Final = 4  # from one peer at once; more would share the same disk and network
IDLE_MAX: Final = STREAMS_MAX  # idle connections to one peer
IDLE_TIMEOUT_S: Final = 30.0  # less than REQUEST_TIMEOUT_S, so that the dialling side closes first
REQUEST_TIMEOUT_S: Final = 60.0  # for the next request on a connection
CHUNK_TIMEOUT_S: Final = 60.0  # for one chunk, because the receiver may sync data before it continues to read

Connect = Callable[[], Awaitable[Wire]]


class Chunks(AsyncIterator[bytes]):
    """The bytes of one stream, in pieces of up to CHUNK_BYTES_MAX. Ends normally only if the stream is
    complete."""

    def __init__(self, wire: Wire, idle_s: float, count: Callable[[int], None]) -> None:
        self._wire = wire
        self._count = count  # called with the size of every piece, and with 0 for parts of one
        self._idle_s = idle_s
        self._ready: list[frames.Frame] = []
        self.done = False  # the peer ended the stream properly, so the connection can be reused

    async def first(self) -> None:
        """Wait for the peer's first frame. Raises LinkBroken, trio.TooSlowError."""
        while not self._ready:
            with trio.fail_after(self._idle_s):  # for any bytes: a whole chunk may take much longer
                self._ready = await self._wire.receive()
            self._count(0)
        self._ready.reverse()

    def __aiter__(self) -> Chunks:
        return self

    async def __anext__(self) -> bytes:
        if self.done:
            raise StopAsyncIteration
        try:
            if not self._ready:
                await self.first()
        except trio.TooSlowError:
            raise PeerSilent(f"the stream sent nothing for {self._idle_s:g} s") from None
        except LinkBroken as broken:
            raise PeerSilent(f"the stream broke: {broken.detail}") from None
        frame = self._ready.pop()
        if frame.kind == frames.CHUNK:
            self._count(len(frame.body))
            return frame.body
        return self._finish(frame)

    def _finish(self, frame: frames.Frame) -> bytes:
        if self._ready or self._wire.reader.kept:
            raise PeerSilent("there was data after the end of the stream")
        if frame.kind == frames.END:
            self.done = True
            raise StopAsyncIteration
        try:
            if frame.kind == frames.REFUSAL:
                refusal = hello.decode_refusal(frame.body)
                raise PeerRefused(refusal.code, refusal.detail)
            failed = messages.decode_response(frame.body)
        except msgspec.DecodeError as error:
            raise PeerSilent(f"the stream failed, with a reason that cannot be decoded: {error}") from None
        if not isinstance(failed, messages.Failed):
            raise PeerSilent("the stream failed, with an unexpected response")
        self.done = True
        raise PeerRefused.of(failed)


class Pool:
    """The bulk connections to one peer."""

    def __init__(self, connect: Connect) -> None:
        self._connect = connect
        self._slots = trio.Semaphore(STREAMS_MAX)
        self._idle: list[tuple[float, Wire]] = []
        self._arrivals = 0  # of any bytes, in all streams
        self.pulled_bytes = 0

    @property
    def streams(self) -> int:
        return STREAMS_MAX - self._slots.value

    def _count_pulled(self, size: int) -> None:
        self.pulled_bytes += size
        self._arrivals += 1

    async def _acquire(self, idle_s: float) -> None:
        """Wait for a slot while the active streams make progress. Raises PeerUnreachable."""
        while True:
            before = self._arrivals
            with trio.move_on_after(idle_s):
                return await self._slots.acquire()
            if self._arrivals == before:
                raise PeerUnreachable(f"{STREAMS_MAX} streams from it are already active")

    @asynccontextmanager
    async def stream(self, request: bytes, idle_s: float) -> AsyncIterator[AsyncIterator[bytes]]:
        await self._acquire(idle_s)
        try:
            wire, chunks = await self._begin(request, idle_s)
            try:
                yield chunks
            finally:
                if chunks.done and len(self._idle) < IDLE_MAX and not wire.needs_new_keys:
                    self._idle.append((trio.current_time(), wire))
                else:
                    await wire.aclose()
        finally:
            self._slots.release()

    async def _begin(self, request: bytes, idle_s: float) -> tuple[Wire, Chunks]:
        """Send the request, on an idle connection if possible. The peer may have closed it in the
        meantime."""
        frame = frames.encode(frames.REQUEST, request, 1)
        while self._idle:
            since, wire = self._idle.pop()
            if trio.current_time() - since > IDLE_TIMEOUT_S:
                await wire.aclose()
                continue
            chunks = Chunks(wire, idle_s, self._count_pulled)
            try:
                await _send_request(wire, chunks, frame, idle_s)
                return wire, chunks
            except LinkBroken:
                await wire.aclose()
            except BaseException:
                await wire.aclose()
                raise
        wire = await self._connect()
        chunks = Chunks(wire, idle_s, self._count_pulled)
        try:
            await _send_request(wire, chunks, frame, idle_s)
        except LinkBroken as broken:
            await wire.aclose()
            raise PeerSilent(f"the stream broke before it began: {broken.detail}") from None
        except BaseException:
            await wire.aclose()
            raise
        return wire, chunks

    async def aclose(self) -> None:
        """Close the idle connections. Active streams end by themselves."""
        while self._idle:
            await self._idle.pop()[1].aclose()


async def _send_request(wire: Wire, chunks: Chunks, frame: bytes, idle_s: float) -> None:
    """Send the request and wait for the first frame. Raises LinkBroken, PeerSilent."""
    try:
        with trio.fail_after(idle_s):
            await wire.send(frame)
        await chunks.first()
    except trio.TooSlowError:
        raise PeerSilent(f"the stream sent nothing for {idle_s:g} s") from None


async def send_stream(wire: Wire, chunks: AsyncIterator[bytes], count: Callable[[int], None]) -> None:
    """Send a stream to the node that requested it. Raises LinkBroken if that node has disconnected,
    or does not accept a chunk in time."""
    async for data in chunks:
        for start in range(0, len(data), frames.CHUNK_BYTES_MAX):
            piece = data[start : start + frames.CHUNK_BYTES_MAX]  # slicing all of it makes no copy
            await send_frame(wire, frames.encode(frames.CHUNK, piece, 1))
            count(len(piece))
    await send_frame(wire, frames.encode(frames.END, b"", 1))


async def send_frame(wire: Wire, frame: bytes) -> None:
    """Send a frame. Raises LinkBroken if it is not accepted in time."""
    with trio.move_on_after(CHUNK_TIMEOUT_S) as timeout:
        await wire.send(frame)
    if timeout.cancelled_caught:
        raise LinkBroken("shed", f"a chunk was not accepted within {CHUNK_TIMEOUT_S:g} s")
