"""Links through a third node while the network between two nodes is broken, in virtual time."""

from contextlib import asynccontextmanager

import pytest
import trio

from cluster.peers.client import DIRECT_RETRY_DELAY_S
from cluster.peers.errors import PeerUnreachable
from cluster.peers.messages import FetchBlob, Index, ReadIndex
from cluster.peers.tunnels import TUNNEL_LEVEL
from cluster.routing.forwarding_state import LEADERLESS_TIMEOUT_MS
from tests.cluster.peers.faulty_links import Network
from tests.cluster.peers.linked_nodes import A, B, C, make_node
from tests.cluster.peers.linked_pair import answers

ADDRESSES = {A: "a", B: "b", C: "c"}
BLOB = bytes(range(256)) * 1024


async def sends_blob(_sender, _request):
    yield BLOB


@asynccontextmanager
async def triangle(directory, *, helper_level=TUNNEL_LEVEL):
    """Three nodes, each with its own view of the network. Node a dials b and c, and c dials b."""
    async with trio.open_nursery() as nursery:
        networks, nodes = {}, {}
        for node, name in ADDRESSES.items():
            networks[name] = Network(nursery)
            networks[name].nodes = nodes
            level = helper_level if node == C else TUNNEL_LEVEL
            nodes[name] = make_node(directory, node, level=level, transport=networks[name].connect)
            nodes[name].links.allow_tunnels(lambda: True)
            await nursery.start(nodes[name].links.run)
        a, b, c = nodes.values()
        b.links.serve(ReadIndex, answers)
        b.links.serve_stream(FetchBlob, sends_blob)
        a.links.connect_to({B: "b"})
        c.links.connect_to({B: "b"})
        await a.connected(B)
        a.links.connect_to(ADDRESSES)
        await a.connected(C)
        await c.connected(B)
        yield networks, a, b
        nursery.cancel_scope.cancel()


async def cut(network, fault="down"):
    """Break the first connection, which leads to b, and all later ones to b."""
    getattr(network, fault).add("b")
    if fault == "down":
        await network.cables[0].cut()
    else:
        network.cables[0].stall()


def route(node):
    return node.links.statistics().peers[B].through


@pytest.mark.parametrize("fault", ["down", "silent"])
async def test_all_traffic_takes_a_tunnel_until_the_link_is_repaired(tmp_path, autojump_clock, fault):
    async with triangle(tmp_path) as (networks, a, b):
        await trio.sleep(0.5)
        await cut(networks["a"], fault)
        await trio.sleep(LEADERLESS_TIMEOUT_MS / 1000)
        assert route(a) == C and a.links.reachable(B)
        assert await a.links.call(B, ReadIndex((7,)), deadline_s=1) == Index((7,))
        async with a.links.stream(B, FetchBlob(b"h" * 32), idle_s=1) as chunks:
            assert b"".join([chunk async for chunk in chunks]) == BLOB
        a.links.send_raft(B, b"frame")
        await b.until(lambda: b.raft == [(A, b"frame")])
        getattr(networks["a"], fault).clear()
        changes = len(a.connections)
        await trio.sleep(5 * DIRECT_RETRY_DELAY_S)
        assert route(a) == b"" and len(a.connections) == changes  # the link never counted as lost
        assert await a.links.call(B, ReadIndex((8,)), deadline_s=1) == Index((8,))


@pytest.mark.parametrize("reason", ["old helper", "helper is cut off too", "not allowed", "dead by gossip"])
async def test_a_node_stays_unreachable_without_a_usable_helper(tmp_path, autojump_clock, reason):
    level = TUNNEL_LEVEL - (reason == "old helper")
    async with triangle(tmp_path, helper_level=level) as (networks, a, _b):
        if reason == "helper is cut off too":
            await cut(networks["c"])
        a.links.allow_tunnels(lambda: reason != "not allowed")
        a.links.ask_membership(lambda node: reason != "dead by gossip")
        await cut(networks["a"])
        await trio.sleep(3)
        assert not a.links.reachable(B)
        with pytest.raises(PeerUnreachable, match="connection refused"):
            await a.links.call(B, ReadIndex((7,)), deadline_s=1)
