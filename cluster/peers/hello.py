"""Hello: the first frame of each side of a link, which identifies the node; pure.

The dialling node sends its Hello first. The other node responds with its own Hello or with a Refusal. These
are the first frames of a link. Both sides check that the Hello belongs to this cluster, matches the node's
certificate, and that the node is admitted by the list of members. The first eight fields and the frame around
them are the same in every version, so any two versions can find out whether they are compatible.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgspec

VERSION_MIN: Final = 1  # versions of the protocol that this node supports: the previous and the present one
VERSION_MAX: Final = 1
START_BYTES: Final = 8
ID_BYTES: Final = 16  # of a node and of a cluster
# A lane is the purpose of a connection. There are two, so that heartbeats never wait for large data. (The
# forwarding lanes of `cluster.routing.forwarding` are something else.)
CONTROL: Final = "control"  # Raft frames, requests and responses
BULK: Final = "bulk"  # streams, one at a time
LANES: Final = (CONTROL, BULK)
SCHEME: Final = "heliograph"
ADDRESS_CHARS_MAX: Final = 300
DETAIL_CHARS_MAX: Final = 300  # of a refusal, because it is logged

# Codes of refusals.
BAD_HELLO: Final = "bad_hello"
NO_COMMON_VERSION: Final = "no_common_version"
FOREIGN_CLUSTER: Final = "foreign_cluster"
WRONG_IDENTITY: Final = "wrong_identity"  # the certificate belongs to another node, or another node answered
NO_CERTIFICATE: Final = "no_certificate"
BUSY: Final = "busy"
# A later start of this node, or another one with this boot count, is registered.
STALE_BOOT: Final = "stale_boot"
REVOKED: Final = "revoked"
UNKNOWN_NODE: Final = "unknown_node"
FATAL: Final = frozenset({STALE_BOOT, REVOKED})  # a node that is refused with one of these codes must stop


class Hello(msgspec.Struct, array_like=True, frozen=True):
    """A node's identity, and what it supports."""

    version_min: int
    version_max: int
    cluster: bytes  # empty: a joining node that does not know it yet
    node: bytes  # empty: a node without a certificate
    boot: int
    start: bytes  # random bytes of this start of the process
    level: int  # the feature level that the node supports
    lane: str  # CONTROL or BULK
    address: str = ""  # host:port at which it can be reached; empty if unknown


class Refusal(msgspec.Struct, array_like=True, frozen=True):
    """Why a link is refused."""

    code: str
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.code}: {self.detail}" if self.detail else self.code


class Name(NamedTuple):
    """The node that a certificate names."""

    cluster: bytes
    node: bytes

    @property
    def uri(self) -> str:
        return f"{SCHEME}://{self.cluster.hex()}/{self.node.hex()}"


Admits = Callable[[Hello], Refusal | None]

encode = msgspec.msgpack.Encoder().encode
_decode_hello = msgspec.msgpack.Decoder(Hello).decode
_decode_refusal = msgspec.msgpack.Decoder(Refusal).decode


def decode_hello(data: bytes) -> Hello:
    """Raises msgspec.DecodeError: the peer's fault."""
    hello: Hello = _decoded(_decode_hello, data)
    return hello


def decode_refusal(data: bytes) -> Refusal:
    """Raises msgspec.DecodeError. Long texts are cut for the log."""
    refusal: Refusal = _decoded(_decode_refusal, data)
    return Refusal(refusal.code[:DETAIL_CHARS_MAX], refusal.detail[:DETAIL_CHARS_MAX])


def _decoded(decode: Callable[[bytes], Any], data: bytes) -> Any:
    try:
        return decode(data)
    except (UnicodeDecodeError, RecursionError) as error:  # msgspec does not convert them
        raise msgspec.DecodeError(str(error)) from None


def parse_name(uri: str) -> Name | None:
    """Parse the URI of a certificate. Returns None if it names no node."""
    scheme, _, rest = uri.partition("://")
    cluster, _, node = rest.partition("/")
    if scheme != SCHEME or len(cluster) != 2 * ID_BYTES or len(node) != 2 * ID_BYTES:
        return None
    try:
        name = Name(bytes.fromhex(cluster), bytes.fromhex(node))
    except ValueError:
        return None
    return name if name.uri == uri else None


def name_of(certificate: Any) -> Name | None:
    """Return the node named by a verified certificate, as described by `ssl`; None unless there is exactly
    one."""
    names = [value for kind, value in (certificate or {}).get("subjectAltName", ()) if kind == "URI"]
    return parse_name(names[0]) if len(names) == 1 else None


def common_version(mine: Hello, theirs: Hello) -> int | None:
    """Return the highest version that both support."""
    highest = min(mine.version_max, theirs.version_max)
    return highest if highest >= max(mine.version_min, theirs.version_min) else None


def check_hello(mine: Hello, theirs: Hello, name: Name | None) -> Refusal | None:
    """Check a Hello by itself, and against the certificate of its link (`name`, None if there is none)."""
    is_too_long = len(theirs.address) > ADDRESS_CHARS_MAX
    if (
        theirs.version_min > theirs.version_max
        or len(theirs.start) != START_BYTES
        or theirs.boot < 0
        or is_too_long
    ):
        return Refusal(BAD_HELLO, "a field is out of range")
    if common_version(mine, theirs) is None:
        return Refusal(
            NO_COMMON_VERSION,
            f"it supports versions {theirs.version_min} to {theirs.version_max} of the protocol, "
            f"this node {mine.version_min} to {mine.version_max}",
        )
    if theirs.lane not in LANES or theirs.lane != mine.lane:
        return Refusal(BAD_HELLO, "unknown lane")
    if name is None:
        return _check_unauthenticated(mine, theirs)
    if name.cluster != mine.cluster or theirs.cluster != mine.cluster:
        return Refusal(FOREIGN_CLUSTER, f"this node belongs to cluster {mine.cluster.hex()}")
    if name.node != theirs.node:
        return Refusal(WRONG_IDENTITY, f"the certificate belongs to node {name.node.hex()}")
    if theirs.node == mine.node:
        return Refusal(WRONG_IDENTITY, f"this is node {mine.node.hex()} itself")
    return None


def _check_unauthenticated(mine: Hello, theirs: Hello) -> Refusal | None:
    if theirs.node or theirs.lane != CONTROL:
        return Refusal(NO_CERTIFICATE, "a certificate is required")
    if theirs.cluster and theirs.cluster != mine.cluster:
        return Refusal(FOREIGN_CLUSTER, f"this node belongs to cluster {mine.cluster.hex()}")
    return None
