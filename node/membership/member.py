"""Runs a node as a cluster member: its links, its registration, its peer listener, and admission of new
nodes.

A node without a cluster has this object too: it opens no port, has no peers, and can become the first of a
cluster while it runs (`found`). All decisions are rows of the meta group, and this shell follows them: it
keeps links to exactly the members in the rows, rejects revoked nodes, and ends when this node is no longer a
member.
"""

import errno
import os
from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.clock import now_ms
from cluster.members import meta, meta_rows
from cluster.members.meta_rows import Cluster as ClusterRow
from cluster.members.reconcile import is_needed
from cluster.partition.commands import FEATURE_LEVEL, LEVEL_MIN, Refused
from cluster.partition.keys import META_PARTITION
from cluster.peers import certificates, dial_back, hello, invitations
from cluster.peers.certificates import BadCertificate
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.hello import Hello, Refusal
from cluster.peers.invitations import Invitation
from cluster.peers.links import Links, introduction
from cluster.peers.messages import (
    Describe,
    Described,
    Join,
    Joined,
    JoinStandby,
    RenewCertificate,
    RenewedCertificate,
)
from cluster.raft.messages import MEMBERS_MAX
from cluster.replication.engine import Engine
from cluster.replication.waiters import Postponed
from cluster.routing.router import Router
from node.membership import join_state
from node.membership.join_state import CannotJoin, Expelled, JoinState
from node.runtime.listeners import WILDCARD_HOSTS, CannotListen, open_listeners
from node.runtime.logs import get_logger
from node.runtime.settings import Cluster as ClusterSettings
from node.runtime.tokens import EDGE_SECRET_BYTES, edge_secret
from storage.directory import DataDirectory, cluster_file

log = get_logger("cluster")

REGISTRATION_RETRY_DELAY_S: Final = 1.0  # while there is no majority; the node serves reads meanwhile
RENEW_TIMEOUT_S: Final = 10.0  # for the response of another node
CERTIFICATE_CHECK_INTERVAL_S: Final = 3600.0  # the certificate is renewed ten days before it expires
# The meta group's rows are read when they change, and at this interval in case a change was missed.
POLL_INTERVAL_S: Final = 5.0
MS: Final = 1000
TOO_OLD: Final = "level_too_low"
NO_ROWS: Final = "this node has just joined and has not received the cluster's data yet"
_META_ROWS: Final = META_PARTITION.to_bytes(2, "big")


class NotAllowed(Exception):
    """The operation is not possible in the node's present state. The message says why. `reason` names the
    cause for pages with texts of their own; empty if they have none."""

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class UnknownNode(Exception):
    """No member has this id."""


Attach = Callable[[Links], None]  # gives the links to a service that communicates with other nodes


class PeerListener(NamedTuple):
    """The peer listener, before it accepts connections."""

    listeners: list[trio.SocketListener]
    address: str  # for other nodes

    def close(self) -> None:
        for listener in self.listeners:
            listener.socket.close()


async def listen(settings: ClusterSettings) -> PeerListener:
    """Open the peer listener. Raises CannotListen."""
    host, port = settings.host, settings.port
    if host in WILDCARD_HOSTS and not settings.advertise:
        reason = "other nodes cannot connect to it; set cluster.advertise to an address that they can reach"
        raise CannotListen(host, port, OSError(errno.EADDRNOTAVAIL, reason))
    listeners = await open_listeners(host, port)
    actual_port = listeners[0].socket.getsockname()[1]
    shown = f"[{host}]" if ":" in host else host
    return PeerListener(listeners, settings.advertise or f"{shown}:{actual_port}")


class Founded(msgspec.Struct, frozen=True):
    cluster: bytes
    address: str


class ClusterMember:
    """The cluster membership of this node. `run` must be running. Call all methods in the event loop."""

    def __init__(
        self,
        directory: DataDirectory,
        settings: ClusterSettings,
        engine: Engine,
        router: Router,
        secret: bytes,
        attachments: Sequence[Attach],
        public_keys: Callable[[], tuple[tuple[str, bytes, int], ...]],
        listening: PeerListener | None = None,
    ) -> None:
        """`listening`: the peer listener of a node that already belongs to a cluster."""
        self.me = directory.node_id
        self.start = os.urandom(hello.START_BYTES)
        self.links: Links | None = None
        self.address = ""  # for other nodes
        self._directory = directory
        self._settings = settings
        self._engine = engine
        self._router = router
        self._secret = secret
        self._attachments = attachments
        self._public_keys = public_keys
        self._listening = listening
        self._join_state = join_state.decode_state(cluster_file(directory.path))
        # The latest Hello of each connected node. Its address may be newer than the one in the rows.
        self._hellos: dict[bytes, Hello] = {}
        self._changed = trio.Event()
        self._founding_lock = trio.Lock()  # founds one cluster at a time
        self._expelled: Expelled | None = None
        self._is_leaving = False
        self._nursery: trio.Nursery
        self._listeners: list[Callable[[], None]] = []
        engine.on_rows(self._rows_written)

    @property
    def id(self) -> bytes:
        """The cluster's id; empty for a single node."""
        return self._join_state.cluster_id if self._join_state is not None else b""

    @property
    def _can_certify(self) -> bool:
        """Whether this node can decrypt the CA's key. An edge node cannot."""
        return len(self._secret) != EDGE_SECRET_BYTES

    def on_members(self, listener: Callable[[], None]) -> None:
        """Call `listener` after the meta group's rows have changed: members, settings, layout."""
        self._listeners.append(listener)

    # --- tasks -----------------------------------------------------------------------------------------
    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run until cancelled. Reports when the node can serve clients: a single node once its start is
        registered, a member at once. Raises Expelled, Refused (a single node's start that was refused),
        CannotListen, CannotJoin."""
        self._check_edge()
        async with trio.open_nursery() as self._nursery:
            row = self._cluster_row()
            if row is not None and self.me in self._members() and self._join_state is None:
                self._write_founder_files(row)  # founded, but crashed before its files were written
            if self._join_state is not None:
                await self._open(self._listening or await listen(self._settings), row)
                self._nursery.start_soon(self._retry_registration)
            else:
                await self._register()
                await self._raise_level()
            self._nursery.start_soon(self._follow)
            task_status.started()
            await trio.sleep_forever()

    def _check_edge(self) -> None:
        """Refuse to run a normal node with the setting of an edge node: others rely on its copies and votes.
        An edge node or standby remains one without its setting, and a promoted standby ignores it. Raises
        CannotJoin."""
        with self._router.read() as rows:
            is_normal = self.me in meta_rows.members(rows).keys() - meta_rows.edges(rows)
            is_other = self.me in meta_rows.members(rows) and not meta_rows.was_standby(rows, self.me)
        if self._settings.standby and is_other:
            raise CannotJoin(
                "cluster.standby (or --standby) is set, but this node did not join as a standby, and that "
                "cannot change. Remove the setting, or join with an empty directory, --join and --standby"
            )
        if self._settings.edge and is_normal:
            raise CannotJoin(
                "cluster.edge (or --edge) is set, but this node did not join as an edge node, and that "
                "cannot change. Remove the setting, or join with an empty directory, --join and --edge"
            )

    async def _open(self, listening: PeerListener, row: ClusterRow | None) -> None:
        """Start the communication with other nodes. Raises BadCertificate, OSError."""
        assert self._join_state is not None
        self.address = listening.address
        directory, cluster_id = self._directory, self._join_state.cluster_id
        if row is not None and self._can_certify and not join_state.is_certified(directory, row, now_ms()):
            join_state.certify(directory, row, self._secret, now_ms())
        me = introduction(cluster_id, self.me, directory.boots, self.start, FEATURE_LEVEL, listening.address)
        credentials = join_state.credentials(directory, cluster_id)
        links = Links(me, credentials, self._admits, on_refused=self._refused, defer=self._engine.beat.defer)
        links.check_routes(self._join_state.last_good, self._settings.peers)
        links.on_raft(self._engine.frame)
        links.on_connected(self._engine.connected)
        links.on_hello(self._hello_received)
        links.serve(Describe, self._describe)
        links.serve(Join, self._join)
        links.serve(JoinStandby, self._join)
        links.serve(RenewCertificate, self._renew_other)
        self._engine.on_frame(links.send_raft)
        for attach in self._attachments:
            attach(links)
        self.links = links
        self._update()
        await self._nursery.start(links.run, listening.listeners)
        self._nursery.start_soon(self._renew)
        log.info("peers_served", address=self.address, cluster=cluster_id.hex())

    async def _follow(self) -> None:
        """Apply changes of the meta group's rows."""
        while True:
            changed = self._changed = trio.Event()
            self._update()
            if self._expelled is not None:
                raise self._expelled
            with trio.move_on_after(POLL_INTERVAL_S):
                await changed.wait()

    def _rows_written(self, keys: Iterable[bytes]) -> None:
        if max(keys, default=b"") >= _META_ROWS:  # no partition has a higher number
            self._changed.set()

    def _update(self) -> None:
        """Read the meta group's rows and adapt links and registration."""
        with self._router.read() as rows:
            row, members, revoked = meta_rows.cluster(rows), meta_rows.members(rows), meta_rows.revoked(rows)
            self._engine.level = meta_rows.usable_level(rows)
        if self.links is None:
            return
        addresses = {node: member.address for node, member in members.items() if member.address}
        if row is None:  # no rows have arrived yet; the members known from the admission will send them
            addresses = join_state.initial_peers(self._join_state)
        elif self.me in revoked:
            self._expel(hello.REVOKED, "this node was revoked and is no longer a member")
        else:
            self._store_addresses(addresses)
        for node, latest in list(self._hellos.items()):
            known = members.get(node)
            if node in revoked or (known is not None and known.boot >= latest.boot):
                del self._hellos[node]  # the rows are as new as the Hello
            elif latest.address:
                addresses[node] = latest.address
        self._engine.set_peers(addresses)
        self.links.connect_to(addresses)
        self.links.recheck()
        self._store_last_good(self.links.last_good)
        for listener in self._listeners:
            listener()

    def _store_addresses(self, addresses: dict[bytes, str]) -> None:
        """Store the members' addresses outside the rows too, since the rows may have to be fetched from these
        members."""
        others = join_state.encode_peers([(node, at) for node, at in addresses.items() if node != self.me])
        if self._join_state is not None and not self._join_state.token and self._join_state.peers != others:
            self._join_state = msgspec.structs.replace(self._join_state, peers=others)
            join_state.write_state(self._directory, self._join_state)

    def _store_last_good(self, last_good: dict[str, str]) -> None:
        """Store the numeric addresses of the members, because the name server may be down at the next
        start."""
        if self._join_state is not None and self._join_state.last_good != last_good:
            self._join_state = msgspec.structs.replace(self._join_state, last_good=last_good)
            try:
                join_state.write_state(self._directory, self._join_state)
            except OSError as error:
                log.warning("addresses_not_stored", reason=str(error))

    def _admits(self, peer: Hello) -> Refusal | None:
        """Return why a connecting node is refused, or None. A node that has a certificate but no row was
        admitted, and this replica has not received its row yet. It must be accepted, because it may already
        lead the meta group, and be the only source of that row."""
        if peer.level < LEVEL_MIN:
            return Refusal(TOO_OLD, join_state.too_old(f"node {peer.node.hex()[:8]}", peer.level))
        with self._router.read() as rows:
            refused = meta_rows.check_peer(rows, peer.node, peer.boot, peer.start, peer.cluster)
        if refused is None or refused.code == hello.UNKNOWN_NODE:
            return None
        return Refusal(refused.code, refused.detail)

    def _hello_received(self, peer: Hello) -> None:
        """Note the address of a node that has connected to this one, and connect to it there if it is new.
        The node may have joined or moved, and this replica may not have its row yet."""
        self._hellos[peer.node] = peer
        self._changed.set()

    def _refused(self, refusal: Refusal) -> None:
        """Stop this node, because a peer has refused it for good (`hello.FATAL`)."""
        if refusal.code == hello.STALE_BOOT and self._expelled is None:
            self._directory.undo_boot()
        self._expel(refusal.code, refusal.detail)

    def _expel(self, code: str, detail: str) -> None:
        if self._expelled is not None:
            return
        if self._is_leaving:
            self._expelled = Expelled(
                "this node has left the cluster. The others have all data, so its directory can be deleted"
            )
        else:
            log.error("expelled", code=code, detail=detail)
            self._expelled = Expelled(
                f"{code}: {detail}. Start the node on an empty directory, with an invitation"
            )
        self._changed.set()

    # --- registration ----------------------------------------------------------------------------------
    async def _register(self) -> None:
        """Register this start with the meta group, and the keys that sign this node's tokens. A restored copy
        is refused here, because its boot count is not new. Raises Refused, Unavailable, Overloaded,
        StorageFull."""
        settings = self._settings
        boot = meta.Boot(
            self.me,
            self._directory.boots,
            FEATURE_LEVEL,
            self.start,
            self.address,
            settings.zone,
            settings.weight,
        )
        try:
            await self._execute(boot)
        except Refused as refusal:
            if refusal.code == hello.STALE_BOOT:
                self._directory.undo_boot()
            raise
        await self.publish_keys()

    async def _raise_level(self) -> None:
        """Raise a single node's feature level before it serves. In a cluster, the meta group's leader
        does."""
        with self._router.read() as rows:
            level, supported = meta_rows.level(rows), meta_rows.supported_level(rows)
        if supported > level:
            await self._execute(meta.RaiseLevel(supported))
            await self._router.visible(META_PARTITION)
            log.info("level_raised", level=supported)
        self._engine.level = max(level, supported, LEVEL_MIN)

    async def publish_keys(self) -> None:
        """Publish the public keys that verify this node's tokens, in the meta group."""
        await self._execute(meta.PublishKeys(self.me, self._public_keys()))

    async def _retry_registration(self) -> None:
        """Retry the registration of a member, which serves reads while there is no majority."""
        while True:
            try:
                await self._register()
            except Refused as refusal:
                raise Expelled(f"{refusal.code}: {refusal.detail}") from refusal
            except Postponed as error:
                log.warning("not_registered", reason=str(error))
                await trio.sleep(REGISTRATION_RETRY_DELAY_S)
            else:
                log.info("registered", boot=self._directory.boots)
                return

    async def _renew(self) -> None:
        """Renew the certificate when a third of its validity is left."""
        while True:
            row = self._cluster_row()
            try:
                if row is not None and not join_state.is_certified(self._directory, row, now_ms()):
                    assert self.links is not None
                    if self._can_certify:
                        join_state.certify(self._directory, row, self._secret, now_ms())
                    else:
                        await self._request_certificate(self.links, row)
                    self.links.use_credentials(join_state.credentials(self._directory, row.id))
                    log.info("certificate_renewed")
            except (BadCertificate, OSError, PeerRefused, PeerSilent, PeerUnreachable) as error:
                log.error("certificate_not_renewed", reason=str(error))
            await trio.sleep(CERTIFICATE_CHECK_INTERVAL_S)

    async def _request_certificate(self, links: Links, row: ClusterRow) -> None:
        """Let another node renew the certificate of this edge node. Raises PeerRefused, PeerSilent,
        PeerUnreachable, OSError."""
        with self._router.read() as rows:
            others = meta_rows.members(rows).keys() - meta_rows.edges(rows)
        node = min(others, key=lambda node: (not links.reachable(node), node))
        request = RenewCertificate(join_state.certificate_request(self._directory, row.id))
        response = await links.call(node, request, deadline_s=RENEW_TIMEOUT_S)
        assert isinstance(response, RenewedCertificate)  # the link has checked it
        join_state.store_certificates(self._directory, row.ca, response.chain)

    async def _renew_other(self, node: bytes, request: RenewCertificate) -> RenewedCertificate:
        """Renew the certificate of an edge node, for its own name."""
        row = self._cluster_row()
        if row is None:
            raise PeerRefused("unavailable", NO_ROWS)
        try:
            return RenewedCertificate(join_state.sign(row, self._secret, request.csr, node, now_ms()))
        except BadCertificate as error:
            raise PeerRefused("invalid_field", str(error)) from error

    # --- founding and inviting -------------------------------------------------------------------------
    async def create_cluster(self) -> Founded:
        """Make this node, with its data, the first of a new cluster. Raises NotAllowed, and what the router
        raises."""
        async with self._founding_lock:
            if self._cluster_row() is not None or self._join_state is not None:
                raise NotAllowed(f"this node belongs to cluster {self.id.hex()} already")
            try:
                listening = await listen(self._settings)
            except CannotListen as error:
                raise NotAllowed(str(error)) from error
            try:
                await self._execute(self._found_command(listening.address))
                await self._router.visible(META_PARTITION)
            except BaseException:
                listening.close()
                raise
            row = self._cluster_row()
            assert row is not None
            self._write_founder_files(row)
            await self._open(listening, row)
            log.info("cluster_founded", cluster=row.id.hex())
            return Founded(row.id, self.address)

    def _found_command(self, address: str) -> meta.FoundCluster:
        """Return the command that founds a cluster, with a new CA whose key is encrypted with the cluster's
        secret."""
        cluster_id = os.urandom(join_state.ID_BYTES)
        authority = certificates.make_authority(cluster_id, now_ms())
        sealed = certificates.seal_key(authority, self._secret)
        settings = self._settings
        return meta.FoundCluster(
            cluster_id,
            authority.certificate,
            sealed,
            self.me,
            address,
            settings.zone,
            settings.weight,
        )

    def _write_founder_files(self, row: ClusterRow) -> None:
        """Write the files that a joining node receives at its admission, but a founder has to create."""
        join_state.certify(self._directory, row, self._secret, now_ms())
        self._join_state = JoinState(row.id.hex(), founder=True)
        join_state.write_state(self._directory, self._join_state)

    @property
    def free_places(self) -> int:
        """The number of nodes that can still join, edge nodes included."""
        return MEMBERS_MAX - len(self._members())

    async def invite(self, hours: float) -> tuple[str, int]:
        """Create a token with which one node can join, and return it with its expiry (ms). Raises NotAllowed,
        Refused."""
        row = self._require_cluster()
        if not self.free_places:
            raise NotAllowed(
                f"the cluster has {MEMBERS_MAX} nodes, edge nodes included, and cannot have more. Remove one "
                "first: `heliograph cluster remove`, or `revoke` if it is lost"
            )
        secret, invitation = os.urandom(invitations.SECRET_BYTES), os.urandom(join_state.ID_BYTES)
        expires = now_ms() + int(hours * 3600 * MS)
        await self._execute(meta.Invite(invitation, invitations.secret_hash(secret), expires))
        with self._router.read() as rows:
            edges = meta_rows.edges(rows)  # they cannot admit others
            addresses = {node: at for node, at in meta_rows.addresses(rows).items() if node not in edges}
        assert self.links is not None
        is_reachable = self.links.reachable
        if self._can_certify:
            addresses.setdefault(self.me, self.address)
        order = sorted(addresses, key=lambda node: (node != self.me, not is_reachable(node)))
        known = tuple(addresses[node] for node in order)[: invitations.ADDRESSES_MAX]
        token = Invitation(certificates.fingerprint(row.ca), known, invitation, secret, expires)
        log.info("invited", invitation=invitation.hex(), expires_ms=expires)
        return invitations.write(token), expires

    async def leave(self) -> None:
        """Leave the cluster, which no longer needs this node. Then it stops by itself. Raises the errors of
        `revoke`."""
        self._is_leaving = True
        try:
            await self.revoke(self.me)
        except Exception:  # it may stay and get data again, so a later revocation must not call that safe
            self._is_leaving = False
            raise

    async def revoke(self, node: bytes) -> None:
        """Remove a member permanently. Raises NotAllowed, UnknownNode, Refused."""
        self._require_cluster()
        await self._engine.holdings.renew_reports()
        self._check_majorities(node)
        try:
            await self._execute(meta.Revoke(node))
        except Refused as refusal:
            if refusal.code == "unknown_node":
                raise UnknownNode(refusal.detail) from refusal
            raise
        log.warning("revoked", node=node.hex())

    def _check_majorities(self, node: bytes) -> None:
        """Check that every group keeps a reachable majority without the node, because a revocation takes
        effect at once."""
        assert self.links is not None
        alive = {self.me, *filter(self.links.reachable, self._members())}
        groups = [p for p in self._engine.partitions if is_needed(self._engine.configuration(p), node, alive)]
        if groups:
            raise NotAllowed(
                f"without node {node.hex()}, {len(groups)} groups would have no reachable majority; "
                "first start the unreachable nodes, or add another node. If several nodes are lost forever, "
                "use `heliograph cluster recover`"
            )

    def _require_cluster(self) -> ClusterRow:
        row = self._cluster_row()
        if row is None and self._join_state is not None:
            raise NotAllowed("this node has just joined and is still receiving its data; use another node")
        if row is None or self.links is None:
            raise NotAllowed("this is a single node; turn it into a cluster with `heliograph cluster init`")
        return row

    # --- requests of joining nodes ---------------------------------------------------------------------
    async def _describe(self, _: bytes, _request: Describe) -> Described:
        with self._router.read() as rows:
            row, level = meta_rows.cluster(rows), meta_rows.usable_level(rows)
        if row is None:
            raise PeerRefused("unavailable", NO_ROWS)
        if not self._can_certify:
            raise PeerRefused("unavailable", "this is an edge node, which cannot admit others")
        return Described(row.id, self._directory.identity.partition_count, level, row.ca)

    async def _join(self, _: bytes, request: Join) -> Joined:
        """Admit a node that knows the secret of an invitation. A repeated request gets the same response."""
        row = self._cluster_row()
        if row is None:
            raise PeerRefused("unavailable", NO_ROWS)
        if request.level < LEVEL_MIN:
            raise PeerRefused(TOO_OLD, join_state.too_old("the joining node", request.level))
        is_standby = isinstance(request, JoinStandby)
        if is_standby and self._engine.level < meta.STANDBY_LEVEL:
            raise PeerRefused(TOO_OLD, meta.STANDBY_LEVEL_TOO_LOW)
        try:
            chain = join_state.sign(row, self._secret, request.csr, request.node, now_ms())
            await self._dial_back(request)
            await self._execute(
                (meta.AdmitStandby if is_standby else meta.Admit)(
                    request.invitation,
                    invitations.secret_hash(request.secret),
                    request.node,
                    request.address,
                    request.zone,
                    request.weight,
                    request.level,
                    request.is_edge,
                )
            )
        except Refused as refusal:
            log.warning("join_refused", node=request.node.hex(), code=refusal.code, detail=refusal.detail)
            raise PeerRefused(refusal.code, refusal.detail) from refusal
        except BadCertificate as error:
            raise PeerRefused("invalid_field", str(error)) from error
        except Postponed as error:
            raise PeerRefused("unavailable", str(error)) from error
        await self._router.visible(META_PARTITION)
        with self._router.read() as rows:
            addresses = meta_rows.addresses(rows)
        log.info("admitted", node=request.node.hex(), address=request.address)
        secret = edge_secret(self._secret) if request.is_edge else self._secret
        return Joined(chain, secret, tuple(addresses.items()))

    async def _dial_back(self, request: Join) -> None:
        """Check that the node can be reached. Only a valid invitation makes this node connect anywhere.
        Raises Refused, Unavailable."""
        await self._router.confirm_for_write(META_PARTITION)
        secret_hash = invitations.secret_hash(request.secret)
        with self._router.read() as rows:
            meta.valid_invitation(rows, request.invitation, secret_hash, request.node, now_ms())
        address = request.address[: hello.ADDRESS_CHARS_MAX]
        if reason := await dial_back.check(address, request.node, request.level):
            raise Refused(dial_back.UNREACHABLE, reason)

    # --- rows and commands -----------------------------------------------------------------------------
    async def _execute(self, command: meta.Command) -> None:
        """Send a command to the meta group's leader."""
        await self._router.execute(META_PARTITION, meta.encode(command), grows=False)

    def _cluster_row(self) -> ClusterRow | None:
        with self._router.read() as rows:
            return meta_rows.cluster(rows)

    def _members(self) -> dict[bytes, meta_rows.Member]:
        with self._router.read() as rows:
            return meta_rows.members(rows)
