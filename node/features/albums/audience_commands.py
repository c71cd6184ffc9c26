"""Gives many albums of a tree one audience. Each changes only if it is still as its owner has seen it."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.rows import ALBUMS
from node.features.albums.commands import AlbumChoices, ChangeAlbum, change_album, is_kept_for_group
from node.features.albums.tree_commands import ALBUM_CHANGES
from node.social.album_uses import AlbumKey
from storage.ids import partition_of

CHANGED_AT_ONCE: Final = 100  # albums of one command


class ChangeAudiences(msgspec.Struct, array_like=True, frozen=True, tag=3140):
    """Returns how many of the albums it has passed. Refused like `ChangeAlbum`."""

    owner: int
    audience: str
    albums: tuple[tuple[int, str], ...]  # each with its audience in the preview


def change_audiences(apply: Apply, command: ChangeAudiences) -> int:
    albums = command.albums[:CHANGED_AT_ONCE]
    for passed, (album_id, previewed) in enumerate(albums):
        if not apply.has_room(ALBUM_CHANGES):
            return passed
        album = ALBUMS.get(apply, AlbumKey(album_id)) if partition_of(album_id) == apply.partition else None
        is_unchanged = album is not None and (album.owner, album.audience) == (command.owner, previewed)
        if album and is_unchanged and not is_kept_for_group(apply, album_id, album):
            change_album(apply, ChangeAlbum(command.owner, album_id, AlbumChoices(audience=command.audience)))
    return len(albums)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {ChangeAudiences: change_audiences}
