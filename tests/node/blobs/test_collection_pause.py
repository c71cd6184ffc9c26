"""Pauses of the collection in a real cluster of one node, and what a crashed backup leaves behind."""

import pytest
import trio

from node.blobs import collection_pause
from node.blobs.collection_pause import CollectionPause
from node.blobs.services import BlobServices
from node.membership.member import ClusterMember
from tests.node.blobs.test_gc import node


@pytest.mark.slow
async def test_a_pause_of_another_node_ends_with_its_backup_or_expires(tmp_path, monkeypatch):
    monkeypatch.setattr(collection_pause, "LIMIT_S", 0.5)
    async with node(tmp_path / "node") as services:
        await services.get(ClusterMember).create_cluster()
        pause = services.get(BlobServices).collection_pause
        other = CollectionPause(b"o" * 16, services.database.router)
        assert not await pause.is_active()
        await other.begin()
        assert await pause.is_active() and not pause.is_local
        async with trio.open_nursery() as nursery:
            nursery.start_soon(other.run)
            other.end()
            with trio.fail_after(10):
                while await pause.is_active():
                    await trio.sleep(0.01)
            nursery.cancel_scope.cancel()

        await other.begin()  # and its node crashes
        with trio.fail_after(10):
            while await pause.is_active():
                await trio.sleep(0.01)
        assert not pause._stored()


@pytest.mark.slow
async def test_a_restarted_node_removes_its_own_pause(tmp_path):
    async with node(tmp_path / "node") as services:
        await services.get(ClusterMember).create_cluster()
        pause = services.get(BlobServices).collection_pause
        await pause.begin()
        assert await pause.is_active() and pause.is_local
    async with node(tmp_path / "node") as services:
        pause = services.get(BlobServices).collection_pause
        with trio.fail_after(10):
            while await pause.is_active() or pause._stored():
                await trio.sleep(0.01)
