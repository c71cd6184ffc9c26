"""What a folder and a bucket must offer so that backups can be written and deleted there."""

from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import IO, NamedTuple, Protocol

from node.operations.backups.locations import Location
from storage.file_system_sync import FileSystemSync


class StoredBlob(NamedTuple):
    name: str
    size: int
    files: tuple[str, ...]  # that it consists of, within the folder of the blobs


class NewFile(Protocol):
    """A file that readers see whole or not at all. Only one thread at a time may use it."""

    def write(self, data: bytes, /) -> object: ...

    def finish(self) -> None:
        """End the file after its last bytes."""

    def place(self) -> None:
        """Make sure that the finished file has its name."""

    def abandon(self) -> None:
        """Give up an incomplete file. Does nothing after `place`."""


class Store(Protocol):
    """A destination that is locked until `close`. All methods block, and raise OSError or BucketError."""

    @property
    def root(self) -> Location: ...

    def close(self) -> None: ...

    def begin(self, backup: str, on_progress: Callable[[], None]) -> Location:
        """Return the folder for the files of a new backup. `on_progress` may raise."""

    def new_file(self, folder: Location, name: str) -> NewFile: ...

    def new_blob(self, name: str, group: FileSystemSync | None = None) -> NewFile:
        """A blob of a `group` is not synced by itself: sync the group between `finish` and `place`."""

    @property
    def group_folder(self) -> Path | None:
        """The folder with which to make a `group`; None if blobs cannot be synced together. Needs `begin`."""

    def has_blob(self, name: str, size: int) -> bool:
        """Return whether an earlier backup has stored the blob with this encrypted size. Needs `begin`."""

    def local_copy(self, file: Location, scratch: Path) -> IO[bytes]:
        """Open a file so that reading it needs no request. It may be copied to the folder `scratch`."""

    def commit(self, folder: Location, summary: bytes) -> Location:
        """Make all files durable, and then the folder a backup. Returns where that is."""

    def discard(self, folder: Location) -> None:
        """Try to delete the files of a backup, unless it was committed."""

    def backups(self) -> Iterable[str]:
        """Return the names of all backups that may need encrypted blobs, also of renamed and damaged ones."""

    def delete_backups(self, backups: Iterable[str]) -> None:
        """Delete backups without their blobs, and what is left of interrupted ones. A crash leaves each of
        them whole, or no longer a backup."""

    def blobs(self, name: str = "") -> Iterator[StoredBlob]:
        """Yield all blobs, or those with this name, also unfinished ones, in any order."""

    def delete_blob(self, blob: StoredBlob) -> None: ...
