"""Connects two nodes through a third one, while the network between them is broken.

    opener ── bulk connection, `OpenTunnel` ──► helper ── TCP ──► target

The helper only copies bytes. Opener and target do their usual handshake inside the tunnel, so the helper can
neither read nor change what they send, and Raft, requests and streams work as on any other connection.
"""

from typing import Final

import structlog
import trio

from cluster.peers import bulk, frames, messages
from cluster.peers.errors import PeerRefused, PeerSilent
from cluster.peers.handshake import BROKEN, LinkBroken, Wire

log = structlog.stdlib.get_logger("heliograph.peers")

TUNNEL_LEVEL: Final = 9  # the feature level that introduced tunnels
TUNNELS_MAX: Final = 256  # through one helper; each uses two sockets and 100 KB
OPEN_TIMEOUT_S: Final = 5.0  # for the helper's response: longer than its own attempt to connect
SILENT_TIMEOUT_S: Final = 120.0  # without data in either direction; the ends give up after half of that
NO_ROUTE: Final = "no_route"  # the code of a helper that cannot reach the target either


async def open_tunnel(wire: Wire, target: bytes) -> trio.abc.Stream:
    """Turn a new bulk connection to a helper into a connection to `target`. Closes `wire` unless it returns.
    Raises LinkBroken."""
    try:
        await wire.send(frames.encode(frames.REQUEST, messages.encode(messages.OpenTunnel(target)), 1))
        async for _ in bulk.Chunks(wire, OPEN_TIMEOUT_S, lambda size: None):
            raise PeerSilent("there was data before the tunnel was open")
    except BaseException as error:
        await wire.aclose()
        if isinstance(error, PeerRefused | PeerSilent):
            raise LinkBroken(BROKEN, f"no tunnel through node {wire.peer.node.hex()}: {error}") from None
        raise
    return wire.stream


async def carry(wire: Wire, target: trio.abc.Stream) -> None:
    """Confirm the tunnel, and copy bytes in both directions until one side ends. Closes `target`. Raises
    LinkBroken."""

    async def copy(source: trio.abc.Stream, destination: trio.abc.Stream) -> None:
        try:
            async for data in source:
                scope.deadline = trio.current_time() + SILENT_TIMEOUT_S
                await destination.send_all(data)
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            log.debug("tunnel_broken", opener=wire.peer.node.hex(), reason=repr(error))
        scope.cancel()

    try:
        await bulk.send_frame(wire, frames.encode(frames.END, b"", 1))
        with trio.move_on_after(SILENT_TIMEOUT_S) as scope:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(copy, wire.stream, target)
                nursery.start_soon(copy, target, wire.stream)
    finally:
        await trio.aclose_forcefully(target)
