"""A network in memory, whose connections can be cut or stalled, for tests in virtual time."""

import trio
from trio.testing import memory_stream_pair

BUFFER_BYTES = 64 << 10  # in each direction; then the sender waits, as with TCP
ETHERNET_SEGMENT_BYTES, HEADER_BYTES = 1460, 40
SLOW_PIECE_BYTES = 8 << 10


class End(trio.abc.Stream):
    """One end of a connection."""

    def __init__(self, stream):
        self._stream = stream
        self._carries = trio.Event()
        self._carries.set()
        self.buffered = 0
        self.other = None
        self._room = trio.Event()
        self.is_lost = lambda size: False  # then TCP delivers nothing after it either
        self.bytes_per_s = lambda: None

    async def send_all(self, data):
        if self.is_lost(len(data)):
            self.is_lost = lambda size: True
            return await trio.lowlevel.checkpoint()
        for start in range(0, len(data), BUFFER_BYTES):
            piece = data[start : start + BUFFER_BYTES]
            while self.buffered + len(piece) > BUFFER_BYTES:
                self._room = trio.Event()
                await self._room.wait()
            self.buffered += len(piece)
            await self._stream.send_all(piece)

    async def wait_send_all_might_not_block(self):
        await self._stream.wait_send_all_might_not_block()

    async def receive_some(self, max_bytes=None):
        await self._carries.wait()
        if rate := self.bytes_per_s():
            data = await self._stream.receive_some(SLOW_PIECE_BYTES)
            await trio.sleep(len(data) / rate)
        else:
            data = await self._stream.receive_some(max_bytes)
        await self._carries.wait()
        self.other.buffered -= len(data)
        self.other._room.set()
        return data

    async def aclose(self):
        await self._stream.aclose()


class Cable:
    def __init__(self):
        ours, theirs = memory_stream_pair()
        self.ends = End(ours), End(theirs)
        self.ends[0].other, self.ends[1].other = self.ends[1], self.ends[0]

    def stall(self, *ends):
        """Stop the data to both ends, or to those named (0: the dialling one), without an error."""
        for end in ends or (0, 1):
            self.ends[end]._carries = trio.Event()

    def resume(self):
        for end in self.ends:
            end._carries.set()

    async def cut(self):
        for end in self.ends:
            await trio.aclose_forcefully(end._stream)


class Network:
    """Addresses are names of nodes. `cables` are all connections so far, newest last, by (from, to)."""

    def __init__(self, nursery):
        self._nursery = nursery
        self.nodes = {}
        self.cables = []
        self.dialled = []  # (when, address)
        self.down = set()  # addresses that refuse connections
        self.silent = set()  # addresses that never respond
        self.mtus = {}  # address → size above which packets from and to it are lost
        self.bytes_per_s = None  # of each connection

    async def connect(self, address, segment_bytes=ETHERNET_SEGMENT_BYTES):
        self.dialled.append((trio.current_time(), address))
        await trio.lowlevel.checkpoint()
        if address in self.down or address not in self.nodes:
            raise OSError("connection refused")
        cable = Cable()
        for end in cable.ends:
            end.is_lost = lambda size: min(size, segment_bytes) + HEADER_BYTES > self.mtus.get(address, 9000)
            end.bytes_per_s = lambda: self.bytes_per_s
        if address in self.silent:
            cable.stall()
        self.cables.append(cable)
        self._nursery.start_soon(self.nodes[address].links.accept, cable.ends[1])
        return cable.ends[0]
