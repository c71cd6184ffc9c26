"""Finds the type of the file system on which a directory is.

Network file systems are unsuitable for a node's data: if the connection breaks, locks and memory-mapped pages
are lost, and this damages LMDB's files.
"""

import re
from pathlib import Path
from typing import Final

MOUNTS: Final = Path("/proc/self/mountinfo")  # proc_pid_mountinfo(5)
NETWORK_TYPES: Final = (
    *("afs", "cifs", "davfs", "ncpfs", "nfs", "nfs4", "smb3", "smbfs"),
    *("fuse.davfs2", "fuse.gcsfuse", "fuse.rclone", "fuse.s3fs", "fuse.smbnetfs", "fuse.sshfs"),
)
_ESCAPED: Final = re.compile(r"\\([0-7]{3})")  # a space in a path is written \040


def file_system_type(path: Path, mounts: str | None = None) -> str:
    """Return the type of the file system at `path`, such as `ext4`; empty if it is unknown."""
    place, kind, longest = f"{path.resolve()}/", "", 0
    for line in _lines(mounts):
        before, _, after = line.partition(" - ")
        point = _ESCAPED.sub(lambda code: chr(int(code[1], 8)), before.split(" ")[4]).rstrip("/") + "/"
        # Of two mounts at one place, the last one applies.
        if place.startswith(point) and len(point) >= longest:
            kind, longest = after.split(" ")[0], len(point)
    return kind


def mounted(mounts: str | None = None) -> list[tuple[Path, str]]:
    """Return all mount points with their types; none if they are unknown."""
    lines = (line.partition(" - ") for line in _lines(mounts))
    return [(unescaped(before.split(" ")[4]), after.split(" ")[0]) for before, _, after in lines]


def unescaped(field: str) -> Path:
    return Path(_ESCAPED.sub(lambda code: chr(int(code[1], 8)), field))


def _lines(mounts: str | None) -> list[str]:
    try:
        return (MOUNTS.read_text(errors="surrogateescape") if mounts is None else mounts).splitlines()
    except OSError:
        return []
