"""Where backups are: in a folder or in a bucket. Both are read through the methods of `Path`.

In a bucket, all names begin with `backups/`. A file is cut into objects of PIECE_BYTES: `NAME`, `NAME.1`,
`NAME.2`, and so on, up to the first shorter one. `NAME` is written last, so a file is whole or absent.
A missing object raises FileNotFoundError; failures of the whole bucket raise BucketError.
"""

import errno
import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from io import BytesIO, FileIO
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, Final

from node.buckets.errors import BucketError
from storage.directory import write_durably

if TYPE_CHECKING:
    from node.buckets.client import Bucket, Listed

PREFIX: Final = "backups/"  # leaves the rest of the bucket to the site's photos
PIECE_BYTES: Final = 8 << 20


@dataclass(frozen=True)
class BucketPath:
    """A file or folder in a bucket. It is shown as the bucket's URL and the path, without PREFIX."""

    bucket: Bucket
    path: PurePosixPath = field(default_factory=PurePosixPath)
    before_change: Callable[[], None] = field(default=lambda: None, compare=False)  # may raise

    def __truediv__(self, name: str) -> BucketPath:
        return replace(self, path=self.path / name)

    def __str__(self) -> str:
        return "/".join((self.bucket.url, *self.path.parts))

    @property
    def name(self) -> str:
        return self.path.name

    @property
    def suffix(self) -> str:
        return self.path.suffix

    @property
    def parent(self) -> BucketPath:
        return replace(self, path=self.path.parent)

    @property
    def key(self) -> str:
        """The name of the file's first object."""
        return PREFIX + "/".join(self.path.parts)

    @property
    def _inside(self) -> str:
        return self.key.rstrip("/") + "/"

    def is_file(self) -> bool:
        return self.key in self.bucket.children(self.key)

    def is_dir(self) -> bool:
        return not self.path.parts or self._inside in self.bucket.children(self.key)

    def exists(self) -> bool:
        return not {self.key, self._inside}.isdisjoint(self.bucket.children(self.key))

    def iterdir(self) -> Iterator[BucketPath]:
        names = {key.removeprefix(self._inside).rstrip("/") for key in self.bucket.children(self._inside)}
        return (self / name for name in sorted(names) if name)

    def objects(self) -> Iterator[Listed]:
        """Yield all objects below this folder, in any order. Their names are paths within it."""
        for listed in self.bucket.list(self._inside):
            yield listed._replace(name=listed.name.removeprefix(self._inside))

    def piece(self, number: int) -> BucketPath:
        return self.parent / f"{self.name}.{number}" if number else self

    def read_bytes(self) -> bytes:
        """Read one object."""
        try:
            return self.bucket.get(self.key, PIECE_BYTES)
        except BucketError as error:
            if error.cause == "missing":
                raise FileNotFoundError(errno.ENOENT, "the bucket has no such object", str(self)) from None
            if error.cause == "damaged":
                raise OSError(errno.EBADMSG, str(error), str(self)) from None
            raise

    def write_bytes(self, data: bytes) -> None:
        """Write one object."""
        self.bucket.put(self.key, data, self.before_change)

    def unlink(self) -> None:
        """Delete one object, if it exists."""
        self.bucket.delete(self.key, self.before_change)


Location = Path | BucketPath


class PieceReader:
    """Reads a file in a bucket, with one of its objects in memory."""

    def __init__(self, file: BucketPath) -> None:
        self._file = file
        self._number = 0
        self._piece = BytesIO(file.read_bytes())

    def read(self, size: int, /) -> bytes:
        if self._piece.tell() == PIECE_BYTES:
            self._number += 1
            self._piece.close()
            self._piece = BytesIO(self._file.piece(self._number).read_bytes())
        return self._piece.read(size)

    def close(self) -> None:
        self._piece.close()


def open_file(file: Location) -> FileIO | PieceReader:
    return FileIO(file) if isinstance(file, Path) else PieceReader(file)


def written_after(folder: Location, file: Location) -> Iterator[str]:
    """Yield the paths within `folder` of the files that are newer than `file`, by the destination's clock."""
    if isinstance(folder, BucketPath):
        assert isinstance(file, BucketPath)
        since_s = min((it.modified_s for it in file.bucket.list(file.key)), default=0.0)
        yield from (listed.name for listed in folder.objects() if listed.modified_s > since_s)
        return
    since_s = os.stat(str(file)).st_mtime
    for parent, _, names in os.walk(folder):
        for path in (Path(parent, name) for name in names):
            with suppress(FileNotFoundError):  # another backup has renamed or deleted it
                if path.stat().st_mtime > since_s:
                    yield str(path.relative_to(folder))


def replace_file(file: Location, data: bytes) -> None:
    """Write a small file atomically and durably."""
    if isinstance(file, Path):
        write_durably(file, data)
    else:
        file.write_bytes(data)
