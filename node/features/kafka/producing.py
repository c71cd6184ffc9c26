"""Appends the batches of producers.

A producer sends further batches before it has an answer to the first. They need not wait for each other, but
must be stored in their order. `topics/shared_appends.py` keeps the order of the calls for each log, so
each batch only waits until the one before it is in the line.
"""

import os
from typing import Final

import trio

from cluster.partition.commands import Refused
from node.features.kafka.calls import Call, FoundTopics, KafkaServer, check_places
from node.features.kafka.errors import EXPECTED, Code, append_code, batch_code
from node.features.kafka.messages import (
    InitProducerIdRequest,
    InitProducerIdResponse,
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceResponse,
)
from node.features.topics import kafka_batches
from node.features.topics.batches import KAFKA
from node.features.topics.kafka_batches import BadBatch, Checked
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.logs import Appended, Sequence
from storage.ids import partition_of

ACKS: Final = (-1, 0, 1)  # -1 means all. Every answer comes after a majority has stored the batch
WAIT_S_MAX: Final = 30.0  # for a topic that gets more than it can store
SLOW_DOWN_S: Final = 0.2  # until it is tried again
CHECKED_AT_ONCE: Final = 500  # records, if they are not compressed: 0.6 ms. A thread checks more


async def init_producer_id(
    _: KafkaServer, __: Call, request: InitProducerIdRequest
) -> InitProducerIdResponse:
    """Return the number with which a producer marks its batches. It is random, so no node has to remember
    it."""
    if request.transactional_id is not None:
        return InitProducerIdResponse(error_code=Code.TRANSACTIONAL_ID_NOT_ALLOWED)
    return InitProducerIdResponse(producer_id=int.from_bytes(os.urandom(8), "big") >> 1, producer_epoch=0)


Place = tuple[str, int]  # a topic and the number of its partition


class Turn:
    """The turn of one batch among those for the same place."""

    __slots__ = ("before", "begun", "ended")

    def __init__(self, before: Turn | None) -> None:
        self.before = before
        self.begun = trio.Event()
        self.ended = trio.Event()

    def end(self) -> None:
        self.begun.set()
        self.ended.set()
        self.before = None


class Producer:
    """The batches of one connection."""

    def __init__(self, server: KafkaServer) -> None:
        self._server = server
        self._last: dict[Place, Turn] = {}

    def take_turns(self, request: ProduceRequest) -> dict[Place, Turn]:
        """Call this in the order of the requests. `append` may then run for several at once. Raises
        Malformed."""
        places = [(topic.name, data.index) for topic in request.topic_data for data in topic.partition_data]
        check_places(places)
        turns = {place: Turn(self._last.get(place)) for place in places}
        self._last |= turns
        return turns

    async def append(self, call: Call, request: ProduceRequest, turns: dict[Place, Turn]) -> ProduceResponse:
        """Returns when all batches are stored, or cannot be."""
        try:
            names = [topic.name for topic in request.topic_data]
            topics = await self._server.find_all(names, call.user, writes=True)
            results: dict[Place, PartitionProduceResponse] = {}

            async def append(topic: str, data: PartitionProduceData) -> None:
                place = topic, data.index
                code = _check(request, topics, topic, data) if call.may_publish else Code.POLICY_VIOLATION
                if code is Code.NONE and not self._server.node.database.is_reachable(partition_of(call.user)):
                    code = Code.NOT_LEADER  # this node would not learn that the key was revoked
                if code is Code.NONE:
                    results[place] = await self._append(call, request, topics[topic], data, turns[place])
                else:
                    results[place] = PartitionProduceResponse(data.index, code)

            async with trio.open_nursery() as nursery:
                for topic in request.topic_data:
                    for data in topic.partition_data:
                        nursery.start_soon(append, topic.name, data)
        finally:
            for place, turn in turns.items():
                turn.end()
                if self._last.get(place) is turn:
                    del self._last[place]
        return ProduceResponse(
            tuple(
                TopicProduceResponse(
                    topic.name, tuple(results[topic.name, data.index] for data in topic.partition_data)
                )
                for topic in request.topic_data
            )
        )

    async def _append(
        self, call: Call, request: ProduceRequest, topic: TopicInfo, data: PartitionProduceData, turn: Turn
    ) -> PartitionProduceResponse:
        try:
            records = bytes(data.records or b"")
            checked = kafka_batches.check(records)
            if checked.is_transactional:
                return PartitionProduceResponse(data.index, Code.TRANSACTIONAL_ID_NOT_ALLOWED)
            if checked.is_compressed or checked.records > CHECKED_AT_ONCE:
                size = await trio.to_thread.run_sync(
                    kafka_batches.check_records, records, limiter=self._server.threads
                )
            else:
                size = kafka_batches.check_records(records)
            inflated = size if checked.is_compressed else 0
            if turn.before is not None:
                await turn.before.begun.wait()
            # The next batch continues when this task waits for the first time. Then this batch is in the
            # line.
            turn.begun.set()
            deadline = trio.current_time() + min(max(request.timeout_ms, 0) / 1000, WAIT_S_MAX)
            appended = await self._store(call, topic, data.index, records, inflated, checked, turn, deadline)
        except BadBatch as error:
            return PartitionProduceResponse(data.index, batch_code(error), error_message=str(error))
        except EXPECTED as error:
            return PartitionProduceResponse(data.index, append_code(error), error_message=str(error))
        finally:
            turn.end()
        return PartitionProduceResponse(data.index, base_offset=appended.first, log_start_offset=0)

    async def _store(
        self,
        call: Call,
        topic: TopicInfo,
        number: int,
        records: bytes,
        inflated: int,
        batch: Checked,
        turn: Turn,
        deadline: float,
    ) -> Appended:
        sequence = Sequence(batch.producer, batch.epoch, batch.sequence) if batch.producer >= 0 else None
        while True:
            before = turn.before
            try:
                return await self._server.node.get(Topics).append(
                    topic,
                    number,
                    call.user,
                    records,
                    batch.records,
                    format=KAFKA,
                    inflated=inflated,
                    sequence=sequence,
                )
            except Refused as refused:
                if refused.code != "rate_limited" or trio.current_time() >= deadline:
                    raise
            # Meanwhile the client gets no answers, and sends less.
            if before is not None:
                await before.ended.wait()
            await trio.sleep(SLOW_DOWN_S)


def _check(request: ProduceRequest, topics: FoundTopics, name: str, data: PartitionProduceData) -> Code:
    if request.transactional_id is not None:
        return Code.TRANSACTIONAL_ID_NOT_ALLOWED
    if request.acks not in ACKS:
        return Code.INVALID_REQUIRED_ACKS
    if name not in topics:
        return topics.absence(Code.NOT_LEADER)
    return Code.NONE if 0 <= data.index < topics[name].logs else Code.UNKNOWN_TOPIC
