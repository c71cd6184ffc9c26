"""Joins a node to a cluster, in steps that are recorded in its data directory and survive a crash.

    cluster.json     the cluster's id, and the token while the node is still joining
    keys/ca.pem      the CA's certificate
    keys/node.pem    the node's certificate, renewed every few weeks
    keys/node.key    its private key

The directory of a joining node is created with its cluster.json, before it has an identity. The key is
created before the first admission request, so that a retry comes from the same node. The token is deleted
last. The founder of a cluster already has data; it gets these files after the meta group has recorded the
cluster. If it crashes in between, its next start finds the cluster in its own rows and writes the files.
"""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.members.meta import STANDBY_LEVEL, STANDBY_LEVEL_TOO_LOW
from cluster.members.meta_rows import Cluster as ClusterRow
from cluster.partition.commands import FEATURE_LEVEL, LEVEL_MIN
from cluster.peers import addresses, certificates, dial_back, invitations, join
from cluster.peers.certificates import BadCertificate, Credentials
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.handshake import HANDSHAKE_SLOW
from cluster.peers.hello import Name
from cluster.peers.invitations import BadInvitation, Invitation
from cluster.peers.join import NotInvited
from cluster.peers.messages import Described, Join, Joined, JoinStandby
from node.membership import standby_files
from node.runtime.logs import get_logger
from node.runtime.settings import Cluster as ClusterSettings
from node.runtime.settings import Settings
from storage.directory import DataDirectory, cluster_file, has_identity, write_durably

log = get_logger("cluster")

AUTHORITY, CHAIN, KEY = "ca.pem", "node.pem", "node.key"
ID_BYTES: Final = 16
ADMISSION_RETRY_DELAYS_S: Final = (0.5, 10.0)  # the first and the longest delay
ADMISSION_TIMEOUT_S: Final = join.BUSY_TIMEOUT_S  # then the start fails, so that the operator notices
FINAL_REFUSALS: Final = frozenset(  # codes after which a retry would fail too
    {"invitation_unknown", "invitation_expired", "invitation_used", "revoked", "conflict", "level_too_low",
     "invalid_field"}
)  # fmt: skip
DIAL_BACKS_MAX: Final = 3  # that fail, before the start does
NEW_TOKEN: Final = ". Each token admits one node: `heliograph cluster invite` prints a new one"


class CannotJoin(Exception):
    """The directory, the token or the cluster is the wrong one. The message says what the operator can do."""


class Expelled(Exception):
    """The node must not run, because it was revoked or its directory is a copy. It needs a new identity."""


class JoinState(msgspec.Struct, frozen=True):
    """The content of cluster.json."""

    cluster: str  # the cluster's id, in hex
    token: str = ""  # the invitation; empty once the node is admitted
    # The node existed before the cluster, so it is the only member of groups without stored members.
    founder: bool = False
    peers: dict[str, str] = {}  # node id → address; the node connects to them until it has the members' rows
    last_good: dict[str, str] = {}  # address of a member → the numeric one at which it answered last

    @property
    def cluster_id(self) -> bytes:
        return bytes.fromhex(self.cluster)


def decode_state(raw: bytes) -> JoinState | None:
    """Decode cluster.json; None if there is none. Raises CannotJoin."""
    if not raw:
        return None
    try:
        state = msgspec.json.decode(raw, type=JoinState)
        is_valid = len(state.cluster_id) == ID_BYTES
    except ValueError as error:
        raise CannotJoin(f"cluster.json of the data directory cannot be read: {error}") from error
    if not is_valid:
        raise CannotJoin(f"cluster.json of the data directory has an invalid cluster id: {state.cluster!r}")
    return state


def has_cluster(directory: DataDirectory) -> bool:
    """Return whether the node belongs to a cluster, or is joining one."""
    return decode_state(cluster_file(directory.path)) is not None


def check_has_cluster(path: Path, *, is_standby: bool = False) -> None:
    """Refuse to create the data of a single node for what should be an edge node. Raises CannotJoin."""
    if decode_state(cluster_file(path)) is None:
        kind, option = ("a standby", "--standby") if is_standby else ("an edge node", "--edge")
        raise CannotJoin(
            f"{kind} needs a cluster: start it with {option} and --join TOKEN, on an empty directory. "
            "`heliograph cluster invite` prints a token"
        )


def check_promotion(path: Path) -> None:
    """Refuse to start a standby that is partly promoted. Raises CannotJoin."""
    if standby_files.promotion(path) == standby_files.BEGUN:
        raise CannotJoin(
            "the promotion of this standby was interrupted: run `heliograph cluster promote` again"
        )


def is_admitted(directory: DataDirectory) -> bool:
    """Return whether the node is a member of a cluster, and may contact the others."""
    state = decode_state(cluster_file(directory.path))
    return state is not None and not state.token


def is_founder(directory: DataDirectory) -> bool:
    """Return whether this node is the only member of groups without stored members. A node that has joined
    waits for their members instead."""
    state = decode_state(cluster_file(directory.path))
    return state is None or state.founder


def write_state(directory: DataDirectory, state: JoinState) -> None:
    write_durably(directory.cluster_file, encode_state(state))


def encode_state(state: JoinState) -> bytes:
    return msgspec.json.format(msgspec.json.encode(state)) + b"\n"


# --- keys and certificates -----------------------------------------------------------------------------
def load_or_create_key(directory: DataDirectory) -> bytes:
    """Return the node's private key. It is created at the first call, and again if it is damaged. Raises
    OSError."""
    path = directory.keys / KEY
    try:
        key = path.read_bytes()
        certificates.check_key(key)
        return key
    except FileNotFoundError:
        pass
    except BadCertificate as error:
        log.warning("node_key_replaced", path=str(path), reason=str(error))
    key = certificates.new_key()
    write_durably(path, key)
    return key


def credentials(directory: DataDirectory, cluster_id: bytes) -> Credentials:
    """Return the node's certificate, key and CA. Raises OSError if the CA's certificate is missing."""
    keys = directory.keys
    authority = (keys / AUTHORITY).read_bytes()
    return Credentials(cluster_id, directory.node_id, authority, keys / CHAIN, keys / KEY)


def store_certificates(directory: DataDirectory, authority: bytes, chain: bytes) -> None:
    write_durably(directory.keys / AUTHORITY, authority)
    write_durably(directory.keys / CHAIN, chain)


def certificate_request(directory: DataDirectory, cluster_id: bytes) -> bytes:
    """Return a certificate request for this node's key."""
    return certificates.request(load_or_create_key(directory), Name(cluster_id, directory.node_id))


def sign(row: ClusterRow, secret: bytes, csr: bytes, node: bytes, now: int) -> bytes:
    """Issue a certificate for a member. Every member can decrypt the CA's key. Raises BadCertificate."""
    authority = certificates.open_key(row.ca, row.ca_key, secret)
    return certificates.issue(authority, csr, Name(row.id, node), now)


def certify(directory: DataDirectory, row: ClusterRow, secret: bytes, now: int) -> None:
    """Issue a certificate for this node with the CA's key, and store it. Raises BadCertificate, OSError."""
    store_certificates(
        directory, row.ca, sign(row, secret, certificate_request(directory, row.id), directory.node_id, now)
    )


def is_certified(directory: DataDirectory, row: ClusterRow, now: int) -> bool:
    """Return whether the stored certificate is valid and need not be renewed yet."""
    try:
        keys = directory.keys
        chain = (keys / CHAIN).read_bytes()
        name = certificates.verify(chain, row.ca, now)
        return (
            name == Name(row.id, directory.node_id)
            and now < certificates.renew_at(chain)
            and (keys / AUTHORITY).read_bytes() == row.ca
            and certificates.is_pair((keys / KEY).read_bytes(), chain)
        )
    except (OSError, BadCertificate):
        return False


def initial_peers(state: JoinState | None) -> dict[bytes, str]:
    return {bytes.fromhex(node): address for node, address in state.peers.items()} if state else {}


def encode_peers(members: Sequence[tuple[bytes, str]]) -> dict[str, str]:
    return {node.hex(): address for node, address in members}


# --- steps of a join -----------------------------------------------------------------------------------
async def check_inviter(token: str, settings: Settings) -> Described:
    """Return the cluster of a token, without joining. Raises CannotJoin if it is unreachable or too old."""
    _, described = await _describe_cluster(_read_token(token))
    _check_level(described.level, is_standby=settings.cluster.standby)
    return described


async def begin(path: Path, token: str, settings: Settings, now: float) -> DataDirectory | None:
    """Create the data directory of a joining node, if `path` has none yet. Returns None if the node has been
    admitted before; then the directory is opened like any other. Raises CannotJoin, and the errors of
    DataDirectory.open."""
    invitation = _read_token(token)
    state = decode_state(cluster_file(path))
    if state is None and has_identity(path):
        raise CannotJoin(
            f"{path} contains the data of a node that is no member of a cluster. "
            "Join with an empty directory, or turn that node into a cluster with `heliograph cluster init`"
        )
    if state is not None and not state.token:
        _check_same_cluster(path, state, await _cluster_of(invitation, path))
        return None
    described = await check_inviter(token, settings)
    if state is not None:
        _check_same_cluster(path, state, described.cluster)
    state = JoinState(described.cluster.hex(), token)
    directory = DataDirectory.open(
        path,
        now=now,
        shard_count=settings.storage.shards,
        partition_count=described.partition_count,
        cluster=encode_state(state),
    )
    write_state(directory, state)  # with the newer token, if there was one
    return directory


async def complete(
    directory: DataDirectory,
    listeners: Sequence[trio.SocketListener],
    address: str,
    settings: ClusterSettings,
    secret: Path,
) -> None:
    """Request admission to the cluster and store the result, unless the node is admitted already. `address`
    is that of `listeners` for other nodes; `secret` is the file for the cluster's secret. Raises
    CannotJoin."""
    state = decode_state(cluster_file(directory.path))
    if state is None or not state.token:
        return
    invitation = _read_token(state.token)
    request = (JoinStandby if settings.standby else Join)(
        invitation.invitation,
        invitation.secret,
        directory.node_id,
        certificate_request(directory, state.cluster_id),
        address,
        settings.zone,
        FEATURE_LEVEL,
        settings.weight,
        settings.edge or settings.standby,
    )
    described, joined = await _request_admission(invitation, state, request, listeners)
    store_certificates(directory, described.ca, joined.chain)
    write_durably(secret, joined.secret)
    write_state(directory, JoinState(state.cluster, peers=encode_peers(joined.members)))
    log.info("joined", cluster=state.cluster, members=len(joined.members))


async def _request_admission(
    invitation: Invitation, state: JoinState, request: Join, listeners: Sequence[trio.SocketListener]
) -> tuple[Described, Joined]:
    """Request admission until there is a response. Retries are safe, because the response is the same."""
    delay_s, dial_backs = ADMISSION_RETRY_DELAYS_S[0], 0
    last: Exception | str = "the cluster is busy with other joining nodes"
    with trio.move_on_after(ADMISSION_TIMEOUT_S):
        while True:
            try:
                address, described = await join.described(invitation)
                if described.cluster != state.cluster_id:
                    raise CannotJoin(
                        f"{address} belongs to cluster {described.cluster.hex()}, not to {state.cluster}"
                    )
                _check_level(described.level, is_standby=isinstance(request, JoinStandby))
                joining = partial(join.join, invitation, address, described, request)
                return described, await dial_back.answer_during(joining, listeners, request.node)
            except NotInvited as error:
                raise CannotJoin(str(error)) from error
            except PeerRefused as error:
                if error.code in FINAL_REFUSALS:
                    hint = NEW_TOKEN if error.code.startswith("invitation_") else ""
                    raise CannotJoin(f"not admitted: {error}{hint}") from error
                if error.code == dial_back.UNREACHABLE and (dial_backs := dial_backs + 1) == DIAL_BACKS_MAX:
                    raise CannotJoin(f"not admitted: {error.detail}. The token is still valid") from error
                last = error
            except (PeerSilent, PeerUnreachable) as error:
                last = error
            log.warning("not_yet_admitted", reason=str(last))
            await trio.sleep(delay_s)
            delay_s = min(delay_s * 2, ADMISSION_RETRY_DELAYS_S[1])
    raise CannotJoin(
        f"not admitted within {ADMISSION_TIMEOUT_S:.0f} s: {last}. Start the node again to retry"
    )


async def _describe_cluster(invitation: Invitation) -> tuple[str, Described]:
    try:
        return await join.described(invitation)
    except (NotInvited, PeerUnreachable, PeerSilent, PeerRefused) as error:
        words = f"no node in the invitation can be reached: {error}"
        if HANDSHAKE_SLOW in words:
            words += ". A connection opens, so large packets may be lost: try a lower MTU, such as 1280"
        elif isinstance(error, PeerUnreachable):
            words += f". If that node runs: {addresses.remedy(invitation.addresses[-1])}"
        raise CannotJoin(words) from error


async def _cluster_of(invitation: Invitation, path: Path) -> bytes:
    """Return the cluster of an invitation. No request is needed if this node already knows its CA."""
    try:
        fingerprint = certificates.fingerprint((path / "keys" / AUTHORITY).read_bytes())
    except (OSError, BadCertificate):
        fingerprint = b""
    state = decode_state(cluster_file(path))
    if state is not None and invitations.is_authority(invitation, fingerprint):
        return state.cluster_id
    return (await _describe_cluster(invitation))[1].cluster


def too_old(who: str, level: int) -> str:
    """Return the message that says how to upgrade a cluster with a node below LEVEL_MIN."""
    return (
        f"{who} is at feature level {level}, and this version works only with level {LEVEL_MIN} and above. "
        "Stop all nodes, upgrade all of them, and start them again"
    )


def _check_level(level: int, *, is_standby: bool) -> None:
    if level < LEVEL_MIN:
        raise CannotJoin(too_old("the cluster", level))
    if is_standby and level < STANDBY_LEVEL:
        raise CannotJoin(STANDBY_LEVEL_TOO_LOW)


def _check_same_cluster(path: Path, state: JoinState, cluster_id: bytes) -> None:
    if state.cluster_id != cluster_id:
        raise CannotJoin(
            f"{path} belongs to cluster {state.cluster}, but the token to {cluster_id.hex()}. "
            "Join with an empty directory"
        )


def _read_token(token: str) -> Invitation:
    try:
        return invitations.read(token)
    except BadInvitation as error:
        raise CannotJoin(f"the token for joining is wrong: {error}") from None
