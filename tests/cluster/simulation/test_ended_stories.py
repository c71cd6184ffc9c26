"""Simulated clusters whose users post and see stories, while nodes fail and days pass: nothing is left of
stories that are over, and each view is counted once."""

import pytest

from cluster.simulation.options import Options
from cluster.simulation.runner import run_many
from node.simulation.workload import StoryApplication
from tests.proof_scale import in_both_sets

QUICK = Options(nodes=3, seconds=10, partitions=3, clients=8, pause_ms=100)


def run(seeds, options, processes):
    failed = [
        f"seed {result.seed}: {result.detail}"
        for result in run_many(seeds, StoryApplication, options, processes=processes)
        if result.detail
    ]
    assert not failed, "\n" + "\n".join(failed)


@pytest.mark.slow
def test_stories_end_on_every_node():
    run(range(2), QUICK, processes=1)


@pytest.mark.proof
@in_both_sets
def test_stories_end_in_many_histories(share):
    run(range(share(30)), Options(nodes=0, seconds=25, partitions=4, clients=8, pause_ms=150), processes=2)
