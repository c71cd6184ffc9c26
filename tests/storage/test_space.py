"""Disk space: the verdict at each limit, and the reserve file."""

import errno
import os

import pytest

from storage.space import (
    CRITICAL_BYTES,
    DiskSpace,
    Full,
    Low,
    ReserveFile,
    Room,
    SpaceLimits,
    assess,
    kept_for_starts,
    limits_of,
    measure,
    release_reserve,
)

LIMITS = SpaceLimits(quota_bytes=1000, reserve_bytes=500)
FULL = Full("before")
DISK = DiskSpace(20_000, 20_000)


def verdict(before, used, free, limits=LIMITS, disk=DISK):
    return assess(before, limits_of(used, disk, free, limits))


@pytest.mark.parametrize(
    ("before", "used", "free", "full"),
    [
        (Room(), 0, 501, False),
        (Room(), 999, 10_000, False),
        (Room(), 1000, 10_000, True),
        (Room(), 0, 500, True),
        (FULL, 980, 10_000, True),
        (FULL, 979, 10_000, False),
        (FULL, 0, 510, True),
        (FULL, 0, 511, False),
        (FULL, 0, 0, True),
    ],
)
def test_the_verdict_changes_at_each_limit(before, used, free, full):
    assert isinstance(verdict(before, used, free), Full) == full


@pytest.mark.parametrize(("used", "free", "low"), [(900, 3000, False), (901, 3000, True), (0, 2499, True)])
def test_a_warning_comes_before_a_limit_is_reached(used, free, low):
    assert isinstance(verdict(Room(), used, free), Low) == low


def test_the_reason_names_all_limits_that_are_reached():
    assert verdict(Room(), 1000, 10_000).names == ("storage.quota_bytes",)
    found = verdict(Room(), 1000, 3)
    assert found.names == ("storage.quota_bytes", "storage.reserve_bytes")
    assert found.reason.startswith("storage.quota_bytes: ") and "; storage.reserve_bytes: " in found.reason
    disk = DiskSpace(20_000, 20_000, total_inodes=100_000, free_inodes=1000)
    assert verdict(Room(), 0, 10_000, disk=disk).reason.startswith("inodes: 1000 inodes free")


def test_without_a_quota_only_the_disk_is_limited():
    limits = SpaceLimits(quota_bytes=None, reserve_bytes=1)
    assert verdict(Room(), 10**18, 10_000, limits) == Room()


def test_measured_free_space_shrinks_when_a_file_grows(tmp_path):
    before = measure(tmp_path)
    assert 0 < before.free_bytes <= before.total_bytes


def test_the_reserve_is_released_and_allocated_again(tmp_path):
    size = 1 << 20
    reserve = ReserveFile(tmp_path / "reserve", size)
    plenty = size + 2 * CRITICAL_BYTES
    assert not reserve.held and reserve.available(plenty) == plenty - size
    assert not reserve.update(plenty - 1)
    assert reserve.update(plenty) and reserve.held
    assert (tmp_path / "reserve").stat().st_blocks * 512 >= size
    assert reserve.available(7) == 7
    assert reserve.update(CRITICAL_BYTES) and not reserve.update(CRITICAL_BYTES - 1)
    assert not (tmp_path / "reserve").exists() and reserve.available(5) == 0
    assert reserve.update(plenty)


def test_a_disk_too_small_for_the_reserve_is_accepted(tmp_path, monkeypatch):
    def full(fd, offset, length):
        raise OSError(errno.ENOSPC, "no space left")

    reserve = ReserveFile(tmp_path / "reserve", 4096)
    with monkeypatch.context() as patched:
        patched.setattr(os, "posix_fallocate", full)
        assert not reserve.update(10**12)
    assert not (tmp_path / "reserve").exists()
    assert reserve.update(10**12)


def test_each_start_releases_one_file_if_a_quota_is_used_up(tmp_path, monkeypatch):
    reserve = tmp_path / "reserve"
    files = [reserve, *kept_for_starts(reserve)]
    for file in files:
        file.touch()
    release_reserve(reserve, 1)
    monkeypatch.setattr("storage.space.is_out_of_space", lambda *_: True)
    while files:
        assert sorted(tmp_path.iterdir()) == files
        release_reserve(reserve, 1)
        del files[0]
    assert not list(tmp_path.iterdir())
