"""Measures how far the groups of all accounts are behind, for metrics and for operators.

A site can have more groups than a node can measure in one turn of its event loop, so there are limits.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from node.features.topics.state import groups, kafka_groups, queues
from node.features.topics.state.offsets import GROUPS, TOPIC_GROUPS, Group, GroupKey, offsets_of
from node.features.topics.state.rows import LOGS, TOPICS, LogKey, Topic, TopicKey, log_id
from storage.rows import Reader

KINDS: Final = {groups.KIND: "consumers", queues.KIND: "queue"}  # others have their own name
GROUPS_MEASURED_MAX: Final = 5000
LOGS_MEASURED_MAX: Final = 5000  # partitions of topics, for all groups together; reading them takes 50 ms


class GroupLag(NamedTuple):
    """A group, and a topic that it reads."""

    id: int
    group: Group
    topic: Topic | None  # None for topics of the site, and beyond LOGS_MEASURED_MAX
    lag: int  # records that it has not confirmed yet
    committed_ms: int  # when it confirmed some last; 0: never

    @property
    def kind(self) -> str:
        return KINDS.get(self.group.kind, self.group.kind)


class KindLag(msgspec.Struct):
    """All groups of a kind."""

    groups: int = 0
    lag_max: int = 0  # records that the slowest group has not confirmed yet


def measure_all(rows: Reader, partitions: int) -> Iterator[GroupLag]:
    """Yield the first GROUPS_MEASURED_MAX groups. One that reads several topics comes once for each of
    them."""
    keys = (key for partition in range(partitions) for key, _ in TOPIC_GROUPS.scan(rows, partition))
    left = LOGS_MEASURED_MAX
    for key in islice(keys, GROUPS_MEASURED_MAX):
        group = GROUPS.get(rows, GroupKey(key.group))
        if group is None:
            continue
        topic = TOPICS.get(rows, TopicKey(key.topic)) if left > 0 else None
        if topic is None:
            yield GroupLag(key.group, group, None, 0, 0)
            continue
        left -= topic.logs
        yield GroupLag(key.group, group, topic, *_lag(rows, key.group, group, key.topic, topic.logs))


def measure_kinds(rows: Reader, partitions: int) -> dict[str, KindLag]:
    """Return the number of groups of each kind, and the lag of the slowest one."""
    kinds = {kind: KindLag() for kind in (*KINDS.values(), kafka_groups.KIND)}
    counted: set[int] = set()
    for measured in measure_all(rows, partitions):
        kind = kinds.setdefault(measured.kind, KindLag())
        kind.groups += measured.id not in counted
        kind.lag_max = max(kind.lag_max, measured.lag)
        counted.add(measured.id)
    return kinds


def count_members(rows: Reader, measured: GroupLag) -> int | None:
    """Return how many members a group has now; None for work queues, which have none."""
    if measured.group.kind == queues.KIND:
        return None
    if measured.group.kind == kafka_groups.KIND:
        return len(kafka_groups.members_of(rows, measured.id))
    membership = groups.read(rows, measured.id)
    return len(membership.members) if membership else 0


def _lag(rows: Reader, group_id: int, group: Group, topic: int, logs: int) -> tuple[int, int]:
    """Return the lag, and when the group committed last. Kafka's groups may read only some partitions."""
    committed, lag = offsets_of(rows, group_id, topic), 0
    for number in range(logs) if group.topic else committed:
        log = LOGS.get(rows, LogKey(log_id(topic, number)))
        if log is not None:
            lag += max(0, log.next - max(log.first, committed[number].next if number in committed else 0))
    return lag, max((offset.at_ms for offset in committed.values()), default=0)
