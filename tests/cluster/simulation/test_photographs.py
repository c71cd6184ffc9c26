"""Simulated clusters of 5 to 12 nodes whose users post, view and delete photos. Meanwhile admins add, drain,
remove and replace nodes, and change weights and zones, under all fault profiles.

No operation may leave a photo or a log entry without enough copies. Afterwards, each photo must be on exactly
its owners.
"""

import pytest

from cluster.simulation.build import PRODUCTION
from cluster.simulation.history import History
from cluster.simulation.options import Options
from cluster.simulation.runner import run_many
from node.simulation.workload import PhotoApplication
from tests.proof_scale import in_both_sets

# Short, so that many different histories can be tried.
QUICK = Options(nodes=0, seconds=7, partitions=2, clients=3, pause_ms=150, operations_ms=500)
LONG = Options(nodes=0, seconds=25, partitions=4, clients=6, pause_ms=150, operations_ms=2_000)


def run(seeds, options, processes, build=PRODUCTION):
    total = History()
    failed = []
    for result in run_many(seeds, PhotoApplication, options, processes=processes, build=build):
        total.add(result.history)
        if result.detail:
            failed.append(f"seed {result.seed}, {result.nodes} nodes: {result.detail}")
    assert not failed, "\n" + "\n".join(failed)
    return total


@pytest.mark.slow
def test_a_few_operations_leave_enough_copies():
    total = run(range(2), QUICK, processes=1)
    assert total.layouts and total.blobs


@pytest.mark.slow
@pytest.mark.release
def test_operations_leave_enough_copies():
    total = run(range(10), QUICK, processes=1)
    assert total.layouts >= 20 and total.blobs >= 15 and total.surplus_deleted >= 30


@pytest.mark.proof
@in_both_sets
def test_operations_leave_enough_copies_in_many_histories(share, tell):
    total = run(range(share(200)), LONG, processes=2)
    tell(total)
    assert total.departures >= share(100) and total.surplus_deleted >= share(1_000)
