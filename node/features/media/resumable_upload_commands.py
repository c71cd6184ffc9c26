"""Uploads that can be interrupted and continued (tus), until they become media.

The partition of the owner knows how many bytes of an upload are stored, and in which parts
(`storage/part_list.py`). A part is a blob, which is stored on a majority and `Reference`d under the upload's
number before `AppendPart` raises the offset here. Nothing confirms these references, so they end after a day,
like the upload itself.

    BeginUpload ─▶ AppendPart … ─▶ FinishUpload     a whole file
    BeginUpload ─▶ AppendPart … ─┐
    BeginUpload ─▶ AppendPart … ─┴▶ JoinUploads     partial uploads, whose parts become a new upload

A finished upload is the medium with the same id. Its row stays for another day, for clients that have not
received the last response. If no post and no avatar uses the medium by then, it is deleted, too.
"""

from base64 import b64decode
from collections.abc import Callable, Iterator
from typing import Annotated, Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media.upload_commands import check_medium, media_types, new_medium
from node.social import media as media_rows
from node.social.blob_references import TellParts
from node.social.keys import USER_ROWS
from node.social.media import ALT_MAX, STORED, add_bytes, check_text, delete_medium, replace
from node.social.media_jobs import make_job
from node.social.published_texts import TextMark
from node.social.space_claims import (
    UNFINISHED_UPLOADS,
    UnfinishedUploads,
    UnfinishedUploadsKey,
    check_quota,
    unfinished_uploads,
)
from node.social.state_machine import encode
from node.social.visibility import require_active_user
from storage.keys import U16, U64, Id, Key
from storage.part_list import PART_BYTES, PARTS_MAX, Part, PartList
from storage.records import Codec
from storage.rows import Reader, Table

LIFETIME_MS: Final = 24 * 3600 * 1000  # at most `blobs.SWEEP_AFTER_MS`, after which parts are deleted
METADATA_MAX: Final = 8192  # characters as the client sent them: a description of 5000 letters fits
JOINED_MAX: Final = 100  # partial uploads of one file
PARTS_PER_ROW: Final = 32  # rows above 2 KB are slow
EXPIRED_AT_ONCE_MAX: Final = 40  # each changes up to 40 rows

WHOLE: Final = "whole"
PARTIAL: Final = "partial"  # will be joined with others
JOINED: Final = "joined"
_PART_BYTES: Final = len(PartList([Part(bytes(32), 1)]).encode())  # of a part in a row


class ResumableKey(Key, kind=0x2A, family=USER_ROWS):
    owner: Id
    upload: U64


class UploadPartsKey(Key, kind=0x2B, family=USER_ROWS):
    """The parts of an unfinished upload, PARTS_PER_ROW in a row."""

    owner: Id
    upload: U64
    row: U16


class ResumableExpiryKey(Key, kind=0x2D):
    partition: U16
    expires_ms: U64
    upload: U64


class Resumable(msgspec.Struct, array_like=True, frozen=True):
    """An upload. It is finished if it has a medium."""

    form: str  # WHOLE | PARTIAL | JOINED
    size: int  # bytes, as announced
    offset: int  # bytes that are stored
    parts: int  # that have these bytes; 0 once it is finished
    number: int  # under which its parts are referenced
    metadata: str  # `Upload-Metadata` as the client sent it
    created_ms: int
    expires_ms: int
    media: int  # of a partial upload: what it was joined to
    joined: tuple[int, ...]  # the partial uploads of a joined one


class ResumableOwner(msgspec.Struct, array_like=True, frozen=True):
    owner: int


RESUMABLE: Final = Table(ResumableKey, Codec(Resumable))
UPLOAD_PARTS: Final = Table(UploadPartsKey, Codec(bytes))  # an encoded `PartList`
RESUMABLE_EXPIRIES: Final = Table(ResumableExpiryKey, Codec(ResumableOwner))


UploadMetadata = Annotated[
    str, TextMark(is_reviewed=False, extract=lambda metadata: described(metadata).get("alt", ""))
]


class BeginUpload(msgspec.Struct, array_like=True, frozen=True, tag=180):
    """Creates an upload, and returns `Begun`. Refused `too_many_uploads` and `quota_reached` at the limits of
    the account."""

    owner: int
    size: int
    is_partial: bool
    metadata: UploadMetadata
    number: int  # random, with the top bit set (`blobs.PROVISIONAL`)
    uploads_max: int  # unfinished ones of the account
    bytes_max: int  # of the account's media and unfinished uploads; 0: no limit
    lives_ms: int = LIFETIME_MS


class Begun(msgspec.Struct, array_like=True, frozen=True):
    upload: int
    expires_ms: int


class AppendPart(msgspec.Struct, array_like=True, frozen=True, tag=181):
    """Adds a part that is stored and `Reference`d under the upload's number. Refused `conflict` unless
    `offset` is the upload's, so of two requests that continue an upload, one fails."""

    owner: int
    upload: int
    offset: int
    hash: bytes
    size: int
    replaces_last: bool  # the part begins with the bytes of the last one, which was short


class FinishUpload(msgspec.Struct, array_like=True, frozen=True, tag=182):
    """Makes a medium of a whole upload, whose remaining bytes are stored too. `blob` is `Reference`d under
    the upload's id. Refused like `AppendPart`."""

    owner: int
    upload: int
    offset: int
    blob: bytes
    mime: str  # type, detected from the content


class JoinUploads(msgspec.Struct, array_like=True, frozen=True, tag=183):
    """Makes a medium of complete partial uploads, in this order, and returns `Begun`. Joining the same ones
    again returns the same. Refused `conflict` if one is incomplete or was joined to others."""

    owner: int
    uploads: tuple[int, ...]
    metadata: UploadMetadata
    blob: bytes
    mime: str
    provisional: int  # under which `blob` is referenced


class EndUpload(msgspec.Struct, array_like=True, frozen=True, tag=184):
    """Deletes an upload with what is stored of it. Refused `conflict` if a post shows its medium."""

    owner: int
    upload: int


class ExpireResumable(msgspec.Struct, array_like=True, frozen=True, tag=185):
    """Deletes expired uploads, up to EXPIRED_AT_ONCE_MAX, and their media if nothing uses them."""


# --- commands ------------------------------------------------------------------------------------------
def begin_upload(apply: Apply, command: BeginUpload) -> Begun:
    owner, size = command.owner, command.size
    require_active_user(apply, owner)
    if size <= 0:
        raise Refused("invalid_field", f"size: {size} bytes, want at least 1")
    _check_metadata(command.metadata)
    check_quota(apply, owner, size, command.bytes_max, apply.now)
    unfinished = unfinished_uploads(apply, owner)
    if unfinished.count >= command.uploads_max:
        raise Refused(
            "too_many_uploads",
            f"you have {unfinished.count} unfinished uploads; finish or delete one, or wait a day",
        )
    upload = apply.mint()
    form = PARTIAL if command.is_partial else WHOLE
    expires = apply.now + command.lives_ms
    _put(
        apply, owner, upload,
        Resumable(form, size, 0, 0, command.number, command.metadata, apply.now, expires, 0, ()),
    )  # fmt: skip
    RESUMABLE_EXPIRIES.put(apply, ResumableExpiryKey(apply.partition, expires, upload), ResumableOwner(owner))
    _count_unfinished(apply, owner, 1, size)
    return Begun(upload, expires)


def append_part(apply: Apply, command: AppendPart) -> None:
    owner, upload = command.owner, command.upload
    resumable = _unfinished(apply, owner, upload, command.offset)
    number = resumable.parts - command.replaces_last
    offset = resumable.offset + command.size
    key = UploadPartsKey(owner, upload, number // PARTS_PER_ROW)
    row = UPLOAD_PARTS.get(apply, key) or b""
    if command.replaces_last:
        offset -= PartList.decode(row[-_PART_BYTES:]).size
        row = row[:-_PART_BYTES]
    is_whole = offset == resumable.size and resumable.form == WHOLE  # that takes `FinishUpload`
    if not resumable.offset < offset <= resumable.size or is_whole or number >= PARTS_MAX:
        detail = f"part {number} up to byte {offset} of {resumable.size} in upload {upload}"
        raise Refused("size_mismatch", detail)
    UPLOAD_PARTS.put(apply, key, row + PartList([Part(command.hash, command.size)]).encode())
    _put(apply, owner, upload, replace(resumable, offset=offset, parts=number + 1))


def finish_upload(apply: Apply, command: FinishUpload) -> None:
    owner, upload = command.owner, command.upload
    resumable = RESUMABLE.get(apply, ResumableKey(owner, upload))
    if resumable is not None and resumable.media:
        return
    resumable = _unfinished(apply, owner, upload, command.offset)
    if resumable.form != WHOLE:
        raise Refused("conflict", f"upload {upload} is {resumable.form}")
    _delete_parts(apply, owner, upload, resumable)
    _count_unfinished(apply, owner, -1, -resumable.size)
    expires = apply.now + LIFETIME_MS
    RESUMABLE_EXPIRIES.delete(apply, ResumableExpiryKey(apply.partition, resumable.expires_ms, upload))
    RESUMABLE_EXPIRIES.put(apply, ResumableExpiryKey(apply.partition, expires, upload), ResumableOwner(owner))
    finished = replace(resumable, offset=resumable.size, parts=0, media=upload, expires_ms=expires)
    _put(apply, owner, upload, finished)
    _make_medium(apply, owner, upload, resumable.size, resumable.metadata, command.blob, command.mime, 0)


def join_uploads(apply: Apply, command: JoinUploads) -> Begun:
    owner, uploads = command.owner, command.uploads
    require_active_user(apply, owner)
    _check_metadata(command.metadata)
    parts = joinable(apply, owner, uploads)
    if (before := joined_before(apply, owner, parts, uploads)) is not None:
        return before
    size = sum(part.size for part in parts)
    joined = apply.mint()
    for upload, part in zip(uploads, parts, strict=True):
        _delete_parts(apply, owner, upload, part)
        _put(apply, owner, upload, replace(part, parts=0, media=joined))
    _count_unfinished(apply, owner, -len(parts), -size)
    expires = apply.now + LIFETIME_MS
    row = Resumable(JOINED, size, size, 0, 0, command.metadata, apply.now, expires, joined, uploads)
    _put(apply, owner, joined, row)
    RESUMABLE_EXPIRIES.put(apply, ResumableExpiryKey(apply.partition, expires, joined), ResumableOwner(owner))
    _make_medium(
        apply, owner, joined, size, command.metadata, command.blob, command.mime, command.provisional
    )
    return Begun(joined, expires)


def end_upload(apply: Apply, command: EndUpload) -> None:
    owner, upload = command.owner, command.upload
    resumable = RESUMABLE.get(apply, ResumableKey(owner, upload))
    if resumable is None:
        raise Refused("not_found", f"there is no upload {upload}")
    if not _delete_unused_medium(apply, owner, upload, resumable):
        raise Refused("conflict", f"upload {upload} is in use; delete its post instead")
    _delete(apply, owner, upload, resumable)


def expire_resumable(apply: Apply, _: ExpireResumable) -> None:
    over: list[tuple[int, int]] = []
    for key, row in RESUMABLE_EXPIRIES.scan(apply, apply.partition):
        if key.expires_ms > apply.now or len(over) == EXPIRED_AT_ONCE_MAX:
            break
        over.append((row.owner, key.upload))
    for owner, upload in over:
        if not media_rows.has_room(apply):
            return
        resumable = RESUMABLE.get(apply, ResumableKey(owner, upload))
        if resumable is None:
            raise AssertionError(f"upload {upload} expires and has no row")
        _delete_unused_medium(apply, owner, upload, resumable)
        _delete(apply, owner, upload, resumable)


def delete_uploads_piece(apply: Apply, owner: int) -> bool:
    """Delete up to EXPIRED_AT_ONCE_MAX uploads of a deleted account; True when none is left."""
    batch = [row for _, row in zip(range(EXPIRED_AT_ONCE_MAX), RESUMABLE.scan(apply, owner), strict=False)]
    for key, row in batch:
        if not media_rows.has_room(apply):
            return False
        _delete(apply, owner, key.upload, row)
    return len(batch) < EXPIRED_AT_ONCE_MAX


# --- rows ----------------------------------------------------------------------------------------------
def _put(apply: Apply, owner: int, upload: int, row: Resumable) -> None:
    RESUMABLE.put(apply, ResumableKey(owner, upload), row)


def _unfinished(apply: Apply, owner: int, upload: int, offset: int) -> Resumable:
    """Return the upload, if it can be continued at this offset. Raises Refused."""
    require_active_user(apply, owner)
    resumable = RESUMABLE.get(apply, ResumableKey(owner, upload))
    if resumable is None or resumable.expires_ms <= apply.now:
        raise Refused("not_found", f"there is no upload {upload}, or it has expired")
    if resumable.media or offset != resumable.offset:
        raise Refused("conflict", f"upload {upload} has {resumable.offset} bytes, not {offset}")
    return resumable


def _delete_unused_medium(apply: Apply, owner: int, upload: int, resumable: Resumable) -> bool:
    """Delete the medium of an upload. Returns False if it is in use, and stays."""
    medium = media_rows.get(apply, owner, upload) if resumable.media == upload else None
    if medium is not None and (medium.posts or medium.avatar or media_rows.message_of(medium)):
        return False
    if medium is not None:
        delete_medium(apply, owner, upload, medium)
    return True


def _delete(apply: Apply, owner: int, upload: int, resumable: Resumable) -> None:
    if not resumable.media:
        parts = PartList(stored_parts(apply, owner, upload)).hashes()
        if parts:  # they were never part of anything, so they need not be kept for another day
            apply.add_work(encode(TellParts(resumable.number, 0, resumable.created_ms, parts)))
        _delete_parts(apply, owner, upload, resumable)
        _count_unfinished(apply, owner, -1, -resumable.size)
    RESUMABLE.delete(apply, ResumableKey(owner, upload))
    RESUMABLE_EXPIRIES.delete(apply, ResumableExpiryKey(apply.partition, resumable.expires_ms, upload))


def _delete_parts(apply: Apply, owner: int, upload: int, resumable: Resumable) -> None:
    for row in range(-(-resumable.parts // PARTS_PER_ROW)):
        UPLOAD_PARTS.delete(apply, UploadPartsKey(owner, upload, row))


def _count_unfinished(apply: Apply, owner: int, count: int, size: int) -> None:
    before = unfinished_uploads(apply, owner)
    after = UnfinishedUploads(before.count + count, before.size + size)
    if after.count:
        UNFINISHED_UPLOADS.put(apply, UnfinishedUploadsKey(owner), after)
    else:
        UNFINISHED_UPLOADS.delete(apply, UnfinishedUploadsKey(owner))


def _make_medium(
    apply: Apply, owner: int, media: int, size: int, metadata: str, blob: bytes, mime: str, provisional: int
) -> None:
    alt = described(metadata).get("alt", "")
    check_medium(mime, size, alt, media_types(apply.level))
    make_job(apply, owner, media)
    add_bytes(apply, owner, size)
    medium = new_medium(apply, STORED, mime, size, alt, 0, blob)
    media_rows.put(apply, owner, media, None, medium, provisional)


def _check_metadata(metadata: str) -> None:
    if len(metadata) > METADATA_MAX:
        raise Refused("invalid_field", f"Upload-Metadata: {len(metadata)} characters, at most {METADATA_MAX}")
    check_text("alt", described(metadata).get("alt", ""), ALT_MAX)


# --- reads ---------------------------------------------------------------------------------------------
def described(metadata: str) -> dict[str, str]:
    """Return the values of `Upload-Metadata`: pairs of a name and base64, separated by commas. Raises Refused
    `invalid_field`."""
    values = {}
    for pair in filter(None, (item.strip() for item in metadata.split(","))):
        name, _, value = pair.partition(" ")
        try:
            values[name] = b64decode(value.strip(), validate=True).decode()
        except ValueError:  # also what UnicodeDecodeError is
            raise Refused("invalid_field", f"Upload-Metadata: {name[:40]} is not base64 of UTF-8") from None
    return values


def find(rows: Reader, owner: int, upload: int, now: int) -> Resumable | None:
    """Return the upload; None if it has expired, or if its medium was deleted."""
    resumable = RESUMABLE.get(rows, ResumableKey(owner, upload))
    if resumable is None or resumable.expires_ms <= now:
        return None
    return None if resumable.media and media_rows.get(rows, owner, resumable.media) is None else resumable


def stored_parts(rows: Reader, owner: int, upload: int) -> Iterator[Part]:
    """Yield the parts of an unfinished upload, in order."""
    for _, row in UPLOAD_PARTS.scan(rows, owner, upload):
        yield from PartList.decode(row).parts


def joinable(rows: Reader, owner: int, uploads: tuple[int, ...]) -> list[Resumable]:
    """Return the partial uploads, which are complete. Raises Refused."""
    if not 1 <= len(set(uploads)) == len(uploads) <= JOINED_MAX:
        raise Refused("invalid_field", f"Upload-Concat: want 1 to {JOINED_MAX} different uploads")
    partials = []
    for upload in uploads:
        row = RESUMABLE.get(rows, ResumableKey(owner, upload))
        if row is None:
            raise Refused("not_found", f"there is no upload {upload}, or it has expired")
        if row.form != PARTIAL or row.offset < row.size:
            raise Refused(
                "conflict", f"upload {upload} is {row.form} and has {row.offset} of {row.size} bytes"
            )
        partials.append(row)
    if sum(row.parts for row in partials) > PARTS_MAX:
        raise Refused("too_large", f"Upload-Concat: these uploads have more than {PARTS_MAX} parts")
    return partials


def joined_before(rows: Reader, owner: int, parts: list[Resumable], uploads: tuple[int, ...]) -> Begun | None:
    """Return the upload to which exactly these were joined; None if they were not joined. Raises Refused."""
    joined = {part.media for part in parts}
    if joined == {0}:
        return None
    before = RESUMABLE.get(rows, ResumableKey(owner, max(joined)))
    if before is None or before.joined != uploads:
        raise Refused("conflict", "Upload-Concat: one of these uploads was joined to others")
    if media_rows.get(rows, owner, before.media) is None:
        raise Refused("not_found", f"upload {before.media} was deleted")
    return Begun(before.media, before.expires_ms)


def parts_max(size: int) -> int:
    """Return how many parts an upload of this size may have. Uploads that are joined have at most PARTS_MAX
    together, up to 4 GiB."""
    return max(1, 2 * (size // PART_BYTES)) if size > PART_BYTES else 1


def must_extend_last(size: int, parts: list[Part]) -> bool:
    """Return whether the next part must contain the bytes of the last one, because too many are short."""
    if not parts or parts[-1].size == PART_BYTES:
        return False
    rest = size - sum(part.size for part in parts)
    return len(parts) + -(-rest // PART_BYTES) > parts_max(size)


def next_expiry_ms(rows: Reader, partition: int) -> int | None:
    """Return the time at which the partition's oldest upload expires; None without one."""
    for key, _ in RESUMABLE_EXPIRIES.scan(rows, partition):
        return key.expires_ms
    return None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    BeginUpload: begin_upload,
    AppendPart: append_part,
    FinishUpload: finish_upload,
    JoinUploads: join_uploads,
    EndUpload: end_upload,
    ExpireResumable: expire_resumable,
}
