"""The rows of the meta group: keys, records, tables, and functions that read them.

There are rows for members, revoked nodes, the cluster itself, invitations, public keys and settings. The
functions read them from this node's replica; `cluster.members.meta` changes them.
"""

from typing import Final

import msgspec

from cluster.members import layout_rows
from cluster.members.layout import Layout, LayoutMember
from cluster.members.next_layout import LayoutState, present_layout
from cluster.partition.commands import FEATURE_LEVEL, LEVEL_MIN, Declined
from cluster.partition.keys import META_PARTITION
from storage.keys import U16, Bytes16, Key, Text
from storage.records import Codec
from storage.rows import Reader, Table

WEIGHT_DEFAULT: Final = 100  # a node's share of the work, relative to the weights of others
REPLICATION_FACTOR: Final = "replication_factor"  # name of a setting: the number of voters per partition
REPLICATION_FACTOR_DEFAULT: Final = 3
STAGED_ROWS: Final = "staged rows"  # name of a setting: where the next layout puts the rows, if that changes
# Settings with the cluster's secret, sealed with the standbys' own passphrase and with that of backups.
SEALED_SECRETS: Final = ("standby_secret", "standby_secret_of_backups")


class MemberKey(Key, kind=0x10):
    partition: U16
    node: Bytes16


class PublicKeyKey(Key, kind=0x11):
    partition: U16
    kid: Text


class SettingKey(Key, kind=0x12):
    partition: U16
    name: Text


class ClusterKey(Key, kind=0x13):
    """There is one row, once a cluster was founded."""

    partition: U16


class InvitationKey(Key, kind=0x14):
    partition: U16
    id: Bytes16


class RevokedKey(Key, kind=0x15):
    partition: U16
    node: Bytes16


class VersionsKey(Key, kind=0x16):
    """There is one row."""

    partition: U16


class EdgeKey(Key, kind=0x19):
    """Only edge nodes have such a row. So the rows of clusters without any are the same as before."""

    partition: U16
    node: Bytes16


class Member(msgspec.Struct, array_like=True, frozen=True):
    boot: int  # raised by each start; 0: admitted but not started yet
    joined_ms: int
    level: int  # the feature level that it supports
    start: bytes = b""  # random bytes of the last registered start, unique to that process; empty if unknown
    address: str = ""  # host:port of its peer listener; empty on a single node
    zone: str = ""  # nodes that can fail together
    weight: int = WEIGHT_DEFAULT


class Edge(msgspec.Struct, array_like=True, frozen=True):
    """A member that serves readers, but neither votes nor stores blobs. That never changes."""

    since_ms: int


class PublicKey(msgspec.Struct, array_like=True, frozen=True):
    node: bytes
    public: bytes  # Ed25519, 32 bytes
    since_ms: int
    until_ms: int  # 0 while it signs; then the time at which its last token expires


class Setting(msgspec.Struct, array_like=True, frozen=True):
    value: str
    at_ms: int


class Cluster(msgspec.Struct, array_like=True, frozen=True):
    id: bytes  # 16 bytes
    ca: bytes  # certificate, PEM
    # Encrypted with a key that is stored elsewhere: members can decrypt it, readers of a backup cannot.
    ca_key: bytes
    founder: bytes
    founded_ms: int


class Invitation(msgspec.Struct, array_like=True, frozen=True):
    """Lets one node join before it expires, with the secret of this hash."""

    secret_hash: bytes
    made_ms: int
    expires_ms: int
    used_by: bytes = b""  # the node admitted with it
    used_ms: int = 0


class Revoked(msgspec.Struct, array_like=True, frozen=True):
    """A former member. The row stays, because its certificate may still be valid."""

    at_ms: int
    boot: int  # the last registered one


class Versions(msgspec.Struct, array_like=True, frozen=True):
    layout: int = 0  # raised by each change that affects the layout
    level: int = 1  # the cluster's feature level


def _member_2(old: list[object]) -> list[object]:
    return [*old, b"", "", "", WEIGHT_DEFAULT]


MEMBERS: Final = Table(MemberKey, Codec(Member, 2, {1: _member_2}))
EDGES: Final = Table(EdgeKey, Codec(Edge))
PUBLIC_KEYS: Final = Table(PublicKeyKey, Codec(PublicKey))
SETTINGS: Final = Table(SettingKey, Codec(Setting))
CLUSTERS: Final = Table(ClusterKey, Codec(Cluster))
INVITATIONS: Final = Table(InvitationKey, Codec(Invitation))
REVOKED: Final = Table(RevokedKey, Codec(Revoked))
VERSIONS: Final = Table(VersionsKey, Codec(Versions))


# --- readers -----------------------------------------------------------------------------------------
def members(rows: Reader) -> dict[bytes, Member]:
    return {key.node: member for key, member in MEMBERS.scan(rows, META_PARTITION)}


def member(rows: Reader, node: bytes) -> Member | None:
    return MEMBERS.get(rows, MemberKey(META_PARTITION, node))


def edges(rows: Reader) -> frozenset[bytes]:
    """Return the members that are edge nodes."""
    return frozenset(key.node for key, _ in EDGES.scan(rows, META_PARTITION))


def standby_key(node: bytes) -> SettingKey:
    """Return the setting that marks an edge node as a standby. It stays after a promotion."""
    return SettingKey(META_PARTITION, f"standby {node.hex()}")


def was_standby(rows: Reader, node: bytes) -> bool:
    """Return whether the node has joined as a standby."""
    return SETTINGS.has(rows, standby_key(node))


def standbys(rows: Reader) -> frozenset[bytes]:
    """Return the edge nodes that are standbys: they fetch all blobs, although they own none."""
    return frozenset(node for node in edges(rows) if was_standby(rows, node))


def sealed_secrets(rows: Reader) -> list[str]:
    stored = (SETTINGS.get(rows, SettingKey(META_PARTITION, name)) for name in SEALED_SECRETS)
    return [row.value for row in stored if row is not None]


def addresses(rows: Reader) -> dict[bytes, str]:
    """Return the addresses at which members listen for each other, where known."""
    return {node: member.address for node, member in members(rows).items() if member.address}


def public_keys(rows: Reader) -> dict[str, PublicKey]:
    return {key.kid: row for key, row in PUBLIC_KEYS.scan(rows, META_PARTITION)}


def cluster(rows: Reader) -> Cluster | None:
    """Return the cluster; None on a single node."""
    return CLUSTERS.get(rows, ClusterKey(META_PARTITION))


def invitations(rows: Reader) -> dict[bytes, Invitation]:
    return {key.id: row for key, row in INVITATIONS.scan(rows, META_PARTITION)}


def revoked(rows: Reader) -> dict[bytes, Revoked]:
    return {key.node: row for key, row in REVOKED.scan(rows, META_PARTITION)}


def settings(rows: Reader) -> dict[str, Setting]:
    return {key.name: row for key, row in SETTINGS.scan(rows, META_PARTITION)}


def versions(rows: Reader) -> Versions:
    return VERSIONS.get(rows, VersionsKey(META_PARTITION)) or Versions()


def layout_version(rows: Reader) -> int:
    return versions(rows).layout


def level(rows: Reader) -> int:
    """Return the cluster's *feature level*: a number that commands carry, and that every member supports."""
    return versions(rows).level


def usable_level(rows: Reader) -> int:
    """Return the level that new commands carry. The stored one is lower while a cluster that was stopped for
    its upgrade waits for its last member, but no member below LEVEL_MIN can take part."""
    return max(level(rows), LEVEL_MIN)


def supported_level(rows: Reader) -> int:
    """Return the level that all members support, to which `RaiseLevel` may raise that of the cluster."""
    return min((member.level for member in members(rows).values()), default=FEATURE_LEVEL)


def replication_factor(rows: Reader) -> int:
    row = SETTINGS.get(rows, SettingKey(META_PARTITION, REPLICATION_FACTOR))
    return int(row.value) if row is not None else REPLICATION_FACTOR_DEFAULT


def layout_members(rows: Reader) -> dict[bytes, LayoutMember]:
    """Return the members with the properties that determine the layout."""
    edge_nodes = edges(rows)
    return {
        node: LayoutMember(member.zone, member.weight, member.joined_ms, node in edge_nodes)
        for node, member in members(rows).items()
    }


def layout_state(rows: Reader) -> LayoutState:
    """Return what determines the present layout (`present_layout`). It changes only with the version."""
    valid = layout_rows.applied(rows)
    staged = SETTINGS.get(rows, SettingKey(META_PARTITION, STAGED_ROWS))
    return LayoutState(
        layout_version(rows),
        layout_members(rows),
        replication_factor(rows),
        valid[1] if valid else None,
        staged.value if staged else "",
    )


def layout(rows: Reader, partitions: int) -> Layout:
    """Compute the present layout from the rows alone, so it is the same on every node. Cache it until the
    version changes."""
    return present_layout(layout_state(rows), partitions)


# --- admission of peers ------------------------------------------------------------------------------
def check_peer(rows: Reader, node: bytes, boot: int, start: bytes, cluster_id: bytes) -> Declined | None:
    """Return why a peer that sent this Hello is refused, or None: `foreign_cluster`, `revoked`,
    `unknown_node`, or `stale_boot` (a later start is registered, or another one with the same boot count).

    A node that has just joined has no rows of the meta group yet. Then the peer's certificate alone decides.
    """
    own = cluster(rows)
    if own is None:
        return None
    if cluster_id != own.id:
        return Declined("foreign_cluster", f"it is of cluster {cluster_id.hex()}, this is {own.id.hex()}")
    if node in revoked(rows):
        return Declined("revoked", f"node {node.hex()} was revoked")
    registered = members(rows).get(node)
    if registered is None:
        return Declined("unknown_node", f"node {node.hex()} is no member")
    if boot < registered.boot:
        return stale_boot(node, boot, f"but boot {registered.boot} was seen")
    if boot == registered.boot and registered.start and start != registered.start:
        return stale_boot(node, boot, "but another start with this number was seen")
    return None


def stale_boot(node: bytes, boot: int, why: str) -> Declined:
    return Declined(
        "stale_boot",
        f"node {node.hex()} starts as boot {boot}, {why}: "
        "this data directory is a copy or was restored; start it under a new identity",
    )
