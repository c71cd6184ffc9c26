"""Archives of accounts: one row for each, from the request until it expires.

The leader of the owner's partition makes an archive in the background (`builder.py`). Meanwhile
it stores the checksums of the originals that it has read, so another leader continues where the last one
stopped. The result is a *plan*, a blob with everything that belongs to the ZIP file except the originals. So
an archive takes hardly any space, and every node can send it.

    RequestArchive ──▶ waiting ──RecordChecksums …──FinishArchive──▶ ready ──▶ (deleted when it expires)
                         └──FailArchive──▶ failed
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final, Literal, NamedTuple

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import changes
from node.social.blob_references import send_drop, send_keep
from node.social.keys import USER_ROWS, UserKey
from node.social.records import USERS
from node.social.visibility import require_active_user
from storage.keys import U16, U32, U64, Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

ARCHIVES_MAX: Final = 3  # of an account and kind; a new one replaces the oldest
FAILED_MS: Final = 7 * 24 * 3600 * 1000  # how long a failed one is listed
PIECES_MAX: Final = 1000  # rows with checksums, which the end of an archive deletes at once
REASON_MAX: Final = 500  # characters of a failure's reason

WAITING: Final = "waiting"
READY: Final = "ready"
FAILED: Final = "failed"

# An owner's archive, and one that an admin made to answer a person's request for their data.
Kind = Literal["own", "request"]


class ArchiveKey(Key, kind=0x54, family=USER_ROWS):
    """An account's archives, newest first."""

    owner: Id
    archive: Descending


class ChecksumsKey(Key, kind=0x55, family=USER_ROWS):
    """Checksums of originals, while an archive is made."""

    owner: Id
    archive: U64
    piece: U32


class ArchiveNewsKey(Key, kind=0x57, family=USER_ROWS):
    """Archives that were finished, newest first: these are notifications."""

    owner: Id
    news: Descending


class ArchiveDueKey(Key, kind=0x78):
    """Archives by the time at which something has to be done: making them, or deleting them."""

    partition: U16
    at_ms: U64
    archive: U64


class Archive(msgspec.Struct, array_like=True, frozen=True):
    state: str  # WAITING | READY | FAILED
    kind: str  # `Kind`
    language: str  # of its pages
    created_ms: int
    due_ms: int  # as in `ArchiveDueKey`
    done: int  # originals whose checksums are known
    plan: bytes = b""  # the hash of the blob
    head_bytes: int = 0  # of the plan: the part that belongs to the ZIP file
    size: int = 0  # bytes of the ZIP file
    posts: int = 0
    files: int = 0  # originals
    news: int = 0  # as in `ArchiveNewsKey`
    failure: str = ""


class ArchiveOwner(msgspec.Struct, array_like=True, frozen=True):
    owner: int


class ArchiveNews(msgspec.Struct, array_like=True, frozen=True):
    archive: int


ARCHIVES: Final = Table(ArchiveKey, Codec(Archive))
CHECKSUMS: Final = Table(ChecksumsKey, Codec(bytes))  # as the builder encodes them
ARCHIVE_NEWS: Final = Table(ArchiveNewsKey, Codec(ArchiveNews))
ARCHIVES_DUE: Final = Table(ArchiveDueKey, Codec(ArchiveOwner))


class RequestArchive(msgspec.Struct, array_like=True, frozen=True, tag=390):
    """Returns the archive's id; that of the one which is being made, if there is one. Refused
    `unauthenticated`, `not_found`."""

    owner: int
    kind: str  # `Kind`
    language: str


class RecordChecksums(msgspec.Struct, array_like=True, frozen=True, tag=391):
    """Refused `not_found` if the archive is not being made any more, as are the two commands below."""

    owner: int
    archive: int
    piece: int  # below PIECES_MAX
    checksums: bytes
    done: int


class FinishArchive(msgspec.Struct, array_like=True, frozen=True, tag=392):
    owner: int
    archive: int
    plan: bytes  # stored, and `Reference`d under `provisional`
    provisional: int
    head_bytes: int
    size: int
    posts: int
    files: int
    lives_ms: int


class FailArchive(msgspec.Struct, array_like=True, frozen=True, tag=393):
    owner: int
    archive: int
    reason: str


class DeleteArchive(msgspec.Struct, array_like=True, frozen=True, tag=394):
    """Returns None, also if there is no such archive."""

    owner: int
    archive: int


def request_archive(apply: Apply, command: RequestArchive) -> int:
    owner = command.owner
    if command.kind == "own":
        require_active_user(apply, owner)
    account = USERS.get(apply, UserKey(owner))
    if account is None or account.state == "deleted":
        raise Refused("not_found", f"there is no user {owner}")
    same = [(key.archive, row) for key, row in ARCHIVES.scan(apply, owner) if row.kind == command.kind]
    for archive, earlier in same:
        if earlier.state == WAITING:
            return archive
    for archive, earlier in same[ARCHIVES_MAX - 1 :]:
        _delete(apply, owner, archive, earlier)
    archive = apply.mint()
    new = Archive(WAITING, command.kind, command.language[:20], apply.now, apply.now, 0)
    ARCHIVES.put(apply, ArchiveKey(owner, archive), new)
    _put_due(apply, owner, archive, new.due_ms)
    return archive


def record_checksums(apply: Apply, command: RecordChecksums) -> None:
    archive = _waiting(apply, command.owner, command.archive)
    if not 0 <= command.piece < PIECES_MAX:
        raise Refused("invalid_field", f"piece: {command.piece}, want one below {PIECES_MAX}")
    key = ChecksumsKey(command.owner, command.archive, command.piece)
    CHECKSUMS.put(apply, key, command.checksums)
    after = msgspec.structs.replace(archive, done=command.done)
    ARCHIVES.put(apply, ArchiveKey(command.owner, command.archive), after)


def finish_archive(apply: Apply, command: FinishArchive) -> None:
    owner, archive = command.owner, _waiting(apply, command.owner, command.archive)
    news = apply.mint() if archive.kind == "own" else 0
    if news:
        ARCHIVE_NEWS.put(apply, ArchiveNewsKey(owner, news), ArchiveNews(command.archive))
        changes.announce(apply, changes.Notified(owner, news))
    ready = msgspec.structs.replace(
        archive,
        state=READY,
        due_ms=apply.now + command.lives_ms,
        done=command.files,
        plan=command.plan,
        head_bytes=command.head_bytes,
        size=command.size,
        posts=command.posts,
        files=command.files,
        news=news,
    )
    _end_waiting(apply, owner, command.archive, archive, ready)
    send_keep(apply, command.plan, command.archive, owner, False, command.provisional)


def fail_archive(apply: Apply, command: FailArchive) -> None:
    archive = _waiting(apply, command.owner, command.archive)
    failed = msgspec.structs.replace(
        archive, state=FAILED, due_ms=apply.now + FAILED_MS, failure=command.reason[:REASON_MAX]
    )
    _end_waiting(apply, command.owner, command.archive, archive, failed)


def delete_archive(apply: Apply, command: DeleteArchive) -> None:
    archive = ARCHIVES.get(apply, ArchiveKey(command.owner, command.archive))
    if archive is not None:
        _delete(apply, command.owner, command.archive, archive)


def delete_archives_piece(apply: Apply, owner: int) -> bool:
    """Delete an archive of a deleted account; True when none is left."""
    for key, archive in list(islice(ARCHIVES.scan(apply, owner), 1)):
        _delete(apply, owner, key.archive, archive)
        return False
    return True


def _waiting(apply: Apply, owner: int, archive: int) -> Archive:
    row = ARCHIVES.get(apply, ArchiveKey(owner, archive))
    if row is None or row.state != WAITING:
        raise Refused("not_found", f"archive {archive} is not being made")
    return row


def _end_waiting(apply: Apply, owner: int, archive: int, before: Archive, after: Archive) -> None:
    _delete_checksums(apply, owner, archive)
    ARCHIVES_DUE.delete(apply, ArchiveDueKey(apply.partition, before.due_ms, archive))
    ARCHIVES.put(apply, ArchiveKey(owner, archive), after)
    _put_due(apply, owner, archive, after.due_ms)


def _put_due(apply: Apply, owner: int, archive: int, at_ms: int) -> None:
    ARCHIVES_DUE.put(apply, ArchiveDueKey(apply.partition, at_ms, archive), ArchiveOwner(owner))


def _delete(apply: Apply, owner: int, archive: int, row: Archive) -> None:
    _delete_checksums(apply, owner, archive)
    ARCHIVES_DUE.delete(apply, ArchiveDueKey(apply.partition, row.due_ms, archive))
    ARCHIVES.delete(apply, ArchiveKey(owner, archive))
    if row.news:
        ARCHIVE_NEWS.delete(apply, ArchiveNewsKey(owner, row.news))
    if row.plan:
        send_drop(apply, row.plan, archive)


def _delete_checksums(apply: Apply, owner: int, archive: int) -> None:
    for key in [key for key, _ in CHECKSUMS.scan(apply, owner, archive)]:
        CHECKSUMS.delete(apply, key)


# --- reads ---------------------------------------------------------------------------------------------
class Due(NamedTuple):
    owner: int
    id: int
    archive: Archive


def due_archives(rows: Reader, partition: int, now: int) -> Iterator[Due]:
    """Archives to make or to delete."""
    for key, of in ARCHIVES_DUE.scan(rows, partition):
        if key.at_ms > now:
            return
        archive = ARCHIVES.get(rows, ArchiveKey(of.owner, key.archive))
        if archive is not None:
            yield Due(of.owner, key.archive, archive)


def archives_of(rows: Reader, owner: int, kind: Kind) -> list[tuple[int, Archive]]:
    """Return the account's archives of this kind with their ids, newest first."""
    return [(key.archive, row) for key, row in ARCHIVES.scan(rows, owner) if row.kind == kind]


def find_archive(rows: Reader, owner: int, archive: int, kind: Kind) -> Archive:
    """Raises Refused `not_found`."""
    row = ARCHIVES.get(rows, ArchiveKey(owner, archive))
    if row is None or row.kind != kind:
        raise Refused("not_found", "this archive does not exist, or has expired")
    return row


def checksums_of(rows: Reader, owner: int, archive: int) -> list[bytes]:
    """Return all pieces that were recorded, in order."""
    return [row for _, row in CHECKSUMS.scan(rows, owner, archive)]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    RequestArchive: request_archive,
    RecordChecksums: record_checksums,
    FinishArchive: finish_archive,
    FailArchive: fail_archive,
    DeleteArchive: delete_archive,
}
