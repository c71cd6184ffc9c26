"""Acknowledged writes survive any stop, on real files; callers get an error if a writer thread dies."""

import subprocess
import sys
import threading

import pytest
import trio
import trio.testing

from cluster.partition.apply import Partition
from cluster.partition.commands import Delivery, Message
from cluster.partition.keys import WORK, WorkKey
from cluster.partition.mailbox import send
from cluster.replication import engine, raft_thread
from cluster.replication.applier import ApplySettings
from cluster.replication.engine import Stopped, StorageFull
from storage.journal import JournalFailed, JournalFull
from storage.memory_journal import MemoryJournal
from storage.rows import Overlay
from tests.cluster.bank_machine import BALANCES, BalanceKey, Bank, Bug, encode
from tests.cluster.single_engine import PARTITIONS, Node, running

LONG_S = 60.0
LONG_MS = 60_000
# Nothing is committed before a reader waits for it.
LAZY = ApplySettings(commit_delay_ms=LONG_MS, linger_ms=LONG_MS, commit_rows=10**9, early_results_from=0)


async def run_to_its_end(node):
    """Run until a thread dies, and return its exception."""
    with trio.fail_after(LONG_S):
        try:
            await node.engine.run()
        except BaseExceptionGroup as group:
            while isinstance(group, BaseExceptionGroup):
                (group,) = group.exceptions
            return group
    raise AssertionError("the node stopped without an error")


# --- stops -------------------------------------------------------------------------------------------
async def test_a_clean_stop_leaves_nothing_to_replay(tmp_path):
    for round_ in range(3):
        async with running(Node(tmp_path / "n")) as node:
            assert node.balances()[:2] == [round_ * 10, round_ * 10]
            for partition in (0, 1):
                await node.do(partition, "add", 10)
                assert node.engine.applied_index(partition) == 2 * (round_ + 1)  # each start adds a no-op
            await node.engine.at_rest()


@pytest.mark.slow
async def test_a_node_can_stop_right_after_its_start(tmp_path):
    for _ in range(30):  # all apply threads have started, or some, or none
        async with running(Node(tmp_path / "n")):
            pass


async def test_a_freeze_while_the_threads_stop_is_refused(tmp_path, monkeypatch):
    """A thread that paused would wait forever for one that has stopped."""
    node, go_on = Node(tmp_path / "n"), threading.Event()
    last = node.engine._apply_threads[-1]
    has_stopped, stop = threading.Event(), last.stop

    def stop_later():
        has_stopped.set()
        go_on.wait()
        stop()

    async def freeze():
        await trio.to_thread.run_sync(has_stopped.wait)
        try:
            with trio.fail_after(5), pytest.raises(Stopped):
                await node.engine.freeze()
        finally:
            go_on.set()

    monkeypatch.setattr(last, "stop", stop_later)
    async with trio.open_nursery() as nursery, running(node):
        nursery.start_soon(freeze)


async def test_pending_commands_are_answered_when_the_engine_stops(tmp_path):
    node = Node(tmp_path / "n")
    results = []

    async def propose():
        results.append(await node.do(0, "add", 1))

    async with trio.open_nursery() as nursery, running(node):
        for _ in range(100):
            nursery.start_soon(propose)
        await trio.lowlevel.checkpoint()
        assert results == []
    assert sorted(results) == list(range(1, 101))
    async with running(Node(tmp_path / "n")) as node:
        assert node.balances()[0] == 100


async def test_a_crash_before_the_commit_loses_no_answered_command(tmp_path):
    node = Node(tmp_path / "n", settings=LAZY)
    node.engine.task_runner.start_due = lambda: None  # a delivery would be another command, and commit
    answered = []

    async def one(number):
        partition = number % 4
        await node.do(partition, "tell", 7 - partition, "note", b"%d" % number)
        answered.append(number)

    async with running(node):  # which requests the commits of the first entries
        async with trio.open_nursery() as nursery:
            for number in range(300):
                nursery.start_soon(one, number)
        assert not any(node.notes(partition) for partition in range(PARTITIONS))  # nothing is committed
        image = node.crash_image(tmp_path / "image")
    async with running(Node(image)) as again:
        assert again.replayed >= 300
        await again.engine.at_rest()
        for partition in range(4):
            expected = [b"%d" % number for number in range(partition, 300, 4)]
            assert sorted(again.notes(7 - partition)) == sorted(expected)


async def test_a_crash_during_recovery_loses_nothing(tmp_path):
    node = Node(tmp_path / "n", settings=LAZY)
    async with trio.open_nursery() as nursery:
        for _ in range(60):
            nursery.start_soon(node.do, 0, "add", 1)
        await trio.testing.wait_all_tasks_blocked()
        async with running(node):
            while node.engine.statistics().proposals:
                await trio.sleep(0.001)
            image = node.crash_image(tmp_path / "image")
    for _ in range(3):
        half_way = Node(image)
        half_way.close()  # recovered, and stopped before it ran
    async with running(Node(image)) as again:
        assert again.balances()[0] == 60


@pytest.mark.proof
def test_a_killed_process_loses_no_answered_command(tmp_path):
    answered = []
    for _ in range(3):
        first = max(answered, default=-1) + 1000  # numbers that may be pending are not used again
        program = [sys.executable, "-m", "tests.cluster.single_engine", str(tmp_path / "n"), str(first)]
        with subprocess.Popen(program, stdout=subprocess.PIPE) as process:
            for _ in range(1500):
                line = process.stdout.readline()
                assert line, "the process ended before it was killed"
                answered.append(int(line))
            process.kill()
            answered.extend(int(line) for line in process.stdout if line.endswith(b"\n"))
        assert process.returncode == -9
    assert len(answered) >= 4500

    async def check():
        async with running(Node(tmp_path / "n")) as node:
            await node.engine.at_rest()
            for partition in range(PARTITIONS):
                found = [int(note) for note in node.notes(partition)]
                assert len(found) == len(set(found)), "a message was accepted twice"
                expected = {n for n in answered if (n + 1) % PARTITIONS == partition}
                assert expected <= set(found)

    trio.run(check)


async def test_messages_and_work_continue_after_a_restart(tmp_path):
    node = Node(tmp_path / "n")
    transaction = node.shards[0].begin()
    rows = Overlay(transaction)
    partition = Partition(2, Bank())
    for amount in (1, 2, 3):
        send(rows, partition.head, 2, 5, encode(["pay", amount]))
        send(rows, partition.head, 2, 4, encode(["pay", amount]))
    WORK.put(rows, WorkKey(2, 1), encode(["work", 4]))
    partition.head.work_rows, partition.head.work_next = 1, 2
    BALANCES.put(rows, BalanceKey(2), 100)
    partition.store_head(rows)
    rows.flush()
    transaction.commit()
    node.close()
    async with running(Node(tmp_path / "n")) as node:
        await node.engine.at_rest()
        assert node.balances() == [0, 0, 104, 0, 6, 6, 0, 0]


@pytest.mark.slow
async def test_segments_that_all_shards_have_applied_are_released(tmp_path, monkeypatch):
    monkeypatch.setattr(engine, "RELEASE_INTERVAL_S", 0.02)
    async with running(Node(tmp_path / "n", segment_bytes=16 << 10)) as node:
        for partition in range(PARTITIONS):
            await node.do(partition, "add", 1)
        for _ in range(40):
            async with trio.open_nursery() as nursery:
                for _ in range(40):
                    nursery.start_soon(node.do, 3, "say", "x" * 100)
        await node.engine.at_rest()
        assert node.journal.statistics().written_bytes > 10 * (16 << 10)
        while node.journal.statistics().segments > 2:
            await trio.sleep(0.01)
    async with running(Node(tmp_path / "n", segment_bytes=16 << 10)) as node:
        assert node.balances() == [1] * PARTITIONS
        applied = await node.engine.propose(3, node.command("add", 1))
        assert applied.index == 1 + 1 + 1600 + 1 + 1  # with the no-ops of two starts


# --- failures of threads -----------------------------------------------------------------------------
async def test_a_bug_stops_the_node_and_fails_all_callers(tmp_path):
    node = Node(tmp_path / "n")
    failed, answered = [], []

    async def one(partition, *body):
        try:
            answered.append(await node.do(partition, *body))
        except Stopped:
            failed.append(body)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(one, 0, "add", 1)
        nursery.start_soon(one, 0, "bug")
        for _ in range(50):
            nursery.start_soon(one, 0, "add", 1)
        await trio.testing.wait_all_tasks_blocked()
        assert isinstance(await run_to_its_end(node), Bug)
    assert len(failed) == 52 and answered == []
    for call in (node.do(1, "add", 1), node.engine.freeze()):
        with pytest.raises(Stopped):
            await call
    assert node.balances() == [0] * PARTITIONS
    node.close()

    class Mended(Bank):
        def _bug(self, apply):
            return None

    async with running(Node(tmp_path / "n", machine=Mended())) as node:
        assert node.balances()[0] == 51  # the writes were durable, and no caller was told otherwise


async def test_a_bug_loses_no_answered_command(tmp_path):
    """The commands of the aborted transaction are in the journal."""
    node = Node(tmp_path / "n", settings=LAZY)
    answered = []

    async def one():
        answered.append(await node.do(0, "add", 1))

    async with trio.open_nursery() as nursery:
        for _ in range(60):
            nursery.start_soon(one)
        await trio.testing.wait_all_tasks_blocked()

        async def then_the_bug():
            while len(answered) < 60:
                await trio.sleep(0.001)
            with pytest.raises(Stopped):
                await node.do(0, "bug")

        nursery.start_soon(then_the_bug)
        assert isinstance(await run_to_its_end(node), Bug)
    node.close()

    class Mended(Bank):
        def _bug(self, apply):
            return None

    async with running(Node(tmp_path / "n", machine=Mended())) as node:
        assert node.balances()[0] == 60


def hand_on(node):
    """Replace the Raft thread: write proposals, and pass them to the shards."""
    node.engine._input._batches.flush()
    journal = node.engine._raft_thread
    journal._lead_alone()
    journal._process_requests()


@pytest.mark.parametrize("name", ["propose", "visible", "taken", "at_rest", "freeze"])
async def test_every_waiting_call_ends_when_a_thread_dies(tmp_path, name):
    node = Node(tmp_path / "n")
    message = Message(2, Delivery(0, 0, 1, encode(["bug"])))
    waits = {
        "propose": lambda: node.do(2, "add", 1),
        "visible": lambda: node.engine.visible(0),
        "taken": lambda: node.engine.taken((0, 2, 1)),
        "at_rest": node.engine.at_rest,
        "freeze": node.engine.freeze,  # shard 1 is paused, and shard 0 dies before it is
    }

    async def expect_stopped(call):
        with pytest.raises(Stopped):
            await call()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(expect_stopped, lambda: node.do(0, "bug"))
        await trio.testing.wait_all_tasks_blocked()
        hand_on(node)
        node.engine.leader_tasks.outbox_relay.add([message])  # never delivered: its destination is dead
        node.engine.commits.uncommitted[0] = 1  # as if a result had preceded its commit
        nursery.start_soon(expect_stopped, waits[name])
        await trio.testing.wait_all_tasks_blocked()
        assert isinstance(await run_to_its_end(node), Bug)
    with pytest.raises(Stopped):
        await waits[name]()
    node.close()


async def test_a_journal_that_fails_stops_the_node(tmp_path):
    node = Node(tmp_path / "n")
    async with trio.open_nursery() as nursery:

        async def propose():
            assert await node.do(0, "add", 1) == 1
            node.journal._close_files()
            with pytest.raises(Stopped):
                await node.do(0, "add", 1)

        nursery.start_soon(propose)
        assert isinstance(await run_to_its_end(node), JournalFailed)
    for shard in node.shards:
        shard.close()
    async with running(Node(tmp_path / "n")) as node:
        assert node.balances()[0] == 1


# --- full disk ---------------------------------------------------------------------------------------
class TightJournal(MemoryJournal):
    """A journal on a disk with space for a limited number of writes, one of them for the start."""

    room = 1

    def make_room(self, records, size):
        if not self.room:
            raise JournalFull("no room for a segment")

    def write(self, records):
        self.make_room(len(records), 0)
        self.room -= 1
        return super().write(records)


@pytest.fixture
def tight(tmp_path, monkeypatch):
    monkeypatch.setattr(raft_thread, "FULL_RETRY_S", 0.005)
    return Node(tmp_path / "n", journal=TightJournal())


async def test_a_full_disk_rejects_commands_and_changes_nothing(tight):
    async with running(tight) as node:
        with pytest.raises(StorageFull):
            await node.do(0, "add", 1)
        await node.engine.at_rest()
        assert node.balances()[0] == 0
        node.journal.room = 10**9
        applied = await node.engine.propose(0, node.command("add", 1))
        assert applied.index == 2  # after the no-op: the log has no gap
        assert node.balances()[0] == 1


async def test_callers_get_an_error_if_the_disk_is_full(tight):
    async with trio.open_nursery() as nursery:
        nursery.start_soon(expect_full, tight)
        await trio.testing.wait_all_tasks_blocked()
        nursery.start_soon(tight.engine.at_rest)
        await trio.testing.wait_all_tasks_blocked()
        async with running(tight):
            await tight.engine.at_rest()


async def expect_full(node):
    with pytest.raises(StorageFull):
        await node.do(0, "add", 1)


async def test_messages_wait_for_disk_space(tight, tmp_path):
    async with running(tight) as node:
        node.journal.room = 2
        await node.do(0, "add", 5)
        await node.do(0, "give", 1, 5)
        while not node.engine._raft_thread.lack:
            await trio.sleep(0.001)
        assert node.balances()[:2] == [0, 0]
        node.journal.room = 10**9
        await node.engine.at_rest()
        assert node.balances()[:2] == [0, 5]
        node.journal.room = 1
        await node.do(1, "give", 2, 5)
    async with running(Node(tmp_path / "n", journal=MemoryJournal())) as again:  # stopped while waiting
        await again.engine.at_rest()
        assert again.balances()[:3] == [0, 0, 5]
