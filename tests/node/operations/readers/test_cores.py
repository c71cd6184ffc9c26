"""The number of cores respects the quota of a container."""

import os

import pytest

from node.operations.readers.cores import cores

ALL = len(os.sched_getaffinity(0))


@pytest.mark.parametrize(
    ("limit", "wanted"),
    [("50000 100000", 1), ("100000 100000", 1), ("9900000 100000", ALL), ("max 100000", ALL)],
)
def test_a_quota_limits_the_number(tmp_path, limit, wanted):
    (tmp_path / "service").mkdir()
    (tmp_path / "service" / "cpu.max").write_text(limit + "\n")
    (tmp_path / "cgroup").write_text("1:name=systemd:/\n0::/service\n")
    assert cores(tmp_path / "cgroup", tmp_path) == wanted


def test_without_cgroups_all_cores_count(tmp_path):
    assert cores(tmp_path / "cgroup", tmp_path) == ALL
