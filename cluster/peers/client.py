"""The dialling side of links: keeps one other node connected, and sends it requests.

`Peer.run` dials again whenever the link breaks. Requests and Raft frames of this node are sent on the link
that it dialled, and the responses arrive there. Without a link, a caller gets an error at once.

If links are opened on demand, one that was not used for UNUSED_TIMEOUT_S is closed. It does not count as
lost, and the next use opens it again.

If the node cannot be reached directly, or its link falls silent, the link is made through another node
(`cluster.peers.tunnels`), until a direct connection works again.
"""

import random
import ssl
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Any, Final, NamedTuple

import msgspec
import outcome
import trio

from cluster.beat import Defer
from cluster.connection_errors import ConnectionErrors
from cluster.peers import frames, hello, messages, sockets, tunnels
from cluster.peers.bulk import Pool
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.frames import Frame
from cluster.peers.handshake import BAD_FRAME, BROKEN, LinkBroken, LinkRefused, Wire, open_wire
from cluster.peers.hello import Admits, Hello, Name, Refusal
from cluster.peers.link import ONE_WAY_BYTES_MAX, ONE_WAY_FRAMES_MAX, RAFT_BYTES_MAX, RAFT_FRAMES_MAX, Link
from cluster.peers.rejections import Rejections, log
from cluster.peers.sockets import Transport
from cluster.portals import without_portal

CONNECT_TIMEOUT_S: Final = 3.0
RETRY_DELAY_FIRST_S: Final = 0.05  # a restarted node is back within a second
RETRY_DELAY_MAX_S: Final = 2.0  # so a returning node is connected soon
# A link that ended earlier counts as a failure; otherwise two nodes could reconnect in a loop.
STABLE_LINK_S: Final = 1.0
RECONNECT_GRACE_S: Final = 0.3  # a link that is restored within this time does not count as lost
CALLS_MAX: Final = 1024  # pending requests to one node; half of what it processes at once
UNUSED_TIMEOUT_S: Final = 60.0  # opening a link takes a few milliseconds
IDLE: Final = "idle"  # the code of links that ended for this reason
REROUTED: Final = "rerouted"  # … and of those that ended because another route works
DIRECT: Final = b""  # in place of the node through which a tunnel leads
DIRECT_RETRY_DELAY_S: Final = 2.0  # between two attempts to replace a tunnel
CALLS_END_S: Final = 1.0  # how long a tunnel that is no longer needed waits for pending requests
CALLS_POLL_S: Final = 0.01
ROUND_TRIP_S_MAX: Final = 2.0  # longer ones are pauses of a process, and must not lengthen timeouts further
REQUEST_ROUND_TRIPS: Final = 2  # added to the timeout of a request: its own, and as much for variation
DIAL_ROUND_TRIPS: Final = 8  # TCP, TLS and Hello take three, and seven through a tunnel


class PeerContext(NamedTuple):
    """What all peers of a node share. `tls_context` is called for each handshake, because certificates are
    renewed."""

    me: Hello
    tls_context: Callable[[], ssl.SSLContext]
    admits: Admits
    transport: Transport
    rejections: Rejections
    chance: random.Random
    on_connected: Callable[[bytes, bool], None]
    on_refusal: Callable[[Refusal], None]
    on_gossip: Callable[[bytes, bytes], None]
    is_on_demand: Callable[[], bool]  # whether unused links are closed
    helpers: Callable[[bytes], Sequence[Peer]]  # the peers through which a tunnel to a node may lead
    defer: Defer


class PeerStatistics(msgspec.Struct, frozen=True):
    address: str
    connected: bool
    version: int  # common version of the protocol; 0 while not connected
    level: int  # the peer's feature level
    round_trip_s: float | None
    calls: int  # pending requests
    streams: int
    queued_bytes: int
    queued_frames: int
    raft_sent: int
    raft_dropped: int
    pulled_bytes: int
    links_made: int
    last_error: str
    through: bytes = DIRECT  # the node through which the link leads
    trouble: str = ""  # as in `Route`, like the next field
    mtu: int = 0


class Route:
    """The direct route to a node. `cluster.peers.route_checks` keeps it current."""

    def __init__(self, target: str) -> None:
        self.target = target  # the address that is dialled
        self.segment_bytes = 0  # limit for the segments of new connections; 0: that of the interface
        self.mtu = 0  # larger packets are lost; 0: none are
        self.trouble = ""  # why new connections fail
        self.connections = 0  # that have succeeded
        self.doubted = trio.Event()  # asks for a check

    def connected(self) -> None:
        self.trouble = ""
        self.connections += 1


class Peer:
    """Another node at one address."""

    def __init__(self, node: bytes, address: str, context: PeerContext) -> None:
        self.node = node
        self.address = address
        self.route = Route(address)
        self.link: Link | None = None
        self.hello: Hello | None = None  # the last Hello of the node
        self.through = DIRECT  # the route of the link, or of the last one
        self._context = context
        self._grace_s = RECONNECT_GRACE_S  # for restoring the last link
        self._tunnel_attempts = 0
        self._round_trips_s: deque[float] = deque(maxlen=2)
        self._pool = Pool(self._open_bulk)
        self._calls: dict[int, trio.lowlevel.Task] = {}
        self._number = 0
        self._reported = False
        self._since = trio.current_time()  # time of the last change of `_reported`
        self._used_at = self._since
        self._used = trio.Event()
        self._dialled = trio.Event()  # the current attempt to connect has succeeded or failed
        self._raft_sent = 0
        self._raft_dropped = 0
        self._links_made = 0
        self._last_error = ""

    # --- requests and frames --------------------------------------------------------------------------
    def _use(self) -> None:
        """Keep the link, or open it again."""
        self._used_at = trio.current_time()
        self._used.set()

    def dialled_us(self) -> None:
        """Note that the node has connected to this one. A lost link is tried again, even if it is unused."""
        if self.is_lost:
            self._use()
        if self.route.trouble:
            self.route.doubted.set()

    def send_gossip(self, frame: bytes) -> None:
        """Send a frame that may get lost: without a link, it only causes one to be opened."""
        self._use()
        if self.link is not None:
            self.link.send(frame)

    def send_raft(self, body: bytes) -> None:
        self._use()
        link, frame = self.link, frames.encode(frames.RAFT, body)
        if link is not None and link.send(frame, bytes_max=RAFT_BYTES_MAX, frames_max=RAFT_FRAMES_MAX):
            self._raft_sent += 1
        else:
            self._raft_dropped += 1

    def send_one_way(self, frame: bytes) -> None:
        self._use()
        if self.link is not None:
            self.link.send(frame, bytes_max=ONE_WAY_BYTES_MAX, frames_max=ONE_WAY_FRAMES_MAX)

    async def call(self, request: Any, deadline_s: float) -> Any:
        """Send a request and return the response. The node has `deadline_s` to respond; the time in transit
        is added. Raises PeerUnreachable, PeerSilent, PeerRefused."""
        deadline_s = max(0.0, deadline_s)  # the rest of a caller's own deadline may be negative
        self._use()
        if self.link is None and self._reported and self._context.is_on_demand():
            with trio.move_on_after(deadline_s + DIAL_ROUND_TRIPS * self.round_trip_s) as dialling:
                await self._dialled.wait()
            deadline_s = max(0.0, min(deadline_s, dialling.deadline - trio.current_time()))
        number = self._number = self._number + 1
        link = await self._queue(request, number, deadline_s)

        def abort(_: Any) -> trio.lowlevel.Abort:
            del self._calls[number]
            link.withdraw(number)
            return trio.lowlevel.Abort.SUCCEEDED

        with trio.move_on_after(deadline_s + REQUEST_ROUND_TRIPS * self.round_trip_s):
            self._calls[number] = trio.lowlevel.current_task()
            response = self._decode(await trio.lowlevel.wait_task_rescheduled(abort))
            if isinstance(response, messages.Failed):
                raise PeerRefused.of(response)
            self._check_response(request, response)
            return response
        if link.unsent(number):
            raise PeerUnreachable(f"node {self.node.hex()}: the request was not sent within {deadline_s:g} s")
        raise PeerSilent(f"node {self.node.hex()}: no response within {deadline_s:g} s")

    async def _queue(self, request: Any, number: int, deadline_s: float) -> Link:
        """Queue the request. Raises PeerUnreachable."""
        link = self.link
        if link is None:
            reason = f"not connected ({self._last_error})" if self._last_error else "not connected"
        elif len(self._calls) >= CALLS_MAX:
            reason = f"{CALLS_MAX} requests to it are pending"
        else:
            deadline_ms = min(max(1, round(deadline_s * 1000)), frames.DEADLINE_MS_MAX)
            body = messages.encode(request)
            if link.send(frames.encode(frames.REQUEST, body, number, deadline_ms), number):
                return link
            reason = "the link broke" if link.ended else f"{link.queued_bytes} bytes are queued for it"
        await trio.lowlevel.checkpoint()
        raise PeerUnreachable(f"node {self.node.hex()}: {reason}")

    def stream(self, request: Any, idle_s: float) -> AbstractAsyncContextManager[Any]:
        return self._pool.stream(messages.encode(request), idle_s + REQUEST_ROUND_TRIPS * self.round_trip_s)

    # --- the link -------------------------------------------------------------------------------------
    async def run(self) -> None:
        """Keep the link until cancelled."""
        failures, errors = 0, ConnectionErrors("peers")
        try:
            while True:
                was_idle, duration_s = await self._wait_until_used(), 0.0
                with errors.contained(lambda: self._dialled.set()):  # `_connect` replaces the event
                    duration_s = await self._connect(is_restoring=self._reported and not was_idle)
                if duration_s >= STABLE_LINK_S:
                    failures = 0
                    continue  # a working link broke: the first retry comes at once
                self._report(False)
                await trio.sleep(self._retry_delay(failures))
                failures += 1
        finally:
            self._report(False)
            self._dialled.set()
            with trio.CancelScope(shield=True):
                await self._pool.aclose()

    def _retry_delay(self, failures: int) -> float:
        longest = min(RETRY_DELAY_MAX_S, RETRY_DELAY_FIRST_S * 2.0 ** min(failures, 16))
        return self._context.chance.uniform(longest / 2, longest)

    async def _wait_until_used(self) -> bool:
        """Wait while the link is not needed. Returns whether that was so."""
        if not self._is_idle():
            return False
        self._used = trio.Event()
        await self._used.wait()
        return True

    def _is_idle(self) -> bool:
        is_unused = trio.current_time() - self._used_at > UNUSED_TIMEOUT_S and not self._calls
        return is_unused and self._context.is_on_demand()

    async def _connect(self, *, is_restoring: bool) -> float:
        """Dial, and serve the link until it ends. Returns how long it lasted. `is_restoring`: the last link
        has just broken, and counts as lost unless there is soon a new one."""
        wire: Wire | None = None
        if is_restoring:  # only on the known route, so that the loss of a node is reported soon
            with trio.move_on_after(self._grace_s + DIAL_ROUND_TRIPS * self.round_trip_s):
                wire = await self._dial(hello.CONTROL, self.through)
        else:
            wire, self.through = await self._dial_any_route(hello.CONTROL)
        if wire is None:
            self._dialled.set()
            return 0.0
        link = Link(wire, self._receive, pings=True, defer=self._context.defer)
        if self._reported and self.hello is not None and wire.peer.start != self.hello.start:
            self._report(False)  # the node has restarted, even if that was quick
        self.hello, self.link = wire.peer, link
        self._links_made += 1
        since = trio.current_time()
        self._report(True)
        self._dialled.set()
        route = {"through": self.through.hex()} if self.through else {}
        log.info("link_opened", peer=self.node.hex(), address=self.address, boot=wire.peer.boot, **route)
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._avoid_silence, link)
                if self.through:
                    nursery.start_soon(self._leave_tunnel, link)
                ended = await link.run()
                nursery.cancel_scope.cancel()
        finally:
            self.link = None
            self._dialled = trio.Event()
            self._fail_calls(link)
            await self._pool.aclose()  # its idle connections have probably broken too
        self._last_error = ended.detail
        # After a change of the route, the node is known to respond.
        self._grace_s = CONNECT_TIMEOUT_S if ended.code == REROUTED else RECONNECT_GRACE_S
        event = "link_closed" if ended.code in (IDLE, REROUTED) else "link_lost"
        log.info(event, peer=self.node.hex(), code=ended.code, detail=ended.detail)
        return trio.current_time() - since

    def _fail_calls(self, link: Link) -> None:
        """Fail all pending requests. Those still in the queue were certainly not sent."""
        text = f"node {self.node.hex()}: the link broke"
        for number, task in self._calls.items():
            error = PeerUnreachable(f"{text} before it was sent") if link.unsent(number) else PeerSilent(text)
            trio.lowlevel.reschedule(task, outcome.Error(error))
        self._calls.clear()

    # --- routes ---------------------------------------------------------------------------------------
    @without_portal
    async def _avoid_silence(self, link: Link) -> None:
        """Replace a silent link if the node responds through a tunnel. That is before writes time out, and
        long before the link counts as broken."""
        while True:
            await link.checked()
            if link.is_silent:
                self.route.doubted.set()
            helper = self._next_helper() if link.is_silent else None
            if helper is not None and await self._responds(helper) and link.is_silent:
                return self._reroute(link, helper)

    async def _leave_tunnel(self, link: Link) -> None:
        """Replace a link in a tunnel when the node responds directly."""
        await trio.sleep(DIRECT_RETRY_DELAY_S)
        while not await self._responds(DIRECT):
            await trio.sleep(DIRECT_RETRY_DELAY_S)
        with trio.move_on_after(CALLS_END_S):
            while self._calls:
                await trio.sleep(CALLS_POLL_S)
        self._reroute(link, DIRECT)

    async def use_segments(self, segment_bytes: int) -> None:
        """Replace all connections by ones with smaller segments."""
        if self.route.segment_bytes != segment_bytes:
            self.route.segment_bytes = segment_bytes
            if self.link is not None:
                self._reroute(self.link, DIRECT)
            await self._pool.aclose()

    def _reroute(self, link: Link, through: bytes) -> None:
        self.through = through
        link.end(REROUTED, f"it responds through node {through.hex()}" if through else "it responds directly")

    async def _responds(self, through: bytes) -> bool:
        """Try a route. It uses the bulk lane, because a new control link would replace the present one."""
        wire = await self._dial(hello.BULK, through)
        if wire is not None:
            await wire.aclose()
        return wire is not None

    def _next_helper(self) -> bytes | None:
        """Return the node through which to try a tunnel: the nearest one, and after failures each in turn."""
        helpers = self._context.helpers(self.node)
        if not helpers:
            return None
        self._tunnel_attempts += 1
        return helpers[(self._tunnel_attempts - 1) % len(helpers)].node

    async def _dial_any_route(self, lane: str) -> tuple[Wire | None, bytes]:
        """Try the last route, the direct one, and a tunnel. Returns the connection and its route."""
        for through in dict.fromkeys((self.through, DIRECT)):
            if (wire := await self._dial(lane, through)) is not None:
                return wire, through
        helper = self._next_helper()
        if helper is not None and (wire := await self._dial(lane, helper)) is not None:
            return wire, helper
        return None, DIRECT

    async def connect(self) -> trio.abc.Stream:
        """Open a direct connection, without a handshake. Raises OSError."""
        route, transport = self.route, self._context.transport
        return await sockets.connect(route.target, CONNECT_TIMEOUT_S, transport, route.segment_bytes)

    async def _tunnel(self, through: bytes) -> trio.abc.Stream:
        """Open a connection through another node, without a handshake. Raises LinkBroken."""
        helper = next((peer for peer in self._context.helpers(self.node) if peer.node == through), None)
        wire = await helper._dial(hello.BULK, DIRECT) if helper is not None else None
        if wire is None:
            raise LinkBroken(BROKEN, f"no tunnel through node {through.hex()}")
        return await tunnels.open_tunnel(wire, self.node)

    async def _dial(self, lane: str, through: bytes) -> Wire | None:
        """Connect and do the handshake. Returns None if that fails; `_last_error` and the log have the
        reason."""
        context = self._context
        try:
            mine = msgspec.structs.replace(context.me, lane=lane)
            transport = await (self._tunnel(through) if through else self.connect())
            wire = await open_wire(transport, context.tls_context(), mine, self.node, context.admits)
            if not through:
                self.route.connected()
            return wire
        except OSError as error:
            code, detail = BROKEN, str(error)
        except LinkBroken as broken:
            code, detail = broken.code, broken.detail
        except LinkRefused as refused:
            code, detail = refused.refusal.code, refused.refusal.detail
            if refused.by_peer and refused.name == Name(context.me.cluster, self.node):
                context.on_refusal(refused.refusal)  # only if the refusing node is really this peer
        if not through:  # operators need to know why there is no direct connection
            self._last_error = f"{code}: {detail}"
            if not self.route.trouble:
                self.route.doubted.set()
        context.rejections.note("link_failed", code, detail, self.node.hex())
        return None

    async def _open_bulk(self) -> Wire:
        wire, _ = await self._dial_any_route(hello.BULK)
        if wire is None:
            raise PeerUnreachable(f"node {self.node.hex()}: {self._last_error}")
        wire.reset_on_close()
        return wire

    def _report(self, connected: bool) -> None:
        if connected != self._reported:
            self._reported = connected
            self._since = trio.current_time()
            if not connected:
                self.route.doubted.set()
            self._context.on_connected(self.node, connected)

    def _receive(self, frame: Frame) -> None:
        if frame.kind == frames.RESPONSE:
            task = self._calls.pop(frame.request, None)
            if task is not None:  # otherwise the caller has stopped waiting
                trio.lowlevel.reschedule(task, outcome.Value(frame.body))
        elif frame.kind == frames.GOSSIP:
            self._use()
            self._context.on_gossip(self.node, frame.body)
        elif self.link is not None:
            if frame.kind == frames.PONG:
                self._round_trips_s.append(min(self.link.pong_received(frame.request), ROUND_TRIP_S_MAX))
                if self._is_idle():
                    self.link.end(IDLE, f"not used for {UNUSED_TIMEOUT_S:g} s")
            else:
                self._receive_refusal(self.link, frame)

    def _check_response(self, request: Any, response: Any) -> None:
        expected = messages.RESPONSES.get(type(request))
        if expected is None or isinstance(response, expected):
            return
        detail = f"the response to {type(request).__name__} was {type(response).__name__}"
        if self.link is not None:
            self.link.end(BAD_FRAME, detail)
        raise PeerSilent(f"node {self.node.hex()}: {detail}")

    def _decode(self, body: bytes) -> Any:
        try:
            return messages.decode_response(body)
        except msgspec.DecodeError as error:
            if self.link is not None:
                self.link.end(BAD_FRAME, f"a response that cannot be decoded: {error}")
            raise PeerSilent(f"node {self.node.hex()}: its response cannot be decoded") from None

    def _receive_refusal(self, link: Link, frame: Frame) -> None:
        try:
            refusal = hello.decode_refusal(frame.body)
        except msgspec.DecodeError as error:
            link.end(BAD_FRAME, f"a refusal that cannot be decoded: {error}")
            return
        self._context.rejections.note("refused_by_peer", refusal.code, refusal.detail, self.node.hex())
        link.end(refusal.code, refusal.detail)
        self._context.on_refusal(refusal)

    def recheck(self) -> None:
        """End the link if the peer is no longer admitted."""
        link = self.link
        if link is not None and (refusal := self._context.admits(link.wire.peer)) is not None:
            self._context.rejections.note("link_ended", refusal.code, refusal.detail, self.node.hex())
            link.end(refusal.code, refusal.detail, refusal)

    @property
    def round_trip_s(self) -> float:
        """The longer of the last two round trips; 0 before the first."""
        return max(self._round_trips_s, default=0.0)

    @property
    def is_direct(self) -> bool:
        """Whether a direct connection probably works."""
        return self._reported and not self.through and not (self.link is not None and self.link.is_silent)

    @property
    def is_lost(self) -> bool:
        """Whether there is no link, although this node tried to open one."""
        return not self._reported

    @property
    def unreachable_s(self) -> float:
        """Seconds since the link was lost or this object was created; 0 while there is one, or if it was
        closed because it was not used."""
        return 0.0 if self._reported else trio.current_time() - self._since

    def statistics(self) -> PeerStatistics:
        link, peer = self.link, self.hello
        return PeerStatistics(
            address=self.address,
            connected=link is not None,
            version=(hello.common_version(self._context.me, peer) or 0) if link and peer else 0,
            level=peer.level if peer else 0,
            round_trip_s=link.round_trip_s if link else None,
            calls=len(self._calls),
            streams=self._pool.streams,
            queued_bytes=link.queued_bytes if link else 0,
            queued_frames=link.queued_frames if link else 0,
            raft_sent=self._raft_sent,
            raft_dropped=self._raft_dropped,
            pulled_bytes=self._pool.pulled_bytes,
            links_made=self._links_made,
            last_error=self._last_error,
            through=self.through if self._reported else DIRECT,
            trouble=self.route.trouble,
            mtu=self.route.mtu,
        )
