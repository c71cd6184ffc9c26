"""Creates and connects the services with which nodes work together: members, leaders, copies of rows, and the
tasks of admins."""

from collections.abc import Iterable
from functools import partial
from typing import NamedTuple, Protocol

from cluster.members import meta_rows
from cluster.peers.links import Links
from cluster.replication.engine import Engine
from node.auth.tokens import Keyring
from node.blob_services import BlobServices
from node.database import Database
from node.maintenance.disk_space import DiskSpaceMonitor
from node.maintenance.replica_comparison import ReplicaComparison
from node.maintenance.shard_repair import StartCheck
from node.maintenance.shard_watch import ShardWatch
from node.membership.cluster_admin import REPAIR, SCRUB, ClusterAdmin
from node.membership.copy_restorer import CopyRestorer
from node.membership.departure import Departure
from node.membership.layout_admin import LayoutAdmin
from node.membership.majority_recovery import MajorityRecovery
from node.membership.member import ClusterMember, PeerListener
from node.membership.move_admin import MoveAdmin
from node.membership.node_report import complete_report
from node.membership.post_tracer import PostTracer
from node.membership.reachability import Reachability
from node.membership.rebalancer import Rebalancer
from node.membership.snapshot_sender import SnapshotSender
from node.settings import Settings
from storage.blob_cache import BlobCache
from storage.blobs import Blobs
from storage.directory import DataDirectory
from storage.shard import Shard


class Attached(Protocol):
    """A service that talks to the peers."""

    def attach(self, links: Links) -> None: ...


class ClusterServices(NamedTuple):
    """The services of this group. `Services` has them too, under the same names."""

    cluster: ClusterMember
    rebalancer: Rebalancer
    copy_restorer: CopyRestorer
    snapshot_sender: SnapshotSender
    cluster_admin: ClusterAdmin
    layout_admin: LayoutAdmin
    move_admin: MoveAdmin
    majority_recovery: MajorityRecovery
    post_tracer: PostTracer
    departure: Departure
    shard_watch: ShardWatch
    replica_comparison: ReplicaComparison


def make_cluster_services(
    directory: DataDirectory,
    settings: Settings,
    engine: Engine,
    shards: list[Shard],
    database: Database,
    blobs: Blobs,
    blob_cache: BlobCache,
    storing: BlobServices,
    disk_space: DiskSpaceMonitor,
    reachability: Reachability,
    keyring: Keyring,
    secret: bytes,
    others: Iterable[Attached],
    listening: PeerListener | None,
    start_check: StartCheck,
) -> ClusterServices:
    """`others`: services of other groups that talk to the peers, too."""
    me, router, partitions = directory.node_id, database.router, directory.identity.partition_count
    rebalancer = Rebalancer(me, engine, router, partitions, reachability.round_trip_ms)
    snapshot_sender = SnapshotSender(me, engine, shards, directory.staging, storing.throttle)
    paths = [shard.path for shard in shards]
    shard_watch = ShardWatch(paths, start_check, lambda: bool(engine.peers))
    comparison = ReplicaComparison(me, shard_watch, paths, lambda: engine.peers)
    departure = Departure(me, engine, storing.owners, storing.surplus)
    post_tracer = PostTracer(me, engine, database.read, blobs, storing.owners)
    cluster_admin = ClusterAdmin(
        directory,
        engine,
        router,
        rebalancer,
        partial(
            complete_report,
            *(engine, storing, blobs, blob_cache, disk_space, shard_watch, comparison, departure),
        ),
        {REPAIR: storing.repair.run_round, SCRUB: storing.scrub.run_round},
        shard_watch,
        reachability.description,
    )
    copy_restorer = CopyRestorer(me, engine, router, cluster_admin.report)
    majority_recovery = MajorityRecovery(engine, router, cluster_admin, storing.index, blobs)
    attached: list[Attached] = [router, storing, snapshot_sender, cluster_admin, post_tracer, comparison]
    attached += [reachability, copy_restorer, rebalancer, majority_recovery, *others]
    services = ClusterServices(
        cluster=ClusterMember(
            directory,
            settings.cluster,
            engine,
            router,
            secret,
            [service.attach for service in attached],
            keyring.public_keys,
            listening,
        ),
        rebalancer=rebalancer,
        copy_restorer=copy_restorer,
        snapshot_sender=snapshot_sender,
        cluster_admin=cluster_admin,
        layout_admin=LayoutAdmin(router, cluster_admin, storing.index, partitions),
        move_admin=MoveAdmin(router, cluster_admin, storing.throttle),
        majority_recovery=majority_recovery,
        post_tracer=post_tracer,
        departure=departure,
        shard_watch=shard_watch,
        replica_comparison=comparison,
    )
    _connect(services, engine, database, storing, disk_space, reachability)
    return services


def _connect(
    services: ClusterServices,
    engine: Engine,
    database: Database,
    storing: BlobServices,
    disk_space: DiskSpaceMonitor,
    reachability: Reachability,
) -> None:
    router, rebalancer = database.router, services.rebalancer
    engine.on_damage(services.shard_watch.damage_read)
    engine.deliver_with(router.deliver)
    router.on_hand_over(rebalancer.hands_over, rebalancer.others_can_lead)
    rebalancer.on_hindrance(disk_space.hindrance)
    disk_space.on_change(rebalancer.hurry)
    disk_space.on_change(lambda: engine.save_space(disk_space.is_short()))
    for members_changed in (
        storing.owners.refresh,
        rebalancer.hurry,
        services.copy_restorer.hurry,
        services.move_admin.refresh,
        reachability.members_changed,
    ):
        services.cluster.on_members(members_changed)


def public_keys(database: Database) -> dict[str, meta_rows.PublicKey]:
    """The keys with which the members sign access tokens."""
    with database.read() as rows:
        return meta_rows.public_keys(rows)
