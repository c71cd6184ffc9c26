"""Keeps uploads with the people for whom they were added, until their authors agree to more."""

from node.features.albums.actions import send_to_album
from node.features.albums.commands import (
    AgreeToReach,
)
from node.runtime.caller import Caller


async def agree_to_reach(caller: Caller, album_id: int, version: str = "") -> None:
    """Show the caller's uploads to all who see the album now. `version` is that of the reach that the caller
    has seen."""
    caller.require_accepted_texts()
    await send_to_album(caller, album_id, AgreeToReach(caller.user, album_id, version))
