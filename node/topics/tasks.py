"""The background tasks of topics, as the node starts them."""

from collections.abc import Iterable
from io import FileIO

import trio

from node.http.media import open_blob
from node.http.problems import Problem
from node.services import Services
from node.supervision import supervised
from node.topics.file_expiry import expire_topic_files
from node.topics.keeper import LogKeeper
from node.topics.log_reader import FileMissing
from storage.shared_files import SharedFile


async def keep_logs(
    services: Services,
    partitions: Iterable[int],
    *,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Run until cancelled. Logs can be read and written from the start on."""

    async def open_file(digest: bytes) -> FileIO | SharedFile:
        try:
            return await open_blob(services, digest)
        except Problem as problem:
            raise FileMissing(problem.detail) from None

    partitions = tuple(partitions)
    services.topics.logs.open_file = open_file
    keeper = LogKeeper(services.database, services.upload_receiver, services.topics.logs)
    services.engine.on_rows(keeper.rows_changed)
    services.engine.on_leader_status(keeper.leader_changed)
    async with trio.open_nursery() as nursery:
        await nursery.start(services.topics.shared_appends.run)
        nursery.start_soon(supervised, keeper.run, partitions)
        nursery.start_soon(supervised, services.topics.counter.run, partitions)
        nursery.start_soon(supervised, expire_topic_files, services.database, partitions)
        task_status.started()
