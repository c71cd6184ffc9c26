"""Groups of Kafka's clients are listed like all others."""

from struct import pack

import pytest

from node.features.topics.group_lag import count_members, measure_all, measure_kinds
from node.features.topics.group_views import partitions_of, view_group
from node.features.topics.service import Topics
from node.features.topics.state.kafka_groups import (
    FIRST_ROUND_MS,
    JoinKafkaGroup,
    KeepKafkaMember,
    Protocol,
    SyncKafkaGroup,
)
from node.features.topics.state.offsets import CommitOffsets, LogOffset, find_group
from node.features.topics.state.rows import log_id
from tests.node.features.topics.test_state import append, create

ASSIGNMENT = (
    pack(">hi", 3, 2) + b"\0\1a" + pack(">2i", 1, 0) + b"\0\7matches" + pack(">3i", 2, 0, 1) + b"\0" * 4
)


def test_partitions_are_found_in_assignments():
    assert partitions_of(ASSIGNMENT, "matches") == (0, 1)
    assert partitions_of(ASSIGNMENT, "a") == (0,)
    for other in (b"", b"\0" * 6, ASSIGNMENT[:-9], b"\xff" * 50, pack(">hi", 0, 2**31 - 1), b"json{}" * 9):
        assert partitions_of(other, "matches") == ()


@pytest.mark.parametrize("committed", [0, 1])
def test_groups_of_kafka_have_members_and_lag(network, ann, committed):
    topic = create(network, ann)
    append(network, log_id(topic, 1), ann, 5)
    join = JoinKafkaGroup(ann, "billing", "m", "kcat", "", 9000, 9000, "consumer", (Protocol("range", b""),))
    group = network.run(ann, join, int)
    network.now += FIRST_ROUND_MS
    network.run(ann, KeepKafkaMember(ann, group, "m"))
    network.run(ann, SyncKafkaGroup(ann, group, "m", 1, (("m", ASSIGNMENT),)))
    if committed:
        network.run(ann, CommitOffsets(ann, group, "m", 1, (LogOffset(topic, 1, 2),)))
    topics = Topics(None, lambda _: topic >> 10 & 0x1FFF, lambda: True)
    info = topics.find(network.rows, "matches", ann)
    view = view_group(network.rows, topics, info, *find_group(network.rows, ann, 0, "billing"), None)
    assert (view.kind, view.members[0].name, view.lag) == ("kafka", "kcat", 3 * committed)
    assert [(one.partition, one.lag, one.member) for one in view.partitions] == [(1, 3, "m")] * committed
    assert measure_kinds(network.rows, 256)["kafka"].lag_max == 3 * committed
    for one in measure_all(network.rows, 256):
        assert (one.topic.name, one.lag, one.committed_ms) == ("matches", 3, network.now)
        assert count_members(network.rows, one) == 1
