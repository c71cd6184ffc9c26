"""A folder of a fixed size, from which the least recently used files are deleted.

The order is in memory. After a restart, it begins with the times at which the files were written.
"""

import os
from collections import OrderedDict
from collections.abc import Iterable, Mapping
from io import FileIO
from pathlib import Path
from typing import Final

import trio

from storage.system_entries import contents

BLOCK_BYTES: Final = 4096  # what the smallest file takes; this also bounds the number of files


class FileCache:
    """Call `load` first."""

    def __init__(self, folder: Path, bytes_max: int) -> None:
        self.bytes = 0
        self._folder = folder
        self._bytes_max = bytes_max
        self._sizes: OrderedDict[str, int] = OrderedDict()

    async def load(self) -> None:
        await self._admit(await trio.to_thread.run_sync(self._scan))

    def open(self, name: str) -> FileIO | None:
        if name not in self._sizes:
            return None
        try:
            file = FileIO(self._folder / name)
        except FileNotFoundError:  # operators may empty the cache at any time
            self.bytes -= self._sizes.pop(name)
            return None
        self._sizes.move_to_end(name)
        return file

    async def add(self, files: Mapping[str, Path]) -> None:
        """Move files of the same file system into the cache, under these names. Raises OSError."""
        sizes: list[tuple[str, int]] = []
        try:
            await trio.to_thread.run_sync(self._move, files, sizes)
        finally:
            await self._admit(sizes)

    def _scan(self) -> list[tuple[str, int]]:
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        files = [(path.name, path.stat()) for path in contents(self._folder)]
        return [(name, status.st_size) for name, status in sorted(files, key=lambda file: file[1].st_mtime)]

    def _move(self, files: Mapping[str, Path], sizes: list[tuple[str, int]]) -> None:
        """No hash reveals a file that a power cut has left incomplete, so each is synced first."""
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for name, path in files.items():
            with path.open("rb") as file:
                os.fsync(file.fileno())
            sizes.append((name, path.replace(self._folder / name).stat().st_size))

    async def _admit(self, sizes: Iterable[tuple[str, int]]) -> None:
        for name, size in sizes:
            blocks = size // BLOCK_BYTES + 1
            self.bytes += blocks * BLOCK_BYTES - self._sizes.pop(name, 0)
            self._sizes[name] = blocks * BLOCK_BYTES
        evicted = []
        while self.bytes > self._bytes_max:
            name, size = self._sizes.popitem(last=False)
            self.bytes -= size
            evicted.append(name)
        if evicted:
            await trio.to_thread.run_sync(self._delete, evicted)

    def _delete(self, names: list[str]) -> None:
        for name in names:
            (self._folder / name).unlink(missing_ok=True)
