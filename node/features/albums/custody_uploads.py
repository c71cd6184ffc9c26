"""Gives the uploads of guests to a custodian. They keep their ids, likes and comments."""

from collections.abc import Iterable
from typing import Any, Final

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.accounts.mention_rows import forget_mentions
from node.features.album_access.reaction_rows import forget_reactions
from node.features.album_access.rows import AlbumPhotoKey, stored_album
from node.social import guest_links, legal_copies, media, publication, trash_rows
from node.social.album_uses import ALBUM_USES, guest_of
from node.social.audiences import group_of
from node.social.checked_media import TO_CLASSIFY, ToClassifyKey
from node.social.custody import MOVED, MovedKey, holder_of, is_elsewhere, put_custodian
from node.social.keys import (
    CountsKey,
    EncodingKey,
    FailedEncodingKey,
    FailedJobKey,
    ImportKey,
    JobKey,
    MediaKey,
    PostKey,
    UserKey,
    WaitingMediaKey,
)
from node.social.legal_rows import CHANGED
from node.social.library_rows import mark_media
from node.social.media import RESERVED_ROWS
from node.social.picture_vectors import (
    PICTURE_OPT_OUTS,
    PictureOptOutKey,
    allows_picture_search,
    delete_vector,
)
from node.social.post_kinds import is_album_only, kind_of
from node.social.post_states import is_deleted, is_draft, is_gone, is_trashed, trash_stamp, why_hidden
from node.social.records import (
    COUNTS,
    ENCODINGS,
    FAILED_ENCODINGS,
    FAILED_JOBS,
    IMPORTS,
    JOBS,
    MEDIA,
    POSTS,
    USERS,
    WAITING_MEDIA,
    Media,
    Post,
    PostOf,
    UserMore,
)
from node.social.space_sums import outdate_sums
from node.social.upload_marks import other_uploads
from storage.ids import partition_of
from storage.rows import PRESENT, Reader, Table

ROWS_PER_UPLOAD: Final = 30  # changes that pass it on, with its row in one album
FURTHER_UPLOADS_MAX: Final = 50  # that pass with a photo; they must fit into one apply


def make_custodian(apply: Apply, album_id: int, former: int, holder: int) -> None:
    """A new custodian takes the former owner's choices about downloads and the picture search. Those of a
    deleted account are unknown, so it allows neither."""
    if holder_of(apply, album_id):
        return put_custodian(apply, album_id, holder)
    account = None if is_elsewhere(apply, former) else USERS.get(apply, UserKey(former))
    if account is None or not allows_picture_search(apply, former):
        PICTURE_OPT_OUTS.put(apply, PictureOptOutKey(album_id), PRESENT)
    is_known = account is not None and account.state != "deleted"
    downloads = (account.more or UserMore()).downloads if account and is_known else "offered"
    put_custodian(apply, album_id, holder, downloads)


def lasting_places(rows: Reader, post_id: int, owner: int) -> list[AlbumPhotoKey]:
    """Return where albums go on showing a guest's upload after its owner's account has ended: those of a
    group, and those that the owner has handed over."""
    keys = [AlbumPhotoKey(use.album, use.media) for use, _ in ALBUM_USES.scan(rows, post_id)]
    return [
        key for key in keys if partition_of(key.album) == partition_of(owner) and _lasts(rows, key, owner)
    ]


def _lasts(rows: Reader, key: AlbumPhotoKey, owner: int) -> bool:
    if (album := stored_album(rows, key.album)) is None:
        return False
    if album.custody:
        return bool(holder_of(rows, key.album)) and any(each.user == owner for each in album.custody.former)
    return album.owner == owner and bool(group_of(album.audience)) and not (album.trashed or album.hidden)


def further_uploads(rows: Reader, post_id: int) -> dict[int, Post]:
    """Return the uploads for further albums that alone keep a guest's photo from passing in a hand-over."""
    others = {id: post for id, post in other_uploads(rows, post_id).items() if is_album_only(post)}
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or any(map(why_hidden, others.values())):
        return {}
    return others if passing_medium(rows, post_id, post, others) else {}


def room_for_passing(uploads: int) -> int:
    return RESERVED_ROWS + uploads * ROWS_PER_UPLOAD


def passing_medium(rows: Reader, post_id: int, post: Post, further: Iterable[int] = ()) -> Media | None:
    """Return the medium of a guest's upload, unless its owner has also posted it, or uses it otherwise. One
    that moderators hide stays with the account that their case is about."""
    if is_gone(post) or why_hidden(post) or not is_album_only(post) or len(post.media) != 1 or is_draft(post):
        return None
    medium = media.get(rows, post.author, post.media[0].media)
    if medium is None or {*medium.posts} != {post_id, *further} or medium.avatar:
        return None
    is_from_guest = kind_of(rows, post_id, post) == "upload" and guest_of(rows, post_id) is not None
    return medium if is_from_guest else None


def pass_upload(apply: Apply, post_id: int, former: int, custodian: int, further: Iterable[int] = ()) -> bool:
    """Return whether a custodian has the upload now; that may be the one of another album."""
    post = POSTS.get(apply, PostKey(post_id))
    if post is None or post.author != former:
        return post is not None
    medium = passing_medium(apply, post_id, post, further)
    if medium is None or post.more is None or IMPORTS.has(apply, ImportKey(custodian, post.more.imported)):
        return False
    give_photo(apply, post, medium, custodian)
    return True


def held_uploads(rows: Reader, custodian: int) -> list[tuple[int, ...]]:
    """Return the posts of each of a custodian's photos, also hidden and trashed ones."""
    return [medium.posts for _, medium in MEDIA.scan(rows, custodian)]


def find_held(rows: Reader, post_id: int, custodian: int) -> tuple[Post, Media] | None:
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or post.author != custodian or is_deleted(post):
        return None
    medium = media.get(rows, custodian, post.media[0].media)
    return (post, medium) if medium else None


def give_photo(apply: Apply, post: Post, medium: Media, custodian: int) -> None:
    """Move the medium of this upload, with all its uploads."""
    for key, upload in POSTS.get_many(apply, map(PostKey, medium.posts)).items():
        _give_upload(apply, key.post, upload, custodian)
    if not COUNTS.has(apply, CountsKey(post.author)):
        medium = replace(medium, alt="")
    _move_medium(apply, post.media[0].media, medium, post.author, custodian)


def _give_upload(apply: Apply, post_id: int, post: Post, custodian: int) -> None:
    former = post.author
    legal_copies.keep_post(apply, post_id, post, CHANGED)
    forget_reactions(apply, post_id, former)
    guest_links.forget_post(apply, former, post_id)
    if not COUNTS.has(apply, CountsKey(former)):  # The account is being deleted.
        post = _without_texts(apply, post_id, post)
    if is_trashed(post):  # It is in no other list.
        assert post.more is not None
        POSTS.put(apply, PostKey(post_id), replace(post, author=custodian))
        IMPORTS.delete(apply, ImportKey(former, post.more.imported))
        IMPORTS.put(apply, ImportKey(custodian, post.more.imported), PostOf(post_id))
        trash_rows.move(apply, trash_stamp(post), former, custodian)
    else:
        publication.change_author(apply, post_id, post, custodian)


def _without_texts(apply: Apply, post_id: int, post: Post) -> Post:
    forget_mentions(apply, post_id)
    entries = tuple(replace(entry, alt="") for entry in post.media)
    return replace(post, caption="", location="", hashtags=(), media=entries)


def _move_medium(apply: Apply, media_id: int, medium: Media, former: int, custodian: int) -> None:
    MEDIA.delete(apply, MediaKey(former, media_id))
    outdate_sums(apply, former, [media_id])
    mark_media(apply, former, (media_id, *media.copies_of(medium)))
    delete_vector(apply, former, media_id, medium.posts)
    media.add_bytes(apply, former, -medium.size - media.caption_bytes(medium))
    MOVED.put(apply, MovedKey(media_id), custodian)
    media.put(apply, custodian, media_id, None, medium)
    media.add_bytes(apply, custodian, medium.size)
    with_owner: list[tuple[Table[Any, Any], Any]] = [
        (JOBS, JobKey(media_id)),
        (WAITING_MEDIA, WaitingMediaKey(apply.partition, media_id)),
        (FAILED_JOBS, FailedJobKey(apply.partition, media_id)),
        (ENCODINGS, EncodingKey(apply.partition, media_id)),
        (FAILED_ENCODINGS, FailedEncodingKey(apply.partition, media_id)),
        (TO_CLASSIFY, ToClassifyKey(apply.partition, media_id)),
    ]
    for table, key in with_owner:
        if row := table.get(apply, key):
            table.put(apply, key, replace(row, owner=custodian))
