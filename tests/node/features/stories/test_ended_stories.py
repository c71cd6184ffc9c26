"""Nothing of a story is left on the disks of a cluster after its end: no row on any node, no file of any size
with its owners, and no copy in the cache of an edge node."""

from contextlib import closing

import pytest
import trio

from node.blobs import gc
from node.features.stories import feature
from node.social import blob_references as blobs
from node.social import story_rows
from storage.shard import Shard
from tests.node.blobs.test_cluster_media import session_at
from tests.node.cluster_fixture import Member, invited, ready, running_cluster
from tests.node.features.stories.test_api import post_story
from tests.node.membership.test_edge_node import cached
from tests.node.node_fixture import picture, running

GONE_S = 60
LIFE_MS = 15_000  # long enough to see the story on a busy machine


def rows_naming(folder, id_):
    """The application's rows of a stopped node that contain an id."""
    marks = id_.to_bytes(8, "big"), ((1 << 64) - 1 - id_).to_bytes(8, "big")
    found = []
    for path in sorted((folder / "shards").iterdir()):
        with closing(Shard(path)) as shard, shard.reading() as rows:
            for key, value in rows.scan(b"", b"\xff" * 500):
                if key[2] >= 0x20 and any(mark in key + value for mark in marks):
                    found.append(key.hex())
    return found


@pytest.mark.proof
@pytest.mark.release
async def test_nothing_is_left_of_a_story_on_any_node(tmp_path, monkeypatch):
    monkeypatch.setattr(story_rows, "STORY_MS", LIFE_MS)
    monkeypatch.setattr(feature, "CHECK_INTERVAL_S", 0.2)
    monkeypatch.setattr(blobs, "COLLECT_SOON_AFTER_MS", 500)
    monkeypatch.setattr(story_rows, "COLLECT_SOON_AFTER_MS", 500)
    monkeypatch.setattr(gc, "ROUND_INTERVAL_S", 0.5)
    monkeypatch.setattr(gc, "SHORT_ROUND_INTERVAL_S", 0.5)
    async with running_cluster(tmp_path, "ab") as (a, b):
        ada, bob = await a.node.sign_up("ada"), await a.node.sign_up("bob")
        await bob.follow(ada)
        kept = await ada.post_photo(picture((1, 1, 1)))
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as node:
            e = Member(node, tmp_path / "e")
            await ready(node)
            before = a.blobs() | b.blobs()
            story = await post_story(ada, data=picture((9, 8, 7), size=(1400, 900)))
            reader = session_at(bob, e)
            (seen,) = (await reader.call("GET", f"/v1/users/{ada.id}/stories"))["stories"]
            assert (await node.http.get(seen["media"]["urls"]["large"]["webp"])).status_code == 200
            await reader.call("PUT", f"/v1/stories/{story['id']}/reaction", json={"reaction": "👏"})
            await reader.call(
                "POST", f"/v1/users/{ada.id}/messages", json={"text": "!", "story_id": story["id"]}
            )
            assert cached(e) - before and (a.blobs() | b.blobs()) - before
            members = (a, b, e)
            with trio.fail_after(GONE_S):
                while any(member.blobs() - before for member in members) or cached(e) - before:
                    await trio.sleep(0.2)
            assert (await a.node.http.get(kept["photo_url"])).status_code == 200
            await a.node.settled()
    for member in members:
        left = rows_naming(member.data, int(story["id"]))
        assert len(left) <= 1, left  # a message keeps the id, and nothing else
        assert not rows_naming(member.data, int(story["media"]["id"]))
