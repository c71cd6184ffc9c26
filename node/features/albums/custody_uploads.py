"""Gives the uploads of guests to a custodian. They keep their ids, likes and comments.

Invariant: a custodian shares no medium, so that its holder decides about no other album.
"""

from typing import Any, Final

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.accounts.mention_rows import forget_mentions
from node.features.album_access.consent_rows import GIVEN, GivenKey
from node.features.album_access.reaction_rows import forget_reactions, has_reactions
from node.features.album_access.rows import ALBUM_PHOTOS, AlbumPhoto, AlbumPhotoKey, WaitingPhotoKey
from node.features.albums.custody_copies import copy_upload, separate_upload
from node.social import grids, guest_links, legal_copies, media, publication, trash_rows
from node.social.album_uses import ALBUM_USES, guest_of
from node.social.audiences import ME
from node.social.checked_media import TO_CLASSIFY, ToClassifyKey
from node.social.custody import MOVED, MovedKey, holder_of, is_elsewhere, put_custodian
from node.social.feature_levels import Level
from node.social.guest_photos import photos_of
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
from node.social.media import NO_MORE, RESERVED_ROWS
from node.social.picture_vectors import (
    PICTURE_OPT_OUTS,
    PictureOptOutKey,
    allows_picture_search,
    delete_vector,
)
from node.social.post_kinds import is_album_only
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
    PhotoFacts,
    Post,
    PostOf,
    UserMore,
)
from node.social.space_sums import outdate_sums
from storage.ids import partition_of
from storage.rows import PRESENT, Reader, Table

PASSING_ROWS: Final = 2 * RESERVED_ROWS  # A copy must refer to its blobs at once, before they can be dropped.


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


def passing_medium(rows: Reader, post_id: int, post: Post) -> Media | None:
    """Return the medium of a guest's upload. One that moderators hide stays with the account that their case
    is about. So does one that shares an upload with other photos, because it may be the owner's."""
    if is_gone(post) or is_draft(post) or guest_of(rows, post_id) is None or len(post.media) != 1:
        return None
    medium = media.get(rows, post.author, post.media[0].media)
    for key, other in POSTS.get_many(rows, map(PostKey, medium.posts if medium else ())).items():
        is_mixed = len(other.media) > 1 and guest_of(rows, key.post) is not None
        if why_hidden(other) or is_mixed:
            return None
    return medium


def was_added_later(rows: Reader, key: AlbumPhotoKey | WaitingPhotoKey) -> bool:
    """Return whether a former owner has added the photo as a contributor, for its viewers at that time."""
    return GIVEN.has(rows, GivenKey(key.album, key.media))


def held_places(rows: Reader, post_id: int, post: Post) -> dict[AlbumPhotoKey, AlbumPhoto]:
    """Return where albums still show a guest's upload that did not pass when they were handed over."""
    places = {}
    for use, _ in ALBUM_USES.scan(rows, post_id):
        key = AlbumPhotoKey(use.album, use.media)
        if partition_of(key.album) != partition_of(post_id) or key.album == post.author:
            continue
        photo = ALBUM_PHOTOS.get(rows, key) if holder_of(rows, key.album) else None
        if photo and photo.post == post_id and photo.guest is not None and not was_added_later(rows, key):
            places[key] = photo
    return places


def pass_upload(apply: Apply, album_id: int, media_id: int, photo: AlbumPhoto) -> tuple[int, int] | None:
    """Give a guest's photo to the album's custodian. Returns the post and the medium that the album must show
    then; None if the photo stays with its account."""
    post_id, post = photo.post, POSTS.get(apply, PostKey(photo.post))
    if post is None or post.more is None:
        return None
    can_copy = apply.level >= Level.VERSION_1_4
    unmoved = None if post.author == photo.by else (post_id, media_id)  # Another custodian has it.
    medium = passing_medium(apply, post_id, post)
    if medium is None or IMPORTS.has(apply, ImportKey(album_id, post.more.imported)):
        return unmoved
    is_alone = medium.posts == (post_id,) and not medium.avatar
    if not can_copy and (unmoved or not (is_alone and is_album_only(post))):
        return unmoved
    if can_copy and _is_shared(apply, album_id, post_id, post):
        if has_reactions(apply, post_id, post) and COUNTS.has(apply, CountsKey(photo.by)):
            return unmoved
        return copy_upload(apply, post_id, _passing_texts(apply, post), _as_shown(medium, post), album_id)
    if not is_album_only(post):
        post = _leave_profile(apply, post_id, post)
        medium = media.get(apply, post.author, post.media[0].media) or medium
    if is_alone:
        give_photo(apply, post, _as_shown(medium, post) if can_copy else medium, album_id)
        return post_id, post.media[0].media
    _give_upload(apply, post_id, post, album_id)
    return post_id, separate_upload(apply, post_id, post.author, _as_shown(medium, post))


def _is_shared(rows: Reader, album_id: int, post_id: int, post: Post) -> bool:
    """Return whether anything else needs the upload. The profile and the albums of a deleted account end, and
    those of its groups can copy the upload from its new custodian."""
    if photos_of(rows, post_id):  # Guests have added them to the post itself.
        return True
    if not COUNTS.has(rows, CountsKey(post.author)):
        return any(key.album != album_id for key in held_places(rows, post_id, post))
    return not is_album_only(post) or any(use.album != album_id for use, _ in ALBUM_USES.scan(rows, post_id))


def _leave_profile(apply: Apply, post_id: int, post: Post) -> Post:
    assert post.more is not None
    after = replace(post, more=replace(post.more, audience=ME))
    grids.move(apply, post_id, post, after)
    POSTS.put(apply, PostKey(post_id), after)
    if post.published:
        publication.change_audience(apply, post_id, post, after)
    return after


def _as_shown(medium: Media, upload: Post) -> Media:
    """Return the medium without what its owner has typed, unless the upload shows that."""
    facts, shown = (medium.more or NO_MORE).facts, upload.more.shows if upload.more else ()
    if facts:
        private = {name: getattr(PhotoFacts(), name) for name in facts.typed if name not in shown}
        facts = replace(facts, **private, typed=tuple(name for name in facts.typed if name in shown))
    return media.with_more(replace(medium, alt=""), alt_for=None, keywords=None, caption="", facts=facts)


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
    if not COUNTS.has(apply, CountsKey(former)):
        forget_mentions(apply, post_id)
    post = _passing_texts(apply, post)
    if is_trashed(post):  # It is in no other list.
        assert post.more is not None
        POSTS.put(apply, PostKey(post_id), replace(post, author=custodian))
        IMPORTS.delete(apply, ImportKey(former, post.more.imported))
        IMPORTS.put(apply, ImportKey(custodian, post.more.imported), PostOf(post_id))
        trash_rows.move(apply, trash_stamp(post), former, custodian)
    else:
        publication.change_author(apply, post_id, post, custodian)


def _passing_texts(rows: Reader, post: Post) -> Post:
    """The texts of an account that is being deleted go with it."""
    if COUNTS.has(rows, CountsKey(post.author)):
        return post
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
