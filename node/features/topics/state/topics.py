"""Creating, changing and deleting topics.

`CreateTopic` is sent to the partition of the topic's name. Messages then create the logs, and tell the
partition of the owner, which deletes the topic again if the owner may not have it. How much an account may
keep is compared with what its topics are allowed to keep, so appending costs nothing more.
"""

import re
from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.posts.held_comment_commands import CommentHeld
from node.features.topics.state.files import check_smaller, end_files, keep_files
from node.features.topics.state.offsets import end_groups_of_topic
from node.features.topics.state.rows import (
    ACCESS,
    DESCRIPTION_MAX,
    EVERYONE,
    LOGS,
    LOGS_MAX,
    NAME_MAX,
    NETWORK,
    OWN_TOPICS,
    PEOPLE_MAX,
    TOPIC_NAMES,
    TOPICS,
    Log,
    LogKey,
    OwnTopic,
    OwnTopicKey,
    Topic,
    TopicKey,
    TopicName,
    TopicNameKey,
    TopicSettings,
    log_id,
    size_of,
    topic_not_found,
)
from node.features.topics.state.upkeep import change_settings
from node.social.feature_levels import Level
from node.social.keys import UserKey
from node.social.published_texts import Published, PublishedProse
from node.social.records import USERS
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Reader

_NAME: Final = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9._-]*")  # the names that Kafka's clients accept
MINUTE_MS: Final = 60 * 1000
KEEP_MS_MAX: Final = 100 * 365 * 24 * 60 * MINUTE_MS
KEEP_BYTES_MIN: Final = 1 << 20
KEEP_BYTES_MAX: Final = 1 << 50  # more than a disk has; the sum of all partitions still fits into 64 bits
BYTES_MAX: Final = (1 << 63) - 1  # no limit

# Who may create topics, by the setting `topics.creators`: their roles.
CREATORS: Final = {
    EVERYONE: ("user", "moderator", "admin"),
    "moderators": ("moderator", "admin"),
    "admins": ("admin",),
}

replace = msgspec.structs.replace


class CreateTopic(msgspec.Struct, array_like=True, frozen=True, tag=900):
    """Returns the topic's id. Refused `conflict` if the name is in use; `invalid_field`."""

    owner: int
    name: Published
    description: PublishedProse
    logs: int
    settings: TopicSettings
    topics_max: int  # of the owner
    bytes_max: int = BYTES_MAX  # that all topics of the owner may keep together
    creators: str = EVERYONE  # one of CREATORS


class ResizeTopic(msgspec.Struct, array_like=True, frozen=True, tag=920):
    """Sent to the partition of the owner before a topic keeps more bytes; below Level.STRICT also after
    it keeps fewer. Refused `not_found`, `quota_reached`."""

    owner: int
    topic: int
    size: int
    bytes_max: int


class ChangeTopic(msgspec.Struct, array_like=True, frozen=True, tag=901):
    """Refused `not_found`, `forbidden`, `invalid_field`; `quota_reached` if the files would not fit."""

    user: int
    topic: int
    description: PublishedProse
    settings: TopicSettings


class DeleteTopic(msgspec.Struct, array_like=True, frozen=True, tag=902):
    """Deletes the topic with all records. Refused `not_found`, `forbidden`."""

    user: int
    topic: int


class MakeLog(msgspec.Struct, array_like=True, frozen=True, tag=900):
    """Sent to the partition of each log: creates it, or changes its settings."""

    topic: int
    number: int
    owner: int
    settings: TopicSettings


class EndLog(msgspec.Struct, array_like=True, frozen=True, tag=901):
    log: int


class TopicMade(msgspec.Struct, array_like=True, frozen=True, tag=902):
    """Sent to the partition of the owner."""

    topic: int
    owner: int
    size: int
    topics_max: int
    bytes_max: int
    creators: str


class TopicResized(msgspec.Struct, array_like=True, frozen=True, tag=1000):
    """Sent to the partition of the owner, so that it counts the right size after changes at the same time."""

    topic: int
    owner: int
    size: int


class TopicEnded(msgspec.Struct, array_like=True, frozen=True, tag=903):
    """Sent to the partition of the owner."""

    topic: int
    owner: int


class EndTopic(msgspec.Struct, array_like=True, frozen=True, tag=904):
    """Sent by the partition of the owner, who was deleted or has too many topics, or if moderators have
    decided so."""

    topic: int
    decision: int = 0  # of the moderators


def create_topic(apply: Apply, command: CreateTopic) -> int:
    name = TopicNameKey(apply.partition, command.name)
    check_name(command.name)
    _check(command.description, command.settings)
    if not 1 <= command.logs <= LOGS_MAX:
        raise Refused("invalid_field", f"partitions: want 1 to {LOGS_MAX}")
    if TOPIC_NAMES.has(apply, name):
        raise Refused("conflict", f"there is already a topic {command.name}")
    topic = apply.mint()
    TOPIC_NAMES.put(apply, name, TopicName(topic))
    row = Topic(command.name, command.owner, command.description, command.logs, apply.now, command.settings)
    TOPICS.put(apply, TopicKey(topic), row)
    _make_logs(apply, topic, row)
    message = TopicMade(
        topic, command.owner, size_of(command.logs, command.settings),
        command.topics_max, command.bytes_max, command.creators,
    )  # fmt: skip
    apply.send(partition_of(command.owner), encode(message))
    return topic


def check_name(name: str) -> None:
    if len(name) > NAME_MAX or not _NAME.fullmatch(name):
        detail = f"name: want 1 to {NAME_MAX} characters of a-z, A-Z, 0-9, '.', '_' and '-'"
        raise Refused("invalid_field", detail)
    if name.lower().partition(".")[0] == NETWORK:
        raise Refused("conflict", f"names that begin with {NETWORK} are reserved for built-in topics")


def _check(description: str, settings: TopicSettings) -> None:
    if len(description) > DESCRIPTION_MAX:
        raise Refused("invalid_field", f"description: want at most {DESCRIPTION_MAX} characters")
    if settings.readers not in ACCESS or settings.writers not in ACCESS or settings.writers == EVERYONE:
        raise Refused("invalid_field", "readers: want owner, members or everyone; writers: owner or members")
    if max(len(settings.reading), len(settings.writing)) > PEOPLE_MAX:
        raise Refused("invalid_field", f"want at most {PEOPLE_MAX} people")
    if not MINUTE_MS <= settings.keep_ms <= KEEP_MS_MAX:
        raise Refused("invalid_field", "keep_s: want 60 seconds to 100 years")
    if not KEEP_BYTES_MIN <= settings.keep_bytes <= KEEP_BYTES_MAX:
        raise Refused("invalid_field", f"keep_bytes: want {KEEP_BYTES_MIN} to {KEEP_BYTES_MAX}")


def _make_logs(apply: Apply, topic: int, row: Topic) -> None:
    for number in range(row.logs):
        message = MakeLog(topic, number, row.owner, row.settings)
        apply.send(partition_of(log_id(topic, number)), encode(message))


def change_topic(apply: Apply, command: ChangeTopic) -> None:
    topic = _own(apply, command.user, command.topic)
    _check(command.description, command.settings)
    after = replace(topic, description=command.description, settings=command.settings)
    size = size_of(topic.logs, command.settings)
    if apply.level >= Level.STRICT and command.settings.keep_bytes != topic.settings.keep_bytes:
        if command.settings.keep_bytes < topic.settings.keep_bytes:
            check_smaller(apply, command.topic, size)
        apply.send(partition_of(topic.owner), encode(TopicResized(command.topic, topic.owner, size)))
    TOPICS.put(apply, TopicKey(command.topic), after)
    if command.settings != topic.settings:
        _make_logs(apply, command.topic, after)
        keep_files(apply, command.topic, command.settings.keep_ms)


def delete_topic(apply: Apply, command: DeleteTopic) -> None:
    topic = _own(apply, command.user, command.topic)
    _end(apply, command.topic, topic)
    apply.send(partition_of(topic.owner), encode(TopicEnded(command.topic, topic.owner)))


def _own(apply: Apply, user: int, topic_id: int) -> Topic:
    topic = TOPICS.get(apply, TopicKey(topic_id))
    if topic is None:
        raise topic_not_found(topic_id)
    if topic.owner != user:
        raise Refused("forbidden", f"only the owner of the topic {topic.name} may do this")
    return topic


def _end(apply: Apply, topic_id: int, topic: Topic) -> None:
    TOPICS.delete(apply, TopicKey(topic_id))
    TOPIC_NAMES.delete(apply, TopicNameKey(apply.partition, topic.name))
    end_files(apply, topic_id)
    for number in range(topic.logs):
        log = log_id(topic_id, number)
        apply.send(partition_of(log), encode(EndLog(log)))


def make_log(apply: Apply, _: int, message: MakeLog) -> None:
    key = LogKey(log_id(message.topic, message.number))
    log = LOGS.get(apply, key)
    if log is None:
        log = Log(
            message.topic, message.number, message.owner, message.settings,
            first=0, next=0, newest_ms=0, sealed=0, batches=0, batch_bytes=0, segments=0, segment_bytes=0,
            producers=0,
        )  # fmt: skip
    change_settings(apply, key.log, log, message.settings)


# --- what an account may have --------------------------------------------------------------------------
def check_quota(
    rows: Reader, owner: int, size: int, topics_max: int, bytes_max: int, creators: str = EVERYONE
) -> None:
    """Raise Refused `forbidden`, `quota_reached` if the account may not have another topic of this size.
    Reads the owner's partition."""
    account = USERS.get(rows, UserKey(owner))
    if account is None or account.state == "deleted":  # then nothing would delete the topic any more
        raise Refused("forbidden", "the account was deleted")
    if account.role not in CREATORS[creators]:
        raise Refused("forbidden", f"only {creators} may create topics on this site")
    owned = [topic.size for _, topic in OWN_TOPICS.scan(rows, owner)]
    if len(owned) >= topics_max:
        raise Refused("quota_reached", f"you have {len(owned)} topics, and may have {topics_max}")
    _check_size(sum(owned) + size, bytes_max)


def _check_size(size: int, bytes_max: int) -> None:
    if size > bytes_max:
        detail = f"the partitions of your topics could keep {size} bytes, and may keep {bytes_max}: "
        raise Refused("quota_reached", detail + "choose fewer partitions or a smaller keep_bytes")


def resize_topic(apply: Apply, command: ResizeTopic) -> None:
    key = OwnTopicKey(command.owner, command.topic)
    before = OWN_TOPICS.get(apply, key)
    if before is None:
        raise topic_not_found(command.topic)
    if command.size > before.size:
        others = sum(topic.size for _, topic in OWN_TOPICS.scan(apply, command.owner)) - before.size
        _check_size(others + command.size, command.bytes_max)
    OWN_TOPICS.put(apply, key, OwnTopic(command.size))


def topic_made(apply: Apply, _: int, message: TopicMade) -> None:
    owner, topic = message.owner, message.topic
    try:
        check_quota(apply, owner, message.size, message.topics_max, message.bytes_max, message.creators)
    except Refused:
        apply.send(partition_of(topic), encode(EndTopic(topic)))
    else:
        OWN_TOPICS.put(apply, OwnTopicKey(owner, topic), OwnTopic(message.size))


def topic_resized(apply: Apply, _: int, message: TopicResized) -> None:
    key = OwnTopicKey(message.owner, message.topic)
    if OWN_TOPICS.has(apply, key):
        OWN_TOPICS.put(apply, key, OwnTopic(message.size))


def topic_ended(apply: Apply, _: int, message: TopicEnded) -> None:
    OWN_TOPICS.delete(apply, OwnTopicKey(message.owner, message.topic))
    end_groups_of_topic(apply, message.topic)


def end_topic(apply: Apply, _: int, message: EndTopic) -> None:
    topic = TOPICS.get(apply, TopicKey(message.topic))
    if topic is None:
        return
    _end(apply, message.topic, topic)
    if message.decision:
        home = partition_of(topic.owner)
        apply.send(home, encode(TopicEnded(message.topic, topic.owner)))
        apply.send(home, encode(CommentHeld(topic.owner, message.decision, message.topic, topic.name, "")))


def delete_topics_piece(apply: Apply, owner: int, limit: int) -> bool:
    """Delete up to `limit` topics of an account that is being deleted. Returns whether there were none, so
    that this apply has room for something else."""
    keys = [key for key, _ in islice(OWN_TOPICS.scan(apply, owner), limit)]
    for key in keys:
        OWN_TOPICS.delete(apply, key)
        apply.send(partition_of(key.topic), encode(EndTopic(key.topic)))
    return not keys


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CreateTopic: create_topic,
    ResizeTopic: resize_topic,
    ChangeTopic: change_topic,
    DeleteTopic: delete_topic,
}
MESSAGES: Final[_Functions] = {
    MakeLog: make_log,
    TopicMade: topic_made,
    TopicResized: topic_resized,
    TopicEnded: topic_ended,
    EndTopic: end_topic,
}
