"""Creates, changes and deletes topics within the limits of the settings `topics.*`, and stores their files.

The API and the Kafka protocol both call these actions. Both append records with `Topics`.
"""

from collections.abc import Mapping
from functools import reduce
from typing import Any, Final, NamedTuple

import msgspec

from cluster.partition.commands import Refused
from node.blobs.receiver import Received, UploadReceiver
from node.features.topics import lookup
from node.features.topics.appends import BackgroundAppends, append_all
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.files import AddTopicFile, check_room
from node.features.topics.state.logs import AppendBatch, Appended
from node.features.topics.state.rows import OWN_TOPICS, OwnTopicKey, TopicSettings, find_topic, size_of
from node.features.topics.state.topics import ChangeTopic, CreateTopic, DeleteTopic, ResizeTopic, check_quota
from node.images.probe import MediaType
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS, join_tokens
from node.runtime.problems import Problem
from node.social import blob_references
from node.social.feature_levels import Level
from node.social.visibility import require_local
from storage.ids import partition_of
from storage.part_list import list_name
from storage.staged_parts import StagedParts

DAY_MS: Final = 24 * 3600 * 1000
# What new topics have if their owners do not say otherwise.
DEFAULTS: Final[Mapping[str, Any]] = {"keep_ms": 7 * DAY_MS, "keep_bytes": 64 << 20}
# The same bytes may also be a photo, whose type must stay.
STORED_TYPE: Final = MediaType("file of a topic", blob_references.PART_TYPE, "")
FULL_RETRY_AFTER_S: Final = "1"  # when a log gets more records than can be stored


class AddedFile(NamedTuple):
    hash: bytes
    size: int
    expires_ms: int


async def create_topic(
    caller: Caller, name: str, description: str, partitions: int, settings: TopicSettings
) -> int:
    """Create a topic, and return its id when it can be used. Raises as `Caller.check`, and Refused
    `conflict`, `forbidden`, `quota_reached`, `invalid_field`."""
    node, owner, topics = caller.node, caller.user, caller.node.get(Topics)
    limits, home = node.settings.topics, topics.home(name)
    quota = limits.topics_per_account_max, limits.topic_bytes_max, limits.creators
    if name in topics.built_in:
        raise Refused("conflict", f"there is already a topic {name}")
    with node.database.read() as rows:
        require_local(rows, (*settings.reading, *settings.writing), "given access to a topic")
        if find_topic(rows, home, name) is None:  # otherwise this may be a retry, with a stored result
            check_quota(rows, owner, size_of(partitions, settings), *quota)
    command = await caller.check(CreateTopic(owner, name, description, partitions, settings, *quota))
    created = await node.database.do(
        home, command, int, by=owner, retry=caller.retry, delivered_to=ALL_DESTINATIONS
    )
    await node.database.require_visible(caller.home)
    with node.database.read() as rows:
        if OWN_TOPICS.has(rows, OwnTopicKey(owner, created.result)):
            caller.wrote(created.token)
            return created.result
    if created.undelivered:  # the owner's partition may still delete it, with records that were acknowledged
        raise Refused("unavailable", "the topic is being created; try again in a moment")
    raise Refused("quota_reached", "you have created several topics at once, and may not have so many")


async def change_topic(caller: Caller, topic: TopicInfo, description: str, settings: TopicSettings) -> None:
    """Replace the description and the settings. Raises Refused `forbidden`, `quota_reached`,
    `invalid_field`."""
    _require_owner(caller, topic)
    node = caller.node
    with node.database.read() as rows:
        require_local(rows, (*settings.reading, *settings.writing), "given access to a topic")
    change = ChangeTopic(caller.user, topic.id, description, settings)
    await caller.check(change, msgspec.structs.replace(change, description=topic.description))
    before, after = size_of(topic.logs, topic.settings), size_of(topic.logs, settings)
    resize = ResizeTopic(caller.user, topic.id, after, node.settings.topics.topic_bytes_max)
    reports_size = node.database.level >= Level.STRICT  # the topic's partition does it then
    if after > before:
        await node.database.do(caller.home, resize)
    await caller.do(partition_of(topic.id), change, checked=change, delivered_to=ALL_DESTINATIONS)
    if after < before and not reports_size:
        await node.database.do(caller.home, resize, grows=False)


async def delete_topic(caller: Caller, topic: TopicInfo) -> None:
    """Delete a topic with all records. Raises Refused `forbidden`."""
    _require_owner(caller, topic)
    command = DeleteTopic(caller.user, topic.id)
    await caller.do(partition_of(topic.id), command, grows=False, delivered_to=ALL_DESTINATIONS)


def _require_owner(caller: Caller, topic: TopicInfo) -> None:
    if topic.owner != caller.user:
        raise Refused("forbidden", f"only the owner of the topic {topic.name} may do this")


async def store_file(caller: Caller, topic: TopicInfo, received: Received) -> AddedFile:
    """Store a file for the records of a topic that `before_appending` has returned. Raises Problem and
    Refused."""
    caller.require_accepted_texts()
    with caller.node.database.read() as rows:
        check_room(rows, topic.id, size_of(topic.logs, topic.settings), _blob_name(received), received.size)
    typed = msgspec.structs.replace(received, type=STORED_TYPE, refusal="")
    stored = await caller.node.get(UploadReceiver).store(typed, topic.owner, is_original=False)
    command = AddTopicFile(caller.user, topic.id, stored.hash, stored.size, stored.media)
    return AddedFile(stored.hash, stored.size, await caller.do(partition_of(topic.id), command, int))


def _blob_name(received: Received) -> bytes:
    """Return the name that the blob will have."""
    staged = received.staged
    return list_name(staged.part_list().encode()) if isinstance(staged, StagedParts) else received.hash


async def before_appending(caller: Caller, name: str) -> TopicInfo:
    """Return a topic to which the caller wants to append records. Raises Problem and Refused."""
    caller.require_accepted_texts()
    topic = await lookup.find_topic(caller.node, name, caller.user, writes=True)
    if topic.built_in:
        raise Problem("forbidden", f"only the site itself writes to the topic {name}")
    return topic


async def append(caller: Caller, commands: list[AppendBatch]) -> list[Appended]:
    """Append batches to the logs of a topic that `before_appending` has returned."""
    try:
        executed = await append_all(caller.node.get(Topics), commands, caller.retry)
    except Refused as error:
        if error.code != "rate_limited":
            raise
        raise Problem(error.code, error.detail, {"Retry-After": FULL_RETRY_AFTER_S}) from None
    caller.wrote(reduce(join_tokens, (batch.token for batch in reversed(executed))))
    return [batch.result for batch in executed]


async def append_later(caller: Caller, commands: list[AppendBatch]) -> None:
    """Like `append`, without waiting for the result."""
    await caller.node.get(BackgroundAppends).add(commands, caller.retry)
