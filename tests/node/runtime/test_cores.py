"""The number of cores respects the quota of a container or a service."""

import os

import pytest

from node.runtime.cores import cores, memory_bytes
from tests.test_layering import SOURCES, source

ALL = len(os.sched_getaffinity(0))
VERSION_1 = "4:cpuset:/\n3:cpu,cpuacct:/slice/service\n0::/slice/service\n"
VERSION_2 = "1:name=systemd:/\n0::/slice/service\n"


def cores_with(folder, groups, files):
    for name, text in {"cgroup": groups, **files}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(f"{text}\n")
    return cores(folder / "cgroup", folder)


@pytest.mark.parametrize("group", ["slice/service", "slice", "."])
@pytest.mark.parametrize(
    ("quota", "expected"), [(50_000, 1), (100_000, 1), (150_000, min(ALL, 2)), (99_900_000, ALL), (None, ALL)]
)
def test_a_quota_of_the_group_or_a_parent_limits_the_number(tmp_path, group, quota, expected):
    files = {"slice/service/cpu.max": "max 100000", f"{group}/cpu.max": f"{quota or 'max'} 100000"}
    assert cores_with(tmp_path / "2", VERSION_2, files) == expected
    files = {f"cpu/{group}/cpu.cfs_quota_us": quota or -1, f"cpu/{group}/cpu.cfs_period_us": 100_000}
    assert cores_with(tmp_path / "1", VERSION_1, files) == expected


def test_the_smallest_quota_counts(tmp_path):
    files = {"slice/service/cpu.max": "800000 100000", "slice/cpu.max": "10000 10000"}
    assert cores_with(tmp_path, VERSION_2, files) == 1


def test_without_cgroups_all_cores_count(tmp_path):
    assert cores(tmp_path / "cgroup", tmp_path) == ALL


def test_only_questions_about_the_whole_machine_ignore_the_quota():
    paths = [path for path in SOURCES if not path.startswith("bench/")]
    assert {path for path in paths if "sched_getaffinity" in source(path) or "cpu_count" in source(path)} == {
        "node/runtime/cores.py",
        "node/features/media/derived_files.py",  # The load average is that of the machine.
        "node/features/video/runner.py",  # Nodes on one machine each have a quota of their own.
    }


def test_a_limit_of_the_group_or_a_parent_limits_the_memory(tmp_path):
    (tmp_path / "cgroup").write_text("0::/slice/service\n")
    whole = memory_bytes(tmp_path / "cgroup", tmp_path)
    (tmp_path / "slice/service").mkdir(parents=True)
    (tmp_path / "slice/service/memory.max").write_text("max\n")
    (tmp_path / "slice/memory.max").write_text("1000000\n")
    assert memory_bytes(tmp_path / "cgroup", tmp_path) == 1_000_000 < whole
