"""Several sites in one destination, and the part of a backup that the schedule verifies."""

import json
import os
import shutil
from functools import partial
from pathlib import Path

import pytest
import trio

from node.operations.admin.backup_check import CheckRequest, check_backup
from node.operations.backups.backup_format import backups_in, listed_names, open_backup, read_summary
from node.operations.backups.restore import restore
from node.operations.backups.verification import Rotation, verify
from tests.node.features.copies.test_copies import adopt, evidence
from tests.node.node_fixture import picture, running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent
from tests.node.operations.backups.test_buckets import run
from tests.node.operations.backups.test_schedule import as_scheduled, flags, status_when

__all__ = ["as_scheduled"]


async def backup_of(node, destination):
    return Path((await back_up(node, destination))[-1]["path"])


async def pruned_after(node, destination):
    """Make a backup, and check it as the schedule does. It keeps one."""
    made = await backup_of(node, destination)
    request = CheckRequest(str(made), PASSPHRASE, 1, "", 0, site=read_summary(made).site)
    assert check_backup(request).is_good
    return made


@pytest.mark.slow
@pytest.mark.usefixtures("as_scheduled")
async def test_a_site_prunes_only_its_own_backups_and_a_restore_chooses_among_none(tmp_path):
    destination = tmp_path / "backups"
    command = partial(trio.to_thread.run_sync, run, "backup")
    words = ("--passphrase-file", "-", "--data", tmp_path / "new")
    async with running(tmp_path / "site") as node:
        await (await node.sign_up("ada")).post_photo()
        live = [await backup_of(node, destination) for _ in range(2)]
    restore(live[0], tmp_path / "practice", PASSPHRASE, now=NOW, on_progress=silent)
    shutil.copytree(tmp_path / "site", tmp_path / "copy")
    others = []
    for name in ("empty", "copy", "practice"):
        async with running(tmp_path / name) as node:
            assert bool(await evidence(node)) == (name != "empty")
            others.append([await pruned_after(node, destination) for _ in range(2)][-1])
        assert set(backups_in(destination)) == {*live, *others}
        refused = run("backup", "restore", destination, *words, status=1).output
        assert all(str(newest) in refused for newest in (live[1], *others)) and f"{live[0]} " not in refused
    assert len({it["site"] for it in json.loads((await command("list", destination, "--json")).stdout)}) == 4
    clusters = {open_backup(it, PASSPHRASE).manifest.cluster for it in backups_in(destination)}
    assert len(clusters) == 4  # an original that still runs version 1.0 prunes by them
    await adopt(tmp_path / "practice")
    async with running(tmp_path / "practice") as node:
        await evidence(node)
        adopted = await pruned_after(node, destination)
    assert set(backups_in(destination)) == {adopted, *others[:2]}
    await command("restore", adopted, *words)


@pytest.mark.slow
async def test_a_check_reads_new_and_replaced_photos_and_the_others_in_turn(tmp_path):
    destination = tmp_path / "backups"
    async with running(tmp_path / "site") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo()
        earlier = await backup_of(node, destination)
        old = list(listed_names(earlier))
        next(destination.glob(f"encrypted/*/*/{old[0]}")).unlink()
        await ada.post_photo(picture((1, 2, 3)))
        backup = await backup_of(node, destination)
    new = len(list(listed_names(backup))) - len(old)
    counts = [verify(backup, silent, PASSPHRASE, Rotation(earlier.name, 5, turn)).blobs for turn in range(5)]
    assert sum(counts) == 5 * (new + 1) + len(old) - 1
    assert verify(backup, silent, PASSPHRASE, Rotation("deleted", 5, 0)).blobs == new + len(old)


@pytest.mark.slow
async def test_the_schedule_finds_damage_of_an_old_photo_in_its_turn(tmp_path):
    settings = flags(
        tmp_path, "backup.every_hours=0.0001", "backup.trial_restore_days=0", "backup.verify_parts=2"
    )
    async with running(tmp_path / "site") as node:
        ada = await node.sign_up("ada")
        for shade in range(5):  # enough files that some have each turn
            await ada.post_photo(picture((50 * shade, 0, 0)))
        await back_up(node, tmp_path / "backups")
    # The second check has the turn 1, and the third one 0.
    blob = next(it for it in tmp_path.glob("backups/encrypted/*/*/*") if int(it.name[-1], 16) % 2 == 0)
    async with running(tmp_path / "site", *settings) as node:
        first = (await status_when(node, lambda it: it["last_backup"]))["last_backup"]
        written = blob.stat()
        blob.write_bytes(bytes(written.st_size))
        os.utime(blob, ns=(written.st_atime_ns, written.st_mtime_ns))
        damaged = await status_when(node, lambda it: it["cause"])
        assert damaged["cause"] == "damaged" and damaged["last_backup"] != first
