"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.topics.state import offsets
from node.features.topics.state import rows as topics
from node.features.topics.state.files import DUE_TOPIC_FILES, TOPIC_FILE_AGES, TOPIC_FILE_TOTALS, TOPIC_FILES
from node.features.topics.state.groups import GROUP_MEMBERS, LEASES
from node.features.topics.state.kafka_groups import KAFKA_GROUPS, KAFKA_MEMBERS
from node.features.topics.state.kafka_listeners import KAFKA_LISTENERS
from node.features.topics.state.offsets import GROUPS_DUE, OFFSETS, TOPIC_GROUPS
from node.features.topics.state.queues import QUEUES, RETURNED, UNFINISHED_RECORDS
from node.features.topics.state.rows import BATCHES, DUE_LOGS, LOGS, PRODUCERS, SEGMENTS, TOPIC_NAMES
from node.social.people import rfc3339
from node.social.sections import exclude, section
from storage.rows import Reader


@section("topics", topics.TOPICS, topics.OWN_TOPICS, own=True)
def own_topics(rows: Reader, user: int) -> Iterator[Any]:
    for key, _ in topics.OWN_TOPICS.scan(rows, user):
        topic = topics.TOPICS.get(rows, topics.TopicKey(key.topic))
        if topic is not None:
            yield {
                "name": topic.name,
                "description": topic.description,
                "created_at": rfc3339(topic.created_ms),
            }


@section("consumer_groups", offsets.GROUPS, offsets.GROUP_NAMES, own=True)
def own_groups(rows: Reader, user: int) -> Iterator[Any]:
    """Groups of programs that read topics with this account."""
    for _, group_id in offsets.GROUP_NAMES.scan(rows, user):
        group = offsets.GROUPS.get(rows, offsets.GroupKey(group_id))
        if group is not None:
            yield {"name": group.name, "topic": group.topic_name, "created_at": rfc3339(group.created_ms)}


exclude("an index of topics", TOPIC_NAMES, DUE_LOGS)
exclude("belongs to the site or a partition, not to a person", KAFKA_LISTENERS)
exclude("programs that read a topic at present", KAFKA_GROUPS, KAFKA_MEMBERS)
exclude(
    "what programs wrote, without its writer",
    LOGS,
    BATCHES,
    SEGMENTS,
    PRODUCERS,
    TOPIC_FILES,
    TOPIC_FILE_AGES,
)
exclude("an index of these files", TOPIC_FILE_TOTALS, DUE_TOPIC_FILES)
exclude("an index of consumer groups", TOPIC_GROUPS, GROUPS_DUE)
exclude("how far programs have read", OFFSETS, LEASES, QUEUES, UNFINISHED_RECORDS, RETURNED, GROUP_MEMBERS)
