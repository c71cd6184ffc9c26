"""Every benchmark runs, and one that crashes fails the run."""

import json
import os
import subprocess
import sys
import tempfile

import pytest

from bench.registry import AGAINST_PARTS, BENCHMARKS, DATA
from bench.servers.cli_node import ROOT
from tests import proof_scale

NAMES = [benchmark.name for benchmark in BENCHMARKS if benchmark.name != DATA]
if proof_scale.IS_PART:  # each keeps both cores busy, so only a ninth runs before a landing
    NAMES = NAMES[proof_scale.part_of_commit(9) // 3 :: 3]


def bench(out, *words):
    # Not in the folder of the tests: PostgreSQL runs as another user, and its socket needs a short path.
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        command = [sys.executable, "-m", "bench", "--tiny", "--out", out, "--folder", folder, *words]
        environment = {**os.environ, "TMPDIR": "/tmp"}
        done = subprocess.run(command, capture_output=True, text=True, check=False, env=environment)
    return done, json.loads((out / "bench-quick.json").read_text())["rows"]


@pytest.mark.proof
@pytest.mark.parametrize("name", NAMES)
def test_a_benchmark_runs_with_tiny_data(tmp_path, name):
    done, rows = bench(tmp_path, "--only", name)
    assert done.returncode == 0, done.stderr
    assert any(row["benchmark"] == name and (row["value"] is not None or row["note"]) for row in rows)


@pytest.mark.proof
def test_a_version_is_compared_with_itself(tmp_path):
    parts = [AGAINST_PARTS[proof_scale.part_of_commit(len(AGAINST_PARTS))]] if proof_scale.IS_PART else []
    done, rows = bench(tmp_path, "--against", ROOT, *(f"--only={part}" for part in parts))
    assert done.returncode == 0, done.stderr
    assert len(rows) >= len(parts or AGAINST_PARTS) and all(row["value"] > 0 for row in rows)


def test_a_benchmark_that_crashes_fails_the_run(tmp_path):
    done, [row] = bench(tmp_path, "--against", tmp_path)  # a folder without a checkout
    assert done.returncode == 1 and "these benchmarks failed: against" in done.stderr and row["has_failed"]
