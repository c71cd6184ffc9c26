"""An original as a file object for PyAV, read from its parts. Runs in worker processes.

A video of 4 GB is stored as 500 parts, and a job needs few of them. So the node gives a worker only the parts
that it asks for, as files in a folder: the worker writes the number of a missing part to one named pipe, and
continues when a byte arrives in another (`originals.py` is the other end).
"""

import os
from bisect import bisect_right
from collections.abc import Sequence
from io import FileIO
from pathlib import Path
from typing import Final

from storage import presence

WANTED: Final = "wanted"  # the pipe for the numbers of missing parts, NUMBER_BYTES each
GIVEN: Final = "given"  # the pipe for the answers, one byte each
NUMBER_BYTES: Final = 4
OPEN_MAX: Final = 4  # parts: sound and pictures are read in turn, and may be in different ones


def part_path(folder: Path, number: int) -> Path:
    return folder / f"{number:04}"


class PartsFile:
    """Reads the file whose parts have these sizes, in bytes."""

    def __init__(self, folder: Path, sizes: Sequence[int]) -> None:
        self._folder = folder
        self._starts = [sum(sizes[:number]) for number in range(len(sizes))]
        self.size = sum(sizes)
        self._at = 0
        self._open: dict[int, FileIO] = {}
        self._pipes: tuple[int, int] | None = None

    def read(self, size: int) -> bytes:
        """Return up to `size` bytes: those in the same part."""
        if self._at >= self.size or size <= 0:
            return b""
        number = bisect_right(self._starts, self._at) - 1
        file = self._part(number)
        data = os.pread(file.fileno(), size, self._at - self._starts[number])
        self._at += len(data)
        return data

    def head(self, size: int) -> bytes:
        """Return up to `size` bytes from the beginning. The position stays."""
        return os.pread(self._part(0).fileno(), size, 0)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        start = {os.SEEK_SET: 0, os.SEEK_CUR: self._at, os.SEEK_END: self.size}[whence]
        self._at = max(0, start + offset)
        return self._at

    def tell(self) -> int:
        return self._at

    def close(self) -> None:
        for file in self._open.values():
            file.close()
        self._open.clear()
        for pipe in self._pipes or ():
            os.close(pipe)
        self._pipes = None

    def _part(self, number: int) -> FileIO:
        file = self._open.pop(number, None)
        if file is None:
            path = part_path(self._folder, number)
            if not presence.exists(path):
                self._request(number)
            file = FileIO(path)
            if len(self._open) >= OPEN_MAX:
                self._open.pop(next(iter(self._open))).close()
        self._open[number] = file  # the most recently used one is the last
        return file

    def _request(self, number: int) -> None:
        if self._pipes is None:
            request_pipe = os.open(self._folder / WANTED, os.O_WRONLY)
            self._pipes = request_pipe, os.open(self._folder / GIVEN, os.O_RDONLY)
        request_pipe, given = self._pipes
        os.write(request_pipe, number.to_bytes(NUMBER_BYTES, "big"))
        os.read(given, 1)
