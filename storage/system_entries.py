"""Recognises what file systems, NAS systems and desktops put into folders by themselves.

A folder that has only such entries counts as empty. They keep their owner: snapshots are read-only, and a
recycle bin belongs to its system.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

_NAMES: Final = frozenset((
    "lost+found", "aquota.user", "aquota.group", ".zfs", ".snap", ".snapshots",  # Linux
    "@eadir", "@tmp", "@sharebin", "#recycle", "#snapshot",  # Synology
    "@recycle", "@recently-snapshot", "@transcode", ".streams",  # QNAP
    ".snapshot", "~snapshot", ".recycle", ".recycle.bin", ".windows",  # NetApp, TrueNAS, Unraid
    ".stfolder", ".stignore", ".stversions",  # Syncthing
    "system volume information", "$recycle.bin", "desktop.ini", "thumbs.db",  # Windows
    ".ds_store", ".fseventsd", ".spotlight-v100", ".documentrevisions-v100", ".temporaryitems", ".trashes",
    ".apdisk", ".appledb", ".appledesktop", ".appledouble", "network trash folder", "temporary items",
    ".trash", ".directory",
))  # fmt: skip
_PREFIXES: Final = ("._", ".@", ".trash-", ".nfs0", ".synology")


def is_system_entry(name: str) -> bool:
    return name.lower() in _NAMES or name.lower().startswith(_PREFIXES)


def contents(folder: Path, pattern: str = "*") -> list[Path]:
    """Return the other entries that match the pattern, sorted. Raises OSError."""
    return sorted(path for path in folder.iterdir() if path.match(pattern) and not is_system_entry(path.name))


def walk(folder: Path) -> Iterator[tuple[int, list[str]]]:
    """Yield descriptors of `folder` and those below it, each with its other entries. Follows no link."""
    for _, folders, files, parent in os.fwalk(folder):
        folders[:] = (name for name in folders if not is_system_entry(name))
        yield parent, [name for name in (*folders, *files) if not is_system_entry(name)]
