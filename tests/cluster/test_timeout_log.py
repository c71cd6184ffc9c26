"""A command that times out is explained by its sender and by its leader."""

import pytest
import trio
from structlog.testing import capture_logs

from cluster.routing.router import Unavailable
from tests.cluster.cluster_fixture import WITHIN_S, add, formed
from tests.cluster.test_backlogs import P, applying_nothing


@pytest.mark.slow
async def test_timeouts_are_explained_at_a_limited_rate(tmp_path, monkeypatch):
    async with formed(tmp_path) as cluster:
        leader, follower = cluster.leader(P), cluster.follower(P)
        for module in ("forwarding", "forwarding_state"):
            monkeypatch.setattr(f"cluster.routing.{module}.WRITE_TIMEOUT_MS", 100)
        monkeypatch.setattr("cluster.routing.timeout_log.LOG_INTERVAL_S", 3600)

        def lines(role):
            return [line for line in logs if line["event"] == "command_timed_out" and line["role"] == role]

        with applying_nothing(leader), capture_logs() as logs:
            with trio.fail_after(WITHIN_S):
                while follower.router.statistics().unavailable < 2 or not lines("leader"):
                    with pytest.raises(Unavailable):
                        await follower.router.execute(P, add())
            await follower.engine.group_statistics([P])  # it answers in order
        (sent,), (served,) = lines("follower"), lines("leader")
        assert (sent["partition"], sent["leader"]) == (P, leader.me.hex())
        assert sent["stage"] in ("waiting for the leader", "resolving a lost response")
        assert served["stage"] == "leading for another node"
        assert served["applied"] < served["last"] and follower.me.hex() in served["followers"]
