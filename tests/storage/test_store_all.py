"""Many blobs that are stored together, with one sync of the file system and with a sync for each."""

import errno
import os
from types import SimpleNamespace

import pytest

from storage import file_system_sync
from storage.blobs import STAGED_AT_ONCE, SYNCED_TOGETHER_MIN, BlobsFailed, BlobsFull
from tests.storage.test_blobs import content, digest_of, file_of, opened, put

PHOTOS = [b"photo %d" % number for number in range(SYNCED_TOGETHER_MIN + 8)]


@pytest.fixture(params=[True, False], ids=["together", "each"])
def blobs(request, tmp_path, monkeypatch):
    monkeypatch.setattr("storage.blobs.can_sync_file_system", lambda _: request.param)
    return opened(tmp_path)


def contents(photos, index=5):
    return [(data, digest_of(data), index) for data in photos]


def failing(number, after=0):
    """Return a function that raises this error after so many calls."""
    calls = iter(range(after))

    def fail(*_):
        if next(calls, None) is None:
            raise OSError(number, os.strerror(number))

    return fail


def test_new_known_damaged_repeated_and_wrong_blobs_in_one_call(blobs, tmp_path):
    raised, kept, damaged = put(blobs, PHOTOS[0], 2), put(blobs, PHOTOS[1], 9), put(blobs, PHOTOS[2], 2)
    file_of(tmp_path, damaged).write_bytes(b"photo ?")
    blobs.count()
    wrong = (b"changed", digest_of(b"original"), 5)
    matches = blobs.store_all([wrong, *contents(PHOTOS), *contents([PHOTOS[3], b""], 7)])
    assert matches == [False] + [True] * (len(PHOTOS) + 2)
    stored = {entry.digest: content(blobs, entry.digest) for entry in blobs.iterate()}
    assert stored == {digest_of(data): data for data in (*PHOTOS, b"")}
    assert blobs.indexes([raised, kept, damaged, digest_of(PHOTOS[3]), wrong[1]]) == [5, 9, 5, 7, 0]
    assert sorted(blobs.digests()) == sorted(stored)
    statistics = blobs.statistics()
    assert (statistics.blobs, statistics.bytes) == (len(stored), sum(map(len, PHOTOS)))
    assert len(os.listdir(tmp_path / "quarantine")) == 1 and not os.listdir(tmp_path / "staging")


@pytest.mark.parametrize("call", ["fsync", "rename", "mkdir"])
def test_a_full_disk_leaves_no_staged_file_and_the_next_call_works(blobs, tmp_path, monkeypatch, call):
    blobs.count()
    with monkeypatch.context() as patched, pytest.raises(BlobsFull):
        patched.setattr(os, call, failing(errno.ENOSPC))
        blobs.store_all(contents(PHOTOS))
    assert not os.listdir(tmp_path / "staging") and not list(blobs.digests())
    assert all(blobs.store_all(contents(PHOTOS))) and blobs.statistics().blobs == len(PHOTOS)


@pytest.mark.parametrize("blobs", [True], indirect=True)
@pytest.mark.parametrize("after", [0, 1])
def test_a_failed_sync_of_the_file_system_is_final(blobs, tmp_path, monkeypatch, after):
    with monkeypatch.context() as patched, pytest.raises(BlobsFailed):
        patched.setattr(file_system_sync, "syncfs", failing(errno.EIO, after))
        blobs.store_all(contents(PHOTOS))
    assert len(list(blobs.digests())) == after * len(PHOTOS), "only synced bytes get a name"
    with pytest.raises(BlobsFailed):
        blobs.store_all(contents(PHOTOS))


@pytest.mark.parametrize("blobs", [True], indirect=True)
def test_many_blobs_need_two_syncs_and_few_leave_the_file_system_alone(blobs, monkeypatch):
    syncs = []
    monkeypatch.setattr(file_system_sync, "syncfs", syncs.append)
    assert blobs.store_all(contents([b"one", b"two"])) == [True, True] and not syncs
    assert all(blobs.store_all(contents([b"%d" % number for number in range(STAGED_AT_ONCE + 1)])))
    assert len(syncs) == 2


def test_an_outdated_index_still_finds_the_file(tmp_path):
    blobs = opened(tmp_path)
    digest = put(blobs, b"photo", 2)
    blobs.raise_index(digest, 3)
    file, entry = blobs.open_unverified(digest, 2)
    file.close()
    assert entry.reserve_index == 3 and blobs.verify(digest, 2) == len(b"photo")


@pytest.mark.parametrize(
    ("kind", "release", "is_trusted"),
    [
        ("ext4", "6.1.0-18-amd64", True),
        ("xfs", "5.10.0", True),
        ("ext4", "5.4.0-150-generic", False),
        ("nfs4", "6.1.0", False),
        ("fuseblk", "6.1.0", False),
        ("", "6.1.0", False),
    ],
)
def test_only_some_file_systems_are_synced_as_a_whole(tmp_path, monkeypatch, kind, release, is_trusted):
    monkeypatch.setattr(file_system_sync, "file_system_type", lambda _: kind)
    monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(release=release))
    assert file_system_sync.can_sync_file_system(tmp_path) == is_trusted
