"""Checks the direct route to each other node, and repairs it where that is possible.

An open link says little about the network: firewalls let old connections pass, and pings fit into any packet.
So a check opens a new connection, and exchanges one full packet in each direction.

    finding                          consequence for the `Route`
    no connection                    `trouble` has the reason, and the node's name is looked up again
    only small packets arrive        connections use small segments, and `mtu` has the measured limit
    another address leads to it      that one becomes the `target`; certificates decide who answers there
"""

import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec
import trio

from cluster.connection_errors import ConnectionErrors
from cluster.peers import addresses, bulk, frames, hello, messages, sockets
from cluster.peers.client import CONNECT_TIMEOUT_S, DIAL_ROUND_TRIPS, Peer, PeerContext
from cluster.peers.errors import PeerRefused, PeerSilent
from cluster.peers.handshake import HANDSHAKE_TIMEOUT_S, LinkBroken, LinkRefused, Wire, open_wire
from cluster.peers.rejections import log

CHECK_INTERVAL_S: Final = 5.0  # for each route in a cluster of up to three nodes
FURTHER_NODE_S: Final = 10.0  # added for each further node, because handshakes are dear for idle nodes
RECHECK_INTERVAL_S: Final = 2.0  # for a route without connections
EXCHANGE_TIMEOUT_S: Final = 1.0  # for the handshake and the packets, on a short route
PATIENCE: Final = 4  # full packets get this many times the time that small ones have needed
FULL: Final = 0  # in place of a segment size: that of the interface
SMALL_SEGMENT_BYTES: Final = 536  # every network carries these (RFC 9293 §3.7.1)
ETHERNET_SEGMENT_BYTES: Final = 1460
JUMBO_SEGMENT_BYTES: Final = 8960
HEADER_BYTES: Final = {False: 40, True: 60}  # of IP and TCP, by whether it is IPv6


class RouteChecks:
    """The checks of one node. `last_good` maps the name and port of a member to the numeric address at which
    it answered last. After a start, it only replaces a lookup that fails: a copy of a cluster, with names
    that lead to the copies, must not call the originals. `further` may lead to any member."""

    def __init__(
        self,
        context: PeerContext,
        peers: Mapping[bytes, Peer],
        last_good: Mapping[str, str],
        further: Sequence[str],
    ) -> None:
        self._context = context
        self._peers = peers
        self._last_good = dict(last_good)
        self.further = [address for address in further if address != context.me.address]
        self._errors = ConnectionErrors("peers")

    @property
    def last_good(self) -> dict[str, str]:
        used = {peer.address for peer in self._peers.values()}
        return {address: target for address, target in self._last_good.items() if address in used}

    async def watch(self, peer: Peer) -> None:
        """Check the route to a peer until cancelled."""
        route = peer.route
        with self._errors.contained():
            await self._locate(peer)
        while True:
            usual_s = CHECK_INTERVAL_S + FURTHER_NODE_S * max(0, len(self._peers) - 2)
            usual_s *= self._context.chance.uniform(0.75, 1.25)
            with trio.move_on_after(RECHECK_INTERVAL_S if route.trouble else usual_s):
                await route.doubted.wait()
            route.doubted = trio.Event()
            with self._errors.contained():
                await self._check(peer)
                if route.trouble or addresses.is_name(route.target):
                    await self._locate(peer)

    # --- addresses ------------------------------------------------------------------------------------
    async def search(self, address: str) -> None:
        """While a peer cannot be reached, find out who answers at this address. Runs until cancelled."""
        while True:
            await trio.sleep(RECHECK_INTERVAL_S)
            if any(map(_is_missed, self._peers.values())):
                with self._errors.contained():
                    await self._find(await self._look_up(address), _is_missed)

    async def _locate(self, peer: Peer) -> None:
        """Return to the peer's own address, if that works. Its name may also have got another one."""
        route = peer.route
        if not addresses.is_name(peer.address) and route.target == peer.address:
            return
        if candidates := await self._look_up(peer.address):
            await self._find(candidates, lambda answering: answering is peer)
        elif route.target == peer.address:
            route.target = self._last_good.get(peer.address, peer.address)

    async def _look_up(self, address: str) -> list[str]:
        try:
            return await sockets.look_up(address)
        except OSError as error:
            self._context.rejections.note("lookup_failed", "lookup", str(error), address)
            return []

    async def _find(self, candidates: Sequence[str], is_wanted: Callable[[Peer], bool]) -> None:
        """Use the first address at which a wanted peer answers."""
        for numeric in candidates:
            with suppress(OSError, LinkBroken, LinkRefused):  # the checks name the reason
                wire = await self._handshake(await self._connect(numeric, SMALL_SEGMENT_BYTES), None)
                await wire.aclose()
                peer = self._peers.get(wire.peer.node)
                if peer is not None and is_wanted(peer):
                    return self._use(peer, numeric)

    def _use(self, peer: Peer, numeric: str) -> None:
        if numeric != peer.route.target:
            log.info("address_found", peer=peer.node.hex(), address=numeric)
        peer.route.target = numeric
        if addresses.is_name(peer.address):
            self._last_good[peer.address] = numeric
        peer.route.connected()
        peer.dialled_us()

    # --- connections and packets ----------------------------------------------------------------------
    async def _check(self, peer: Peer) -> None:
        route, connections = peer.route, peer.route.connections
        timeout_s = EXCHANGE_TIMEOUT_S + DIAL_ROUND_TRIPS * peer.round_trip_s
        if not await self._exchange(peer, FULL, timeout_s):
            if route.mtu:
                log.info("large_packets_arrive", peer=peer.node.hex())
            route.mtu = route.segment_bytes = 0
            return route.connected()
        began = trio.current_time()
        if reason := await self._exchange(peer, SMALL_SEGMENT_BYTES, HANDSHAKE_TIMEOUT_S):
            if route.connections == connections:  # otherwise the node has returned meanwhile
                route.trouble = reason
            return None
        route.connected()
        if not route.mtu:
            await self._check_mtu(peer, max(timeout_s, PATIENCE * (trio.current_time() - began)))

    async def _check_mtu(self, peer: Peer, timeout_s: float) -> None:
        """Use small segments if only these arrive, and measure the limit. A busy link loses packets of any
        size, so each result must be repeated."""

        async def arrives(segment_bytes: int) -> bool:
            return not await self._exchange(peer, segment_bytes, timeout_s)

        async def is_limit(arriving: int, lost: int) -> bool:
            return not await arrives(lost) and await arrives(arriving) and not await arrives(lost)

        if not await is_limit(SMALL_SEGMENT_BYTES, FULL):
            return
        await peer.use_segments(SMALL_SEGMENT_BYTES)
        arriving, lost, middle = SMALL_SEGMENT_BYTES, JUMBO_SEGMENT_BYTES, ETHERNET_SEGMENT_BYTES
        while lost - arriving > 1:
            arriving, lost = (middle, lost) if await arrives(middle) else (arriving, middle)
            middle = (arriving + lost) // 2
        if await is_limit(arriving, lost):
            peer.route.mtu = arriving + HEADER_BYTES[peer.route.target.startswith("[")]
            log.warning("large_packets_lost", peer=peer.node.hex(), mtu=peer.route.mtu)

    async def _exchange(self, peer: Peer, segment_bytes: int, timeout_s: float) -> str:
        """Send a full segment on a new connection, and receive one. Returns why that failed; empty if it
        worked. A node below feature level 13 refuses the request, so only the way there is checked."""
        try:
            stream = await self._connect(peer.route.target, segment_bytes)
            request = messages.encode(messages.Echo(bytes(_segment_bytes(stream))))
            with trio.fail_after(timeout_s):
                wire = await self._handshake(stream, peer.node)
                try:
                    await wire.send(frames.encode(frames.REQUEST, request, 1))
                    async for _ in bulk.Chunks(wire, timeout_s, lambda size: None):
                        pass
                finally:
                    await wire.aclose()
        except (trio.TooSlowError, PeerSilent):
            return f"a connection opens, but there is no response within {timeout_s:.0f} s"
        except PeerRefused:
            return ""
        except LinkRefused as refused:
            return str(refused.refusal)
        except (OSError, LinkBroken) as error:
            return str(error)
        return ""

    async def _connect(self, address: str, segment_bytes: int) -> trio.abc.Stream:
        stream = await sockets.connect(address, CONNECT_TIMEOUT_S, self._context.transport, segment_bytes)
        sockets.reset_on_close(stream)  # otherwise it would keep one of the peer's few bulk connections
        return stream

    async def _handshake(self, stream: trio.abc.Stream, node: bytes | None) -> Wire:
        context = self._context
        mine = msgspec.structs.replace(context.me, lane=hello.BULK)
        return await open_wire(stream, context.tls_context(), mine, node, context.admits)


def _is_missed(peer: Peer) -> bool:
    return peer.is_lost or bool(peer.route.trouble)


def _segment_bytes(stream: trio.abc.Stream) -> int:
    if not isinstance(stream, trio.SocketStream):
        return ETHERNET_SEGMENT_BYTES
    return min(stream.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG), JUMBO_SEGMENT_BYTES)
