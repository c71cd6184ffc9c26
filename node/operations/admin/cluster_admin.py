"""Cluster status and operations for admins: members, leaders, transfers, comparison of replicas, repair.

Admins may call any node. It collects the reports of the other nodes (`NodeStatus`), and sends them the
operations that they must carry out themselves (`Order`).
"""

import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, Final, Protocol

import msgspec
import trio

from cluster import status as cluster_status
from cluster.gossip.messages import Description
from cluster.members import layout_rows, meta, meta_rows
from cluster.members.layout_plan import describe_pending
from cluster.members.move_settings import MOVE_SETTINGS, check_setting
from cluster.members.next_layout import COPIES_MIN, LayoutState
from cluster.network_problems import DialError
from cluster.partition.commands import FEATURE_LEVEL, Refused
from cluster.partition.keys import META_PARTITION
from cluster.peers.client import PeerStatistics
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.links import LinksStatistics
from cluster.peers.messages import NodeStatus, Order, Ordered, Status
from cluster.raft.ready import ChangeRefused, NotLeader, RaftStatistics
from cluster.replication.engine import Engine
from cluster.routing.router import Router
from cluster.standby_status import StandbyStatus
from cluster.status import ClusterProblem, NodeReport, Overview, Picture, is_behind
from node.membership import join_state
from node.membership.rebalancer import LEAVE, Rebalancer
from node.operations.admin.replica_digests import (
    CHECK,
    ComparisonResult,
    PartitionError,
    ReplicaDigests,
    UnreachableNode,
)
from node.operations.maintenance.shard_watch import ShardWatch
from node.runtime.logs import get_logger
from node.runtime.public_urls import alternatives
from node.runtime.version import VERSION
from node.social.people import rfc3339
from storage.directory import DataDirectory, cluster_file

log = get_logger("cluster")

URLS_KEPT_S: Final = 300.0  # the URLs of the members, before they are asked for again
STATUS_TIMEOUT_S: Final = 2.0  # for a node's report; a slower node counts as unreachable
ORDER_TIMEOUT_S: Final = 10.0  # for starting an operation; enough to transfer hundreds of leaderships
KEEP_LEADERSHIP_S: Final = 600.0  # how long the layout does not undo a transfer made by an admin
REPAIR, SCRUB, TRANSFER, KEEP = "repair", "scrub", "transfer", "keep"
SETTINGS: Final = {  # name → default, meaning
    meta_rows.REPLICATION_FACTOR: (
        str(meta_rows.REPLICATION_FACTOR_DEFAULT),
        "voters of each partition, an odd number up to 7; a write is acknowledged by their majority",
    ),
    **MOVE_SETTINGS,
}


class Member(msgspec.Struct, frozen=True):
    node_id: str
    address: str
    zone: str
    weight: int
    boot: int
    level: int
    joined_at: str
    state: str  # "this one" | "linked" | "not linked"
    edge: bool = False  # it serves readers, but never votes or stores photographs
    standby: bool = False  # an edge node that stores all photographs


class PartitionView(msgspec.Struct, frozen=True):
    """A partition, as far as this node knows."""

    partition: int
    leader: str  # empty if no leader is known
    term: int
    voters: tuple[str, ...]
    learners: tuple[str, ...]
    applied: int
    behind: tuple[str, ...]  # members that are behind; known only on the leader


class ClusterSetting(msgspec.Struct, frozen=True):
    name: str
    value: str
    default: str
    meaning: str


class TransferResult(msgspec.Struct, frozen=True):
    transferred: int
    refused: tuple[PartitionError, ...]


class StartResult(msgspec.Struct, frozen=True):
    begun: int  # number of nodes that started the operation
    unheard: tuple[UnreachableNode, ...]


class Links(Protocol):
    """The methods of `cluster.peers.links.Links` that are used here."""

    async def call(self, node: bytes, request: Any, *, deadline_s: float) -> Any: ...

    def reachable(self, node: bytes) -> bool: ...

    def unreachable_s(self, node: bytes) -> float: ...

    def statistics(self) -> LinksStatistics: ...


class ClusterAdmin:
    """The admin operations of one node. `attach` connects it to the others."""

    def __init__(
        self,
        directory: DataDirectory,
        engine: Engine,
        router: Router,
        rebalancer: Rebalancer,
        complete_report: Callable[[NodeReport], NodeReport],
        orders: Mapping[str, Callable[[], Awaitable[object]]],
        shard_watch: ShardWatch,
        describe: Callable[[bytes], Description | None],
        standbys: Callable[[], tuple[StandbyStatus, ...]] = tuple,
    ) -> None:
        """`complete_report` adds data of other services to a report, such as disk space and blobs. `orders`
        are the tasks that `order` can start in the background, by name. `describe` returns what a member says
        about itself by gossip."""
        self.me = directory.node_id
        self.last_problems: tuple[ClusterProblem, ...] = ()  # of the latest status
        self._directory = directory
        self._engine = engine
        self._router = router
        self._rebalancer = rebalancer
        self._complete_report = complete_report
        self._orders = orders
        self._shard_watch = shard_watch
        self._describe = describe
        self._standbys = standbys
        self._digests = ReplicaDigests(self.me, engine, router, shard_watch)
        self._links: Links | None = None
        self._nursery: trio.Nursery | None = None
        self._started_at = trio.current_time()
        self._urls: dict[str, str] = {}
        self._public_urls: dict[str, str] = {}  # as operators have set them
        self._urls_until = 0.0  # when the members are asked for theirs again

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the operations that were started in the background, until cancelled."""
        async with trio.open_nursery() as self._nursery:
            task_status.started()
            await trio.sleep_forever()

    def attach(self, links: Any) -> None:
        self._links = links
        links.serve(NodeStatus, self._serve_status)
        self._digests.attach(links)
        links.serve(Order, self._serve_order)

    @property
    def url(self) -> str:
        """The URL at which this node serves clients; empty until it does."""
        return self._urls.get(self.me.hex(), "")

    def serve(self, url: str, public_url: str) -> None:
        """Note that this node now serves clients at `url`, and which URL its operator has set."""
        self._urls[self.me.hex()] = url
        self._public_urls[self.me.hex()] = public_url

    async def other_urls(self) -> tuple[str, ...]:
        """Return the URLs at which clients may continue if this node stops answering."""
        now = trio.current_time()
        if now >= self._urls_until:
            self._urls_until = now + URLS_KEPT_S
            await self.overview()
        me = self.me.hex()
        # An operator who has set a public URL does not want clients to use any other.
        urls = self._public_urls if self._public_urls.get(me) else self._urls
        return alternatives(urls.get(me, ""), (url for node, url in urls.items() if node != me))

    # --- status ----------------------------------------------------------------------------------------
    async def report(self) -> NodeReport:
        """Return this node's report about itself."""
        engine = self._engine
        votes = learns = 0
        led = []
        for number in engine.partitions:
            members = engine.configuration(number)
            votes += self.me in members.voters
            learns += self.me in members.learners
            # Idle groups send no heartbeats, so a leader without a majority does not notice it until the next
            # write. That is why the reachable voters are counted.
            if engine.leads(number) and sum(map(self._is_reachable, members.voters)) >= members.quorum:
                led.append(number)
        behind: dict[str, list[int]] = {}
        for number, group in (await engine.group_statistics(led)).items():
            for node in _lagging(group):
                behind.setdefault(node.hex(), []).append(number)
        peers = self._peers()
        callers = self._links.statistics().callers if self._links is not None else ()
        return self._complete_report(
            NodeReport(
                up_s=trio.current_time() - self._started_at,
                cpu_s=time.process_time(),
                applied=engine.statistics().applied,
                committed=engine.holdings.progress(engine.partitions, engine.committed_index),
                node_id=self.me.hex(),
                serves=self._urls.get(self.me.hex(), ""),
                public_url=self._public_urls.get(self.me.hex(), ""),
                version=VERSION,
                level=FEATURE_LEVEL,
                boot=self._directory.boots,
                leads=tuple(led),
                votes=votes,
                learns=learns,
                behind={node: tuple(partitions) for node, partitions in behind.items()},
                changing=self._rebalancer.changing,
                clock_off_ms=self._rebalancer.clock_off_ms,
                reaches=tuple(node.hex() for node in sorted(engine.peers) if self._may_respond(node, peers)),
                tunnels={node.hex(): peer.through.hex() for node, peer in peers.items() if peer.through},
                paused_percent=self._rebalancer.paused_percent if peers else 0,
                dial_errors={
                    node.hex(): DialError(peer.address, peer.trouble)
                    for node, peer in peers.items()
                    if peer.trouble
                },
                mtus={node.hex(): peer.mtu for node, peer in peers.items() if peer.mtu},
                callers=tuple(node.hex() for node in callers),
            )
        )

    def _peers(self) -> dict[bytes, PeerStatistics]:
        return self._links.statistics().peers if self._links is not None else {}

    def _may_respond(self, node: bytes, peers: Mapping[bytes, PeerStatistics]) -> bool:
        """A busy node may seem to be dead for a moment, although it still answers on an open link."""
        return self._is_reachable(node) or (node in peers and peers[node].connected)

    def _switched_off(self) -> frozenset[bytes]:
        """Return the unreachable nodes that nothing depends on: drained ones and edge nodes, if they have
        no vote. Photographs that only they have are reported by the nodes that lack them."""
        with self._router.read() as rows:
            optional = layout_rows.leaving(rows, layout_rows.DRAIN) | meta_rows.edges(rows)
        nodes = {node for node in optional if not self._is_reachable(node)}
        for number in self._engine.partitions if nodes else ():
            nodes.difference_update(self._engine.configuration(number).voters)
        return frozenset(nodes)

    async def _serve_status(self, _: bytes, _request: NodeStatus) -> Status:
        return Status(msgspec.json.encode(await self.report()))

    async def picture(self) -> Picture:
        """Return the status of the cluster as seen from this node. Every member is asked for a report, and
        counts as unreachable if it does not respond within STATUS_TIMEOUT_S."""
        return (await self.overview()).picture

    async def overview(self) -> Overview:
        """Return the status, and the data from which it was derived."""
        with self._router.read() as rows:
            row, members = meta_rows.cluster(rows), meta_rows.members(rows)
            state, staged = meta_rows.layout_state(rows), layout_rows.staged(rows)
            removed = layout_rows.leaving(rows, layout_rows.REMOVE)
        # A node that has just joined has no rows yet, and gets none if the others cannot connect to it.
        known = {node: other.address for node, other in (members if row else self._peers()).items()}
        addresses = {self.me.hex(): ""} | {node.hex(): address for node, address in known.items()}
        reports, unreachable = await self._collect_reports([node for node in known if node != self.me])
        urls = self._urls | {node: report.serves for node, report in reports.items() if report.serves}
        self._urls = {node: url for node, url in urls.items() if node in addresses}
        public = self._public_urls | {node: report.public_url for node, report in reports.items()}
        self._public_urls = {node: url for node, url in public.items() if node in addresses}
        cluster_id = row.id.hex() if row is not None else self._joined_cluster()
        engine = self._engine
        voters = {number: engine.configuration(number).voters for number in engine.partitions}
        joined = sorted(members.items(), key=lambda entry: (entry[1].joined_ms, entry[0]))
        zones = {node.hex(): member.zone for node, member in joined} or dict.fromkeys(addresses, "")
        owners, copies = _blob_owners(state, engine.partitions)
        overview = Overview(
            picture=cluster_status.picture(
                self.me.hex(),
                cluster_id,
                addresses,
                reports,
                unreachable,
                engine.partitions,
                describe_pending(state, staged),
                zones=zones,
                gossip={node.hex(): said for node in members if (said := self._describe(node)) is not None},
                owners=owners,
                copies=copies,
                edges=frozenset(node.hex() for node, member in state.members.items() if member.is_edge),
                switched_off=[node.hex() for node in self._switched_off()],
                removed=[node.hex() for node in removed],
                levels={node.hex(): member.level for node, member in members.items()},
                standbys=self._standbys(),
            ),
            reports=reports,
            zones=zones,
            serves=dict(self._urls),
            unreachable_s={node: since for node in unreachable if (since := self._unreachable_s(node))},
            voters={number: tuple(node.hex() for node in nodes) for number, nodes in voters.items()},
            layout_version=state.version,
        )
        self.last_problems = overview.picture.problems
        return overview

    def _joined_cluster(self) -> str:
        """Return the cluster of a node that has just joined and has no rows yet; empty for a single node."""
        state = join_state.decode_state(cluster_file(self._directory.path))
        return state.cluster if state is not None else ""

    async def _collect_reports(self, others: Iterable[bytes]) -> tuple[dict[str, NodeReport], dict[str, str]]:
        """Return the reports of this node and of the reachable others, and why the rest are unreachable."""
        reports, unreachable = {self.me.hex(): await self.report()}, {}
        peers = self._peers()

        async def ask(node: bytes) -> None:
            try:
                status = await self._call(node, NodeStatus(), STATUS_TIMEOUT_S)
                reports[node.hex()] = msgspec.json.decode(status.body, type=NodeReport)
            except (PeerUnreachable, PeerSilent, PeerRefused, msgspec.DecodeError) as error:
                unreachable[node.hex()] = str(error)

        async with trio.open_nursery() as nursery:
            for node in others:
                if self._may_respond(node, peers):
                    nursery.start_soon(ask, node)
                else:
                    error = peers[node].last_error if node in peers else ""
                    unreachable[node.hex()] = error or "it does not respond"
        return reports, unreachable

    def _unreachable_s(self, node: str) -> float:
        return self._links.unreachable_s(bytes.fromhex(node)) if self._links is not None else 0.0

    def members(self) -> tuple[Member, ...]:
        with self._router.read() as rows:
            if meta_rows.cluster(rows) is None:
                return ()
            members, edges = meta_rows.members(rows), meta_rows.edges(rows)
            standbys = meta_rows.standbys(rows)
        return tuple(
            Member(
                node_id=node.hex(),
                address=member.address,
                zone=member.zone,
                weight=member.weight,
                boot=member.boot,
                level=member.level,
                joined_at=rfc3339(member.joined_ms),
                state=self._state(node),
                edge=node in edges,
                standby=node in standbys,
            )
            for node, member in sorted(members.items())
        )

    def _state(self, node: bytes) -> str:
        if node == self.me:
            return "this one"
        return "linked" if self._is_reachable(node) else "not linked"

    def _is_reachable(self, node: bytes) -> bool:
        return node == self.me or (self._links is not None and self._links.reachable(node))

    async def partitions(self) -> tuple[PartitionView, ...]:
        engine = self._engine
        groups = await engine.group_statistics(engine.partitions)
        views = []
        for number, group in groups.items():
            status, members = engine.leader_status(number), engine.configuration(number)
            index_of = self._router.shown_index if number in engine.holdings.absent else engine.applied_index
            views.append(
                PartitionView(
                    partition=number,
                    leader=status.leader.hex() if status.leader else "",
                    term=status.term,
                    voters=tuple(node.hex() for node in members.voters),
                    learners=tuple(node.hex() for node in members.learners),
                    applied=index_of(number),
                    behind=tuple(node.hex() for node in _lagging(group)),
                )
            )
        return tuple(views)

    def settings(self) -> tuple[ClusterSetting, ...]:
        with self._router.read() as rows:
            stored = meta_rows.settings(rows)
        return tuple(
            ClusterSetting(name, stored[name].value if name in stored else default, default, meaning)
            for name, (default, meaning) in SETTINGS.items()
        )

    # --- operations ------------------------------------------------------------------------------------
    async def change_setting(self, name: str, value: str) -> None:
        """Change a setting of the whole cluster; an empty value restores the default. Raises Refused:
        not_found, invalid_field."""
        if name not in SETTINGS:
            detail = f"there is no cluster setting {name[:60]!r}; available: {', '.join(SETTINGS)}"
            raise Refused("not_found", detail)
        if name in MOVE_SETTINGS:
            check_setting(name, value)
        await self._router.execute(META_PARTITION, meta.encode(meta.SetSetting(name, value)), grows=False)

    async def transfer(self, node: bytes, partitions: Sequence[int] | None) -> TransferResult:
        """Transfer the leadership of these partitions to `node`, and keep it there for KEEP_LEADERSHIP_S.
        None: all partitions on which the node votes."""
        engine = self._engine
        if partitions is None:
            partitions = [n for n in engine.partitions if node in engine.configuration(n).voters]
        by_leader: dict[bytes, list[int]] = {}
        refused: list[PartitionError] = []
        for number in partitions:
            leader = engine.leader_status(number).leader if number in engine.partitions else None
            if number not in engine.partitions:
                refused.append(PartitionError(number, "there is no such partition"))
            elif leader is None:
                refused.append(PartitionError(number, "it has no reachable leader"))
            else:
                by_leader.setdefault(leader, []).append(number)
        await self._order(node, Order(KEEP, tuple(partitions)))
        for leader, numbers in by_leader.items():
            if leader == node:
                continue
            error, errors = await self._order(leader, Order(TRANSFER, tuple(numbers), node))
            refused += [PartitionError(number, error) for number in numbers if error]
            refused += [PartitionError(number, why) for number, why in errors]
        return TransferResult(len(partitions) - len(refused), tuple(refused))

    async def digest(self) -> ComparisonResult:
        """Compare the replicas of all reachable nodes."""
        return await self._digests.compare(self._switched_off())

    async def order(self, what: str) -> StartResult:
        """Start an operation, such as REPAIR, on all members."""
        with self._router.read() as rows:
            members = meta_rows.addresses(rows)
        for node in self._switched_off():
            members.pop(node, None)
        members.setdefault(self.me, "")
        errors: dict[bytes, str] = {}

        async def start_on(node: bytes) -> None:
            errors[node], _ = await self._order(node, Order(what))

        async with trio.open_nursery() as nursery:
            for node in members:
                nursery.start_soon(start_on, node)
        failed = [
            UnreachableNode(node.hex(), members[node], error) for node, error in errors.items() if error
        ]
        return StartResult(len(members) - len(failed), tuple(failed))

    async def _order(self, node: bytes, order: Order) -> tuple[str, tuple[tuple[int, str], ...]]:
        """Send an operation to a node. Returns why it failed as a whole (empty if it did not), and for which
        partitions it failed."""
        try:
            if node == self.me:
                return "", (await self._serve_order(node, order)).refused
            return "", (await self._call(node, order, ORDER_TIMEOUT_S)).refused
        except (PeerUnreachable, PeerSilent, PeerRefused) as error:
            return str(error) or type(error).__name__, ()

    async def _serve_order(self, sender: bytes, order: Order) -> Ordered:
        """Carry out an operation that another node, or this one, has sent."""
        if order.what == KEEP:
            self._rebalancer.keep(order.partitions, KEEP_LEADERSHIP_S)
        elif order.what == LEAVE:
            self._rebalancer.leaves(sender)
        elif order.what == TRANSFER:
            return Ordered(tuple([result async for result in self._transfer(order)]))
        elif order.what == CHECK:
            if finding := await self._shard_watch.check():
                raise PeerRefused("damaged", finding)
        elif order.what in self._orders:
            if self._nursery is None:
                raise PeerRefused("unavailable", "the node is stopping")
            self._nursery.start_soon(self._orders[order.what])
        else:
            raise PeerRefused("unknown", f"this node does not know the operation {order.what[:40]!r}")
        return Ordered()

    async def _transfer(self, order: Order) -> AsyncIterator[tuple[int, str]]:
        # The rebalancer must not move these leaderships to other nodes before they are transferred.
        self._rebalancer.keep(order.partitions, ORDER_TIMEOUT_S)
        for number in order.partitions:
            try:
                await self._engine.transfer(number, order.node)
            except KeyError as error:
                yield number, f"there is no such partition: {error}"
            except (NotLeader, ChangeRefused) as error:
                if self._engine.leader_status(number).leader != order.node:
                    yield number, str(error)
        self._rebalancer.let_go(order.partitions)

    async def _call(self, node: bytes, request: Any, timeout_s: float) -> Any:
        if self._links is None:
            raise PeerUnreachable("this is a single node")
        return await self._links.call(node, request, deadline_s=timeout_s)


def _blob_owners(state: LayoutState, partitions: Iterable[int]) -> tuple[list[tuple[str, ...]], int]:
    """Return the nodes that should store the photographs of each partition, and how many of them are
    enough."""
    copies = max((state.applied or state).replication_factor, COPIES_MIN)
    if state.applied is None:
        everyone = tuple(node.hex() for node, member in state.members.items() if not member.is_edge)
        return [everyone for number in partitions if number != META_PARTITION], copies
    names = [role.node.hex() for role in state.applied.roles]
    substitutes = state.applied.substitutes or (b"",) * len(state.applied.owners)
    stored = map(bytes.__add__, state.applied.owners, substitutes)
    return [tuple(names[position] for position in nodes) for nodes in stored], copies


def _lagging(group: RaftStatistics) -> list[bytes]:
    return [node for node in group.followers if is_behind(group, node)]
