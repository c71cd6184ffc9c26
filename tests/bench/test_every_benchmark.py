"""Every benchmark runs, and one that crashes fails the run."""

import json
import tempfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from bench.__main__ import main
from bench.registry import AGAINST_PARTS, BENCHMARKS, DATA
from bench.servers.cli_node import ROOT
from tests.proof_scale import IS_SMALL

# Each part with clusters is a test of its own, so that it has its own time limit and second try.
WITH_CLUSTERS = ("three-nodes", "six-nodes", "write-scaling")
COMPARISONS = ([part for part in AGAINST_PARTS if part not in WITH_CLUSTERS], *zip(WITH_CLUSTERS))
# These parts repeat a benchmark's clusters and load for a second version.
SIMILAR_BENCHMARKS = {"six-nodes": "many-nodes", "write-scaling": "write-scaling"}


@pytest.fixture(scope="module")
def folder():
    """Holds the generated data, which the benchmarks share as in a whole run. It is not in the folder of the
    tests, because PostgreSQL runs as another user, and its socket needs a short path."""
    with tempfile.TemporaryDirectory(dir="/tmp") as path:
        yield Path(path)


@pytest.fixture
def bench(tmp_path, folder, fewer_partitions):
    def run(*words):
        arguments = map(str, ("--tiny", "--out", tmp_path, "--folder", folder, *words))
        done = CliRunner().invoke(main, list(arguments), env={"TMPDIR": "/tmp"}, catch_exceptions=False)
        return done, json.loads((tmp_path / "bench-quick.json").read_text())["rows"]

    return run


@pytest.mark.proof
@pytest.mark.parametrize("name", [benchmark.name for benchmark in BENCHMARKS if benchmark.name != DATA])
def test_a_benchmark_runs_with_tiny_data(bench, name):
    done, rows = bench("--only", name)
    assert done.exit_code == 0, done.stderr
    assert any(row["benchmark"] == name and (row["value"] is not None or row["note"]) for row in rows)


@pytest.mark.proof
@pytest.mark.parametrize("parts", COMPARISONS, ids=lambda parts: parts[0])
def test_a_version_is_compared_with_itself(bench, parts):
    if IS_SMALL and parts[0] in SIMILAR_BENCHMARKS:
        pytest.skip(f"left to `make proofs` at full size; `{SIMILAR_BENCHMARKS[parts[0]]}` runs one version")
    done, rows = bench("--against", ROOT, *(f"--only={part}" for part in parts))
    assert done.exit_code == 0, done.stderr
    assert {row["part"] for row in rows} == set(parts)
    assert all(row["value"] > 0 or row["goal"] == {"value": 0, "at_most": True} for row in rows)


def test_a_benchmark_that_crashes_fails_the_run(bench, tmp_path):
    done, [row] = bench("--against", tmp_path)  # a folder without a checkout
    assert done.exit_code == 1 and "these benchmarks failed: against" in done.stderr and row["has_failed"]
