"""Notifies moderators of new reports, appeals and applications that they may decide, also by mail.

The leader of the site's partition does it: at once for urgent reports, and otherwise at most hourly. An alert
names neither people nor content, because mail servers and locked screens show it. Admins are also notified,
at once and without a mail, of each group that has lost its last leader.
"""

import math
from collections.abc import Collection
from typing import Final

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.accounts import waiting_account_commands
from node.features.mail import address_commands
from node.features.mail.mailer import Mailer
from node.features.member_groups.reads import led_groups, without_leader
from node.features.member_groups.rows import find_group
from node.features.moderation import case_commands
from node.features.notifications.alert_commands import NO_LETTER, AlertAdmin, AlertModerator
from node.features.notifications.reads import PAGES
from node.features.notifications.staff import Staff, find_staff
from node.runtime.database import Database
from node.runtime.leader_tasks import IDLE_S_MAX, LeaderTask
from node.runtime.logs import get_logger
from node.runtime.supervision import Skipped
from node.social import moderator_news
from node.social.keys import SITE_PARTITION
from node.social.moderator_news import KINDS, LEADERLESS, EndModeratorNews, ModeratorNewsKey, NewsKind
from storage.ids import partition_of
from storage.rows import Reader

log = get_logger("moderation")

RETRY_S: Final = 30.0  # while a partition is unreachable
LARGE_SITE_NAMES: Final = 10_000  # with more accounts, finding the staff takes over 0.1 s …
STAFF_KEPT_S: Final = 600.0  # … so the result is used for this long


class ModeratorAlerts(LeaderTask):
    WAKING_KIND = ModeratorNewsKey.KIND

    def __init__(self, database: Database, mailer: Mailer) -> None:
        self._database = database
        self._mailer = mailer
        self._woken = trio.Event()
        self._staff = Staff()
        self._staff_until = -math.inf

    async def run(self, partitions: range) -> None:
        """Run until cancelled."""
        while True:
            self._woken = trio.Event()
            wait_s = math.inf
            for kind in KINDS:
                if self._database.router.engine.leads(SITE_PARTITION):
                    wait_s = min(wait_s, await self._alert_if_due(kind, partitions))
            with trio.move_on_after(wait_s):
                await self._woken.wait()

    async def _alert_if_due(self, kind: NewsKind, partitions: range) -> float:
        """Return the seconds until the kind needs another look."""
        with self._database.read() as rows:
            due_ms = moderator_news.due_ms(rows, kind)
        if due_ms is None:
            return math.inf
        if (wait_ms := due_ms - now_ms()) > 0:
            return min(IDLE_S_MAX, wait_ms / 1000)
        skipped = Skipped("moderator alerts")
        with skipped.if_unavailable(SITE_PARTITION):
            if kind == LEADERLESS:
                await self._alert_of_groups(partitions, skipped)
            else:
                await self._alert_all(kind, partitions, skipped)
        return RETRY_S if skipped else 0.0

    async def _alert_all(self, kind: NewsKind, partitions: range, skipped: Skipped) -> None:
        """The rows stay until everybody is notified; a repeated alert has no effect."""
        database = self._database
        with database.read() as rows:
            events = moderator_news.waiting(rows, kind)
        up_to, roles = max(events.values(), default=0), await self._roles(partitions, skipped)
        with database.read() as rows:
            recipients = [user for user in roles if _may_decide_any(rows, kind, events, user, roles)]
        for user in recipients:
            if database.is_reachable(partition_of(user)):
                with skipped.if_unavailable(partition_of(user)):
                    await self._alert(user, kind, up_to)
            else:
                skipped.add(partition_of(user))
        if not skipped:
            command = EndModeratorNews(KINDS.index(kind), up_to, has_alerted=bool(recipients))
            await database.do(SITE_PARTITION, command, grows=False)
            await database.require_visible(SITE_PARTITION)

    async def _alert_of_groups(self, partitions: range, skipped: Skipped) -> None:
        database = self._database
        with database.read() as rows:
            events = moderator_news.waiting(rows, LEADERLESS)
        groups: dict[int, str] = {}
        for subject in events:
            with database.read() as rows:
                named = find_group(rows, subject)
                led = [named] if named else [group for _, group in led_groups(rows, subject)]
            homes = {partition_of(leader) for group in led for leader in group.leaders}
            with skipped.if_unavailable(min(homes, default=SITE_PARTITION)):
                await database.require_current(*homes)
                with database.read() as rows:
                    groups |= {group_id: group.name for group_id, group in without_leader(rows, subject)}
        roles = await self._roles(partitions, skipped) if groups else {}
        for admin in (user for user, role in roles.items() if role == "admin"):
            with skipped.if_unavailable(partition_of(admin)):
                for group_id, name in groups.items():
                    alert = AlertAdmin(admin, LEADERLESS, group_id, name, NO_LETTER)
                    await database.do(partition_of(admin), alert, bool, grows=False)
        if not skipped:
            up_to = max(events.values(), default=0)
            await database.do(
                SITE_PARTITION, EndModeratorNews(KINDS.index(LEADERLESS), up_to, False), grows=False
            )
            await database.require_visible(SITE_PARTITION)

    async def _roles(self, partitions: range, skipped: Skipped) -> dict[int, str]:
        if trio.current_time() >= self._staff_until:
            self._staff = await find_staff(self._database, partitions, skipped)
            if self._staff.names_read > LARGE_SITE_NAMES and not skipped:
                self._staff_until = trio.current_time() + STAFF_KEPT_S
        return self._staff.roles

    async def _alert(self, user: int, kind: NewsKind, up_to: int) -> None:
        letter = NO_LETTER
        if self._mailer.is_configured:
            with self._database.read() as rows:
                language = address_commands.read(rows, user).language
            letter = self._mailer.letter(language, kind, user, page=self._mailer.public_url + PAGES[kind])
        try:
            await self._database.do(
                partition_of(user), AlertModerator(user, kind, up_to, letter), grows=False
            )
        except Refused as refusal:
            log.warning("moderator_not_alerted", user=user, reason=str(refusal))


def _may_decide_any(
    rows: Reader, kind: NewsKind, subjects: Collection[int], user: int, roles: dict[int, str]
) -> bool:
    """Nobody decides about their own account, and only admins decide about the staff."""
    if kind == "new_applications":
        applications = (waiting_account_commands.find(rows, applicant) for applicant in subjects)
        return any(application and not application.rejected_ms for application in applications)
    return any(
        (case := case_commands.find(rows, case_id)) is not None
        and case.state == case_commands.OPEN
        and not case_commands.is_about(rows, case_id, case, user)
        and (roles[user] == "admin" or case.kind != case_commands.ACCOUNT or case.account not in roles)
        for case_id in subjects
    )
