"""When a shard commits and when it returns results, without threads and disks."""

import os

import pytest

from cluster.partition import commands
from cluster.partition.apply import Partition
from cluster.partition.commands import Execute
from cluster.replication.applier import Applier, ApplySettings, Installation
from cluster.replication.multiraft import Committed
from cluster.simulation.shard import MemoryStore
from storage.memory_rows import MemoryRows
from tests.cluster.bank_machine import Bank, balance, encode

SETTINGS = ApplySettings(commit_delay_ms=50, linger_ms=15, early_results_from=3, commit_rows=100)


class Shard:
    """An applier for two partitions, its rows and its reports."""

    def __init__(self, settings=SETTINGS):
        self.rows, self.reports = MemoryRows(), []
        self.is_busy = False
        partitions = {number: Partition(number, Bank()) for number in (0, 1)}
        self.applier = Applier(
            0, MemoryStore(self.rows), partitions, settings, self.reports.append, lambda: self.is_busy
        )

    def apply(self, count, now, *, tickets=True, **finish):
        """Add 1 to the account of partition 0, `count` times."""
        first = self.applier.partitions[0].head.applied + 1
        entries = [
            commands.encode(Execute(1, 1, os.urandom(16), 0, os.urandom(16), b"", encode(["add", 1])))
            for _ in range(count)
        ]
        run = Committed(0, first, 1, entries, list(range(first, first + count)) if tickets else [])
        assert self.applier.apply([run], now) == {0: first + count - 1}
        self.applier.finish(now, **finish)

    def take_reports(self):
        """Return (tickets with results, whether everything is committed) of each report."""
        found = [([ticket for ticket, _ in one.applied], one.committed) for one in self.reports]
        self.reports.clear()
        return found


@pytest.fixture
def shard():
    shard = Shard()
    shard.apply(1, 0)  # the first entry of a term is always committed at once
    assert shard.take_reports() == [([1], True)]
    return shard


def test_few_results_are_returned_after_their_commit(shard):
    shard.apply(2, 0)
    assert balance(shard.rows, 0) == 3
    assert shard.applier.committed == {0: 3, 1: 0}
    assert shard.take_reports() == [([2, 3], True)]
    assert shard.applier.deadline is None


def test_many_results_are_returned_before_their_commit(shard):
    shard.apply(3, 100)
    assert shard.take_reports() == [([2, 3, 4], False)]
    assert balance(shard.rows, 0) == 1
    assert shard.applier.deadline == 100 + SETTINGS.linger_ms
    shard.applier.commit(110)
    assert shard.take_reports() == [([], True)]
    assert balance(shard.rows, 0) == 4


def test_a_waiting_reader_gets_a_commit(shard):
    shard.apply(3, 100, commit=True)
    assert shard.take_reports() == [([2, 3, 4], True)]


def test_entries_of_other_nodes_are_committed_at_once_but_not_too_often(shard):
    committed = []
    for now in range(100, 150, 5):
        shard.apply(1, now, tickets=False)
        if shard.applier.deadline is None:
            committed.append(now)
        else:
            assert shard.applier.deadline == committed[-1] + SETTINGS.linger_ms
    assert committed == [100, 115, 130, 145]
    assert balance(shard.rows, 0) == 1 + 10


def test_a_transaction_is_committed_after_a_while_though_large_batches_keep_coming(shard):
    times = range(100, 200, 10)
    for now in times:
        shard.apply(3, now, tickets=False)
        assert shard.applier.deadline is None or shard.applier.deadline <= 100 + SETTINGS.commit_delay_ms
        if any(committed for _, committed in shard.take_reports()):
            break
    assert now == 100 + SETTINGS.commit_delay_ms + 10
    assert balance(shard.rows, 0) == 1 + 3 * len([one for one in times if one <= now])


def test_a_partition_is_unreadable_while_a_snapshot_is_installed(shard):
    installed = []
    steps = iter([[b"key"], [b"key"]])
    shard.applier.install(Installation(0, steps, lambda: installed.append(True)))
    for _ in range(2):
        shard.applier.install_step(0)
        assert shard.applier.committed[0] == 0 and not installed
    shard.applier.install_step(0)
    assert installed and not shard.applier.is_installing
    assert shard.applier.committed[0] == 1
    assert [one.installed for one in shard.reports if one.installed is not None] == [0]


def test_a_node_with_a_beat_reports_first_and_commits_after_the_full_delay(shard):
    shard.is_busy = True
    shard.apply(1, 100)
    shard.apply(1, 120)
    assert shard.take_reports() == [([2], False), ([3], False)]
    assert shard.applier.deadline == 100 + SETTINGS.commit_delay_ms


def test_a_long_commit_delay_does_not_hold_up_the_readers_of_a_node_with_a_beat():
    shard = Shard(ApplySettings(commit_delay_ms=1000))
    shard.is_busy = True
    shard.apply(1, 0)
    assert shard.applier.deadline == 50
    shard.apply(1, 51)
    assert shard.take_reports()[-1] == ([], True)
