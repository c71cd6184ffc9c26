"""Blocking and unblocking. The actions raise Refused."""

from node.features.blocks.commands import BlockUser, UnblockUser
from node.features.follows.actions import require_user
from node.runtime.caller import Caller
from node.social.visibility import is_blockable
from storage.ids import partition_of


async def block(caller: Caller, user: int) -> None:
    """Block a user: both stop following each other, and cannot see each other."""
    await require_user(caller, user, lambda rows: is_blockable(rows, user, caller.user))
    await caller.do(caller.home, BlockUser(caller.user, user), delivered_to=partition_of(user))


async def unblock(caller: Caller, user: int) -> None:
    await caller.do(caller.home, UnblockUser(caller.user, user), grows=False, delivered_to=partition_of(user))
