"""Sends waiting mails, on every node that has a mail server.

The node that leads a partition sends its mails. Others wait a while first: it may have no mail server. Each
mail is claimed with a command before it is sent (`queue_commands.py`), so two nodes do not send the
same one. Each partition is a job of its own, so one that is unreachable delays no other.
"""

import random
import sys
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms, now_s
from node.features.jobs.runner import POSTPONED, Jobs
from node.features.mail import queue_commands
from node.features.mail.mailer import LINK, Mailer, link_path
from node.features.mail.oauth import AccessTokens, OAuthError
from node.features.mail.queue_commands import Claimed, ClaimMail, Letter, Mail, MailDueKey, ReportMail
from node.features.mail.smtp import ServerBusy, Undeliverable, compose, deliver, offer_unsubscribing
from node.runtime import supervision
from node.runtime.logs import get_logger
from node.runtime.node import Node
from storage.ids import partition_of
from storage.rows import Reader

TAKE_OVER_MS: Final = 10_000
# Microsoft allows three connections per mailbox. A single node leaves one for `mail test`, and the nodes of a
# cluster use one each.
PARALLEL_MAX: Final = 2
BUSY_PAUSES_S: Final = (1.0, 2.0, 4.0, 8.0)  # within an attempt, while the server has no free connection
BUSY_MS: Final = 3_600_000  # for so long after such an answer, the node uses one connection
ATTEMPT_S: Final = (
    270.0  # for one mail, after which the claim is nearly over (`node/features/mail/queue_commands.py`)
)
REFRESH_INTERVAL_S: Final = 6 * 3600.0
REPORT_RETRY_S: Final = 2.0
REPORTS_MAX: Final = 60  # afterwards, the claim is nearly over

log = get_logger("mail")


class Statistics(msgspec.Struct, frozen=True):
    """Since the start."""

    sent: int
    postponed: int  # attempts that will be repeated
    failed: int


def _due(rows: Reader, partition: int) -> dict[int, int]:
    mails = queue_commands.due(rows, partition, sys.maxsize, PARALLEL_MAX)
    return {partition: mails[0][2].due_ms} if mails else {}


class Sender:
    def __init__(self, node: Node, mailer: Mailer) -> None:
        oauth_file = mailer.settings.oauth_file
        self._tokens = AccessTokens(Path(oauth_file), node.directory.keys) if oauth_file else None
        self._mailer = mailer
        self._database = node.database
        self.jobs = Jobs(
            node,
            "mail",
            queue=MailDueKey,
            due=_due,
            work=self._send_next,
            take_over_ms=TAKE_OVER_MS,
            context=self._authorized,
        )
        self._connections = trio.CapacityLimiter(PARALLEL_MAX)
        self._test_connection = trio.Lock()  # the operator must not wait for the queue
        self._busy_until_ms = 0
        self._counts = {"sent": 0, "retry": 0, "failed": 0}
        self.trouble = ""  # why the last mail could not be sent; empty if it was

    def statistics(self) -> Statistics:
        return Statistics(self._counts["sent"], self._counts["retry"], self._counts["failed"])

    @asynccontextmanager
    async def _authorized(self) -> AsyncIterator[None]:
        """Only the original renews the token, because a provider may replace it."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(supervision.supervised, self._keep_authorized)
            yield

    async def _keep_authorized(self) -> None:
        """Use the refresh token regularly: providers end one that rests for months, as on a quiet site."""
        while self._tokens is not None and self._mailer.is_configured:
            await trio.sleep(REFRESH_INTERVAL_S)
            try:
                await trio.to_thread.run_sync(self._tokens.get, abandon_on_cancel=True)
            except OAuthError as error:
                self.trouble = f"mail.oauth_file: {error}"
                log.warning("mail_token_not_renewed", reason=str(error))

    @asynccontextmanager
    async def connection(self) -> AsyncIterator[None]:
        """Wait for the right to connect. Enter before the claim, which lasts only for one attempt."""
        self._limit_connections()
        async with self._connections:
            yield

    def _limit_connections(self) -> None:
        has_room = self._database.is_single_node and now_ms() >= self._busy_until_ms
        self._connections.total_tokens = PARALLEL_MAX if has_room else 1

    async def _send_next(self, partition: int) -> None:
        with self._database.read() as rows:
            mails = queue_commands.due(rows, partition, now_ms(), PARALLEL_MAX)
        async with trio.open_nursery() as batch:
            for user, number, mail in mails:
                batch.start_soon(self._send, user, number, mail)

    async def _send(self, user: int, number: int, mail: Mail) -> None:
        home, claim = partition_of(user), ClaimMail(user, number, mail.due_ms)
        try:
            async with self.connection():
                attempt = (await self._database.do(home, claim, Claimed, grows=False)).result.attempt
                report = await self.attempt(user, number, mail, attempt) if attempt else None
        except POSTPONED as error:  # the other mails of the batch go on
            log.info("mail_postponed", reason=str(error))
            report = None
        if report is None:
            await trio.sleep(REPORT_RETRY_S)  # the rows of this node may still show the mail as due
        else:
            await self.report(home, report)

    async def attempt(
        self, user: int, number: int, mail: Mail, attempt: int, unsubscribe_url: str = ""
    ) -> ReportMail:
        """Send a claimed mail within `connection`, and count and log the outcome."""
        outcome, reason = "sent", ""
        try:
            await self.deliver(mail, user, f"{number:x}", unsubscribe_url, BUSY_PAUSES_S)
        except Undeliverable as error:
            outcome, reason = "failed" if error.is_final else "retry", str(error)
            log.warning("mail_not_sent", attempt=attempt, is_final=error.is_final, reason=reason)
        except Exception as error:  # noqa: BLE001  # the other mails go on
            supervision.report("mail", error)
            outcome, reason = "failed", "the mail could not be composed"
        self.trouble = reason
        self._counts[outcome] += 1
        return ReportMail(user, number, attempt, outcome, reason)

    async def deliver(
        self, mail: Mail, user: int, id: str, unsubscribe_url: str = "", busy_pauses_s: Iterable[float] = ()
    ) -> None:
        """Raises Undeliverable."""
        mailer, text = self._mailer, mail.letter.text
        if mail.link:
            path = link_path(mailer.signer, mail.link, user, mail.number)
            text = text.replace(LINK, mailer.public_url + path)
        site = mailer.words("")("name")
        message = compose(mailer.settings, site, mail.to, mail.letter.subject, text, id, now_s())
        if unsubscribe_url:
            offer_unsubscribing(message, unsubscribe_url)
        hand_over = partial(deliver, mailer.settings, message, self._tokens)
        with trio.move_on_after(ATTEMPT_S) as attempt:
            for pause_s in busy_pauses_s:
                try:
                    return await trio.to_thread.run_sync(hand_over, abandon_on_cancel=True)
                except ServerBusy as error:
                    log.info("mail_server_busy", reason=str(error))
                    self._busy_until_ms = now_ms() + BUSY_MS
                    self._limit_connections()
                    await trio.sleep(pause_s * random.uniform(1, 2))  # so that nodes do not meet again
            await trio.to_thread.run_sync(hand_over, abandon_on_cancel=True)
        if attempt.cancelled_caught:
            raise Undeliverable(f"the mail server did not accept the mail within {ATTEMPT_S:g} s")

    async def test(self, address: str) -> None:
        """Send a mail at once. Raises Undeliverable."""
        t = self._mailer.words("")
        letter = Letter(
            t("mail_test_subject", site=t("name")), t("mail_test", url=self._mailer.public_url) + "\n"
        )
        async with self._test_connection:
            await self.deliver(Mail(address, letter, "", 0, 0, 0, 0), 0, f"test-{now_ms():x}")

    async def report(self, home: int, report: msgspec.Struct) -> None:
        """Without the report, the mail would be sent again, so it is repeated while the claim is valid."""
        for _ in range(REPORTS_MAX):
            try:
                await self._database.do(home, report, bool | None, grows=False)
                return
            except POSTPONED as error:
                log.info("mail_report_postponed", reason=str(error))
                await trio.sleep(REPORT_RETRY_S)
