"""Tells whether a file is there, and raises OSError if that cannot be found out.

The methods of `Path` answer "no" after any error, such as that of a failing disk or a missing permission.
Their callers would then create a file over an existing one, or delete what seems to be unused.
"""

import errno
import os
import stat
from pathlib import Path
from typing import Final, Protocol

from storage.system_entries import contents

_ABSENT: Final = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


class RemotePath(Protocol):
    """A path in a bucket, which raises its errors itself."""

    def exists(self) -> bool: ...
    def is_file(self) -> bool: ...
    def is_dir(self) -> bool: ...


def exists(path: Path | RemotePath) -> bool:
    return bool(_mode(path)) if isinstance(path, Path) else path.exists()


def is_file(path: Path | RemotePath) -> bool:
    return stat.S_ISREG(_mode(path)) if isinstance(path, Path) else path.is_file()


def is_dir(path: Path | RemotePath) -> bool:
    return stat.S_ISDIR(_mode(path)) if isinstance(path, Path) else path.is_dir()


def is_symlink(path: Path) -> bool:
    return stat.S_ISLNK(_mode(path, follows_links=False))


def has_match(folder: Path, pattern: str) -> bool:
    """Like `any(folder.glob(pattern))`, which also hides errors."""
    return is_dir(folder) and bool(contents(folder, pattern))


def _mode(path: Path, *, follows_links: bool = True) -> int:
    """Return 0 if nothing is there."""
    try:
        return os.stat(path, follow_symlinks=follows_links).st_mode
    except ValueError:  # no file can have this name
        return 0
    except OSError as error:
        if error.errno in _ABSENT:
            return 0
        raise
