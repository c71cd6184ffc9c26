"""Keeps a data directory usable for its service after root has worked in it, as with `sudo`."""

import os
import stat
from contextlib import suppress
from pathlib import Path

from storage.system_entries import walk


def give_back(folder: Path, owner: os.stat_result) -> None:
    """If this process is root and `owner` is not, give root's files in the folder to the owner.

    The owner may have placed links there. So none is followed, and files with a second name are left alone.
    """
    if os.geteuid() != 0 or owner.st_uid == 0:
        return
    for parent, names in walk(folder):
        for name in (".", *names):
            with suppress(FileNotFoundError):
                status = os.stat(name, dir_fd=parent, follow_symlinks=False)
                if status.st_uid == 0 and (stat.S_ISDIR(status.st_mode) or status.st_nlink == 1):
                    os.chown(name, owner.st_uid, owner.st_gid, dir_fd=parent, follow_symlinks=False)
