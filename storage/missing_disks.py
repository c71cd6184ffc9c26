"""Notices that the disk of a folder is not mounted. What is written there would fill the disk below the mount
point, and vanish from view when the right one is back."""

from contextlib import suppress
from pathlib import Path
from typing import Final

from storage import presence
from storage.file_system_type import mounted, unescaped

FSTAB: Final = Path("/etc/fstab")


def listed_but_unmounted(folder: Path, fstab: Path | None = None) -> Path | None:
    """Return the mount point that fstab(5) names for `folder`, if nothing is mounted there."""
    try:
        lines = (fstab or FSTAB).read_text(errors="surrogateescape").splitlines()
    except OSError:
        return None
    place = folder.resolve()
    listed = [unescaped(words[1]) for words in map(str.split, lines) if words[1:] and words[0][0] != "#"]
    above = [point.resolve() for point in listed if point in (folder, place, *folder.parents, *place.parents)]
    # A sandbox may show only a part of the disk, as a mount below its mount point.
    present = [point for point, _ in mounted() if place.is_relative_to(point)]
    missing = (point for point in above if not any(other.is_relative_to(point) for other in present))
    return next(missing, None) if present else None


def probably_unmounted(folder: Path, fstab: Path | None = None) -> Path | None:
    """Like `listed_but_unmounted`, or else an empty folder above the missing `folder`, which is what a mount
    point looks like without its disk."""
    if point := listed_but_unmounted(folder, fstab):
        return point
    with suppress(OSError):  # Whoever uses the folder reports it.
        if not presence.exists(folder):
            above = next(parent for parent in folder.resolve().parents if presence.exists(parent))
            if not any(above.iterdir()) and above not in dict(mounted()):
                return above
    return None
