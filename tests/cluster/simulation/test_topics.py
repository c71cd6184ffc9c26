"""Simulated clusters whose users write, read, create and delete topics, while nodes fail."""

import pytest

from cluster.simulation.options import Options
from cluster.simulation.runner import run_many
from node.simulation.topic_workload import TopicApplication
from tests.proof_scale import in_both_sets

QUICK = Options(nodes=3, seconds=10, partitions=3, clients=8, pause_ms=100)


def run(seeds, options, processes):
    results = run_many(seeds, TopicApplication, options, processes=processes)
    failed = [f"seed {result.seed}: {result.detail}" for result in results if result.detail]
    assert not failed, "\n" + "\n".join(failed)


@pytest.mark.slow
def test_records_are_written_once_and_in_order():
    run(range(3), QUICK, processes=1)


@pytest.mark.proof
@in_both_sets
def test_records_are_written_once_and_in_order_in_many_histories(share):
    run(range(share(30)), Options(nodes=0, seconds=25, partitions=4, clients=8, pause_ms=100), processes=2)
