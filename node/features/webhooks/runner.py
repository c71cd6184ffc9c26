"""Runs a lasting job for each active webhook. A job that has nothing to send costs no processor time."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final
from urllib.parse import urlsplit

import msgspec
import trio

from cluster.partition import change_stream
from node.features.jobs.runner import Jobs
from node.features.mail.mailer import Mailer
from node.features.topics.service import Topics
from node.features.webhooks.commands import FAILING, GONE
from node.features.webhooks.delivery import Delivery
from node.features.webhooks.messages import message_id
from node.features.webhooks.sending import MessageSender, Outcome
from node.features.webhooks.stream_watch import StreamWatch
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.webhook_rows import WEBHOOKS, Webhook, WebhookKey
from storage.rows import Reader
from storage.shard import DAMAGE

RUNNING_MAX: Final = 5000  # about 10 KB each; further ones wait for another node, or for the end of others

log = get_logger("webhooks")


class Statistics(msgspec.Struct, frozen=True):
    """Attempts since the start, and the webhooks that run here now."""

    running: int
    delivered: int
    postponed: int  # failed, and will be repeated
    given_up: int


def _active(rows: Reader, partition: int) -> dict[tuple[WebhookKey, Webhook], int]:
    """The row is part of the job, so that a change of the webhook ends the job and starts a new one."""
    return {(key, webhook): 0 for key, webhook in WEBHOOKS.scan(rows, partition) if not webhook.paused}


class WebhookRunner:
    def __init__(self, node: Node, sender: MessageSender) -> None:
        self.sender = sender
        self._database = node.database
        self._topics = node.get(Topics)
        self._mailer = node.get(Mailer)
        self._partitions = range(node.partitions)
        self.jobs = Jobs(
            node,
            "webhook",
            queue=WebhookKey,
            due=_active,
            work=self._deliver,
            parallel=RUNNING_MAX,
            lasting=True,
            context=self._watching,
        )
        self.notices = Jobs(node, "webhook_notice", work=self._notify_if_paused)
        self._watch = StreamWatch(len(self._partitions))
        self.changed = self._watch.changed  # to be called with new records of the change streams

    def statistics(self) -> Statistics:
        counts = self.sender.counts
        return Statistics(self.jobs.running, counts["delivered"], counts["retry"], counts["given_up"])

    async def send_test(self, owner: int, hook: int, webhook: Webhook, body: bytes, number: int) -> Outcome:
        """Send a message that belongs to no record."""
        id = message_id(self.sender.key, hook, 0, -1, number)
        return await self.sender.send(owner, webhook, id, body)

    def installed(self, partition: int) -> None:
        """A snapshot has replaced the rows of a partition, or the node has just started."""
        holdings = self._database.holdings
        if partition in holdings.absent:
            self._watch.installed(partition, holdings.stream_ends.get(partition, self._watch.ends[partition]))
        elif partition in self._partitions:  # not the meta group
            try:
                with self._database.read() as rows:
                    _, end = change_stream.bounds(rows, partition)
            except DAMAGE as damage:  # `shard_watch` reports it, and a new snapshot follows
                log.debug("stream_unreadable", partition=partition, reason=str(damage))
                return
            self._watch.installed(partition, end)

    @asynccontextmanager
    async def _watching(self) -> AsyncIterator[None]:
        for partition in self._partitions:
            self.installed(partition)
            await trio.lowlevel.checkpoint()
        yield

    async def _deliver(self, job: tuple[WebhookKey, Webhook]) -> None:
        key, webhook = job
        if self._find(key) != webhook:
            return
        delivery = Delivery(
            self._database, self._topics, self.sender, self._watch, key.owner, key.hook, webhook
        )
        try:
            await delivery.run()
            await self._database.router.visible(
                key.partition
            )  # without a timeout: the notice reads the pause
        finally:
            self.notices.add(key.partition, key)  # a job of its own, because a pause cancels this one

    async def _notify_if_paused(self, key: WebhookKey) -> None:
        """Send a mail about a webhook that was paused because of its receiver. The address may contain a
        token, so only its host is named."""
        if (webhook := self._find(key)) and webhook.paused in (FAILING, GONE):
            host = urlsplit(webhook.url).hostname or ""
            log.info("webhook_paused", hook=key.hook, reason=webhook.paused)
            await self._mailer.notify(key.owner, "webhook_paused", host=host, topic=webhook.topic)

    def _find(self, key: WebhookKey) -> Webhook | None:
        with self._database.read() as rows:
            return WEBHOOKS.get(rows, key)
