"""A proxy for the connections between nodes, which can block, delay and cut them.

Each node advertises a port of the proxy. The data is encrypted and does not show which node connects, so the
proxy asks the kernel which process owns the socket at the other end. Blocked data waits, as in a network that
loses all packets, and is delivered when the fault ends. A cut closes connections and refuses new ones.
"""

import os
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

import trio

PIECE_BYTES = 64 << 10
PIECES_MAX = 64  # pending in one direction of a connection; then the sender must wait
DIAL_S = 5.0
LOOKUPS_MAX = 3  # because the kernel's list can lack a socket when others open and close at the same time


class LinkProxy:
    """The faults of the connections between nodes, which are identified by their numbers."""

    def __init__(self, pid_of):
        self.pid_of = pid_of  # node → the id of its current process, or None
        self.refused = 0
        self._held = set()  # (from, to)
        self._cut = set()
        self._delay_s = defaultdict(float)
        self._healed = trio.Event()
        self._open = defaultdict(set)  # {from, to} → cancel scopes of connections

    # --- faults ----------------------------------------------------------------------------------------
    def hold(self, *pairs):
        """Block data of these (from, to) pairs until `heal`. A single pair blocks one direction."""
        self._held.update(pairs)

    def cut(self, *pairs):
        """Close the connections between these nodes, and refuse new ones."""
        for one, other in pairs:
            self._cut.add(frozenset((one, other)))
            for scope in tuple(self._open[frozenset((one, other))]):
                scope.cancel()

    def delay(self, seconds, *pairs):
        for pair in pairs:
            self._delay_s[pair] = seconds

    def heal(self):
        self._held.clear()
        self._cut.clear()
        self._delay_s.clear()
        healed, self._healed = self._healed, trio.Event()
        healed.set()

    # --- data transfer ---------------------------------------------------------------------------------
    async def serve(self, listener, target, port):
        """Accept connections for node `target`, which listens on `port` of loopback."""

        async def passed(stream):
            async with stream:
                try:
                    ports = stream.socket.getpeername()[1], stream.socket.getsockname()[1]
                except OSError:  # The dialer was killed while the connection waited to be accepted.
                    return
                dialer = await trio.to_thread.run_sync(self._dialer, *ports)
                if dialer is None or frozenset((dialer, target)) in self._cut:
                    self.refused += 1
                    return
                await self._pass(stream, dialer, target, port)

        await trio.serve_listeners(passed, [listener])

    async def _pass(self, stream, dialer, target, port):
        try:
            with trio.fail_after(DIAL_S):
                onward = await trio.open_tcp_stream("127.0.0.1", port)
        except (OSError, trio.TooSlowError):
            return
        link = frozenset((dialer, target))
        async with onward:
            with trio.CancelScope() as scope:
                self._open[link].add(scope)
                try:
                    async with trio.open_nursery() as nursery:
                        nursery.start_soon(self._one_way, stream, onward, (dialer, target), scope)
                        nursery.start_soon(self._one_way, onward, stream, (target, dialer), scope)
                finally:
                    self._open[link].discard(scope)

    async def _one_way(self, source, sink, pair, scope):
        """Deliver each chunk after its delay, and not while the pair is blocked. Without a fault, chunks
        bypass the queue, because its task switches cost as much as the work of a node."""
        to_wire, from_wire = trio.open_memory_channel(PIECES_MAX)
        queued = 0

        async def receive():
            nonlocal queued
            async with to_wire:
                while piece := await _read(source.socket):
                    if not (queued or self._delay_s[pair] or pair in self._held):
                        with suppress(BlockingIOError):
                            piece = piece[os.write(sink.socket.fileno(), piece) :]
                    if piece:
                        queued += 1
                        await to_wire.send((trio.current_time() + self._delay_s[pair], piece))

        async def send():
            nonlocal queued
            async for due, piece in from_wire:
                await trio.sleep_until(due)
                while pair in self._held:
                    await self._healed.wait()
                await sink.send_all(piece)
                queued -= 1

        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(receive)
                nursery.start_soon(send)
        except* (trio.BrokenResourceError, trio.ClosedResourceError, OSError):
            pass
        scope.cancel()  # a connection ends when one of its directions ends

    def _dialer(self, port, to_port):
        """Return the node whose process owns the socket of this connection of loopback."""
        inode = next(filter(None, (_inode_of(port, to_port) for _ in range(LOOKUPS_MAX))), None)
        if inode is None:
            return None
        for node, pid in self.pid_of().items():
            if pid is not None and _holds(pid, inode):
                return node
        return None


async def _read(socket):
    while True:
        await trio.lowlevel.wait_readable(socket)
        with suppress(BlockingIOError):
            return os.read(socket.fileno(), PIECE_BYTES)


def _inode_of(port, to_port):
    """Return the inode of a socket. The same port can also be listed for a closed connection to elsewhere."""
    ends = [f"0100007F:{port:04X}", f"0100007F:{to_port:04X}"]
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        if fields[1:3] == ends:
            return fields[9]
    return None


def _holds(pid, inode):
    folder = f"/proc/{pid}/fd"
    try:
        for name in os.listdir(folder):
            try:
                if os.readlink(f"{folder}/{name}") == f"socket:[{inode}]":
                    return True
            except FileNotFoundError:
                continue
    except (FileNotFoundError, ProcessLookupError):
        return False
    return False
