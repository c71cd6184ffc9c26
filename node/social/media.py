"""A user's media: their blobs, visibility and state.

A medium is `awaiting` its bytes, `stored` until its variants are made, then `ready`, or `failed`. Its blobs
have rows in the partitions of their hashes, which receive `Keep` and `Drop` whenever a medium's row changes
its references or their visibility. Work sends these messages if they are too many for one apply.

Everybody may see the variants of a published post of a public account, and the thumbnail of an avatar. Only
the owner may see an original.
"""

from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import checked_media, legal_copies, space_claims, trash_rows
from node.social.audiences import audience_of
from node.social.blob_references import send_drop, send_keep
from node.social.custody import MOVED, MovedKey, send_size
from node.social.encodings import end_encoding, video_blobs
from node.social.feature_levels import Level
from node.social.keys import (
    CountsKey,
    FailedJobKey,
    JobDueKey,
    JobKey,
    MediaKey,
    PostKey,
    UploadExpiryKey,
    UserKey,
    WaitingMediaKey,
)
from node.social.library_rows import mark_media, note_unlisted
from node.social.picture_vectors import delete_outdated_vector, delete_vector
from node.social.post_states import MODERATION, REMOVED, is_for_readers, is_trashed, trash_stamp, why_hidden
from node.social.records import (
    COUNTS,
    FAILED_JOBS,
    JOBS,
    JOBS_DUE,
    MEDIA,
    POSTS,
    UPLOAD_EXPIRIES,
    USERS,
    WAITING_MEDIA,
    Media,
    MediaMore,
    PhotoDescription,
    PhotoEdit,
    Post,
    PostMedia,
    RemoteFile,
    Retracted,
    ShownMore,
    User,
)
from node.social.space_sums import note_new_medium, outdate_sums
from node.social.state_machine import encode
from node.social.visibility import has_signed_files, is_members_only
from storage.ids import partition_of
from storage.rows import Reader

AWAITING: Final = "awaiting"
STORED: Final = "stored"
READY: Final = "ready"
FAILED: Final = "failed"

ALT_MAX: Final = 5000  # characters
POSTS_PER_MEDIUM_MAX: Final = 100  # its row lists them all
UNFINISHED_POSTS_PER_MEDIUM_MAX: Final = 4  # a medium that becomes ready publishes them in one apply
MEDIA_PER_PIECE: Final = 50  # per piece of work, which ends earlier if they have many blobs
# Changes for which a post or a medium needs room, besides messages. The most are those of four albums that
# are published at once: 4 posts and 77 media. Media of older releases always leave this room, so all nodes
# write the same rows during an upgrade.
RESERVED_ROWS: Final = 300

ORIGINAL: Final = "original"  # the derived file for downloads: the original without private data
WITHHELD: Final = "moderators withhold a post with this photo"
NO_MORE: Final = MediaMore()

replace = msgspec.structs.replace
SIGNED_S: Final = 3600  # the maximum validity of a signed URL
SIGNED_STEP_S: Final = 900  # how long it stays unchanged
VIDEO_SECONDS_MAX: Final = 6 * 3600  # 1,080 pieces


class SetVisibility(msgspec.Struct, array_like=True, frozen=True, tag=120):
    """Work: adapt the visibility of all media of the owner to the account's present state."""

    owner: int
    beyond: int  # media done so far, by id


class TellBlobs(msgspec.Struct, array_like=True, frozen=True, tag=121):
    """Work: send how the medium uses these blobs now."""

    owner: int
    media: int
    blobs: tuple[bytes, ...]
    provisional: int  # as in `Keep`


class PhotosGone(msgspec.Struct, array_like=True, frozen=True, tag=805):
    """Sent to the sender's partition when a message or a comment has been deleted."""

    owner: int
    message: int
    photos: tuple[int, ...]


def check_text(name: str, text: str, limit: int) -> None:
    """Raises Refused `invalid_field` for a text over `limit` characters (code points) or with a NUL."""
    if len(text) > limit:
        raise Refused("invalid_field", f"{name}: {len(text)} characters, at most {limit}")
    if "\0" in text:
        raise Refused("invalid_field", f"{name}: has a NUL character")


def has_public_posts(user: User | None) -> bool:
    """Return whether everybody may see the posts of the account."""
    return user is not None and user.state == "active" and not has_signed_files(user)


def has_public_avatar(user: User | None) -> bool:
    """Return whether everybody may see the account's avatar; true for private accounts too."""
    return user is not None and user.state == "active" and not is_members_only(user)


def get(rows: Reader, owner: int, media: int) -> Media | None:
    return MEDIA.get(rows, MediaKey(owner, media))


def embedded(media_id: int, media: Media, alt: str) -> PostMedia:
    """Return the medium as a post's row embeds it, so that a feed page reads no other row for it."""
    return PostMedia(
        media_id,
        media.type,
        media.width,
        media.height,
        alt,
        media.placeholder,
        media.original,
        media.variants,
    )


def shown_more(media: Media) -> ShownMore:
    """Return what a post's row embeds of the medium besides `embedded`."""
    more = media.more or NO_MORE
    derived = tuple(file for file in more.derived if file.name != ORIGINAL)
    video = more.video
    if video is not None and video.remake is not None:  # nobody sees unfinished files
        video = replace(video, remake=None)
    return ShownMore(derived=derived, video=video, focus=more.focus, edition=more.edition)


def blob_visibility(media: Media) -> dict[bytes, bool]:
    """Return every blob that the medium refers to, and whether it is public.

    Variants of a small image may have the same bytes: one blob, public if any of its uses is.
    """
    if remote_file(media):
        return {}
    is_public = {media.original: False} if media.original else {}
    for number, pair in enumerate(media.variants):
        public = media.shown or (media.avatar_public and number == 0)
        for blob in (pair.webp, pair.jpeg):
            is_public[blob] = public or is_public.get(blob, False)
    for name, blob in derived_blobs(media).items():
        public = media.shown and name != ORIGINAL  # a download needs a signed URL
        is_public[blob] = public or is_public.get(blob, False)
    for blob in video_blobs(media):
        is_public[blob] = media.shown or is_public.get(blob, False)
    return is_public


def remote_file(media: Media) -> RemoteFile | None:
    return media.more.remote if media.more else None


def has_file(media: Media) -> bool:
    return bool(media.original or remote_file(media))


def is_photo(media: Media) -> bool:
    return media.type.startswith("image/")


def album_of(media: Media) -> int:
    """Return the post to which a guest added the medium; 0: it is its owner's."""
    return media.more.album if media.more else 0


def message_of(media: Media) -> int:
    """Return the message or comment that contains the medium; 0: none does."""
    return media.more.message if media.more else 0


def is_apart(media: Media) -> bool:
    """Return whether the medium can be in no other post, and no avatar."""
    return bool(album_of(media) or message_of(media))


def is_used(media: Media) -> bool:
    return bool(media.posts or media.avatar or is_apart(media))


def retraction_of(media: Media) -> Retracted | None:
    return media.more.retracted if media.more else None


def typed_facts_of(medium: Media | None) -> tuple[str, ...]:
    """Return the names of the facts that may differ from those in the file."""
    return medium.more.facts.typed if medium and medium.more and medium.more.facts else ()


def keywords_of(media: Media) -> tuple[str, ...]:
    """Return the keywords that the owner has set, or else those of the file. Neither are published."""
    more = media.more or NO_MORE
    return (more.description or PhotoDescription()).keywords if more.keywords is None else more.keywords


def description_of(more: MediaMore | None) -> PhotoDescription:
    """Return the texts of a file, with the caption of its sidecar."""
    described = (more or NO_MORE).description or PhotoDescription()
    return replace(described, caption=more.caption) if more and more.caption else described


def caption_in_file(more: MediaMore | None) -> str:
    described = description_of(more)
    return described.caption or described.title


def copies_of(media: Media) -> tuple[int, ...]:
    return media.more.copies if media.more else ()


def edit_of(media: Media) -> PhotoEdit | None:
    return media.more.edit if media.more else None


def source_of(media: Media) -> bytes:
    """Return what identifies the picture from which files are made now: the original, and its edition."""
    edition = media.more.edition if media.more else 0
    return media.original + edition.to_bytes(8, "big") if edition else media.original


def derived_blobs(media: Media) -> dict[str, bytes]:
    """Return the files that were made from the original later, by name."""
    return {file.name: file.blob for file in media.more.derived} if media.more else {}


def focus_of(media: Media) -> tuple[int, int]:
    """Return the focal point, in percent from the left and from the top."""
    return (media.more and media.more.focus) or (50, 50)


def has_room_for_post(media: Media) -> bool:
    posts_max = POSTS_PER_MEDIUM_MAX if media.state == READY else UNFINISHED_POSTS_PER_MEDIUM_MAX
    return media.state != FAILED and len(media.posts) < posts_max


def with_more(media: Media, **changes: Any) -> Media:
    """Return the medium with these fields of `MediaMore` changed."""
    more = replace(media.more or NO_MORE, **changes)
    return replace(media, more=None if more == NO_MORE else more)


def with_caption_size(apply: Apply, media: Media, language: str, size: int) -> Media:
    """Return the medium with this size of its captions in a language; 0: none."""
    if apply.level < Level.STRICT:
        return media
    sizes = {**dict((media.more or NO_MORE).caption_sizes), language: size}
    return with_more(media, caption_sizes=tuple(sorted(pair for pair in sizes.items() if pair[1])))


def caption_bytes(media: Media | None) -> int:
    return sum(size for _, size in media.more.caption_sizes) if media and media.more else 0


def put(
    apply: Apply, owner: int, media_id: int, before: Media | None, after: Media, provisional: int = 0
) -> None:
    """Write a medium's row and notify the partitions of the blobs whose references changed."""
    if before is after:
        return
    MEDIA.put(apply, MediaKey(owner, media_id), after)
    if before is None:
        note_new_medium(apply, owner, media_id)
        if not remote_file(after):
            note_unlisted(apply, owner)
    else:
        delete_outdated_vector(apply, owner, media_id, before, after)
        if _space_of(before) != _space_of(after):
            outdate_sums(apply, owner, [media_id])
        if (stored_bytes(before), before.posts, before.avatar) != (
            stored_bytes(after),
            after.posts,
            after.avatar,
        ):
            recount_trash(apply, {*before.posts[:1], *after.posts[:1]})
    if before is None or _listing_of(before) != _listing_of(after):
        mark_media(apply, owner, (media_id, *copies_of(after)))
    if growth := caption_bytes(after) - caption_bytes(before):
        add_bytes(apply, owner, growth)
    old = blob_visibility(before) if before else {}
    new = blob_visibility(after)
    if provisional or (after.original and after.original not in old):
        space_claims.release(apply, owner, [blob for blob in new if blob not in old])
    changed = [blob for blob, public in new.items() if old.get(blob) != public]
    changed += [blob for blob in old if blob not in new]
    _tell(apply, owner, media_id, changed, new, provisional)


def _space_of(media: Media) -> tuple[object, ...]:
    """Return what decides a medium's size and use in the split of its owner's space."""
    return (
        media.original,
        media.size,
        caption_bytes(media),
        media.posts[:1],
        message_of(media),
        album_of(media),
    )


def _listing_of(media: Media) -> tuple[object, ...]:
    """Return what decides a medium's entry in its owner's library."""
    more = media.more or NO_MORE
    texts = media.alt, more.name, more.keywords, more.description, more.caption
    facts = more.facts, more.video and more.video.taken
    return media.state, media.type, media.posts, is_apart(media), more.source, *texts, *facts


def stored_bytes(media: Media | None) -> int:
    """Return what the medium takes of its owner's quota."""
    return media.size + caption_bytes(media) if media and media.original else 0


def recount_trash(apply: Apply, post_ids: Iterable[int]) -> None:
    """Update the sizes of those posts that are in the trash, with two changes each. A medium counts for its
    first post, if nothing outside of the trash uses it."""
    for post_id in sorted(post_ids):
        if (post := POSTS.get(apply, PostKey(post_id))) and is_trashed(post):
            media = (get(apply, post.author, entry.media) for entry in post.media)
            own = (medium for medium in media if medium and medium.posts[:1] == (post_id,))
            size = sum(stored_bytes(medium) for medium in own if _is_only_in_trash(apply, medium))
            trash_rows.resize(apply, post.author, trash_stamp(post), size)


def _is_only_in_trash(rows: Reader, media: Media) -> bool:
    posts = (POSTS.get(rows, PostKey(post_id)) for post_id in media.posts)
    return not media.avatar and all(post and is_trashed(post) for post in posts)


def require_not_withheld(rows: Reader, medium: Media, besides: int = 0) -> None:
    """Raises Refused `conflict` if moderators have decided to hide or remove another post with the medium.
    Apply functions call this only from level 13 on."""
    posts = POSTS.get_many(rows, [PostKey(post_id) for post_id in medium.posts if post_id != besides])
    if any(why_hidden(post) in (MODERATION, REMOVED) for post in posts.values()):
        raise Refused("conflict", WITHHELD)


def has_room(apply: Apply) -> bool:
    """Return whether this apply can change another post or medium."""
    return apply.has_room(RESERVED_ROWS)


def _tell(
    apply: Apply,
    owner: int,
    media_id: int,
    blobs: Iterable[bytes],
    uses: Mapping[bytes, bool],
    provisional: int = 0,
) -> None:
    """Notify the partitions of these blobs, now or as work. `uses`: all blobs of the medium, and whether they
    are public."""
    blobs = tuple(blobs)
    if blobs and not apply.has_room(2 * len(blobs) + RESERVED_ROWS):
        apply.add_work(encode(TellBlobs(owner, media_id, blobs, provisional)))
        return
    _send(apply, owner, media_id, blobs, uses, provisional)


def _send(
    apply: Apply,
    owner: int,
    media_id: int,
    blobs: Iterable[bytes],
    uses: Mapping[bytes, bool],
    provisional: int,
) -> None:
    for blob in blobs:
        if blob in uses:
            send_keep(apply, blob, media_id, owner, uses[blob], provisional)
        else:
            send_drop(apply, blob, media_id)


def continue_telling(apply: Apply, work: TellBlobs) -> None:
    """The medium may have changed since, and have sent later messages. So only its present row counts."""
    owner = MOVED.get(apply, MovedKey(work.media)) or work.owner
    media = get(apply, owner, work.media)
    uses = blob_visibility(media) if media else {}
    _send(apply, owner, work.media, work.blobs, uses, work.provisional)


def delete_medium(apply: Apply, owner: int, media_id: int, media: Media) -> None:
    """Delete the medium with its job and its blobs' references, and subtract its size from the owner's
    bytes."""
    MEDIA.delete(apply, MediaKey(owner, media_id))
    outdate_sums(apply, owner, [media_id])
    mark_media(apply, owner, (media_id, *copies_of(media)))
    if media.state == AWAITING or (has_file(media) and media.expires_ms):
        UPLOAD_EXPIRIES.delete(apply, UploadExpiryKey(apply.partition, media.expires_ms, media_id))
    if media.state == STORED:
        job = JOBS.get(apply, JobKey(media_id))
        if job is not None:
            JOBS_DUE.delete(apply, JobDueKey(apply.partition, job.due_ms, media_id))
            JOBS.delete(apply, JobKey(media_id))
        elif WAITING_MEDIA.has(apply, WaitingMediaKey(apply.partition, media_id)):
            WAITING_MEDIA.delete(apply, WaitingMediaKey(apply.partition, media_id))
    elif media.state == FAILED and FAILED_JOBS.has(apply, FailedJobKey(apply.partition, media_id)):
        FAILED_JOBS.delete(apply, FailedJobKey(apply.partition, media_id))
    end_encoding(apply, media_id)
    if MOVED.has(apply, MovedKey(media_id)):
        MOVED.delete(apply, MovedKey(media_id))
    checked_media.forget(apply, media_id)
    delete_vector(apply, owner, media_id, media.posts)
    if media.original:
        add_bytes(apply, owner, -media.size - caption_bytes(media))
    _tell(apply, owner, media_id, blob_visibility(media), {})


def drop_photos(apply: Apply, owner: int, message: int, photos: tuple[int, ...]) -> None:
    if photos:
        apply.send(partition_of(owner), encode(PhotosGone(owner, message, photos)))


def add_bytes(apply: Apply, owner: int, size: int) -> None:
    """Count the owner's stored originals and captions; does nothing if the account's row is deleted."""
    counts = COUNTS.get(apply, CountsKey(owner))
    if counts is not None:
        COUNTS.put(apply, CountsKey(owner), replace(counts, uploads=counts.uploads + size))
        if counts.more and counts.more.holder:
            send_size(apply, owner, counts.more.holder, counts.uploads + size)


def is_in_public_post(apply: Apply, media: Media) -> bool:
    """Return whether a published post for everyone shows the medium. The account may be closed, however."""
    for post_id in media.posts:
        post = POSTS.get(apply, PostKey(post_id))
        if is_for_readers(post) and not audience_of(post):
            return True
    return False


def update_shown(apply: Apply, post: Post) -> None:
    """Adapt the visibility of the post's media, which other posts may show, too."""
    user = USERS.get(apply, UserKey(post.author))
    for entry in post.media:
        medium = get(apply, post.author, entry.media)
        if medium is not None:
            shown = has_public_posts(user) and is_in_public_post(apply, medium)
            if shown or medium.shown:  # also an unchanged one: older versions count that as a change
                put(apply, post.author, entry.media, medium, replace(medium, shown=shown))


# --- private, public, suspended ------------------------------------------------------------------------
def set_visibility(apply: Apply, owner: int) -> None:
    """Update the visibility of the owner's media after the account's row changed (private, state): the first
    MEDIA_PER_PIECE at once, all others as work."""
    rest = continue_visibility(apply, SetVisibility(owner, 0))
    if rest is not None:
        apply.add_work(encode(rest))


def continue_visibility(apply: Apply, work: SetVisibility) -> SetVisibility | None:
    user = USERS.get(apply, UserKey(work.owner))
    beyond = MediaKey(work.owner, work.beyond) if work.beyond else None
    piece = list(islice(MEDIA.scan(apply, work.owner, beyond=beyond), MEDIA_PER_PIECE))
    done = work.beyond
    for key, media in piece:
        if not has_room(apply):
            return SetVisibility(work.owner, done)
        shown = has_public_posts(user) and is_in_public_post(apply, media)
        after = replace(media, shown=shown, avatar_public=media.avatar and has_public_avatar(user))
        if after != media:
            put(apply, work.owner, key.media, media, after)
        done = key.media
    return SetVisibility(work.owner, done) if len(piece) == MEDIA_PER_PIECE else None


# --- the end of an account -----------------------------------------------------------------------------
def delete_media_piece(apply: Apply, owner: int, limit: int) -> bool:
    """Delete up to `limit` (and MEDIA_PER_PIECE) media of a deleted account, after its posts; True when none
    is left."""
    limit = min(limit, MEDIA_PER_PIECE)
    piece = list(islice(MEDIA.scan(apply, owner), limit))
    for key, media in piece:
        if not has_room(apply):
            return False
        legal_copies.keep_medium(apply, owner, key.media, media, album_of(media))
        delete_medium(apply, owner, key.media, media)
    return len(piece) < limit


def signed_until(now_ms: int) -> int:
    """Return the expiry, in seconds since 1970, of signatures made now: 45 to 60 minutes ahead."""
    now_s = now_ms // 1000
    return now_s - now_s % SIGNED_STEP_S + SIGNED_S


_Functions = dict[type, Callable[..., Any]]
WORK: Final[_Functions] = {SetVisibility: continue_visibility, TellBlobs: continue_telling}
