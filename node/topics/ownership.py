"""Creates, changes and deletes topics for their owners, within the limits of the settings `topics.*`."""

from collections.abc import Mapping
from typing import Any, Final

from cluster.partition.commands import Refused
from node.database import ALL_DESTINATIONS, CommandResult, Retry
from node.services import Services
from node.social.feature_levels import STRICT_LEVEL
from node.social.topics.rows import OWN_TOPICS, OwnTopicKey, TopicSettings, find_topic, size_of
from node.social.topics.topics import ChangeTopic, CreateTopic, DeleteTopic, ResizeTopic, check_quota
from node.topics.service import TopicInfo
from storage.ids import partition_of

DAY_MS: Final = 24 * 3600 * 1000
# What new topics have if their owners do not say otherwise.
DEFAULTS: Final[Mapping[str, Any]] = {"keep_ms": 7 * DAY_MS, "keep_bytes": 64 << 20}


async def create_topic(
    services: Services,
    owner: int,
    name: str,
    description: str,
    partitions: int,
    settings: TopicSettings,
    retry: Retry | None = None,
) -> CommandResult[int]:
    """Returns when the topic can be used. Raises Refused `conflict`, `forbidden`, `quota_reached`,
    `invalid_field`."""
    limits, home = services.settings.topics, services.topics.home(name)
    quota = limits.topics_per_account_max, limits.topic_bytes_max, limits.creators
    if name in services.topics.built_in:
        raise Refused("conflict", f"there is already a topic {name}")
    with services.database.read() as rows:
        if find_topic(rows, home, name) is None:  # otherwise this may be a retry, with a stored result
            check_quota(rows, owner, size_of(partitions, settings), *quota)
    command = CreateTopic(owner, name, description, partitions, settings, *quota)
    done = await services.database.do(
        home, command, int, by=owner, retry=retry, delivered_to=ALL_DESTINATIONS
    )
    await services.database.require_visible(partition_of(owner))
    with services.database.read() as rows:
        if OWN_TOPICS.has(rows, OwnTopicKey(owner, done.result)):
            return done
    if done.undelivered:  # the owner's partition may still delete it, with records that were acknowledged
        raise Refused("unavailable", "the topic is being created; try again in a moment")
    raise Refused("quota_reached", "you have created several topics at once, and may not have so many")


async def change_topic(
    services: Services, owner: int, topic: TopicInfo, description: str, settings: TopicSettings
) -> CommandResult[None]:
    """Raises Refused `forbidden`, `quota_reached`, `invalid_field`."""
    change = ChangeTopic(owner, topic.id, description, settings)
    before, after = size_of(topic.logs, topic.settings), size_of(topic.logs, settings)
    resize = ResizeTopic(owner, topic.id, after, services.settings.topics.topic_bytes_max)
    reports_size = services.database.level >= STRICT_LEVEL  # the topic's partition does it then
    if after > before and owner == topic.owner:
        await services.database.do(partition_of(owner), resize)
    done = await services.database.do(partition_of(topic.id), change, delivered_to=ALL_DESTINATIONS)
    if after < before and not reports_size:
        await services.database.do(partition_of(owner), resize, grows=False)
    return done


async def delete_topic(services: Services, owner: int, topic: TopicInfo) -> CommandResult[None]:
    """Delete a topic with all records. Raises Refused `forbidden`."""
    command = DeleteTopic(owner, topic.id)
    return await services.database.do(
        partition_of(topic.id), command, grows=False, delivered_to=ALL_DESTINATIONS
    )
