"""The node that should send a push message ends at that moment, and another one sends it."""

import pytest
import trio

from storage.ids import partition_of
from tests.node.cluster_fixture import READY_S, invited, ready, running_cluster
from tests.node.node_fixture import running
from tests.push_service import PushService


async def transfer(node, partition, to):
    """Return when the node with the id `to` leads a partition."""
    with trio.fail_after(READY_S):
        while True:
            found = (await node.admin.get("/v1/admin/cluster/partitions")).json()["partitions"]
            if next(one["leader"] for one in found if one["partition"] == partition) == to:
                return
            order = {"node": to, "partition": str(partition)}
            await node.admin.post("/v1/admin/cluster/transfer", json=order)
            await trio.sleep(0.2)


@pytest.mark.proof
async def test_another_node_sends_what_a_killed_leader_has_not(tmp_path):
    life, started = trio.CancelScope(), []

    async def lead(token, allowed):
        with life:
            async with running(tmp_path / "c", allowed, token=token) as node:
                started.append(node)
                await trio.sleep_forever()

    with PushService() as service:
        async with running_cluster(tmp_path, "ab", service.allowed) as (a, _), trio.open_nursery() as nursery:
            nursery.start_soon(lead, await invited(a), service.allowed)
            await a.until(lambda: started)
            await ready(started[0])
            ada, bob = await a.node.sign_up("ada"), await a.node.sign_up("bob")
            post, device = await ada.post_photo(), service.new_device()
            await ada.call("PUT", "/v1/push/subscription", json=device.subscription)
            leader = (await started[0].admin.get("/v1/admin/cluster/status")).json()["node_id"]
            await transfer(a.node, partition_of(int(ada.id)), leader)
            comments = f"/v1/posts/{post['id']}/comments"
            await bob.call("POST", comments, json={"text": "Are you there?"})
            life.cancel()  # it transfers no leadership, as if it was killed
            message = await trio.to_thread.run_sync(device.wait_for, lambda _: True, READY_S)
            assert message["body"] == "Are you there?"
        assert not service.problems and device.attempts == 1
