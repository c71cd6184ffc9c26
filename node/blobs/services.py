"""Creates and connects the services that store, copy, move and delete the blobs of a node."""

import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from cluster.blob_replication.batches import Batches
from cluster.blob_replication.fetching import Fetching
from cluster.blob_replication.placement import Placement
from cluster.blob_replication.repair import Repair
from cluster.blob_replication.scrub import Scrub
from cluster.blob_replication.surplus import Surplus
from cluster.blob_replication.throttle import Throttle
from cluster.clock import now_ms
from cluster.peers.links import Links
from cluster.replication.engine import Engine
from node.blobs.blob_index import BlobIndex, CopiedBlobIndex, blobs_of
from node.blobs.cache_upkeep import CacheUpkeep
from node.blobs.collection_pause import CollectionPause
from node.blobs.gc import GarbageCollector
from node.blobs.prefetch import Prefetcher
from node.membership.blob_owners import BlobOwners
from node.membership.reachability import Reachability
from node.runtime.disk_space import DiskSpaceMonitor
from node.runtime.node import Node
from node.runtime.supervision import Task, supervised
from node.social.keys import BlobKey, IdleBlobKey, ObjectKey
from storage.blobs import DIGEST_BYTES


@dataclass(frozen=True)
class BlobServices:
    index: BlobIndex
    owners: BlobOwners
    cache_upkeep: CacheUpkeep
    prefetcher: Prefetcher
    fetching: Fetching
    placement: Placement
    throttle: Throttle
    batches: Batches
    repair: Repair
    scrub: Scrub
    surplus: Surplus
    garbage_collector: GarbageCollector
    collection_pause: CollectionPause

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        for service in (self.fetching, self.batches, self.placement, self.repair, self.surplus):
            service.attach(links)

    def add_tasks(self, starts: list[Task], tasks: list[Task], partitions: range) -> None:
        """Add the background tasks: to `starts` those that report when they are ready."""
        starts += self.fetching.run, self.placement.run
        tasks += self.throttle.run, self.repair.run, self.scrub.run, self.surplus.run
        tasks += self.cache_upkeep.run, self.prefetcher.run, self.collection_pause.run
        tasks.append(partial(supervised, self.garbage_collector.run, partitions))


def make_blob_services(node: Node, reachability: Reachability) -> BlobServices:
    me, settings, engine, database = node.directory.node_id, node.settings, node.engine, node.database
    blobs, blob_cache, disk_space, metrics = node.blobs, node.blob_cache, node.disk_space, node.metrics
    index = BlobIndex(engine, database)
    owners = BlobOwners(engine, database.read, [me] if settings.cluster.edge else ())
    is_edge = partial(owners.is_edge, me)
    is_standby = partial(owners.is_standby, me)
    fetching = Fetching(
        me,
        blobs,
        index,
        partial(_possible_sources, engine),
        owners.of,
        blob_cache,
        reachability.source,
        index.is_offloaded,
    )
    fetching.is_standby = owners.is_standby
    throttle = Throttle(lambda: metrics.observed)
    batches = Batches(blobs, throttle, lambda: engine.level)
    pause = CollectionPause(me, database.router)
    services = BlobServices(
        index=index,
        owners=owners,
        cache_upkeep=CacheUpkeep(blob_cache, index, disk_space, settings.storage.cache_bytes, is_edge),
        prefetcher=Prefetcher(database, fetching, index, blob_cache, lambda: is_edge() and not is_standby()),
        fetching=fetching,
        placement=Placement(
            me,
            blobs,
            fetching,
            index.home,
            owners.of,
            # An edge node does not keep the photos that it receives.
            lambda: (is_edge() and not is_standby()) or disk_space.full(),
        ),
        throttle=throttle,
        batches=batches,
        repair=Repair(
            blobs,
            fetching,
            index,
            now_ms,
            disk_space.full,
            throttle,
            batches,
            partial(database.catch_up, None),
        ),
        scrub=Scrub(blobs, fetching, now_ms, secrets.token_bytes(DIGEST_BYTES), throttle),
        surplus=Surplus(
            me, blobs, CopiedBlobIndex(engine, database), owners, now_ms, disk_space.is_short, is_standby
        ),
        garbage_collector=GarbageCollector(database, blobs, index, pause, disk_space.is_short),
        collection_pause=pause,
    )
    _connect(services, engine, disk_space)
    return services


def _possible_sources(engine: Engine, partition: int) -> Sequence[bytes]:
    """Return the nodes that may have blobs of a partition. Former owners may have left its group."""
    return tuple(engine.peers) if engine.holdings.is_distributed else engine.configuration(partition).members


def _connect(services: BlobServices, engine: Engine, disk_space: DiskSpaceMonitor) -> None:
    repair, fetching, collector = services.repair, services.fetching, services.garbage_collector
    engine.on_rows(collector.rows_changed, IdleBlobKey.KIND)
    engine.on_rows(lambda keys: repair.note(blobs_of(keys)) if fetching.has_peers else None, BlobKey.KIND)
    engine.on_rows(lambda keys: repair.note(key[-DIGEST_BYTES:] for key in keys), ObjectKey.KIND)
    engine.on_rows(services.cache_upkeep.rows_changed, BlobKey.KIND)
    engine.on_changes(services.prefetcher.changed)
    engine.on_installed(repair.expect_missing)
    engine.on_installed(lambda _: services.cache_upkeep.check_all())
    engine.on_installed(lambda _: collector.check_files_soon())
    holdings = engine.holdings
    holdings.row_listeners.add(collector.rows_changed, [IdleBlobKey.KIND])
    holdings.row_listeners.add(services.cache_upkeep.rows_changed, [BlobKey.KIND])
    holdings.reset_listeners.append(services.cache_upkeep.check_partition)
    holdings.on_change(lambda moved: repair.expect_missing() if moved - holdings.absent else None)
    services.owners.on_change(repair.expect_missing)
    services.owners.on_change(services.surplus.hurry)
    disk_space.on_change(repair.hurry)
    disk_space.on_change(services.surplus.hurry)
