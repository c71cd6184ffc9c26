"""Sorts, moves and removes many photos of an album at once, skipping those that it no longer has."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import require_own_album, stored_order
from node.features.albums.commands import put_order, remove_photos

REMOVED_MAX: Final = 150  # photos of one command; eleven changes each, if all have different authors


class SortAlbumPhotos(msgspec.Struct, array_like=True, frozen=True, tag=2403):
    """Shows these photos in this order; others keep their positions. Refused `not_found`, `forbidden`."""

    owner: int
    album: int
    media: tuple[int, ...]


class MoveAlbumPhotos(msgspec.Struct, array_like=True, frozen=True, tag=2404):
    """Shows these photos next to each other, in this order. Refused `not_found`, `forbidden`."""

    owner: int
    album: int
    media: tuple[int, ...]
    position: int  # of the first, as in `MoveAlbumPhoto`


class RemoveAlbumPhotos(msgspec.Struct, array_like=True, frozen=True, tag=2405):
    """Like `RemoveAlbumPhoto`, for all or none. Returns the authors of the removed photos."""

    user: int
    album: int
    media: tuple[int, ...]
    notified: tuple[int, ...] = ()  # authors whom an earlier command of the request has notified


def sort_album_photos(apply: Apply, command: SortAlbumPhotos) -> None:
    def rearranged(shown: list[int], chosen: dict[int, None]) -> list[int]:
        in_order = iter(chosen)
        return [next(in_order) if media in chosen else media for media in shown]

    _rearrange(apply, command, rearranged)


def move_album_photos(apply: Apply, command: MoveAlbumPhotos) -> None:
    def rearranged(shown: list[int], chosen: dict[int, None]) -> list[int]:
        others, at = [media for media in shown if media not in chosen], max(command.position - 1, 0)
        return [*others[:at], *chosen, *others[at:]]

    _rearrange(apply, command, rearranged)


def _rearrange(
    apply: Apply,
    command: SortAlbumPhotos | MoveAlbumPhotos,
    rearranged: Callable[[list[int], dict[int, None]], list[int]],
) -> None:
    album = require_own_album(apply, command.album, command.owner)
    step = -1 if album.newest_first else 1
    shown = stored_order(apply, command.album)[::step]
    present = set(shown)
    chosen = dict.fromkeys(media for media in command.media if media in present)
    put_order(apply, command.album, album, rearranged(shown, chosen)[::step])


def remove_album_photos(apply: Apply, command: RemoveAlbumPhotos) -> list[int]:
    if len(command.media) > REMOVED_MAX:
        raise Refused("invalid_field", f"photo_ids: want at most {REMOVED_MAX}")
    return remove_photos(apply, command.user, command.album, command.media, command.notified)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    SortAlbumPhotos: sort_album_photos,
    MoveAlbumPhotos: move_album_photos,
    RemoveAlbumPhotos: remove_album_photos,
}
