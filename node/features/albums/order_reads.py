"""Reads what is needed to arrange an album; pure."""

import re
import unicodedata
from typing import Literal

from node.features.album_access.reads import Listed, find_shown
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    AlbumPhotoKey,
)
from node.features.albums.reads import shown_order
from node.social import media as media_rows
from node.social.album_uses import is_upload
from node.social.people import rfc3339
from storage.rows import Reader

SortedBy = Literal["taken", "name"]
SortKey = tuple[str | int, ...]


def removable_places(rows: Reader, listed: Listed, user: int) -> list[tuple[int, int]]:
    """Return the media that the user may remove, with their positions."""
    own = {
        key.media for key, photo in ALBUM_PHOTOS.scan(rows, listed[0]) if user in (listed[1].owner, photo.by)
    }
    return [(media, at) for at, media in enumerate(shown_order(rows, listed), 1) if media in own]


def sort_key(rows: Reader, listed: Listed, media: int, by: SortedBy) -> SortKey:
    """Return an empty key for a photo that cannot be sorted."""
    shown = find_shown(rows, listed, media, listed[1].owner)
    photo = ALBUM_PHOTOS.get(rows, AlbumPhotoKey(listed[0], media))
    if shown is None or photo is None:
        return ()
    name = natural_key(photo.more.name) if photo.more and photo.more.name else ()
    if by == "name":
        return name
    post, medium = shown.post, media_rows.get(rows, photo.by, media)
    taken = medium.more.facts.taken if medium and medium.more and medium.more.facts else ""
    taken = taken or (post.more.date if post.more else "")
    taken = taken or ("" if is_upload(post) else rfc3339(post.created_ms))
    return (taken, *name) if taken else ()


def natural_key(name: str) -> SortKey:
    """Return a key that puts IMG_2 before img_10, and Ä next to A. Texts and numbers alternate in it."""
    stem = unicodedata.normalize("NFKD", (name.rpartition(".")[0] or name).casefold())
    parts = re.split(r"(\d+)", "".join(sign for sign in stem if not unicodedata.combining(sign)))
    return tuple(int(part) if index % 2 else part for index, part in enumerate(parts))
