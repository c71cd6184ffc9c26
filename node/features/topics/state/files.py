"""Files of topics: data that is too large for a record, which then contains the file's URL.

The bytes are blobs. A topic's own partition has a row for each file, so that adding one is a single command,
which also checks the writer and the space. Files are kept as long as records are, counted from the last
upload of the same bytes.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.topics.state.rows import (
    TOPIC_ROWS,
    TOPICS,
    TopicKey,
    check_writer,
    size_of,
    topic_not_found,
)
from node.features.topics.state.segments import READABLE_MS
from node.social.blob_references import COLLECT_AFTER_MS, send_drop, send_keep, send_unused
from node.social.state_machine import encode
from storage.keys import U16, U64, Hash, Id, Key
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

FILES_MAX: Final = 10_000  # of a topic; one per minute for a week
# Deleted by one command. Each changes three rows, and three more if it is the only one of its topic.
FILES_PER_PIECE: Final = 200

replace = msgspec.structs.replace


class TopicFileKey(Key, kind=0x02, family=TOPIC_ROWS):
    topic: Id
    hash: Hash  # the name of the blob


class TopicFileAgeKey(Key, kind=0x03, family=TOPIC_ROWS):
    """The files of a topic, the oldest first."""

    topic: Id
    at_ms: U64
    hash: Hash


class TopicFileTotalsKey(Key, kind=0x04, family=TOPIC_ROWS):
    topic: Id


class DueTopicFilesKey(Key, kind=0xF9):
    """The topics of a partition in the order in which their oldest file is to be deleted."""

    partition: U16
    at_ms: U64
    topic: U64


class TopicFile(msgspec.Struct, array_like=True, frozen=True):
    size: int  # bytes
    at_ms: int  # when these bytes were uploaded last
    reference: int  # the number under which the blob is referenced


class TopicFileTotals(msgspec.Struct, array_like=True, frozen=True):
    files: int
    size: int  # bytes of all of them
    due_ms: int  # the time in its `DueTopicFilesKey`


TOPIC_FILES: Final = Table(TopicFileKey, Codec(TopicFile))
TOPIC_FILE_AGES: Final = Table(TopicFileAgeKey, Codec(Present))
TOPIC_FILE_TOTALS: Final = Table(TopicFileTotalsKey, Codec(TopicFileTotals))
DUE_TOPIC_FILES: Final = Table(DueTopicFilesKey, Codec(Present))
_NONE: Final = TopicFileTotals(0, 0, 0)


class AddTopicFile(msgspec.Struct, array_like=True, frozen=True, tag=921):
    """Sent to the partition of the topic, after the blob was stored and `Reference`d under this number.
    Returns when the file will be deleted (Unix ms). Refused `not_found`, `forbidden`, `quota_reached`."""

    writer: int
    topic: int
    hash: bytes
    size: int
    reference: int


class ExpireTopicFiles(msgspec.Struct, array_like=True, frozen=True, tag=922):
    """Deletes files of a partition whose time has come, up to FILES_PER_PIECE. Returns their number."""


class ForgetTopicFiles(msgspec.Struct, array_like=True, frozen=True, tag=921):
    """Work: delete the files of a deleted topic."""

    topic: int


def add_file(apply: Apply, command: AddTopicFile) -> int:
    topic = TOPICS.get(apply, TopicKey(command.topic))
    if topic is None:
        raise topic_not_found(command.topic)
    check_writer(topic.settings, topic.owner, command.writer, command.topic)
    check_room(apply, command.topic, size_of(topic.logs, topic.settings), command.hash, command.size)
    key, totals = TopicFileKey(command.topic, command.hash), _totals(apply, command.topic)
    before = TOPIC_FILES.get(apply, key)
    # The new reference comes first, so that the blob always has one.
    send_keep(apply, command.hash, command.reference, topic.owner, False)
    if before is None:
        totals = replace(totals, files=totals.files + 1, size=totals.size + command.size)
    else:
        TOPIC_FILE_AGES.delete(apply, TopicFileAgeKey(command.topic, before.at_ms, command.hash))
        if before.reference != command.reference:
            send_drop(apply, command.hash, before.reference)
    TOPIC_FILES.put(apply, key, TopicFile(command.size, apply.now, command.reference))
    TOPIC_FILE_AGES.put(apply, TopicFileAgeKey(command.topic, apply.now, command.hash), PRESENT)
    _put_totals(apply, command.topic, totals, topic.settings.keep_ms)
    return apply.now + topic.settings.keep_ms


def check_room(rows: Reader, topic: int, bytes_max: int, blob: bytes, size: int) -> None:
    """Raise Refused `quota_reached` if the topic has no room for another file. There is always room for one
    that it has already."""
    if TOPIC_FILES.has(rows, TopicFileKey(topic, blob)):
        return
    totals = _totals(rows, topic)
    if totals.files >= FILES_MAX:
        detail = f"this topic has {totals.files} files, and may have {FILES_MAX}"
        raise Refused(
            "quota_reached", f"{detail}: wait until older ones are deleted, or choose a smaller keep_s"
        )
    if totals.size + size > bytes_max:
        detail = f"the files of this topic would have {totals.size + size} bytes, and may have {bytes_max}"
        raise Refused("quota_reached", f"{detail}: choose a larger keep_bytes or a smaller keep_s")


def check_smaller(rows: Reader, topic: int, bytes_max: int) -> None:
    """Raise Refused `quota_reached` if the files of a topic exceed its new, smaller limit."""
    if (size := _totals(rows, topic).size) > bytes_max:
        detail = f"keep_bytes: the files of this topic have {size} bytes, and could then have {bytes_max}"
        raise Refused("quota_reached", f"{detail}: choose a smaller keep_s first, so that they are deleted")


def _totals(rows: Reader, topic: int) -> TopicFileTotals:
    return TOPIC_FILE_TOTALS.get(rows, TopicFileTotalsKey(topic)) or _NONE


def _put_totals(apply: Apply, topic: int, totals: TopicFileTotals, keep_ms: int) -> None:
    """Write the totals of a topic, and the time at which its oldest file is to be deleted."""
    oldest = next((key for key, _ in TOPIC_FILE_AGES.scan(apply, topic)), None)
    due_ms = oldest.at_ms + keep_ms if oldest is not None else 0
    if due_ms != totals.due_ms:
        _forget_due(apply, topic, totals)
        if due_ms:
            DUE_TOPIC_FILES.put(apply, DueTopicFilesKey(apply.partition, due_ms, topic), PRESENT)
    if totals.files:
        TOPIC_FILE_TOTALS.put(apply, TopicFileTotalsKey(topic), replace(totals, due_ms=due_ms))
    else:
        TOPIC_FILE_TOTALS.delete(apply, TopicFileTotalsKey(topic))


def _forget_due(apply: Apply, topic: int, totals: TopicFileTotals) -> None:
    if totals.due_ms:
        DUE_TOPIC_FILES.delete(apply, DueTopicFilesKey(apply.partition, totals.due_ms, topic))


# --- the end of files ----------------------------------------------------------------------------------
def expire_files(apply: Apply, _: ExpireTopicFiles) -> int:
    left = FILES_PER_PIECE
    for due in [key for key, _ in islice(DUE_TOPIC_FILES.scan(apply, apply.partition), left)]:
        if due.at_ms > apply.now or not left:
            break
        topic = TOPICS.get(apply, TopicKey(due.topic))
        keep_ms = topic.settings.keep_ms if topic is not None else 0
        totals = _totals(apply, due.topic)
        for age in _oldest(apply, due.topic, left):
            if age.at_ms + keep_ms > apply.now:
                break
            size = _delete(apply, age)
            totals = replace(totals, files=totals.files - 1, size=totals.size - size)
            left -= 1
        _put_totals(apply, due.topic, totals, keep_ms)
    return FILES_PER_PIECE - left


def _oldest(apply: Apply, topic: int, limit: int) -> list[TopicFileAgeKey]:
    return [key for key, _ in islice(TOPIC_FILE_AGES.scan(apply, topic), limit)]


def _delete(apply: Apply, age: TopicFileAgeKey) -> int:
    """Delete a file, and return its size. Its blob follows soon, but downloads that have begun can end."""
    key = TopicFileKey(age.topic, age.hash)
    file = TOPIC_FILES.get(apply, key)
    TOPIC_FILE_AGES.delete(apply, age)
    if file is None:
        return 0
    TOPIC_FILES.delete(apply, key)
    send_unused(apply, age.hash, file.reference, apply.now - COLLECT_AFTER_MS + READABLE_MS)
    return file.size


def keep_files(apply: Apply, topic: int, keep_ms: int) -> None:
    """Keep the files of a topic for another time than before."""
    totals = _totals(apply, topic)
    if totals.files:
        _put_totals(apply, topic, totals, keep_ms)


def end_files(apply: Apply, topic: int) -> None:
    """Delete the files of a topic that is being deleted."""
    totals = _totals(apply, topic)
    if totals.files:
        _forget_due(apply, topic, totals)
        TOPIC_FILE_TOTALS.delete(apply, TopicFileTotalsKey(topic))
        apply.add_work(encode(ForgetTopicFiles(topic)))


def forget_files(apply: Apply, work: ForgetTopicFiles) -> ForgetTopicFiles | None:
    files = _oldest(apply, work.topic, FILES_PER_PIECE)
    for age in files:
        _delete(apply, age)
    return work if len(files) == FILES_PER_PIECE else None


# --- reads ---------------------------------------------------------------------------------------------
def has_file(rows: Reader, topic: int, blob: bytes) -> bool:
    return TOPIC_FILES.has(rows, TopicFileKey(topic, blob))


def next_expiry_ms(rows: Reader, partition: int) -> int | None:
    """Return when the next file of a partition is to be deleted."""
    return next((key.at_ms for key, _ in DUE_TOPIC_FILES.scan(rows, partition)), None)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {AddTopicFile: add_file, ExpireTopicFiles: expire_files}
WORK: Final[_Functions] = {ForgetTopicFiles: forget_files}
