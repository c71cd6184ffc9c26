"""Installs what operators need, and the services with which nodes work together."""

from functools import partial

import trio

from cluster.blob_replication.transfers import Transfers
from node.blobs.blob_index import blobs_of
from node.blobs.services import BlobServices
from node.features.backup_schedule.commands import ScheduleKey
from node.features.copies.state import Copies
from node.features.installation import App, Attached
from node.features.offload.actions import Offloading
from node.membership.copy_restorer import CopyRestorer
from node.membership.departure import Departure
from node.membership.member import ClusterMember, PeerListener
from node.membership.reachability import Reachability
from node.membership.rebalancer import Rebalancer
from node.membership.replica_keeper import ReplicaKeeper
from node.membership.snapshot_sender import SnapshotSender
from node.membership.standby import Standbys
from node.membership.standby_mirror import StandbyMirror
from node.operations.admin import (
    cluster_api,
    cluster_pages,
    copy_verdict,
    dead_letters_api,
    doctor_api,
    health_api,
    layout_api,
    overview_pages,
    status_api,
    storage_api,
)
from node.operations.admin.backup_runner import BackupRunner
from node.operations.admin.backup_status import BackupCollector
from node.operations.admin.bucket_status import BucketCollector
from node.operations.admin.cluster_admin import REPAIR, SCRUB, ClusterAdmin
from node.operations.admin.cluster_gauges import ClusterCollector
from node.operations.admin.cluster_standby import StandbyCollector, seal_for_first_standby
from node.operations.admin.cluster_watch import ClusterWatch
from node.operations.admin.gauges import NodeCollector
from node.operations.admin.group_gauges import GroupCollector
from node.operations.admin.layout_admin import LayoutAdmin
from node.operations.admin.majority_recovery import MajorityRecovery
from node.operations.admin.move_admin import MoveAdmin
from node.operations.admin.node_report import complete_report
from node.operations.admin.post_tracer import PostTracer
from node.operations.admin.topic_gauges import TopicCollector
from node.operations.backups.gathering import Gathering
from node.operations.maintenance.replica_comparison import ReplicaComparison
from node.operations.maintenance.shard_repair import StartCheck
from node.operations.maintenance.shard_watch import ShardWatch
from node.operations.readers.supervisor import Readers
from node.runtime.node import Node
from node.social.keys import BlobKey


def install(app: App, listening: PeerListener | None, start_check: StartCheck) -> None:
    """Call it after all features, whose services it connects to the peers."""
    node, shards = app.node, app.shards
    directory, engine, database, blobs = node.directory, node.engine, node.database, node.blobs
    blob_cache, disk_space = node.blob_cache, node.disk_space
    storing, reachability = node.get(BlobServices), node.get(Reachability)
    me, router, partitions = directory.node_id, database.router, directory.identity.partition_count
    rebalancer = Rebalancer(me, engine, router, partitions, reachability.round_trip_ms)
    snapshot_sender = SnapshotSender(me, engine, shards, directory.staging, storing.throttle)
    keeper = ReplicaKeeper(engine, shards, partitions)
    snapshot_sender.installing = keeper.installing
    paths = [shard.path for shard in shards]
    shard_watch = ShardWatch(paths, start_check, lambda: bool(engine.peers))
    engine.holdings.on_change(lambda moved: shard_watch.note_absent(engine.holdings.absent, moved))
    shard_watch.note_absent(engine.holdings.absent)
    comparison = ReplicaComparison(me, shard_watch, paths, lambda: engine.peers)
    departure = Departure(me, engine, storing.owners, storing.surplus)
    post_tracer = PostTracer(me, engine, database.read, blobs, storing.owners)
    standbys = _install_standbys(app)
    cluster_admin = ClusterAdmin(
        directory,
        engine,
        router,
        rebalancer,
        partial(
            complete_report,
            *(engine, storing, blobs, blob_cache, disk_space, shard_watch, comparison, departure),
            keeper,
            lambda: node.get(Offloading).report(),
            node.get(Copies),
        ),
        {REPAIR: storing.repair.run_round, SCRUB: storing.scrub.run_round},
        shard_watch,
        reachability.description,
        standbys.statistics,
    )
    copy_restorer = CopyRestorer(me, engine, router, cluster_admin.report)
    majority_recovery = MajorityRecovery(database, cluster_admin, storing.index, blobs)
    gathering = Gathering(engine, directory, storing.throttle.use)
    app.add(gathering)
    app.run(gathering.run)
    app.peers.append(gathering)
    layout_admin = LayoutAdmin(router, cluster_admin, storing.index, partitions)
    readers = Readers(
        directory, node.settings, engine, database, node.limits, node.metrics.observe, blob_cache.note_reads
    )
    peers: list[Attached] = [router, storing, snapshot_sender, cluster_admin, post_tracer, comparison]
    cluster_watch = ClusterWatch(node)
    app.run(cluster_watch.run)
    node.metrics.registry.register(cluster_watch)
    peers += [keeper, layout_admin, cluster_watch]
    peers += [reachability, copy_restorer, rebalancer, majority_recovery, standbys, *app.peers, readers]
    member = ClusterMember(
        directory, node.settings.cluster, engine, router, app.secret, [service.attach for service in peers],
        node.keyring.public_keys, listening,
    )  # fmt: skip
    app.add(member, rebalancer, copy_restorer, snapshot_sender, cluster_admin, majority_recovery, post_tracer)
    app.add(departure, shard_watch, comparison, readers, MoveAdmin(router, cluster_admin, storing.throttle))
    app.add(layout_admin, health_api.Reconnection(trio.current_time()))
    app.add(keeper)
    app.tasks.append(keeper.run)
    node.urls.others = cluster_admin.other_urls
    _connect(node)
    app.starts[:0] = snapshot_sender.run, cluster_admin.run, member.run  # features need their peers
    app.tasks += rebalancer.run, copy_restorer.run, reachability.run, shard_watch.run, comparison.run
    app.tasks.append(partial(departure.run, member.leave, router.confirm_everywhere))
    node.get(Copies).majority_holds_marks = partial(copy_verdict.majority_holds_marks, node)
    app.run(copy_verdict.decide, node)
    app.run(copy_verdict.alert_admins, node)
    backups = BackupRunner(node)
    engine.on_rows(backups.rows_changed, ScheduleKey.KIND)
    app.run(backups.run)
    app.run(backups.watch)
    app.serve(
        cluster_api.routes,
        cluster_pages.routes,
        dead_letters_api.routes,
        doctor_api.routes,
        doctor_api.admin_routes,
        health_api.routes,
        layout_api.routes,
        overview_pages.routes,
        status_api.routes,
        storage_api.routes,
    )
    for collector in (
        NodeCollector,
        ClusterCollector,
        GroupCollector,
        TopicCollector,
        BackupCollector,
        BucketCollector,
    ):
        node.metrics.registry.register(collector(node))


def _install_standbys(app: App) -> Standbys:
    node, storing = app.node, app.node.get(BlobServices)
    transfers = Transfers(storing.fetching, storing.throttle, storing.batches)
    mirror = StandbyMirror(
        node.blobs, node.database.read, storing.index, storing.fetching, transfers, node.disk_space.full
    )
    standbys = Standbys(node.directory, node.database.router, mirror)
    node.engine.on_rows(lambda keys: standbys.blobs_changed(blobs_of(keys)), BlobKey.KIND)
    node.engine.on_installed(mirror.search)
    node.disk_space.on_change(mirror.search)  # a full node does not keep the photos that it receives
    node.metrics.registry.register(StandbyCollector(node))
    app.add(standbys)
    app.run(standbys.run)
    app.run(seal_for_first_standby, node)
    return standbys


def _connect(node: Node) -> None:
    engine, router, disk_space, rebalancer = (
        node.engine,
        node.database.router,
        node.disk_space,
        node.get(Rebalancer),
    )
    engine.on_damage(node.get(ShardWatch).damage_read)
    engine.deliver_with(router.deliver)
    router.on_hand_over(rebalancer.hands_over, rebalancer.others_can_lead)
    rebalancer.on_hindrance(disk_space.hindrance)
    disk_space.on_change(rebalancer.hurry)
    disk_space.on_change(lambda: engine.save_space(disk_space.is_short()))
    for members_changed in (
        node.get(BlobServices).owners.refresh,
        rebalancer.hurry,
        node.get(ReplicaKeeper).hurry,
        node.get(CopyRestorer).hurry,
        node.get(MoveAdmin).refresh,
        node.get(Standbys).refresh,
        node.get(Reachability).members_changed,
    ):
        node.get(ClusterMember).on_members(members_changed)
