"""Stores and reads up to which offsets groups are done."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from cluster.partition.commands import Refused
from cluster.routing.router import Unavailable
from node.features.kafka.calls import Call, KafkaServer, check_places
from node.features.kafka.errors import EXPECTED, Code, group_code
from node.features.kafka.groups import Member
from node.features.kafka.messages import (
    OffsetCommitRequest,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponseTopic,
)
from node.features.kafka.wire import Malformed
from node.features.topics.group_actions import commit_offsets
from node.features.topics.service import TopicInfo
from node.features.topics.state.kafka_groups import OpenKafkaGroup, check_name
from node.features.topics.state.offsets import (
    NOTE_MAX,
    OFFSETS,
    OFFSETS_MAX,
    LogOffset,
    Offset,
)
from node.features.topics.state.rows import TOPICS, TopicKey
from storage.ids import partition_of

NONE_COMMITTED: Final = -1
FETCHED_BYTES_MAX: Final = 4 << 20  # of one answer, unless a single group has more
OFFSET_BYTES: Final = 20  # of an offset without its note
NOTES_BYTES_MAX: Final = 256 << 10  # in one command, which has room for five times as much


# --- storing -------------------------------------------------------------------------------------------
async def offset_commit(
    server: KafkaServer, call: Call, request: OffsetCommitRequest
) -> OffsetCommitResponse:
    check_places(
        (topic.name, partition.partition_index) for topic in request.topics for partition in topic.partitions
    )
    readable = await server.find_all((topic.name for topic in request.topics), call.user)
    offsets = [offset for topic in request.topics for offset in _offsets(topic, readable.get(topic.name))]
    absence = readable.absence(Code.NOT_COORDINATOR)
    code = await _commit(server, call, request, offsets)

    def result(topic: OffsetCommitRequestTopic, number: int, note: str | None) -> Code:
        if topic.name not in readable:
            return absence
        if not 0 <= number < readable[topic.name].logs:
            return Code.UNKNOWN_TOPIC
        return Code.OFFSET_METADATA_TOO_LARGE if len(note or "") > NOTE_MAX else code

    topics = []
    for topic in request.topics:
        results = [
            OffsetCommitResponsePartition(
                partition.partition_index,
                result(topic, partition.partition_index, partition.committed_metadata),
            )
            for partition in topic.partitions
        ]
        topics.append(OffsetCommitResponseTopic(topic.name, tuple(results)))
    return OffsetCommitResponse(0, tuple(topics))


def _offsets(topic: OffsetCommitRequestTopic, known: TopicInfo | None) -> Iterator[LogOffset]:
    for partition in topic.partitions:
        note = partition.committed_metadata or ""
        is_valid = known is not None and 0 <= partition.partition_index < known.logs and len(note) <= NOTE_MAX
        if known is not None and is_valid and partition.committed_offset >= 0:
            yield LogOffset(known.id, partition.partition_index, partition.committed_offset, note)


async def _commit(
    server: KafkaServer, call: Call, request: OffsetCommitRequest, offsets: list[LogOffset]
) -> Code:
    member = Member(server, call, request.member_id)
    generation = request.generation_id_or_member_epoch if call.version else -1
    try:
        try:
            group = await member.find(request.group_id)
        except Refused:
            if request.member_id:
                raise
            # The client chose its partitions itself, so it has not joined.
            check_name(request.group_id)
            group = await member.do(OpenKafkaGroup(call.user, request.group_id), int)
        for batch in pieces(offsets):
            await commit_offsets(member.caller, group, member.name, generation, batch)
    except EXPECTED as error:
        return member.code(error, request.group_id, request.group_instance_id)
    return Code.NONE


def pieces(offsets: Iterable[LogOffset]) -> Iterator[tuple[LogOffset, ...]]:
    """Yield as many offsets as one command may have."""
    piece: list[LogOffset] = []
    left = NOTES_BYTES_MAX
    for offset in offsets:
        size = len(offset.note.encode())
        if len(piece) == OFFSETS_MAX or size > left:
            yield tuple(piece)
            piece, left = [], NOTES_BYTES_MAX
        piece.append(offset)
        left -= size
    if piece:
        yield tuple(piece)


# --- reading -------------------------------------------------------------------------------------------
async def offset_fetch(server: KafkaServer, call: Call, request: OffsetFetchRequest) -> OffsetFetchResponse:
    queries = request.groups or (OffsetFetchRequestGroup(request.group_id, request.topics),)
    check_places(
        (f"{group.group_id} {topic.name}", number)
        for group in queries
        for topic in group.topics or ()
        for number in topic.partition_indexes
    )
    if len({group.group_id for group in queries}) < len(queries):
        raise Malformed("a request names the same group twice")
    groups: list[OffsetFetchResponseGroup] = []
    left, failed = FETCHED_BYTES_MAX, Code.NONE
    for query in queries:
        if left <= 0:
            failed = Code.MESSAGE_TOO_LARGE
        if failed:  # without a leader, each further group would wait again
            groups.append(OffsetFetchResponseGroup(query.group_id, (), failed))
            continue
        group = await _fetch(server, call, query)
        failed = Code(group.error_code)
        left -= sum(_size(partition) for topic in group.topics for partition in topic.partitions)
        groups.append(group)
    return OffsetFetchResponse(0, groups[0].topics, groups[0].error_code, tuple(groups))


def _size(partition: OffsetFetchResponsePartition) -> int:
    return OFFSET_BYTES + len(partition.metadata or "")


async def _fetch(
    server: KafkaServer, call: Call, request: OffsetFetchRequestGroup
) -> OffsetFetchResponseGroup:
    """Partitions without an offset get -1, and clients begin where their settings say."""
    try:
        group = await Member(server, call, "").find(request.group_id)
        committed = await _committed(server, group)
    except EXPECTED as error:
        if not isinstance(error, Refused):
            return OffsetFetchResponseGroup(request.group_id, (), group_code(error))
        committed = {}  # nothing was committed yet
    if request.topics is None:
        requested = [(name, list(logs)) for name, logs in committed.items()]
    else:
        requested = [(topic.name, list(topic.partition_indexes)) for topic in request.topics]
    topics = []
    for name, numbers in requested:
        logs = committed.get(name, {})
        partitions = tuple(_fetched(number, logs.get(number)) for number in numbers)
        topics.append(OffsetFetchResponseTopic(name, partitions))
    return OffsetFetchResponseGroup(request.group_id, tuple(topics))


async def _committed(server: KafkaServer, group: int) -> dict[str, dict[int, Offset]]:
    """Return the offsets of a group by the name of the topic, and by partition. Raises Unavailable if this
    node does not know a topic yet, and no leader says whether it was deleted."""
    by_topic: dict[int, dict[int, Offset]] = defaultdict(dict)
    database = server.node.database
    with database.read() as rows:
        for key, offset in OFFSETS.scan(rows, group):
            by_topic[key.topic][key.log] = offset
        topics = TOPICS.get_many(rows, [TopicKey(topic) for topic in by_topic])
    unknown = [topic for topic in by_topic if TopicKey(topic) not in topics]
    if unknown:
        homes = {partition_of(topic) for topic in unknown}
        is_current = await database.catch_up(None, tuple(homes))
        with database.read() as rows:
            topics = TOPICS.get_many(rows, [TopicKey(topic) for topic in by_topic])
        if len(topics) < len(by_topic) and not is_current:
            raise Unavailable(min(homes), 0, settled=True)
    return {topic.name: by_topic[key.topic] for key, topic in topics.items()}


def _fetched(number: int, offset: Offset | None) -> OffsetFetchResponsePartition:
    if offset is None:
        return OffsetFetchResponsePartition(number, NONE_COMMITTED)
    return OffsetFetchResponsePartition(number, offset.next, metadata=offset.note)
