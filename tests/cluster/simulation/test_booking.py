"""Simulated clusters whose users compete for seats, while nodes fail."""

import pytest

from cluster.simulation.options import Options
from cluster.simulation.runner import run_many
from node.simulation.booking_workload import BookingApplication
from tests.proof_scale import in_both_sets

QUICK = Options(nodes=3, seconds=10, partitions=3, clients=8, pause_ms=100)


def run(seeds, options, processes):
    results = run_many(seeds, BookingApplication, options, processes=processes)
    failed = [f"seed {result.seed}: {result.detail}" for result in results if result.detail]
    assert not failed, "\n" + "\n".join(failed)


@pytest.mark.slow
def test_seats_are_given_once_and_in_order():
    run(range(2), QUICK, processes=1)


@pytest.mark.proof
@in_both_sets
def test_seats_are_given_once_and_in_order_in_many_histories(share):
    run(range(share(100)), Options(nodes=0, seconds=25, partitions=4, clients=8, pause_ms=100), processes=2)
