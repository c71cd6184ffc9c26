"""Gives the names of uploaded files to their media, where they outlast the album, and the library finds
them."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    TRASHED_PHOTOS,
    WAITING_PHOTOS,
    AlbumPhoto,
    TrashedPhoto,
)
from node.features.media.origin_commands import NameMedium, name_medium
from node.social.album_uses import ALBUM_ROWS
from node.social.feature_levels import Level
from node.social.index_fills import IndexFill
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Table

_KIND: Final = 11  # the position of the kind in a key of an album
_PHOTO_TABLES: Final[dict[int, Table[Any, Any]]] = {
    table.key.KIND: table for table in (ALBUM_PHOTOS, WAITING_PHOTOS, TRASHED_PHOTOS)
}


class FillFileNames(msgspec.Struct, array_like=True, frozen=True, tag=3100):
    """The command and the work of `NAMES_FILL`."""


def send_name(apply: Apply, media: int, photo: AlbumPhoto) -> None:
    if apply.level >= Level.VERSION_1_3 and photo.more and photo.more.name:
        naming = NameMedium(photo.by, media, photo.more.name)
        if partition_of(photo.by) == apply.partition:
            name_medium(apply, naming)
        else:
            apply.send(partition_of(photo.by), encode(naming))


def _send_earlier_name(apply: Apply, key: bytes, value: bytes) -> None:
    if table := _PHOTO_TABLES.get(key[_KIND]):
        row = table.codec.decode(key, value)
        send_name(apply, table.key.decode(key).media, row.photo if isinstance(row, TrashedPhoto) else row)


def _albums_prefix(partition: int) -> bytes:
    return partition.to_bytes(2, "big") + bytes([ALBUM_ROWS])


NAMES_FILL: Final = IndexFill(21, _albums_prefix, _send_earlier_name, changes_per_row=5)

COMMANDS: Final[dict[type, Callable[..., Any]]] = {FillFileNames: NAMES_FILL.begin}
WORK: Final[dict[type, Callable[..., Any]]] = {FillFileNames: NAMES_FILL.go_on}
