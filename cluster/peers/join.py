"""Requests of a joining node, which has no certificate yet.

First, the node requests the CA's certificate from any address in the invitation. It cannot verify the server
yet, so it sends nothing secret, and accepts the certificate only if it has the fingerprint in the invitation.
Then it repeats the request over a connection on which TLS has verified that this CA signed the server's key.
It trusts only that second response (`described`), and sends the invitation's secret only over such a
connection (`join`).
"""

import random
import ssl
from typing import Final

import msgspec
import trio

from cluster.peers import certificates, frames, hello, messages, sockets
from cluster.peers.certificates import BadCertificate
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.handshake import LinkBroken, LinkRefused, Wire, open_wire
from cluster.peers.hello import ID_BYTES, Hello
from cluster.peers.invitations import Invitation, is_authority
from cluster.peers.links import introduction
from cluster.peers.messages import Describe, Described, Failed, Join, Joined
from cluster.peers.rejections import Rejections
from cluster.peers.sockets import Transport, tcp

CONNECT_TIMEOUT_S: Final = 10.0  # longer than for links, which try again
DESCRIBE_TIMEOUT_S: Final = 5.0
JOIN_TIMEOUT_S: Final = 25.0  # a majority of the meta group must commit it
# A node accepts two links a second from joining nodes, and each of them needs five.
BUSY_TIMEOUT_S: Final = 180.0  # enough for 63 machines that start at once
BUSY_DELAYS_S: Final = (0.5, 3.0)  # at random between these, so that the waiting nodes do not return together


class NotInvited(Exception):
    """The invitation does not belong to the cluster at this address. The message is for the user who typed
    the invitation. A retry does not help."""


async def described(invitation: Invitation, *, transport: Transport = tcp) -> tuple[str, Described]:
    """Return the first address that responds, and its description of the cluster. Raises NotInvited if the
    responding nodes belong to another cluster; PeerUnreachable or PeerSilent if none responds."""
    last: Exception | None = None
    for address in invitation.addresses:
        try:
            return address, await _describe_at(address, invitation, transport)
        except (NotInvited, PeerUnreachable, PeerSilent, PeerRefused) as error:
            last = error if not isinstance(last, NotInvited) else last
    assert last is not None  # an invitation has an address
    raise last


async def responds(address: str) -> bool:
    """Return whether a node of any cluster runs at this address."""
    try:
        await _attempt(address, certificates.joiner_context(None), b"", Describe(), DESCRIBE_TIMEOUT_S, tcp)
    except (PeerUnreachable, PeerSilent):
        return False
    except PeerRefused:
        return True  # as an edge node does
    return True


async def _describe_at(address: str, invitation: Invitation, transport: Transport) -> Described:
    unverified = certificates.joiner_context(None)
    response = await _request(address, unverified, b"", Describe(), DESCRIBE_TIMEOUT_S, transport)
    first = _check_authority(address, response, invitation)
    verified = certificates.joiner_context(first.ca)
    response = await _request(address, verified, first.cluster, Describe(), DESCRIBE_TIMEOUT_S, transport)
    return _check_authority(address, response, invitation)


async def join(
    invitation: Invitation,
    address: str,
    described: Described,
    request: Join,
    *,
    transport: Transport = tcp,
) -> Joined:
    """Join the cluster. `address` and `described` are the result of `described()`. Raises NotInvited;
    PeerRefused (the invitation is used, expired or unknown); PeerUnreachable; PeerSilent, after
    which the node may have been admitted, so it repeats the same request."""
    _check_authority(address, described, invitation)
    context = certificates.joiner_context(described.ca)
    response = await _request(address, context, described.cluster, request, JOIN_TIMEOUT_S, transport)
    if not isinstance(response, Joined):
        raise PeerSilent(f"{address}: the response to Join was {type(response).__name__}")
    return response


def _check_authority(address: str, response: object, invitation: Invitation) -> Described:
    if not isinstance(response, Described):
        raise NotInvited(f"{address}: not a Heliograph node: the response was {type(response).__name__}")
    try:
        fingerprint = certificates.fingerprint(response.ca)
    except BadCertificate as error:
        raise NotInvited(f"{address}: {error}") from None
    if not is_authority(invitation, fingerprint):
        raise NotInvited(
            f"{address}: this node belongs to a cluster with the CA {fingerprint.hex()[:16]}…, "
            f"but the invitation is for {invitation.authority.hex()[:16]}…"
        )
    return response


async def _request(
    address: str,
    context: ssl.SSLContext,
    cluster: bytes,
    request: messages.Request,
    deadline_s: float,
    transport: Transport,
) -> object:
    """Like `_attempt`, but wait while the node is busy with other joining nodes. Each request waits for
    itself, because hardly any would get several links in a row."""
    refusals, give_up_at = Rejections(), trio.current_time() + BUSY_TIMEOUT_S
    while True:
        try:
            return await _attempt(address, context, cluster, request, deadline_s, transport)
        except PeerRefused as refused:
            if refused.code != hello.BUSY or trio.current_time() > give_up_at:
                raise
            refusals.note("waiting_to_join", refused.code, refused.detail, address)
        await trio.sleep(random.uniform(*BUSY_DELAYS_S))


async def _attempt(
    address: str,
    context: ssl.SSLContext,
    cluster: bytes,
    request: messages.Request,
    deadline_s: float,
    transport: Transport,
) -> object:
    """Send one request over a connection of its own, and return the response."""
    wire = await _connect(
        address, context, introduction(cluster, b"", 0, bytes(hello.START_BYTES), 0), transport
    )
    try:
        if cluster and (wire.name is None or wire.name.cluster != cluster or len(cluster) != ID_BYTES):
            raise PeerUnreachable(
                f"{address}: its certificate does not belong to a node of cluster {cluster.hex()}"
            )
        with trio.fail_after(deadline_s):
            deadline_ms = round(deadline_s * 1000)
            await wire.send(frames.encode(frames.REQUEST, messages.encode(request), 1, deadline_ms))
            received: list[frames.Frame] = []
            while not received:
                received = await wire.receive()
        return _decode_response(received[0])
    except trio.TooSlowError:
        raise PeerSilent(f"{address}: no response within {deadline_s:g} s") from None
    except LinkBroken as broken:
        raise PeerSilent(f"{address}: {broken.detail}") from None
    except msgspec.DecodeError as error:
        raise PeerSilent(f"{address}: its response cannot be decoded: {error}") from None
    finally:
        await wire.aclose()


def _decode_response(frame: frames.Frame) -> object:
    if frame.kind == frames.REFUSAL:
        refusal = hello.decode_refusal(frame.body)
        raise PeerRefused(refusal.code, refusal.detail)
    response: object = messages.decode_response(frame.body)
    if isinstance(response, Failed):
        raise PeerRefused.of(response)
    return response


async def _connect(address: str, context: ssl.SSLContext, mine: Hello, transport: Transport) -> Wire:
    try:
        stream = await sockets.connect(address, CONNECT_TIMEOUT_S, transport)
        return await open_wire(stream, context, mine, None, None)
    except (OSError, LinkBroken) as error:
        raise PeerUnreachable(f"{address}: {error}") from None
    except LinkRefused as refused:
        raise PeerRefused(refused.refusal.code, refused.refusal.detail) from None
