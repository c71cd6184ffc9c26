"""Works through the purges of the partitions that this node leads."""

from contextlib import aclosing
from typing import Final

import trio
from prometheus_client import Counter

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.cdn import commands
from node.features.cdn.purge_client import NotPurged, PurgeClient, read_header
from node.features.notifications.admin_alerts import AdminAlerts
from node.http.media_files import EXTENSIONS
from node.runtime.leader_tasks import DueTimes, sleep_until_check
from node.runtime.logs import get_logger
from node.runtime.node import Node
from storage.rows import Reader

INTERVAL_S: Final = 0.25
# Until then, the CDN could get the file again from a node that lags. Later, such a node forbids caching.
CLUSTER_DELAY_MS: Final = 2000
RETRY_S: Final = 1.0  # doubles
RETRY_S_MAX: Final = 300.0
ALERT_AFTER_S: Final = 60.0  # of the delay

log = get_logger("media")


class Purger:
    def __init__(self, node: Node, purges: Counter) -> None:
        self._node = node
        self._database = node.database
        self._purges = purges
        self._retry_s = RETRY_S
        self._failure = ""  # of the last request

    def trouble(self) -> str:
        """Return why this node's last purge failed, or why its next one will; empty otherwise."""
        try:
            read_header(self._node.settings.http.purge_header_file)
        except NotPurged as error:
            return str(error)
        return self._failure

    def waiting_ms(self, rows: Reader) -> int:
        """Return for how long the oldest purge has been due, in the partitions that this node holds."""
        absent = self._node.engine.holdings.absent
        due = (self._next_ms(rows, number) for number in range(self._node.partitions) if number not in absent)
        return max((now_ms() - at_ms for at_ms in due if at_ms is not None), default=0)

    async def run(self, partitions: range) -> None:
        times = DueTimes(self._database, partitions, self._next_ms)
        async with aclosing(PurgeClient(self._node.settings.http)) as client:
            while True:
                await sleep_until_check(self._database, INTERVAL_S, times.idle_s)
                try:
                    if not (due := times.due()) and not self._database.is_single_node:
                        self._failure = ""  # Another node has taken over.
                    for partition in due:
                        await self._purge(client, partition)
                except (Refused, Postponed) as error:
                    log.info("purge_postponed", reason=str(error))
                except NotPurged as error:
                    await self._back_off(str(error))

    @property
    def _delay_ms(self) -> int:
        return 0 if self._database.is_single_node else CLUSTER_DELAY_MS

    def _next_ms(self, rows: Reader, partition: int) -> int | None:
        return next((key.since_ms + self._delay_ms for key, _ in commands.waiting(rows, partition)), None)

    async def _purge(self, client: PurgeClient, partition: int) -> None:
        before_ms = now_ms() - self._delay_ms
        with self._database.read() as rows:
            due = [
                (key, mime) for key, mime in commands.waiting(rows, partition) if key.since_ms <= before_ms
            ]
        urls = [
            f"{self._node.settings.http.files_url}{key.hash.hex()}.{extension}"
            for key, mime in due
            for extension, its_mime in EXTENSIONS.items()
            if its_mime == mime and key.since_ms > before_ms - commands.DAY_MS  # older copies have expired
        ]
        if urls:
            await client.purge(urls)
            self._purges.labels("done").inc(len(due))
            self._retry_s, self._failure = RETRY_S, ""
        files = tuple((key.since_ms, key.hash) for key, _ in due)
        await self._database.do(partition, commands.Purged(files), grows=False)
        await self._database.visible(partition)

    async def _back_off(self, reason: str) -> None:
        self._failure = reason
        log.warning("cdn_not_purged", reason=reason, retry_in_s=self._retry_s)
        self._purges.labels("failed").inc()
        if self._retry_s >= ALERT_AFTER_S:
            await self._node.get(AdminAlerts).tell("cdn", reason)
        await trio.sleep(self._retry_s)
        self._retry_s = min(2 * self._retry_s, RETRY_S_MAX)
