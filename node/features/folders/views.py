"""Imported folders and files as the API shows them."""

from itertools import islice
from typing import Literal

import msgspec

from node.features.albums.upload_rows import FOLDER_FILES, FolderFileKey
from node.features.folders import reads
from node.features.folders.reads import Folder, Verdict
from storage.rows import Reader


class FolderPart(msgspec.Struct, frozen=True):
    album_id: str
    room: int  # for further photos
    is_wider: bool  # people outside of the audience may see it


class FolderState(msgspec.Struct, frozen=True):
    parts: tuple[FolderPart | None, ...]  # its albums so far; null: one that is gone
    is_gone: bool  # one of them was trashed, deleted or handed over, or that in which the first would be made


class FolderPreview(msgspec.Struct, frozen=True):
    folders: tuple[FolderState, ...]
    uploaded: tuple[str, ...]  # those of the blobs that take no further space
    album_photos_max: int
    photo_bytes_max: int
    video_bytes_max: int  # 0: this site's albums take no videos


class FolderAlbumId(msgspec.Struct, frozen=True):
    album_id: str


class ImportedFolderFile(msgspec.Struct, frozen=True):
    blob: str  # the first half of its name
    stamp: str
    status: Verdict


class ImportedFolderFiles(msgspec.Struct, frozen=True):
    files: tuple[ImportedFolderFile, ...]
    next_cursor: str | None


class FolderFileResult(msgspec.Struct, frozen=True):
    """While a file is `processing`, repeat the request, with `blob` in place of `photo` if you like."""

    status: Verdict | Literal["added", "processing"]
    blob: str  # the name of the original
    media_id: str | None  # unless it was imported before


def view_folder(rows: Reader, folder: Folder, user: int, audience: str) -> FolderState:
    parts = tuple(
        FolderPart(str(id), reads.room_in(rows, id, album), reads.reaches_beyond(rows, id, album, audience))
        if album
        else None
        for id, album in reads.parts_of(rows, folder, user)
    )
    return FolderState(parts, None in parts or reads.is_given_up(rows, folder, user))


def view_files(
    rows: Reader, album_id: int, user: int, after: bytes | None, limit: int
) -> tuple[tuple[ImportedFolderFile, ...], bytes | None]:
    """Return a page of an album's imported files, and the position of the next one."""
    beyond = None if after is None else FolderFileKey(album_id, after)
    page = list(islice(FOLDER_FILES.scan(rows, album_id, beyond=beyond), limit + 1))
    files = tuple(
        ImportedFolderFile(key.blob.hex(), stamp, verdict)
        for key, stamp in page[:limit]
        if (verdict := reads.earlier_verdict(rows, album_id, user, [key.blob]))
    )
    return files, page[limit - 1][0].blob if len(page) > limit else None
