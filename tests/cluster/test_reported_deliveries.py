"""The leader of a command reports that its messages are delivered, so the sender need not see them."""

from contextlib import asynccontextmanager

import msgspec
import pytest
import trio

from cluster.peers.messages import Propose
from tests.cluster.bank_machine import encode
from tests.cluster.test_router import P, patience, three  # noqa: F401

HOME = 2
PAY = encode(["tell", HOME, "pay", 1])


@pytest.fixture(autouse=True)
def patient_deliveries(monkeypatch):
    for module in ("forwarding", "router"):
        monkeypatch.setattr(f"cluster.routing.{module}.DELIVERY_TIMEOUT_S", 30.0)


@pytest.mark.slow
async def test_a_reported_delivery_can_be_read_at_every_node(tmp_path, monkeypatch):
    async with three(tmp_path) as (cluster, leader, follower, other):
        await cluster.hand_over(HOME, other)
        for paid, node in enumerate((follower, leader, other), 1):
            monkeypatch.setattr(node.engine, "taken", lambda _: pytest.fail("it waits for its own replica"))
            executed = await node.router.execute(P, PAY, awaits=HOME)
            assert executed.is_delivered is (node is not leader)
            assert await node.router.acknowledged(executed, HOME) == ()
            for reader in cluster.nodes:
                assert await reader.router.catch_up(HOME) and reader.balance(HOME) == paid


async def test_the_sender_waits_itself_if_an_older_leader_ignores_the_field(tmp_path):
    async with three(tmp_path) as (_, leader, follower, _other):
        serve = leader.router._forwarding.serve
        leader.links.serve(Propose, lambda node, new: serve(node, msgspec.structs.replace(new, awaits=None)))
        executed = await follower.router.execute(P, PAY, awaits=HOME)
        assert not executed.is_delivered
        assert await follower.router.acknowledged(executed, HOME) == ()
        assert follower.balance(HOME) == 1


@asynccontextmanager
async def leader_that_cannot_deliver(path):
    async with three(path) as (cluster, leader, follower, other):
        await cluster.hand_over(HOME, other)
        await cluster.agreed(HOME)
        leader.engine.deliver_with(lambda *_: trio.sleep_forever())
        yield cluster, leader, follower


@pytest.mark.slow
async def test_a_leader_that_is_replaced_during_the_wait_reports_no_delivery(tmp_path):
    async with leader_that_cannot_deliver(tmp_path) as (cluster, leader, follower):

        async def replace():
            await cluster.until(lambda: leader.engine.messages_queued)
            await cluster.hand_over(P, follower)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(replace)
            command = encode(["Execute", 1, 1, bytes(16), 0, b"i" * 16, b"", PAY])
            response = await follower.links.call(
                leader.me, Propose(P, 0, command, awaits=HOME), deadline_s=60
            )
        assert response.sent and not response.is_delivered
        await cluster.until(lambda: follower.balance(HOME) == 1)


@pytest.mark.slow
async def test_the_sender_does_not_wait_again_after_the_leader_has(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.routing.forwarding.DELIVERY_TIMEOUT_S", 0.02)
    async with leader_that_cannot_deliver(tmp_path) as (_, _leader, follower):
        executed = await follower.router.execute(P, PAY, awaits=HOME)
        assert executed.waited_ms and not executed.is_delivered
        monkeypatch.setattr("cluster.routing.router.DELIVERY_TIMEOUT_S", 3600)
        after_an_hour = msgspec.structs.replace(executed, waited_ms=3_600_000)
        assert await follower.router.acknowledged(after_an_hour, HOME) == executed.messages
