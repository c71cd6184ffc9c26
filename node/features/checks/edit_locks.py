"""Locks what waits for a moderator, who must see what was reported and approve nothing unseen."""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.keys import SITE_PARTITION
from storage.rows import Reader

LOCKED: Final = "this cannot be edited until a moderator has looked at it"


class EditLocks(NamedTuple):
    """Added by `moderation`, which has the cases."""

    has_open_item: Callable[[Reader, int, Sequence[int]], bool]


async def require_unlocked(caller: Caller, subjects: Sequence[int]) -> None:
    """Raises Problem `edit_locked` if a post, comment or profile with such an id is open in the caller's
    case."""
    database = caller.node.database
    await database.require_current(SITE_PARTITION)
    with database.read() as rows:
        if caller.node.get(EditLocks).has_open_item(rows, caller.user, subjects):
            raise Problem("edit_locked", LOCKED)
