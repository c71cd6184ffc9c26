"""The file `origin.json`, by which a node notices that its data directory is a copy.

It describes where the directory was at the last start. Copying gives files other inodes, a snapshot has
another file system and path, and a cloned machine has another id or other network cards. Renaming the
directory changes none of these. A clone that equals its original in all of them is only noticed by the marks
in the bucket (`node/features/offload/ownership.py`).
"""

import hashlib
import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from storage import clean_stop, presence
from storage.directory import ORIGIN, write_durably
from storage.file_system_type import file_system_type
from storage.space import is_no_space

COPIED: Final = "its data directory was copied"
CLONED: Final = "its data directory is on another machine than before"
RESTORED: Final = "it was restored from a backup"
ADOPTED: Final = "adopted"

Ignored = Literal["nothing", "machine", "files", "both"]  # signs of a copy that appear at each start

MACHINE_ID: Final = Path("/etc/machine-id")
INTERFACES: Final = Path("/sys/class/net")
# An earlier version saves the file with each mark. So if it is this old, a running original has another mark.
# Buckets reject a clock that is wrong by as much.
RECENT_S_MAX: Final = 2 * 24 * 3600
# These file systems may number their files anew at each mount.
WITHOUT_INODES: Final = ("vfat", "exfat", "9p", "drvfs", "vboxsf", "prl_fs", "fuse")


class Place(msgspec.Struct, frozen=True):
    inodes: tuple[int, ...]
    path: str
    file_system: int
    machine: str  # a digest; empty in most containers, like the next field
    cards: tuple[str, ...]  # digests of the permanent addresses of network cards


class Origin(msgspec.Struct, frozen=True):
    pending: str = ""  # why the site may be a copy, or ADOPTED; until the site's rows say so
    marks: dict[int, tuple[str, ...]] = {}  # by bucket: the last ones that this node has written
    adoption: str = ""  # the last one after which it has taken the bucket over
    place: Place | None = None
    may_be_snapshot: bool = False  # from a start without a clean stop, until a roll call in the bucket
    answers: bool = False  # to roll calls; earlier versions do not, and drop this field
    ignored: Ignored = "nothing"


def load(data: Path, *, is_interrupted: bool = False) -> Origin:
    """Read the file of a locked directory, and note it there if the directory has turned out to be a copy.
    Call it before anything replaces the shards' files or `stopped`. `is_interrupted`: the node starts, and
    was not stopped cleanly. Raises OSError."""
    try:
        stored = msgspec.json.decode((data / ORIGIN).read_bytes(), type=Origin)
    except (FileNotFoundError, msgspec.DecodeError):  # earlier versions have no such file
        stored = Origin(COPIED if _has_inodes(data) and clean_stop.describes_other_files(data) else "")
    here = _place_of(data)
    if is_interrupted and stored.place and (stored.answers or _is_recent(data / ORIGIN)):
        stored = replace(stored, may_be_snapshot=True)
    elif stored.place == here:
        return stored
    sign = _difference(stored.place, here, stored.ignored) if stored.place else ""
    noted = replace(stored, pending=sign or stored.pending)
    try:
        save(data, noted)
    except OSError as error:
        if not is_no_space(error):  # the next start notices the same
            raise
    return noted


def save(data: Path, origin: Origin) -> None:
    """Raises OSError."""
    write_durably(data / ORIGIN, msgspec.json.encode(replace(origin, place=_place_of(data))) + b"\n")


def _difference(before: Place, now: Place, ignored: Ignored) -> str:
    is_other_disk = before.file_system != now.file_system or not now.inodes
    has_other_files = before.inodes != now.inodes or (before.path != now.path and is_other_disk)
    if has_other_files and ignored not in ("files", "both"):
        return COPIED
    has_other_id = before.machine and now.machine and before.machine != now.machine
    has_other_cards = before.cards and now.cards and set(before.cards).isdisjoint(now.cards)
    return CLONED if (has_other_id or has_other_cards) and ignored not in ("machine", "both") else ""


def _is_recent(file: Path) -> bool:
    return time.time() - file.stat().st_mtime < RECENT_S_MAX


def _has_inodes(data: Path) -> bool:
    return not file_system_type(data).startswith(WITHOUT_INODES)


def _place_of(data: Path) -> Place:
    has_inodes = _has_inodes(data)
    cards = (
        _digest(card / "address")
        for card in sorted(INTERFACES.glob("*"))
        if presence.exists(card / "device") and _text(card / "addr_assign_type") == b"0"
    )
    return Place(
        tuple((data / name).stat().st_ino for name in ("node.json", "shards") if has_inodes),
        ascii(str(data.resolve())),
        os.statvfs(data).f_fsid,
        _digest(MACHINE_ID),
        tuple(filter(None, cards)),
    )


def _text(file: Path) -> bytes:
    with suppress(OSError):
        return file.read_bytes().strip()
    return b""


def _digest(file: Path) -> str:
    return hashlib.sha256(text).hexdigest()[:16] if (text := _text(file)) else ""
