"""Simulated clusters that move photos to faulty buckets, between them and back, under all fault profiles."""

import msgspec
import pytest

from cluster.simulation.history import History
from cluster.simulation.runner import run_one
from node.simulation.offloading import WITH_BUCKETS
from node.simulation.workload import PhotoApplication
from tests.cluster.simulation.histories import run_histories
from tests.cluster.simulation.test_photographs import LONG, QUICK
from tests.proof_scale import in_both_sets


@pytest.mark.slow
def test_a_seed_determines_a_history_with_buckets():
    options = msgspec.structs.replace(QUICK, nodes=3, pause_ms=30)
    first, second = (run_one(PhotoApplication, options, WITH_BUCKETS, 1) for _ in range(2))
    assert not first.detail and first == second
    assert first.history.objects and first.history.released and first.history.bucket_faults


@pytest.mark.proof
@in_both_sets
@pytest.mark.parametrize("operations_ms", [0, 2_000])
def test_every_photo_is_in_a_bucket_or_on_its_owners(share, operations_ms, tell):
    options = msgspec.structs.replace(
        LONG, operations_ms=operations_ms, partitions=2, pause_ms=60, seconds=14
    )
    least = History(released=1, objects_deleted=1, brought_back=1, bucket_faults=1)
    tell(run_histories(share(40), least, PhotoApplication, options, build=WITH_BUCKETS))
