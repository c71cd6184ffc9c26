"""The composition root: opens a data directory, creates and connects all services, and runs them.

They start in this order: the data directory is locked, the journal and the shards are opened, the
background tasks start, the listeners open. They stop in the reverse order: the node transfers its leaderships
while the listeners finish their requests, then the tasks stop, the shards commit, and the lock is released.
"""

import gc
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms, now_s
from cluster.partition.keys import META_PARTITION
from cluster.replication.engine import Engine
from cluster.routing.router import Router
from node.archives.tasks import run_archives
from node.audit import AuditLog
from node.auth import cluster_secret
from node.auth.cluster_secret import partition_of_name
from node.auth.key_files import admin_token
from node.auth.key_service import KeyService
from node.auth.passwords import Passwords
from node.auth.purpose_keys import PurposeSigner
from node.auth.tokens import Keyring, derive, load_secret
from node.blob_services import make_blob_services
from node.cluster_services import make_cluster_services, public_keys
from node.database import Database
from node.discovery.explorer import Explorer
from node.discovery.features import FEATURES
from node.discovery.feed_tags import tag_places
from node.discovery.index import DiscoveryIndex, ShardSource
from node.discovery.trend_watch import TrendWatch
from node.ended_stories import end_stories
from node.engine_start import open_engine
from node.event_services import make_event_services
from node.feeds.reader import Feeds
from node.feeds.rendering import Renderer
from node.guarded_client import GuardedClient
from node.http.admin import make_admin
from node.http.admin_site import first_admin_url
from node.http.api import make_api
from node.http.attempts import Attempts
from node.http.cursors import Cursors
from node.http.limits import Limits, Proxies
from node.http.media import sign_view
from node.http.metrics import Metrics
from node.http.server import Address, Server
from node.kafka.listener import run_kafka
from node.listeners import check_free
from node.logs import get_logger
from node.mail.forgotten_passwords import ForgottenPasswords
from node.mail.mailer import Mailer
from node.mail.sender import Sender
from node.maintenance import startup
from node.maintenance.crash_log import crashes_logged
from node.maintenance.disk_space import DiskSpaceMonitor, Usage
from node.maintenance.shard_repair import StartCheck
from node.media_services import MediaPools, make_media_services, open_media_pools
from node.membership import join_state
from node.membership.member import PeerListener, listen
from node.membership.reachability import Reachability
from node.readers.supervisor import Readers
from node.removed_posts import delete_removed_posts
from node.scheduled_posts import publish_scheduled_posts
from node.services import Services
from node.settings import Settings
from node.site import Site
from node.supervision import supervised
from node.topics.group_sweeper import sweep_groups
from node.topics.tasks import keep_logs
from node.video.index_cache import IndexCache
from storage.blob_cache import BlobCache
from storage.blobs import Blobs
from storage.directory import DataDirectory, write_durably
from storage.shard import Shard

log = get_logger("node")

# A busy thread delays the event loop by up to one switch interval; Python's default is 5 ms.
SWITCH_INTERVAL_S: Final = 0.001
BLOB_CHECK_INTERVAL_S: Final = 0.5
# A page creates hundreds of short-lived objects and no cycles. With Python's default thresholds, looking for
# cycles takes a fourteenth of a request's time. 50,000 objects occupy about 5 MB.
GC_THRESHOLDS: Final = (50_000, 20, 100)
CLUSTER_SECRET: Final = cluster_secret.SECRET


class Addresses(msgspec.Struct, frozen=True):
    """The addresses on which a node listens."""

    http: Address
    admin: Address
    kafka: str = ""  # HOST:PORT as Kafka's clients see it; empty if they are not accepted
    setup: str = ""  # the link with which the first admin signs up; empty if the site has an admin


async def run_node(
    data: Path,
    settings: Settings,
    stop: trio.Event,
    token: str | None = None,
    *,
    task_status: trio.TaskStatus[Addresses] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Run a node with the data directory `data` until `stop` is set. With a `token`, it joins a cluster.
    Reports its addresses to `task_status` as soon as it serves requests.

    Raises storage.directory.DirectoryInUse and the other errors of that module,
    storage.journal.JournalDamaged, CannotListen, node.membership.join_state.CannotJoin and Expelled, and any
    error that stops a shard.
    """
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    gc.set_threshold(*GC_THRESHOLDS)
    with await _open_directory(data, settings, token) as directory:
        kafka = (settings.kafka,) if settings.kafka.enabled else ()
        for listener in (settings.admin, settings.http, *kafka):
            await check_free(listener.host, listener.port)
        start_check = await startup.prepare(directory, settings, stop)
        with crashes_logged(directory.path):
            await _serve(directory, settings, stop, start_check, task_status)


async def _serve(
    directory: DataDirectory,
    settings: Settings,
    stop: trio.Event,
    start_check: StartCheck,
    task_status: trio.TaskStatus[Addresses],
) -> None:
    async with open_services(directory, settings, stop, start_check) as services:
        public = Server(make_api(services), settings.http, services.readers)
        admin_settings = msgspec.structs.replace(
            settings.http, tls_cert="", tls_key="", ready_delay_s=0.0, event_streams_max=1
        )
        admin = Server(make_admin(services, public), admin_settings)
        async with trio.open_nursery() as listeners:
            admin_stop = trio.Event()
            admin_address = await listeners.start(
                lambda task_status: admin.run(
                    host=settings.admin.host,
                    port=settings.admin.port,
                    shutdown=admin_stop,
                    task_status=task_status,
                )
            )
            http_address = await listeners.start(
                lambda task_status: public.run(
                    host=settings.http.host,
                    port=settings.http.port,
                    shutdown=stop,
                    task_status=task_status,
                )
            )
            kafka = await listeners.start(run_kafka, services, settings.kafka, stop)
            services.cluster_admin.serve(http_address.url, settings.http.public_url.rstrip("/"))
            addresses = Addresses(
                http_address,
                admin_address,
                f"{kafka.host}:{kafka.port}" if kafka else "",
                "" if services.keys.signer.is_edge else await first_admin_url(services),
            )
            # Programs that wait for the log line below may read this file at once.
            write_addresses(directory, addresses)
            node_id = directory.identity.node_id
            log.info("serving", http=http_address.url, admin=admin_address.url, node=node_id)
            if addresses.setup:
                log.info("no_admin_yet", setup=addresses.setup)
            task_status.started(addresses)
            await stop.wait()
            log.info("stopping")
            await services.rebalancer.leave()  # meanwhile, the public listener finishes its requests
            admin_stop.set()
    log.info("stopped")


async def _open_directory(data: Path, settings: Settings, token: str | None) -> DataDirectory:
    if token is not None and (joined := await join_state.begin(data, token, settings, now_s())) is not None:
        return joined
    if settings.cluster.edge:
        join_state.check_has_cluster(data)
    return DataDirectory.open(data, now=now_s(), shard_count=settings.storage.shards)


@asynccontextmanager
async def open_services(
    directory: DataDirectory, settings: Settings, stop: trio.Event, start_check: StartCheck | None = None
) -> AsyncIterator[Services]:
    """Run a node without listeners for clients: for `run_node`, and for tests that call the services
    directly. A member of a cluster listens for its peers. A joining node waits until it is admitted."""
    listening = await listen(settings.cluster) if join_state.has_cluster(directory) else None
    if listening is not None:
        secret = directory.keys / CLUSTER_SECRET
        await join_state.complete(directory, listening.address, settings.cluster, secret)
    engine, shards, stores = await trio.to_thread.run_sync(open_engine, directory, settings)
    with stores:  # closed last, after all tasks and threads that read or write have ended
        start_check = start_check or StartCheck(is_complete=True)
        async with _running_services(
            directory, settings, stop, engine, shards, listening, start_check
        ) as services:
            yield services


@asynccontextmanager
async def _running_services(
    directory: DataDirectory,
    settings: Settings,
    stop: trio.Event,
    engine: Engine,
    shards: list[Shard],
    listening: PeerListener | None,
    start_check: StartCheck,
) -> AsyncIterator[Services]:
    async with trio.open_nursery() as outer:
        await outer.start(engine.run)
        blobs = Blobs(directory.blobs, directory.staging, directory.quarantine)
        if settings.storage.quota_bytes:  # the quota cannot be enforced without the size of the blobs
            await trio.to_thread.run_sync(blobs.count)
        blob_cache = BlobCache(directory.cache)
        disk_space = DiskSpaceMonitor(
            directory, settings.storage, lambda: _usage(engine, blobs, blob_cache.statistics().bytes)
        )
        await trio.to_thread.run_sync(disk_space.look)
        router = Router(engine, disk_space.full)
        async with (
            open_media_pools(settings.media) as pools,
            trio.open_nursery() as tasks,
        ):
            services = _make_services(
                directory,
                settings,
                engine,
                shards,
                Database(router),
                blobs,
                blob_cache,
                pools,
                disk_space,
                stop,
                listening,
                start_check,
            )
            await tasks.start(services.snapshot_sender.run)
            await tasks.start(services.cluster_admin.run)
            await tasks.start(services.cluster.run)
            is_new_site = directory.boots == 1 and not services.site.has_accounts()
            await tasks.start(services.keys.run, is_new_site)
            tasks.start_soon(services.rebalancer.run)
            tasks.start_soon(services.copy_restorer.run)
            tasks.start_soon(services.reachability.run)
            partitions = range(services.partitions)
            tasks.start_soon(disk_space.run)
            tasks.start_soon(_stop_on_failed_sync, blobs)
            tasks.start_soon(_count_blobs, blobs)
            await services.blob_services.start(tasks, partitions)
            await tasks.start(services.part_receiver.run)
            tasks.start_soon(services.departure.run, services.cluster.leave, router.confirm_everywhere)
            if services.blob_services.owners.is_edge(directory.node_id):
                tasks.start_soon(router.watch_lag)
            tasks.start_soon(supervised, services.live_events.run, stop, settings.http.ready_delay_s)
            tasks.start_soon(supervised, services.topic_appends.run)
            tasks.start_soon(supervised, services.topic_streams.run, stop, settings.http.ready_delay_s)
            tasks.start_soon(services.topics.signals.wake_at, stop)
            tasks.start_soon(supervised, services.job_runner.run, partitions)
            tasks.start_soon(supervised, services.videos.run, partitions)
            tasks.start_soon(supervised, services.early_copies.run)
            tasks.start_soon(supervised, services.derived_files.run)
            tasks.start_soon(supervised, services.checks.lists.run)
            tasks.start_soon(supervised, services.checks.classifier.run, partitions)
            tasks.start_soon(supervised, services.remaker.run, partitions)
            tasks.start_soon(supervised, publish_scheduled_posts, services.database, partitions)
            tasks.start_soon(supervised, delete_removed_posts, services.database, partitions)
            tasks.start_soon(supervised, end_stories, services.database, partitions)
            tasks.start_soon(supervised, services.booking.run)
            tasks.start_soon(supervised, sweep_groups, services.database, partitions)
            tasks.start_soon(run_archives, services, partitions)
            await tasks.start(keep_logs, services, partitions)
            tasks.start_soon(supervised, services.mail_sender.run)
            tasks.start_soon(supervised, services.forgotten_passwords.run)
            tasks.start_soon(supervised, services.push.run)
            tasks.start_soon(supervised, services.webhooks.run)
            tasks.start_soon(supervised, services.audit.run)
            tasks.start_soon(services.shard_watch.run)
            tasks.start_soon(services.replica_comparison.run)
            tasks.start_soon(services.discovery.run)
            tasks.start_soon(supervised, services.explorer.run)
            yield services
            await services.guarded_client.aclose()
            await services.push.aclose()
            await services.webhooks.sender.aclose()
            tasks.cancel_scope.cancel()
        outer.cancel_scope.cancel()


def _make_services(
    directory: DataDirectory,
    settings: Settings,
    engine: Engine,
    shards: list[Shard],
    database: Database,
    blobs: Blobs,
    blob_cache: BlobCache,
    pools: MediaPools,
    disk_space: DiskSpaceMonitor,
    stop: trio.Event,
    listening: PeerListener | None,
    start_check: StartCheck,
) -> Services:
    secret, identity = load_secret(directory.keys / CLUSTER_SECRET), directory.identity
    partitions = identity.partition_count
    reachability = Reachability(
        directory.node_id, directory.boots, engine, lambda: disk_space.disk.free_bytes
    )
    metrics = Metrics()
    storing = make_blob_services(
        directory, settings, engine, database, blobs, blob_cache, disk_space, reachability, metrics
    )
    media = make_media_services(
        directory, settings.media, settings.moderation, engine, database, blobs, storing, pools
    )
    signer = PurposeSigner(secret, database, directory.keys)
    keys = KeyService(signer, database)
    renderer = Renderer(partial(sign_view, signer), settings.http.public_url)
    feeds = Feeds(settings.feed, renderer, shards=identity.shard_count, rows_bytes=settings.feed.rows_bytes)
    engine.on_rows(feeds.hot.changed)
    engine.on_changes(lambda changes: feeds.changed(changes, now_ms()))
    engine.on_installed(lambda _: feeds.clear_cache())
    discovery = _make_discovery(directory, engine, shards, feeds)
    keyring = Keyring(
        directory.keys / "tokens",
        node_id=identity.node_id,
        token_s=settings.accounts.access_token_s,
        cache_entries=settings.accounts.token_cache_entries,
        now=now_s(),
        member_keys=partial(public_keys, database),
    )
    limits = Limits(settings.limits)
    attempts = Attempts(limits, engine, partitions)
    readers = Readers(directory, settings, engine, database, limits, metrics.observe, blob_cache.note_reads)
    members = make_cluster_services(
        directory,
        settings,
        engine,
        shards,
        database,
        blobs,
        blob_cache,
        storing,
        disk_space,
        reachability,
        keyring,
        secret,
        (media.job_runner, media.videos, attempts, readers, keys),
        listening,
        start_check,
    )
    site = Site(database, signer, partitions)
    mail = Mailer(settings.mail, settings.http, database, site, signer, partitions)
    name_key = derive(secret, "names")
    events = make_event_services(
        settings,
        engine,
        database,
        renderer,
        site,
        mail,
        signer,
        members.cluster_admin,
        secret,
        partial(partition_of_name, key=name_key, partitions=partitions),
        range(partitions),
    )
    return Services(
        settings=settings,
        directory=directory,
        engine=engine,
        database=database,
        blobs=blobs,
        blob_cache=blob_cache,
        blob_services=storing,
        cluster=members.cluster,
        rebalancer=members.rebalancer,
        copy_restorer=members.copy_restorer,
        reachability=reachability,
        snapshot_sender=members.snapshot_sender,
        cluster_admin=members.cluster_admin,
        post_tracer=members.post_tracer,
        departure=members.departure,
        move_admin=members.move_admin,
        majority_recovery=members.majority_recovery,
        layout_admin=members.layout_admin,
        shard_watch=members.shard_watch,
        replica_comparison=members.replica_comparison,
        upload_receiver=media.upload_receiver,
        part_receiver=media.part_receiver,
        pool=pools.photos,
        job_runner=media.job_runner,
        videos=media.videos,
        early_copies=media.early_copies,
        video_indexes=IndexCache(),
        derived_files=media.derived_files,
        remaker=media.remaker,
        checks=media.checks,
        disk_space=disk_space,
        feeds=feeds,
        discovery=discovery,
        explorer=Explorer(discovery, database, TrendWatch(discovery, database), lambda: engine.level),
        site=site,
        mail=mail,
        mail_sender=Sender(mail, database, range(partitions)),
        forgotten_passwords=ForgottenPasswords(mail, database, name_key, partitions),
        guarded_client=GuardedClient(settings.outgoing.allowed_hosts),
        audit=AuditLog(database),
        passwords=Passwords(settings.accounts),
        keyring=keyring,
        signer=signer,
        keys=keys,
        cursors=Cursors(derive(secret, "cursors")),
        limits=limits,
        proxies=Proxies(settings.http.trusted_proxies),
        attempts=attempts,
        metrics=metrics,
        live_events=events.live_events,
        push=events.push,
        topics=events.topics,
        topic_appends=events.topic_appends,
        topic_streams=events.topic_streams,
        webhooks=events.webhooks,
        booking=events.booking,
        readers=readers,
        name_key=name_key,
        evidence_key=derive(secret, "evidence"),
        retry_key=derive(secret, "retries"),
        partitions=partitions,
        admin_token=admin_token(directory.keys),
        stopping=stop,
    )


def _make_discovery(
    directory: DataDirectory, engine: Engine, shards: list[Shard], feeds: Feeds
) -> DiscoveryIndex:
    """Create the search index, which follows the change streams."""
    discovery = DiscoveryIndex(
        directory.cache / "discovery",
        ShardSource(shards),
        directory.identity.partition_count,
        FEATURES,
        lambda: engine.level,
    )
    feeds.with_tags(partial(tag_places, discovery))
    engine.on_changes(discovery.changed)
    engine.on_installed(partial(_installed, discovery))
    return discovery


def _installed(discovery: DiscoveryIndex, partition: int) -> None:
    if partition != META_PARTITION:  # it has no change stream
        discovery.installed(partition)


async def _count_blobs(blobs: Blobs) -> None:
    """Count the stored blobs in the background, because a million files take ten seconds."""
    if not blobs.statistics().counted:
        await trio.to_thread.run_sync(blobs.count, abandon_on_cancel=True)


async def _stop_on_failed_sync(blobs: Blobs) -> None:
    """Raises storage.blobs.BlobsFailed after a failed sync of a blob. The process must then end, but the
    error was only reported to the request that caused it."""
    while True:
        blobs.check()
        await trio.sleep(BLOB_CHECK_INTERVAL_S)


def _usage(engine: Engine, blobs: Blobs, cached_bytes: int) -> Usage:
    replicated, stored = engine.statistics(), blobs.statistics()
    rows = sum(shard.live_bytes for shard in replicated.shards)
    return Usage(
        used_bytes=replicated.journal.bytes + rows + stored.bytes + cached_bytes,
        shards=replicated.shards,
        lack=engine.lack,
        refused=stored.refused,
        refusal=stored.refusal,
    )


def write_addresses(directory: DataDirectory, addresses: Addresses) -> None:
    """Write the listeners' addresses to a file in which the CLI finds them. The next start replaces it."""
    path = directory.keys / "addresses.json"
    write_durably(path, msgspec.json.encode({"http": addresses.http.url, "admin": addresses.admin.url}))
