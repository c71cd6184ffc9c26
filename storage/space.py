"""Free space: when to warn, when to reject writes, and how reads and deletes continue to work.

Several things can run out: the disk, its inodes, the quota and the map size in the settings, and a disk quota
of the operating system. The last one cannot be measured; each of the others is a `Limit`. `assess` turns all
limits into one verdict: `Room`, `Low` (a warning) or `Full` (commands that add data are rejected before they
enter the log).

Deletes need space too, for journal segments and LMDB commits. A *reserve file* occupies disk space for them.
The node deletes this file when the disk is almost full or a write has failed for lack of space, and makes it
again later.
"""

import errno
import fcntl
import os
import struct
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from storage import presence

# After a limit was reached, writes are accepted again when this share of it is free.
RESUME_SHARE: Final = 0.02
WARN_SHARE: Final = 0.1  # a warning starts when less than this share of a limit is left
RESERVE_FILE_BYTES: Final = 256 << 20  # two journal segments and some large LMDB commits
CRITICAL_BYTES: Final = 32 << 20  # with less free disk space than this, the reserve file is released
JUST_RELEASED_BYTES: Final = RESERVE_FILE_BYTES + CRITICAL_BYTES  # the most that is free right after that
INODES: Final = "inodes"  # the name of that limit
INODES_KEPT: Final = 1000  # for journal segments, staged uploads and small files
STARTS: Final = 3  # possible starts in a row, if other programs fill the disk again after each
START_SHARE: Final = 8  # a file for each of these starts has 1/8 of the size of the reserve file
START_BYTES_MIN: Final = 16 << 20  # a start needs a small segment of the journal, small files and commits
# If writes failed at a limit that cannot be measured, they are accepted again when the reserve file and this
# much more can be allocated.
ALLOCATE_MARGIN_BYTES: Final = 64 << 20
PROBE_BYTES: Final = 1 << 20  # `is_out_of_space` tries to write this much

# Errors of the operating system that mean "no space", whatever has run out.
NO_SPACE: Final = {
    errno.ENOSPC: "the disk or its inodes are used up (ENOSPC)",
    errno.EDQUOT: "a disk quota of the operating system is used up (EDQUOT)",
    errno.EFBIG: "a file has reached the operating system's limit on its size (EFBIG)",
}

# linux/fs.h: files with this flag are overwritten in place on btrfs. Other file systems do not support it.
_GET_FLAGS, _SET_FLAGS = 0x80086601, 0x40086602
_IN_PLACE: Final = 0x00800000


class Limit(NamedTuple):
    """Something that can run out, with amounts in its own unit."""

    name: str  # the setting or resource, as shown in logs and on the status page
    left: int  # amount until writes are rejected; 0 or less if they are rejected
    whole: int  # `RESUME_SHARE` refers to this
    warn_below: int  # a warning starts when less than this is left
    evidence: str  # the numbers, for people


class SpaceLimits(msgspec.Struct, frozen=True):
    quota_bytes: int | None  # what the node may use; None: no limit
    reserve_bytes: int  # disk space to be left free


class Room(msgspec.Struct, frozen=True, tag=True):
    """Writes are accepted."""


class Low(msgspec.Struct, frozen=True, tag=True):
    """Writes are accepted, but space is running out."""

    warning: str
    names: tuple[str, ...] = ()  # of the limits that are close


class Full(msgspec.Struct, frozen=True, tag=True):
    """Writes are rejected."""

    reason: str
    names: tuple[str, ...] = ()  # of the limits that are reached; none for one that cannot be measured


Verdict = Room | Low | Full


class DiskSpace(msgspec.Struct, frozen=True):
    total_bytes: int
    free_bytes: int  # for a user without privileges
    total_inodes: int = 0  # 0: the file system has no fixed number
    free_inodes: int = 0


def is_no_space(error: BaseException) -> bool:
    """Return whether an error of the operating system means that some kind of space has run out."""
    return isinstance(error, OSError) and error.errno in NO_SPACE


def assess(before: Verdict, limits: Iterable[Limit]) -> Verdict:
    """Return the verdict that follows the verdict `before`. After `Full`, writes are accepted again only when
    some space is free (`RESUME_SHARE`), so that the verdict does not change all the time."""
    limits = tuple(limits)
    slack = RESUME_SHARE if isinstance(before, Full) else 0.0
    if reached := [limit for limit in limits if limit.left <= limit.whole * slack]:
        return Full(_describe(reached), tuple(limit.name for limit in reached))
    if close := [limit for limit in limits if limit.left < limit.warn_below]:
        return Low(_describe(close), tuple(limit.name for limit in close))
    return Room()


def _describe(limits: Iterable[Limit]) -> str:
    return "; ".join(f"{limit.name}: {limit.evidence}" for limit in limits)


def mib(count: int) -> str:
    """Format a number of bytes for people. The unit is always MiB, so that the numbers in a sentence can be
    compared."""
    return f"{count / 2**20:,.0f} MiB"


def limits_of(used_bytes: int, disk: DiskSpace, free_bytes: int, limits: SpaceLimits) -> list[Limit]:
    """Return the limits of a node's data and its disk, of which `free_bytes` count as free."""
    in_force = []
    if limits.quota_bytes is not None:
        quota = limits.quota_bytes
        evidence = f"{mib(used_bytes)} used of a quota of {mib(quota)}"
        in_force.append(
            Limit("storage.quota_bytes", quota - used_bytes, quota, int(quota * WARN_SHARE), evidence)
        )
    if reserve := limits.reserve_bytes:
        evidence = f"{mib(free_bytes)} free on the disk, of which {mib(reserve)} are kept in reserve"
        # On a large disk a share of it; on a small one as much again as the reserve.
        warn_below = max(reserve, min(int(disk.total_bytes * WARN_SHARE), 16 * reserve))
        in_force.append(Limit("storage.reserve_bytes", free_bytes - reserve, reserve, warn_below, evidence))
    if disk.total_inodes:
        kept = min(INODES_KEPT, disk.total_inodes // 10)
        evidence = f"{disk.free_inodes} inodes free on the disk, of which {kept} are kept in reserve"
        in_force.append(Limit(INODES, disk.free_inodes - kept, kept, 10 * kept, evidence))
    return in_force


def measure(path: Path) -> DiskSpace:
    """Return the space of the file system at `path`."""
    status = os.statvfs(path)
    return DiskSpace(
        status.f_blocks * status.f_frsize, status.f_bavail * status.f_frsize, status.f_files, status.f_favail
    )


def is_out_of_space(folder: Path, allocated_bytes: int = 0) -> bool:
    """Return whether PROBE_BYTES cannot be written in `folder`, or `allocated_bytes` more not be allocated,
    whatever free space the disk reports."""
    probe = folder / "probe.new"
    try:
        fd = os.open(probe, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            if os.write(fd, os.urandom(PROBE_BYTES)) < PROBE_BYTES:
                return True
            if allocated_bytes:
                os.posix_fallocate(fd, PROBE_BYTES, allocated_bytes)
            return False
        finally:
            os.close(fd)
    except OSError as error:
        return is_no_space(error)
    finally:
        with suppress(OSError):
            probe.unlink()


def disable_copy_on_write(fd: int) -> bool:
    """Make btrfs overwrite this file in place, so that writes to its allocated blocks need no new ones.

    Without this, btrfs copies on write: even a write to allocated blocks can fail on a full disk, and if it
    goes through a memory map, SIGBUS kills the process. btrfs accepts the flag only for an empty file.
    Returns False if the file has content and lacks the flag. Other file systems overwrite in place anyway, or
    have no such flag (ZFS).
    """
    try:
        flags = _flags(fd)
        if flags & _IN_PLACE:
            return True
        fcntl.ioctl(fd, _SET_FLAGS, struct.pack("l", flags | _IN_PLACE))
        return bool(_flags(fd) & _IN_PLACE)
    except OSError:
        return True


def _flags(fd: int) -> int:
    flags: int = struct.unpack("l", fcntl.ioctl(fd, _GET_FLAGS, bytes(struct.calcsize("l"))))[0]
    return flags


def release_reserve(path: Path, wanted_bytes: int) -> None:
    """Make space for a start. If less than `wanted_bytes` are free, remove the reserve file. If there is none
    and the disk is full, remove one of the files that are kept for starts."""
    if not any(presence.exists(file) for file in (path, *kept_for_starts(path))):
        return
    is_full = is_out_of_space(path.parent, START_BYTES_MIN - PROBE_BYTES)
    free = 0 if is_full else measure(path.parent).free_bytes  # which ignores quotas
    if free >= wanted_bytes:
        return
    if presence.exists(path):
        path.unlink()
    elif free < START_BYTES_MIN:
        for kept in kept_for_starts(path):
            if presence.exists(kept):
                kept.unlink()
                break


def kept_for_starts(path: Path) -> list[Path]:
    """Return the paths of the files that only a start may remove. They are next to the reserve file
    `path`."""
    return [path.with_name(f"{path.name}.start{number}") for number in range(1, STARTS + 1)]


class ReserveFile:
    """The reserve file, and the smaller files that only a start may remove. Its methods block; only one
    thread may use it."""

    def __init__(self, path: Path, size: int = RESERVE_FILE_BYTES) -> None:
        self._path = path
        self._size = size
        self._is_checked = False
        self.exceeds_quota = False  # the last attempt to allocate it met a quota of the operating system

    @property
    def held(self) -> bool:
        try:
            return self._path.stat().st_size >= self._size
        except FileNotFoundError:
            return False

    def available(self, free_bytes: int) -> int:
        """Return the free space that a verdict may count. If the reserve file is missing, its size is
        subtracted, because it must be made again."""
        return free_bytes if self.held else max(0, free_bytes - self._size)

    def update(self, free_bytes: int) -> bool:
        """Release the file if the disk is almost full, and allocate it again if there is space. Returns
        `held`."""
        held = self.held
        if held and not self._is_checked:  # earlier versions made files that occupy no space on ZFS
            self._is_checked = True
            if not _is_allocated(self._path, self._size):
                self.release()
                held = False
        if held and free_bytes < CRITICAL_BYTES:
            self.release()
            return False
        if not held and free_bytes >= self._size + 2 * CRITICAL_BYTES:
            return self.allocate()
        if held:
            self._keep_for_starts(free_bytes)
        return held

    def _keep_for_starts(self, free_bytes: int) -> None:
        """Make a missing file for a start. Only one per call, because `free_bytes` is wrong afterwards."""
        size = self._size // START_SHARE
        if free_bytes >= size + 2 * CRITICAL_BYTES:
            for kept in kept_for_starts(self._path):
                if not presence.exists(kept):
                    _allocate(kept, size, 0)
                    break

    def release(self) -> None:
        self._path.unlink(missing_ok=True)

    def allocate(self, margin_bytes: int = 0) -> bool:
        """Allocate the file, if there is space for it and `margin_bytes` more. Returns whether there was."""
        self._is_checked = True
        error = _allocate(self._path, self._size, margin_bytes)
        self.exceeds_quota = error == errno.EDQUOT
        return not error


def _allocate(path: Path, size: int, margin_bytes: int) -> int:
    """Make a file that occupies `size` bytes of disk, if there is space for that and the margin. Returns 0,
    or the error that says which space is lacking."""
    try:
        fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            os.posix_fallocate(fd, 0, size + margin_bytes)
            os.ftruncate(fd, size)
            if not _is_allocated(path, size):
                _fill(fd, size)
        finally:
            os.close(fd)
    except OSError as error:
        path.unlink(missing_ok=True)
        if not is_no_space(error):
            raise
        return error.errno or errno.ENOSPC
    return 0


def _is_allocated(path: Path, size: int) -> bool:
    return path.stat().st_blocks * 512 >= size // 2


def _fill(fd: int, size: int) -> None:
    """Write random bytes to the file. ZFS does not allocate blocks in advance, and compresses other
    content."""
    at = 0
    while at < size:
        at += os.pwrite(fd, os.urandom(min(PROBE_BYTES, size - at)), at)
    os.fsync(fd)
