"""The links of a node: those that it dials to other members, and those that the other members have dialled.

They transport Raft frames, typed requests with their responses, and streams. Each node sends requests on the
link that it dialled, and receives them on those it accepted. So nodes need not agree on which one dials. If
the network blocks the connections between two nodes, these lead through a third one (`allow_tunnels`).

At first, a node keeps a link to every other member, and another node is reachable while there is one. After
`ask_membership`, links are opened on demand, and membership by gossip says who is reachable.
"""

import random
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Final

import msgspec
import trio

from cluster.beat import Defer, never
from cluster.connection_errors import ConnectionErrors
from cluster.peers import frames, hello, messages
from cluster.peers.certificates import Credentials, client_context, server_context
from cluster.peers.client import Peer, PeerContext, PeerStatistics
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.hello import Admits, Hello, Refusal
from cluster.peers.messages import Request, Response
from cluster.peers.rejections import Rejections
from cluster.peers.route_checks import RouteChecks
from cluster.peers.server import PeerServer
from cluster.peers.sockets import Transport, tcp
from cluster.peers.tunnels import NO_ROUTE, TUNNEL_LEVEL

__all__ = ["Links", "LinksStatistics", "PeerRefused", "PeerSilent", "PeerUnreachable", "introduction", "tcp"]

NEAR_S: Final = 0.05  # helpers are ordered by their round trips in steps of this size, so the order is stable


class LinksStatistics(msgspec.Struct, frozen=True):
    peers: dict[bytes, PeerStatistics]  # the peers that this node dials
    accepted: int  # links dialled by others
    requests: int  # requests of others in progress
    streamed_bytes: int  # sent in streams to others
    refused: dict[str, int]  # refused and broken links, by code
    callers: tuple[bytes, ...] = ()  # the nodes that have dialled the accepted links


def introduction(
    cluster: bytes, node: bytes, boot: int, start: bytes, level: int, address: str = ""
) -> Hello:
    """Make this node's Hello. `start`: START_BYTES random bytes of this start of the process."""
    versions = hello.VERSION_MIN, hello.VERSION_MAX
    return Hello(*versions, cluster, node, boot, start, level, hello.CONTROL, address)


class Links:
    """Call all methods in the event loop. Nothing happens unless `run` is running.

    `admits` decides on every Hello of a node with a certificate, on dialled and accepted links. `on_refused`
    is called when a peer says that this node is a stale copy or revoked: the node must stop then.
    """

    def __init__(
        self,
        me: Hello,
        credentials: Credentials,
        admits: Admits,
        *,
        on_refused: Callable[[Refusal], None] | None = None,
        transport: Transport = tcp,
        chance: random.Random | None = None,
        defer: Defer = never,
    ) -> None:
        self.rejections = Rejections()
        self._on_refused = on_refused
        self._connected_listeners: list[Callable[[bytes, bool], None]] = []
        self._is_alive: Callable[[bytes], bool] | None = None  # the opinion of membership by gossip
        self._allows_tunnels: Callable[[], bool] = lambda: False
        self._acceptor = PeerServer(
            me, admits, self.rejections, self._refused, self._connect_for_tunnel, defer
        )
        self._acceptor.hello_listeners.append(self._hello_received)
        self._errors = ConnectionErrors("peers")
        self._context = PeerContext(
            me=me,
            tls_context=lambda: self._client,
            admits=admits,
            transport=transport,
            rejections=self.rejections,
            chance=chance or random.Random(),
            on_connected=self._connection_changed,
            on_refusal=self._refused,
            on_gossip=self._acceptor.gossip_received,
            is_on_demand=lambda: self._is_alive is not None,
            helpers=self._helpers,
            defer=defer,
        )
        self._peers: dict[bytes, Peer] = {}
        self._scopes: dict[bytes, trio.CancelScope] = {}
        self._nursery: trio.Nursery | None = None
        self._checks: RouteChecks | None = None
        self._server: ssl.SSLContext
        self._client: ssl.SSLContext
        self.use_credentials(credentials)

    # --- requests of others ---------------------------------------------------------------------------
    def serve[R: Request](self, request: type[R], handler: Callable[[bytes, R], Awaitable[Response]]) -> None:
        """Call `handler(sender, request)` for requests of this type. The sender of a Describe or Join may be
        b"", a node without a certificate. A handler refuses a request with PeerRefused."""
        self._acceptor.instant_handlers.pop(request, None)
        self._acceptor.handlers[request] = handler

    def serve_at_once[R: Request](self, request: type[R], handler: Callable[[bytes, R], Response]) -> None:
        """Like `serve`, for a handler that never waits. It runs as the request arrives, without a task."""
        self._acceptor.instant_handlers[request] = handler

    def serve_stream[R: Request](
        self, request: type[R], handler: Callable[[bytes, R], AsyncIterator[bytes]]
    ) -> None:
        """Call `handler(sender, request)` for requests of this type, and send the bytes that it yields."""
        self._acceptor.stream_handlers[request] = handler

    # --- events ---------------------------------------------------------------------------------------
    def on_raft(self, listener: Callable[[bytes, bytes], None]) -> None:
        """Call `listener(sender, frame)` with each frame of Raft messages."""
        self._acceptor.raft_listeners.append(listener)

    def on_gossip(self, listener: Callable[[bytes, bytes], None]) -> None:
        """Call `listener(sender, message)` with each encoded message of `cluster.gossip.messages`."""
        self._acceptor.gossip_listeners.append(listener)

    def on_connected(self, listener: Callable[[bytes, bool], None]) -> None:
        """Call `listener(node, is_connected)` when this node has connected to a peer, or has lost the link
        and could not restore it at once."""
        self._connected_listeners.append(listener)

    def on_hello(self, listener: Callable[[Hello], None]) -> None:
        """Call `listener` with the Hello of each peer that connects to this node and is accepted."""
        self._acceptor.hello_listeners.append(listener)

    def _connection_changed(self, node: bytes, is_connected: bool) -> None:
        for listener in self._connected_listeners:
            listener(node, is_connected)

    def _hello_received(self, theirs: Hello) -> None:
        if (peer := self._peers.get(theirs.node)) is not None:
            peer.dialled_us()

    # --- tunnels --------------------------------------------------------------------------------------
    def allow_tunnels(self, is_allowed: Callable[[], bool]) -> None:
        """While `is_allowed` returns True, connect through other nodes to those that cannot be reached
        directly."""
        self._allows_tunnels = is_allowed

    def _helpers(self, node: bytes) -> list[Peer]:
        """Return the peers through which a tunnel to `node` may lead, the nearest first. There are none if
        gossip says that no other node reaches it either."""
        if not self._allows_tunnels() or (self._is_alive is not None and not self._is_alive(node)):
            return []
        helpers = [
            peer
            for peer in self._peers.values()
            if peer.node != node and peer.is_direct and peer.hello and peer.hello.level >= TUNNEL_LEVEL
        ]
        return sorted(helpers, key=lambda peer: (int(peer.round_trip_s / NEAR_S), peer.node))

    async def _connect_for_tunnel(self, node: bytes) -> trio.abc.Stream:
        """Connect to a member for another one. Raises PeerRefused."""
        peer = self._peers.get(node)
        if peer is None or not peer.is_direct:
            raise PeerRefused(NO_ROUTE, "this node has no direct link to it")
        try:
            return await peer.connect()
        except OSError as error:
            raise PeerRefused(NO_ROUTE, str(error)) from None

    # --- checks of the direct routes ------------------------------------------------------------------
    def check_routes(self, last_good: Mapping[str, str], further: Sequence[str]) -> None:
        """Check the routes to all peers, as `RouteChecks` describes. Call it before `run`."""
        self._checks = RouteChecks(self._context, self._peers, last_good, further)

    @property
    def last_good(self) -> dict[str, str]:
        """The argument of `check_routes` for the next start."""
        return self._checks.last_good if self._checks is not None else {}

    @property
    def hindrance(self) -> str:
        """Why this node should not lead: its own network loses large packets. Empty if it does not. A single
        such route does not show at which end the fault is."""
        routes = [peer.route for peer in self._peers.values() if not peer.is_lost]
        mtus = [route.mtu for route in routes if route.mtu]
        is_here = len(mtus) > 1 and 2 * len(mtus) > len(routes)
        return f"its network loses packets above an MTU of {min(mtus)} bytes" if is_here else ""

    # --- requests to others ---------------------------------------------------------------------------
    def send_raft(self, node: bytes, frame: bytes) -> None:
        """Send a frame of Raft messages. It is dropped, and counted, if there is no link or its queue is
        full. Raises ValueError for a frame larger than `frames.FRAME_BYTES_MAX`."""
        peer = self._peers.get(node)
        if peer is not None:
            peer.send_raft(frame)

    def send_gossip(self, node: bytes, message: bytes) -> None:
        """Send an encoded message of `cluster.gossip.messages`, on a link of either side. It may get lost:
        without a link, it only causes one to be opened.

        Both nodes prefer the link that the one with the lower id has opened, so that one is enough."""
        peer, frame = self._peers.get(node), frames.encode(frames.GOSSIP, message)
        prefers_own = self._context.me.node < node and peer is not None and peer.link is not None
        if (prefers_own or not self._acceptor.send_gossip(node, frame)) and peer is not None:
            peer.send_gossip(frame)

    def broadcast(self, nodes: Iterable[bytes], request: Request) -> None:
        """Send a request that needs no response, and may get lost, to the reachable ones of these nodes."""
        frame = frames.encode(frames.REQUEST, messages.encode(request), frames.ONE_WAY)
        for node in filter(self.reachable, nodes):
            self._peers[node].send_one_way(frame)

    async def call(self, node: bytes, request: Request, *, deadline_s: float) -> Response:
        """Send a request and return the response. The node has `deadline_s` to respond; the measured time in
        transit is added. Raises PeerUnreachable, PeerSilent, PeerRefused."""
        response: Response = await self._peer(node).call(request, deadline_s)
        return response

    def stream(
        self, node: bytes, request: Request, *, idle_s: float
    ) -> AbstractAsyncContextManager[AsyncIterator[bytes]]:
        """Request a stream. `idle_s` limits each wait for its next bytes. Raises the errors of `call`, on
        entering and while reading. A stream that ends without an exception is complete."""
        return self._peer(node).stream(request, idle_s)

    def ask_membership(self, is_alive: Callable[[bytes], bool]) -> None:
        """From now on, `reachable` depends on `is_alive`, and links that are not used are closed."""
        self._is_alive = is_alive

    @property
    def asks_membership(self) -> bool:
        """Whether `reachable` depends on membership by gossip."""
        return self._is_alive is not None

    def reachable(self, node: bytes) -> bool:
        """Return whether `node` will probably respond to requests."""
        if self._is_alive is None:
            return self.connected(node)
        peer = self._peers.get(node)
        return peer is not None and not peer.is_lost and self._is_alive(node)

    def connected(self, node: bytes) -> bool:
        """Return whether this node has a link on which it can send requests to `node`."""
        peer = self._peers.get(node)
        return peer is not None and peer.link is not None

    def unreachable_s(self, node: bytes) -> float:
        """Return for how long there has been no link to `node`; 0 while there is one, and for unknown
        nodes."""
        peer = self._peers.get(node)
        return peer.unreachable_s if peer else 0.0

    def round_trip_s(self, node: bytes) -> float:
        """Return the measured round trip to `node`; 0 if there is none, as for this node itself."""
        peer = self._peers.get(node)
        return peer.round_trip_s if peer else 0.0

    def last_hello(self, node: bytes) -> Hello | None:
        """Return the Hello of the last connection to `node`."""
        peer = self._peers.get(node)
        return peer.hello if peer is not None else None

    def _peer(self, node: bytes) -> Peer:
        peer = self._peers.get(node)
        if peer is None:
            raise PeerUnreachable(f"node {node.hex()} is not a known member")
        return peer

    # --- members and certificates ---------------------------------------------------------------------
    def connect_to(self, members: Mapping[bytes, str]) -> None:
        """Keep links to exactly these nodes, node id → address, except this one. Unchanged links stay
        connected."""
        me = self._context.me.node
        addresses = {node: address for node, address in members.items() if node != me}
        for node, peer in list(self._peers.items()):
            if addresses.get(node) != peer.address:
                del self._peers[node]
                if (scope := self._scopes.pop(node, None)) is not None:
                    scope.cancel()
        for node, address in addresses.items():
            if node not in self._peers:
                peer = self._peers[node] = Peer(node, address, self._context)
                self._start(peer)

    def recheck(self) -> None:
        """Call `admits` again for every link, because members were revoked or registered a new start."""
        self._acceptor.recheck()
        for peer in self._peers.values():
            peer.recheck()

    def use_credentials(self, credentials: Credentials) -> None:
        """Use these files from the next handshake on, after a certificate was renewed. Raises BadCertificate
        and OSError; then the previous ones stay in use."""
        server, client = server_context(credentials), client_context(credentials)
        self._server, self._client = server, client

    def _refused(self, refusal: Refusal) -> None:
        if refusal.code in hello.FATAL and self._on_refused is not None:
            self._on_refused(refusal)

    # --- running --------------------------------------------------------------------------------------
    async def run(
        self,
        listeners: Sequence[trio.abc.Listener[trio.abc.Stream]] = (),
        *,
        task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Run until cancelled. `listeners` (`trio.open_tcp_listeners`) are closed at the end."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            try:
                for peer in self._peers.values():
                    self._start(peer)
                if self._checks is not None:
                    for address in self._checks.further:
                        nursery.start_soon(self._checks.search, address)
                if listeners:
                    await nursery.start(partial(trio.serve_listeners, self.accept, list(listeners)))
                task_status.started()
                await trio.sleep_forever()
            finally:
                self._nursery = None

    async def accept(self, transport: trio.abc.Stream) -> None:
        """Serve one incoming connection until it ends."""
        with self._errors.contained():
            await self._acceptor.accept(transport, self._server)

    def _start(self, peer: Peer) -> None:
        if self._nursery is not None:
            scope = self._scopes[peer.node] = trio.CancelScope()
            self._nursery.start_soon(_run_within, scope, peer, self._checks)

    def statistics(self) -> LinksStatistics:
        return LinksStatistics(
            {node: peer.statistics() for node, peer in self._peers.items()},
            self._acceptor.links,
            self._acceptor.in_flight,
            self._acceptor.streamed_bytes,
            dict(self.rejections.counts),
            self._acceptor.callers,
        )


async def _run_within(scope: trio.CancelScope, peer: Peer, checks: RouteChecks | None) -> None:
    with scope:
        async with trio.open_nursery() as nursery:
            if checks is not None:
                nursery.start_soon(checks.watch, peer)
            await peer.run()
