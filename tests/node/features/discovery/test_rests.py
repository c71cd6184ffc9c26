"""Likes wait for the index, but hold back no other change."""

import pytest
import trio

from cluster.partition.change_stream import StreamRecord
from node.features.discovery import index as module
from node.social.changes import Followed, Liked, encode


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
