"""Keeps the blobs open that are read most, because opening a file takes as long as sending a small one.

Thread-safe.
"""

import os
import threading
from collections import OrderedDict
from io import FileIO
from math import inf
from typing import Final

OPEN_FILES_MAX: Final = 128  # a quarter of the descriptors that a node has besides those of connections


class SharedFile:
    """An open file that several readers use at the same time, each at positions of its own. The last
    reference to this object keeps it open, so that no reader can get the descriptor of another file."""

    __slots__ = ("_descriptor", "_file", "read_at", "size")

    def __init__(self, file: FileIO) -> None:
        """`file` must not change any more. It belongs to this object."""
        self._file = file
        self._descriptor = file.fileno()
        self.size = os.fstat(self._descriptor).st_size
        self.read_at = -inf  # when all of it was last sent, on the sender's clock

    def __del__(self) -> None:
        self._file.close()

    def fileno(self) -> int:
        return self._descriptor

    def is_on_disk(self) -> bool:
        """Return whether the file still has a name. If it was deleted, nobody else can open it, and another
        copy must be fetched."""
        return os.fstat(self._descriptor).st_nlink > 0

    def close(self) -> None:
        """Do nothing: others may still read."""


class SharedFiles:
    """The files that were used last, by digest."""

    def __init__(self) -> None:
        self._files: OrderedDict[bytes, SharedFile] = OrderedDict()
        self._lock = threading.Lock()

    def get(self, digest: bytes) -> SharedFile | None:
        with self._lock:
            shared = self._files.get(digest)
            if shared is not None:
                self._files.move_to_end(digest)
            return shared

    def add(self, digest: bytes, file: SharedFile) -> None:
        with self._lock:
            self._files[digest] = file
            if len(self._files) > OPEN_FILES_MAX:
                self._files.popitem(last=False)

    def forget(self, digest: bytes) -> None:
        """Close the file as soon as nobody reads it."""
        with self._lock:
            self._files.pop(digest, None)
