"""The blobs on the disk of a simulated node, which replace `storage.blobs`.

A change takes effect at once and survives a crash only after a sync. Before that, a crash may undo it.
"""

from collections.abc import Iterator, Sequence
from random import Random
from typing import NamedTuple


class BlobFile(NamedTuple):
    index: int  # type: ignore[assignment]  # in the name of the file
    size: int  # bytes
    written_at: int  # µs
    is_intact: bool = True


class BlobFiles:
    def __init__(self) -> None:
        self._files: dict[bytes, BlobFile] = {}
        self._synced: dict[bytes, BlobFile | None] = {}  # the former states of files with unsynced changes

    def __len__(self) -> int:
        return len(self._files)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._files)

    def get(self, digest: bytes) -> BlobFile | None:
        return self._files.get(digest)

    def after(self, digest: bytes, count: int) -> list[bytes]:
        return sorted(stored for stored in self._files if stored > digest)[:count]

    def indexes(self, digests: Sequence[bytes]) -> list[int]:
        return [file.index if (file := self._files.get(digest)) else 0 for digest in digests]

    def is_durable(self, digest: bytes) -> bool:
        """Return whether an intact file would survive a crash now."""
        states = (self._files.get(digest), self._synced.get(digest, self._files.get(digest)))
        return all(file is not None and file.is_intact for file in states)

    # --- changes ---------------------------------------------------------------------------------------
    def set(self, digest: bytes, file: BlobFile | None) -> None:
        """Store, rename or delete a file. Call `sync` later."""
        self._synced.setdefault(digest, self._files.get(digest))
        if file is None:
            self._files.pop(digest, None)
        else:
            self._files[digest] = file

    def sync(self, digest: bytes) -> None:
        self._synced.pop(digest, None)

    def damage(self, digest: bytes) -> None:
        """Change some bytes of the file."""
        self._files[digest] = self._files[digest]._replace(is_intact=False)

    def crash(self, random: Random) -> None:
        for digest, before in self._synced.items():
            if random.random() < 0.5:
                if before is None:
                    self._files.pop(digest, None)
                else:
                    self._files[digest] = before
        self._synced.clear()
