"""Reads what is needed to arrange an album; pure."""

import re
import unicodedata
from bisect import bisect_left
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Final, Literal, NamedTuple

from node.features.album_access.reads import Listed, find_shown
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    AlbumPhotoKey,
)
from node.social import media as media_rows
from node.social.post_kinds import is_upload
from node.social.records import ExactTime, PhotoFacts
from storage.rows import Reader

SortedBy = Literal["taken", "name"]
SortKey = tuple[str | int, ...]
MINUTE_US: Final = 60_000_000
EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


class Sortable(NamedTuple):
    """The values that decide the position of a photo. Times are microseconds since 1970."""

    name: SortKey = ()
    clock_us: int | None = None  # what the camera's clock showed
    utc_us: int | None = None


def sortable(rows: Reader, listed: Listed, media: int, by: SortedBy) -> Sortable | None:
    """Return None for a photo that cannot be sorted."""
    shown = find_shown(rows, listed, media, listed[1].owner)
    photo = ALBUM_PHOTOS.get(rows, AlbumPhotoKey(listed[0], media))
    if shown is None or photo is None:
        return None
    name = natural_key(photo.more.name) if photo.more and photo.more.name else ()
    if by == "name":
        return Sortable(name) if name else None
    post, medium = shown.post, media_rows.get(rows, shown.post.author, media)
    facts = (medium.more.facts if medium and medium.more else None) or PhotoFacts()
    if medium and medium.more and medium.more.video and medium.more.video.taken and not facts.typed:
        return _sortable_video(name, medium.more.video.taken)
    taken = facts.taken or (post.more.date if post.more else "")
    if not taken:
        return None if is_upload(post) else Sortable(name, utc_us=1000 * post.created_ms)
    exact = facts.exact_time or ExactTime()
    clock = datetime.fromisoformat(taken if len(taken) > len("1998-07") else f"{taken}-01-01"[:10])
    clock_us = (clock.replace(tzinfo=UTC) - EPOCH) // timedelta(microseconds=1) + exact.microseconds
    zone = exact.zone_minutes
    return Sortable(name, clock_us, None if zone is None else clock_us - zone * MINUTE_US)


def _sortable_video(name: SortKey, taken: str) -> Sortable:
    time, microsecond = datetime.fromisoformat(taken), timedelta(microseconds=1)
    clock_us = None if taken.endswith("Z") else (time.replace(tzinfo=UTC) - EPOCH) // microsecond
    return Sortable(name, clock_us, (time - EPOCH) // microsecond if time.tzinfo else None)


def sort_keys(photos: Mapping[int, Sortable]) -> dict[int, SortKey]:
    """A photo without a zone gets that of the photo whose clock was nearest to its own."""
    zoned = sorted(
        (clock_us, utc_us) for _, clock_us, utc_us in photos.values() if clock_us and utc_us is not None
    )

    def instant_us(photo: Sortable) -> int:
        if photo.utc_us is not None or photo.clock_us is None:
            return photo.utc_us or 0
        own_us = photo.clock_us
        at = bisect_left(zoned, (own_us,))
        neighbours = zoned[max(0, at - 1) : at + 1]
        clock_us, utc_us = min(neighbours, key=lambda times: abs(times[0] - own_us), default=(0, 0))
        return own_us - clock_us + utc_us

    return {media: (instant_us(photo), *photo.name) for media, photo in photos.items()}


def natural_key(name: str) -> SortKey:
    """Return a key that puts IMG_2 before img_10, and Ä next to A. Texts and numbers alternate in it."""
    stem = unicodedata.normalize("NFKD", (name.rpartition(".")[0] or name).casefold())
    parts = re.split(r"(\d+)", "".join(sign for sign in stem if not unicodedata.combining(sign)))
    return tuple(int(part) if index % 2 else part for index, part in enumerate(parts))
