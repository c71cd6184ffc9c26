"""The handshake of a link: TLS, then one Hello from each side. The result is a `Wire`.

There are two kinds of failures: `LinkBroken` (the network failed, or the peer sent invalid bytes) and
`LinkRefused` (one side refused the other). Every wait has a timeout.
"""

import ssl
from collections.abc import AsyncIterator, Container
from contextlib import asynccontextmanager
from typing import Final

import msgspec
import trio

from cluster.peers import frames, hello, sockets
from cluster.peers.frames import Frame, FrameError, Reader
from cluster.peers.hello import Admits, Hello, Name, Refusal
from cluster.tls import TlsStream

HANDSHAKE_TIMEOUT_S: Final = 5.0  # for TLS, and again for Hello: two round trips and 1 ms of computation
LINGER_S: Final = 1.0  # after a refusal, for the peer to read it and close
KEY_BYTES_MAX: Final = 128 << 30  # with the same keys; RFC 8446 §5.5 allows three times as much
LINGER_BYTES_MAX: Final = 64 << 10
EXPIRED: Final = {9, 10}  # OpenSSL's errors: not yet valid, no longer valid

# Codes of `LinkBroken`, which are counted together with the codes of refusals.
BAD_TLS: Final = "bad_tls"
BAD_FRAME: Final = "bad_frame"
FOREIGN_CERTIFICATE: Final = "foreign_certificate"
EXPIRED_CERTIFICATE: Final = "expired_certificate"
HANDSHAKE_SLOW: Final = "handshake_slow"
BROKEN: Final = "broken"  # the connection ended
ENDED: Final = "the connection ended"  # a detail


class LinkBroken(Exception):
    """The link broke, or was never complete. `code` is counted, `detail` is logged."""

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(f"{code}: {detail}")
        self.code = code
        self.detail = detail


class LinkRefused(Exception):
    """`by_peer`: the peer refused this node; otherwise this node refused the peer. `name`: from its
    certificate, if any."""

    def __init__(self, refusal: Refusal, *, by_peer: bool, name: Name | None) -> None:
        super().__init__(f"{'refused by the peer' if by_peer else 'refused'}: {refusal}")
        self.refusal = refusal
        self.by_peer = by_peer
        self.name = name


class Wire:
    """A TLS connection that transports frames. One task reads and one writes. After a cancelled `send` it is
    unusable."""

    def __init__(self, stream: TlsStream, reader: Reader, name: Name | None) -> None:
        self._stream = stream
        self.reader = reader
        self.transferred_bytes = 0  # bytes in both directions
        self.name = name  # the node in the peer's certificate; None if there is no certificate
        self.peer: Hello  # set by `open_wire` and `accept_wire`

    async def send(self, data: bytes) -> None:
        """Raises LinkBroken."""
        try:
            await self._stream.send_all(data)
            self.transferred_bytes += len(data)
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise _broken(error) from None

    async def receive(self, bytes_max: int | None = None) -> list[Frame]:
        """Return the next frames; none if the received piece completed none. Raises LinkBroken."""
        try:
            data = await self._stream.receive_some(bytes_max)
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise _broken(error) from None
        if not data:
            raise LinkBroken(BROKEN, "the peer closed the connection")
        self.transferred_bytes += len(data)
        try:
            return self.reader.feed(data)
        except FrameError as error:
            raise LinkBroken(BAD_FRAME, str(error)) from None

    @property
    def stream(self) -> trio.abc.Stream:
        """The connection itself, for a tunnel, which carries bytes instead of frames."""
        return self._stream

    @property
    def needs_new_keys(self) -> bool:
        """Whether its keys have encrypted so much data that the link should be replaced."""
        return self.transferred_bytes > KEY_BYTES_MAX

    async def refuse(self, refusal: Refusal) -> None:
        """Send the reason, and close in a way that lets the peer read it. Does not raise."""
        with trio.move_on_after(LINGER_S):
            try:
                await self.send(frames.encode(frames.REFUSAL, hello.encode(refusal)))
                left = LINGER_BYTES_MAX
                while left > 0 and (data := await self._stream.receive_some()):
                    left -= len(data)
            except (LinkBroken, trio.BrokenResourceError, trio.ClosedResourceError):
                pass  # the peer has closed the link already
        await self.aclose()

    async def aclose(self) -> None:
        await trio.aclose_forcefully(self._stream)

    def reset_on_close(self) -> None:
        """Free the peer's end when this one is closed, even if its data is stuck."""
        sockets.reset_on_close(self._stream.transport_stream)

    def restrict(self, kinds: Container[int], bytes_max: int) -> None:
        """Set which frames the peer may send, and how large."""
        self.reader.kinds = kinds
        self.reader.bytes_max = bytes_max


async def open_wire(
    transport: trio.abc.Stream,
    context: ssl.SSLContext,
    mine: Hello,
    node: bytes | None,
    admits: Admits | None,
) -> Wire:
    """Do the handshake as the dialling side, with `node` (None: with any node). Closes `transport` unless it
    returns. Raises LinkBroken, LinkRefused."""
    wire = await _start_tls(transport, context, server_side=False)
    async with _closed_on_error(wire):
        with trio.fail_after(HANDSHAKE_TIMEOUT_S):
            await wire.send(frames.encode(frames.HELLO, hello.encode(mine)))
            theirs = await _first_frame(wire, is_answer=True)
            refusal = _check_acceptor(mine, theirs, wire.name, node, admits)
        if refusal is not None:
            await wire.refuse(refusal)
            raise LinkRefused(refusal, by_peer=False, name=wire.name)
    bulk = mine.lane == hello.BULK
    wire.restrict(frames.BULK_ACCEPTOR if bulk else frames.CONTROL_ACCEPTOR, frames.FRAME_BYTES_MAX)
    wire.peer = theirs
    return wire


@asynccontextmanager
async def _closed_on_error(wire: Wire) -> AsyncIterator[None]:
    """Raises LinkBroken if no Hello arrived in time."""
    try:
        yield
    except trio.TooSlowError:
        await wire.aclose()
        raise LinkBroken(HANDSHAKE_SLOW, f"no Hello within {HANDSHAKE_TIMEOUT_S:g} s") from None
    except BaseException:
        await wire.aclose()
        raise


async def accept_wire(transport: trio.abc.Stream, context: ssl.SSLContext, me: Hello, admits: Admits) -> Wire:
    """Do the handshake as the accepting side. The Hello of a peer without a certificate has no node. Closes
    `transport` unless it returns. Raises LinkBroken, LinkRefused."""
    wire = await _start_tls(transport, context, server_side=True)
    async with _closed_on_error(wire):
        with trio.fail_after(HANDSHAKE_TIMEOUT_S):
            theirs = await _first_frame(wire)
            mine = msgspec.structs.replace(me, lane=theirs.lane)
            refusal = hello.check_hello(mine, theirs, wire.name)
            if refusal is None and theirs.node:
                refusal = admits(theirs)
            if refusal is None:
                await wire.send(frames.encode(frames.HELLO, hello.encode(mine)))
        if refusal is not None:
            await wire.refuse(refusal)
            raise LinkRefused(refusal, by_peer=False, name=wire.name)
    if not theirs.node:
        wire.restrict(frames.UNAUTHENTICATED, frames.UNAUTHENTICATED_BYTES_MAX)
    elif theirs.lane == hello.BULK:
        wire.restrict(frames.BULK_DIALLER, frames.UNAUTHENTICATED_BYTES_MAX)
    else:
        wire.restrict(frames.CONTROL_DIALLER, frames.FRAME_BYTES_MAX)
    wire.peer = theirs
    return wire


def _check_acceptor(
    mine: Hello, theirs: Hello, name: Name | None, node: bytes | None, admits: Admits | None
) -> Refusal | None:
    """Return why the dialling side refuses the node that answered, or None."""
    if not mine.node:  # a joining node, which relies on the checks of its TLS context
        if hello.common_version(mine, theirs) is None:
            return Refusal(hello.NO_COMMON_VERSION)
        return None
    if (refusal := hello.check_hello(mine, theirs, name)) is not None:
        return refusal
    if node is not None and theirs.node != node:
        return Refusal(hello.WRONG_IDENTITY, f"expected node {node.hex()}")
    return admits(theirs) if admits is not None else None


async def _start_tls(transport: trio.abc.Stream, context: ssl.SSLContext, *, server_side: bool) -> Wire:
    stream = TlsStream(transport, context, server_side=server_side)
    began = trio.current_time()
    try:
        with trio.fail_after(HANDSHAKE_TIMEOUT_S):
            await stream.do_handshake()
        name = hello.name_of(stream.session.getpeercert())
        has_certificate = bool(stream.session.getpeercert(binary_form=True))
        if name is None and has_certificate and context.verify_mode != ssl.CERT_NONE:
            raise LinkBroken(FOREIGN_CERTIFICATE, "the certificate names no node")
    except trio.TooSlowError:
        await trio.aclose_forcefully(stream)
        raise LinkBroken(HANDSHAKE_SLOW, f"no TLS within {HANDSHAKE_TIMEOUT_S:g} s") from None
    except trio.BrokenResourceError as error:
        await trio.aclose_forcefully(stream)
        broken, waited_s = _broken(error, BAD_TLS), trio.current_time() - began
        if broken.detail == ENDED and waited_s > HANDSHAKE_TIMEOUT_S / 2:
            # The peer has the same timeout, and may give up first.
            broken = LinkBroken(HANDSHAKE_SLOW, f"no TLS within {waited_s:.0f} s")
        raise broken from None
    except BaseException:
        await trio.aclose_forcefully(stream)
        raise
    opening = frames.OPENING_DIALLER if server_side else frames.OPENING_ACCEPTOR
    return Wire(stream, Reader(frames.HELLO_BYTES_MAX, opening), name)


async def _first_frame(wire: Wire, *, is_answer: bool = False) -> Hello:
    """Other frames may follow an answer at once. They stay unread, because other rules apply to them."""
    while not (received := await wire.receive(wire.reader.missing if is_answer else None)):
        pass
    frame = received[0]
    try:
        if frame.kind == frames.REFUSAL:
            raise LinkRefused(hello.decode_refusal(frame.body), by_peer=True, name=wire.name)
        theirs = hello.decode_hello(frame.body)
    except msgspec.DecodeError as error:
        raise LinkBroken(
            BAD_FRAME, f"a {frames.KINDS[frame.kind]} frame that cannot be decoded: {error}"
        ) from None
    if len(received) > 1 or wire.reader.kept:
        raise LinkBroken(BAD_FRAME, "there was data before the response to Hello")
    return theirs


def _broken(error: BaseException, code: str = BROKEN) -> LinkBroken:
    """Convert an error of trio or ssl to one of our codes. The innermost cause has the most information."""
    while error.__cause__ is not None:
        error = error.__cause__
    if isinstance(error, ssl.SSLCertVerificationError):
        expired = error.verify_code in EXPIRED
        return LinkBroken(EXPIRED_CERTIFICATE if expired else FOREIGN_CERTIFICATE, error.verify_message)
    if isinstance(error, ssl.SSLEOFError):
        return LinkBroken(code, ENDED)
    if isinstance(error, ssl.SSLError):
        return LinkBroken(BAD_TLS, error.reason or str(error))
    return LinkBroken(code, str(error) or ENDED)
