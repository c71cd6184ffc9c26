"""Metrics, backups and the check of buckets: the routes that only the admin listener has."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import partial
from pathlib import Path
from typing import Annotated

import msgspec
import trio

from cluster.replication.engine import Stopped
from cluster.replication.waiters import Postponed
from node.blobs.services import BlobServices
from node.buckets.check import Checked
from node.buckets.errors import BucketError
from node.buckets.signature import AccessKey
from node.features.installation import App
from node.http.problems import Body
from node.http.request import Response, render
from node.http.routes import Routes
from node.operations.admin.actions import abandonment, backup_source, remember_backup
from node.operations.admin.backup_status import read_status
from node.operations.admin.cluster_standby import seal_after_backup
from node.operations.backups.backup import (
    BackupError,
    BackupFailed,
    BackupLine,
    BackupMade,
    create,
)
from node.operations.backups.backup_format import FAILURES, DestinationBusy
from node.operations.backups.bucket_access import Access, access_to, locate, shares_bucket
from node.operations.backups.bucket_checks import check_buckets
from node.operations.backups.destination import describe
from node.operations.backups.locations import Location
from node.operations.backups.photo_restore import (
    PhotoLine,
    PhotosFailed,
    PhotosRestored,
    RestoreTarget,
    restore_photos,
)
from node.operations.backups.seal import PASSPHRASE_MIN
from node.operations.backups.sites import find_backup, site_name
from node.operations.maintenance.diagnosis import BackupStatus
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem

log = get_logger("admin")
routes = Routes("operator")  # only for the operator of this machine


KeyPart = Annotated[str, msgspec.Meta(max_length=4096, pattern=r"^[!-~]*$")]


class BucketKey(Body, frozen=True):
    id: KeyPart
    secret: KeyPart


class NewBackup(Body, frozen=True):
    destination: str  # a folder on the node's machine, absolute, or a bucket's URL; empty: backup.destination
    passphrase: str
    key: BucketKey | None = None  # of a bucket; this and the region default to the settings
    region: KeyPart = ""


class PhotoRestore(Body, frozen=True):
    backup: str  # like `NewBackup.destination`: a backup, or a destination whose newest one is meant
    passphrase: str
    key: BucketKey | None = None
    region: KeyPart = ""


def _location(node: Node, name: str, body: NewBackup | PhotoRestore) -> Location:
    """Blocks. Raises BackupError."""
    given = Access(AccessKey(body.key.id, body.key.secret) if body.key else None, body.region)
    return locate(name, access_to(name, node.settings, given), abandonment(node))


@routes.add(
    "POST", "/v1/admin/storage/check", "Write, read, list and delete an object in each bucket",
    answers={200: list[Checked]},
    works_without_majority=True,
)  # fmt: skip
async def check_storage(node: Node) -> Response:
    return render(await trio.to_thread.run_sync(check_buckets, node.settings, abandon_on_cancel=True))


@routes.add("GET", "/metrics", "Metrics in Prometheus's text format", answers={200: "text/plain"})
async def metrics(node: Node) -> Response:
    """A coroutine, so that it runs once, and a collector can leave out what no holder answers for."""
    registry = node.metrics
    return Response(200, registry.expose(), [("Content-Type", registry.content_type)])


@routes.add(
    "POST", "/v1/admin/backups", "Make a backup; the response is its progress, one JSON object per line",
    body=NewBackup, answers={200: "application/x-ndjson"},
)  # fmt: skip
async def make_backup(node: Node, body: NewBackup) -> Response:
    if len(body.passphrase) < PASSPHRASE_MIN:
        raise Problem("invalid_field", f"a passphrase has at least {PASSPHRASE_MIN} characters")
    destination = body.destination or node.settings.backup.destination
    if not destination:
        raise Problem("invalid_field", "name a destination, or set backup.destination on this node")
    lines = backup_lines(node, msgspec.structs.replace(body, destination=destination))
    return Response(200, lines, [("Content-Type", "application/x-ndjson")])


@routes.add("GET", "/v1/admin/backups/status", "The state of automatic backups", answers={200: BackupStatus})
def backup_status(node: Node) -> Response:
    with node.database.read() as rows:
        return render(read_status(node, rows))


async def backup_lines(node: Node, body: NewBackup) -> AsyncGenerator[bytes]:
    """Yield the progress of a backup, which stops when the client disconnects."""
    line: BackupLine
    destination: Location = Path()  # an invalid URL is not logged, because it may contain a key
    try:
        destination = await trio.to_thread.run_sync(_location, node, body.destination, body)
        steps = create(backup_source(node), destination, body.passphrase)
        async with aclosing(steps):
            async for line in steps:
                if isinstance(line, BackupMade):
                    await remember_backup(node)
                    await seal_after_backup(node, body.passphrase)
                    is_shared = shares_bucket(body.destination, node.settings)
                    line = msgspec.structs.replace(line, shares_bucket=is_shared)
                yield msgspec.json.encode(line) + b"\n"
                if isinstance(line, BackupMade):
                    log.info("backup_made", path=line.path, blobs=line.blobs, seconds=round(line.seconds, 3))
    except DestinationBusy as error:
        log.info("backup_destination_busy", destination=str(destination))
        yield msgspec.json.encode(BackupFailed(str(error), busy=True)) + b"\n"
    except (BackupError, BucketError, Stopped, Postponed, OSError) as error:
        reason = describe(error, destination)
        log.warning("backup_failed", destination=str(destination), reason=reason)
        yield msgspec.json.encode(BackupFailed(reason)) + b"\n"


@routes.add(
    "POST", "/v1/admin/backups/restore-photos",
    "Restore photos that the cluster lacks; the response is the progress, one JSON object per line",
    body=PhotoRestore, answers={200: "application/x-ndjson"},
)  # fmt: skip
async def restore_photos_of_backup(node: Node, body: PhotoRestore) -> Response:
    lines = photo_lines(node, body)
    return Response(200, lines, [("Content-Type", "application/x-ndjson")])


async def photo_lines(node: Node, body: PhotoRestore) -> AsyncGenerator[bytes]:
    """Yield the progress of restoring photos, which stops when the client disconnects."""
    target = RestoreTarget(
        node.directory.node_id,
        node.engine,
        node.blobs,
        node.get(BlobServices).index,
        node.get(BlobServices).fetching,
        node.get(BlobServices).throttle,
        node.disk_space.room_bytes,
    )
    line: PhotoLine
    backup: Location = Path()
    try:
        backup = await trio.to_thread.run_sync(_location, node, body.backup, body)
        cluster = site_name(node.get(App).secret)
        newest = await trio.to_thread.run_sync(partial(find_backup, backup, body.passphrase, cluster=cluster))
        steps = restore_photos(target, newest, body.passphrase)
        async with aclosing(steps):
            async for line in steps:
                yield msgspec.json.encode(line) + b"\n"
                if isinstance(line, PhotosRestored):
                    log.info("photos_restored", backup=str(backup), blobs=line.restored, bytes=line.bytes)
    except (*FAILURES, Postponed) as error:
        reason = describe(error, backup)
        log.warning("photos_not_restored", backup=str(backup), reason=reason)
        yield msgspec.json.encode(PhotosFailed(reason)) + b"\n"
