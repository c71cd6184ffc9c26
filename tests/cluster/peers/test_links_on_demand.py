"""Links that are opened when they are needed, and gossip on them, in virtual time."""

import pytest
import trio

from cluster.peers.client import UNUSED_TIMEOUT_S
from cluster.peers.errors import PeerUnreachable
from cluster.peers.messages import Index, ReadIndex
from tests.cluster.peers.linked_nodes import A, B
from tests.cluster.peers.linked_pair import answers, wired
from tests.cycles import no_cycles

LONG_S = 2 * UNUSED_TIMEOUT_S


def trust(node, alive=frozenset({A, B})):
    """Membership says that these nodes are alive."""
    node.links.ask_membership(lambda other: other in alive)


async def test_an_unused_link_is_closed_but_not_lost(tmp_path, autojump_clock):
    async with wired(tmp_path) as (network, a, b):
        trust(a)
        await trio.sleep(LONG_S)
        assert not a.links.connected(B) and a.links.reachable(B)
        assert a.connections == [(B, True)] and a.links.unreachable_s(B) == 0
        assert len(network.cables) == 1 and b.links.statistics().accepted == 0


async def test_a_closed_link_needs_no_garbage_collector(tmp_path, autojump_clock):
    async with wired(tmp_path) as (_, a, _):
        trust(a)
        await trio.sleep(LONG_S)
        with no_cycles():
            a.links.send_raft(B, b"opens the link")
            await trio.sleep(1)
            assert a.links.connected(B)
            await trio.sleep(LONG_S)
        assert not a.links.connected(B)


async def test_a_request_opens_the_link_again(tmp_path, autojump_clock):
    async with wired(tmp_path) as (network, a, b):
        b.links.serve(ReadIndex, answers)
        trust(a)
        await trio.sleep(LONG_S)
        async with trio.open_nursery() as nursery:
            for number in range(3):
                nursery.start_soon(ask, a, number)
        assert len(network.cables) == 2 and a.connections == [(B, True)]
        await trio.sleep(UNUSED_TIMEOUT_S / 2)
        await ask(a, 4)
        await trio.sleep(UNUSED_TIMEOUT_S - 2)
        assert a.links.connected(B)  # it was used less than UNUSED_TIMEOUT_S ago
        await trio.sleep(LONG_S)
        a.links.send_raft(B, b"lost, but it opens the link")
        await trio.sleep(1)
        assert a.links.connected(B) and not b.raft


async def ask(node, number):
    assert await node.links.call(B, ReadIndex((number,)), deadline_s=1) == Index((number,))


@pytest.mark.parametrize("fault", ["down", "silent"])
async def test_a_request_fails_if_the_link_cannot_be_opened(tmp_path, autojump_clock, fault):
    async with wired(tmp_path) as (network, a, _b):
        trust(a)
        await trio.sleep(LONG_S)
        getattr(network, fault).add("b")
        for _ in range(2):
            started = trio.current_time()
            with pytest.raises(PeerUnreachable):
                await a.links.call(B, ReadIndex((1,)), deadline_s=1)
            assert trio.current_time() - started <= 1
        await trio.sleep(20)
        assert a.connections == [(B, True), (B, False)] and not a.links.reachable(B)
        network.down.clear()
        network.silent.clear()
        await trio.sleep(20)
        assert a.links.reachable(B)


async def test_a_request_to_a_removed_node_ends(tmp_path, autojump_clock):
    async with wired(tmp_path) as (network, a, _b):
        trust(a)
        await trio.sleep(LONG_S)
        network.silent.add("b")
        async with trio.open_nursery() as nursery:

            async def call():
                with pytest.raises(PeerUnreachable):
                    await a.links.call(B, ReadIndex((1,)), deadline_s=3600)

            nursery.start_soon(call)
            await trio.sleep(1)
            a.links.connect_to({})
            with trio.fail_after(1):
                while nursery.child_tasks:
                    await trio.sleep(0.1)


async def test_membership_decides_who_is_reachable(tmp_path, autojump_clock):
    async with wired(tmp_path) as (_, a, _b):
        assert a.links.reachable(B) and not a.links.reachable(A)
        trust(a, frozenset())
        assert a.links.connected(B) and not a.links.reachable(B)


async def test_gossip_uses_one_link_for_both_directions(tmp_path, autojump_clock):
    async with wired(tmp_path) as (network, a, b):
        b.links.connect_to({A: "a"})
        await b.connected(A)
        received = []
        for node in (a, b):
            trust(node)
            node.links.on_gossip(lambda sender, message: received.append((sender, message)))
        for _ in range(int(LONG_S)):
            a.links.send_gossip(B, b"ping")
            b.links.send_gossip(A, b"ack")
            await trio.sleep(1)
        assert sorted(received) == [(A, b"ping")] * int(LONG_S) + [(B, b"ack")] * int(LONG_S)
        assert len(network.cables) == 2
        assert a.links.connected(B) and not b.links.connected(A)  # the one with the lower id


async def test_gossip_opens_a_link(tmp_path, autojump_clock):
    async with wired(tmp_path) as (_, a, b):
        received = []
        b.links.on_gossip(lambda sender, message: received.append(message))
        trust(a)
        await trio.sleep(LONG_S)
        a.links.send_gossip(B, b"lost")
        await trio.sleep(1)
        a.links.send_gossip(B, b"arrives")
        a.links.send_gossip(b"x" * 16, b"to nobody")
        await trio.sleep(1)
        assert received == [b"arrives"]
