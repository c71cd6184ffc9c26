"""Simulated clusters of 5 to 12 nodes whose users post, view and delete photos. Meanwhile admins add, drain,
remove and replace nodes, and change weights and zones, under all fault profiles.

No operation may leave a photo or a log entry without enough copies. Afterwards, each photo must be on exactly
its owners.
"""

import pytest

from cluster.simulation.history import History
from cluster.simulation.options import Options
from node.simulation.workload import PhotoApplication
from tests.cluster.simulation.histories import run_histories
from tests.proof_scale import in_both_sets

# Short, so that many different histories can be tried.
QUICK = Options(nodes=0, seconds=7, partitions=2, clients=3, pause_ms=150, operations_ms=500)
LONG = Options(nodes=0, seconds=25, partitions=4, clients=6, pause_ms=150, operations_ms=2_000)


@pytest.mark.slow
def test_a_few_operations_leave_enough_copies():
    run_histories(2, History(layouts=1, blobs=1), PhotoApplication, QUICK, processes=1)


@pytest.mark.slow
@pytest.mark.release
def test_operations_leave_enough_copies():
    run_histories(10, History(layouts=20, blobs=15, surplus_deleted=30), PhotoApplication, QUICK, processes=1)


@pytest.mark.proof
@in_both_sets
def test_operations_leave_enough_copies_in_many_histories(share, tell):
    least = History(departures=share(100), surplus_deleted=share(1_000))
    tell(run_histories(share(200), least, PhotoApplication, LONG))
