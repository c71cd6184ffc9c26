"""Pinning a post to one's profile."""

from node.features.pins.commands import PinPost
from node.runtime.caller import Caller
from storage.ids import partition_of


async def pin_post(caller: Caller, post: int, *, is_pinned: bool) -> None:
    """Raises Refused."""
    if is_pinned:
        caller.require_accepted_texts()
    await caller.do(partition_of(post), PinPost(caller.user, post, is_pinned), grows=is_pinned)
    await caller.node.database.visible(partition_of(post))
