"""Decides which media are in their owner's library, from the rows of the owner's partition; pure."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from cluster.partition.commands import Refused
from node.features.album_access.rows import is_waiting
from node.social import media as media_rows
from node.social.album_uses import ALBUM_USES, guest_of
from node.social.entry_photos import require_unlocked_medium
from node.social.keys import MediaKey, PostKey
from node.social.media import NO_MORE, READY, STORED
from node.social.post_kinds import is_upload
from node.social.post_states import is_gone, why_hidden
from node.social.records import MEDIA, POSTS, Media, Post
from storage.rows import Reader


class Photo(NamedTuple):
    """A photo or a video in a library."""

    id: int
    owner: int  # the member, or a custodian of the member
    medium: Media
    posts: dict[int, Post]  # those that are not gone, oldest first; at least one
    albums: dict[int, int]  # each with the post through which it shows the photo; some may be in the trash


def load_photos(rows: Reader, owner: int, media_ids: Iterable[int]) -> dict[int, Photo]:
    """Return those of the media that are in the library, without copies of other ones."""
    photos = photos_among(rows, owner, media_ids)
    return {media_id: photo for media_id, photo in photos.items() if not _is_copy(rows, photo)}


def photos_among(
    rows: Reader, owner: int, media_ids: Iterable[int], *, are_listed: bool = False
) -> dict[int, Photo]:
    """Like `load_photos`, with copies. Media that `are_listed` in the library need fewer reads."""
    stored = MEDIA.get_many(rows, [MediaKey(owner, media_id) for media_id in media_ids])
    media = {
        key.media: medium
        for key, medium in stored.items()
        if medium.original and medium.state in (STORED, READY) and not media_rows.is_apart(medium)
    }
    posts = POSTS.get_many(rows, [PostKey(post_id) for medium in media.values() for post_id in medium.posts])
    photos = (
        _photo(rows, Photo(id, owner, medium, {}, {}), posts, are_listed) for id, medium in media.items()
    )
    return {photo.id: photo for photo in photos if photo.posts}


def _photo(rows: Reader, photo: Photo, posts: Mapping[PostKey, Post], is_listed: bool) -> Photo:
    """Give the photo its posts and albums."""
    for post_id in photo.medium.posts:
        # These are read first, so that a node that lacks the post fetches them in the same round.
        albums = [use.album for use, _ in ALBUM_USES.scan(rows, post_id) if use.media == photo.id]
        if (post := posts.get(PostKey(post_id))) is None or is_gone(post):
            continue
        is_from_guest = not is_listed and is_upload(post) and guest_of(rows, post_id) is not None
        if not is_from_guest or not (
            why_hidden(post) or any(is_waiting(rows, id, photo.id) for id in albums)
        ):
            photo.posts[post_id] = post
            photo.albums.update(dict.fromkeys(albums, post_id))
    return photo


def _is_copy(rows: Reader, photo: Photo) -> bool:
    source_id = (photo.medium.more or NO_MORE).source
    source = photos_among(rows, photo.owner, [source_id]).get(source_id) if source_id else None
    return source is not None and photo.id in media_rows.copies_of(source.medium)


def time_taken(photo: Photo) -> str:
    """Return the local time, as in `PhotoFacts.taken`: from the photo, or else the date of a post; or ""."""
    more = photo.medium.more or NO_MORE
    if more.facts and (more.facts.taken or "taken" in more.facts.typed):
        return more.facts.taken
    if more.video and more.video.taken:
        return more.video.taken[: len("1998-07-12T18:30:05")]
    return next((post.more.date for post in photo.posts.values() if post.more and post.more.date), "")


def guest_name(rows: Reader, photo: Photo) -> str | None:
    """Return the name, maybe empty, of the guest who sent the photo; None if none did."""
    names = (guest_of(rows, post_id) for post_id, post in photo.posts.items() if is_upload(post))
    return next((name for name in names if name is not None), None)


def common_license(photo: Photo) -> str:
    """Return the licence of all its posts. If they differ, all rights are reserved."""
    first, *others = {post.more.license if post.more else "" for post in photo.posts.values()}
    return "" if others else first


def is_reusable(rows: Reader, photo: Photo) -> bool:
    try:
        check_reusable(rows, photo)
    except Refused:
        return False
    return True


def not_found(media_id: int) -> Refused:
    return Refused("not_found", f"your library has no photo {media_id}")


def check_reusable(rows: Reader, photo: Photo) -> None:
    """Raises Refused `conflict` if the photo must not get into another post, album, story or contest."""
    require_unlocked_medium(rows, photo.medium)
    posts = POSTS.get_many(rows, [PostKey(post_id) for post_id in photo.medium.posts])
    if any(map(why_hidden, posts.values())):
        raise Refused("conflict", media_rows.WITHHELD)


def require_reusable(rows: Reader, user: int, media_id: int) -> tuple[Media, dict[int, Post]]:
    """Return a photo of the user with its posts. Raises Refused `not_found`, `conflict`."""
    if (photo := photos_among(rows, user, [media_id]).get(media_id)) is None:
        raise not_found(media_id)
    check_reusable(rows, photo)
    return photo.medium, photo.posts
