"""Lets members keep their photos out of the picture search."""

from node.features.picture_search.commands import ChoosePictureSearch
from node.runtime.caller import Caller
from node.social.feature_levels import Level


async def allow_picture_search(caller: Caller, *, is_allowed: bool) -> None:
    """Opting out deletes the caller's vectors. It is refused with `conflict` during an upgrade."""
    if is_allowed and caller.node.database.level < Level.VERSION_1_2:
        return  # Nobody has opted out yet.
    await caller.do(caller.home, ChoosePictureSearch(caller.user, is_allowed), grows=False)
    await caller.node.database.require_visible(caller.home)
