"""Makes and sends the weekly mails that are due, one at a time on each node."""

from datetime import UTC
from itertools import islice
from typing import Final

from cluster.clock import now_ms
from node.features.jobs.runner import Jobs
from node.features.mail import address_commands
from node.features.mail.mailer import Mailer
from node.features.mail.queue_commands import CLAIM_MS, RETRY_MS_MAX, Mail
from node.features.mail.sender import TAKE_OVER_MS, Sender
from node.features.notifications import setting_commands
from node.features.notifications.quiet_hours import find_zone
from node.features.weekly_mail.commands import ScheduleWeeklyMail
from node.features.weekly_mail.letters import write_letter
from node.features.weekly_mail.reads import weekly_content
from node.features.weekly_mail.rows import (
    WEEK_MS,
    WEEKLY_MAILS_DUE,
    WeeklyMail,
    WeeklyMailDueKey,
    find_subscription,
)
from node.features.weekly_mail.unsubscribe_links import unsubscribe_path
from node.runtime.backoff import Backoff
from node.runtime.node import Node
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import is_locked_out
from storage.ids import partition_of
from storage.rows import Reader

RETRY: Final = Backoff(first_ms=2 * CLAIM_MS, max_ms=RETRY_MS_MAX)  # longer than making and sending a mail
ATTEMPTS_MAX: Final = 10  # about a day; then the news wait for the next week


def _due(rows: Reader, partition: int) -> dict[int, int]:
    return {key.user: key.due_ms for key, _ in islice(WEEKLY_MAILS_DUE.scan(rows, partition), 1)}


class WeeklySender:
    def __init__(self, node: Node) -> None:
        self._database, self._partitions = node.database, range(node.partitions)
        self._mailer, self._sender = node.get(Mailer), node.get(Sender)
        self.jobs = Jobs(
            node, "weekly_mail", queue=WeeklyMailDueKey, due=_due, work=self._send, parallel=1,
            take_over_ms=TAKE_OVER_MS,
        )  # fmt: skip

    async def _send(self, user: int) -> None:
        database = self._database
        subscription = await database.with_rows(lambda rows: find_subscription(rows, user))
        if subscription is None or subscription.due_ms > now_ms():
            return
        await database.require_current(*self._partitions)  # a mail cannot be taken back
        async with self._sender.connection():
            report = await self._attempt(user, subscription)
        if report is not None:
            await self._sender.report(partition_of(user), report)

    async def _attempt(self, user: int, subscription: WeeklyMail) -> ScheduleWeeklyMail | None:
        """Return the command that ends this week; None if another node sends the mail, or it must wait."""
        database, home = self._database, partition_of(user)
        now, since_ms, attempt = now_ms(), subscription.since_ms, subscription.attempts + 1
        claim = ScheduleWeeklyMail(
            user, subscription.due_ms, since_ms, now + RETRY.delay_ms(attempt), attempt
        )
        if attempt == ATTEMPTS_MAX:
            claim = ScheduleWeeklyMail(user, subscription.due_ms, since_ms, now + WEEK_MS, attempts=0)
        if not (await database.do(home, claim, bool, grows=False)).result:
            return None
        link = self._mailer.public_url + unsubscribe_path(self._mailer.signer, user)
        if mail := await database.with_rows(lambda rows: self._mail(rows, user, now, link)):
            number = user << 64 | since_ms  # for the Message-ID, which all attempts share
            if (await self._sender.attempt(user, number, mail, attempt, link)).outcome == "retry":
                return None
        return ScheduleWeeklyMail(user, claim.due_ms, now, now + WEEK_MS, attempts=0)

    def _mail(self, rows: Reader, user: int, now: int, link: str) -> Mail | None:
        """Return None if nothing happened, or if the user gets no mail."""
        subscription, address = find_subscription(rows, user), address_commands.read(rows, user)
        account = USERS.get(rows, UserKey(user))
        if subscription is None or address.confirmed is None or account is None or is_locked_out(account):
            return None
        content = weekly_content(rows, self._partitions, user, now)
        if not any(content):
            return None
        letter = write_letter(
            content,
            self._mailer.words(subscription.language or address.language),
            username=account.username,
            zone=find_zone(setting_commands.read(rows, user).time_zone) or UTC,
            site_url=self._mailer.public_url,
            unsubscribe_url=link,
        )
        return Mail(address.confirmed.text, letter, link="", number=0, until_ms=0, attempts=0, due_ms=0)
