"""Stores backups in a bucket. Objects cannot be renamed, so a backup exists while its manifest does: that is
written last and deleted first. Files count as left over only if the sealed manifest is missing too, because
the bucket may have lost the other one."""

import re
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from io import BytesIO
from pathlib import Path
from tempfile import SpooledTemporaryFile
from typing import IO, Final

from node.buckets.errors import BucketError
from node.operations.backups.backup_format import (
    BACKUP_FILE,
    BACKUP_NAME,
    BLOB_NAME,
    BLOBS,
    CHUNK_BYTES,
    MANIFEST,
    NAME_LIST,
    SEALED_MANIFEST,
    blob_path,
)
from node.operations.backups.blob_names import BlobNames
from node.operations.backups.bucket_lock import BucketLock, LockWatch
from node.operations.backups.locations import PIECE_BYTES, BucketPath, Location, open_file
from node.operations.backups.parallel import in_threads
from node.operations.backups.store import StoredBlob
from node.runtime.logs import get_logger
from storage import presence

log = get_logger("backups")

UPLOADS_MAX: Final = 3  # pieces of a backup's own file on their way; blobs are parallel to each other
_MANIFESTS: Final = (MANIFEST, SEALED_MANIFEST)
_PIECE: Final = r"(\.[0-9]+)?"


class BucketStore:
    """A `Store`. Raises DestinationBusy, BucketError."""

    def __init__(self, root: BucketPath, *, locks: bool = True) -> None:
        self._lock = BucketLock(root) if locks else LockWatch(root)
        self.root = replace(root, before_change=self._lock.check)
        self._blobs = self.root / BLOBS
        self._may_be_committed = False
        self._present = BlobNames()
        self._whole = BlobNames()  # with their sizes

    def close(self) -> None:
        self._lock.release()

    def begin(self, backup: str, on_progress: Callable[[], None]) -> BucketPath:
        for blob in self.blobs():
            on_progress()
            if blob.files[0].endswith(blob.name):
                self._present.add(blob.name)
                if len(blob.files) == blob.size // PIECE_BYTES + 1:
                    self._whole.add(blob.name, blob.size)
        return self.root / backup

    def new_file(self, folder: Location, name: str) -> _NewFile:
        return _NewFile(self.root / folder.name / name, UPLOADS_MAX)

    @property
    def group_folder(self) -> None:
        return None

    def new_blob(self, name: str, group: object = None) -> _NewFile:
        return _NewFile(blob_path(self._blobs, name), 1)

    def has_blob(self, name: str, size: int) -> bool:
        is_whole = self._whole.has(name, size)
        if not is_whole and size >= PIECE_BYTES and self._present.has(name):
            # With new later pieces, an old first one would look like a whole file after a crash.
            blob_path(self._blobs, name).unlink()
        return is_whole

    def local_copy(self, file: Location, scratch: Path) -> IO[bytes]:
        copy = SpooledTemporaryFile(PIECE_BYTES, dir=str(scratch))  # noqa: SIM115
        with closing(open_file(file)) as source:
            while chunk := source.read(CHUNK_BYTES):
                copy.write(chunk)
        copy.seek(0)
        return copy

    def commit(self, folder: Location, summary: bytes) -> BucketPath:
        self._lock.confirm()
        self._may_be_committed = True  # even a request that fails may still be carried out
        (self.root / folder.name / MANIFEST).write_bytes(summary)
        return self.root / folder.name

    def discard(self, folder: Location) -> None:
        try:
            if not self._may_be_committed:
                self._delete_if_left_over(self.root / folder.name, (MANIFEST,))
        except BucketError as error:  # the next backup or pruning does it
            log.info("unfinished_backup_not_deleted", reason=str(error))

    def backups(self) -> Iterator[str]:
        for folder in self.root.iterdir():
            signs = _MANIFESTS if re.fullmatch(BACKUP_NAME, folder.name) else (SEALED_MANIFEST, NAME_LIST)
            if any(presence.is_file(folder / name) for name in signs):
                yield folder.name

    def delete_backups(self, backups: Iterable[str]) -> None:
        self._lock.confirm()
        for backup in backups:
            for name in _MANIFESTS:
                (self.root / backup / name).unlink()
        for folder in self.root.iterdir():
            if re.fullmatch(BACKUP_NAME, folder.name):
                self._delete_if_left_over(folder, _MANIFESTS)

    def _delete_if_left_over(self, folder: BucketPath, signs: Iterable[str]) -> None:
        names = [listed.name for listed in folder.objects()]
        if not any(sign in names for sign in signs):
            files = (folder / name for name in names if re.fullmatch(BACKUP_FILE + _PIECE, name))
            list(in_threads(BucketPath.unlink, files))

    def blobs(self, name: str = "") -> Iterator[StoredBlob]:
        within = f"{name[:2]}/{name[2:4]}/" if name else ""
        pieces: dict[str, dict[str, int]] = defaultdict(dict)  # few: only the largest blobs have them
        for listed in (self._blobs / within).objects():
            path = within + listed.name
            match = re.fullmatch(rf"(..)/(..)/(?=\1\2)({BLOB_NAME}){_PIECE}", path)
            if match is None or name not in ("", match[3]):
                continue
            if match[4] or listed.size >= PIECE_BYTES:
                pieces[match[3]][path] = listed.size
            else:
                yield StoredBlob(match[3], listed.size, (path,))
        for stored, sizes in pieces.items():
            yield StoredBlob(stored, sum(sizes.values()), tuple(sorted(sizes)))

    def delete_blob(self, blob: StoredBlob) -> None:
        for file in blob.files:
            (self._blobs / file).unlink()


class _NewFile:
    """Uploads each full piece, apart from the first, while the next one is written."""

    def __init__(self, file: BucketPath, uploads_max: int) -> None:
        self._file = file
        self._uploads_max = uploads_max
        self._threads = ThreadPoolExecutor(uploads_max)
        self._uploads: deque[Future[None]] = deque()
        self._first = b""
        self._piece = BytesIO()
        self._number = 0

    def write(self, data: bytes, /) -> None:
        while data:
            room = PIECE_BYTES - self._piece.tell()
            self._piece.write(data[:room])
            data = data[room:]
            if self._piece.tell() == PIECE_BYTES:
                self._end_piece()

    def _end_piece(self) -> None:
        piece, self._piece = self._piece.getvalue(), BytesIO()
        if self._number:
            if len(self._uploads) == self._uploads_max:
                self._uploads.popleft().result()
            self._uploads.append(self._threads.submit(self._file.piece(self._number).write_bytes, piece))
        else:
            self._first = piece
        self._number += 1

    def finish(self) -> None:
        self._end_piece()
        while self._uploads:
            self._uploads.popleft().result()
        self._file.write_bytes(self._first)
        self.abandon()

    def place(self) -> None:
        """Do nothing: the file has had its name since `finish`."""

    def abandon(self) -> None:
        """Free the memory. Pruning deletes pieces that were uploaded."""
        self._threads.shutdown()
        self._first = b""
        self._piece.close()
