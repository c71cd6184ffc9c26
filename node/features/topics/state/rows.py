"""The rows of topics and their logs, and what follows from them.

A topic is a row in the partition of its name. Each of its logs has a partition of its own, with a copy of the
topic's settings, so an append reads and writes only rows of one partition.

The newest records of a log are rows, a batch in each. Older ones are in segments, which are blobs: only their
index stays in rows. So partitions remain small, and can always be copied to another node.
"""

from typing import Final

import msgspec
from blake3 import blake3

from cluster.partition.commands import Refused
from node.social import blob_references
from node.social.keys import USER_ROWS
from storage.ids import SEQUENCE_MAX, compose, partition_of
from storage.keys import U16, U64, Id, Key, Text
from storage.records import Codec
from storage.rows import Present, Reader, Table

TOPIC_ROWS: Final = 0xE0  # rows of a topic: partition | 0xE0 | topic | kind | …
LOG_ROWS: Final = 0xE1  # rows of a log: partition | 0xE1 | log | kind | …

LOGS_MAX: Final = 64  # of a topic
NAME_MAX: Final = 120  # characters of a topic's name
DESCRIPTION_MAX: Final = 500  # characters
PEOPLE_MAX: Final = 100  # who may read or write, besides the owner
# Of a batch before it was compressed. Those of the API are smaller, and Kafka's clients usually collect
# 16 KB to 1 MB.
INFLATED_BYTES_MAX: Final = 4 << 20

# The built-in topic with the events of the network. Names that begin with it and a dot are built in, too.
NETWORK: Final = "network"

# Who may read or write a topic, besides its owner and the people who are named.
OWNER: Final = "owner"
MEMBERS: Final = "members"  # everybody who has signed in
EVERYONE: Final = "everyone"  # also visitors; only for reading
ACCESS: Final = (OWNER, MEMBERS, EVERYONE)

# Ids of logs follow from the topic. Their times lie after 2041, so nothing else has one.
_LOG_TIMES: Final = 1 << 39
_LOG_BITS: Final = 39  # of the digest; ten more are in the sequence


# --- keys ----------------------------------------------------------------------------------------------
class TopicKey(Key, kind=0x01, family=TOPIC_ROWS):
    topic: Id


class TopicNameKey(Key, kind=0xE8):
    """Lives in the partition of the name's keyed hash, like the topic."""

    partition: U16
    name: Text


class OwnTopicKey(Key, kind=0x43, family=USER_ROWS):
    """The topics of an account."""

    owner: Id
    topic: U64


class LogKey(Key, kind=0x01, family=LOG_ROWS):
    log: Id


class BatchKey(Key, kind=0x02, family=LOG_ROWS):
    log: Id
    first: U64  # the offset of the first record


class SegmentKey(Key, kind=0x03, family=LOG_ROWS):
    log: Id
    first: U64


class ProducerKey(Key, kind=0x04, family=LOG_ROWS):
    """What a producer has written, to recognise batches that it sends again."""

    log: Id
    producer: U64


class DueLogKey(Key, kind=0xF8):
    """The logs of a partition in the order in which its leader has to look after them."""

    partition: U16
    at_ms: U64
    log: U64


# --- records -------------------------------------------------------------------------------------------
class TopicSettings(msgspec.Struct, array_like=True, frozen=True):
    readers: str  # one of ACCESS
    writers: str  # OWNER | MEMBERS
    reading: tuple[int, ...]  # people who may read, whatever `readers` says
    writing: tuple[int, ...]
    keep_ms: int  # older records are deleted
    keep_bytes: int  # of each log; the oldest records beyond are deleted
    is_compacted: bool  # only the newest record of each key is kept


class Topic(msgspec.Struct, array_like=True, frozen=True):
    name: str
    owner: int
    description: str
    logs: int  # their number, which never changes: it decides to which log a key belongs
    created_ms: int
    settings: TopicSettings


class TopicName(msgspec.Struct, array_like=True, frozen=True):
    topic: int


class OwnTopic(msgspec.Struct, array_like=True, frozen=True):
    size: int  # bytes that all its logs may keep


class Log(msgspec.Struct, array_like=True, frozen=True):
    topic: int
    number: int  # within the topic, from 0
    owner: int
    settings: TopicSettings
    first: int  # the oldest offset that can be read
    next: int  # the offset of the next record
    newest_ms: int  # when the newest batch was appended
    sealed: int  # records below this offset are in segments, all others in rows
    batches: int  # rows with records
    batch_bytes: int
    segments: int
    segment_bytes: int
    producers: int  # rows
    due_ms: int = 0  # the time in its `DueLogKey`; 0: it has none
    producers_ms: int = 0  # when its producers are checked next
    compacted: int = 0  # below this offset, each key has one record, if the topic is compacted


class Batch(msgspec.Struct, array_like=True, frozen=True):
    count: int  # records; their offsets are dense
    at_ms: int  # when it was appended; never before the batch before it
    format: int  # one of `node/features/topics/batches.py`
    data: bytes
    inflated: int = 0  # bytes of the data before it was compressed; 0: it is not


class Segment(msgspec.Struct, array_like=True, frozen=True):
    """Records in a blob (`topics/segments.py`). Compaction leaves gaps between offsets, but the segments
    cover all of them.

    The last fields are the index: an entry for each batch in the blob says by how much its offset, time and
    position exceed those of the one before. The first one counts from the segment's first offset, from
    `first_ms` and from the start of the file."""

    end: int  # the offset after the last record
    first_ms: int  # when the first batch was appended
    last_ms: int
    size: int  # bytes
    blob: bytes  # its hash
    reference: int  # the number under which the blob is referenced
    offsets: tuple[int, ...]
    times: tuple[int, ...]
    positions: tuple[int, ...]


class ProducedBatch(msgspec.Struct, array_like=True, frozen=True):
    sequence: int  # of its first record
    first: int  # offset
    count: int


class Producer(msgspec.Struct, array_like=True, frozen=True):
    epoch: int
    last: tuple[ProducedBatch, ...]  # the newest ones, the oldest first
    at_ms: int


TOPICS: Final = Table(TopicKey, Codec(Topic))
TOPIC_NAMES: Final = Table(TopicNameKey, Codec(TopicName))
OWN_TOPICS: Final = Table(OwnTopicKey, Codec(OwnTopic))
LOGS: Final = Table(LogKey, Codec(Log))
BATCHES: Final = Table(BatchKey, Codec(Batch))
SEGMENTS: Final = Table(SegmentKey, Codec(Segment))
PRODUCERS: Final = Table(ProducerKey, Codec(Producer))
DUE_LOGS: Final = Table(DueLogKey, Codec(Present))


# --- what follows from them ----------------------------------------------------------------------------
def log_id(topic: int, number: int) -> int:
    """Return the id of a topic's log."""
    digest = blake3(topic.to_bytes(8, "big") + number.to_bytes(2, "big")).digest(length=8)
    value = int.from_bytes(digest, "big")
    time = _LOG_TIMES | (value >> 10) % (1 << _LOG_BITS)
    # Successive partitions; like blobs, logs use no more than 256.
    partition = (partition_of(topic) + number) % blob_references.BLOB_PARTITIONS
    return compose(time, partition, value & SEQUENCE_MAX)


def may_read(settings: TopicSettings, owner: int, user: int) -> bool:
    """`user` is 0 for visitors."""
    if settings.readers == EVERYONE:
        return True
    return user > 0 and (user == owner or settings.readers == MEMBERS or user in settings.reading)


def may_write(settings: TopicSettings, owner: int, user: int) -> bool:
    return user > 0 and (user == owner or settings.writers == MEMBERS or user in settings.writing)


def check_writer(settings: TopicSettings, owner: int, user: int, topic: str | int) -> None:
    """Raise Refused `forbidden`, or `not_found` if the user may not even read the topic."""
    if not may_write(settings, owner, user):
        if may_read(settings, owner, user):
            raise Refused("forbidden", "you may read this topic, but not write to it")
        raise topic_not_found(topic)


def size_of(logs: int, settings: TopicSettings) -> int:
    """Return how many bytes the records of a topic may have, and its files as well."""
    return logs * settings.keep_bytes


def find_topic(rows: Reader, partition: int, name: str) -> tuple[int, Topic] | None:
    """Return the topic with this name, and its id. `partition` is that of the name."""
    named = TOPIC_NAMES.get(rows, TopicNameKey(partition, name))
    topic = TOPICS.get(rows, TopicKey(named.topic)) if named else None
    return (named.topic, topic) if named and topic else None


def topic_not_found(name: str | int) -> Refused:
    """Return the error for a topic that does not exist, or that the user may not read."""
    return Refused("not_found", f"there is no topic {name}")


def own_topic_names(rows: Reader, owner: int) -> list[str]:
    """Return the names of the topics of an account, sorted."""
    keys = [TopicKey(key.topic) for key, _ in OWN_TOPICS.scan(rows, owner)]
    return sorted(topic.name for topic in TOPICS.get_many(rows, keys).values())
