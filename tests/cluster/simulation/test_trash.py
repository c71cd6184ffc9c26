"""Simulated clusters whose users trash and restore, while nodes fail."""

import pytest

from cluster.simulation.options import Options
from cluster.simulation.runner import run_many
from node.simulation.workload import TrashApplication
from tests.proof_scale import in_both_sets


def run(seeds, options, processes):
    results = run_many(seeds, TrashApplication, options, processes=processes)
    failed = [f"seed {result.seed}: {result.detail}" for result in results if result.detail]
    assert not failed, "\n" + "\n".join(failed)


@pytest.mark.slow
def test_what_is_restored_is_whole():
    run(range(1), Options(nodes=3, seconds=10, partitions=3, clients=8, pause_ms=100), processes=1)


@pytest.mark.proof
@in_both_sets
def test_the_trash_in_many_histories(share):
    run(range(share(30)), Options(nodes=0, seconds=25, partitions=4, clients=8, pause_ms=150), processes=2)
