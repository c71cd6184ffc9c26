"""Three processes with distributed rows grow to nine and shrink to five under load, and one is killed during
each move. No acknowledged write may be lost. The longest pauses are printed."""

from random import Random

import pytest
import trio

from tests.chaos import checks
from tests.chaos.distributed import RowFaults, holders, small_cluster
from tests.chaos.faults import impact_table
from tests.chaos.load_clients import LoadClients
from tests.proof_scale import IS_SMALL

pytestmark = pytest.mark.proof

STEPS = 1 if IS_SMALL else 2  # in each direction
AVAILABILITY_MIN = 0.85  # of the requests to running nodes


@pytest.mark.release
async def test_distributed_rows_survive_growing_and_shrinking_with_kills(tmp_path, monkeypatch, tell):
    async with small_cluster(tmp_path, monkeypatch) as cluster:
        clients = LoadClients(cluster, writers=2, readers=1, seed=28)
        faults = RowFaults(cluster, clients, Random(28))
        first = await cluster.found()
        for _ in range(2):
            await cluster.join(first)
        await cluster.healthy()
        await clients.sign_up()
        async with trio.open_nursery() as people:
            people.start_soon(clients.live)
            for step in ("distribute", *["grow_and_kill"] * STEPS, *["shrink_and_kill"] * STEPS):
                await faults.bring(step)
            await checks.enough_load(clients.history, posts=20)
            clients.end()
        tell(impact_table(clients.history, faults.impacts))
        assert len(cluster.up) == 3 + STEPS
        assert {len(nodes) for partition, nodes in (await holders(cluster)).items() if partition} == {3}
        await checks.everything(clients, cluster.up)
    assert clients.history.availability >= AVAILABILITY_MIN, clients.history.reasons
