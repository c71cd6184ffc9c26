"""The composition root: opens a data directory, creates and connects all services, and runs them.

They start in this order: the data directory is locked, the journal and the shards are opened, the
background tasks start, the listeners open. They stop in the reverse order: the node transfers its leaderships
while the listeners finish their requests, then the tasks stop, the shards commit, and the lock is released.
"""

import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.clock import now_s
from cluster.members import meta_rows
from cluster.replication.engine import Engine
from cluster.routing.router import Router
from node.admin_listener import make_admin
from node.blobs.receiver import UploadReceiver
from node.blobs.services import BlobServices, make_blob_services
from node.blobs.worker_files import FETCHES_MAX, PhotoFiles
from node.engine_start import open_engine
from node.features.installation import App, install_all
from node.features.kafka.brokers import withdraw
from node.features.neighbours import neighbours
from node.features.sign_up.invitations import first_admin_url
from node.http.idempotency import IdempotencyKeys
from node.images.worker_pool import PoolSettings, open_pools
from node.membership import join_state
from node.membership.member import PeerListener, listen
from node.membership.reachability import Reachability
from node.membership.rebalancer import Rebalancer
from node.operations import feature as operations
from node.operations.admin.cluster_admin import ClusterAdmin
from node.operations.maintenance import startup
from node.operations.maintenance.crash_log import crashes_logged
from node.operations.maintenance.deployment import IMAGE_MARKER
from node.operations.maintenance.shard_repair import StartCheck
from node.operations.maintenance.shard_watch import ShardWatch
from node.operations.readers.supervisor import Readers
from node.public_listener import make_api
from node.runtime import cluster_secret
from node.runtime.activity import sleep_until_next
from node.runtime.attempts import Attempts
from node.runtime.audit_log import AuditLog
from node.runtime.cursors import Cursors
from node.runtime.database import Database
from node.runtime.disk_space import DiskSpaceMonitor, Usage
from node.runtime.guarded_client import GuardedClient
from node.runtime.hot_rows import HotRows
from node.runtime.key_service import KeyService
from node.runtime.listeners import allow_files, check_free, files_needed, fitted_to_files, reachable_host
from node.runtime.logs import get_logger
from node.runtime.metrics import Metrics
from node.runtime.node import Node
from node.runtime.public_urls import SiteUrls
from node.runtime.purpose_keys import PurposeSigner
from node.runtime.rate_limits import Limits, Proxies
from node.runtime.settings import Settings
from node.runtime.site_settings import Site
from node.runtime.tokens import Keyring, derive, load_secret
from node.server.certificate import Certificate
from node.server.server import Address, Server
from node.web import asset_pages, device_pages
from storage import clean_stop, presence
from storage.blob_cache import BlobCache
from storage.blobs import Blobs
from storage.directory import DataDirectory, write_durably
from storage.shard import Shard

log = get_logger("node")

# A busy thread delays the event loop by up to one switch interval; Python's default is 5 ms.
SWITCH_INTERVAL_S: Final = 0.001
BLOB_CHECK_INTERVAL_S: Final = 1.0
STALL_CHECK_INTERVAL_S: Final = 1.0
STALLS_MAX: Final = 5  # checks at which a command finds the disk full; releasing the reserve takes two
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
    with await startup.unless_stopped(_open_directory(data, settings, token), stop) as directory:
        for listener in (settings.admin, settings.http):
            await check_free(listener.host, listener.port)
        if settings.kafka.enabled:
            await check_free(settings.kafka.host, settings.kafka.port)
        if settings.acme.domain:
            await check_free(settings.http.host, settings.acme.http_port)
        start_check = await startup.prepare(directory, settings, stop)
        with crashes_logged(directory.path):
            is_intact = await _serve(directory, settings, stop, start_check, task_status)
        if is_intact:
            clean_stop.mark(directory)


async def _serve(
    directory: DataDirectory,
    settings: Settings,
    stop: trio.Event,
    start_check: StartCheck,
    task_status: trio.TaskStatus[Addresses],
) -> bool:
    """Serve until `stop` is set. Returns whether no damage of the shards is known."""
    if (allowed := allow_files(files_needed(settings))) < files_needed(settings):
        settings = fitted_to_files(settings, allowed)
        http = settings.http
        log.info(
            "connection_limits", open_files=allowed, connections_max=http.connections_max,
            event_streams_max=http.event_streams_max,
        )  # fmt: skip
    if allowed < (wanted := files_needed(settings)):
        message = "the limit on open files is too low for connections_max and event_streams_max"
        log.warning(message, allowed=allowed, wanted=wanted)
    async with open_node(directory, settings, stop, start_check) as node:
        public = Server(make_api(node), settings.http, node.get(Readers), node.services.get(Certificate))
        admin_settings = msgspec.structs.replace(
            settings.http, tls_cert="", tls_key="", ready_delay_s=0.0, event_streams_max=1
        )
        admin = Server(make_admin(node, public), admin_settings)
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
            kafka = await _start_kafka(listeners, node, stop)
            if settings.acme.domain:
                from node.features.certificates.plain_listener import run_plain_listener

                await listeners.start(run_plain_listener, node, stop)
            host = reachable_host(http_address.host, settings, is_container=presence.exists(IMAGE_MARKER))
            url = msgspec.structs.replace(http_address, host=host).url
            node.get(ClusterAdmin).serve(url, node.urls.own)
            node.urls.own = node.urls.own or url
            addresses = Addresses(
                http_address,
                admin_address,
                kafka,
                "" if node.keys.signer.is_edge else await first_admin_url(node),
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
            await node.get(Rebalancer).leave()  # meanwhile, the public listener finishes its requests
            admin_stop.set()
    log.info("stopped")
    return not node.get(ShardWatch).suspects_damage


async def _start_kafka(listeners: trio.Nursery, node: Node, stop: trio.Event) -> str:
    """Return the address that Kafka's clients see. If they are not accepted, it is empty, and the modules of
    the protocol are not imported."""
    if not node.settings.kafka.enabled:
        listeners.start_soon(withdraw, node)
        return ""
    from node.features.kafka.listener import run_kafka

    own = await listeners.start(run_kafka, node, node.settings.kafka, stop)
    return f"{own.host}:{own.port}"


async def _open_directory(data: Path, settings: Settings, token: str | None) -> DataDirectory:
    join_state.check_promotion(data)
    if token is not None and (joined := await join_state.begin(data, token, settings, now_s())) is not None:
        return joined
    if settings.cluster.edge or settings.cluster.standby:
        join_state.check_has_cluster(data, is_standby=settings.cluster.standby)
    return DataDirectory.open(data, now=now_s(), shard_count=settings.storage.shards)


@asynccontextmanager
async def open_node(
    directory: DataDirectory, settings: Settings, stop: trio.Event, start_check: StartCheck | None = None
) -> AsyncIterator[Node]:
    """Run a node without listeners for clients: for `run_node`, and for tests that call the services
    directly. A member of a cluster listens for its peers. A joining node waits until it is admitted."""
    listening = await listen(settings.cluster) if join_state.has_cluster(directory) else None
    if listening is not None:
        secret = directory.keys / CLUSTER_SECRET
        admission = join_state.complete(directory, *listening, settings.cluster, secret)
        await startup.unless_stopped(admission, stop)
    engine, shards, stores = await trio.to_thread.run_sync(open_engine, directory, settings)
    with stores:  # closed last, after all tasks and threads that read or write have ended
        start_check = start_check or StartCheck(is_complete=True)
        async with _running_node(directory, settings, stop, engine, shards, listening, start_check) as node:
            yield node


@asynccontextmanager
async def _running_node(
    directory: DataDirectory,
    settings: Settings,
    stop: trio.Event,
    engine: Engine,
    shards: list[Shard],
    listening: PeerListener | None,
    start_check: StartCheck,
) -> AsyncIterator[Node]:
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
            open_pools() as open_pool,
            trio.open_nursery() as tasks,
        ):
            secret = load_secret(directory.keys / CLUSTER_SECRET)
            node = _make_node(
                directory,
                settings,
                secret,
                Database(router, len(shards), settings.cluster.row_cache_bytes),
                blobs,
                blob_cache,
                disk_space,
                stop,
            )
            app = App(node, secret, shards, open_pool)
            _install_core(app)
            install_all(app)
            operations.install(app, listening, start_check)
            for task in app.starts:
                await tasks.start(task)
            for task in app.tasks:
                tasks.start_soon(task)
            yield node
            for close in app.closers:
                await close()
            tasks.cancel_scope.cancel()
        outer.cancel_scope.cancel()


def _make_node(
    directory: DataDirectory,
    settings: Settings,
    secret: bytes,
    database: Database,
    blobs: Blobs,
    blob_cache: BlobCache,
    disk_space: DiskSpaceMonitor,
    stop: trio.Event,
) -> Node:
    def member_keys() -> dict[str, meta_rows.PublicKey]:
        with database.read() as rows:
            return meta_rows.public_keys(rows)

    partitions = directory.identity.partition_count
    signer = PurposeSigner(secret, database, directory.keys)
    keyring = Keyring(
        directory.keys / "tokens",
        node_id=directory.identity.node_id,
        token_s=settings.accounts.access_token_s,
        cache_entries=settings.accounts.token_cache_entries,
        now=now_s(),
        member_keys=member_keys,
    )
    return Node(
        settings=settings,
        data=directory.path,
        directory=directory,
        engine=database.router.engine,
        database=database,
        hot=HotRows(settings.feed.rows_bytes),
        blobs=blobs,
        blob_cache=blob_cache,
        disk_space=disk_space,
        site=Site(database, partitions),
        guarded_client=GuardedClient(settings.outgoing.allowed_hosts),
        audit=AuditLog(database),
        keyring=keyring,
        signer=signer,
        keys=KeyService(signer, database),
        cursors=Cursors(derive(secret, "cursors")),
        limits=Limits(settings.limits),
        proxies=Proxies(settings.http.trusted_proxies),
        metrics=Metrics(),
        urls=SiteUrls(settings.http.public_url.rstrip("/")),
        name_key=derive(secret, "names"),
        retry_key=derive(secret, "retries"),
        partitions=partitions,
        stopping=stop,
        services={},
    )


def _install_core(app: App) -> None:
    """Install the services of the packages below the features."""
    node, media = app.node, app.node.settings.media
    directory, engine, database, blobs = node.directory, node.engine, node.database, node.blobs
    engine.on_rows(node.hot.changed)
    database.holdings.row_listeners.add(node.hot.changed)
    database.holdings.reset_listeners.append(lambda _: node.hot.clear())
    database.row_cache.holder.history.neighbours = neighbours
    app.starts.append(database.row_cache.run)
    reachability = Reachability(
        directory.node_id, directory.boots, engine, lambda: node.disk_space.disk.free_bytes
    )
    storing = make_blob_services(node, reachability)
    photos = PoolSettings(
        nice=0,  # With a lower priority, new posts would wait until a full load of reads has ended.
        policy=os.SCHED_BATCH,  # A worker that wakes up does not interrupt the event loop.
        workers=media.workers or PoolSettings().workers,
        still_s=media.job_still_s,
        cpu_s=max(1, int(media.job_cpu_s)),
        memory_bytes=media.job_memory_bytes,
    )
    attempts = Attempts(node.limits, engine, node.partitions)
    app.add(app, reachability, storing, attempts, app.open_pool(photos), IdempotencyKeys(node.retry_key))
    app.add(UploadReceiver(database, blobs, storing.placement, media.account_bytes_max))
    app.add(PhotoFiles(database, blobs, storing.fetching, FETCHES_MAX))
    app.serve(asset_pages.routes, device_pages.routes)
    app.peers += attempts, node.keys, database.row_cache
    is_new_site = directory.boots == 1 and not (database.holdings.absent or node.site.has_accounts())
    app.starts.append(partial(node.keys.run, is_new_site))
    storing.add_tasks(app.starts, app.tasks, app.partitions)
    app.tasks += node.disk_space.run, partial(_stop_on_failed_sync, blobs), partial(_count_blobs, blobs)
    app.tasks += partial(_watch_lag, node), partial(_answer_while_full, node)
    app.run(node.audit.run)
    app.closers.append(node.guarded_client.aclose)


async def _watch_lag(node: Node) -> None:
    if node.get(BlobServices).owners.is_edge(node.directory.node_id):
        await node.database.router.watch_lag()


async def _answer_while_full(node: Node) -> None:
    """Let no command wait for disk space without an end. In a cluster, each command has a timeout."""
    changed = trio.Event()
    node.disk_space.on_change(lambda: changed.set())
    while node.database.is_single_node:
        changed = trio.Event()
        if lack := node.engine.lack:
            node.engine.calls.note_stall(lack, STALLS_MAX)
        await (sleep_until_next(STALL_CHECK_INTERVAL_S) if node.disk_space.full() else changed.wait())


async def _count_blobs(blobs: Blobs) -> None:
    """Count the stored blobs in the background, because a million files take ten seconds."""
    if not blobs.statistics().counted:
        await trio.to_thread.run_sync(blobs.count, abandon_on_cancel=True)


async def _stop_on_failed_sync(blobs: Blobs) -> None:
    """Raises storage.blobs.BlobsFailed after a failed sync of a blob. The process must then end, but the
    error was only reported to the request that caused it."""
    while True:
        blobs.check()
        await sleep_until_next(BLOB_CHECK_INTERVAL_S)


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
