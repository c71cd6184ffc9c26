"""Splits the bytes that count against an account's quota by their use. Pure."""

from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import takewhile
from typing import Literal, NamedTuple, get_args

import msgspec

from cluster.row_cache.read_ahead import first_rows
from node.features.album_access.rows import (
    ALBUMS,
    TRASHED_ALBUMS,
    WAITING_PHOTOS,
    TrashedAlbumKey,
    WaitingPhotoKey,
)
from node.social import media, space_sums
from node.social.album_uses import ALBUM_USES, UPLOAD_GUESTS, AlbumKey, UploadGuestKey
from node.social.custody import CUSTODIANS
from node.social.guest_photos import GUEST_PHOTOS, SHOWN, WAITING, GuestPhoto, GuestPhotoKey
from node.social.held_uploads import is_held_upload
from node.social.keys import CountsKey, MediaKey, PostKey
from node.social.post_kinds import is_album_only
from node.social.post_states import is_draft, is_gone, is_trashed
from node.social.records import COUNTS, MEDIA, POSTS, Media, Post
from node.social.space_claims import claimed_bytes, unfinished_uploads
from node.social.space_sums import SPACE_SUMS, SpaceSum, SpaceSumKey
from node.social.trash_rows import is_withheld, total_of
from storage.ids import ID_MAX, partition_of
from storage.rows import Reader

Use = Literal[
    "posts", "album_uploads", "waiting", "drafts", "stories", "messages", "avatar", "trash", "unused",
    "other", "not_itemized",
]  # fmt: skip


class WaitingSpace(msgspec.Struct, frozen=True):
    """The photos of guests that wait for one album or post."""

    title: str  # of the album; empty for a post
    page: str  # the path on which you accept or reject them
    count: int
    bytes: int
    album_id: str | None = None
    post_id: str | None = None


class AccountSpace(msgspec.Struct, frozen=True):
    used_bytes: int
    limit_bytes: int | None  # null: no limit
    bytes_by_use: dict[Use, int]  # adds up to `used_bytes`; expect further uses
    waiting: tuple[WaitingSpace, ...]  # the largest first


class MediumUse(NamedTuple):
    media: int
    use: Use
    size: int
    waits_for: int  # an album or a post; 0 for other uses
    # Its use can change without a call of `outdate_sums`: a guest added it to a post, or its first post is in
    # the trash, so that its other uses decide.
    is_passing: bool


class Gap(NamedTuple):
    """A range of media that no sum covers."""

    after: int
    last: int


Part = Gap | list[int]  # the media of one step


class Tally:
    """The bytes of the sums and the media that were read."""

    def __init__(self) -> None:
        self.sizes = Counter[str]()
        self.waiting: dict[int, list[int]] = {}  # the sizes of photos, by album or post

    def add(self, uses: Iterable[MediumUse]) -> None:
        for used in uses:
            self.sizes[used.use] += used.size
            if used.waits_for:
                self.waiting.setdefault(used.waits_for, []).append(used.size)


def unsummed_parts(rows: Reader, user: int) -> tuple[Tally, list[Part]]:
    """Return the total of the user's sums, and the media that they lack."""
    tally, sums, step = Tally(), dict(SPACE_SUMS.scan(rows, user)), space_sums.SUM_MEDIA
    for row in sums.values():
        tally.sizes.update(row.bytes_by_use)
    left_out = [media_id for row in sums.values() for media_id in row.left_out]
    return tally, [*gaps_between(sums), *(left_out[at : at + step] for at in range(0, len(left_out), step))]


def read_part(rows: Reader, user: int, part: Part) -> tuple[list[MediumUse], list[Part]]:
    """Return the uses of the part's first media, and its rest if there may be one."""
    if not isinstance(part, Gap):
        stored = MEDIA.get_many(rows, [MediaKey(user, media_id) for media_id in part])
        return uses_of(rows, {key.media: medium for key, medium in stored.items()}), []
    first = media_between(rows, user, *part)
    return uses_of(rows, first), [Gap(max(first), part.last)] if len(first) == space_sums.SUM_MEDIA else []


def gaps_between(sums: Mapping[SpaceSumKey, SpaceSum]) -> list[Gap]:
    ends, starts = [0, *(key.last for key in sums)], [*(row.after for row in sums.values()), ID_MAX]
    return [Gap(after, last) for after, last in zip(ends, starts, strict=True) if after < last]


def media_between(rows: Reader, user: int, after: int, last: int) -> dict[int, Media]:
    """Return the first media of a range, as many as one sum has."""
    scan = takewhile(lambda row: row[0].media <= last, MEDIA.scan(rows, user, beyond=MediaKey(user, after)))
    return {key.media: medium for key, medium in first_rows(scan, space_sums.SUM_MEDIA)}


def uses_of(rows: Reader, stored: Mapping[int, Media]) -> list[MediumUse]:
    first_ids = {medium.posts[0] for medium in stored.values() if medium.posts}
    posts = POSTS.get_many(rows, map(PostKey, first_ids))
    of_guests = {key.post for key in UPLOAD_GUESTS.get_many(rows, map(UploadGuestKey, first_ids))}
    uses = []
    for media_id, medium in stored.items():
        post_id, is_of_guest = media.album_of(medium), medium.posts and medium.posts[0] in of_guests
        album_id = _awaited_album(rows, media_id, medium) if is_of_guest else 0
        of_guest = GUEST_PHOTOS.get(rows, GuestPhotoKey(post_id, media_id)) if post_id else None
        first = posts.get(PostKey(medium.posts[0])) if medium.posts else None
        use: Use
        if album_id:  # Emptying the trash deletes what waits for its albums.
            use = "trash" if TRASHED_ALBUMS.has(rows, TrashedAlbumKey(album_id)) else "waiting"
        else:
            use = _use_of_guest(rows, post_id, of_guest) if of_guest else _use(rows, medium, first)
        waits_for = album_id or post_id if use == "waiting" else 0
        is_passing = bool(post_id or (first and is_trashed(first)))
        uses.append(MediumUse(media_id, use, media.stored_bytes(medium), waits_for, is_passing))
    return uses


def account_space(rows: Reader, user: int, tally: Tally, bytes_max: int, now_ms: int) -> AccountSpace:
    """`bytes_max`: 0 for no limit. Only uploads that arrived during the tally are not itemized."""
    counts = COUNTS.get(rows, CountsKey(user))
    unfinished = unfinished_uploads(rows, user).size + claimed_bytes(rows, user, now_ms)
    sizes = tally.sizes + Counter(unused=unfinished)
    for key, size in CUSTODIANS.scan(rows, user):
        trashed = min(size, total_of(rows, key.custodian).size)
        sizes.update(album_uploads=size - trashed, trash=trashed)
    sizes["not_itemized"] = max(0, (counts.uploads if counts else 0) + unfinished - sizes.total())
    waiting = [
        WaitingSpace(album.title, f"/albums/{id}/waiting", len(photos), sum(photos), album_id=str(id))
        if (album := ALBUMS.get(rows, AlbumKey(id)))
        else WaitingSpace("", f"/p/{id}", len(photos), sum(photos), post_id=str(id))
        for id, photos in sorted(tally.waiting.items(), reverse=True)
    ]
    waiting.sort(key=lambda entry: (-entry.bytes, entry.album_id is None))
    by_use = {use: sizes[use] for use in get_args(Use)}
    return AccountSpace(sizes.total(), bytes_max or None, by_use, tuple(waiting))


def _awaited_album(rows: Reader, media_id: int, medium: Media) -> int:
    """Return the album for whose owner a guest's upload waits, or 0."""
    albums = [use.album for use, _ in ALBUM_USES.scan(rows, medium.posts[0])]
    own = (album_id for album_id in albums if partition_of(album_id) == partition_of(media_id))
    return next((id for id in own if WAITING_PHOTOS.has(rows, WaitingPhotoKey(id, media_id))), 0)


def _use_of_guest(rows: Reader, post_id: int, photo: GuestPhoto) -> Use:
    if (post := POSTS.get(rows, PostKey(post_id))) and is_trashed(post):
        return "other" if is_withheld(rows, post_id, post) else "trash"
    return "waiting" if photo.state == WAITING else "posts" if photo.state == SHOWN else "other"


def _use(rows: Reader, medium: Media, first: Post | None) -> Use:
    """A medium with several uses counts once, for its first post outside of the trash."""
    if not medium.posts:
        return "messages" if media.message_of(medium) else "avatar" if medium.avatar else "unused"
    for number, post_id in enumerate(medium.posts):
        post = POSTS.get(rows, PostKey(post_id)) if number else first
        if post and is_trashed(post) and not is_withheld(rows, post_id, post):
            continue
        if post and post.more and post.more.story:
            return "stories"
        if post is None or is_gone(post) or is_held_upload(rows, post_id, post):
            return "other"
        return "drafts" if is_draft(post) else "album_uploads" if is_album_only(post) else "posts"
    return "avatar" if medium.avatar else "trash"
