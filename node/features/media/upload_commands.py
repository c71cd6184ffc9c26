"""Uploads to signed URLs: a medium is created first, and its file is uploaded later, or never.

`PromiseUpload` creates the medium with the declared size and type, and the time until which the upload is
possible. The file is stored and referenced in the partition of its hash before `StoreUpload` confirms it
here. Uploading the same file again gives the same result.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import media as media_rows
from node.social.feature_levels import Level
from node.social.keys import UploadExpiryKey
from node.social.media import ALT_MAX, AWAITING, FAILED, STORED, add_bytes, check_text, delete_medium, replace
from node.social.media_jobs import make_job
from node.social.publication import advance
from node.social.published_texts import Unreviewed
from node.social.records import UPLOAD_EXPIRIES, Media, UploadPromise
from node.social.visibility import require_active_user
from storage.rows import Reader

UPLOAD_PROMISE_MS: Final = 15 * 60 * 1000  # unless the command sets another time
TYPES: Final = frozenset({"image/jpeg", "image/png", "image/webp", "image/avif", "image/gif", "image/heic"})
MORE_TYPES: Final = frozenset(
    f"image/{name}"
    for name in (
        "jxl",
        "tiff",
        "x-canon-cr2",
        "x-canon-cr3",
        "x-fuji-raf",
        "x-olympus-orf",
        "x-panasonic-rw2",
    )
)
VIDEO_TYPES: Final = frozenset(
    {"video/mp4", "video/quicktime", "video/x-matroska", "video/webm", "video/x-msvideo", "video/3gpp"}
)
MORE_VIDEO_TYPES: Final = frozenset({"video/mp2t", "video/mpeg", "video/x-ms-wmv", "video/x-flv"})
EXPIRED_AT_ONCE_MAX: Final = 100  # promises per sweep; each may fail a few posts


class PromiseUpload(msgspec.Struct, array_like=True, frozen=True, tag=120):
    """Creates a medium for later use, whose bytes are still to come. Returns `Promised`."""

    owner: int
    mime: str  # type, declared
    size: int  # bytes, declared
    alt: Unreviewed  # until a post shows it: `review_descriptions`
    lives_ms: int = UPLOAD_PROMISE_MS


class Promised(msgspec.Struct, array_like=True, frozen=True):
    media: int
    expires_ms: int
    post: int = 0  # the post created with it, if any


class StoreUpload(msgspec.Struct, array_like=True, frozen=True, tag=121):
    """Confirms that the promised bytes are stored and `Reference`d by the medium's id. Returns `Stored`.

    Refused `not_found`, `upload_expired`, `size_mismatch` or `type_mismatch` (not what was declared) or
    `upload_mismatch` (other bytes came before).
    """

    owner: int
    media: int
    hash: bytes
    size: int
    mime: str  # type, detected from the content


class Stored(msgspec.Struct, array_like=True, frozen=True):
    media: int
    size: int
    hash: bytes


class ExpireUploads(msgspec.Struct, array_like=True, frozen=True, tag=122):
    """Ends expired promises, up to EXPIRED_AT_ONCE_MAX. Returns `Expired`.

    A medium that no post shows is deleted; a post that waited for one fails, and its author sees why.
    """


class Expired(msgspec.Struct, array_like=True, frozen=True):
    count: int


def promise(apply: Apply, owner: int, mime: str, size: int, alt: str, lives_ms: int) -> tuple[int, Media]:
    """Mint a medium that awaits its bytes; the caller writes its row."""
    check_medium(mime, size, alt, _promised_types(apply.level))
    media_id = apply.mint()
    expires = apply.now + lives_ms
    key = UploadExpiryKey(apply.partition, expires, media_id)
    UPLOAD_EXPIRIES.put(apply, key, UploadPromise(owner))
    return media_id, new_medium(apply, AWAITING, mime, size, alt, expires, b"")


def store(apply: Apply, owner: int, blob: bytes, mime: str, size: int, alt: str) -> tuple[int, Media]:
    """Mint a medium whose bytes are already stored, with its job; the caller writes its row."""
    is_video = apply.level >= Level.VERSION_1_2 and mime in VIDEO_TYPES | MORE_VIDEO_TYPES  # for an album
    check_medium(mime, size, alt, media_types(apply.level) if is_video else photo_types(apply.level))
    media_id = apply.mint()
    make_job(apply, owner, media_id)
    add_bytes(apply, owner, size)
    return media_id, new_medium(apply, STORED, mime, size, alt, 0, blob)


def photo_types(level: int) -> frozenset[str]:
    return TYPES | MORE_TYPES if level >= Level.STRICT else TYPES


def media_types(level: int) -> frozenset[str]:
    """Return the types of photos and videos that all nodes know at this feature level."""
    return photo_types(level) | VIDEO_TYPES | (MORE_VIDEO_TYPES if level >= Level.STRICT else frozenset())


def _promised_types(level: int) -> frozenset[str]:
    return media_types(level) if level >= Level.STRICT else TYPES


def check_medium(mime: str, size: int, alt: str, types: frozenset[str] = TYPES) -> None:
    """Raises Refused."""
    if mime not in types:
        usual = ", ".join(sorted(types - MORE_TYPES))  # old logs must give the same text
        raise Refused("unsupported_media", f"content_type: {mime[:40]!r}, want one of {usual}")
    if size <= 0:
        raise Refused("invalid_field", f"size: {size} bytes, want at least 1")
    check_text("alt", alt, ALT_MAX)


def new_medium(apply: Apply, state: str, mime: str, size: int, alt: str, expires: int, blob: bytes) -> Media:
    return Media(
        state=state,
        type=mime,
        size=size,
        alt=alt,
        created_ms=apply.now,
        expires_ms=expires,
        original=blob,
        width=0,
        height=0,
        placeholder="",
        variants=(),
        posts=(),
        avatar=False,
        shown=False,
        failure="",
        avatar_public=False,
    )


def promise_upload(apply: Apply, command: PromiseUpload) -> Promised:
    require_active_user(apply, command.owner)
    owner, lives_ms = command.owner, command.lives_ms
    media_id, medium = promise(apply, owner, command.mime, command.size, command.alt, lives_ms)
    media_rows.put(apply, command.owner, media_id, None, medium)
    return Promised(media_id, medium.expires_ms)


def store_upload(apply: Apply, command: StoreUpload) -> Stored:
    owner, media_id = command.owner, command.media
    medium = media_rows.get(apply, owner, media_id)
    if medium is None:
        raise Refused("not_found", f"there is no upload {media_id}")
    answer = Stored(media_id, command.size, command.hash)
    if medium.original:
        if medium.original != command.hash:
            raise Refused("upload_mismatch", f"upload {media_id}: other bytes came before")
        return answer
    if medium.state == FAILED or medium.expires_ms <= apply.now:
        raise Refused("upload_expired", f"upload {media_id}: its time was over")
    if command.size != medium.size:
        raise Refused("size_mismatch", f"upload {media_id}: {command.size} bytes, declared {medium.size}")
    if command.mime != medium.type and apply.level < Level.SITE:
        raise Refused("type_mismatch", f"upload {media_id}: {command.mime}, declared {medium.type}")
    check_medium(command.mime, command.size, medium.alt, _promised_types(apply.level))
    require_active_user(apply, owner)
    UPLOAD_EXPIRIES.delete(apply, UploadExpiryKey(apply.partition, medium.expires_ms, media_id))
    make_job(apply, owner, media_id)
    add_bytes(apply, owner, medium.size)
    stored = replace(medium, type=command.mime, state=STORED, expires_ms=0, original=command.hash)
    advance(apply, owner, media_id, medium, stored)
    return answer


def expire_uploads(apply: Apply, _: ExpireUploads) -> Expired:
    over: list[tuple[UploadExpiryKey, UploadPromise]] = []
    for key, expiry in UPLOAD_EXPIRIES.scan(apply, apply.partition):
        if key.expires_ms > apply.now or len(over) == EXPIRED_AT_ONCE_MAX:
            break
        over.append((key, expiry))
    for count, (key, expiry) in enumerate(over):
        if apply.level >= Level.STRICT and not media_rows.has_room(apply):  # temporary media have many files
            return Expired(count)
        medium = media_rows.get(apply, expiry.owner, key.media)
        if medium is None:
            raise AssertionError(f"medium {key.media} of an upload has no row")
        if not (media_rows.is_used(medium) if media_rows.has_file(medium) else medium.posts):
            delete_medium(apply, expiry.owner, key.media, medium)
            continue
        UPLOAD_EXPIRIES.delete(apply, key)
        if media_rows.has_file(medium):  # it was temporary
            media_rows.put(apply, expiry.owner, key.media, medium, replace(medium, expires_ms=0))
            continue
        failed = replace(medium, state=FAILED, failure="its bytes did not come in time")
        advance(apply, expiry.owner, key.media, medium, failed)
    return Expired(len(over))


def next_expiry_ms(rows: Reader, partition: int) -> int | None:
    """Return the expiry time of the partition's oldest promise; None without one. Sweepers check this
    first."""
    for key, _ in UPLOAD_EXPIRIES.scan(rows, partition):
        return key.expires_ms
    return None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    PromiseUpload: promise_upload,
    StoreUpload: store_upload,
    ExpireUploads: expire_uploads,
}
