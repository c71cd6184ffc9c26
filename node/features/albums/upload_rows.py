"""The folders and files that were imported (`folders/`). The rows outlast the photos, so that a repetition
brings back nothing that was removed. They have no names, and end with the album or account of their key."""

from typing import Final

from node.social.album_uses import ALBUM_ROWS
from storage.keys import Bytes16, Id, Key
from storage.records import Codec
from storage.rows import Table


class FolderKey(Key, kind=0x91):
    root: Id  # the album into which the tree was imported, or else the user
    mark: Bytes16  # a hash of the folder's path


class FolderFileKey(Key, kind=0x31, family=ALBUM_ROWS):
    album: Id
    blob: Bytes16  # the beginning of the original's name


FOLDERS: Final = Table(FolderKey, Codec(int))  # the folder's album
FOLDER_FILES: Final = Table(FolderFileKey, Codec(str))  # the client's stamp of the file
