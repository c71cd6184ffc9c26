"""Finds the albums of folders, and what has become of imported files."""

import unicodedata
from collections.abc import Iterable, Iterator
from itertools import count
from typing import Final, Literal, NamedTuple

import msgspec
from blake3 import blake3

from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    Album,
    AlbumPhotoKey,
    TrashedPhotoKey,
    album_links,
)
from node.features.albums.commands import PHOTOS_MAX
from node.features.albums.upload_rows import FOLDER_FILES, FOLDERS, FolderFileKey, FolderKey
from node.social.album_uses import AlbumKey
from node.social.audiences import EVERYONE, is_wider
from node.social.post_states import is_gone, is_trashed
from node.social.upload_marks import EarlierUpload, find_upload
from storage.keys import after
from storage.rows import Reader

MARK_BYTES: Final = 16

Verdict = Literal["present", "in_trash", "removed"]


class Folder(NamedTuple):
    root: int  # as in `FolderKey`
    path: tuple[str, ...]  # begins with the tree's own name
    part: int = 1  # A folder with too many files for one album has several.

    @property
    def key(self) -> FolderKey:
        digest = blake3(msgspec.msgpack.encode((self.path, self.part))).digest(MARK_BYTES)
        return FolderKey(self.root, digest)

    @property
    def above(self) -> Folder | None:
        """The folder whose album has this one. Further parts are inside the first."""
        path = self.path if self.part > 1 else self.path[:-1]
        return Folder(self.root, path) if path else None


class FolderAlbum(NamedTuple):
    id: int
    album: Album | None  # None: it was trashed, deleted or handed over


def folder_at(root: int, path: Iterable[str], part: int = 1) -> Folder:
    """A Mac writes accents in another way than other systems, and a disk may move between them."""
    return Folder(root, tuple(unicodedata.normalize("NFC", name) for name in path), part)


def album_of(rows: Reader, folder: Folder, user: int) -> FolderAlbum | None:
    """Return None for a folder that was never imported."""
    if (album_id := FOLDERS.get(rows, folder.key)) is None:
        return None
    album = ALBUMS.get(rows, AlbumKey(album_id))
    return FolderAlbum(album_id, album if album and album.owner == user else None)


def parts_of(rows: Reader, folder: Folder, user: int) -> Iterator[FolderAlbum]:
    for part in count(1):
        if (found := album_of(rows, folder._replace(part=part), user)) is None:
            return
        yield found


def is_given_up(rows: Reader, folder: Folder, user: int) -> bool:
    """Return whether the album of the folder is gone, or that in which it would be made."""
    was_given_up = False
    for depth in range(1, len(folder.path) + 1):
        if (found := album_of(rows, Folder(folder.root, folder.path[:depth]), user)) is None:
            break  # A folder gets its row before those in it.
        was_given_up = found.album is None
    return was_given_up


def room_in(rows: Reader, album_id: int, album: Album) -> int:
    prefix = TrashedPhotoKey.prefix(album_id)
    return PHOTOS_MAX - album.photos - sum(1 for _ in rows.scan(prefix, after(prefix)))


def reaches_beyond(rows: Reader, album_id: int, album: Album, audience: str) -> bool:
    """Return whether somebody may see the album who is not in the audience."""
    has_others = bool(album.contributors or album_links(rows, album_id, album))
    return is_wider(album.audience, audience) or (has_others and audience != EVERYONE)


def upload_of(rows: Reader, user: int, blobs: Iterable[bytes]) -> EarlierUpload | None:
    """Return the user's upload of a file with one of these names, also from the trash."""
    upload = find_upload(rows, user, blobs)
    return upload if upload and upload.media else None


def earlier_verdict(rows: Reader, album_id: int, user: int, blobs: list[bytes]) -> Verdict | None:
    """Return why a file is not added to the album, or None if it is new there."""
    upload = upload_of(rows, user, blobs)
    if upload and is_gone(upload.post):
        return "in_trash" if is_trashed(upload.post) else "removed"
    if not any(FOLDER_FILES.has(rows, FolderFileKey(album_id, blob[:MARK_BYTES])) for blob in blobs):
        return None
    is_present = upload and ALBUM_PHOTOS.has(rows, AlbumPhotoKey(album_id, upload.media))
    return "present" if is_present else "removed"
