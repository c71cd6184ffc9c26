"""`heliograph simulate`: its output, and its exit code if an invariant is violated."""

import json

import pytest
from click.testing import CliRunner

from cli.main import main
from cluster.simulation import World
from cluster.simulation.history import Violation

SHORT = ["simulate", "--nodes", "3", "--minutes", "0.1"]


def run(*arguments):
    return CliRunner().invoke(main, [*SHORT, *arguments])


@pytest.mark.slow
def test_the_output_summarises_one_history(tmp_path):
    trace = tmp_path / "trace"
    said = run("--seed", "4", "--trace", str(trace))
    assert said.exit_code == 0, said.output
    assert "commits" in said.output and "trace" in said.output
    assert "all heals" in trace.read_text()


@pytest.mark.slow
def test_the_same_seed_gives_the_same_hash():
    one, other = (json.loads(run("--seed", "4", "--json").stdout) for _ in range(2))
    assert one == other
    assert one["seed"] == 4 and one["commits"] > 0 and one["broken"] == ""


def test_a_violated_invariant_is_reported_with_the_command_that_repeats_the_history(monkeypatch):
    def broken(self):
        raise Violation("durability", "an acknowledged write is lost")

    monkeypatch.setattr(World, "run", broken)
    said = run("--seed", "4")
    assert said.exit_code == 1
    assert "an acknowledged write is lost" in said.output
    assert "heliograph simulate --seed 4 --nodes 3 --minutes 0.1" in said.output


@pytest.mark.slow
def test_several_histories_can_be_simulated():
    said = run("--seeds", "2", "--jobs", "1", "--json")
    summary = json.loads(said.stdout)
    assert summary["seeds"] == 2
    assert said.exit_code == (1 if summary["failed"] else 0)
