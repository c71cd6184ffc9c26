"""Opens TCP connections to the `host:port` of other nodes.

A name is looked up before the timeout for connecting begins, because a silent name server costs 5 s.
"""

import os
import socket
import struct
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

import trio

from cluster.peers.addresses import is_name, join, split

LOOKUP_TIMEOUT_S: Final = 20.0  # the resolver gives each of up to three name servers 5 s
NUMERIC_MAX: Final = 4  # addresses of one name that are tried
NEXT_ADDRESS_S: Final = 1.0  # for each of them except the last

# Connects to an address. It gets the keyword `segment_bytes` only if packets must be smaller than usual.
Transport = Callable[..., Awaitable[trio.abc.Stream]]


async def look_up(address: str) -> list[str]:
    """Return the numeric addresses, at least one. Raises OSError, with a sentence for operators."""
    if not is_name(address):
        return [address]
    host, port = split(address)
    try:
        with trio.fail_after(LOOKUP_TIMEOUT_S):
            answers = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except (trio.TooSlowError, OSError, UnicodeError) as error:
        if isinstance(error, trio.TooSlowError) or getattr(error, "errno", 0) == socket.EAI_AGAIN:
            raise OSError(f"no name server answers for {host}; check /etc/resolv.conf") from None
        raise OSError(f"the name {host} is unknown; add it to the name server or to /etc/hosts") from None
    as_numbers = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV  # keeps the zone of a link-local address
    places: list[tuple[str, int] | tuple[str, int, int, int]] = [answer[4] for answer in answers]  # type: ignore[misc]
    return list(dict.fromkeys(join(*socket.getnameinfo(place, as_numbers)) for place in places))[:NUMERIC_MAX]


async def tcp(address: str, *, segment_bytes: int = 0) -> trio.abc.Stream:
    """Connect to a numeric address. `segment_bytes` limits the packets of both sides. Raises OSError."""
    host, port = split(address)
    sock = trio.socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    try:
        if segment_bytes:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, segment_bytes)
        await sock.connect((host, port))
        return trio.SocketStream(sock)
    except BaseException:
        sock.close()
        raise


async def connect(
    address: str, timeout_s: float, transport: Transport = tcp, segment_bytes: int = 0
) -> trio.abc.Stream:
    """Connect to the first numeric address that responds. Raises OSError, with a sentence for operators."""
    options = {"segment_bytes": segment_bytes} if segment_bytes else {}
    *others, last = await look_up(address)
    for numeric in others:
        with trio.move_on_after(NEXT_ADDRESS_S), suppress(OSError):
            return await transport(numeric, **options)
    try:
        with trio.fail_after(timeout_s):
            return await transport(last, **options)
    except trio.TooSlowError:
        reason = f"no connection within {timeout_s:g} s"
    except (socket.gaierror, ValueError):  # such as the unknown zone of an IPv6 address
        reason = "that is not a valid address"
    except OSError as error:
        reason = os.strerror(error.errno) if error.errno else str(error)
    raise OSError(reason if last == address else f"{reason} at {last}")


def reset_on_close(stream: trio.abc.Stream) -> None:
    """Make the peer notice the end of the connection at once, even if data is stuck in either direction."""
    if isinstance(stream, trio.SocketStream):
        with suppress(OSError):  # it has ended already
            stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
