"""Backups are ordered by what they contain, whatever the clock said."""

import json
import shutil
import time
from datetime import UTC, datetime
from itertools import permutations
from types import SimpleNamespace

import pytest

from node.features.backup_schedule.commands import Schedule
from node.operations.backups import backup, schedule
from node.operations.backups.backup_format import MANIFEST, Manifest, backups_in
from node.operations.backups.order import next_position, oldest_first
from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from node.operations.maintenance.diagnosis import check_backup
from tests.node.cluster_fixture import running_cluster
from tests.node.features.copies.test_copies import cloned, evidence
from tests.node.node_fixture import running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, silent
from tests.node.operations.backups.test_buckets import run
from tests.node.operations.backups.test_sites import backup_of

DAY_S = 24 * 3600
STDIN = ("--passphrase-file", "-")


def manifest(day, commands, era=None, node="a"):
    began = datetime.fromtimestamp(NOW + day * DAY_S, UTC).isoformat()
    position = None if era is None else (era, commands)
    return Manifest(2, node, "", began, began, 1, 1, {"0": commands}, 0, 0, (), 0, (), position=position)


HISTORIES = {
    "ahead, then behind": [manifest(-3, 1, 0), manifest(60, 2, 0), manifest(-9000, 3, 0)],
    "restored": [manifest(60, 9, 0), manifest(-2, 3, 1, "b"), manifest(-1, 4, 1, "b")],
    "earlier version, wrong clock": [manifest(-1, 1), manifest(-90, 2), manifest(-2, 3)],
    "earlier version, two nodes": [manifest(-3, 1), manifest(60, 2, node="b"), manifest(-1, 3)],
    "earlier version, restored": [manifest(-3, 1), manifest(-2, 9), manifest(-1, 2, node="b")],
    "upgraded by a restore": [manifest(-3, 8), manifest(60, 9), manifest(-1, 2, 0, "b")],
    "upgraded, behind": [manifest(-3, 1), manifest(-9000, 2, 0), manifest(-1, 3, 0)],
    "two versions": [manifest(-3, 1, 4), manifest(-2, 2, node="b"), manifest(-1, 3, 4)],
}


@pytest.mark.parametrize("history", HISTORIES)
def test_the_order_is_that_of_the_data(history):
    for names in permutations("xyz"):
        assert oldest_first(dict(zip(names, HISTORIES[history], strict=True)), NOW) == list(names)


def test_a_site_that_went_back_begins_an_era_but_a_node_that_lags_does_not():
    earlier = [manifest(0, 50, 0), manifest(0, 9, 1), manifest(0, 99)]
    assert next_position(earlier, 10, ()) == (1, 10)
    assert next_position(earlier, 8, ()) == (2, 8)
    assert next_position(earlier, 8, ("a",)) == (1, 8)


def test_a_time_in_the_future_hides_no_missing_backup():
    now, ahead = int(NOW * 1000), int(NOW + 60 * DAY_S) * 1000
    died = Schedule(node="a", every_ms=DAY_S * 1000, last_ms=1, attempt_ms=ahead, lease_ms=ahead + 30_000)
    assert schedule.takeover_ms(died, now, is_reachable=False) <= now and schedule.is_overdue(died, now)
    assert not check_backup(ahead, 1, now, has_posts=True).ok


@pytest.mark.slow
@pytest.mark.parametrize("is_earlier_version", [False, True])
async def test_commands_choose_the_newest_data(tmp_path, monkeypatch, is_earlier_version):
    destination, backups = tmp_path / "backups", []
    if is_earlier_version:
        monkeypatch.setattr(backup, "position_in", lambda *_: None)
    async with running(tmp_path / "site") as node:
        for name, days in (("ada", 60), ("bob", 0), ("cem", -60)):
            await node.sign_up(name)
            clock = SimpleNamespace(time=lambda days=days: time.time() + days * DAY_S)
            monkeypatch.setattr(backup, "time", clock)
            backups.append(await backup_of(node, destination))
    if not is_earlier_version:
        listed = json.loads(run("backup", "list", destination, "--json").stdout)
        assert [it["path"] for it in listed] == list(map(str, backups))
    summary = json.loads((backups[-1] / MANIFEST).read_text())
    del summary["position"]  # as an earlier version would write it again
    (backups[-1] / MANIFEST).write_text(json.dumps(summary))
    restored = run("backup", "restore", destination, *STDIN, "--data", tmp_path / "new")
    assert backups[-1].name in restored.stdout and f"not {backups[0].name}; a clock" in restored.stderr
    run("backup", "prune", destination, *STDIN, "--keep", "1")
    assert backups_in(destination) == backups[-1:]


@pytest.mark.slow
@pytest.mark.parametrize("way", ["restored", "rolled back"])
async def test_a_site_that_went_back_has_the_newest_backup(tmp_path, way):
    destination, data = tmp_path / "backups", tmp_path / "again"
    async with running(tmp_path / "site") as node:
        first = await backup_of(node, destination)
    cloned(node.data, data)
    async with running(tmp_path / "site") as node:
        for number in range(20):
            await node.sign_up(f"spam{number}")
        fullest = await backup_of(node, destination)
    if way == "restored":
        shutil.rmtree(data)
        restore(first, data, PASSPHRASE, now=NOW, on_progress=silent, adopts=True)
    async with running(data) as node:
        await evidence(node)
        newest = await backup_of(node, destination)
    assert json.loads((newest / MANIFEST).read_text())["position"][0] == 1
    warnings, may_be_clone = [], way == "rolled back"
    assert find_backup(destination, warn=warnings.append) == newest
    assert any(f"{fullest.name} has more data" in warning for warning in warnings) == may_be_clone
    run("backup", "prune", destination, *STDIN, "--keep", "1")
    assert (first.exists(), fullest.exists(), newest.exists()) == (False, may_be_clone, True)


@pytest.mark.slow
async def test_a_current_member_with_fewer_commands_than_a_peer_s_backup_begins_an_era(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        file = await backup_of(a.node, tmp_path / "backups") / MANIFEST
        before_rollback = json.loads(file.read_text()) | {"position": [0, 10**6]}
        file.write_text(json.dumps(before_rollback))
        newest = await backup_of(b.node, tmp_path / "backups")
    assert find_backup(tmp_path / "backups") == newest
