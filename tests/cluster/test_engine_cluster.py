"""Several engines on real files: acknowledged commands reach all nodes, even if some nodes fail."""

import pytest
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Execute
from cluster.raft.ready import Lost, NotLeader
from tests.cluster.bank_machine import balance, encode
from tests.cluster.engine_fixture import identity, running_engines
from tests.cluster.single_engine import PARTITIONS


def balances(engine):
    with engine.snapshot() as rows:
        return [balance(rows, partition) for partition in range(PARTITIONS)]


@pytest.mark.slow
async def test_a_command_reaches_all_three_nodes(tmp_path):
    async with running_engines(tmp_path) as cluster:
        for partition in range(PARTITIONS):
            assert await cluster.do(partition, "add", partition) == partition
        await cluster.level()
        assert {tuple(balances(one)) for one in cluster.engines.values()} == {tuple(range(PARTITIONS))}


@pytest.mark.slow
async def test_messages_reach_destinations_led_by_other_nodes(tmp_path):
    async with running_engines(tmp_path) as cluster:
        await cluster.engines[0].transfer(1, identity(1))
        while not cluster.engines[1].leads(1):
            await trio.sleep(0.005)

        async def carry(destination, command):
            leader = await cluster.leader(destination)
            return (await leader.propose(destination, command)).cursors

        for engine in cluster.engines.values():
            engine.deliver_with(carry)
        await cluster.do(0, "add", 50)
        for _ in range(10):
            await cluster.do(0, "give", 1, 2)
        await (await cluster.leader(0)).at_rest()
        await cluster.level()
        assert {tuple(balances(one)[:2]) for one in cluster.engines.values()} == {(30, 20)}


@pytest.mark.slow
@pytest.mark.parametrize("number", [0, 1])
async def test_a_restarted_node_catches_up(tmp_path, number):
    async with running_engines(tmp_path) as cluster:
        for partition in range(PARTITIONS):
            await cluster.do(partition, "add", 1)
        cluster.stop(number)
        for partition in range(PARTITIONS):
            assert await cluster.do(partition, "add", 10) == 11
        await cluster.start(number)
        await cluster.level()
        assert balances(cluster.engines[number]) == [11] * PARTITIONS


@pytest.mark.slow
async def test_without_a_majority_commands_fail_and_reads_work(tmp_path):
    async with running_engines(tmp_path) as cluster:
        await cluster.do(3, "add", 7)
        await cluster.level()
        cluster.stop(0)
        cluster.stop(1)
        left = cluster.engines[2]
        while left.leader_status(3).leader is not None:
            await trio.sleep(0.01)
        with pytest.raises(NotLeader):
            await left.propose(3, cluster.nodes[2].command("add", 1))
        with pytest.raises(NotLeader):
            await left.read_index(3)
        assert balances(left)[3] == 7


@pytest.mark.slow
async def test_a_watch_finds_commands_of_another_leader(tmp_path):
    async with running_engines(tmp_path) as cluster:
        leader = await cluster.leader(2)
        other = next(one for one in cluster.engines.values() if one is not leader)
        command = Execute(now_ms(), 1, bytes(16), 0, b"i" * 16, b"", encode(["add", 4]))
        with other.watch(2, command.id, other.leader_status(2).term) as watch:
            applied = await leader.propose(2, command)
            seen = await watch.outcome()
        assert (seen.index, seen.outcome) == (applied.index, applied.outcome)


@pytest.mark.slow
async def test_a_watch_detects_a_lost_command(tmp_path):
    async with running_engines(tmp_path) as cluster:
        leader = await cluster.leader(2)
        other = next(one for one in cluster.engines.values() if one is not leader)
        with other.watch(2, b"n" * 16, other.leader_status(2).term) as watch:
            cluster.stop(leader.me[0] - 1)
            with pytest.raises(Lost):
                await watch.outcome()


@pytest.mark.slow
async def test_a_command_of_a_disconnected_leader_has_one_outcome(tmp_path):
    async with running_engines(tmp_path) as cluster:
        leader = await cluster.leader(4)
        number = leader.me[0] - 1
        cluster.cut = {(number, other) for other in range(3)} | {(other, number) for other in range(3)}
        fate = []

        async def ask():
            try:
                fate.append(await leader.propose(4, cluster.nodes[number].command("add", 1)))
            except Lost as lost:
                fate.append(lost)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(ask)
            while not any(one.leads(4) for one in cluster.engines.values() if one is not leader):
                await trio.sleep(0.01)
            cluster.cut = set()
        assert isinstance(fate[0], Lost)
        assert await cluster.do(4, "add", 10) == 10


async def test_a_read_index_covers_all_acknowledged_writes(tmp_path):
    async with running_engines(tmp_path) as cluster:
        leader = await cluster.leader(5)
        other = next(one for one in cluster.engines.values() if one is not leader)
        for amount in range(1, 20):
            total = await cluster.do(5, "add", 1)
            await other.reached(5, await leader.read_index(5))
            assert balances(other)[5] == total == amount


@pytest.mark.slow
async def test_a_disconnected_leader_confirms_no_read(tmp_path):
    """Only the members of the group know whether they elected another leader. The members of the cluster are
    stored in other rows, which may be older or newer."""
    async with running_engines(tmp_path) as cluster:
        leader = await cluster.leader(4)
        number = leader.me[0] - 1
        cluster.cut = {(number, other) for other in range(3)} | {(other, number) for other in range(3)}
        leader.set_peers(())
        with pytest.raises(NotLeader):
            await leader.read_index(4)
