"""Likes wait for the index, but hold back no other change."""

import pytest
import trio

from cluster.partition.change_stream import StreamRecord
from node.features.discovery import index as module
from node.social.changes import Followed, Liked, encode
from tests.node.features.discovery.test_search import until
from tests.node.node_fixture import running


@pytest.mark.parametrize("likes", [1, 2])
async def test_only_another_change_ends_the_rest_after_several_likes(tmp_path, monkeypatch, likes):
    monkeypatch.setattr(module, "LIKES_REST_S", 3600)
    index, rests_s = module.DiscoveryIndex(tmp_path, None, 1, ()), []
    wait = index._hurried.wait

    def follow_meanwhile(seconds):
        assert not index._hurried.is_set()
        rests_s.append(seconds)
        index.changed([StreamRecord(0, 2, encode(Followed(1, 2, True)))])
        assert wait(0)

    monkeypatch.setattr(index._hurried, "wait", follow_meanwhile)
    index.changed([StreamRecord(0, 1, encode(Liked(1, 2, 3, 1)))])
    await trio.to_thread.run_sync(index._rest, 0, likes)
    assert len(rests_s) == likes - 1


@pytest.mark.slow
async def test_the_index_is_behind_while_it_processes_its_last_partition(tmp_path, monkeypatch):
    follow, ages_s = module.DiscoveryIndex._follow, []

    def observed(index, partition):
        if not index._changed:
            ages_s.append(index.statistics().behind_s)
        return follow(index, partition)

    async def has_followed():
        return bool(ages_s)

    monkeypatch.setattr(module.DiscoveryIndex, "_follow", observed)
    async with running(tmp_path / "node"):
        await until(has_followed)
    assert all(ages_s)
