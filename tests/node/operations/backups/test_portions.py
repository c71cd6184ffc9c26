"""Backups and restores of blobs in portions that share their syncs."""

import errno
import os
import shutil

import pytest

from node.operations.backups.backup_format import (
    BackupError,
    backups_in,
    blob_entries,
    blob_path,
    open_backup,
)
from node.operations.backups.backup_keys import open_key
from node.operations.backups.portions import PORTION_BYTES, SMALL_BYTES_MAX, in_portions
from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from node.operations.backups.verification import verify
from storage import file_system_sync
from tests.node.node_fixture import picture, running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, change, silent


@pytest.fixture(params=[True, False], ids=["together", "each"])
def is_local(request, monkeypatch):
    """Lets two files share a sync, or imitates a network share."""
    for module in ("backups.folder_store", "backups.blob_restore"):
        monkeypatch.setattr(f"node.operations.{module}.can_sync_file_system", lambda _: request.param)
    monkeypatch.setattr("storage.blobs.can_sync_file_system", lambda _: request.param)
    if request.param:
        monkeypatch.setattr("storage.blobs.SYNCED_TOGETHER_MIN", 2)
        monkeypatch.setattr("node.operations.backups.blob_copier.REMOTE_BLOBS_MAX", 1)
        monkeypatch.setattr("node.operations.backups.portions.TINY_BLOBS_MIN", 2)


async def post_photos(node, data):
    """Return the paths of their files."""
    ada = await node.sign_up("ada")
    for colour in ((1, 2, 3), (200, 90, 9)):
        await ada.post_photo(picture(colour))
    await node.settled()
    return sorted(data.glob("blobs/*/*/*"))


def test_portions_are_limited_in_number_and_bytes():
    def lengths(size, count):
        return [len(portion) for portion in in_portions([(b"", size)] * count, 100)]

    large = PORTION_BYTES // SMALL_BYTES_MAX
    assert lengths(1, 250) == [100, 100, 50] and lengths(1, 0) == []
    assert lengths(SMALL_BYTES_MAX, large + 1) == [large, 1] == lengths(1 << 30, large + 1)


@pytest.mark.slow
async def test_damaged_and_missing_files_leave_the_rest_of_their_portion_intact(tmp_path, is_local):
    destination, data = tmp_path / "backups", tmp_path / "node"
    async with running(data) as node:
        damaged, missing, *intact = await post_photos(node, data)
        change(damaged, 10)
        missing.unlink()
        (*_, made) = await back_up(node, destination)
    assert (made["blobs"], made["missing_count"]) == (len(intact), 2)
    assert [path.name[:64] for path in (data / "quarantine").iterdir()] == [damaged.name[:64]]
    assert len(list(destination.glob("encrypted/*/*/*"))) == len(intact)
    backup, key = find_backup(destination), open_key(destination, PASSPHRASE)
    copies = [blob_path(destination / "encrypted", key.name_of(bytes.fromhex(it.name[:64]))) for it in intact]
    change(copies[0], 50)
    copies[1].unlink()
    shutil.copyfile(copies[3], copies[2])
    restored = restore(backup, tmp_path / "restored", PASSPHRASE, now=NOW, on_progress=silent)
    assert set(restored.missing) == {path.name[:64] for path in (damaged, missing, *intact[:3])}
    files = sorted(tmp_path.glob("restored/blobs/*/*/*"))
    assert files and [path.read_bytes() for path in files] == [path.read_bytes() for path in intact[3:]]
    assert not os.listdir(tmp_path / "restored/staging")


@pytest.mark.slow
@pytest.mark.parametrize("is_local", [True], indirect=True)
async def test_a_full_disk_at_the_shared_sync_names_no_file(tmp_path, is_local, monkeypatch):
    def fill(_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    destination, data = tmp_path / "backups", tmp_path / "node"
    async with running(data) as node:
        files = await post_photos(node, data)
        with monkeypatch.context() as patched:
            patched.setattr(file_system_sync, "syncfs", fill)
            (*_, failed) = await back_up(node, destination)
        assert f"not enough space in {destination}" in failed["reason"]
        assert not backups_in(destination) and not list(destination.glob("encrypted/*/*/*"))
        assert (await back_up(node, destination))[-1]["blobs_new"] == len(files)
    backup = find_backup(destination)
    assert verify(backup, silent, PASSPHRASE).damage_count == 0
    assert len(list(blob_entries(open_backup(backup, PASSPHRASE)))) == len(files)
    monkeypatch.setattr(file_system_sync, "syncfs", fill)
    with pytest.raises(BackupError, match="not enough space"):
        restore(backup, tmp_path / "restored", PASSPHRASE, now=NOW, on_progress=silent)
    assert not (tmp_path / "restored").exists()
