"""Simulated clusters whose rows are distributed and brought back, under all fault profiles."""

import msgspec
import pytest

from cluster.simulation.history import History
from cluster.simulation.options import Options
from cluster.simulation.partial_nodes import WITH_PARTIAL_NODES
from cluster.simulation.runner import run_one
from node.simulation.workload import SocialApplication
from tests.cluster.simulation.histories import run_histories
from tests.proof_scale import in_both_sets

OPTIONS = Options(nodes=5, seconds=25, partitions=4, pause_ms=400)


@pytest.mark.slow
def test_a_seed_determines_a_history_with_partial_nodes():
    options = msgspec.structs.replace(OPTIONS, nodes=4, seconds=6, partitions=3, faults="transfers")
    first, second = (run_one(SocialApplication, options, WITH_PARTIAL_NODES, 1) for _ in range(2))
    assert not first.detail and first == second
    assert first.history.dropped and first.history.cached_reads


@pytest.mark.slow
def test_a_node_stays_for_an_upload_that_ends_while_it_drains():
    options = msgspec.structs.replace(OPTIONS, operations_ms=3_000)
    result = run_one(SocialApplication, options, WITH_PARTIAL_NODES, 12)
    assert not result.detail, result.detail


@pytest.mark.proof
@in_both_sets
def test_partial_nodes_lose_no_command_and_mix_no_moments(share, tell):
    options = msgspec.structs.replace(OPTIONS, operations_ms=3_000)
    least = History(dropped=1, rejoined=1, outcomes_found=1, cached_reads=1)
    tell(run_histories(share(30), least, SocialApplication, options, build=WITH_PARTIAL_NODES))
