"""The background tasks of partition leaders, without threads: what is due, and when."""

import pytest

from cluster.partition import mailbox
from cluster.partition.apply import Accepted, Applied
from cluster.partition.commands import Delivery, Message
from cluster.partition.keys import HEADS, HEADS_PARTITION, Head, HeadKey
from cluster.raft.ready import LeaderStatus
from cluster.raft.roles import Role
from cluster.replication.leader_tasks import (
    RETRY_DELAY_MS,
    TRIM_DELAY_MS,
    UNTRIMMED_MAX,
    ContinueTask,
    DeliverTask,
    LeaderTasks,
    TrimTask,
)
from cluster.replication.multiraft import LeaderChange
from storage.memory_rows import MemoryRows
from storage.rows import Overlay

ME = b"m" * 16


def leader_change(partition, term_start, role=Role.LEADER):
    return LeaderChange(partition, LeaderStatus(role, 3, ME), term_start)


def applied(partition, *messages, work=False):
    return Applied(partition, 9, Accepted(b""), list(messages), [], {}, work=work)


@pytest.fixture
def tasks():
    """Those of a node that leads partition 1, where nothing is left to do."""
    tasks = LeaderTasks()
    tasks.leader_changed(leader_change(1, 0))
    tasks.activate(leader_change(1, 0), MemoryRows())
    assert tasks.is_active(1) and tasks.idle and tasks.deadline is None
    return tasks


def test_a_leader_continues_what_its_predecessors_left_once_their_entries_are_committed():
    rows, head = MemoryRows(), Head(applied=7, work_rows=1)
    overlay = Overlay(rows)
    mailbox.send(overlay, head, 1, 5, b"hello")
    HEADS.put(overlay, HeadKey(HEADS_PARTITION, 1), head)
    overlay.flush()
    tasks = LeaderTasks()
    tasks.leader_changed(leader_change(1, 8))
    assert not tasks.startable({1: 7}) and not tasks.is_active(1)
    (elected,) = tasks.startable({1: 8})
    tasks.activate(elected, rows)
    deliver, go_on = tasks.due(0)
    assert isinstance(deliver, DeliverTask) and deliver.partition == 5
    assert [delivery.body for delivery in deliver.messages] == [b"hello"]
    assert go_on == ContinueTask(1)


def test_a_delivery_is_repeated_after_a_delay_and_then_trimmed(tasks):
    tasks.applied(applied(1, Message(5, Delivery(1, 0, 1, b"hello"))))
    (task,) = tasks.due(0)
    tasks.failed(task, 0)
    assert tasks.deadline == RETRY_DELAY_MS
    assert not list(tasks.due(RETRY_DELAY_MS - 1))
    assert list(tasks.due(RETRY_DELAY_MS)) == [task]
    tasks.delivered(task, {1: 1}, 1000)
    assert tasks.deadline == 1000 + TRIM_DELAY_MS
    (trim,) = tasks.due(tasks.deadline)
    assert trim == TrimTask(1, ((5, 1),))
    tasks.failed(trim, 2000)
    tasks.trim_now()
    assert list(tasks.due(2000)) == [trim]
    assert tasks.idle and tasks.deadline is None


def test_work_is_continued_one_piece_at_a_time(tasks):
    tasks.applied(applied(1, work=True))
    tasks.applied(applied(1, work=True))
    (task,) = tasks.due(0)
    assert not list(tasks.due(0))
    tasks.continued(task, has_work=True)
    assert list(tasks.due(0)) == [task]
    tasks.continued(task, has_work=False)
    assert not list(tasks.due(0)) and tasks.idle


def test_a_node_forgets_its_tasks_with_the_leadership(tasks):
    tasks.applied(applied(1, Message(5, Delivery(1, 0, 1, b"hello")), work=True))
    deliver, go_on = tasks.due(0)
    tasks.leader_changed(leader_change(1, 0, Role.FOLLOWER))
    assert not tasks.is_active(1) and tasks.idle
    tasks.failed(deliver, 0)
    tasks.failed(go_on, 0)
    assert not list(tasks.due(RETRY_DELAY_MS))
    assert tasks.idle and tasks.deadline is None


def test_many_delivered_messages_are_trimmed_without_the_delay(tasks):
    for sequence in range(1, 2 * UNTRIMMED_MAX + 1):
        tasks.applied(applied(1, Message(5, Delivery(1, sequence - 1, sequence, b"hello"))))
        (task,) = tasks.due(0)
        tasks.delivered(task, {1: sequence}, 0)
        trimmed = sum(len(trim.cuts) for trim in tasks.due(0))
        assert trimmed == (0 if sequence % UNTRIMMED_MAX else UNTRIMMED_MAX)
