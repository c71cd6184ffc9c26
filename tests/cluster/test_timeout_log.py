"""A command that times out is explained by its sender and by its leader."""

import pytest
import trio
from structlog.testing import capture_logs

from cluster.raft.core import Raft
from cluster.routing.forwarding_state import WRITE_TIMEOUT_MS
from cluster.routing.router import Unavailable
from tests.cluster.cluster_fixture import add, formed
from tests.cluster.test_backlogs import P, applying_nothing

COMMANDS = 2


async def test_timeouts_are_explained_at_a_limited_rate(tmp_path, monkeypatch, mock_clock):
    tick = Raft.tick  # Raft threads follow the real clock, so a slow machine would cause elections
    monkeypatch.setattr(Raft, "tick", lambda raft, *_: tick(raft, is_patient=True))
    mock_clock.rate = 1
    async with formed(tmp_path, 2) as cluster:
        leader, follower = cluster.leader(P), cluster.follower(P)

        async def time_out():
            with pytest.raises(Unavailable):
                await follower.router.execute(P, add())

        async def last_index(node):
            return (await node.engine.group_statistics([P]))[P].last

        def lines(role):
            return [line for line in logs if line["event"] == "command_timed_out" and line["role"] == role]

        last = await last_index(leader) + COMMANDS
        mock_clock.rate = 0  # until the leader has the commands
        with applying_nothing(leader), capture_logs() as logs:
            async with trio.open_nursery() as nursery:
                for _ in range(COMMANDS):
                    nursery.start_soon(time_out)
                while await last_index(leader) < last:
                    pass
                mock_clock.jump(WRITE_TIMEOUT_MS / 1000 + 1)
                mock_clock.rate = 1
            await cluster.until(lambda: lines("leader"))
            for node in cluster.nodes:
                await last_index(node)  # its Raft thread answers in order, so all lines are written
        (sent,), (served,) = lines("follower"), lines("leader")
        assert (sent["partition"], sent["leader"]) == (P, leader.me.hex())
        assert (sent["stage"], served["stage"]) == ("waiting for the leader", "leading for another node")
        assert served["applied"] < served["last"] and follower.me.hex() in served["followers"]
