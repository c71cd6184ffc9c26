"""What a NAS or a desktop puts into folders does not hinder backups, restores or the node."""

import os

import pytest

from cli.operator.setup.changes import Folder
from cli.operator.setup.systemd import User
from node.operations.backups.backup_format import BackupError
from node.operations.backups.restore import restore
from node.operations.maintenance.check import check
from storage.ownership import give_back
from tests.node.features.offload.test_offload import path_of
from tests.node.node_fixture import picture, running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, silent
from tests.node.operations.backups.test_schedule import as_scheduled
from tests.node.operations.backups.test_sites import pruned_after

__all__ = ["as_scheduled"]


def share(folder):
    for name in ("@eaDir", ".snapshot", "#recycle", "@Recycle", ".Trash-1000", "$RECYCLE.BIN"):
        (folder / name).mkdir(parents=True)
        (folder / name / "names.txt").write_text("of the system")
    (folder / ".DS_Store").touch()
    return folder


def litter(root):
    """Add what Synology's indexer and macOS leave next to each file."""
    for folder, _, names in list(os.walk(root)):
        os.makedirs(f"{folder}/@eaDir", exist_ok=True)
        for name in names:
            os.makedirs(f"{folder}/@eaDir/{name}@SynoEAStream", exist_ok=True)
            (root / folder / f"._{name}").write_bytes(b"\0\5\26\7")


@pytest.mark.slow
@pytest.mark.usefixtures("as_scheduled")
async def test_shares_serve_for_data_backups_and_restores(tmp_path):
    site, destination, target = (share(tmp_path / name) for name in ("site", "backups", "restored"))
    async with running(site) as node:
        post = await (await node.sign_up("ada")).post_photo()
        first = await pruned_after(node, destination)
        litter(destination)
        backup = await pruned_after(node, destination)
    assert list(destination.glob(first.name[:4] + "*")) == [backup]
    (target / ".hidden notes").touch()
    with pytest.raises(BackupError, match=r"it has \.hidden notes"):
        restore(backup, target, PASSPHRASE, now=NOW, on_progress=silent)
    (target / ".hidden notes").unlink()
    restore(backup, target, PASSPHRASE, now=NOW, on_progress=silent)
    litter(site)
    for data in (site, target):
        async with running(data) as node:
            assert (await node.http.get(path_of(post["photo_url"]))).status_code == 200
            await (await node.sign_in("ada")).post_photo(picture((1, 2, 3)))
        assert check(data, silent).damage == ()
        assert (data / ".snapshot/names.txt").read_text() == "of the system"


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_the_entries_of_the_system_keep_their_owner(tmp_path):
    folder, user = Folder(share(tmp_path / "share"), "node.json"), User(1234, 1234)
    assert folder.difference(user).startswith("give the folder")
    folder.make(user)
    (folder.path / "node.json").touch()
    give_back(folder.path, folder.path.stat())
    assert [path.name for path in folder.path.rglob("*") if path.stat().st_uid] == ["node.json"]
