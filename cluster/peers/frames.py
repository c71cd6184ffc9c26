"""The frames in which two nodes exchange messages; pure.

A frame consists of a head of 18 bytes and a body. Integers are unsigned and big-endian.

    length u32 | kind u8 | flags u8 | request u64 | deadline_ms u32 | body of `length` bytes

`Reader` takes bytes in pieces of any size and returns complete frames. Bytes that are not a frame are the
peer's fault: the link ends, and nothing after them is read.
"""

import struct
from collections.abc import Container
from typing import Final, NamedTuple

HELLO: Final = 1  # identity of the sender: the first frame of each side
REFUSAL: Final = 2  # why the link is refused: the last frame of a side
RAFT: Final = 3  # a RaftFrame, which the link does not decode
REQUEST: Final = 4
RESPONSE: Final = 5
CHUNK: Final = 6  # of a stream, on the bulk lane
END: Final = 7  # the stream is complete
FAILED: Final = 8  # the stream ends incomplete
PING: Final = 9
PONG: Final = 10
GOSSIP: Final = 11  # a message of `cluster.gossip.messages`, which the link does not decode
KINDS: Final = {
    HELLO: "hello",
    REFUSAL: "refusal",
    RAFT: "raft",
    REQUEST: "request",
    RESPONSE: "response",
    CHUNK: "chunk",
    END: "end",
    FAILED: "failed",
    PING: "ping",
    PONG: "pong",
    GOSSIP: "gossip",
}

# Frames that each side may send, by the state of the link. The dialling side sends requests, the other one
# answers. Gossip is sent on any open link.
OPENING_DIALLER: Final = frozenset({HELLO})
OPENING_ACCEPTOR: Final = frozenset({HELLO, REFUSAL})
CONTROL_DIALLER: Final = frozenset({RAFT, REQUEST, PING, REFUSAL, GOSSIP})
CONTROL_ACCEPTOR: Final = frozenset({RESPONSE, PONG, REFUSAL, GOSSIP})
BULK_DIALLER: Final = frozenset({REQUEST, REFUSAL})
BULK_ACCEPTOR: Final = frozenset({CHUNK, END, FAILED, REFUSAL})
UNAUTHENTICATED: Final = frozenset({REQUEST, REFUSAL})

HEAD: Final = struct.Struct(">IBBQI")
HEAD_BYTES: Final = HEAD.size
FRAME_BYTES_MAX: Final = 4 << 20  # for a body: more than the largest command, and 0.1 s of a slow link
CHUNK_BYTES_MAX: Final = 256 << 10  # larger chunks are not faster, and use memory on both sides
HELLO_BYTES_MAX: Final = 4 << 10  # an unknown peer cannot make this node store more
# From a node without a certificate; a Join with its certificate request has 1 KiB.
UNAUTHENTICATED_BYTES_MAX: Final = 32 << 10
ONE_WAY: Final = 0  # the number of a request whose sender wants no response
DEADLINE_MS_MAX: Final = 2**32 - 1


class FrameError(Exception):
    """The bytes are not a frame of this protocol: the peer's fault."""


class Frame(NamedTuple):
    kind: int
    request: int  # number of the request, repeated in its response; 0 for other frames
    deadline_ms: int  # of a request: after this time, its sender stops waiting for the response; 0: no limit
    body: bytes
    flags: int = 0  # none is defined: sent as 0 and ignored


def kind_of(encoded: bytes) -> int:
    return encoded[4]  # after the length


def encode(kind: int, body: bytes = b"", request: int = 0, deadline_ms: int = 0) -> bytes:
    """Encode a frame. Raises ValueError for a body that no peer would accept: a bug of the caller."""
    if len(body) > FRAME_BYTES_MAX:
        raise ValueError(f"a {KINDS[kind]} frame of {len(body)} bytes: expected at most {FRAME_BYTES_MAX}")
    return HEAD.pack(len(body), kind, 0, request, deadline_ms) + body


class Reader:
    """Finds frames in a stream of bytes. `bytes_max` limits a body, and so the memory used between two
    calls."""

    def __init__(self, bytes_max: int, kinds: Container[int] = KINDS) -> None:
        self.bytes_max = bytes_max
        self.kinds = kinds  # kinds that the peer may send in the present state of the link
        self._rest = bytearray()
        self._broken = False

    @property
    def kept(self) -> int:
        """Bytes of an incomplete frame."""
        return len(self._rest)

    @property
    def missing(self) -> int:
        """Bytes until the end of the next frame's head, or of that frame."""
        has_head = len(self._rest) >= HEAD_BYTES
        return HEAD_BYTES + (self._checked_length(self._rest, 0) if has_head else 0) - len(self._rest)

    def feed(self, data: bytes) -> list[Frame]:
        """Return the frames that `data` completes, in order. Raises FrameError at the first bytes that are
        not a frame, and in every later call. Frames before them in the same piece are lost with the link."""
        if self._broken:
            raise FrameError("the stream is invalid since an earlier frame")
        rest = self._rest
        if rest:
            rest += data
            if len(rest) < HEAD_BYTES or len(rest) < HEAD_BYTES + self._checked_length(rest, 0):
                return []
            data = bytes(rest)
            rest.clear()
        frames: list[Frame] = []
        start, end = 0, len(data)
        while end - start >= HEAD_BYTES:
            length = self._checked_length(data, start)
            after = start + HEAD_BYTES + length
            if after > end:
                break
            _, kind, flags, request, deadline_ms = HEAD.unpack_from(data, start)
            frames.append(Frame(kind, request, deadline_ms, data[start + HEAD_BYTES : after], flags))
            start = after
        if start < end:
            rest += memoryview(data)[start:]
        return frames

    def _checked_length(self, data: bytes | bytearray, start: int) -> int:
        head: tuple[int, ...] = HEAD.unpack_from(data, start)
        length, kind, _, _, _ = head
        if kind not in self.kinds:
            self._broken = True
            raise FrameError(f"a frame of kind {KINDS.get(kind, kind)}, which is not allowed here")
        if length > self.bytes_max:
            self._broken = True
            raise FrameError(
                f"a {KINDS.get(kind, kind)} frame of {length} bytes: expected at most {self.bytes_max}"
            )
        return length
