"""Every benchmark runs, and one that crashes fails the run."""

import importlib
import json
import tempfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from bench.__main__ import main
from bench.registry import AGAINST, AGAINST_PARTS, BENCHMARKS, DATA
from bench.servers.cli_node import ROOT

# Each long part is a test of its own, so that it has its own time limit and second try.
LONG_PARTS = ("three-nodes", "six-nodes", "write-scaling", "upgrade")
COMPARISONS = ([part for part in AGAINST_PARTS if part not in LONG_PARTS], *zip(LONG_PARTS))
# These cover the generated data, and reads, writes and uploads over HTTP.
OF_LANDING = ("feed-page", "write-http", "uploads")
NAMES = [
    pytest.param(benchmark.name, marks=() if benchmark.name in OF_LANDING else pytest.mark.release)
    for benchmark in BENCHMARKS
    if benchmark.name != DATA
]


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


@pytest.mark.slow
def test_every_benchmark_can_be_imported():
    assert set(OF_LANDING) <= {benchmark.name for benchmark in BENCHMARKS}
    for benchmark in (*BENCHMARKS, AGAINST):
        assert callable(importlib.import_module(benchmark.module).measure), benchmark.name


@pytest.mark.proof
@pytest.mark.parametrize("name", NAMES)
def test_a_benchmark_runs_with_tiny_data(bench, name):
    done, rows = bench("--only", name)
    assert done.exit_code == 0, done.stderr
    assert any(row["benchmark"] == name and (row["value"] is not None or row["note"]) for row in rows)


@pytest.mark.proof
@pytest.mark.release
@pytest.mark.parametrize("parts", COMPARISONS, ids=lambda parts: parts[0])
def test_a_version_is_compared_with_itself(bench, parts):
    done, rows = bench("--against", ROOT, *(f"--only={part}" for part in parts))
    assert done.exit_code == 0, done.stderr
    assert {row["part"] for row in rows} == set(parts)
    assert all(row["value"] > 0 or row["goal"] == {"value": 0, "at_most": True} for row in rows)


@pytest.mark.slow
def test_a_benchmark_that_crashes_fails_the_run(bench, tmp_path):
    done, [row] = bench("--against", tmp_path)  # a folder without a checkout
    assert done.exit_code == 1 and "these benchmarks failed: against" in done.stderr and row["has_failed"]
