"""Small file systems for tests that fill them. Mounting requires root, so the tests are skipped for other
users."""

import fcntl
import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

MIB = 1 << 20


@contextmanager
def btrfs(folder, size):
    """Mount a btrfs of `size` bytes, stored in a file, and yield its path."""
    if shutil.which("mkfs.btrfs") is None:
        pytest.skip("mkfs.btrfs is not installed (Debian package btrfs-progs)")
    image, path = folder / "btrfs.img", folder / "btrfs"
    path.mkdir()
    with open(image, "wb") as file:
        file.truncate(size)
    _run("mkfs.btrfs", "--quiet", image)
    _run("mount", "-o", "loop", image, path)
    try:
        yield path
    finally:
        subprocess.run(["umount", path], check=True)
        image.unlink()


def _run(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        pytest.skip(f"a small file system cannot be made here: {command[0]}: {done.stderr.strip()}")


def fill(path, leave=0):
    """Write to the file until the disk is completely full, and then free `leave` bytes."""
    with open(path, "ab", buffering=0) as file:
        size = MIB
        while size:
            try:
                file.write(os.urandom(size))
            except OSError:
                size //= 8
        if leave:
            file.truncate(file.tell() - leave)
    os.sync()


def deny_meta_pages(shard_path):
    """Make the last write of a commit fail with ENOSPC, as on a full btrfs, until the shard is opened again.
    LMDB has a descriptor of its own for that write."""
    for link in Path("/proc/self/fd").iterdir():
        is_shard = os.path.realpath(link) == str(shard_path / "data.mdb")
        if is_shard and fcntl.fcntl(int(link.name), fcntl.F_GETFL) & os.O_DSYNC:
            with open("/dev/full", "wb") as full:
                os.dup2(full.fileno(), int(link.name))
            return
    raise AssertionError(f"{shard_path} is not open")


@contextmanager
def tmpfs(path, size):
    """Mount a file system in memory of `size` bytes at `path`."""
    path.mkdir()
    _run("mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", path)
    try:
        yield path
    finally:
        subprocess.run(["umount", path], check=True)
