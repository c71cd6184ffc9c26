"""Names, firewalls, lost packets and further addresses, on a network in memory and in virtual time."""

import socket
from contextlib import asynccontextmanager

import pytest
import trio

from cluster.peers import messages, route_checks, sockets
from cluster.peers.errors import PeerSilent, PeerUnreachable
from cluster.peers.messages import FetchBlob, Index, ReadIndex
from tests.cluster.peers.faulty_links import Network
from tests.cluster.peers.linked_nodes import A, B, C, make_node
from tests.cluster.peers.linked_pair import answers

ADDRESSES = {A: "127.0.0.11:8002", B: "127.0.0.12:8002", C: "127.0.0.13:8002"}
NAMED = {B: "b.test:8002"}
MOVED = "127.0.0.112:8002"


class NameServer(trio.abc.HostnameResolver):
    def __init__(self):
        self.hosts, self.delay_s = {"b.test": ["127.0.0.12"]}, 0.0

    async def getaddrinfo(self, host, port, family=0, type=0, proto=0, flags=0):
        await trio.sleep(self.delay_s)
        if (numbers := self.hosts.get(host.decode())) is None:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, type, proto, "", (number, port)) for number in numbers]

    async def getnameinfo(self, sockaddr, flags):
        raise NotImplementedError


@pytest.fixture
async def names():
    server = NameServer()
    trio.socket.set_custom_hostname_resolver(server)
    return server


@asynccontextmanager
async def checking(directory, members, *, last_good=None, further=()):
    """Node a, which dials `members` and checks its routes to them."""
    async with trio.open_nursery() as nursery:
        network = Network(nursery)
        for node, address in ADDRESSES.items():
            network.nodes[address] = make_node(directory, node, transport=network.connect)
            network.nodes[address].links.serve(ReadIndex, answers)
        a = network.nodes[ADDRESSES[A]].links
        a.check_routes(last_good or {}, further)
        a.connect_to(members)
        await nursery.start(a.run)
        yield network, a
        nursery.cancel_scope.cancel()


async def until(condition):
    with trio.fail_after(120):
        while not condition():
            await trio.sleep(0.1)


def route(links, node=B):
    return links.statistics().peers[node]


async def test_a_slow_lookup_does_not_count_against_the_connection(tmp_path, autojump_clock, names):
    names.delay_s = 5.0
    async with checking(tmp_path, NAMED) as (network, a):
        await until(lambda: a.connected(B) and a.last_good)
        assert a.last_good == {NAMED[B]: ADDRESSES[B]}
        names.delay_s = 1e6
        await network.cables[0].cut()
        await network.cables[1].cut()
        await until(lambda: route(a).links_made == 2)


async def test_a_restarted_node_needs_no_name_server(tmp_path, autojump_clock, names):
    names.delay_s = 1e6
    async with checking(tmp_path, NAMED, last_good={NAMED[B]: ADDRESSES[B], "gone.test:1": MOVED}) as (_, a):
        await until(lambda: a.connected(B))
        await trio.sleep(60)
        assert not route(a).trouble and a.last_good == {NAMED[B]: ADDRESSES[B]}


async def test_a_name_is_looked_up_again_when_its_address_fails(tmp_path, autojump_clock, names):
    async with checking(tmp_path, NAMED) as (network, a):
        await until(lambda: a.last_good)
        network.nodes[MOVED] = network.nodes[ADDRESSES[B]]
        network.nodes[ADDRESSES[B]] = network.nodes[ADDRESSES[C]]  # another member has the old address now
        names.hosts["b.test"] = ["127.0.0.13", "127.0.0.112"]
        await until(lambda: a.last_good == {NAMED[B]: MOVED})


async def test_a_copy_whose_names_lead_elsewhere_does_not_call_the_originals(tmp_path, autojump_clock, names):
    names.hosts["b.test"], names.delay_s = ["127.0.0.112"], 5.0
    async with checking(tmp_path, NAMED, last_good={NAMED[B]: ADDRESSES[B]}) as (network, _):
        await trio.sleep(60)
        assert {address for _, address in network.dialled} == {MOVED}


async def test_failed_lookups_are_explained(autojump_clock, names):
    with pytest.raises(OSError, match=r"the name typo\.test is unknown; add it to the name server"):
        await sockets.connect("typo.test:8002", 3)
    names.delay_s = 1e6
    with pytest.raises(OSError, match=r"no name server answers for b\.test"):
        await sockets.connect(NAMED[B], 3)


async def test_further_addresses_lead_to_the_members_that_answer_there(tmp_path, autojump_clock):
    old = {B: "127.0.0.2:8002", C: "127.0.0.3:8002"}
    async with checking(tmp_path, old, further=[MOVED, *ADDRESSES.values()]) as (network, a):
        await until(lambda: a.connected(B) and a.connected(C))
        await trio.sleep(10)
        network.dialled.clear()
        await trio.sleep(60)
        assert MOVED not in dict(network.dialled).values(), "the search has ended"


async def test_a_firewall_for_new_connections_is_noticed(tmp_path, autojump_clock):
    async with checking(tmp_path, ADDRESSES) as (network, a):
        await until(lambda: a.connected(B))
        network.down.add(ADDRESSES[B])
        await until(lambda: route(a).trouble == "connection refused")
        assert a.connected(B) and not route(a, C).trouble
        network.down.clear()
        await until(lambda: not route(a).trouble)


async def test_a_failed_transfer_starts_a_check_before_it_is_due(tmp_path, autojump_clock, monkeypatch):
    monkeypatch.setattr(route_checks, "CHECK_INTERVAL_S", 1e6)
    async with checking(tmp_path, ADDRESSES) as (network, a):
        await until(lambda: a.connected(B))
        network.down.add(ADDRESSES[B])
        with pytest.raises(PeerUnreachable):
            async with a.stream(B, FetchBlob(b""), idle_s=5):
                pass
        await until(lambda: route(a).trouble == "connection refused")


@pytest.mark.parametrize("mtu", [576, 1420, 1499])
async def test_lost_packets_are_avoided_and_their_size_is_measured(tmp_path, autojump_clock, mtu):
    large = ReadIndex(tuple(range(5000)))
    async with checking(tmp_path, ADDRESSES) as (network, a):
        await until(lambda: a.connected(B))
        network.mtus[ADDRESSES[B]] = mtu
        with pytest.raises(PeerSilent):
            await a.call(B, large, deadline_s=1)
        await until(lambda: route(a).mtu)
        assert route(a).mtu == mtu and not route(a).trouble
        assert await a.call(B, large, deadline_s=1) == Index(large.partitions)
        assert not a.hindrance, "the fault may be at the other end"
        network.mtus[ADDRESSES[C]] = mtu
        await until(lambda: f"MTU of {mtu}" in a.hindrance)
        network.mtus.clear()
        await until(lambda: not route(a).mtu and not a.hindrance)


async def test_the_mtu_of_a_lost_peer_does_not_keep_a_node_from_leading(tmp_path, autojump_clock):
    async with checking(tmp_path, ADDRESSES) as (network, a):
        network.mtus.update({ADDRESSES[B]: 1420, ADDRESSES[C]: 1420})
        await until(lambda: a.hindrance)
        network.down.add(ADDRESSES[C])
        for cable in list(network.cables):
            await cable.cut()
        await until(lambda: route(a, C).trouble and a.connected(B))
        assert not a.hindrance


async def test_a_node_that_does_not_know_the_echo_passes_the_check(tmp_path, autojump_clock):
    async with checking(tmp_path, ADDRESSES) as (network, a):
        del network.nodes[ADDRESSES[B]].links._acceptor.stream_handlers[messages.Echo]
        await trio.sleep(60)
        assert (route(a).trouble, route(a).mtu, route(a).links_made) == ("", 0, 1)
        network.mtus[ADDRESSES[B]] = 1420
        await until(lambda: route(a).mtu == 1420)


async def test_slow_streams_go_on_and_others_wait_for_them(tmp_path, autojump_clock):
    async def blob(sender, request):
        yield bytes(600_000)

    async def fetch():
        async with a.stream(B, FetchBlob(b""), idle_s=5) as chunks:
            sizes.append(sum([len(chunk) async for chunk in chunks]))

    sizes = []
    async with checking(tmp_path, ADDRESSES) as (network, a):
        network.bytes_per_s = 30_000
        network.nodes[ADDRESSES[B]].links.serve_stream(FetchBlob, blob)
        async with trio.open_nursery() as nursery:
            for _ in range(6):
                nursery.start_soon(fetch)
    assert sizes == [600_000] * 6


async def test_a_link_survives_a_frame_that_takes_long(tmp_path, autojump_clock):
    async with checking(tmp_path, ADDRESSES) as (network, a):
        await until(lambda: route(a).round_trip_s is not None)
        network.bytes_per_s = 100_000
        a.send_raft(B, bytes(3 << 20))
        await until(lambda: network.nodes[ADDRESSES[B]].raft)
        assert route(a).links_made == 1
