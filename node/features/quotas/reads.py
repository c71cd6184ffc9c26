"""Splits the bytes that count against an account's quota by their use. Reads its partition only; pure."""

from collections import Counter
from collections.abc import Mapping
from typing import Final, Literal, get_args

import msgspec

from cluster.row_cache.read_ahead import first_rows
from node.features.album_access.rows import WAITING_PHOTOS
from node.features.albums.reads import own_albums
from node.social import media
from node.social.grids import is_album_only
from node.social.guest_photos import GUEST_PHOTOS, SHOWN, WAITING, GuestPhoto, GuestPhotoKey
from node.social.held_uploads import is_held_upload
from node.social.keys import CountsKey, MediaKey, PostKey
from node.social.publication import is_draft
from node.social.records import COUNTS, MEDIA, POSTS, Media, Post
from node.social.space_claims import claimed_bytes, unfinished_uploads
from node.social.visibility import is_gone
from storage.rows import Reader

MEDIA_READ_MAX: Final = 10_000  # two full albums; each medium also costs the read of a post
WAITING_READ_MAX: Final = 5000  # in addition; after them, one of each album, so that all are listed

Use = Literal[
    "posts", "album_uploads", "waiting", "drafts", "stories", "messages", "avatar", "unused", "other",
    "not_itemized",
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


def account_space(rows: Reader, user: int, bytes_max: int, now_ms: int) -> AccountSpace:
    """`bytes_max`: 0 for no limit."""
    counts = COUNTS.get(rows, CountsKey(user))
    unfinished = unfinished_uploads(rows, user).size + claimed_bytes(rows, user, now_ms)
    used = (counts.uploads if counts else 0) + unfinished
    scanned = first_rows(MEDIA.scan(rows, user), MEDIA_READ_MAX)
    waiting, waiting_ids = _waiting_for_albums(rows, user)
    stored = {key.media: medium for key, medium in scanned if key.media not in waiting_ids}
    posts = POSTS.get_many(rows, {PostKey(medium.posts[0]) for medium in stored.values() if medium.posts})
    guest_keys = [
        GuestPhotoKey(post, id) for id, medium in stored.items() if (post := media.album_of(medium))
    ]
    of_guests = {key.media: photo for key, photo in GUEST_PHOTOS.get_many(rows, guest_keys).items()}
    sizes = Counter[Use]({"unused": unfinished, "waiting": sum(album.bytes for album in waiting)})
    by_post: dict[int, list[int]] = {}
    for media_id, medium in stored.items():
        use = _use(rows, medium, posts, of_guests.get(media_id))
        sizes[use] += _size(medium)
        if use == "waiting":
            by_post.setdefault(media.album_of(medium), []).append(_size(medium))
    waiting += [
        WaitingSpace("", f"/p/{post}", len(photos), sum(photos), post_id=str(post))
        for post, photos in by_post.items()
    ]
    sizes["not_itemized"] = used - sizes.total()
    waiting.sort(key=lambda entry: -entry.bytes)
    return AccountSpace(used, bytes_max or None, {use: sizes[use] for use in get_args(Use)}, tuple(waiting))


def _waiting_for_albums(rows: Reader, user: int) -> tuple[list[WaitingSpace], set[int]]:
    """Return the albums for which photos wait, and the ids of these media."""
    albums, media_ids = [], set[int]()
    for album_id, album in own_albums(rows, user):
        photos = first_rows(WAITING_PHOTOS.scan(rows, album_id), max(1, WAITING_READ_MAX - len(media_ids)))
        if photos:
            new_ids = {key.media for key, _ in photos} - media_ids
            media_ids |= new_ids
            size = sum(map(_size, MEDIA.get_many(rows, [MediaKey(user, id) for id in new_ids]).values()))
            page = f"/albums/{album_id}/waiting"
            albums.append(WaitingSpace(album.title, page, len(photos), size, album_id=str(album_id)))
    return albums, media_ids


def _size(medium: Media) -> int:
    return medium.size + media.caption_bytes(medium) if medium.original else 0


def _use(rows: Reader, medium: Media, posts: Mapping[PostKey, Post], of_guest: GuestPhoto | None) -> Use:
    """A medium with several uses counts once, for its first post."""
    if of_guest:
        return "waiting" if of_guest.state == WAITING else "posts" if of_guest.state == SHOWN else "other"
    if not medium.posts:
        return "messages" if media.message_of(medium) else "avatar" if medium.avatar else "unused"
    post = posts.get(PostKey(medium.posts[0]))
    if post and post.more and post.more.story:
        return "stories"
    if post is None or is_gone(post) or is_held_upload(rows, medium.posts[0], post):
        return "other"
    return "drafts" if is_draft(post) else "album_uploads" if is_album_only(post) else "posts"
