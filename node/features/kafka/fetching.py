"""Reads batches for consumers, and finds offsets by time."""

from typing import Final

import msgspec
import trio

from node.features.kafka.calls import Call, KafkaServer, check_places, in_turns, pause_at
from node.features.kafka.errors import EXPECTED, Code
from node.features.kafka.memory import Held
from node.features.kafka.messages import (
    FetchableTopicResponse,
    FetchPartition,
    FetchRequest,
    FetchResponse,
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
    PartitionData,
)
from node.features.kafka.stored_batches import kafka_bytes, page_for_kafka
from node.features.topics.batches import KAFKA
from node.features.topics.log_reads import Fetched
from node.features.topics.service import PAGE_BYTES, Bounds, TopicInfo, Topics
from storage.ids import partition_of

FETCH_BYTES_MAX: Final = 4 << 20  # of one response, unless a single batch is larger
WAIT_S_MAX: Final = 30.0  # for new records
COLLECT_S: Final = 0.05  # between looks, if a client wants more than the first new records
CONVERTED_AT_ONCE: Final = 200  # records of the API: 1 ms. A thread converts more
# Records that were served are never truncated. With an epoch, clients would ask a new leader whether theirs
# were (OffsetForLeaderEpoch), and some wait forever if it does not know that request.
NO_EPOCH: Final = -1
LATEST: Final = -1  # instead of a time
EARLIEST: Final = -2
NEWEST: Final = -3  # the record with the greatest time

Places = list[tuple[TopicInfo | None, FetchPartition]]


async def fetch(server: KafkaServer, call: Call, request: FetchRequest) -> tuple[FetchResponse, Held]:
    """Returns the response, and the memory that it occupies. Raises Malformed."""
    check_places(
        (topic.topic, partition.partition) for topic in request.topics for partition in topic.partitions
    )
    names = [topic.topic for topic in request.topics]
    readable = await server.find_all(names, call.user)
    places = [
        (readable.get(topic.topic), partition) for topic in request.topics for partition in topic.partitions
    ]
    await _wait(server, request, places)
    limit = min(max(request.max_bytes, 0), FETCH_BYTES_MAX)
    held = await server.responses.take(limit, call.user)
    size = 0
    try:
        readable = await server.find_all(names, call.user)  # rights may have ended while the client waited
        topics = []
        for turn, topic in enumerate(request.topics):
            await pause_at(turn)
            partitions = []
            for place, queried in enumerate(topic.partitions):
                await pause_at(place)
                if known := readable.get(topic.topic):
                    data = await _read(server, call, known, queried, limit - size, is_first=size == 0)
                else:
                    data = PartitionData(queried.partition, readable.absence(Code.NOT_LEADER))
                size += len(data.records or b"")
                partitions.append(data)
            topics.append(FetchableTopicResponse(topic.topic, tuple(partitions)))
    except BaseException:
        held.give_back()
        raise
    held.resize(size)  # a large batch may need more than the limit
    return FetchResponse(0, Code.NONE, 0, tuple(topics)), held


async def _wait(server: KafkaServer, request: FetchRequest, places: Places) -> None:
    """Wait for new records, or until the client wants an answer."""
    topics = server.node.get(Topics)
    deadline = trio.current_time() + min(max(request.max_wait_ms, 0) / 1000, WAIT_S_MAX)
    logs = [
        topic.log_id(partition.partition)
        for topic, partition in places
        if topic and _exists(topic, partition.partition)
    ]
    while (left_s := deadline - trio.current_time()) > 0:
        with topics.signals.expect(logs) as appended:
            if await _has_news(server, places):
                return
            with trio.move_on_after(left_s):
                await appended.wait()
        if request.min_bytes > 1 and deadline - trio.current_time() > COLLECT_S:
            await trio.sleep(COLLECT_S)


async def _has_news(server: KafkaServer, places: Places) -> bool:
    """Return whether there are records for the client, or it must learn of an error."""
    topics = server.node.get(Topics)
    for some in in_turns(places):
        with server.node.database.read() as rows:
            for topic, partition in some:
                if topic is None or not _exists(topic, partition.partition):
                    return True
                if partition.fetch_offset != topics.bounds(rows, topic, partition.partition).next:
                    return True
        if len(some) < len(places):
            await trio.lowlevel.checkpoint()
    return not places


def _exists(topic: TopicInfo, number: int) -> bool:
    return 0 <= number < topic.logs


async def _read(
    server: KafkaServer, call: Call, topic: TopicInfo, partition: FetchPartition, room: int, *, is_first: bool
) -> PartitionData:
    """At least one batch for the first partition that has any, so that clients make progress."""
    number, offset = partition.partition, partition.fetch_offset
    if not _exists(topic, number):
        return PartitionData(number, Code.UNKNOWN_TOPIC)
    bounds = await _bounds(server, topic, number, offset)
    if bounds is None:
        return PartitionData(number, Code.NOT_LEADER)
    if not bounds.first <= offset <= bounds.next:
        return PartitionData(number, Code.OFFSET_OUT_OF_RANGE, log_start_offset=bounds.first)
    records = b""
    if offset < bounds.next and (room > 0 or is_first):
        limit = min(max(partition.partition_max_bytes, 0), room, PAGE_BYTES)
        try:
            page = await server.node.get(Topics).read(topic, number, offset, call.user, limit, kafka_bytes)
            records = await _convert(server, page)
        except msgspec.DecodeError:
            return PartitionData(number, Code.CORRUPT_MESSAGE)
        except EXPECTED:
            return PartitionData(number, Code.STORAGE_ERROR)
    return PartitionData(number, Code.NONE, bounds.next, bounds.next, bounds.first, records=records)


async def _convert(server: KafkaServer, page: Fetched) -> bytes:
    if sum(batch.count for batch in page.batches if batch.format != KAFKA) <= CONVERTED_AT_ONCE:
        return page_for_kafka(page, NO_EPOCH)
    return await trio.to_thread.run_sync(page_for_kafka, page, NO_EPOCH, limiter=server.threads)


async def _bounds(server: KafkaServer, topic: TopicInfo, number: int, offset: int) -> Bounds | None:
    """Return the offsets that exist. A client may know newer ones from another node than this one has; None
    if no leader says whether they exist. Told that they do not, clients would begin anew."""
    node = server.node
    with node.database.read() as rows:
        bounds = node.get(Topics).bounds(rows, topic, number)
    if offset > bounds.next:
        is_current = await node.database.catch_up(None, (partition_of(topic.log_id(number)),))
        with node.database.read() as rows:
            bounds = node.get(Topics).bounds(rows, topic, number)
        if offset > bounds.next and not is_current:
            return None
    return bounds


# --- offsets by time -----------------------------------------------------------------------------------
async def list_offsets(server: KafkaServer, call: Call, request: ListOffsetsRequest) -> ListOffsetsResponse:
    check_places(
        (topic.name, partition.partition_index) for topic in request.topics for partition in topic.partitions
    )
    readable = await server.find_all((topic.name for topic in request.topics), call.user)
    topics = []
    for topic in request.topics:
        partitions = []
        for queried in topic.partitions:
            await trio.lowlevel.checkpoint()
            if known := readable.get(topic.name):
                partitions.append(await _find_offset(server, call, known, queried))
            else:
                code = readable.absence(Code.NOT_LEADER)
                partitions.append(ListOffsetsPartitionResponse(queried.partition_index, code))
        topics.append(ListOffsetsTopicResponse(topic.name, tuple(partitions)))
    return ListOffsetsResponse(0, tuple(topics))


async def _find_offset(
    server: KafkaServer, call: Call, topic: TopicInfo, partition: ListOffsetsPartition
) -> ListOffsetsPartitionResponse:
    number, at_ms, node = partition.partition_index, partition.timestamp, server.node
    if not _exists(topic, number):
        return ListOffsetsPartitionResponse(number, Code.UNKNOWN_TOPIC)
    home = partition_of(topic.log_id(number))
    if not await node.database.catch_up(None, (home,)) and at_ms != EARLIEST:
        return ListOffsetsPartitionResponse(number, Code.NOT_LEADER)
    with node.database.read() as rows:
        bounds = node.get(Topics).bounds(rows, topic, number)
        if at_ms == LATEST:
            return ListOffsetsPartitionResponse(number, offset=bounds.next, leader_epoch=NO_EPOCH)
        if at_ms == EARLIEST:
            return ListOffsetsPartitionResponse(number, offset=bounds.first, leader_epoch=NO_EPOCH)
        if at_ms == NEWEST:  # times never go back
            offset = max(bounds.next - 1, bounds.first)
        else:
            offset = node.get(Topics).offset_at(rows, topic, number, max(at_ms, 0))
    if offset >= bounds.next:
        return ListOffsetsPartitionResponse(number)
    try:
        page = await node.get(Topics).read(topic, number, offset, call.user, 1)
    except EXPECTED:
        return ListOffsetsPartitionResponse(number, Code.STORAGE_ERROR)
    found_ms = page.batches[0].at_ms if page.batches else at_ms
    return ListOffsetsPartitionResponse(number, Code.NONE, found_ms, offset, NO_EPOCH)
