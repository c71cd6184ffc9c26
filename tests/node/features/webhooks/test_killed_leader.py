"""The node that delivers to a webhook ends while it does so, and another one continues."""

import pytest
import trio

from storage.ids import partition_of
from tests.node.cluster_fixture import READY_S, invited, ready, running_cluster
from tests.node.features.notifications.test_killed_leader import transfer
from tests.node.node_fixture import running
from tests.webhook_receiver import WebhookReceiver

RECORDS = 60
BEFORE = 20  # delivered before the node is killed


async def write(person, record):
    """Write a record once, however often it takes."""
    request = {"json": {"records": [record]}, "headers": {"Idempotency-Key": str(record["value"])}}
    while (answer := await person.ask("POST", "/v1/topics/scores/records", **request)).status_code == 503:
        await trio.sleep(0.1)
    assert answer.status_code == 201, answer.text


@pytest.mark.proof
async def test_another_node_continues_without_losing_or_reordering_anything(tmp_path, tell):
    life, started = trio.CancelScope(), []

    async def lead(token, allowed):
        with life:
            async with running(tmp_path / "c", allowed, token=token) as node:
                started.append(node)
                await trio.sleep_forever()

    with WebhookReceiver() as receiver:
        async with (
            running_cluster(tmp_path, "ab", receiver.allowed) as (a, _),
            trio.open_nursery() as nursery,
        ):
            nursery.start_soon(lead, await invited(a), receiver.allowed)
            await a.until(lambda: started)
            await ready(started[0])
            ada = await a.node.sign_up("ada")
            leader = (await started[0].admin.get("/v1/admin/cluster/status")).json()["node_id"]
            await transfer(a.node, partition_of(int(ada.id)), leader)
            await ada.call("POST", "/v1/topics", json={"name": "scores", "partitions": 4})
            made = await ada.call("POST", "/v1/webhooks", json={"url": receiver.url, "topic": "scores"})
            receiver.secret = made["secret"]
            receiver.answer = lambda message: 503 if message["data"] == BEFORE and life.cancel_called else 200
            for number in range(RECORDS):
                if number == BEFORE:
                    await trio.to_thread.run_sync(receiver.wait_for, lambda one: one["data"] == BEFORE - 1)
                    life.cancel()  # it transfers no leadership, as if it was killed
                await write(ada, {"key": f"match-{number % 3}", "value": number})
            receiver.answer = lambda _: 200

            def all_arrived():
                return len({one["id"] for one in receiver.messages}) == RECORDS and receiver.messages

            await trio.to_thread.run_sync(receiver._wait, all_arrived, READY_S)
    assert not receiver.problems
    once = {one["id"]: one for one in receiver.messages}  # as a receiver recognises repetitions
    assert sorted(one["data"] for one in once.values()) == list(range(RECORDS))
    for match in range(3):
        numbers = [one["data"] for one in once.values() if one["key"] == f"match-{match}"]
        assert numbers == sorted(numbers)
    tell(f"{RECORDS} records, {len(receiver.messages) - RECORDS} of them delivered twice")
