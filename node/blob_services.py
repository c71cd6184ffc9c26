"""Creates and connects the services that store, copy, move and delete the blobs of a node."""

import secrets
from dataclasses import dataclass
from functools import partial

import trio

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
from node.database import Database
from node.http.metrics import Metrics
from node.maintenance.disk_space import DiskSpaceMonitor
from node.media.blob_index import BlobIndex, blobs_of
from node.media.cache_upkeep import CacheUpkeep
from node.media.collection_pause import CollectionPause
from node.media.gc import GarbageCollector
from node.media.prefetch import Prefetcher
from node.membership.blob_owners import BlobOwners
from node.membership.reachability import Reachability
from node.settings import Settings
from node.supervision import supervised
from storage.blob_cache import BlobCache
from storage.blobs import DIGEST_BYTES, Blobs
from storage.directory import DataDirectory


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

    async def start(self, tasks: trio.Nursery, partitions: range) -> None:
        """Start the background tasks."""
        await tasks.start(self.fetching.run)
        await tasks.start(self.placement.run)
        for service in (self.throttle, self.repair, self.scrub, self.surplus):
            tasks.start_soon(service.run)
        for other in (self.cache_upkeep, self.prefetcher, self.collection_pause):
            tasks.start_soon(other.run)
        tasks.start_soon(supervised, self.garbage_collector.run, partitions)


def make_blob_services(
    directory: DataDirectory,
    settings: Settings,
    engine: Engine,
    database: Database,
    blobs: Blobs,
    blob_cache: BlobCache,
    disk_space: DiskSpaceMonitor,
    reachability: Reachability,
    metrics: Metrics,
) -> BlobServices:
    me = directory.node_id
    index = BlobIndex(engine)
    owners = BlobOwners(engine, database.read, [me] if settings.cluster.edge else ())
    is_edge = partial(owners.is_edge, me)
    fetching = Fetching(
        me,
        blobs,
        index,
        lambda partition: engine.configuration(partition).members,
        owners.of,
        blob_cache,
        reachability.source,
    )
    throttle = Throttle(lambda: metrics.observed)
    batches = Batches(blobs, throttle, lambda: engine.level)
    pause = CollectionPause(me, database.router)
    services = BlobServices(
        index=index,
        owners=owners,
        cache_upkeep=CacheUpkeep(blob_cache, index, disk_space, settings.storage.cache_bytes, is_edge),
        prefetcher=Prefetcher(database, fetching, index, blob_cache, is_edge),
        fetching=fetching,
        placement=Placement(
            me,
            blobs,
            fetching,
            index.home,
            owners.of,
            lambda: is_edge() or disk_space.full(),  # an edge node does not keep the photos that it receives
        ),
        throttle=throttle,
        batches=batches,
        repair=Repair(blobs, fetching, index, now_ms, disk_space.full, throttle, batches),
        scrub=Scrub(blobs, fetching, now_ms, secrets.token_bytes(DIGEST_BYTES), throttle),
        surplus=Surplus(me, blobs, index, owners, now_ms, disk_space.is_short),
        garbage_collector=GarbageCollector(database, blobs, index, pause, disk_space.is_short),
        collection_pause=pause,
    )
    _connect(services, engine, disk_space)
    return services


def _connect(services: BlobServices, engine: Engine, disk_space: DiskSpaceMonitor) -> None:
    repair, fetching, collector = services.repair, services.fetching, services.garbage_collector
    engine.on_rows(collector.rows_changed)
    engine.on_rows(lambda keys: repair.note(blobs_of(keys)) if fetching.has_peers else None)
    engine.on_rows(services.cache_upkeep.rows_changed)
    engine.on_changes(services.prefetcher.changed)
    engine.on_installed(repair.expect_missing)
    engine.on_installed(lambda _: services.cache_upkeep.check_all())
    engine.on_installed(lambda _: collector.check_files_soon())
    services.owners.on_change(repair.expect_missing)
    services.owners.on_change(services.surplus.hurry)
    disk_space.on_change(repair.hurry)
    disk_space.on_change(services.surplus.hurry)
