"""Works through the purges of the partitions that this node leads."""

from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from typing import Final

import trio
from prometheus_client import Counter

from cluster.clock import now_ms
from node.features.cdn import commands
from node.features.cdn.purge_client import NotPurged, PurgeClient, read_header
from node.features.jobs.runner import Jobs
from node.features.notifications.admin_alerts import AdminAlerts
from node.http.media_files import EXTENSIONS
from node.runtime.backoff import Backoff
from node.runtime.leader_tasks import due_partitions
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.keys import PurgeKey
from storage.rows import Reader

INTERVAL_S: Final = 0.25
# Until then, the CDN could get the file again from a node that lags. Later, such a node forbids caching.
CLUSTER_DELAY_MS: Final = 2000
RETRY: Final = Backoff(first_ms=1000, max_ms=300_000)
ALERT_AFTER_MS: Final = 60_000  # of the delay

log = get_logger("media")


class Purger:
    def __init__(self, node: Node, purges: Counter) -> None:
        self._node = node
        self._database = node.database
        self._purges = purges
        self._failures = 0  # in a row
        self._failure = ""  # of the last request
        self.jobs = Jobs(
            node,
            "purge",
            queue=PurgeKey,
            due=self._due,
            work=self._purge,
            parallel=1,
            interval_s=INTERVAL_S,
            context=self._connected,
        )

    def trouble(self) -> str:
        """Return why this node's last purge failed, or why its next one will; empty otherwise."""
        try:
            read_header(self._node.settings.http.purge_header_file)
        except NotPurged as error:
            return str(error)
        database, partitions = self._database, range(self._node.partitions)
        if self._failure and not (
            database.is_single_node or due_partitions(database, partitions, self._next_ms)
        ):
            self._failure = ""  # Another node has taken over, or the purges have expired.
        return self._failure

    def waiting_ms(self, rows: Reader) -> int:
        """Return for how long the oldest purge has been due, in the partitions that this node holds."""
        absent = self._node.engine.holdings.absent
        due = (self._next_ms(rows, number) for number in range(self._node.partitions) if number not in absent)
        return max((now_ms() - at_ms for at_ms in due if at_ms is not None), default=0)

    @asynccontextmanager
    async def _connected(self) -> AsyncIterator[None]:
        async with aclosing(PurgeClient(self._node.settings.http)) as self._client:
            yield

    @property
    def _delay_ms(self) -> int:
        return 0 if self._database.is_single_node else CLUSTER_DELAY_MS

    def _next_ms(self, rows: Reader, partition: int) -> int | None:
        return next((key.since_ms + self._delay_ms for key, _ in commands.waiting(rows, partition)), None)

    def _due(self, rows: Reader, partition: int) -> dict[int, int]:
        at_ms = self._next_ms(rows, partition)
        return {} if at_ms is None else {partition: at_ms}

    async def _purge(self, partition: int) -> None:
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
            try:
                await self._client.purge(urls)
            except NotPurged as error:
                return await self._back_off(str(error))
            self._purges.labels("done").inc(len(due))
            self._failures, self._failure = 0, ""
        files = tuple((key.since_ms, key.hash) for key, _ in due)
        await self._database.do(partition, commands.Purged(files), grows=False)

    async def _back_off(self, reason: str) -> None:
        """Keep the only running job waiting, because all partitions have the same CDN."""
        self._failures, self._failure = self._failures + 1, reason
        delay_ms = RETRY.delay_ms(self._failures)
        log.warning("cdn_not_purged", reason=reason, retry_in_s=delay_ms / 1000)
        self._purges.labels("failed").inc()
        if delay_ms >= ALERT_AFTER_MS:
            await self._node.get(AdminAlerts).tell("cdn", reason)
        await trio.sleep(delay_ms / 1000)
