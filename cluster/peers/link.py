"""A link of the control lane. One task sends a bounded queue of frames, one receives frames, and one sends
pings.

Everything in the queue is sent together, in pieces of up to `SEND_BYTES`. The link ends if the peer does not
accept more of it in time, or sends nothing during several ping intervals. On a slow network, pings wait
behind other frames; meanwhile the accepting side repeats its last pong. The link does not interpret received
frames, but passes them to its owner.
"""

from collections.abc import Callable
from typing import Final

import trio

from cluster.beat import Defer, never
from cluster.peers import frames
from cluster.peers.frames import Frame
from cluster.peers.handshake import BROKEN, LinkBroken, Wire
from cluster.peers.hello import Refusal
from cluster.portals import without_portal

QUEUE_BYTES_MAX: Final = 16 << 20  # per link: 0.3 s of a slow network
QUEUE_FRAMES_MAX: Final = 16_384
RAFT_BYTES_MAX: Final = 12 << 20  # Raft frames use no more than this, which leaves space for requests
RAFT_FRAMES_MAX: Final = 12_288
ONE_WAY_BYTES_MAX: Final = 6 << 20  # … and requests that may get lost leave space for both
ONE_WAY_FRAMES_MAX: Final = 6144
SEND_BYTES: Final = 256 << 10  # of one piece
SEND_TIMEOUT_S: Final = 5.0  # for a step …
STEP_BYTES: Final = 64 << 10  # … of this size: 13 KB/s, one of 16 transfers at 2 Mbit/s
PING_INTERVAL_S: Final = 1.0
PINGS_MISSED_MAX: Final = 5  # not a time, so that a suspended process does not close its links

# Codes of ended links, for logs and metrics.
SHED: Final = "shed"  # the peer does not accept data
SILENT: Final = "silent"  # the peer sends nothing
WORN: Final = "worn"  # the keys have encrypted enough data
OVERFULL: Final = "overfull"  # the queue has no space for a response


class Link:
    """One link. `run` returns when it ends. `defer` may hold requests and responses until the beat."""

    def __init__(
        self, wire: Wire, handle: Callable[[Frame], None], *, pings: bool, defer: Defer = never
    ) -> None:
        self.wire = wire
        self.ended: LinkBroken | None = None
        self.queued_bytes = 0
        self.queued_frames = 0
        self.requests = 0  # requests of the peer in progress, counted by the owner
        self.round_trip_s: float | None = None  # of the last ping
        self._handle_frame = handle
        self._pings = pings
        self._defer = defer
        self._opened_at = trio.current_time()
        self._missed = 0  # ping intervals in a row in which nothing arrived
        self._checked = trio.Event()
        self._queue: list[bytes] = []
        self._last_request = 0  # number of the last queued request
        self._written_request = 0  # number of the last request that has left the queue
        self._withdrawn: set[int] = set()  # later requests whose callers no longer wait
        self._wake = trio.Event()
        self._received = True
        self._ping_us: int | None = None  # of the last ping that has arrived
        self._pong_us: int | None = None  # … and of the last pong
        self._is_ping_late = False  # no ping has arrived in the present interval
        self._scope = trio.CancelScope()
        self._refusal: Refusal | None = None

    # --- for the owner --------------------------------------------------------------------------------
    def send(
        self,
        frame: bytes,
        request: int = 0,
        *,
        bytes_max: int = QUEUE_BYTES_MAX,
        frames_max: int = QUEUE_FRAMES_MAX,
    ) -> bool:
        """Queue a frame. `request` is its number if it is a request of this node; the numbers must grow.
        Returns False, and queues nothing, if the queue is full or the link has ended."""
        if self.queued_bytes + len(frame) > bytes_max or self.queued_frames >= frames_max or self.ended:
            return False
        self._queue.append(frame)
        self.queued_bytes += len(frame)
        self.queued_frames += 1
        if request:
            self._last_request = request
        # A busy node makes Raft's frames once per beat anyway, and pings and gossip measure time.
        if frames.kind_of(frame) not in (frames.REQUEST, frames.RESPONSE) or not self._defer(self._flush):
            self._wake.set()
        return True

    def _flush(self) -> None:
        if self._queue:
            self._wake.set()

    def unsent(self, request: int) -> bool:
        """Return whether a request is still in the queue. Then nothing of it was sent. If the link has ended,
        it will never be sent."""
        return request > self._written_request

    def withdraw(self, request: int) -> None:
        """Remove a request from the queue, if it is still there, because its caller no longer waits for a
        response."""
        if self.unsent(request):
            self._withdrawn.add(request)

    def end(self, code: str, detail: str, refusal: Refusal | None = None) -> None:
        """End the link. If there is a refusal, send it to the peer first."""
        if self.ended is None:
            self.ended = LinkBroken(code, detail)
            self._refusal = refusal
            self._scope.cancel()

    async def run(self) -> LinkBroken:
        """Run until the link ends, close the connection, and return the reason."""
        try:
            with self._scope:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._write)
                    nursery.start_soon(self._check_alive)
                    nursery.start_soon(self._read)
            if self._refusal is not None:
                await self.wire.refuse(self._refusal)
        finally:
            self.end(BROKEN, "closed here")
            del self._handle_frame  # it may refer to this link, which is a cycle
            await self.wire.aclose()
        assert self.ended is not None
        return self.ended

    # --- tasks ----------------------------------------------------------------------------------------
    @without_portal
    async def _read(self) -> None:
        receive, handle = self.wire.receive, self._handle_frame
        try:
            while True:
                for frame in await receive():
                    handle(frame)
                self._received = True
        except LinkBroken as broken:
            self.end(broken.code, broken.detail)

    @without_portal
    async def _write(self) -> None:
        try:
            while True:
                await self._wake.wait()
                self._wake = trio.Event()
                for piece, count in _pieces(self._drain()):
                    for at in range(0, len(piece), STEP_BYTES):
                        with trio.move_on_after(SEND_TIMEOUT_S) as timeout:
                            await self.wire.send(piece[at : at + STEP_BYTES])
                        if timeout.cancelled_caught:
                            waiting = f"{self.queued_bytes} bytes are queued"
                            return self.end(SHED, f"{waiting}, none accepted for {SEND_TIMEOUT_S:g} s")
                    self.queued_bytes -= len(piece)
                    self.queued_frames -= count
        except LinkBroken as broken:
            self.end(broken.code, broken.detail)

    def _drain(self) -> list[bytes]:
        """Take everything out of the queue, except withdrawn requests."""
        queue, self._queue = self._queue, []
        self._written_request = self._last_request
        if self._withdrawn:
            left = [frame for frame in queue if not self._is_withdrawn(frame)]
            self.queued_bytes -= sum(map(len, queue)) - sum(map(len, left))
            self.queued_frames -= len(queue) - len(left)
            queue = left
            self._withdrawn.clear()
        return queue

    def _is_withdrawn(self, frame: bytes) -> bool:
        _, kind, _, request, _ = frames.HEAD.unpack_from(frame)
        return kind == frames.REQUEST and request in self._withdrawn

    @without_portal
    async def _check_alive(self) -> None:
        """Send pings, and end the link if nothing arrives any more. A half-open connection looks like an idle
        one."""
        while self._missed < PINGS_MISSED_MAX:
            self._received, self._is_ping_late = False, True
            if self._pings:
                if self.wire.needs_new_keys:
                    # The dialling side replaces the link at once.
                    return self.end(WORN, "its keys have encrypted enough data")
                self.send(frames.encode(frames.PING, b"", self._age_us()))
            # All links of a node use the same moments, so that they share their wake-ups.
            await trio.sleep_until((round(trio.current_time() / PING_INTERVAL_S) + 1) * PING_INTERVAL_S)
            self._missed = 0 if self._received else self._missed + 1
            if self._received and self._is_ping_late and self._ping_us is not None:
                self.ping_received(self._ping_us)
            checked, self._checked = self._checked, trio.Event()
            checked.set()
        self.end(SILENT, f"nothing received for {PINGS_MISSED_MAX * PING_INTERVAL_S:g} s")

    async def checked(self) -> None:
        """Wait for the end of the present ping interval."""
        await self._checked.wait()

    @property
    def is_silent(self) -> bool:
        """Whether nothing has arrived for a whole ping interval, or since."""
        return self._missed > 0 and not self._received

    def ping_received(self, sent_us: int) -> None:
        self._ping_us, self._is_ping_late = sent_us, False
        self.send(frames.encode(frames.PONG, b"", sent_us))

    def pong_received(self, sent_us: int) -> float:
        """Measure the round trip of a ping. Its response repeats the time at which it was sent, because
        several can be under way."""
        if self.round_trip_s is None or sent_us != self._pong_us:  # a repeated one measures nothing
            self.round_trip_s, self._pong_us = max(0, self._age_us() - sent_us) / 1e6, sent_us
        return self.round_trip_s

    def _age_us(self) -> int:
        return round((trio.current_time() - self._opened_at) * 1e6)


def _pieces(queue: list[bytes]) -> list[tuple[bytes, int]]:
    """Join frames to pieces of about SEND_BYTES. Returns (piece, number of frames)."""
    pieces: list[tuple[bytes, int]] = []
    start = size = 0
    for position, frame in enumerate(queue):
        size += len(frame)
        if size >= SEND_BYTES:
            pieces.append((b"".join(queue[start : position + 1]), position + 1 - start))
            start, size = position + 1, 0
    if start < len(queue):
        pieces.append((b"".join(queue[start:]), len(queue) - start))
    return pieces
