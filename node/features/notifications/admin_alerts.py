"""Tells all admins about a failure, by notification and by mail.

    await node.get(AdminAlerts).tell("certificate", "port 80 is closed", cause="connection")

Call it after every failure: each admin gets one alert per topic and cause, and a reminder every three days.
Admins in a partition that is unreachable get theirs when it is back.
"""

from functools import partial
from typing import Final, Literal, get_args

import trio
from blake3 import blake3

from cluster.partition.commands import Refused
from cluster.replication.engine import Stopped
from node.features.mail import address_commands
from node.features.mail.mailer import Mailer
from node.features.notifications.alert_commands import NO_LETTER, AlertAdmin
from node.features.notifications.staff import find_staff
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.supervision import Backlog, Skipped
from node.runtime.text_input import cleaned
from storage.ids import partition_of

log = get_logger("admin")

# Each has a notification `TOPIC_failed` and a mail.
Topic = Literal["backup", "certificate", "bucket", "cdn", "cluster"]
Notice = Literal["site_is_copy"]  # a notification alone: its mail would only be sent when it is outdated
DETAIL_MAX: Final = 2000  # characters in the mail; the notification shows the first 200
RECHECK_S: Final = 3600.0  # finding the admins reads all accounts, so a repeated cause waits this long
WAITING_S_MAX: Final = 3 * 24 * 3600.0  # of an alert for a partition; then the reminder is due


class AdminAlerts:
    def __init__(self, database: Database, mailer: Mailer, partitions: range) -> None:
        self._database = database
        self._mailer = mailer
        self._partitions = partitions
        self._told_at: dict[int, float] = {}  # by cause, within RECHECK_S
        self.backlog = Backlog(database, "admin alert", WAITING_S_MAX)

    async def tell(self, topic: Topic | Notice, detail: str, *, cause: str = "") -> bool:
        """Alert all admins. `detail` says what happened and what to do, without secrets. `cause` is equal for
        repeats of one failure; add the time of the first one if a relapse should be reported at once.

        Returns False if some admins may not have been alerted yet.
        """
        digest = int.from_bytes(blake3(f"{topic}/{cause}".encode()).digest(length=7), "big")
        now = trio.current_time()
        self._told_at = {told: at for told, at in self._told_at.items() if now - at < RECHECK_S}
        if digest in self._told_at:
            return True
        detail = cleaned(detail, DETAIL_MAX)
        return await self.backlog.attempt(digest, partial(self._alert_all, topic, digest, detail))

    async def _alert_all(self, topic: Topic | Notice, cause: int, detail: str, skipped: Skipped) -> None:
        staff = await find_staff(self._database, self._partitions, skipped)
        admins = [user for user, role in staff.roles.items() if role == "admin"]
        for user in admins:
            if not self._database.is_reachable(partition_of(user)):
                skipped.add(partition_of(user))
                continue
            with skipped.if_unavailable(partition_of(user)):
                try:
                    await self._alert(user, topic, cause, detail)
                except (Refused, Stopped) as error:
                    log.warning("admin_not_alerted", topic=topic, reason=str(error))
                    skipped.add(partition_of(user))
        if admins and not skipped:
            self._told_at[cause] = trio.current_time()

    async def _alert(self, user: int, topic: Topic | Notice, cause: int, detail: str) -> None:
        kind, letter = str(topic), NO_LETTER
        if topic in get_args(Topic):
            with self._database.read() as rows:
                language = address_commands.read(rows, user).language
            kind = f"{topic}_failed"
            letter = self._mailer.letter(language, kind, user, detail=detail)
        command = AlertAdmin(user, kind, cause, detail, letter)
        if (await self._database.do(partition_of(user), command, bool, grows=False)).result:
            log.info("admin_alerted", topic=topic, user=user)
            await self._database.visible(partition_of(user))
