"""Finds the topics and groups that a request names."""

from cluster.partition.commands import Refused
from node.features.topics.group_reader import id_of
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.groups import ENDED
from node.features.topics.state.offsets import Group, find_group
from node.features.topics.state.rows import check_writer
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.rows import Reader


async def find_topic(node: Node, name: str, viewer: int, *, writes: bool = False) -> TopicInfo:
    """Return a topic that the viewer may read, or with `writes` read or write. Raises Refused `not_found`,
    but only after a look at the newest data: other nodes may just have created it."""
    for is_last in (False, True):
        try:
            with node.database.read() as rows:
                return node.get(Topics).find(rows, name, viewer, writes=writes)
        except Refused:
            if is_last:
                raise
            await node.database.require_current(node.get(Topics).home(name))
    raise AssertionError("the second attempt returns or raises")


def own_group(rows: Reader, topic: TopicInfo, viewer: int, name: str) -> tuple[int, Group]:
    """Return the viewer's group with this name: one of this topic, or one of Kafka's, which read several.
    Raises Problem not_found."""
    group = find_group(rows, viewer, id_of(topic), name) or find_group(rows, viewer, 0, name)
    if group is None:
        raise Problem("not_found", f"you have no group {name[:100]} of the topic {topic.name}")
    return group


def find_member(node: Node, topic: TopicInfo, viewer: int, group: str, member: str) -> tuple[int, int]:
    """Return the id of the group, and the number of its member. Raises Problem not_found, conflict."""
    with node.database.read() as rows:
        group_id, _ = own_group(rows, topic, viewer, group)
    of, _, number = member.partition("-")
    if of != str(group_id) or not (number.isascii() and number.isdecimal() and len(number) < 20):
        raise Problem("conflict", ENDED)
    return group_id, int(number)


async def find_writable(node: Node, name: str, viewer: int) -> TopicInfo:
    """Raises Refused `not_found`, `forbidden`, and Problem forbidden for topics of the site."""
    topic = await find_topic(node, name, viewer, writes=True)
    if topic.built_in:
        raise Problem("forbidden", f"only the site itself writes to the topic {name}")
    check_writer(topic.settings, topic.owner, viewer, name)
    return topic
