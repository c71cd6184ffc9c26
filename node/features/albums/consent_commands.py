"""Lets authors agree to all sizes and to downloads for uploads that they added without these."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.consent_rows import FULL_SIZES, FullSizeKey
from node.features.album_access.rows import has_photos, require_album
from storage.rows import PRESENT


class AgreeToFullSize(msgspec.Struct, array_like=True, frozen=True, tag=2440):
    """Gives or withdraws the agreement. Refused `not_found`."""

    user: int
    album: int
    agrees: bool


def agree_to_full_size(apply: Apply, command: AgreeToFullSize) -> None:
    key = FullSizeKey(command.album, command.user)
    if not has_photos(apply, key.album, key.user):  # former contributors decide about theirs, too
        require_album(apply, key.album, key.user)
    elif command.agrees:
        FULL_SIZES.put(apply, key, PRESENT)
    else:
        FULL_SIZES.delete(apply, key)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {AgreeToFullSize: agree_to_full_size}
