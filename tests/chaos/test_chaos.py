"""A short run of `make chaos`: a cluster grows to three processes under load, a node is killed and a link is
cut.

The impact of each fault is printed. The test fails if too few requests succeed.
"""

from random import Random

import pytest
import trio

from tests.chaos import checks
from tests.chaos.faults import Faults, impact_table
from tests.chaos.load_clients import LoadClients
from tests.chaos.processes import Cluster

pytestmark = pytest.mark.proof

TIMEOUT_S = 600  # for the whole test, which takes a minute on an idle machine
AVAILABILITY_MIN = 0.85  # of the requests to running nodes


async def test_a_growing_cluster_loses_no_acknowledged_write_in_a_kill_and_a_cut(tmp_path, tell):
    cluster = Cluster(tmp_path)
    clients = LoadClients(cluster, writers=5, readers=2, seed=7)
    faults = Faults(cluster, clients, Random(7))
    with trio.fail_after(TIMEOUT_S):
        async with trio.open_nursery() as nursery:
            await nursery.start(cluster.run)
            try:
                await cluster.found()
                await clients.sign_up()
                async with trio.open_nursery() as people:
                    people.start_soon(clients.live)
                    await trio.sleep(2)
                    for fault in ("growth", "growth", "kill_and_restart", "cut_one_link"):
                        await faults.bring(fault)
                    await checks.enough_load(clients.history, posts=20, operations=200)
                    clients.end()
                await cluster.healthy()
                under_load = clients.history.answers.total()
                await checks.everything(clients, cluster.up)
                assert clients.history.answers.total() == under_load > 200, "only the load may be counted"
            finally:
                await trio.to_thread.run_sync(cluster.end)
            nursery.cancel_scope.cancel()
    history = clients.history
    tell(impact_table(history, faults.impacts))
    assert history.availability >= AVAILABILITY_MIN, history.reasons
