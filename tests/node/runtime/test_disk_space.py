"""Warnings and verdicts about disk space, with the sizes that a node would report."""

import pytest
from structlog.testing import capture_logs

from node.operations.maintenance import startup
from node.runtime.disk_space import DiskSpaceMonitor, Usage
from node.runtime.settings import Storage
from storage.directory import DataDirectory
from storage.shard import ShardStatistics

MIB = 1 << 20
QUOTA, MAP = 1000 * MIB, 100 * MIB


@pytest.fixture
def directory(tmp_path):
    with DataDirectory.open(tmp_path / "data", now=0) as opened:
        yield opened


def test_warnings_name_each_limit_before_it_is_reached(directory):
    sizes = (
        (QUOTA // 2, 0),
        (QUOTA * 95 // 100, 0),
        (QUOTA * 95 // 100, MAP * 95 // 100),
        (QUOTA * 96 // 100, MAP * 95 // 100),  # the same limits: nothing new to log
        (QUOTA * 96 // 100, MAP),
    )
    usages = (Usage(used, (ShardStatistics(MAP, 0, 0, 0, live_bytes=mapped),)) for used, mapped in sizes)
    monitor = DiskSpaceMonitor(directory, Storage(quota_bytes=QUOTA, reserve_bytes=0), lambda: next(usages))
    with capture_logs() as logs:
        for _ in sizes:
            monitor.look()
    events = [(entry["event"], entry["reason"]) for entry in logs]
    assert [event for event, _ in events] == ["storage_low", "storage_low", "storage_full"]
    quota = "storage.quota_bytes: 950 MiB used of a quota of 1,000 MiB"
    assert events[0][1] == quota
    assert events[1][1] == f"{quota}; storage.map_bytes (shard 00): 95 MiB used of a map of 100 MiB"
    assert events[2][1] == monitor.reason == "storage.map_bytes (shard 00): 100 MiB used of a map of 100 MiB"


def test_a_start_warns_of_data_on_a_network_file_system(directory, tmp_path, monkeypatch):
    table = tmp_path / "mountinfo"
    monkeypatch.setattr("storage.file_system_type.MOUNTS", table)
    found = []
    for kind in ("ext4", "nfs4", "cifs"):
        table.write_text(f"40 22 0:50 / {tmp_path} rw - {kind} server:/data rw\n")
        with capture_logs() as logs:
            startup.warn_of_network_file_system(directory)
        found += [(entry["event"], entry["log_level"], entry["reason"].split()[0]) for entry in logs]
    assert found == [("data_on_network_file_system", "warning", kind) for kind in ("nfs4", "cifs")]
