"""Answers requests about topics: who leads their partitions, and creating and deleting them."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.kafka.brokers import Broker
from node.features.kafka.calls import Call, KafkaServer, pause_at
from node.features.kafka.configs import InvalidConfig, settings_of
from node.features.kafka.errors import EXPECTED, Code, append_code, one_write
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
from node.features.topics import actions
from node.features.topics.service import TopicInfo
from node.features.topics.state.rows import own_topic_names
from node.features.topics.state.topics import check_name
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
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


async def metadata(server: KafkaServer, call: Call, request: MetadataRequest) -> MetadataResponse:
    wants_all = request.topics is None or (call.version == 0 and not request.topics)
    named = dict.fromkeys(topic.name for topic in request.topics or ())
    if wants_all and not await server.node.database.catch_up(None, (partition_of(call.user),)):
        # The response has no code for this. It may lack the newest topics, and clients repeat the request.
        log.info("topics_listed_while_behind")
    names = own_names(server, call.user) if wants_all else list(named)
    visible = await server.find_all(names, call.user, writes=True)
    with server.node.database.read() as rows:
        brokers = server.brokers.all(rows)
    everybody = tuple(broker.id for broker in brokers.values())

    def partition(topic: TopicInfo, number: int) -> MetadataResponsePartition:
        leader, epoch = server.brokers.leader(brokers, partition_of(topic.log_id(number)))
        return MetadataResponsePartition(0, number, leader, epoch, everybody, everybody)

    def describe(name: str) -> MetadataResponseTopic:
        topic = visible.get(name)
        if topic is None:
            return MetadataResponseTopic(visible.absence(Code.LEADER_NOT_AVAILABLE), name, False, ())
        partitions = tuple(partition(topic, number) for number in range(topic.logs))
        return MetadataResponseTopic(Code.NONE, name, False, partitions)

    topics = []
    for place, name in enumerate(names):
        await pause_at(place)
        if not wants_all or name in visible:
            topics.append(describe(name))
    listed = tuple(_listed(broker) for broker in brokers.values())
    return MetadataResponse(0, listed, CLUSTER, server.brokers.me.id, tuple(topics))


def _listed(broker: Broker) -> MetadataResponseBroker:
    return MetadataResponseBroker(broker.id, broker.host, broker.port)


# --- creating and deleting -----------------------------------------------------------------------------
async def create_topics(
    server: KafkaServer, call: Call, request: CreateTopicsRequest
) -> CreateTopicsResponse:
    results = []
    for topic in request.topics:
        await server.pace("writes", f"user:{call.user}")
        count = len(topic.assignments) or max(topic.num_partitions, 1)
        try:
            if not call.may_publish:
                raise Refused("forbidden", "the texts of this site have changed: accept them first")
            settings = settings_of(topic)
            check_name(topic.name)
            if not request.validate_only:
                with one_write():
                    await actions.create_topic(server.caller(call), topic.name, "", count, settings)
            result = CreatableTopicResult(
                topic.name, NO_ID, Code.NONE, num_partitions=count, replication_factor=1
            )
        except Problem as problem:  # a forbidden name, or the texts of the site have just changed
            result = CreatableTopicResult(topic.name, NO_ID, Code.POLICY_VIOLATION, problem.detail)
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


async def delete_topics(
    server: KafkaServer, call: Call, request: DeleteTopicsRequest
) -> DeleteTopicsResponse:
    names = dict.fromkeys([*request.topic_names, *(topic.name or "" for topic in request.topics)])
    topics = await server.find_all(names, call.user)
    results = []
    for name in names:
        await server.pace("writes", f"user:{call.user}")
        code, detail = Code.NONE, None
        if name not in topics:
            code = topics.absence(Code.REQUEST_TIMED_OUT)
        else:
            try:
                with one_write():
                    await actions.delete_topic(server.caller(call), topics[name])
            except EXPECTED as error:
                code, detail = append_code(error), str(error)
        results.append(DeletableTopicResult(name, NO_ID, code, detail))
    return DeleteTopicsResponse(0, tuple(results))


def own_names(server: KafkaServer, user: int) -> list[str]:
    """Return the topics of the account. Those of others are not listed, but can be read by their names."""
    with server.node.database.read() as rows:
        return own_topic_names(rows, user)
