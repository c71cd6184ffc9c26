"""The file `stopped` in the data directory, which says that a node stopped cleanly and knew of no damage.

It describes the files of the shards as the node left them. If anything has written, replaced or copied one
since, or another start has happened, the description no longer matches. A disk that loses data changes none
of this, so the mark only allows a start to check the shards later, not to omit the check.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from storage import presence
from storage.directory import DataDirectory

STOPPED: Final = "stopped"
_SHARD_FILES: Final = "shards/*/data.mdb"


def mark(directory: DataDirectory) -> None:
    """Call it after the shards were closed. If it fails, as on a full disk, the next start checks first."""
    data = directory.path
    with suppress(OSError):
        for path in data.glob(_SHARD_FILES):
            # File times advance in ticks. An earlier time also differs from that of a write in this tick.
            status = path.stat()
            os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns - 1))
        (data / STOPPED).write_text(f"{directory.boots}\n{_describe(data)}")


def is_marked(data: Path) -> bool:
    """Return whether there is a mark, and the shards are unchanged since. Takes no lock."""
    return bool(_marked_boot(data))


def has_stopped(data: Path) -> bool:
    """Return whether the last run ended cleanly, even if its files have changed since."""
    return presence.exists(data / STOPPED)


def describes_other_files(data: Path) -> bool:
    """Return whether there is a mark, and the shards' files are copies of those that it describes. Files of
    other sizes come from a compaction."""
    try:
        _, *lines = (data / STOPPED).read_text(errors="replace").splitlines()
    except (OSError, ValueError):
        return False
    before, now = ([line.split()[:2] for line in it] for it in (lines, _describe(data).splitlines()))
    has_same_sizes = bool(before) and [it[1:] for it in before] == [it[1:] for it in now]
    return has_same_sizes and {it[0] for it in before}.isdisjoint(it[0] for it in now)


def take(directory: DataDirectory) -> bool:
    """Remove the mark. Returns whether the previous start left it, and the shards are unchanged since."""
    boot = _marked_boot(directory.path)
    (directory.path / STOPPED).unlink(missing_ok=True)
    return boot == str(directory.boots - 1)


def _marked_boot(data: Path) -> str:
    """Return the number of the start that left the mark; empty if there is no valid one."""
    try:
        boot, _, description = (data / STOPPED).read_text(errors="replace").partition("\n")
        return boot if description == _describe(data) else ""
    except OSError:
        return ""


def _describe(data: Path) -> str:
    files = map(Path.stat, sorted(data.glob(_SHARD_FILES)))
    return "".join(f"{file.st_ino} {file.st_size} {file.st_mtime_ns} {file.st_ctime_ns}\n" for file in files)
