"""Gives a whole tree of albums one audience. Raises Problem or Refused."""

from typing import Final

from node.features.albums.actions import check_with_owner, current_own_album
from node.features.albums.audience_commands import CHANGED_AT_ONCE, ChangeAudiences
from node.features.albums.tree_reads import plan_audience
from node.features.member_groups.actions import before_sharing
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.audiences import group_of
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, UserKey
from node.social.records import USERS
from storage.ids import partition_of

OUTDATED: Final = "the albums have changed since the preview; look at it again"


async def apply_audience(caller: Caller, album_id: int, audience: str | None, version: str) -> None:
    """Change the albums that the preview with this `version` lists. After an interruption, a new preview
    lists the rest."""
    database, home = caller.node.database, partition_of(album_id)
    database.require_level(Level.VERSION_1_3)
    caller.require_accepted_texts()
    await current_own_album(caller, album_id)
    plan = await database.with_rows(lambda rows: plan_audience(rows, album_id, caller.user, audience))
    if not plan.changed:
        return
    if plan.version != version:
        raise Problem("conflict", OUTDATED)
    if group_id := group_of(plan.audience):
        await before_sharing(caller, group_id, home)
    account = await database.with_rows(lambda rows: USERS.get(rows, UserKey(caller.user)))
    for changed_id, album in plan.changed:
        if album.custody and account and album.custody.is_private != account.private:
            await check_with_owner(caller, changed_id)
    rest = tuple((changed_id, album.audience) for changed_id, album in plan.changed)
    while rest:
        command = ChangeAudiences(caller.user, plan.audience, rest[:CHANGED_AT_ONCE])
        passed = await caller.do(home, command, int, step=f"from {rest[0][0]}", delivered_to=SITE_PARTITION)
        rest = rest[passed:]
    await database.require_visible(home)
