"""Work without a caller: counting sign-ups to notice a flood of them, and deleting old addresses, log
entries and decisions as the site's settings say."""

from typing import Final

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.engine import Stopped
from cluster.replication.waiters import Postponed
from node.features.moderation.account_group_commands import NoteSignUp
from node.features.moderation.legal_retention_commands import ApplyRetention, is_due
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.site_settings import retention
from node.social.keys import SITE_PARTITION

FORGET_INTERVAL_S: Final = 3600.0  # addresses are deleted up to an hour later than the settings say

log = get_logger("audit")
flood_log = get_logger("moderation")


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
        return ApplyRetention(*periods) if is_due(rows, periods, now_ms(), database.level) else None


async def watch_for_flood(node: Node, user: int) -> None:
    """Count a sign-up. The account exists already, so an error only means that it is not counted."""
    settings = node.settings.moderation
    if not settings.flood_accounts:
        return
    command = NoteSignUp(user, settings.flood_accounts, int(settings.flood_window_s * 1000))
    try:
        done = await node.database.do(SITE_PARTITION, command, bool, grows=False)
    except (Refused, Postponed) as error:
        flood_log.warning("sign_up_not_counted", reason=str(error))
        return
    if done.result:
        flood_log.warning("sign_up_in_flood", user=user)
