"""The accepting side of links: identifies peers that connect, and passes their requests to handlers.

Each node sends its frames and requests on the link that it dialled itself. So a link accepted here transports
those of the peer, and the responses of this node.
"""

import ssl
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from typing import Any, Final

import msgspec
import trio

from cluster.beat import Defer
from cluster.peers import bulk, frames, hello, messages, tunnels
from cluster.peers.errors import PeerRefused
from cluster.peers.frames import Frame
from cluster.peers.handshake import BAD_FRAME, LinkBroken, LinkRefused, Wire, accept_wire
from cluster.peers.hello import Admits, Hello, Refusal
from cluster.peers.link import OVERFULL, Link
from cluster.peers.messages import (
    OVERLOADED,
    UNKNOWN_REQUEST,
    Describe,
    Echo,
    Failed,
    Join,
    JoinStandby,
    OpenTunnel,
)
from cluster.peers.rate_limit import RateLimit
from cluster.peers.rejections import Rejections, log
from cluster.portals import call_with_portal, without_portal

HANDSHAKES_MAX: Final = 128  # at the same time; each uses a socket, 40 KB and up to 10 s
HANDSHAKES_OF_ADDRESS_MAX: Final = 32  # seven nodes on one machine may connect at once
UNAUTHENTICATED_LINKS_MAX: Final = 8  # links without a certificate at the same time
UNAUTHENTICATED_REQUESTS_MAX: Final = 4  # on one such link
UNAUTHENTICATED_TIMEOUT_S: Final = 30.0  # for such a link: a Join waits for a majority of the meta group
IN_FLIGHT_MAX: Final = 2048  # requests of one peer at the same time
BULK_OF_NODE_MAX: Final = 8  # bulk connections of one node; its pool uses fewer

INTERNAL: Final = "internal"
UNAUTHENTICATED_REQUEST_TYPES: Final = (Describe, Join, JoinStandby)

Handler = Callable[[bytes, Any], Awaitable[Any]]
StreamHandler = Callable[[bytes, Any], AsyncIterator[bytes]]


class PeerServer:
    """The handlers, and the accepted links."""

    def __init__(
        self,
        me: Hello,
        admits: Admits,
        rejections: Rejections,
        on_refusal: Callable[[Refusal], None],
        connect: Callable[[bytes], Awaitable[trio.abc.Stream]],
        defer: Defer,
    ) -> None:
        """`connect` opens a connection to a member, for a tunnel, or raises PeerRefused."""
        self.handlers: dict[type, Handler] = {}
        self.instant_handlers: dict[type, Callable[[bytes, Any], Any]] = {}
        self.stream_handlers: dict[type, StreamHandler] = {Echo: _echo}
        self.raft_listeners: list[Callable[[bytes, bytes], None]] = []
        self.gossip_listeners: list[Callable[[bytes, bytes], None]] = []
        self.hello_listeners: list[Callable[[Hello], None]] = []
        self.in_flight = 0
        self.streamed_bytes = 0
        self._me = me
        self._admits = admits
        self._rejections = rejections
        self._on_refusal = on_refusal  # a peer refused this node
        self._links: dict[bytes, Link] = {}  # the latest link of each node
        self._bulk: dict[Wire, trio.CancelScope] = {}
        self._idle: dict[Wire, None] = {}  # the bulk connections that await a request, the latest last
        self._connect = connect
        self._defer = defer
        self._tunnels: set[Wire] = set()  # the bulk connections that have become tunnels
        self._handshakes: Counter[str] = Counter()
        self._rate_limit = RateLimit()
        self._unauthenticated_links = 0

    @property
    def links(self) -> int:
        return len(self._links)

    @property
    def callers(self) -> tuple[bytes, ...]:
        """The nodes whose links to this one work."""
        return tuple(node for node, link in self._links.items() if not link.is_silent)

    def send_gossip(self, node: bytes, frame: bytes) -> bool:
        """Send a frame that may get lost. Returns whether there is a link that `node` has opened."""
        link = self._links.get(node)
        if link is None or link.ended:
            return False
        link.send(frame)
        return True

    def gossip_received(self, node: bytes, body: bytes) -> None:
        for listener in self.gossip_listeners:
            listener(node, body)

    def recheck(self) -> None:
        """End links whose nodes are no longer admitted, because the list of members has changed."""
        for link in list(self._links.values()):
            if (refusal := self._admits(link.wire.peer)) is not None:
                self._rejections.note("link_ended", refusal.code, refusal.detail, link.wire.peer.node.hex())
                link.end(refusal.code, refusal.detail, refusal)
        for wire, scope in list(self._bulk.items()):
            if self._admits(wire.peer) is not None:
                scope.cancel()

    async def accept(self, transport: trio.abc.Stream, context: ssl.SSLContext) -> None:
        """Serve one connection until it ends, and close it. Errors of the peer raise no exception."""
        address = _address(transport)
        if (
            self._handshakes.total() >= HANDSHAKES_MAX
            or self._handshakes[address] >= HANDSHAKES_OF_ADDRESS_MAX
        ):
            self._rejections.note(
                "handshake_refused", hello.BUSY, "too many handshakes at the same time", address
            )
            await trio.aclose_forcefully(transport)
            return
        self._handshakes[address] += 1
        try:
            wire = await accept_wire(transport, context, self._me, self._admits)
        except LinkBroken as broken:
            self._rejections.note("handshake_failed", broken.code, broken.detail, address)
            return
        except LinkRefused as refused:
            self._refused(refused, address)
            return
        finally:
            self._handshakes[address] -= 1
            if not self._handshakes[address]:
                del self._handshakes[address]
        try:
            await self._serve(wire, address)
        finally:
            await wire.aclose()

    def _refused(self, refused: LinkRefused, address: str) -> None:
        peer = refused.name.node.hex() if refused.name else address
        event = "refused_by_peer" if refused.by_peer else "peer_refused"
        self._rejections.note(event, refused.refusal.code, refused.refusal.detail, peer)

    async def _serve(self, wire: Wire, address: str) -> None:
        if not wire.peer.node:
            await self._serve_unauthenticated(wire, address)
        elif wire.peer.lane == hello.BULK:
            await self._serve_bulk(wire)
        else:
            await self._serve_control(wire)

    # --- the control lane -----------------------------------------------------------------------------
    async def _serve_control(self, wire: Wire) -> None:
        node = wire.peer.node
        async with trio.open_nursery() as nursery:
            link = Link(
                wire, lambda frame: self._receive(link, frame, nursery), pings=False, defer=self._defer
            )
            older = self._links.get(node)
            self._links[node] = link
            if older is not None:
                older.end("replaced", "the peer made a new link")
            for listener in self.hello_listeners:
                listener(wire.peer)
            try:
                await link.run()
            finally:
                if self._links.get(node) is link:
                    del self._links[node]
            nursery.cancel_scope.cancel()  # responses to these requests could not be sent

    def _receive(self, link: Link, frame: Frame, nursery: trio.Nursery) -> None:
        if frame.kind == frames.RAFT:
            for listener in self.raft_listeners:
                listener(link.wire.peer.node, frame.body)
        elif frame.kind == frames.REQUEST:
            self._receive_request(link, frame, nursery)
        elif frame.kind == frames.GOSSIP:
            self.gossip_received(link.wire.peer.node, frame.body)
        elif frame.kind == frames.PING:
            link.ping_received(frame.request)
        else:
            self._receive_refusal(link, frame)

    def _receive_request(self, link: Link, frame: Frame, nursery: trio.Nursery) -> None:
        node, request = link.wire.peer.node, _request_in(frame)
        if (handler := self.instant_handlers.get(type(request))) is not None:
            try:
                response = _response(frame, handler(node, request))
            except Exception as error:  # noqa: BLE001  # the peer gets it
                response = _response(frame, self._failure(node, error))
            if frame.request != frames.ONE_WAY:
                self._respond(link, response)
        elif link.requests >= IN_FLIGHT_MAX:
            self._rejections.counts[OVERLOADED] += 1
            failed = Failed(OVERLOADED, f"{IN_FLIGHT_MAX} requests of this node are in progress")
            self._respond(link, _response(frame, failed))
        else:
            link.requests += 1
            self.in_flight += 1
            nursery.start_soon(self._respond_on, link, frame, request)

    @without_portal
    async def _respond_on(self, link: Link, frame: Frame, request: Any) -> None:
        try:
            with trio.CancelScope() as scope:
                if frame.deadline_ms:
                    scope.deadline = trio.current_time() + frame.deadline_ms / 1000
                self._respond(link, await self._handle_request(link.wire.peer.node, frame, request))
        finally:
            link.requests -= 1
            self.in_flight -= 1

    def _respond(self, link: Link, response: bytes) -> None:
        if not link.send(response) and link.ended is None:
            link.end(OVERFULL, "the peer does not accept its responses")

    def _receive_refusal(self, link: Link, frame: Frame) -> None:
        try:
            refusal = hello.decode_refusal(frame.body)
        except msgspec.DecodeError as error:
            link.end(BAD_FRAME, f"a refusal that cannot be decoded: {error}")
            return
        self._rejections.note("refused_by_peer", refusal.code, refusal.detail, link.wire.peer.node.hex())
        link.end(refusal.code, refusal.detail)
        self._on_refusal(refusal)

    async def _handle_request(self, node: bytes, frame: Frame, request: Any) -> bytes:
        """Call the handler, and return a frame with its response or with the error."""
        if isinstance(request, Failed):
            return _response(frame, request)
        try:
            handler = self.handlers.get(type(request))
            if handler is None or (not node and not isinstance(request, UNAUTHENTICATED_REQUEST_TYPES)):
                raise PeerRefused(UNKNOWN_REQUEST, f"{type(request).__name__} is not served here")
            return _response(frame, await call_with_portal(handler, node, request))
        except Exception as error:  # noqa: BLE001  # the peer gets it
            return _response(frame, self._failure(node, error))

    def _failure(self, node: bytes, error: Exception) -> Failed:
        """An unexpected exception is a bug: it is logged in full, and the peer gets only its type."""
        if isinstance(error, msgspec.DecodeError):
            return Failed(UNKNOWN_REQUEST, str(error))
        if isinstance(error, PeerRefused):
            return Failed(error.code, error.detail, error.leader)
        log.error("peer_request_failed", peer=node.hex(), exc_info=error)
        self._rejections.counts[INTERNAL] += 1
        return Failed(INTERNAL, type(error).__name__)

    # --- the bulk lane --------------------------------------------------------------------------------
    async def _serve_bulk(self, wire: Wire) -> None:
        node = wire.peer.node
        if not self._make_room(node):
            refusal = Refusal(
                hello.BUSY, f"{BULK_OF_NODE_MAX} bulk connections of this node are open already"
            )
            self._rejections.note("peer_refused", refusal.code, refusal.detail, node.hex())
            await wire.refuse(refusal)
            return
        try:
            with trio.CancelScope() as scope:
                self._bulk[wire] = scope
                while (frame := await self._next_request(wire)) is not None:
                    await self._serve_stream(wire, frame)
                    if wire in self._tunnels:
                        break
        except LinkBroken as broken:
            self._rejections.counts[broken.code] += 1
        finally:
            self._bulk.pop(wire, None)
            self._tunnels.discard(wire)

    def _make_room(self, node: bytes) -> bool:
        """Return whether the node may open another bulk connection. At the limit, its longest idle one ends,
        because connections that it closed during an outage still seem open here."""
        if sum(wire.peer.node == node for wire in self._bulk.keys() - self._tunnels) < BULK_OF_NODE_MAX:
            return True
        for wire in self._idle:
            if wire.peer.node == node and wire in self._bulk:
                self._bulk.pop(wire).cancel()
                return True
        return False

    async def _next_request(self, wire: Wire) -> Frame | None:
        self._idle[wire] = None
        try:
            return await _next(wire, bulk.REQUEST_TIMEOUT_S)
        finally:
            del self._idle[wire]

    async def _serve_stream(self, wire: Wire, frame: Frame) -> None:
        node = wire.peer.node
        try:
            request = messages.decode_request(frame.body)
            if isinstance(request, OpenTunnel):
                return await self._serve_tunnel(wire, request.node)
            handler = self.stream_handlers.get(type(request))
            if handler is None:
                raise PeerRefused(UNKNOWN_REQUEST, f"{type(request).__name__} is not served here")
            chunks: Any = handler(node, request)
            if hasattr(chunks, "aclose"):
                async with aclosing(chunks):
                    await bulk.send_stream(wire, chunks, self._count_streamed)
            else:
                await bulk.send_stream(wire, chunks, self._count_streamed)
            return
        except LinkBroken:
            raise
        except Exception as error:  # noqa: BLE001  # the peer gets it
            failed = self._failure(node, error)
        await bulk.send_frame(wire, frames.encode(frames.FAILED, messages.encode(failed), frame.request))

    async def _serve_tunnel(self, wire: Wire, target: bytes) -> None:
        """Raises PeerRefused, LinkBroken."""
        self._tunnels.add(wire)
        if len(self._tunnels) > tunnels.TUNNELS_MAX:
            raise PeerRefused(OVERLOADED, f"{tunnels.TUNNELS_MAX} tunnels lead through this node already")
        await tunnels.carry(wire, await self._connect(target))

    def _count_streamed(self, size: int) -> None:
        self.streamed_bytes += size

    # --- without a certificate ------------------------------------------------------------------------
    async def _serve_unauthenticated(self, wire: Wire, address: str) -> None:
        now = round(trio.current_time() * 1000)
        if self._unauthenticated_links >= UNAUTHENTICATED_LINKS_MAX or not self._rate_limit.admits(now):
            refusal = Refusal(hello.BUSY, "too many nodes are joining; try again")
            self._rejections.note("unauthenticated_peer_refused", refusal.code, refusal.detail, address)
            await wire.refuse(refusal)
            return
        self._unauthenticated_links += 1
        try:
            with trio.move_on_after(UNAUTHENTICATED_TIMEOUT_S):
                for _ in range(UNAUTHENTICATED_REQUESTS_MAX):
                    if (frame := await _next(wire, UNAUTHENTICATED_TIMEOUT_S)) is None:
                        return
                    await wire.send(await self._handle_request(b"", frame, _request_in(frame)))
        except LinkBroken as broken:
            self._rejections.counts[broken.code] += 1
        finally:
            self._unauthenticated_links -= 1


async def _echo(_: bytes, request: Echo) -> AsyncIterator[bytes]:
    yield request.padding


def _request_in(frame: Frame) -> Any:
    """Return the request, or the `Failed` that answers an unreadable one."""
    try:
        return messages.decode_request(frame.body)
    except msgspec.DecodeError as error:
        return Failed(UNKNOWN_REQUEST, str(error))


def _response(request: Frame, response: Any) -> bytes:
    return frames.encode(frames.RESPONSE, messages.encode(response), request.request)


async def _next(wire: Wire, wait_s: float) -> Frame | None:
    """Return the next request on a link without pipelining; None if the peer closes the link or is silent."""
    received: list[Frame] = []
    with trio.move_on_after(wait_s):
        try:
            while not received:
                received = await wire.receive()
        except LinkBroken as broken:
            if broken.code == BAD_FRAME:
                raise
            return None
    if not received or received[0].kind == frames.REFUSAL:
        return None
    if len(received) > 1 or wire.reader.kept:
        raise LinkBroken(BAD_FRAME, "a request before the response to the previous one")
    return received[0]


def _address(transport: trio.abc.Stream) -> str:
    if isinstance(transport, trio.SocketStream):
        try:
            return str(transport.socket.getpeername()[0])
        except OSError:  # it has disconnected
            return "unknown"
    return "in memory"
