"""Deletes old addresses, log entries and decisions, as the site's settings say."""

from typing import Final

import trio

from cluster.clock import now_ms
from cluster.replication.engine import Stopped
from cluster.replication.waiters import Postponed
from node.features.moderation.legal_retention_commands import ApplyRetention, is_due
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.site_settings import retention
from node.social.keys import SITE_PARTITION

FORGET_INTERVAL_S: Final = 3600.0  # addresses are deleted up to an hour later than the settings say

log = get_logger("audit")


async def apply_retention(database: Database) -> None:
    """Run until cancelled. Only the leader of the site's partition deletes."""
    while True:
        try:
            while database.router.engine.leads(SITE_PARTITION) and (command := _due_command(database)):
                await database.do(SITE_PARTITION, command, grows=False)
                await database.visible(SITE_PARTITION)
        except (Postponed, Stopped) as error:
            log.info("audit_postponed", why=str(error))
        await trio.sleep(FORGET_INTERVAL_S)


def _due_command(database: Database) -> ApplyRetention | None:
    with database.read() as rows:
        periods = retention(rows)
        return ApplyRetention(*periods) if is_due(rows, periods, now_ms()) else None
