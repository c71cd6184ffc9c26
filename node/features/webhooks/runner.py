"""Runs the webhooks of the partitions that this node leads, a task for each.

Every node sees all commits, so it notices new and changed webhooks by their rows. A task that has nothing to
send costs no processor time.
"""

from collections.abc import Iterable
from typing import Final
from urllib.parse import urlsplit

import msgspec
import trio

from cluster.partition import change_stream
from node.features.mail.mailer import Mailer
from node.features.topics.service import Topics
from node.features.webhooks import commands as webhooks
from node.features.webhooks.commands import FAILING, GONE
from node.features.webhooks.delivery import Delivery
from node.features.webhooks.messages import message_id
from node.features.webhooks.sending import MessageSender, Outcome
from node.features.webhooks.stream_watch import StreamWatch
from node.runtime.database import Database
from node.runtime.leader_tasks import IDLE_S_MAX
from node.runtime.logs import get_logger
from node.runtime.supervision import is_postponed
from node.social.webhook_rows import WEBHOOKS, Webhook, WebhookKey
from storage.shard import DAMAGE

TICK_S: Final = 1.0  # between two looks at which partitions this node leads, unless it is idle
START_EVERY_S: Final = 0.002  # a new leader may have thousands to start, and others need the event loop
RESTART_S: Final = 1.0  # before a task reads its rows again
FAILED_S: Final = 60.0  # the same after an unexpected error
RUNNING_MAX: Final = 5000  # about 10 KB each; further ones wait for another node, or for the end of others
_KIND_AT: Final = 2  # in a key: partition | kind | …

log = get_logger("webhooks")


class Statistics(msgspec.Struct, frozen=True):
    """Attempts since the start, and the webhooks that run here now."""

    running: int
    delivered: int
    postponed: int  # failed, and will be repeated
    given_up: int


class WebhookRunner:
    def __init__(
        self,
        database: Database,
        topics: Topics,
        sender: MessageSender,
        mailer: Mailer,
        partitions: Iterable[int],
    ) -> None:
        self.sender = sender
        self._database = database
        self._topics = topics
        self._mailer = mailer
        self._engine = database.router.engine
        self._partitions = tuple(partitions)
        self._led: set[int] = set()
        self._changed: set[int] = set()  # partitions whose webhooks have changed
        self._wake = trio.Event()
        self._running: dict[WebhookKey, tuple[Webhook, trio.CancelScope]] = {}
        self._watch = StreamWatch(len(self._partitions))
        self.changed = self._watch.changed  # to be called with new records of the change streams

    def statistics(self) -> Statistics:
        counts = self.sender.counts
        return Statistics(len(self._running), counts["delivered"], counts["retry"], counts["given_up"])

    async def send_test(self, owner: int, hook: int, webhook: Webhook, body: bytes, number: int) -> Outcome:
        """Send a message that belongs to no record."""
        id = message_id(self.sender.key, hook, 0, -1, number)
        return await self.sender.send(owner, webhook, id, body)

    # --- called by the engine --------------------------------------------------------------------------
    def rows_changed(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            if key[_KIND_AT] == WebhookKey.KIND:
                self._changed.add(int.from_bytes(key[:_KIND_AT], "big"))
                self._wake.set()

    def installed(self, partition: int) -> None:
        """A snapshot has replaced the rows of a partition, or the node has just started."""
        holdings = self._engine.holdings
        if partition in holdings.absent:
            self._watch.installed(partition, holdings.stream_ends.get(partition, self._watch.ends[partition]))
        elif partition in self._partitions:  # not the meta group
            self._changed.add(partition)
            try:
                with self._database.read() as rows:
                    _, end = change_stream.bounds(rows, partition)
            except DAMAGE as damage:  # `shard_watch` reports it, and a new snapshot follows
                log.debug("stream_unreadable", partition=partition, reason=str(damage))
                return
            self._watch.installed(partition, end)

    # --- tasks -----------------------------------------------------------------------------------------
    async def run(self) -> None:
        """Run until cancelled."""
        self._running.clear()  # their tasks ended with an earlier run
        for partition in self._partitions:
            self.installed(partition)
            await trio.lowlevel.checkpoint()
        activity = self._database.activity
        async with trio.open_nursery() as nursery:
            while True:
                self._wake = trio.Event()
                self._look(nursery)
                await activity.wait(activity.count, IDLE_S_MAX)
                with trio.move_on_after(TICK_S):
                    await self._wake.wait()

    def _look(self, nursery: trio.Nursery) -> None:
        """Start and end tasks, so that they fit the rows of the partitions that this node leads."""
        led = {partition for partition in self._partitions if self._engine.leads(partition)}
        to_read = (led - self._led) | (led & self._changed)
        for key in [key for key in self._running if key.partition not in led]:
            self._end(key)
        self._led = led
        self._changed.clear()
        started = 0
        for partition in to_read:
            try:
                with self._database.read() as rows:
                    webhooks = dict(WEBHOOKS.scan(rows, partition))
            except DAMAGE as damage:  # `shard_watch` reports it, and has it repaired
                log.debug("webhooks_unreadable", partition=partition, reason=str(damage))
                self._led.discard(partition)
                continue
            active = {key: row for key, row in webhooks.items() if not row.paused}
            for key in [key for key in self._running if key.partition == partition]:
                if active.get(key) != self._running[key][0]:
                    self._end(key)
                    if key in webhooks and webhooks[key].paused in (FAILING, GONE):
                        nursery.start_soon(self._tell_owner, key, webhooks[key])
            for key, webhook in active.items():
                if key in self._running:
                    continue
                if len(self._running) >= RUNNING_MAX:
                    log.warning("too_many_webhooks", most=RUNNING_MAX)
                    self._led.discard(partition)
                    break
                scope = trio.CancelScope()
                self._running[key] = webhook, scope
                nursery.start_soon(self._deliver, key, webhook, scope, started * START_EVERY_S)
                started += 1

    def _end(self, key: WebhookKey) -> None:
        self._running.pop(key)[1].cancel()

    async def _tell_owner(self, key: WebhookKey, webhook: Webhook) -> None:
        """Send a mail about a webhook that was paused because of its receiver. The address may contain a
        token, so only its host is named."""
        host = urlsplit(webhook.url).hostname or ""
        log.info("webhook_paused", hook=key.hook, reason=webhook.paused)
        await self._mailer.notify(key.owner, "webhook_paused", host=host, topic=webhook.topic)

    async def _deliver(
        self, key: WebhookKey, webhook: Webhook, scope: trio.CancelScope, delay_s: float
    ) -> None:
        with scope:
            await trio.sleep(delay_s)
            while self._is_current(key, webhook):
                delivery = Delivery(
                    self._database, self._topics, self.sender, self._watch, key.owner, key.hook, webhook
                )
                pause_s = RESTART_S
                try:
                    await delivery.run()
                except Exception as error:  # must not end the node, nor other webhooks
                    if is_postponed(error):
                        log.debug("webhook_postponed", hook=key.hook, reason=str(error))
                    else:
                        log.error("webhook_failed", hook=key.hook, exc_info=error)
                        pause_s = FAILED_S
                await trio.sleep(pause_s)

    def _is_current(self, key: WebhookKey, webhook: Webhook) -> bool:
        """Return whether a webhook is still as it was when its task began."""
        with self._database.read() as rows:
            return webhooks.find(rows, key.owner, key.hook) == webhook
