"""A node whose logs are complete may still have to apply them: three real nodes, one of which pauses."""

from contextlib import contextmanager

import pytest

from cluster.replication.apply_thread import Pause
from tests.cluster.cluster_fixture import add, formed

P, OTHER = 5, 7  # partitions of the same shard


@pytest.fixture(autouse=True)
def small_backlog(monkeypatch):
    monkeypatch.setattr("cluster.replication.multiraft.BACKLOG_ENTRIES_MAX", 2)
    monkeypatch.setattr("cluster.routing.router.READY_CACHE_S", 0)
    monkeypatch.setattr("cluster.routing.forwarding_state.LEADERLESS_TIMEOUT_MS", 9_000)


@contextmanager
def applying_nothing(node):
    pauses = [Pause(lambda: None) for _ in node.engine._apply_threads]
    for thread, pause in zip(node.engine._apply_threads, pauses, strict=True):
        thread.pause(pause)
    try:
        yield
    finally:
        for pause in pauses:
            pause.abandoned = True
            pause.resume.set()


async def build_backlog(cluster, node):
    for _ in range(5):
        await cluster.leader(OTHER).router.execute(OTHER, add())
    await cluster.until(lambda: node.engine.has_backlog)


@pytest.mark.slow
async def test_a_node_with_a_backlog_accepts_no_leadership(tmp_path):
    async with formed(tmp_path) as cluster:
        leader, busy = cluster.leader(P), cluster.follower(P)
        with applying_nothing(busy):
            await build_backlog(cluster, busy)
            assert not busy.engine.hindrance
            await leader.engine.transfer(P, busy.me)
            await leader.router.execute(P, add())
            await cluster.until(lambda: busy.engine.hindrance)
        await cluster.until(lambda: not busy.engine.hindrance)
        await cluster.hand_over(P, busy)


async def test_a_new_node_is_not_ready_before_it_has_applied_its_logs(tmp_path):
    async with formed(tmp_path) as cluster:
        new = cluster.follower(OTHER)
        with applying_nothing(new):
            await build_backlog(cluster, new)
            assert new.router.ready  # a backlog alone does not stop a node from serving
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(new.engine, "is_ready", lambda: False)
                assert not new.router.ready
            assert not new.router.ready
        await cluster.until(lambda: new.router.ready)
