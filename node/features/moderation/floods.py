"""Tells the moderators' queue about sign-ups without an invitation, so that a flood of them is noticed."""

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.moderation.account_group_commands import NoteSignUp
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION

log = get_logger("moderation")


async def watch_for_flood(node: Node, user: int) -> None:
    """Count a sign-up. The account exists already, so an error only means that it is not counted."""
    settings = node.settings.moderation
    if node.engine.level < Level.MODERATION or not settings.flood_accounts:
        return
    command = NoteSignUp(user, settings.flood_accounts, int(settings.flood_window_s * 1000))
    try:
        done = await node.database.do(SITE_PARTITION, command, bool, grows=False)
    except (Refused, Postponed) as error:
        log.warning("sign_up_not_counted", reason=str(error))
        return
    if done.result:
        log.warning("sign_up_in_flood", user=user)
