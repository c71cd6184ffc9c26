"""How real nodes confirm reads: by the terms of two voters, or else by a round of heartbeats."""

import pytest
import trio

from cluster.peers.messages import CompareTerms
from cluster.routing.shared_requests import OVERTIME_S, SharedRequests
from tests.cluster.cluster_fixture import add, formed
from tests.cluster.test_router import P, make_older, patience, three  # noqa: F401


def rounds_of(leader, monkeypatch):
    """Return a list that gets the partition of each round of heartbeats for a read."""
    rounds, read_index = [], leader.engine.read_index
    monkeypatch.setattr(leader.engine, "read_index", lambda p: (rounds.append(p), read_index(p))[1])
    return rounds


async def read_everywhere(cluster):
    for node in cluster.nodes:
        leader = cluster.leader(P)
        await leader.router.execute(P, add())
        assert await node.router.catch_up(P)
        assert node.balance(P) == leader.balance(P)


@pytest.mark.slow
async def test_two_of_three_voters_need_no_round(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.routing.read_index.COMPARE_TIMEOUT_S", 10.0)
    async with three(tmp_path) as (cluster, leader, *_):
        rounds = rounds_of(leader, monkeypatch)
        await read_everywhere(cluster)
        assert rounds == []


@pytest.mark.slow
async def test_older_nodes_confirm_with_a_round_and_are_not_asked_again(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.routing.read_index.COMPARE_TIMEOUT_S", 10.0)
    monkeypatch.setattr("cluster.routing.read_index.AVOID_S", 3600)
    async with three(tmp_path) as (cluster, leader, follower, _other):
        for node in cluster.nodes:
            make_older(node)
        rounds = rounds_of(leader, monkeypatch)
        await read_everywhere(cluster)
        assert rounds == [P] * 3
        requests = follower.router.statistics().read_index_requests
        assert await follower.router.catch_up(P)
        assert follower.router.statistics().read_index_requests == requests + 1


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "voters", "with_a_round"), [(4, 3, 1), (5, 5, 5)])
async def test_learners_and_five_voters_need_a_round(tmp_path, monkeypatch, nodes, voters, with_a_round):
    monkeypatch.setattr("cluster.routing.read_index.COMPARE_TIMEOUT_S", 10.0)
    async with formed(tmp_path, nodes, voters) as cluster:
        await cluster.level()
        rounds = rounds_of(cluster.leader(P), monkeypatch)
        await read_everywhere(cluster)
        assert len(rounds) == with_a_round


@pytest.mark.slow
async def test_a_leader_asks_its_group_after_a_silence_and_then_prefers_the_other_follower(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("cluster.routing.read_index.AVOID_S", 3600)
    async with three(tmp_path) as (_, leader, *followers):
        partners, call = [], leader.links.call

        def noted(node, request, **options):
            partners.extend([node] * isinstance(request, CompareTerms))
            return call(node, request, **options)

        monkeypatch.setattr(leader.links, "call", noted)
        for node in followers:
            node.links.serve(CompareTerms, lambda *_: trio.sleep_forever())
        assert await leader.router.catch_up(P) and await leader.router.catch_up(P)
        assert sorted(partners) == sorted(node.me for node in followers)


async def shared_by(*readers):
    """Start one of the readers each second. Returns the requests, which take 10 s each, and for each reader
    the number of the request that answered it, and the time."""
    requests, answers = [], {}

    async def send(_node, partitions, timeout_s):
        requests.append(sorted(partitions))
        await trio.sleep(timeout_s)
        return [len(requests)] * len(partitions)

    async def read(name, partition, patience_s):
        with trio.move_on_after(patience_s):
            answers[name] = (await shared.ask(b"n", (partition,), 10)).get(partition), trio.current_time()

    shared = SharedRequests(send)
    async with trio.open_nursery() as nursery:
        for reader in readers:
            nursery.start_soon(read, *reader)
            await trio.sleep(1)
    return requests, answers


async def test_a_request_under_way_serves_no_later_reader_and_outlasts_its_sender(autojump_clock):
    requests, answers = await shared_by(
        ("first", 1, 99), ("sender", 2, 19 - OVERTIME_S / 2), ("later", 1, 99)
    )
    assert requests == [[1], [1, 2]]
    assert (answers["first"], answers["later"]) == ((1, 10), (2, 20))


@pytest.mark.parametrize("patience_s", [2, 12], ids=["before it sends", "after it has sent"])
async def test_a_sender_leaves_soon_after_its_deadline(autojump_clock, patience_s):
    _, answers = await shared_by(("first", 1, 99), ("sender", 2, patience_s), ("later", 1, 99))
    assert answers["sender"] == answers["later"] == (None, 1 + patience_s + OVERTIME_S)
