"""The engine of a single node on real files: results, visibility of writes, load limits, and listeners."""

import os
import threading
import time
from functools import partial

import msgspec
import pytest
import trio
import trio.testing

from cluster.partition import change_stream, commands, outbox_relay
from cluster.partition.apply import Partition
from cluster.partition.commands import Declined, Deliver, Delivery, Digest, Execute
from cluster.partition.keys import DEDUP_RESULTS, INBOX_CURSORS, OUTBOX, InboxCursorKey
from cluster.replication import engine, raft_thread
from cluster.replication.applier import ApplySettings
from cluster.replication.engine import Engine, Overloaded
from storage.ids import compose
from storage.keys import partition_range
from storage.rows import Overlay
from tests.cluster.bank_machine import Bank, balance, decode, encode
from tests.cluster.single_engine import PARTITIONS, Node, running
from tests.partition_fixture import Partitions

LONG_S = 60.0
LONG_MS = 60_000
# Under load, nothing is committed before a reader waits for it.
COMMIT_ON_DEMAND = ApplySettings(commit_delay_ms=LONG_MS, linger_ms=LONG_MS, commit_rows=10**9)


def propose_many(node, nursery, count, *body, partition=0):
    """Propose `count` commands at once. Return the list to which their results are added."""
    results = []

    async def one():
        results.append(await node.do(partition, *body))

    for _ in range(count):
        nursery.start_soon(one)
    return results


# --- single commands ---------------------------------------------------------------------------------
async def test_an_acknowledged_write_can_be_read_at_once(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        for amount in (5, 6):
            expected = node.balances()[3] + amount
            assert await node.do(3, "add", amount) == expected
            assert node.balances()[3] == expected
        applied = await node.engine.propose(3, node.command("give", 1, 99))
        assert isinstance(applied.outcome, Declined)
        assert applied.index == 4  # the first entry of each leader is a no-op
        assert node.engine.applied_index(3) == node.engine.committed_index(3) == 4
        assert node.engine.applied_index(1) == 1


async def test_each_partition_is_stored_in_its_shard(tmp_path):
    async with running(Node(tmp_path / "n", shards=4)) as node:
        for partition in range(PARTITIONS):
            await node.do(partition, "add", 1)
        for number, shard in enumerate(node.shards):
            with shard.reading() as rows:
                held = [p for p in range(PARTITIONS) if next(rows.scan(*partition_range(p)), None)]
            assert held == [number, number + 4]


@pytest.mark.parametrize("count", [3, 6])
def test_the_number_of_shards_must_be_a_power_of_two(count):
    with pytest.raises(ValueError, match="power of two"):
        Engine(None, [None] * count, {})


async def test_a_command_over_the_size_limit_raises(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        with pytest.raises(AssertionError, match="bytes"):
            await node.do(0, "say", "x" * commands.COMMAND_BYTES_MAX)
        await node.do(0, "add", 1)


# --- messages and work -------------------------------------------------------------------------------
async def test_a_delivered_message_is_visible(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        await node.do(0, "add", 50)
        applied = await node.engine.propose(0, node.command("give", 1, 20))
        (message,) = applied.sent
        mark = (0, message.destination, message.delivery.sequence)
        await node.engine.taken(mark)
        await node.engine.visible(1)
        assert node.balances()[:2] == [30, 20]
        await node.engine.taken(mark)  # delivered before, so this returns at once
        await node.engine.taken((7, 7, 7))  # a message that never existed
        await node.engine.at_rest()
        with node.engine.snapshot() as rows:
            assert list(OUTBOX.scan(rows, 0)) == []
        statistics = node.engine.statistics()
        assert (statistics.messages_queued, statistics.proposals, statistics.work) == (0, 0, 0)


async def test_work_continues_until_it_is_finished(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        for partition in (0, 1, 2):
            await node.do(partition, "work", "work", 5 + partition)
            await node.do(partition, "work", "refuse", 1)
            await node.do(partition, "work", "work", 1)
        await node.engine.at_rest()
        assert node.balances()[:3] == [6, 7, 8]
        assert node.engine.dead_letters() == {0: 1, 1: 1, 2: 1}
        assert node.engine.statistics().dead_letters == 3


async def test_concurrent_transfers_keep_the_total(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        for partition in range(PARTITIONS):
            await node.do(partition, "add", 100)
        async with trio.open_nursery() as nursery:
            for number in range(300):
                body = ("give", (number * 5 + 1) % PARTITIONS, number % 7)
                nursery.start_soon(node.engine.propose, number % PARTITIONS, node.command(*body))
        await node.engine.at_rest()
        assert sum(node.balances()) == 100 * PARTITIONS
        statistics = node.engine.statistics()
        assert statistics.messages_queued == 0
        assert statistics.journal_batches < statistics.journal_entries == statistics.applied - PARTITIONS


# --- load --------------------------------------------------------------------------------------------
async def test_under_load_results_come_before_the_commit_and_readers_wait_for_it(tmp_path):
    settings = msgspec.structs.replace(COMMIT_ON_DEMAND, early_results_from=1)  # however small a batch is
    node = Node(tmp_path / "n", settings=settings)
    async with trio.open_nursery() as proposers, running(node):
        results = propose_many(node, proposers, 100, "add", 1)
        while len(results) < 100:
            await trio.sleep(0.001)
        assert node.balances()[0] == 0
        assert node.engine.committed_index(0) <= 1
        assert node.journal.statistics().records == 100 + 2 * PARTITIONS  # already durable in the journal
        # this partition is in another shard, so there is nothing to wait for
        await node.engine.visible(1, 3)
        assert node.balances()[0] == 0
        async with trio.open_nursery() as readers:
            for _ in range(50):
                readers.start_soon(node.engine.visible, 0, 2)
        assert node.balances()[0] == 100
        assert node.engine.statistics().commits <= 3
        await node.engine.visible(0)
    assert sorted(results) == list(range(1, 101))


@pytest.mark.parametrize("wait", ["reached", "taken"])
async def test_listeners_get_changed_rows_before_waiting_readers_continue(tmp_path, wait):
    """The shard's thread has committed, but its report is not processed yet. A reader that continued now
    could find old data in caches that the listeners have not updated."""
    received = []
    async with running(Node(tmp_path / "n")) as node:
        engine = node.engine
        engine.set_peers([b"p" * 16])  # the node that may have sent the message
        engine.on_rows(received.extend)
        message = Delivery(4, 0, 1, encode(("note", b"x")))
        engine.submit(2, Deliver(0, 1, b"r" * 16, (message,)), None)
        engine._input._batches.flush()
        ends = time.monotonic() + LONG_S
        while engine._apply_threads[0].committed[2] < 2 and time.monotonic() < ends:
            time.sleep(0.001)  # blocks the event loop, so the report is not processed
        assert engine.committed_index(2) < 2
        await (engine.reached(2, 2) if wait == "reached" else engine.taken((4, 2, 1)))
        assert received
        assert engine.committed_index(2) == 2


async def test_a_single_command_after_the_load_commits_all_earlier_ones(tmp_path):
    node = Node(tmp_path / "n", settings=COMMIT_ON_DEMAND)
    async with trio.open_nursery() as proposers:
        results = propose_many(node, proposers, 60, "add", 1)
        await trio.testing.wait_all_tasks_blocked()
        async with running(node):
            while len(results) < 60:
                await trio.sleep(0.001)
            await node.do(0, "add", 1)
            assert node.balances()[0] == 61


@pytest.mark.parametrize("settings", [ApplySettings(commit_delay_ms=20), ApplySettings(commit_rows=10)])
async def test_under_load_commits_happen_after_a_time_or_a_number_of_rows(tmp_path, settings):
    node = Node(tmp_path / "n", settings=settings)
    async with trio.open_nursery() as proposers:
        propose_many(node, proposers, 60, "mint", 1)
        propose_many(node, proposers, 60, "tell", 0, "note", b"x")
        await trio.testing.wait_all_tasks_blocked()
        async with running(node):
            while node.engine.committed_index(0) < 120:
                await trio.sleep(0.001)


async def test_a_cancelled_caller_does_not_cancel_its_command(tmp_path):
    node = Node(tmp_path / "n")
    async with trio.open_nursery() as nursery:
        results = propose_many(node, nursery, 5, "add", 1)
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    assert results == []
    async with running(node):
        with trio.move_on_after(0) as scope:
            await node.do(0, "add", 1)
        assert scope.cancelled_caught
        assert await node.do(0, "add", 1) == 7  # the commands of the cancelled callers took effect
        await node.engine.at_rest()
        assert node.engine.statistics().proposals == 0


async def test_a_cancelled_reader_does_not_affect_others(tmp_path):
    node = Node(tmp_path / "n", settings=COMMIT_ON_DEMAND)
    async with trio.open_nursery() as proposers:
        results = propose_many(node, proposers, 60, "add", 1)
        await trio.testing.wait_all_tasks_blocked()
        async with running(node):
            while len(results) < 60:
                await trio.sleep(0.001)
            for wait in (node.engine.at_rest, lambda: node.engine.visible(0)):
                with trio.move_on_after(0):
                    await wait()
            await node.engine.visible(0)
            await node.engine.at_rest()
            assert node.balances()[0] == 60


async def test_commands_over_the_limit_are_rejected(tmp_path, monkeypatch):
    monkeypatch.setattr(engine, "PROPOSALS_MAX", 10)
    node = Node(tmp_path / "n")
    async with trio.open_nursery() as nursery:
        results = propose_many(node, nursery, 10, "add", 1)
        await trio.testing.wait_all_tasks_blocked()
        with pytest.raises(Overloaded, match="10 commands"):
            await node.do(0, "add", 1)
        async with running(node):
            while len(results) < 10:
                await trio.sleep(0.001)
            assert await node.do(0, "add", 1) == 11


async def test_commands_are_rejected_while_too_many_messages_wait(tmp_path, monkeypatch):
    async with running(Node(tmp_path / "n")) as node:
        monkeypatch.setattr(outbox_relay, "QUEUED_MAX", 0)
        with pytest.raises(Overloaded, match="messages"):
            await node.do(0, "add", 1)
        monkeypatch.undo()
        assert await node.do(0, "add", 1) == 1


class BlockedBank(Bank):
    """Applies commands only after the test allows it."""

    def __init__(self):
        self.may = threading.Event()

    def execute(self, apply, body):
        assert self.may.wait(LONG_S)
        return super().execute(apply, body)


async def test_unapplied_entries_are_limited(tmp_path, monkeypatch):
    monkeypatch.setattr(raft_thread, "BACKLOG_BYTES_MAX", 500)
    held = BlockedBank()
    async with running(Node(tmp_path / "n", machine=held)) as node:
        writer, shard = node.engine._raft_thread, node.engine._apply_threads[0]
        async with trio.open_nursery() as nursery:
            while shard.backlog_bytes <= raft_thread.BACKLOG_BYTES_MAX:
                propose_many(node, nursery, 1, "add", 1)
                await trio.sleep(0.001)
            accepted = writer.entries
            results = propose_many(node, nursery, 50, "add", 1)
            await trio.sleep(5 * raft_thread.BACKLOG_POLL_S)
            assert (
                writer.entries <= accepted + 2
            )  # the entries that were accepted before the limit was reached
            held.may.set()
        assert len(results) == 50
        assert shard.backlog_bytes == 0


async def test_queued_raft_frames_are_limited_in_bytes(tmp_path, monkeypatch):
    monkeypatch.setattr(raft_thread, "FRAMES_WAITING_BYTES_MAX", 1000)
    node = Node(tmp_path / "n")
    for size in (2000, 1, 2000):  # a single frame may be of any size
        node.engine.frame(b"p" * 16, bytes(size))
    assert node.engine.statistics().frames_dropped == 2
    async with running(node):
        await node.do(0, "add", 1)
        node.engine.frame(b"p" * 16, bytes(999))
        node.engine.frame(b"p" * 16, b"")
        assert node.engine.statistics().frames_dropped == 2


# --- listeners and change streams --------------------------------------------------------------------
async def test_listeners_get_readable_changes_in_order(tmp_path):
    node = Node(tmp_path / "n", settings=ApplySettings(commit_delay_ms=5))
    received = []

    def listener(changes):
        for change in changes:
            received.append((change.partition, change.offset, change.body))
            with node.engine.snapshot() as rows:
                assert next(change_stream.read_from(rows, change.partition, change.offset)) == change

    node.engine.on_changes(listener)
    async with running(node):
        async with trio.open_nursery() as nursery:
            for partition in (0, 1):
                propose_many(node, nursery, 150, "say", "x", partition=partition)
        await node.engine.at_rest()
    for partition in (0, 1):
        assert [offset for p, offset, _ in received if p == partition] == list(range(1, 151))


async def test_all_old_changes_are_deleted(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        async with trio.open_nursery() as nursery:
            for number in range(1200):
                command = node.command("say", "old", now=1_500_000_000_000 + number)
                nursery.start_soon(node.engine.propose, 5, command)
        await node.do(5, "say", "new")
        await node.engine.at_rest()
        node.engine.task_runner.delete_expired()
        await node.engine.at_rest()
        with node.engine.snapshot() as rows:
            assert [p.offset for p in change_stream.read_from(rows, 5, 1)] == [1201]


async def test_all_old_results_for_retries_are_deleted(tmp_path):
    scope = compose(5, 5, 1)
    async with running(Node(tmp_path / "n")) as node:
        async with trio.open_nursery() as nursery:
            for number in range(500):
                command = node.command("say", "old", now=1_500_000_000_000 + number)
                command = msgspec.structs.replace(command, scope=scope, id=number.to_bytes(16, "big"))
                nursery.start_soon(node.engine.propose, 5, command)
        await node.engine.at_rest()
        with node.engine.snapshot() as rows:
            assert len(list(DEDUP_RESULTS.scan(rows, scope))) == 500
        node.engine.task_runner.delete_expired()
        await node.engine.at_rest()
        with node.engine.snapshot() as rows:
            assert not list(DEDUP_RESULTS.scan(rows, scope))


# --- consistent copies -------------------------------------------------------------------------------
def frozen_sum(frozen):
    """Return the total of all balances and undelivered transfers in one copy of all shards."""
    rows = FrozenRows(frozen)
    total = 0
    for partition in range(PARTITIONS):
        total += balance(rows, partition)
        for key, row in OUTBOX.scan(rows, partition):
            accepted = INBOX_CURSORS.get(rows, InboxCursorKey(key.destination, partition))
            if key.sequence > (accepted.sequence if accepted else 0):
                total += decode(row.body)[1]
    return total


class FrozenRows:
    """A Reader over frozen shards."""

    def __init__(self, frozen):
        self._frozen = frozen

    def scan(self, start, stop, *, reverse=False):
        return self._frozen[start[1] % len(self._frozen)].scan(start, stop)

    def get(self, key):
        return next((value for _, value in self.scan(key, key + b"\0")), None)


@pytest.mark.slow
async def test_a_frozen_copy_is_consistent_during_transfers(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        for partition in range(PARTITIONS):
            await node.do(partition, "add", 1000)

        async def move(start):
            number = start
            while True:
                body = ("give", (number * 3 + 1) % PARTITIONS, 1 + number % 9)
                await node.engine.propose(number % PARTITIONS, node.command(*body))
                number += 1

        async with trio.open_nursery() as nursery:
            for start in range(80):  # enough transfers for a batch to wait at all times
                nursery.start_soon(move, start)
            for _ in range(8):
                commits = node.engine.statistics().commits
                with trio.fail_after(LONG_S):  # the apply threads continue
                    while node.engine.statistics().commits == commits:
                        await trio.sleep(0.005)
                frozen = await node.engine.freeze()
                assert len(frozen) == 2
                assert frozen_sum(frozen) == 1000 * PARTITIONS
                for shard in frozen:
                    shard.close()
                assert node.engine.statistics().commits > commits
            nursery.cancel_scope.cancel()
        await node.engine.at_rest()
        assert sum(node.balances()) == 1000 * PARTITIONS


async def test_two_copies_can_be_frozen_at_the_same_time(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        await node.do(0, "add", 5)
        cuts = []

        async def freeze():
            cuts.append(await node.engine.freeze())

        async with trio.open_nursery() as nursery:
            nursery.start_soon(freeze)
            nursery.start_soon(freeze)
        assert [balance(FrozenRows(cut), 0) for cut in cuts] == [5, 5]
        for shard in (shard for cut in cuts for shard in cut):
            shard.close()


async def test_a_cancelled_freeze_lets_the_apply_threads_go_on(tmp_path):
    async with running(Node(tmp_path / "n")) as node:
        for _ in range(20):
            with trio.move_on_after(0):
                await node.engine.freeze()
        assert await node.do(0, "add", 1) == 1
        for _ in range(30):  # an open reader would keep old pages from being reused
            await node.do(0, "rows", 1500)
        assert node.shards[0].statistics().used_bytes < 4 << 20


# --- digests -----------------------------------------------------------------------------------------
async def test_digests_of_files_and_memory_are_equal(tmp_path):
    cluster = Partitions(Bank(), partitions=PARTITIONS)
    async with running(Node(tmp_path / "n")) as node:
        cluster._partitions[0].skip_entry(1, node.engine.leader_status(0).term)
        bodies = [("add", 9), ("mint", 3), ("say", "x"), ("rows", 5), ("refuse",), ("work", "work", 2)]
        for number, body in enumerate(bodies[:-1]):
            identity = bytes([number] * 16)
            command = Execute(cluster.now + number, 1, bytes(16), 1 << 40, identity, b"", encode(body))
            applied = await node.engine.propose(0, command)
            assert applied == cluster.apply(0, command)
        outcome = (await node.engine.propose(0, Digest())).outcome
        assert outcome == cluster.apply(0, Digest()).outcome
        await node.engine.at_rest()
        with node.shards[0].reading() as rows:
            assert Partition.load(0, Bank(), rows).digest(Overlay(rows)) == cluster.digest(0)


# --- early results -----------------------------------------------------------------------------------
async def add_together(node, *early):
    """Propose commands in the same round of the event loop."""
    async with trio.open_nursery() as proposers:
        for is_early in early:
            command = Execute(1, 1, os.urandom(16), 0, os.urandom(16), b"", encode(("add", 1)))
            proposers.start_soon(partial(node.engine.propose, 0, command, early=is_early))


async def test_the_engine_knows_which_rows_early_results_have_changed(tmp_path):
    written = []
    async with running(Node(tmp_path / "n", settings=COMMIT_ON_DEMAND)) as node:
        engine = node.engine
        engine.on_rows(written.extend)
        await add_together(node, True)
        assert node.balances()[0] == 1  # a single client reads its write at once
        account = min(written)
        for _ in range(100):  # the threads may split a batch
            if engine.readable(0):
                await add_together(node, True, True, True)
        assert not engine.readable(0)
        assert not engine.commits.shows([account])
        assert engine.commits.shows([account + b"other"])
        for key, is_shown in ((account, False), (account + b"other", True)):
            assert await engine.commits.shows_as_of(0, engine.applied_index(0), [key]) is is_shown
        assert not engine.readable(0)  # that caused no commit
        await add_together(node, False)
        assert engine.readable(0)
        assert engine.commits.shows([account])


async def test_listeners_get_only_the_kinds_of_rows_that_they_use(tmp_path):
    written, chosen, calls = [], [], []
    async with running(Node(tmp_path / "n")) as node:
        node.engine.on_rows(written.extend)
        await add_together(node, False)
        account = min(written)
        unused = min(set(range(256)) - {key[2] for key in written})
        node.engine.on_rows(chosen.extend, account[2], unused)
        node.engine.on_rows(calls.append, unused)
        await add_together(node, False)
    assert (chosen, calls) == ([account], [])
