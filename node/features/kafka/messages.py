"""The messages of Kafka's protocol that this node understands, and their versions; pure.

Names are those of Kafka's own documentation. `APIS` lists the requests with the versions that are served.
"""

from collections.abc import Mapping
from typing import Annotated, Final, NamedTuple

from node.features.kafka.wire import (
    Bool,
    Bytes,
    Int8,
    Int16,
    Int32,
    Int64,
    Message,
    NullableBytes,
    NullableString,
    NullFrom,
    String,
    Uuid,
    Versions,
    since,
)

NO_OPERATIONS: Final = -(1 << 31)  # the allowed operations were not requested
NO_ID: Final = bytes(16)  # topics are only known by their names


# --- versions, sign-in ---------------------------------------------------------------------------------
class ApiVersionsRequest(Message, frozen=True):
    client_software_name: Annotated[String, since(3)] = ""
    client_software_version: Annotated[String, since(3)] = ""


class ApiVersion(Message, frozen=True):
    api_key: Int16
    min_version: Int16
    max_version: Int16


class ApiVersionsResponse(Message, frozen=True):
    error_code: Int16
    api_keys: tuple[ApiVersion, ...]
    throttle_time_ms: Annotated[Int32, since(1)] = 0


class SaslHandshakeRequest(Message, frozen=True):
    mechanism: String


class SaslHandshakeResponse(Message, frozen=True):
    error_code: Int16
    mechanisms: tuple[String, ...]


class SaslAuthenticateRequest(Message, frozen=True):
    auth_bytes: Bytes


class SaslAuthenticateResponse(Message, frozen=True):
    error_code: Int16 = 0
    error_message: NullableString = None
    auth_bytes: Bytes = b""
    session_lifetime_ms: Annotated[Int64, since(1)] = 0


# --- topics --------------------------------------------------------------------------------------------
class MetadataRequestTopic(Message, frozen=True):
    name: String


class MetadataRequest(Message, frozen=True):
    topics: Annotated[tuple[MetadataRequestTopic, ...] | None, NullFrom(1)]  # None: all
    allow_auto_topic_creation: Annotated[Bool, since(4)] = True
    include_cluster_authorized_operations: Annotated[Bool, Versions(8, 10)] = False
    include_topic_authorized_operations: Annotated[Bool, since(8)] = False


class MetadataResponseBroker(Message, frozen=True):
    node_id: Int32
    host: String
    port: Int32
    rack: Annotated[NullableString, since(1)] = None


class MetadataResponsePartition(Message, frozen=True):
    error_code: Int16
    partition_index: Int32
    leader_id: Int32
    leader_epoch: Annotated[Int32, since(7)]
    replica_nodes: tuple[Int32, ...]
    isr_nodes: tuple[Int32, ...]
    offline_replicas: Annotated[tuple[Int32, ...], since(5)] = ()


class MetadataResponseTopic(Message, frozen=True):
    error_code: Int16
    name: String
    is_internal: Annotated[Bool, since(1)]
    partitions: tuple[MetadataResponsePartition, ...]
    topic_authorized_operations: Annotated[Int32, since(8)] = NO_OPERATIONS


class MetadataResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(3)]
    brokers: tuple[MetadataResponseBroker, ...]
    cluster_id: Annotated[NullableString, since(2)]
    controller_id: Annotated[Int32, since(1)]
    topics: tuple[MetadataResponseTopic, ...]
    cluster_authorized_operations: Annotated[Int32, Versions(8, 10)] = NO_OPERATIONS


class CreatableReplicaAssignment(Message, frozen=True):
    partition_index: Int32
    broker_ids: tuple[Int32, ...]


class CreatableTopicConfig(Message, frozen=True):
    name: String
    value: NullableString


class CreatableTopic(Message, frozen=True):
    name: String
    num_partitions: Int32
    replication_factor: Int16
    assignments: tuple[CreatableReplicaAssignment, ...]
    configs: tuple[CreatableTopicConfig, ...]


class CreateTopicsRequest(Message, frozen=True):
    topics: tuple[CreatableTopic, ...]
    timeout_ms: Int32
    validate_only: Annotated[Bool, since(1)] = False


class CreatableTopicConfigs(Message, frozen=True):
    name: String
    value: NullableString
    read_only: Bool
    config_source: Int8
    is_sensitive: Bool


class CreatableTopicResult(Message, frozen=True):
    name: String
    topic_id: Annotated[Uuid, since(7)]
    error_code: Int16
    error_message: Annotated[NullableString, since(1)] = None
    num_partitions: Annotated[Int32, since(5)] = -1
    replication_factor: Annotated[Int16, since(5)] = -1
    configs: Annotated[tuple[CreatableTopicConfigs, ...] | None, since(5)] = ()


class CreateTopicsResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(2)]
    topics: tuple[CreatableTopicResult, ...]


class DeleteTopicState(Message, frozen=True):
    name: NullableString
    topic_id: Uuid


class DeleteTopicsRequest(Message, frozen=True):
    topics: Annotated[tuple[DeleteTopicState, ...], since(6)]
    topic_names: Annotated[tuple[String, ...], Versions(0, 5)]
    timeout_ms: Int32


class DeletableTopicResult(Message, frozen=True):
    name: Annotated[NullableString, NullFrom(6)]
    topic_id: Annotated[Uuid, since(6)]
    error_code: Int16
    error_message: Annotated[NullableString, since(5)] = None


class DeleteTopicsResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(1)]
    responses: tuple[DeletableTopicResult, ...]


# --- settings of topics --------------------------------------------------------------------------------
class DescribeConfigsResource(Message, frozen=True):
    resource_type: Int8
    resource_name: String
    configuration_keys: tuple[String, ...] | None = None  # None: all


class DescribeConfigsRequest(Message, frozen=True):
    resources: tuple[DescribeConfigsResource, ...]
    include_synonyms: Annotated[Bool, since(1)] = False
    include_documentation: Annotated[Bool, since(3)] = False


class DescribeConfigsSynonym(Message, frozen=True):
    name: String
    value: NullableString
    source: Int8


class DescribeConfigsResourceResult(Message, frozen=True):
    name: String
    value: NullableString
    read_only: Bool = False
    is_default: Annotated[Bool, Versions(0, 0)] = False
    config_source: Annotated[Int8, since(1)] = 1  # a setting of the topic
    is_sensitive: Bool = False
    synonyms: Annotated[tuple[DescribeConfigsSynonym, ...], since(1)] = ()
    config_type: Annotated[Int8, since(3)] = 0
    documentation: Annotated[NullableString, since(3)] = None


class DescribeConfigsResult(Message, frozen=True):
    error_code: Int16
    error_message: NullableString
    resource_type: Int8
    resource_name: String
    configs: tuple[DescribeConfigsResourceResult, ...] = ()


class DescribeConfigsResponse(Message, frozen=True):
    throttle_time_ms: Int32
    results: tuple[DescribeConfigsResult, ...]


class AlterableConfig(Message, frozen=True):
    name: String
    value: NullableString


class AlterConfigsResource(Message, frozen=True):
    resource_type: Int8
    resource_name: String
    configs: tuple[AlterableConfig, ...]


class AlterConfigsRequest(Message, frozen=True):
    resources: tuple[AlterConfigsResource, ...]
    validate_only: Bool


class IncrementalConfig(Message, frozen=True):
    name: String
    config_operation: Int8
    value: NullableString


class IncrementalAlterConfigsResource(Message, frozen=True):
    resource_type: Int8
    resource_name: String
    configs: tuple[IncrementalConfig, ...]


class IncrementalAlterConfigsRequest(Message, frozen=True):
    resources: tuple[IncrementalAlterConfigsResource, ...]
    validate_only: Bool


class AlterConfigsResourceResponse(Message, frozen=True):
    error_code: Int16
    error_message: NullableString
    resource_type: Int8
    resource_name: String


class AlterConfigsResponse(Message, frozen=True):
    throttle_time_ms: Int32
    responses: tuple[AlterConfigsResourceResponse, ...]


# --- records -------------------------------------------------------------------------------------------
class PartitionProduceData(Message, frozen=True):
    index: Int32
    records: NullableBytes


class TopicProduceData(Message, frozen=True):
    name: String
    partition_data: tuple[PartitionProduceData, ...]


class ProduceRequest(Message, frozen=True):
    transactional_id: NullableString
    acks: Int16
    timeout_ms: Int32
    topic_data: tuple[TopicProduceData, ...]


class BatchIndexAndErrorMessage(Message, frozen=True):
    batch_index: Int32
    batch_index_error_message: NullableString


class PartitionProduceResponse(Message, frozen=True):
    index: Int32
    error_code: Int16 = 0
    base_offset: Int64 = -1
    log_append_time_ms: Int64 = -1
    log_start_offset: Annotated[Int64, since(5)] = -1
    record_errors: Annotated[tuple[BatchIndexAndErrorMessage, ...], since(8)] = ()
    error_message: Annotated[NullableString, since(8)] = None


class TopicProduceResponse(Message, frozen=True):
    name: String
    partition_responses: tuple[PartitionProduceResponse, ...]


class ProduceResponse(Message, frozen=True):
    responses: tuple[TopicProduceResponse, ...]
    throttle_time_ms: Int32 = 0


class InitProducerIdRequest(Message, frozen=True):
    transactional_id: NullableString
    transaction_timeout_ms: Int32
    producer_id: Annotated[Int64, since(3)] = -1
    producer_epoch: Annotated[Int16, since(3)] = -1


class InitProducerIdResponse(Message, frozen=True):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    producer_id: Int64 = -1
    producer_epoch: Int16 = -1


class FetchPartition(Message, frozen=True):
    partition: Int32
    current_leader_epoch: Annotated[Int32, since(9)]
    fetch_offset: Int64
    last_fetched_epoch: Annotated[Int32, since(12)]
    log_start_offset: Annotated[Int64, since(5)]
    partition_max_bytes: Int32


class FetchTopic(Message, frozen=True):
    topic: String
    partitions: tuple[FetchPartition, ...]


class ForgottenTopic(Message, frozen=True):
    topic: String
    partitions: tuple[Int32, ...]


class FetchRequest(Message, frozen=True):
    replica_id: Int32
    max_wait_ms: Int32
    min_bytes: Int32
    max_bytes: Int32
    isolation_level: Int8
    session_id: Annotated[Int32, since(7)]
    session_epoch: Annotated[Int32, since(7)]
    topics: tuple[FetchTopic, ...]
    forgotten_topics_data: Annotated[tuple[ForgottenTopic, ...], since(7)] = ()
    rack_id: Annotated[String, since(11)] = ""


class AbortedTransaction(Message, frozen=True):
    producer_id: Int64
    first_offset: Int64


class PartitionData(Message, frozen=True):
    partition_index: Int32
    error_code: Int16 = 0
    high_watermark: Int64 = -1
    last_stable_offset: Int64 = -1
    log_start_offset: Annotated[Int64, since(5)] = -1
    aborted_transactions: tuple[AbortedTransaction, ...] | None = ()
    preferred_read_replica: Annotated[Int32, since(11)] = -1
    records: NullableBytes = b""


class FetchableTopicResponse(Message, frozen=True):
    topic: String
    partitions: tuple[PartitionData, ...]


class FetchResponse(Message, frozen=True):
    throttle_time_ms: Int32
    error_code: Annotated[Int16, since(7)]
    session_id: Annotated[Int32, since(7)]  # 0: there are no sessions, each request names all partitions
    responses: tuple[FetchableTopicResponse, ...]


class ListOffsetsPartition(Message, frozen=True):
    partition_index: Int32
    current_leader_epoch: Annotated[Int32, since(4)]
    timestamp: Int64


class ListOffsetsTopic(Message, frozen=True):
    name: String
    partitions: tuple[ListOffsetsPartition, ...]


class ListOffsetsRequest(Message, frozen=True):
    replica_id: Int32
    isolation_level: Annotated[Int8, since(2)]
    topics: tuple[ListOffsetsTopic, ...]


class ListOffsetsPartitionResponse(Message, frozen=True):
    partition_index: Int32
    error_code: Int16 = 0
    timestamp: Int64 = -1
    offset: Int64 = -1
    leader_epoch: Annotated[Int32, since(4)] = -1


class ListOffsetsTopicResponse(Message, frozen=True):
    name: String
    partitions: tuple[ListOffsetsPartitionResponse, ...]


class ListOffsetsResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(2)]
    topics: tuple[ListOffsetsTopicResponse, ...]


# --- groups --------------------------------------------------------------------------------------------
class FindCoordinatorRequest(Message, frozen=True):
    key: Annotated[String, Versions(0, 3)]
    key_type: Annotated[Int8, since(1)] = 0  # 0: a group, 1: a transaction
    coordinator_keys: Annotated[tuple[String, ...], since(4)] = ()


class Coordinator(Message, frozen=True):
    key: String
    node_id: Int32
    host: String
    port: Int32
    error_code: Int16
    error_message: NullableString


class FindCoordinatorResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(1)]
    error_code: Annotated[Int16, Versions(0, 3)]
    error_message: Annotated[NullableString, Versions(1, 3)]
    node_id: Annotated[Int32, Versions(0, 3)]
    host: Annotated[String, Versions(0, 3)]
    port: Annotated[Int32, Versions(0, 3)]
    coordinators: Annotated[tuple[Coordinator, ...], since(4)] = ()


class JoinGroupRequestProtocol(Message, frozen=True):
    name: String
    metadata: Bytes


class JoinGroupRequest(Message, frozen=True):
    group_id: String
    session_timeout_ms: Int32
    rebalance_timeout_ms: Annotated[Int32, since(1)]
    member_id: String
    group_instance_id: Annotated[NullableString, since(5)]
    protocol_type: String
    protocols: tuple[JoinGroupRequestProtocol, ...]


class JoinGroupResponseMember(Message, frozen=True):
    member_id: String
    group_instance_id: Annotated[NullableString, since(5)]
    metadata: Bytes


class JoinGroupResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(2)] = 0
    error_code: Int16 = 0
    generation_id: Int32 = -1
    protocol_type: Annotated[NullableString, since(7)] = None
    protocol_name: Annotated[NullableString, NullFrom(7)] = ""
    leader: String = ""
    member_id: String = ""
    members: tuple[JoinGroupResponseMember, ...] = ()


class SyncGroupRequestAssignment(Message, frozen=True):
    member_id: String
    assignment: Bytes


class SyncGroupRequest(Message, frozen=True):
    group_id: String
    generation_id: Int32
    member_id: String
    group_instance_id: Annotated[NullableString, since(3)]
    protocol_type: Annotated[NullableString, since(5)]
    protocol_name: Annotated[NullableString, since(5)]
    assignments: tuple[SyncGroupRequestAssignment, ...]


class SyncGroupResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(1)] = 0
    error_code: Int16 = 0
    protocol_type: Annotated[NullableString, since(5)] = None
    protocol_name: Annotated[NullableString, since(5)] = None
    assignment: Bytes = b""


class HeartbeatRequest(Message, frozen=True):
    group_id: String
    generation_id: Int32
    member_id: String
    group_instance_id: Annotated[NullableString, since(3)] = None


class HeartbeatResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(1)] = 0
    error_code: Int16 = 0


class MemberIdentity(Message, frozen=True):
    member_id: String
    group_instance_id: NullableString


class LeaveGroupRequest(Message, frozen=True):
    group_id: String
    member_id: Annotated[String, Versions(0, 2)] = ""
    members: Annotated[tuple[MemberIdentity, ...], since(3)] = ()


class MemberResponse(Message, frozen=True):
    member_id: String
    group_instance_id: NullableString
    error_code: Int16


class LeaveGroupResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(1)] = 0
    error_code: Int16 = 0
    members: Annotated[tuple[MemberResponse, ...], since(3)] = ()


class OffsetCommitRequestPartition(Message, frozen=True):
    partition_index: Int32
    committed_offset: Int64
    committed_leader_epoch: Annotated[Int32, since(6)]
    commit_timestamp: Annotated[Int64, Versions(1, 1)]
    committed_metadata: NullableString


class OffsetCommitRequestTopic(Message, frozen=True):
    name: String
    partitions: tuple[OffsetCommitRequestPartition, ...]


class OffsetCommitRequest(Message, frozen=True):
    group_id: String
    generation_id_or_member_epoch: Annotated[Int32, since(1)]
    member_id: Annotated[String, since(1)]
    group_instance_id: Annotated[NullableString, since(7)]
    retention_time_ms: Annotated[Int64, Versions(2, 4)]
    topics: tuple[OffsetCommitRequestTopic, ...]


class OffsetCommitResponsePartition(Message, frozen=True):
    partition_index: Int32
    error_code: Int16


class OffsetCommitResponseTopic(Message, frozen=True):
    name: String
    partitions: tuple[OffsetCommitResponsePartition, ...]


class OffsetCommitResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(3)]
    topics: tuple[OffsetCommitResponseTopic, ...]


class OffsetFetchRequestTopic(Message, frozen=True):
    name: String
    partition_indexes: tuple[Int32, ...]


class OffsetFetchRequestGroup(Message, frozen=True):
    group_id: String
    topics: tuple[OffsetFetchRequestTopic, ...] | None


class OffsetFetchRequest(Message, frozen=True):
    group_id: Annotated[String, Versions(0, 7)]
    topics: Annotated[tuple[OffsetFetchRequestTopic, ...] | None, Versions(0, 7), NullFrom(2)]  # None: all
    groups: Annotated[tuple[OffsetFetchRequestGroup, ...], since(8)] = ()
    require_stable: Annotated[Bool, since(7)] = False


class OffsetFetchResponsePartition(Message, frozen=True):
    partition_index: Int32
    committed_offset: Int64 = -1
    committed_leader_epoch: Annotated[Int32, since(5)] = -1
    metadata: NullableString = ""
    error_code: Int16 = 0


class OffsetFetchResponseTopic(Message, frozen=True):
    name: String
    partitions: tuple[OffsetFetchResponsePartition, ...]


class OffsetFetchResponseGroup(Message, frozen=True):
    group_id: String
    topics: tuple[OffsetFetchResponseTopic, ...]
    error_code: Int16 = 0


class OffsetFetchResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(3)]
    topics: Annotated[tuple[OffsetFetchResponseTopic, ...], Versions(0, 7)]
    error_code: Annotated[Int16, Versions(2, 7)] = 0
    groups: Annotated[tuple[OffsetFetchResponseGroup, ...], since(8)] = ()


class ListGroupsRequest(Message, frozen=True):
    states_filter: Annotated[tuple[String, ...], since(4)] = ()


class ListedGroup(Message, frozen=True):
    group_id: String
    protocol_type: String
    group_state: Annotated[String, since(4)] = ""


class ListGroupsResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(1)]
    error_code: Int16
    groups: tuple[ListedGroup, ...]


class DescribeGroupsRequest(Message, frozen=True):
    groups: tuple[String, ...]
    include_authorized_operations: Annotated[Bool, since(3)] = False


class DescribedGroupMember(Message, frozen=True):
    member_id: String
    group_instance_id: Annotated[NullableString, since(4)]
    client_id: String
    client_host: String
    member_metadata: Bytes
    member_assignment: Bytes


class DescribedGroup(Message, frozen=True):
    error_code: Int16
    group_id: String
    group_state: String
    protocol_type: String = ""
    protocol_data: String = ""
    members: tuple[DescribedGroupMember, ...] = ()
    authorized_operations: Annotated[Int32, since(3)] = NO_OPERATIONS


class DescribeGroupsResponse(Message, frozen=True):
    throttle_time_ms: Annotated[Int32, since(1)]
    groups: tuple[DescribedGroup, ...]


class DeleteGroupsRequest(Message, frozen=True):
    groups_names: tuple[String, ...]


class DeletableGroupResult(Message, frozen=True):
    group_id: String
    error_code: Int16


class DeleteGroupsResponse(Message, frozen=True):
    throttle_time_ms: Int32
    results: tuple[DeletableGroupResult, ...]


# --- the table -----------------------------------------------------------------------------------------
class Api(NamedTuple):
    key: int
    first: int  # the lowest version that is served
    last: int
    flexible: int  # the first flexible version
    request: type[Message]
    response: type[Message]
    # Old releases of librdkafka use the newer record format only if the oldest versions exist, too. So those
    # are named as supported; a request with one ends the connection.
    claims_oldest: bool = False


NEVER: Final = 1 << 15
API_VERSIONS: Final = 18
SASL_HANDSHAKE: Final = 17
SASL_AUTHENTICATE: Final = 36
PRODUCE: Final = 0

APIS: Final[Mapping[int, Api]] = {
    api.key: api
    for api in (
        Api(PRODUCE, 3, 9, 9, ProduceRequest, ProduceResponse, claims_oldest=True),
        Api(1, 4, 12, 12, FetchRequest, FetchResponse, claims_oldest=True),
        Api(2, 1, 7, 6, ListOffsetsRequest, ListOffsetsResponse, claims_oldest=True),
        Api(3, 0, 9, 9, MetadataRequest, MetadataResponse),
        Api(8, 0, 8, 8, OffsetCommitRequest, OffsetCommitResponse),
        Api(9, 0, 8, 6, OffsetFetchRequest, OffsetFetchResponse),
        Api(10, 0, 4, 3, FindCoordinatorRequest, FindCoordinatorResponse),
        Api(11, 0, 7, 6, JoinGroupRequest, JoinGroupResponse),
        Api(12, 0, 4, 4, HeartbeatRequest, HeartbeatResponse),
        Api(13, 0, 4, 4, LeaveGroupRequest, LeaveGroupResponse),
        Api(14, 0, 5, 4, SyncGroupRequest, SyncGroupResponse),
        Api(15, 0, 5, 5, DescribeGroupsRequest, DescribeGroupsResponse),
        Api(16, 0, 4, 3, ListGroupsRequest, ListGroupsResponse),
        Api(SASL_HANDSHAKE, 0, 1, NEVER, SaslHandshakeRequest, SaslHandshakeResponse),
        Api(API_VERSIONS, 0, 3, 3, ApiVersionsRequest, ApiVersionsResponse),
        Api(19, 0, 7, 5, CreateTopicsRequest, CreateTopicsResponse),
        Api(20, 0, 6, 4, DeleteTopicsRequest, DeleteTopicsResponse),
        Api(22, 0, 4, 2, InitProducerIdRequest, InitProducerIdResponse),
        Api(32, 0, 4, 4, DescribeConfigsRequest, DescribeConfigsResponse),
        Api(33, 0, 2, 2, AlterConfigsRequest, AlterConfigsResponse),
        Api(44, 0, 1, 1, IncrementalAlterConfigsRequest, AlterConfigsResponse),
        Api(SASL_AUTHENTICATE, 0, 2, 2, SaslAuthenticateRequest, SaslAuthenticateResponse),
        Api(42, 0, 2, 2, DeleteGroupsRequest, DeleteGroupsResponse),
    )
}
