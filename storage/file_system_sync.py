"""Makes many small files durable with one syncfs(2), which costs far less than an fsync(2) for each.

The call also writes what other processes have changed, so it only pays for many files. It is used only where
it is as safe as `fsync`: network and FUSE file systems may ignore it, and Linux before 5.8 hides its errors.
"""

import ctypes
import os
import re
from pathlib import Path
from typing import Final

from storage.file_system_type import file_system_type

TRUSTED_TYPES: Final = ("btrfs", "ext4", "tmpfs", "xfs")
LINUX_MIN: Final = (5, 8)

_LIBC: Final = ctypes.CDLL(None, use_errno=True)


def can_sync_file_system(folder: Path) -> bool:
    """Return whether `FileSystemSync` may be used for this folder."""
    version = tuple(map(int, re.findall(r"[0-9]+", os.uname().release)[:2]))
    return version >= LINUX_MIN and file_system_type(folder) in TRUSTED_TYPES


class FileSystemSync:
    """Syncs the file system of a folder. Create it before the files are written, because it learns only of
    later errors. Each error is reported once, so threads must not share it."""

    def __init__(self, folder: Path | str) -> None:
        self._descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)

    def sync(self) -> None:
        """Make all bytes and names durable that were written so far. Raises OSError."""
        syncfs(self._descriptor)
        os.fsync(self._descriptor)  # ext4 without a journal writes some blocks after its flush of the disk

    def close(self) -> None:
        os.close(self._descriptor)


def syncfs(descriptor: int) -> None:
    if _LIBC.syncfs(descriptor):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
