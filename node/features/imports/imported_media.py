"""Has the variants of imported photos made while the node has time.

An import is done when originals and posts are stored. Their media then wait (`commands.py`), and
the leader of their partition creates a few jobs whenever its workers have hardly anything to do. So somebody
who posts a photo waits for a few of the imported ones at most.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.imports.commands import StartImported, last_waiting, waiting_media
from node.runtime.database import Database
from node.runtime.leader_tasks import IDLE_S_MAX
from node.runtime.logs import get_logger
from storage.ids import time_of
from storage.rows import Reader
from storage.shard import DAMAGE

log = get_logger("media")

IDLE_INTERVAL_S: Final = 5.0  # a check reads a row of each partition that this node leads
BUSY_INTERVAL_S: Final = 0.5  # while imported media wait
JOBS_MIN: Final = 6  # that are running or wait for a worker; below it, more are created
# An import that is under way has priority, unless it takes long: then others want to see something of it.
RUNNING_MS: Final = 3000  # since the last imported photo
DELAY_MS_MAX: Final = 120_000  # since the first one


async def start_imported_media(
    database: Database, partitions: Iterable[int], running: Callable[[], int]
) -> None:
    """Run until cancelled. `running` returns the number of media jobs of this node."""
    partitions = tuple(partitions)
    interval_s = IDLE_INTERVAL_S
    while True:
        await trio.sleep(interval_s)
        waiting = _waiting(database, partitions)
        if not waiting:
            await database.activity.wait(database.activity.count, IDLE_S_MAX)
        interval_s = BUSY_INTERVAL_S if waiting else IDLE_INTERVAL_S
        for partition, media in waiting.items():
            room = JOBS_MIN - running()
            if room <= 0:
                break
            if media:
                try:
                    await database.do(partition, StartImported(tuple(media[:room])), int, grows=False)
                    await database.visible(partition)
                except (Refused, Postponed) as error:
                    log.info("imported_media_postponed", partition=partition, reason=str(error))


def _waiting(database: Database, partitions: Sequence[int]) -> dict[int, list[int]]:
    """Return the partitions with imported media, and which of these may get their jobs now."""
    leads, by_partition = database.router.engine.leads, dict[int, list[int]]()
    with database.read() as rows:
        for partition in partitions:
            try:
                media = waiting_media(rows, partition, JOBS_MIN) if leads(partition) else []
                if media:
                    by_partition[partition] = [] if _is_importing(rows, partition, media[0]) else media
            except DAMAGE as damage:  # `shard_watch` reports it, and has it repaired
                log.debug("imported_media_unreadable", partition=partition, reason=str(damage))
    return by_partition


def _is_importing(rows: Reader, partition: int, first: int) -> bool:
    now = now_ms()
    return now - time_of(last_waiting(rows, partition)) < RUNNING_MS and now - time_of(first) < DELAY_MS_MAX
