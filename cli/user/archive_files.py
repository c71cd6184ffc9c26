"""The files in archives that `heliograph import` reads: ZIP, tar, folders and single documents.

Nothing is unpacked. Names are only compared with the paths that documents mention, so it does not matter
where a name would lead. Small pieces are read at a time, whatever sizes the archive claims.
"""

import os
import struct
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from tempfile import SpooledTemporaryFile
from typing import BinaryIO, Final, NamedTuple, cast

from isal import isal_zlib

from cli.client.output import Failure
from storage import presence
from storage.system_entries import is_system_entry

MEMBERS_MAX: Final = 1_000_000  # files in an archive
RATIO_MAX: Final = 1000  # no document is compressed better
IN_MEMORY_BYTES: Final = 8 << 20  # of a file in a tar archive; a larger one is copied to a temporary file
BLOCK_BYTES: Final = 1 << 20
LOCAL_HEADER: Final = struct.Struct("<26s2H")  # before each file, its name and its extra field

# Errors for files that are neither ZIP nor tar, by their first bytes.
UNREADABLE: Final = {
    b"PK\x03\x04": "is only the beginning of a ZIP file; download it again, or join its parts",
    b"Rar!": "is a RAR file; unpack it, and import the folder",
    b"7z\xbc\xaf": "is a 7z file; unpack it, and import the folder",
}
# What reading a damaged file raises.
DAMAGED: Final = (zipfile.BadZipFile, zlib.error, tarfile.TarError, EOFError, OSError, NotImplementedError)


class Member(NamedTuple):
    name: str  # with the folders in which it is
    size: int
    open: Callable[[], BinaryIO]  # before the next member is read
    is_copied: bool = False  # into memory, once it is open


class Archive:
    """One of the files or folders that a person imports."""

    def __init__(self, path: Path) -> None:
        self.path = path
        try:
            if presence.is_dir(path):
                self._members = self._of_folder
            elif zipfile.is_zipfile(path):
                self._members = self._of_zip
            elif tarfile.is_tarfile(path):
                self._members = self._of_tar
            elif wrong := next((why for start, why in UNREADABLE.items() if _starts_with(path, start)), ""):
                raise Failure(f"{path} {wrong}")
            else:
                self._members = self._itself
        except OSError as error:
            raise Failure(f"{path}: {error.strerror}") from None

    def members(self) -> Iterator[Member]:
        """Yield the files in their order. Raises Failure if the archive is damaged."""
        try:
            for number, member in enumerate(self._members()):
                if number >= MEMBERS_MAX:
                    raise Failure(f"{self.path}: more than {MEMBERS_MAX} files")
                yield member
        except DAMAGED as error:
            raise Failure(f"{self.path} is damaged: {error}") from None

    def _itself(self) -> Iterator[Member]:
        yield Member(self.path.name, self.path.stat().st_size, partial(_opened, self.path))

    def _of_folder(self) -> Iterator[Member]:
        for folder, below, names in os.walk(self.path, onerror=_refuse_unreadable):
            below.sort()
            for name in sorted(names):
                file = Path(folder, name)
                if presence.is_file(file) and not presence.is_symlink(file):
                    within = file.relative_to(self.path).as_posix()
                    yield Member(within, file.stat().st_size, partial(_opened, file))

    def _of_zip(self) -> Iterator[Member]:
        with zipfile.ZipFile(self.path) as archive:
            for entry in archive.infolist():
                if entry.is_dir() or entry.file_size > RATIO_MAX * max(entry.compress_size, BLOCK_BYTES):
                    continue
                if entry.flag_bits & 1:
                    raise Failure(f"{self.path} has a password; unpack it, and import the folder")
                # Some programs for Windows write its separators.
                name = entry.filename.replace("\\", "/")
                is_stored = entry.compress_type == zipfile.ZIP_STORED
                opened = partial(_Stored, self.path, entry) if is_stored else partial(_open, archive, entry)
                yield Member(name, entry.file_size, cast(Callable[[], BinaryIO], opened))

    def _of_tar(self) -> Iterator[Member]:
        with tarfile.open(self.path, "r|*") as archive:
            for entry in archive:
                if entry.isfile():
                    yield Member(entry.name, entry.size, partial(_copy, archive, entry), is_copied=True)
                archive.members = []  # type: ignore[attr-defined]  # otherwise it remembers all of them


def _refuse_unreadable(error: OSError) -> None:
    """Without this, the posts in a folder that cannot be listed would be left out in silence."""
    if not is_system_entry(Path(error.filename).name):
        raise Failure(f"{error.filename} cannot be read: {error.strerror}")


class _Stored:
    """A file that a ZIP archive has as it is. Python's own reader takes 1.7 times as long, and lets only one
    thread read."""

    def __init__(self, path: Path, entry: zipfile.ZipInfo) -> None:
        self._entry = entry
        self._file = path.open("rb", buffering=0)
        try:
            self._file.seek(entry.header_offset)
            head = self._file.read(LOCAL_HEADER.size)
            if len(head) < LOCAL_HEADER.size or not head.startswith(b"PK\x03\x04"):
                raise zipfile.BadZipFile(f"{entry.filename}: its header is damaged")
            _, name_bytes, extra_bytes = LOCAL_HEADER.unpack(head)
        except BaseException:
            self._file.close()
            raise
        self._start = entry.header_offset + LOCAL_HEADER.size + name_bytes + extra_bytes
        self.seek(0)

    def seek(self, offset: int) -> int:
        self._file.seek(self._start + offset)
        self._at = offset
        self._crc: int | None = None if offset else 0  # only known if all bytes are read
        return offset

    def read(self, size: int = -1) -> bytes:
        """Raises BadZipFile if the file is damaged."""
        left = self._entry.file_size - self._at
        data = self._file.read(left if size < 0 else min(size, left))
        if not data and left and size:
            raise EOFError(f"{self._entry.filename}: the archive ends before it")
        self._at += len(data)
        if self._crc is not None:
            self._crc = isal_zlib.crc32(data, self._crc)
            if self._at == self._entry.file_size and self._crc != self._entry.CRC:
                raise zipfile.BadZipFile(f"{self._entry.filename}: its checksum is wrong")
        return data

    def close(self) -> None:
        self._file.close()

    def __enter__(self) -> _Stored:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _starts_with(path: Path, start: bytes) -> bool:
    with path.open("rb") as file:
        return file.read(len(start)) == start


def _opened(path: Path) -> BinaryIO:
    return path.open("rb")


def _open(archive: zipfile.ZipFile, entry: zipfile.ZipInfo) -> BinaryIO:
    return cast(BinaryIO, archive.open(entry))


def _copy(archive: tarfile.TarFile, entry: tarfile.TarInfo) -> BinaryIO:
    """Return the file, which can be read again when the archive is already further."""
    source = archive.extractfile(entry)
    assert source is not None  # it is a file
    copy = SpooledTemporaryFile(IN_MEMORY_BYTES)  # noqa: SIM115  (the caller closes it)
    while block := source.read(BLOCK_BYTES):
        copy.write(block)
    copy.seek(0)
    return cast(BinaryIO, copy)
