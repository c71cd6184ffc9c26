"""Simulated histories of a cluster in virtual time: all invariants hold, and enough happened to test them.

For each failed history, the test prints the command that repeats it.
"""

import os
import subprocess
import sys

import msgspec
import pytest

from cluster.simulation.history import MINIMUM_PER_MINUTE, History, insufficient_coverage
from cluster.simulation.options import Options
from cluster.simulation.runner import replay
from cluster.simulation.world import World
from node.simulation.workload import SocialApplication
from tests.cluster.simulation import histories
from tests.cluster.simulation.histories import run_histories
from tests.proof_scale import in_both_sets

SEEDS = 300
SECONDS = 60
SHORT = Options(nodes=1, seconds=1, partitions=2)
# The minimum of each event in all histories together. With fewer, the test would prove little.
LEAST = History(
    commits=200_000, leaders=40_000, answered=50_000, refused=3_000, retried=15_000, forwarded=45_000,
    unsettled=250, unavailable=2_500, reads=8_000, messages=25_000, kills=2_500, cuts=2_200, storms=700,
    jumps=300, stalls=550, full=400, changes=30_000, transfers=12_000, snapshots=2_500, joins=1_000,
    removals=50, lost_disks=45, copies_refused=60, frames=5_000_000, events=9_000_000,
)  # fmt: skip


def fault_of(result):
    fault = result.detail or ", ".join(insufficient_coverage(result.history, SECONDS))
    return fault and f"{fault}\n  {replay(result.seed, result.nodes, SECONDS)}"


@pytest.mark.proof
@in_both_sets
def test_all_invariants_hold_in_simulated_histories(share, tell):
    least = History(*map(share, msgspec.structs.astuple(LEAST)))
    options = Options(nodes=0, seconds=SECONDS)
    tell(run_histories(share(SEEDS), least, SocialApplication, options, fault_of))


DIGEST = (
    "from cluster.simulation import Options, World; "
    "from node.simulation.workload import SocialApplication; "
    "world = World(7, SocialApplication(), Options(nodes=4, seconds=15)); world.run(); "
    "print(world.scheduler.digest())"
)


@pytest.mark.slow
def test_a_seed_always_gives_the_same_history():
    """This includes other processes, in which sets and hashes have a different order."""

    def digest(order):
        environment = {**os.environ, "PYTHONHASHSEED": order}
        done = subprocess.run(
            [sys.executable, "-c", DIGEST], env=environment, capture_output=True, text=True, check=True
        )
        return done.stdout

    one = digest("1")
    assert one == digest("2")
    world = World(7, SocialApplication(), Options(nodes=4, seconds=15))
    world.run()
    assert world.scheduler.digest() == one.strip()


@pytest.mark.slow
def test_different_seeds_give_different_histories():
    digests = set()
    for seed in (1, 2):
        world = World(seed, SocialApplication(), Options(nodes=3, seconds=3))
        world.run()
        digests.add(world.scheduler.digest())
    assert len(digests) == 2


@pytest.mark.slow
def test_the_trace_contains_the_events():
    lines = []
    World(7, SocialApplication(), Options(nodes=3, seconds=8), trace=lines.append).run()
    text = "".join(lines)
    assert "n1 starts, boot 1" in text
    assert "leads 3 in term" in text
    assert "has a response" in text
    assert "all heals" in text


def test_a_history_with_too_few_events_is_reported():
    little = insufficient_coverage(History(commits=5), 60)
    assert {said.split()[0] for said in little} == set(MINIMUM_PER_MINUTE)
    busy = History(commits=1000, leaders=100, answered=500, messages=500, kills=10)
    assert insufficient_coverage(busy, 60) == []


def test_further_seeds_run_until_the_totals_are_reached():
    def commits(least):
        return run_histories(1, History(commits=least), SocialApplication, SHORT, processes=1).commits

    first = commits(0)
    assert commits(first) == first < commits(first + 1)


def test_totals_that_no_further_seed_reaches_are_reported(monkeypatch):
    monkeypatch.setattr(histories, "FURTHER_SEEDS_MAX", 1)
    with pytest.raises(AssertionError, match=r"too little happened in 2 histories: .*lost_disks"):
        run_histories(1, History(lost_disks=1), SocialApplication, SHORT, processes=1)


@pytest.mark.parametrize("nodes", [1, 2, pytest.param(7, marks=pytest.mark.slow)])
def test_clusters_of_other_sizes_can_be_simulated(nodes):
    world = World(3, SocialApplication(), Options(nodes=nodes, seconds=20))
    assert world.run().commits > 50
    assert len(world.nodes) == nodes
