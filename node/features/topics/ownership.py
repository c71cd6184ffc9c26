"""Creates, changes and deletes topics for their owners, within the limits of the settings `topics.*`."""

from collections.abc import Mapping
from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.rows import OWN_TOPICS, OwnTopicKey, TopicSettings, find_topic, size_of
from node.features.topics.state.topics import ChangeTopic, CreateTopic, DeleteTopic, ResizeTopic, check_quota
from node.runtime.database import ALL_DESTINATIONS, CommandResult, Retry
from node.runtime.node import Node
from node.social.feature_levels import Level
from storage.ids import partition_of

DAY_MS: Final = 24 * 3600 * 1000
# What new topics have if their owners do not say otherwise.
DEFAULTS: Final[Mapping[str, Any]] = {"keep_ms": 7 * DAY_MS, "keep_bytes": 64 << 20}


async def create_topic(
    node: Node,
    owner: int,
    name: str,
    description: str,
    partitions: int,
    settings: TopicSettings,
    retry: Retry | None = None,
) -> CommandResult[int]:
    """Returns when the topic can be used. Raises Refused `conflict`, `forbidden`, `quota_reached`,
    `invalid_field`."""
    limits, home = node.settings.topics, node.get(Topics).home(name)
    quota = limits.topics_per_account_max, limits.topic_bytes_max, limits.creators
    if name in node.get(Topics).built_in:
        raise Refused("conflict", f"there is already a topic {name}")
    with node.database.read() as rows:
        if find_topic(rows, home, name) is None:  # otherwise this may be a retry, with a stored result
            check_quota(rows, owner, size_of(partitions, settings), *quota)
    command = CreateTopic(owner, name, description, partitions, settings, *quota)
    done = await node.database.do(home, command, int, by=owner, retry=retry, delivered_to=ALL_DESTINATIONS)
    await node.database.require_visible(partition_of(owner))
    with node.database.read() as rows:
        if OWN_TOPICS.has(rows, OwnTopicKey(owner, done.result)):
            return done
    if done.undelivered:  # the owner's partition may still delete it, with records that were acknowledged
        raise Refused("unavailable", "the topic is being created; try again in a moment")
    raise Refused("quota_reached", "you have created several topics at once, and may not have so many")


async def change_topic(
    node: Node, owner: int, topic: TopicInfo, description: str, settings: TopicSettings
) -> CommandResult[None]:
    """Raises Refused `forbidden`, `quota_reached`, `invalid_field`."""
    change = ChangeTopic(owner, topic.id, description, settings)
    before, after = size_of(topic.logs, topic.settings), size_of(topic.logs, settings)
    resize = ResizeTopic(owner, topic.id, after, node.settings.topics.topic_bytes_max)
    reports_size = node.database.level >= Level.STRICT  # the topic's partition does it then
    if after > before and owner == topic.owner:
        await node.database.do(partition_of(owner), resize)
    done = await node.database.do(partition_of(topic.id), change, delivered_to=ALL_DESTINATIONS)
    if after < before and not reports_size:
        await node.database.do(partition_of(owner), resize, grows=False)
    return done


async def delete_topic(node: Node, owner: int, topic: TopicInfo) -> CommandResult[None]:
    """Delete a topic with all records. Raises Refused `forbidden`."""
    command = DeleteTopic(owner, topic.id)
    return await node.database.do(partition_of(topic.id), command, grows=False, delivered_to=ALL_DESTINATIONS)
