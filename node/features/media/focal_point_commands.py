"""The focal point of a photo: what square thumbnails and other crops must show."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media.edit_commands import own_medium
from node.social import media as media_rows
from node.social.publication import update_ready
from node.social.visibility import require_active_user

PERCENT_MAX: Final = 100
CENTRE: Final = (50, 50)


class SetFocus(msgspec.Struct, array_like=True, frozen=True, tag=107):
    """Refused `not_found`, `invalid_field`, and `conflict` for videos and while the photo is not ready."""

    owner: int
    media: int
    focus: tuple[int, int] | None  # as in `MediaMore`


def set_focus(apply: Apply, command: SetFocus) -> None:
    require_active_user(apply, command.owner)
    medium = own_medium(apply, command.owner, command.media)
    if not media_rows.is_photo(medium):
        raise Refused("conflict", f"medium {command.media} is no photo; only photos have a focal point")
    if medium.state != media_rows.READY:
        raise Refused("conflict", f"medium {command.media} is {medium.state}")
    focus = None if command.focus == CENTRE else command.focus
    if focus and not all(0 <= part <= PERCENT_MAX for part in focus):
        raise Refused("invalid_field", f"focus: {focus}, want 0 to {PERCENT_MAX} percent")
    after = media_rows.with_more(medium, focus=focus, settings=0)  # its thumbnail is outdated
    if media_rows.focus_of(after) != media_rows.focus_of(medium):
        update_ready(apply, command.owner, command.media, medium, after)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {SetFocus: set_focus}
