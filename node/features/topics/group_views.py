"""Groups of a topic as the API shows them, with their lag: the records that they have not confirmed yet."""

from collections.abc import Iterator, Mapping
from itertools import chain, islice
from struct import error, unpack_from
from typing import Final

import msgspec

from node.features.topics.group_lag import KINDS, GroupLag, count_members
from node.features.topics.group_reader import id_of
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state import groups, kafka_groups, queues
from node.features.topics.state.offsets import Group, groups_of, offsets_of
from node.runtime.node import Node
from node.social import people
from node.social.keys import UserKey
from node.social.people import ShortUser, rfc3339
from node.social.records import USERS
from storage.rows import Reader

OTHERS_MAX: Final = 200  # groups of other people that the owner of a topic sees


class GroupPartition(msgspec.Struct, frozen=True):
    partition: int
    next: int  # the group is done with all records before this offset; a queue has handed them out
    lag: int  # records from there on
    member: str | None  # who has the partition
    committed_at: (
        str | None
    )  # when the group confirmed records of it last; for a queue, when it handed out some


class GroupMember(msgspec.Struct, frozen=True):
    member: str
    name: str


class GroupView(msgspec.Struct, frozen=True):
    name: str
    kind: str  # consumers, queue or kafka
    owner: ShortUser | None
    created_at: str
    lag: int | None  # of all partitions together; null for topics of the site
    partitions: tuple[GroupPartition, ...]
    members: tuple[GroupMember, ...]
    unfinished: int  # records of a queue that workers have, or that wait for a retry
    given_up: int  # records of a queue that became dead letters


class LaggingGroup(msgspec.Struct, frozen=True):
    topic: str
    name: str
    kind: str  # consumers, queue or kafka
    owner: str  # the username
    lag: int  # records that the group has not confirmed yet
    members: int | None  # null for a work queue, which has none
    committed_at: str | None  # when it confirmed records last


def member_text(group: int, number: int) -> str:
    """Return the id of a member. It contains that of the group, so it is not valid after a reset."""
    return f"{group}-{number}"


def groups_seen(
    rows: Reader, topic: TopicInfo, viewer: int, own: int, partitions: int
) -> Iterator[tuple[int, Group]]:
    """Yield the viewer's groups, which are in the partition `own`. The owner of the topic sees up to
    OTHERS_MAX of others, too."""
    yield from (entry for entry in groups_of(rows, own, id_of(topic)) if entry[1].owner == viewer)
    if topic.owner == viewer:
        all_groups = chain.from_iterable(
            groups_of(rows, number, id_of(topic)) for number in range(partitions)
        )
        yield from islice((entry for entry in all_groups if entry[1].owner != viewer), OTHERS_MAX)


def view_group(
    rows: Reader, topics: Topics, topic: TopicInfo, group_id: int, group: Group, owner: ShortUser | None
) -> GroupView:
    queue = queues.read(rows, group_id)
    members, holders = _members(rows, topic, group_id, group)
    partitions = () if topic.built_in else tuple(_partitions(rows, topics, topic, group_id, group, holders))
    return GroupView(
        name=group.name,
        kind=KINDS.get(group.kind, group.kind),
        owner=owner,
        created_at=rfc3339(group.created_ms),
        lag=None if topic.built_in else sum(partition.lag for partition in partitions),
        partitions=partitions,
        members=members,
        unfinished=queue.unfinished,
        given_up=queue.given_up,
    )


def _members(
    rows: Reader, topic: TopicInfo, group_id: int, group: Group
) -> tuple[tuple[GroupMember, ...], dict[int, str]]:
    """Return the members, and who has each partition."""
    if group.kind == kafka_groups.KIND:
        known = kafka_groups.members_of(rows, group_id)
        assigned = {
            log: name
            for name, member in known.items()
            for log in partitions_of(member.assignment, topic.name)
        }
        return tuple(GroupMember(name, member.client) for name, member in known.items()), assigned
    membership = groups.read(rows, group_id)
    if membership is None:
        return (), {}
    members = tuple(
        GroupMember(member_text(group_id, member.number), member.name) for member in membership.members
    )
    holders = {log: share.member for log, share in enumerate(membership.shares) if share.member}
    return members, {log: member_text(group_id, number) for log, number in holders.items()}


def _partitions(
    rows: Reader, topics: Topics, topic: TopicInfo, group_id: int, group: Group, holders: Mapping[int, str]
) -> Iterator[GroupPartition]:
    """Kafka's groups may read only some of them, from where they like."""
    committed = offsets_of(rows, group_id, id_of(topic))
    for log, (first, after) in topics.all_bounds(rows, topic).items():
        if group.topic or log in committed:
            offset = committed.get(log)
            at = max(first, offset.next if offset else 0)
            committed_at = rfc3339(offset.at_ms) if offset else None
            yield GroupPartition(log, at, max(0, after - at), holders.get(log), committed_at)


def partitions_of(assignment: bytes, topic: str) -> tuple[int, ...]:
    """Return the partitions of this topic that a member of a Kafka group has.

    Members agree on this among themselves, and the node only stores the bytes. Consumers use the format of
    Kafka's `ConsumerProtocolAssignment`. Bytes in another format yield no partitions.
    """
    topic_name, at = topic.encode(), 6  # after the version and the number of topics
    try:
        (topics,) = unpack_from(">i", assignment, 2)
        for _ in range(topics):
            (size,) = unpack_from(">H", assignment, at)
            name = assignment[at + 2 : at + 2 + size]
            at += 2 + size
            (count,) = unpack_from(">i", assignment, at)
            if name == topic_name:
                return unpack_from(f">{count}i", assignment, at + 4)
            at += 4 + 4 * max(0, count)
    except error:
        pass
    return ()


def view_groups(
    node: Node, rows: Reader, topic: TopicInfo, listed: list[tuple[int, Group]]
) -> tuple[GroupView, ...]:
    owners = people.short_users(rows, {group.owner for _, group in listed}, node.avatar_url)
    return tuple(
        view_group(rows, node.get(Topics), topic, group_id, group, owners.get(group.owner))
        for group_id, group in sorted(listed, key=lambda entry: (entry[1].name, entry[0]))
    )


def view_lagging_group(rows: Reader, measured: GroupLag) -> LaggingGroup:
    owner = USERS.get(rows, UserKey(measured.group.owner))
    return LaggingGroup(
        topic=measured.topic.name if measured.topic else "",
        name=measured.group.name,
        kind=measured.kind,
        owner=owner.username if owner else "",
        lag=measured.lag,
        members=count_members(rows, measured),
        committed_at=rfc3339(measured.committed_ms) if measured.committed_ms else None,
    )
