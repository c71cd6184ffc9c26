"""Verifies a backup by its hashes: completely, or what an earlier check has not covered. Blocks."""

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Final

import msgspec

from node.operations.backups.backup_format import (
    BLOB_LIST,
    BLOB_NAME,
    BLOBS,
    MANIFEST,
    NAME_LIST,
    PLAIN_FORMAT,
    Backup,
    BackupError,
    EncryptedBackup,
    FileEntry,
    blob_entries,
    find_damage_without_key,
    hash_chunks,
    listed_names,
    open_backup,
    read_summary,
)
from node.operations.backups.blob_names import BlobNames
from node.operations.backups.encrypted_files import FileRejected
from node.operations.backups.locations import Location, written_after
from node.operations.backups.parallel import in_threads
from storage.space import is_no_space

DAMAGE_LISTED_MAX: Final = 1000  # problems in a report; more are only counted
READ_ATTEMPTS: Final = 2  # before a file counts as damaged: a bucket may return wrong bytes only once

OnProgress = Callable[[str, int, int], None]  # what, done, total


class Rotation(msgspec.Struct, frozen=True):
    """Limits a check to the blobs that are new since an earlier one, and to one part of the others."""

    verified: str  # the name of the backup in the same destination that was checked last
    parts: int
    turn: int


class Verified(msgspec.Struct, frozen=True):
    """The result of verifying a backup. The backup is intact if `damage_count` is 0."""

    path: str
    files: int
    blobs: int
    bytes: int
    damage: tuple[str, ...]
    damage_count: int
    missing_count: int  # blobs that were already missing when the backup was made
    authenticated: bool  # False: only accidental damage was looked for, not manipulation


class Problems:
    def __init__(self) -> None:
        self.count = 0
        self.listed: list[str] = []

    def add(self, problem: str) -> None:
        self.count += 1
        if len(self.listed) < DAMAGE_LISTED_MAX:
            self.listed.append(problem)


def verify(
    backup: Location, on_progress: OnProgress, passphrase: str | None = None, rotation: Rotation | None = None
) -> Verified:
    """Read all files of a backup and compare their hashes.

    Without the passphrase, this finds missing and damaged files of an encrypted backup. With the passphrase,
    it also finds manipulated and exchanged files. Raises one of FAILURES.
    """
    if passphrase is None and read_summary(backup).format != PLAIN_FORMAT:
        return _verify_without_key(backup, on_progress)
    opened = open_backup(backup, passphrase, strict=True)
    manifest = opened.manifest
    problems, size, blobs = Problems(), 0, 0
    missing = set(manifest.missing)

    def verify_file(file: FileEntry) -> tuple[FileEntry, str]:
        return file, _lasting_damage(lambda: opened.file(file.path), bytes.fromhex(file.blake3))

    def verify_blob(entry: tuple[bytes, int]) -> tuple[bytes, int, str]:
        return *entry, _lasting_damage(lambda: opened.blob(entry[0]), entry[0])

    for number, (file, problem) in enumerate(in_threads(verify_file, manifest.files)):
        on_progress("files", number, len(manifest.files))
        if problem:
            problems.add(f"{file.path}: {problem}")
        size += file.size
    if isinstance(opened, EncryptedBackup) and not problems.count and (problem := opened.name_list_damage()):
        problems.add(f"{NAME_LIST}: {problem}")
    entries: Iterable[tuple[bytes, int]]
    entries = (entry for entry in _blob_entries(opened, problems) if entry[0].hex() not in missing)
    if rotation is not None and isinstance(opened, EncryptedBackup):
        entries = _due(opened, entries, rotation)
    for digest, expected, problem in in_threads(verify_blob, entries):
        if blobs % 16 == 0:
            on_progress("blobs", blobs, manifest.blobs)
        if problem:
            problems.add(f"blob {digest.hex()}: {problem}")
        blobs += 1
        size += expected
    return Verified(
        str(backup),
        len(manifest.files),
        blobs,
        size,
        tuple(problems.listed),
        problems.count,
        manifest.missing_count,
        authenticated=passphrase is not None and manifest.format != PLAIN_FORMAT,
    )


def _due(
    backup: EncryptedBackup, entries: Iterable[tuple[bytes, int]], rotation: Rotation
) -> Iterator[tuple[bytes, int]]:
    """A blob that the destination had lost was written again, and counts as new."""
    root = backup.folder.parent
    earlier = root / rotation.verified
    try:
        verified = BlobNames(listed_names(earlier))
        files = (path.rpartition("/")[2][:64] for path in written_after(root / BLOBS, earlier / MANIFEST))
        rewritten = BlobNames(name for name in files if re.fullmatch(BLOB_NAME, name))
    except (BackupError, OSError):  # that backup was deleted or is damaged, so all blobs count as new
        verified = rewritten = BlobNames()
    for entry in entries:
        name = backup.name_of(entry[0])
        is_its_turn = (int(name[-8:], 16) - rotation.turn) % rotation.parts == 0
        if is_its_turn or not verified.has(name) or rewritten.has(name):
            yield entry


def _verify_without_key(backup: Location, on_progress: OnProgress) -> Verified:
    summary = read_summary(backup)
    problems, files, blobs = Problems(), 0, 0
    for name, problem in find_damage_without_key(backup):
        if problem:
            problems.add(f"{name}: {problem}")
        if name.startswith("blob "):
            blobs += 1
            on_progress("blobs", blobs, summary.blobs)
        else:
            files += 1
    return Verified(
        str(backup),
        files,
        blobs,
        summary.blob_bytes,
        tuple(problems.listed),
        problems.count,
        summary.missing_count,
        authenticated=False,
    )


def _blob_entries(backup: Backup, problems: Problems) -> Iterator[tuple[bytes, int]]:
    """Yield the blobs in the backup's list. If the list is damaged, ends early and adds a problem."""
    try:
        yield from blob_entries(backup)
    except (BackupError, FileRejected, OSError) as error:
        problems.add(f"{BLOB_LIST}: {error}")


def _lasting_damage(read: Callable[[], Iterable[bytes]], digest: bytes) -> str:
    for _ in range(READ_ATTEMPTS):
        if not (problem := compare(read(), digest)):
            break
    return problem


def compare(chunks: Iterable[bytes], digest: bytes) -> str:
    """Describe what is wrong with a file; empty if its bytes have this hash."""
    try:
        actual, size = hash_chunks(chunks)
    except FileNotFoundError:
        return "it is missing"
    except FileRejected as rejected:
        return str(rejected)
    except OSError as error:
        if is_no_space(error):
            raise  # the chunks are also written
        return f"it cannot be read: {error.strerror}"
    return "" if actual == digest else f"its {size} bytes have the hash {actual.hex()}, not {digest.hex()}"
