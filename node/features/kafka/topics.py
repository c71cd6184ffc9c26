"""Answers requests about topics: who leads their partitions, and creating and deleting them."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.kafka.brokers import Broker
from node.features.kafka.calls import Call, OwnBroker, pause_at
from node.features.kafka.configs import InvalidConfig, settings_of
from node.features.kafka.errors import EXPECTED, Code, append_code
from node.features.kafka.messages import (
    NO_ID,
    CreatableTopicResult,
    CreateTopicsRequest,
    CreateTopicsResponse,
    DeletableTopicResult,
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    MetadataRequest,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from node.features.topics import ownership
from node.features.topics.service import TopicInfo
from node.features.topics.state.rows import OWN_TOPICS, TOPICS, TopicKey
from node.features.topics.state.topics import check_name
from node.runtime.logs import get_logger
from storage.ids import partition_of

log = get_logger("kafka")

CLUSTER: Final = "heliograph"
_REFUSALS: Final = {
    "conflict": Code.TOPIC_EXISTS,
    "forbidden": Code.POLICY_VIOLATION,
    "quota_reached": Code.POLICY_VIOLATION,
}
_FIELDS: Final = {  # of refusals with the code `invalid_field`
    "partitions": Code.INVALID_PARTITIONS,
    "keep_s": Code.INVALID_CONFIG,
    "keep_bytes": Code.INVALID_CONFIG,
}


async def metadata(broker: OwnBroker, call: Call, request: MetadataRequest) -> MetadataResponse:
    wants_all = request.topics is None or (call.version == 0 and not request.topics)
    named = dict.fromkeys(topic.name for topic in request.topics or ())
    if wants_all and not await broker.node.database.catch_up(None, (partition_of(call.user),)):
        # The response has no code for this. It may lack the newest topics, and clients repeat the request.
        log.info("topics_listed_while_behind")
    names = own_names(broker, call.user) if wants_all else list(named)
    found = await broker.find_all(names, call.user, writes=True)
    with broker.node.database.read() as rows:
        brokers = broker.brokers.all(rows)
    everybody = tuple(broker.id for broker in brokers.values())

    def partition(topic: TopicInfo, number: int) -> MetadataResponsePartition:
        leader, epoch = broker.brokers.leader(brokers, partition_of(topic.log_id(number)))
        return MetadataResponsePartition(0, number, leader, epoch, everybody, everybody)

    def describe(name: str) -> MetadataResponseTopic:
        topic = found.get(name)
        if topic is None:
            return MetadataResponseTopic(found.absence(Code.LEADER_NOT_AVAILABLE), name, False, ())
        partitions = tuple(partition(topic, number) for number in range(topic.logs))
        return MetadataResponseTopic(Code.NONE, name, False, partitions)

    topics = []
    for place, name in enumerate(names):
        await pause_at(place)
        if not wants_all or name in found:
            topics.append(describe(name))
    listed = tuple(_listed(broker) for broker in brokers.values())
    return MetadataResponse(0, listed, CLUSTER, broker.brokers.me.id, tuple(topics))


def _listed(broker: Broker) -> MetadataResponseBroker:
    return MetadataResponseBroker(broker.id, broker.host, broker.port)


# --- creating and deleting -----------------------------------------------------------------------------
async def create_topics(broker: OwnBroker, call: Call, request: CreateTopicsRequest) -> CreateTopicsResponse:
    results = []
    for topic in request.topics:
        await broker.pace("writes", f"user:{call.user}")
        count = len(topic.assignments) or max(topic.num_partitions, 1)
        try:
            if not call.may_publish:
                raise Refused("forbidden", "the texts of this site have changed: accept them first")
            settings = settings_of(topic)
            check_name(topic.name)
            if not request.validate_only:
                await ownership.create_topic(broker.node, call.user, topic.name, "", count, settings)
            result = CreatableTopicResult(
                topic.name, NO_ID, Code.NONE, num_partitions=count, replication_factor=1
            )
        except InvalidConfig as error:
            result = CreatableTopicResult(topic.name, NO_ID, Code.INVALID_CONFIG, str(error))
        except EXPECTED as error:
            result = CreatableTopicResult(topic.name, NO_ID, _create_code(error), str(error))
        results.append(result)
    return CreateTopicsResponse(0, tuple(results))


def _create_code(error: BaseException) -> Code:
    if isinstance(error, Refused):
        field = error.detail.partition(":")[0]
        return _REFUSALS.get(error.code, _FIELDS.get(field, Code.INVALID_TOPIC))
    return append_code(error)


async def delete_topics(broker: OwnBroker, call: Call, request: DeleteTopicsRequest) -> DeleteTopicsResponse:
    names = dict.fromkeys([*request.topic_names, *(topic.name or "" for topic in request.topics)])
    found = await broker.find_all(names, call.user)
    results = []
    for name in names:
        await broker.pace("writes", f"user:{call.user}")
        code, detail = Code.NONE, None
        if name not in found:
            code = found.absence(Code.REQUEST_TIMED_OUT)
        else:
            try:
                await ownership.delete_topic(broker.node, call.user, found[name])
            except EXPECTED as error:
                code, detail = append_code(error), str(error)
        results.append(DeletableTopicResult(name, NO_ID, code, detail))
    return DeleteTopicsResponse(0, tuple(results))


def own_names(broker: OwnBroker, user: int) -> list[str]:
    """The topics of the account. Those of others are not listed, but can be read by their names."""
    with broker.node.database.read() as rows:
        ids = [TopicKey(key.topic) for key, _ in OWN_TOPICS.scan(rows, user)]
        return sorted(topic.name for topic in TOPICS.get_many(rows, ids).values())
