"""A single node runs Raft and apply in its event loop while several clients write, and keeps all promises."""

import threading

import pytest
import trio

from cluster.replication import apply_thread
from storage.journal import Journal
from storage.shard import Shard
from tests.cluster.bank_machine import Bank, Bug, balance, decode
from tests.cluster.single_engine import PARTITIONS, Node, running
from tests.cluster.test_engine import COMMIT_ON_DEMAND


def is_in_loop():
    return threading.current_thread() is threading.main_thread()


class WatchedBank(Bank):
    def _where(self, apply):
        """Add 1 here and in the next partition, and return whether the event loop has applied that."""
        self._add(apply, 1)
        self._tell(apply, (apply.partition + 1) % PARTITIONS, "pay", 1)
        return is_in_loop()

    def _bug_in_loop(self, apply):
        return is_in_loop() and self._bug(apply)


async def together(node, word="where", early=True):
    """Propose a command to each partition in the same round of the event loop, and return the results."""
    results = []

    async def propose(partition):
        applied = await node.engine.propose(partition, node.command(word), early=early)
        results.append(decode(applied.outcome.result))

    async with trio.open_nursery() as nursery:
        for partition in range(PARTITIONS):
            nursery.start_soon(propose, partition)
    return results


async def until_in_loop(node):
    """Return the number of rounds until the event loop has applied commands."""
    rounds = 1
    while not any(await together(node)):
        await node.engine.at_rest()
        rounds += 1
    return rounds


@pytest.mark.parametrize("borrowed_ms", [5, 0])
async def test_loop_and_threads_take_turns_and_only_threads_write(tmp_path, monkeypatch, borrowed_ms):
    def only_in_threads(method):
        def checked(*arguments, **options):
            assert not is_in_loop()
            return method(*arguments, **options)

        return checked

    monkeypatch.setattr(apply_thread, "BORROWED_MS_MAX", borrowed_ms)
    async with running(Node(tmp_path / "n", machine=WatchedBank(), segment_bytes=16 << 10)) as node:
        with monkeypatch.context() as patch:
            for owner, name in ((Journal, "_append"), (Journal, "_add_segment"), (Shard, "begin")):
                patch.setattr(owner, name, only_in_threads(getattr(owner, name)))
            rounds = 0
            for _ in range(10):
                rounds += await until_in_loop(node) + await until_in_loop(node) + 1
                assert not any(await together(node, early=False))
                await node.engine.propose(0, node.command("refuse"), early=True)  # scans, and rolls back
            await node.engine.at_rest()
        assert node.balances() == [2 * rounds] * PARTITIONS


async def test_results_of_the_loop_are_committed_without_a_reader(tmp_path):
    async with running(Node(tmp_path / "n", machine=WatchedBank())) as node:
        rounds = await until_in_loop(node)
        while node.balances() != [2 * rounds] * PARTITIONS:
            await trio.sleep(0.005)


async def test_results_of_the_loop_survive_a_crash_before_their_commit(tmp_path):
    async with running(Node(tmp_path / "n", machine=WatchedBank(), settings=COMMIT_ON_DEMAND)) as node:
        rounds = await until_in_loop(node)
        while node.engine.messages_queued:
            await trio.sleep(0.001)
        image = node.crash_image(tmp_path / "image")
    async with running(Node(image, machine=WatchedBank())) as node:
        await node.engine.at_rest()
        assert node.balances() == [2 * rounds] * PARTITIONS


async def test_a_backup_has_the_results_of_the_loop_which_applies_nothing_during_its_pause(tmp_path):
    node = Node(tmp_path / "n", shards=1, machine=WatchedBank(), settings=COMMIT_ON_DEMAND)
    async with running(node), trio.open_nursery() as nursery:
        rounds, engine = await until_in_loop(node), node.engine
        while engine.messages_queued:
            await trio.sleep(0.001)

        async def write():
            applied = engine.applied_index(0)
            nursery.start_soon(together, node)
            while not engine._apply_threads[0].backlog_bytes:
                await trio.sleep(0.001)
            assert engine.applied_index(0) == applied

        (frozen,) = await engine.freeze(write)
        assert balance(frozen, 0) == 2 * rounds
        frozen.close()


async def test_a_bug_in_the_loop_stops_the_engine_and_commits_nothing(tmp_path):
    with pytest.raises(BaseExceptionGroup) as raised:
        async with running(Node(tmp_path / "n", machine=WatchedBank())) as node:
            while True:
                await together(node, "bug_in_loop")
                await node.engine.at_rest()
    assert raised.group_contains(Bug)
    node = Node(tmp_path / "n")
    assert node.balances() == [0] * PARTITIONS
    node.close()
