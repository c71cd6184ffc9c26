"""The background tasks for archives, as the node starts them."""

from collections.abc import Iterable
from functools import partial
from io import FileIO

import trio

from node.archives.builder import ArchiveBuilder, FileMissing
from node.archives.imported_media import start_imported_media
from node.archives.linked_photos import LinkedPhotos
from node.http.linked_files import create_linked_post
from node.http.media import open_blob
from node.http.problems import Problem
from node.services import Services
from node.supervision import supervised
from storage.shared_files import SharedFile


async def run_archives(services: Services, partitions: Iterable[int]) -> None:
    """Run until cancelled."""

    async def open_file(digest: bytes) -> FileIO | SharedFile:
        try:
            return await open_blob(services, digest)
        except Problem as problem:
            raise FileMissing(problem.detail) from None

    builder = ArchiveBuilder(
        services.database,
        services.upload_receiver,
        open_file,
        lambda: services.site.view().name,
    )
    linked = LinkedPhotos(services.database, partial(create_linked_post, services))
    for service in (builder, linked):
        services.engine.on_rows(service.rows_changed)
        services.engine.on_leader_status(service.leader_changed)
    partitions = tuple(partitions)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(supervised, builder.run, partitions)
        nursery.start_soon(supervised, linked.run, partitions)
        nursery.start_soon(
            supervised, start_imported_media, services.database, partitions,
            lambda: services.job_runner.statistics().running,
        )  # fmt: skip
