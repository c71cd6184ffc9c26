"""A member whose disk was set back to a snapshot stops, and says how to replace it."""

import shutil

import pytest
import trio

from cli.client.output import DENIED
from tests.chaos.processes import Cluster
from tests.crash.node_process import NodeEnded
from tests.node.cluster_fixture import READY_S


@pytest.mark.proof
@pytest.mark.release
async def test_a_member_that_lacks_confirmed_writes_ends_with_advice(tmp_path, nursery):
    cluster = Cluster(tmp_path)
    await nursery.start(cluster.run)
    try:
        first = await cluster.found()
        second = await cluster.join(first)
        await cluster.join(first)
        await cluster.commanded(first, "cluster", "status")
        second.freeze()
        await trio.to_thread.run_sync(shutil.copytree, second.data, tmp_path / "snapshot")
        second.resume()
        await cluster.commanded(first, "cluster", "digest")  # writes to all logs, and waits for all members
        second.kill()
        shutil.rmtree(second.data)
        (tmp_path / "snapshot").rename(second.data)
        try:
            await cluster.start(second)
            status = await trio.to_thread.run_sync(second.running.wait, READY_S)
            words = second.process.words()
        except NodeEnded as ended:
            status, words = second.running.returncode, str(ended)
        assert status == DENIED and "cluster revoke" in words and "Traceback" not in words, words
    finally:
        cluster.end()
