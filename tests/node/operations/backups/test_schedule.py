"""Automatic backups: their times, pruning, failures, and the one node of a cluster that makes them."""

import shutil
from contextlib import closing
from datetime import datetime
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
import trio
from msgspec.structs import replace

from cluster.clock import now_ms
from node.features.backup_schedule.commands import Schedule
from node.operations.admin import backup_check, backup_runner, backup_status, backups_api
from node.operations.admin.backup_check import CheckRequest, check_backup
from node.operations.backups import schedule as rules
from node.operations.backups.backup_format import BackupError, DestinationBusy, backups_in
from node.operations.backups.destination import open_existing
from node.operations.backups.pruning import prune
from node.operations.backups.schedule import DAY_MS, HOUR_MS, MINUTE_MS, Outcome
from node.operations.backups.verification import verify
from node.runtime.database import Snapshot
from node.runtime.settings import Backup
from tests.node.cluster_fixture import invited, ready, running_cluster
from tests.node.features.albums.test_pages import news
from tests.node.features.notifications.test_admin_alerts import sign_up_admin
from tests.node.node_fixture import PARTITION_COUNT, running
from tests.node.operations.backups.test_backup import PASSPHRASE, back_up, silent
from tests.node.test_cluster import stopped
from tests.storage.test_presence import failing_status

NOON = 20_000 * DAY_MS + 12 * HOUR_MS


def schedule(**settings):
    return rules.configured(Schedule(last_ms=NOON), "ab", Backup("/b", "/p", **settings))


@pytest.mark.parametrize(
    ("hours", "at", "after_hours"),
    [
        (24, "", 24),
        (24, "3:30", 15.5),
        (24, "12:00", 24),
        (6, "13:00", 1),
        (48, "03:00", 39),
        (5, "14:00", 2),
    ],
)
def test_the_next_backup_follows_the_interval_and_the_time_of_day(hours, at, after_hours):
    assert rules.due_ms(schedule(every_hours=hours, at=at), NOON) == NOON + after_hours * HOUR_MS


def test_failures_back_off_and_late_backups_are_overdue():
    state, delays = schedule(), []
    for _ in range(8):
        state = rules.ended(state, Outcome("space"), NOON)
        delays.append((rules.due_ms(state, NOON) - NOON) // MINUTE_MS)
    assert delays == [1, 2, 4, 8, 16, 32, 60, 60]
    late = NOON + 26 * HOUR_MS
    assert not rules.is_overdue(state, NOON + DAY_MS) and rules.is_overdue(state, late)
    assert not rules.is_overdue(replace(state, attempt_ms=late, lease_ms=late + 1), late)
    assert rules.due_ms(schedule(), NOON - DAY_MS) == NOON - DAY_MS  # the clock was set back


def flags(tmp_path, *more):
    (tmp_path / "passphrase").write_text(f"\ufeff{PASSPHRASE}\r\n")
    return f"backup.destination={tmp_path}/backups", f"backup.passphrase_file={tmp_path}/passphrase", *more


async def status_when(node, condition):
    with trio.fail_after(60):
        while not condition(status := (await node.admin.get("/v1/admin/backups/status")).json()):
            await trio.sleep(0.05)
    return status


@pytest.fixture
def as_scheduled(monkeypatch):
    """Mark the backups that a test requests as those of the schedule, which only prunes its own."""
    monkeypatch.setattr(backups_api, "create", partial(backups_api.create, is_scheduled=True))


@pytest.fixture
def full_node():
    """Nodes with all partitions, as the process that checks a trial restore expects."""
    return partial(running, partitions=PARTITION_COUNT)


@pytest.mark.slow
async def test_a_failure_is_told_once_and_a_restart_repeats_no_backup(tmp_path, full_node):
    async with full_node(tmp_path / "node") as node:
        await (await sign_up_admin(node, "ada")).post_photo()
        await back_up(node, tmp_path / "backups")
    [by_hand] = backups_in(tmp_path / "backups")
    settings = flags(tmp_path, "backup.keep=1")
    (tmp_path / "passphrase").write_text("not the right one")
    async with full_node(tmp_path / "node", *settings, "backup.every_hours=0.0001") as node:
        assert (await status_when(node, lambda it: it["failures"] > 1))["cause"] == "passphrase"
        ada = await node.sign_in("ada")
        with trio.fail_after(30):
            while "backup_failed" not in await news(ada):
                await trio.sleep(0.05)
        assert (await news(ada)).count("backup_failed") == 1
        assert "heliograph_backup_failing 1.0" in (await node.admin.get("/metrics")).text
        assert "wrong passphrase" in (await node.admin.get("/v1/admin/diagnosis")).text
    async with full_node(tmp_path / "node", *flags(tmp_path, "backup.keep=1")) as node:
        good = await status_when(node, lambda it: it["last_backup"])
        assert good["state"] == "scheduled" and good["last_trial_restore_at"]
        assert not list(node.data.glob("trial*"))
    async with full_node(tmp_path / "node", *settings) as node:
        await node.sign_in("ada")
        assert await status_when(node, bool) == good
    assert backups_in(tmp_path / "backups") == [by_hand, Path(good["last_backup"])]
    async with full_node(tmp_path / "node") as node:
        await status_when(node, lambda it: it["state"] == "off")


@pytest.mark.slow
async def test_the_schedule_counts_and_prunes_only_its_own_backups(tmp_path, full_node):
    destination = tmp_path / "backups"
    async with full_node(tmp_path / "node") as node:
        await (await node.sign_up("ada")).post_photo()
        await back_up(node, destination)
    [by_hand] = backups_in(destination)
    settings = flags(tmp_path, "backup.keep=1", "backup.every_hours=0.0001", "backup.trial_restore_days=0")
    async with full_node(tmp_path / "node", *settings) as node:
        first = (await status_when(node, lambda it: it["last_backup"]))["last_backup"]
        await status_when(node, lambda it: it["last_backup"] != first and not Path(first).exists())
    assert by_hand in backups_in(destination)


@pytest.mark.slow
@pytest.mark.usefixtures("as_scheduled")
async def test_pruning_deletes_only_what_no_backup_needs_and_never_after_damage(tmp_path, monkeypatch):
    destination = tmp_path / "backups"
    async with running(tmp_path / "other") as node:
        await (await node.sign_up("bob")).post_photo()
        other = Path((await back_up(node, destination))[-1]["path"])
    async with running(tmp_path / "node") as node:
        await (await node.sign_up("ada")).post_photo()
        old, new = [Path((await back_up(node, destination))[-1]["path"]) for _ in range(2)]
        request = CheckRequest(str(new), PASSPHRASE, 1, str(tmp_path / "trial"), 0)
        name = (new / "names.txt").read_text()[:64]
        (blob,) = destination.glob(f"encrypted/*/*/{name}")
        blob.write_bytes(bytes(blob.stat().st_size))
        assert check_backup(request).cause == "damaged" and old.exists()
        new = Path((await back_up(node, destination))[-1]["path"])  # copies the blob again
    request = replace(request, backup=str(new))
    foreign = [destination / "mine.new" / "sealed.txt", old / "notes", blob.with_name("notes")]
    for file in foreign:
        file.parent.mkdir(exist_ok=True)
        file.write_text("mine")
    monkeypatch.setattr(backup_check, "TRIAL_PHOTO_BYTES_MAX", 0)
    assert check_backup(request) == Outcome(is_good=True, is_tried=True)
    assert backups_in(destination) == sorted([other, new]) and not (tmp_path / "trial").exists()
    assert len(list(destination.rglob("notes"))) == 2 and foreign[0].exists()
    assert check_backup(replace(request, reserve_bytes=1 << 60)).cause == "no_trial"
    assert verify(other, silent, PASSPHRASE).damage_count == 0
    with closing(open_existing(destination, PASSPHRASE)) as target:
        with pytest.raises(DestinationBusy):
            open_existing(destination, PASSPHRASE)
        renamed = new.rename(destination / "before the upgrade")
        shutil.rmtree(other)
        assert prune(target, 1).blobs == 0
        with failing_status(renamed), pytest.raises(OSError, match="Input/output"):
            prune(target, 1)
        assert blob.exists()
        (renamed / "names.txt").write_text("damaged")
        with pytest.raises(BackupError, match="nothing was pruned"):
            prune(target, 1)
        shutil.rmtree(renamed)
        assert prune(target, 1, dry_run=True) == prune(target, 1) and not blob.exists()


@pytest.mark.proof
@pytest.mark.release
async def test_one_node_makes_the_backups_and_another_takes_over(tmp_path, monkeypatch):
    ahead_ms = 0
    for module in (backup_runner, backup_status):
        monkeypatch.setattr(module, "now_ms", lambda: now_ms() + ahead_ms)
    monkeypatch.setattr(backup_runner, "IDLE_S_MAX", 0.1)
    settings = flags(tmp_path, "backup.every_hours=1", "backup.keep=100", "backup.trial_restore_days=0")
    async with running_cluster(tmp_path, "abc", *settings) as (a, b, _):
        first = await status_when(b.node, lambda it: it["last_backup"])
        ahead_ms = int(datetime.fromisoformat(first["next_at"]).timestamp() * 1000) - now_ms()
        second = await status_when(
            b.node, lambda it: it["state"] == "scheduled" and it["last_backup"] != first["last_backup"]
        )
        assert second["node_id"] == first["node_id"] and len(backups_in(tmp_path / "backups")) == 2
        await stopped(a)
        ahead_ms += HOUR_MS
        third = await status_when(b.node, lambda it: it["last_backup"] != second["last_backup"])
        assert third["node_id"] != first["node_id"] and third["problem"] is None
        assert len(backups_in(tmp_path / "backups")) == 3


@pytest.mark.slow
async def test_an_edge_node_ignores_the_settings_and_keeps_no_snapshot_open(tmp_path, monkeypatch):
    """An open snapshot would keep LMDB from reusing pages, until the disk is full."""
    opened, asked, edges, close = set(), trio.Event(), backup_runner.meta_rows.edges, Snapshot.__exit__

    def noted_edges(rows):
        opened.add(id(rows))
        asked.set()
        return edges(rows)

    monkeypatch.setattr(backup_runner, "meta_rows", SimpleNamespace(edges=noted_edges))
    monkeypatch.setattr(
        Snapshot, "__exit__", lambda rows, *how: opened.discard(id(rows)) or close(rows, *how)
    )
    async with (
        running_cluster(tmp_path, "a") as (a,),
        running(tmp_path / "e", "cluster.edge=true", *flags(tmp_path), token=await invited(a)) as edge,
    ):
        await ready(edge)
        with trio.fail_after(30):
            await asked.wait()
        assert not opened and (await status_when(edge, bool))["state"] == "waiting"
    assert not (tmp_path / "backups").exists()


@pytest.mark.slow
async def test_admins_hear_of_an_unusable_destination_and_of_a_backup_that_nobody_makes(
    tmp_path, monkeypatch
):
    (tmp_path / "backups").write_text("a file")
    async with running(tmp_path / "node") as node:
        await sign_up_admin(node, "ada")
    async with running(tmp_path / "node", *flags(tmp_path)) as node:
        assert (await status_when(node, lambda it: it["failures"]))["cause"] == "destination"
        await until_alerted(await node.sign_in("ada"))

    async def never(*_):
        await trio.sleep_forever()

    monkeypatch.setattr(backup_runner.BackupRunner, "_make", never)
    async with running(tmp_path / "other", *flags(tmp_path)) as node:
        await sign_up_admin(node, "ada")
        await status_when(node, lambda it: it["state"] == "running")
    later = backup_runner.now_ms() + 2 * HOUR_MS
    for name, value in {"now_ms": lambda: later, "SETTLE_S": 0, "IDLE_S_MAX": 0.05}.items():
        monkeypatch.setattr(backup_runner, name, value)
    monkeypatch.setattr(backup_runner.BackupRunner, "run", never)
    async with running(tmp_path / "other") as node:
        ada = await node.sign_in("ada")
        await until_alerted(ada)
        assert "overdue" in (await ada.ask("GET", "/v1/notifications")).text


async def until_alerted(admin):
    with trio.fail_after(30):
        while "backup_failed" not in await news(admin):
            await trio.sleep(0.05)


async def test_the_first_backup_is_not_written_below_an_empty_mount_point(tmp_path):
    disk = tmp_path / "backup-disk"
    disk.mkdir()
    async with running(tmp_path / "node", *flags(tmp_path, f"backup.destination={disk}/backups")) as node:
        await status_when(node, lambda it: "mounted?" in (it["problem"] or ""))
    assert list(disk.iterdir()) == []
