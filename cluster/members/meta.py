"""The state machine of the meta group: members, invitations of nodes, cluster settings, the feature level.
Commands that change the layout are in `cluster.members.layout_commands`.

The meta group is a partition like the others, with its own state machine. A single node has it too, with one
voter, so nothing changes when nodes join. Its rows are declared in `cluster.members.meta_rows`. Its commands
are refused with these codes: `stale_boot`, `unknown_node`, `revoked`, `conflict`, `not_found`,
`invalid_field`, `rate_limited` (too many invitations), `level_too_low`, and `invitation_unknown`,
`invitation_expired`, `invitation_used`. Details of refusals are stored, so their texts never change.
"""

import hmac
from typing import Final

import msgspec

from cluster.members.layout import REPLICATION_FACTOR_MAX
from cluster.members.layout_commands import (
    ApplyLayout,
    DiscardStaged,
    StageRole,
    StageRows,
    apply_layout,
    check_role,
    discard_staged,
    forget_node,
    increase_version,
    stage_role,
    stage_rows,
)
from cluster.members.meta_rows import (
    CLUSTERS,
    EDGES,
    INVITATIONS,
    MEMBERS,
    PUBLIC_KEYS,
    REPLICATION_FACTOR,
    REVOKED,
    SETTINGS,
    VERSIONS,
    WEIGHT_DEFAULT,
    Cluster,
    ClusterKey,
    Edge,
    EdgeKey,
    Invitation,
    InvitationKey,
    Member,
    MemberKey,
    PublicKey,
    PublicKeyKey,
    Revoked,
    RevokedKey,
    Setting,
    SettingKey,
    VersionsKey,
    cluster,
    edges,
    invitations,
    member,
    members,
    public_keys,
    replication_factor,
    revoked,
    stale_boot,
    standby_key,
    supported_level,
    versions,
    was_standby,
)
from cluster.partition.apply import Apply
from cluster.partition.commands import FEATURE_LEVEL, Refused
from cluster.partition.keys import META_PARTITION
from cluster.raft.messages import MEMBERS_MAX
from storage.rows import Reader

EDGE_LEVEL: Final = 4  # the feature level that introduced edge nodes
STANDBY_LEVEL: Final = 9
STANDBY_LEVEL_TOO_LOW: Final = f"a standby needs feature level {STANDBY_LEVEL}; upgrade all nodes first"
ID_BYTES: Final = 16
SECRET_HASH_BYTES: Final = 32
KEYS_PER_MEMBER_MAX: Final = 8  # public keys whose tokens may still be valid
# How long the keys of a former member stay: as long as the tokens of its users can be valid.
KEY_RETENTION_MS: Final = 3600 * 1000
SETTING_BYTES_MAX: Final = 4096
INVITATIONS_OPEN_MAX: Final = 32
INVITATIONS_USED_MAX: Final = 32  # kept for joining nodes that repeat their request; the oldest are deleted
INVITATION_MS_MAX: Final = 30 * 24 * 3600 * 1000
ADDRESS_BYTES_MAX: Final = 300  # a DNS name has at most 253
CERTIFICATE_BYTES_MAX: Final = 16 << 10


class _Command(msgspec.Struct, array_like=True, frozen=True):
    """Stored in journals: new fields go to the end and have a default."""


class Boot(_Command, frozen=True, tag=1):
    """Registers a start of a member. Refused as `stale_boot` if its boot count is not above the last one,
    because the node then runs on a copied directory. Repeating the command for the same start changes
    nothing.

    A node that listens for peers also gives its address, zone and weight. Without an address, all three stay.
    """

    node: bytes
    boot: int
    level: int = FEATURE_LEVEL
    start: bytes = b""  # 8 random bytes of this start; empty from versions without them
    address: str = ""
    zone: str = ""
    weight: int = WEIGHT_DEFAULT


class PublishKeys(_Command, frozen=True, tag=2):
    """Replaces the public keys of a member, which verify its access tokens: (kid, public, until_ms)."""

    node: bytes
    keys: tuple[tuple[str, bytes, int], ...]


class SetSetting(_Command, frozen=True, tag=3):
    """Changes a setting of the whole cluster; an empty value removes it."""

    name: str
    value: str


class FoundCluster(_Command, frozen=True, tag=4):
    """Founds a cluster, whose first member is this single node with its data. Possible once."""

    cluster: bytes  # 16 random bytes
    ca: bytes  # certificate, PEM
    ca_key: bytes  # encrypted
    node: bytes
    address: str
    zone: str
    weight: int = WEIGHT_DEFAULT


class Invite(_Command, frozen=True, tag=5):
    """Creates an invitation, with which one node can join until it expires. The node must know the secret."""

    id: bytes  # 16 random bytes
    secret_hash: bytes
    expires_ms: int


class Admit(_Command, frozen=True, tag=6):
    """Admits a node with an invitation, which no other node can use after that. The same node may repeat the
    command until the invitation expires."""

    invitation: bytes
    secret_hash: bytes  # of the secret that the node sent
    node: bytes
    address: str
    zone: str
    weight: int = WEIGHT_DEFAULT
    level: int = FEATURE_LEVEL
    is_edge: bool = False  # only proposed from EDGE_LEVEL on, because older nodes ignore it


class AdmitStandby(Admit, frozen=True, tag=1730):
    """Admits an edge node as a standby. Only proposed from STANDBY_LEVEL on."""


class Revoke(_Command, frozen=True, tag=7):
    """Removes a member permanently, because it is dead, stolen or unwanted."""

    node: bytes


class RaiseLevel(_Command, frozen=True, tag=8):
    """Raises the cluster's feature level, once every member supports it."""

    level: int


Command = (
    Boot
    | PublishKeys
    | SetSetting
    | FoundCluster
    | Invite
    | Admit
    | AdmitStandby
    | Revoke
    | RaiseLevel
    | StageRole
    | StageRows
    | DiscardStaged
    | ApplyLayout
)

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Command).decode


def encode(command: Command) -> bytes:
    return _encode(command)


class MetaMachine:
    """The state machine of the meta group (`cluster.partition.apply.StateMachine`)."""

    def execute(self, apply: Apply, body: bytes) -> bytes:
        match _decode(body):
            case Boot() as boot:
                _boot(apply, boot)
            case PublishKeys() as keys:
                _publish_keys(apply, keys)
            case SetSetting() as setting:
                _set_setting(apply, setting)
            case FoundCluster() as founding:
                _found_cluster(apply, founding)
            case Invite() as invite:
                _invite(apply, invite)
            case Admit() as admit:
                _admit(apply, admit)
            case Revoke() as revoke:
                _revoke(apply, revoke)
            case RaiseLevel() as level:
                _raise_level(apply, level)
            case StageRole() as change:
                stage_role(apply, change)
            case StageRows() as choice:
                stage_rows(apply, choice)
            case DiscardStaged() as discard:
                discard_staged(apply, discard)
            case ApplyLayout() as layout:
                apply_layout(apply, layout)
        return b""

    def receive(self, apply: Apply, source: int, body: bytes) -> None:
        raise Refused("not_found", f"the meta group takes no messages; partition {source} sent one")

    def continue_work(self, apply: Apply, work: bytes) -> bytes | None:
        return None


# --- members -----------------------------------------------------------------------------------------
def _boot(apply: Apply, command: Boot) -> None:
    node, before = command.node, member(apply, command.node)
    if before is None:
        _check_not_revoked(apply, node)
        # A cluster without members was restored from a backup. The first node that starts on its data becomes
        # a member.
        if cluster(apply) is not None and members(apply):
            raise Refused("unknown_node", f"node {node.hex()} is no member; it joins with an invitation")
    elif command.boot < before.boot:
        _reject_copy(node, command.boot, f"but boot {before.boot} was seen")
    elif command.boot == before.boot:
        if command.start and command.start == before.start:
            return
        _reject_copy(node, command.boot, "but another start with this number was seen")
    _check_level(apply, command.level)
    known_member = before or Member(0, apply.now, command.level)
    address, zone, weight = known_member.address, known_member.zone, known_member.weight
    if command.address:
        address, zone, weight = command.address, command.zone, command.weight
        _check_place(address, zone, weight)
    _put_member(
        apply,
        node,
        Member(command.boot, known_member.joined_ms, command.level, command.start, address, zone, weight),
    )


def _reject_copy(node: bytes, boot: int, why: str) -> None:
    declined = stale_boot(node, boot, why)
    raise Refused(declined.code, declined.detail)


def _found_cluster(apply: Apply, command: FoundCluster) -> None:
    if (existing := cluster(apply)) is not None:
        raise Refused("conflict", f"this is cluster {existing.id.hex()} already")
    _check_bytes("cluster", command.cluster, ID_BYTES)
    if not command.ca or not command.ca_key or len(command.ca) + len(command.ca_key) > CERTIFICATE_BYTES_MAX:
        raise Refused("invalid_field", f"a CA's certificate and key have 1 to {CERTIFICATE_BYTES_MAX} bytes")
    _check_place(command.address, command.zone, command.weight)
    known = members(apply)
    founder = known.get(command.node)
    if founder is None:
        raise Refused("unknown_node", f"node {command.node.hex()} has not started here")
    for node in edges(apply):
        EDGES.delete(apply, EdgeKey(META_PARTITION, node))
    for node in known:
        if node != command.node:  # an identity that this data had before it was restored from a backup
            MEMBERS.delete(apply, MemberKey(META_PARTITION, node))
            _expire_keys(apply, node)
    row = Cluster(command.cluster, command.ca, command.ca_key, command.node, apply.now)
    CLUSTERS.put(apply, ClusterKey(META_PARTITION), row)
    _put_member(
        apply,
        command.node,
        msgspec.structs.replace(
            founder, address=command.address, zone=command.zone, weight=command.weight
        ),
    )  # fmt: skip


def _invite(apply: Apply, command: Invite) -> None:
    _check_founded(apply)
    _check_bytes("invitation", command.id, ID_BYTES)
    _check_bytes("secret_hash", command.secret_hash, SECRET_HASH_BYTES)
    if not apply.now < command.expires_ms <= apply.now + INVITATION_MS_MAX:
        raise Refused("invalid_field", f"an invitation expires within {INVITATION_MS_MAX} ms from now")
    known = invitations(apply)
    if command.id in known:
        raise Refused("conflict", f"there is an invitation {command.id.hex()} already")
    expired = {id for id, row in known.items() if row.expires_ms <= apply.now}
    live = {id: row for id, row in known.items() if id not in expired}
    used = sorted((row.used_ms, id) for id, row in live.items() if row.used_by)
    if len(live) - len(used) >= INVITATIONS_OPEN_MAX:
        raise Refused("rate_limited", f"{INVITATIONS_OPEN_MAX} invitations are open: let some expire")
    surplus = [id for _, id in used[: max(0, len(used) - INVITATIONS_USED_MAX)]]
    for id in (*sorted(expired), *surplus):
        INVITATIONS.delete(apply, InvitationKey(META_PARTITION, id))
    row = Invitation(command.secret_hash, apply.now, command.expires_ms)
    INVITATIONS.put(apply, InvitationKey(META_PARTITION, command.id), row)


def valid_invitation(
    rows: Reader, invitation: bytes, secret_hash: bytes, node: bytes, now: int
) -> Invitation:
    """Return the invitation, if it admits this node. Raises Refused."""
    row = INVITATIONS.get(rows, InvitationKey(META_PARTITION, invitation))
    if row is None or not hmac.compare_digest(row.secret_hash, secret_hash):
        raise Refused("invitation_unknown", "there is no such invitation")
    if row.expires_ms <= now:
        raise Refused("invitation_expired", f"this invitation expired {(now - row.expires_ms) // 1000} s ago")
    if row.used_by not in (b"", node):
        raise Refused("invitation_used", f"node {row.used_by.hex()} has joined with this invitation")
    return row


def _admit(apply: Apply, command: Admit) -> None:
    _check_founded(apply)
    key = InvitationKey(META_PARTITION, command.invitation)
    row = valid_invitation(apply, command.invitation, command.secret_hash, command.node, apply.now)
    _check_not_revoked(apply, command.node)
    _check_bytes("node", command.node, ID_BYTES)
    _check_level(apply, command.level)
    _check_place(command.address, command.zone, command.weight)
    before = member(apply, command.node)
    if before is not None and not row.used_by:
        raise Refused("conflict", f"node {command.node.hex()} is a member already")
    if command.is_edge and versions(apply).level < EDGE_LEVEL:
        raise Refused("level_too_low", f"edge nodes need feature level {EDGE_LEVEL}; upgrade all nodes first")
    if before is not None and command.is_edge != (command.node in edges(apply)):
        kind = "a normal node" if command.is_edge else "an edge node"
        raise Refused("conflict", f"the node was admitted as {kind}, which cannot change; let a new one join")
    is_standby = isinstance(command, AdmitStandby)
    if is_standby and versions(apply).level < STANDBY_LEVEL:
        raise Refused("level_too_low", STANDBY_LEVEL_TOO_LOW)
    if before is not None and is_standby != was_standby(apply, command.node):
        kind = "an edge node" if is_standby else "a standby"
        raise Refused("conflict", f"the node was admitted as {kind}, which cannot change; let a new one join")
    if before is None and len(members(apply)) >= MEMBERS_MAX:
        raise Refused("conflict", f"a cluster has at most {MEMBERS_MAX} members")
    INVITATIONS.put(
        apply, key, msgspec.structs.replace(row, used_by=command.node, used_ms=row.used_ms or apply.now)
    )
    known_member = before or Member(0, apply.now, command.level)
    if command.is_edge and before is None:
        EDGES.put(apply, EdgeKey(META_PARTITION, command.node), Edge(apply.now))
        if is_standby:
            SETTINGS.put(apply, standby_key(command.node), Setting("1", apply.now))
    _put_member(
        apply,
        command.node,
        msgspec.structs.replace(
            known_member,
            address=command.address,
            zone=command.zone,
            weight=command.weight,
            level=command.level,
        ),
    )


def _revoke(apply: Apply, command: Revoke) -> None:
    _check_founded(apply)
    known = members(apply)
    removed = known.get(command.node)
    if removed is None:
        if command.node in revoked(apply):
            return
        raise Refused("unknown_node", f"node {command.node.hex()} is no member")
    if len(known) == 1:
        raise Refused("conflict", f"node {command.node.hex()} is the last member")
    if known.keys() - edges(apply) == {command.node}:
        raise Refused("conflict", f"node {command.node.hex()} is the last member that is not an edge node")
    MEMBERS.delete(apply, MemberKey(META_PARTITION, command.node))
    REVOKED.put(apply, RevokedKey(META_PARTITION, command.node), Revoked(apply.now, removed.boot))
    for kid, row in public_keys(apply).items():
        if row.node == command.node:
            PUBLIC_KEYS.delete(apply, PublicKeyKey(META_PARTITION, kid))
    if command.node in edges(apply):
        EDGES.delete(apply, EdgeKey(META_PARTITION, command.node))
    if was_standby(apply, command.node):
        SETTINGS.delete(apply, standby_key(command.node))
    forget_node(apply, command.node)
    increase_version(apply)


def _put_member(apply: Apply, node: bytes, after: Member) -> None:
    before = member(apply, node)
    MEMBERS.put(apply, MemberKey(META_PARTITION, node), after)
    if before is None or (before.zone, before.weight) != (after.zone, after.weight):
        increase_version(apply)


# --- keys --------------------------------------------------------------------------------------------
def _publish_keys(apply: Apply, command: PublishKeys) -> None:
    if len(command.keys) > KEYS_PER_MEMBER_MAX:
        raise Refused("invalid_field", f"{len(command.keys)} keys: at most {KEYS_PER_MEMBER_MAX} a member")
    _check_not_revoked(apply, command.node)
    registered = members(apply)
    if cluster(apply) is not None and command.node not in registered:
        raise Refused("unknown_node", f"node {command.node.hex()} is no member")
    published_ids = {kid for kid, _, _ in command.keys}
    known = public_keys(apply)
    for kid, row in known.items():
        is_expired = row.node not in registered and 0 < row.until_ms <= apply.now
        if is_expired or (row.node == command.node and kid not in published_ids):
            PUBLIC_KEYS.delete(apply, PublicKeyKey(META_PARTITION, kid))
    for kid, public, until_ms in command.keys:
        before = known.get(kid)
        if before is not None and before.node != command.node:
            raise Refused("conflict", f"key {kid} belongs to another member")
        since = before.since_ms if before else apply.now
        PUBLIC_KEYS.put(
            apply, PublicKeyKey(META_PARTITION, kid), PublicKey(command.node, public, since, until_ms)
        )


def _expire_keys(apply: Apply, node: bytes) -> None:
    """Let the keys of a former member expire with the tokens that they signed."""
    for kid, row in public_keys(apply).items():
        if row.node == node and not row.until_ms:
            ends = msgspec.structs.replace(row, until_ms=apply.now + KEY_RETENTION_MS)
            PUBLIC_KEYS.put(apply, PublicKeyKey(META_PARTITION, kid), ends)


# --- settings ----------------------------------------------------------------------------------------
def _set_setting(apply: Apply, command: SetSetting) -> None:
    key = SettingKey(META_PARTITION, command.name)
    factor = replication_factor(apply)
    if not command.value:
        SETTINGS.delete(apply, key)
    elif len(command.value) + len(command.name) > SETTING_BYTES_MAX:
        raise Refused("invalid_field", f"a cluster setting has at most {SETTING_BYTES_MAX} bytes")
    else:
        if command.name == REPLICATION_FACTOR:
            _check_replication_factor(command.value)
        SETTINGS.put(apply, key, Setting(command.value, apply.now))
    if replication_factor(apply) != factor:
        increase_version(apply)


def _check_replication_factor(value: str) -> None:
    allowed = [str(number) for number in range(1, REPLICATION_FACTOR_MAX + 1, 2)]
    if value not in allowed:
        raise Refused("invalid_field", f"{REPLICATION_FACTOR} is one of {', '.join(allowed)}, not {value!r}")


def _raise_level(apply: Apply, command: RaiseLevel) -> None:
    now, supported = versions(apply), supported_level(apply)
    if command.level < now.level:
        raise Refused("conflict", f"the cluster's feature level is {now.level}, and never falls")
    if command.level > supported:
        raise Refused("level_too_low", f"a member speaks level {supported} only")
    if command.level > now.level:
        VERSIONS.put(
            apply, VersionsKey(META_PARTITION), msgspec.structs.replace(now, level=command.level)
        )  # fmt: skip


# --- checks ------------------------------------------------------------------------------------------
def _check_founded(apply: Apply) -> None:
    if cluster(apply) is None:
        raise Refused("conflict", "this node is alone: make a cluster of it first (heliograph cluster init)")


def _check_not_revoked(apply: Apply, node: bytes) -> None:
    if REVOKED.has(apply, RevokedKey(META_PARTITION, node)):
        raise Refused("revoked", f"node {node.hex()} was revoked")


def _check_level(apply: Apply, level: int) -> None:
    needed = versions(apply).level
    if level < needed:
        raise Refused("level_too_low", f"it speaks feature level {level}, the cluster is at {needed}")


def _check_bytes(name: str, value: bytes, size: int) -> None:
    if len(value) != size:
        raise Refused("invalid_field", f"{name} has {len(value)} bytes instead of {size}")


def _check_place(address: str, zone: str, weight: int) -> None:
    host, _, port = address.rpartition(":")
    if not host or not port.isdecimal() or len(address.encode()) > ADDRESS_BYTES_MAX:
        raise Refused("invalid_field", f"{address[:ADDRESS_BYTES_MAX]!r} is not host:port")
    check_role(zone, weight)
