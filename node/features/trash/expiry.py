"""Deletes what has been in the trash for the site's number of days. The leader of each partition does it."""

from functools import partial
from typing import Final

from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION
from cluster.replication.waiters import Postponed
from node.features.trash.commands import ExpireTrash, next_expiry_ms
from node.runtime.leader_tasks import DueTimes, sleep_until_check
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.site_settings import DAY_MS

INTERVAL_S: Final = 1.0

log = get_logger("partitions")


async def expire_trash_forever(node: Node) -> None:
    while True:
        days = node.site.view().trash_days
        times = DueTimes(node.database, range(node.partitions), partial(next_expiry_ms, days * DAY_MS))
        while node.site.view().trash_days == days:
            for partition in times.due():
                await _expire(node, partition)
            await sleep_until_check(node.database, INTERVAL_S, times.idle_s)


async def _expire(node: Node, partition: int) -> None:
    database = node.database
    try:
        await database.require_current(META_PARTITION)  # A node that lags may know a shorter period.
        command = ExpireTrash(node.site.view().trash_days * DAY_MS)
        deleted = (await database.do(partition, command, int, grows=False)).result
        log.info("trash_expired", partition=partition, count=deleted)
        await database.visible(partition)
    except (Refused, Postponed) as error:  # until the next check
        log.info("command_postponed", command=ExpireTrash.__name__, partition=partition, reason=str(error))
