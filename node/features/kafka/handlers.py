"""Which function answers a request. Producing, signing in and versions are the connection's own business."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from node.features.kafka import configs, group_tools, groups, offsets, producing, topics
from node.features.kafka.calls import Call, KafkaServer
from node.features.kafka.fetching import list_offsets
from node.features.kafka.messages import (
    AlterConfigsRequest,
    CreateTopicsRequest,
    DeleteGroupsRequest,
    DeleteTopicsRequest,
    DescribeConfigsRequest,
    DescribeGroupsRequest,
    FindCoordinatorRequest,
    HeartbeatRequest,
    IncrementalAlterConfigsRequest,
    InitProducerIdRequest,
    JoinGroupRequest,
    LeaveGroupRequest,
    ListGroupsRequest,
    ListOffsetsRequest,
    MetadataRequest,
    OffsetCommitRequest,
    OffsetFetchRequest,
    SyncGroupRequest,
)
from node.features.kafka.wire import Message

Handler = Callable[[KafkaServer, Call, Any], Awaitable[Message]]

HANDLERS: Final[Mapping[type[Message], Handler]] = {
    MetadataRequest: topics.metadata,
    CreateTopicsRequest: topics.create_topics,
    DeleteTopicsRequest: topics.delete_topics,
    DescribeConfigsRequest: configs.describe_configs,
    AlterConfigsRequest: configs.alter_configs,
    IncrementalAlterConfigsRequest: configs.incremental_alter_configs,
    InitProducerIdRequest: producing.init_producer_id,
    ListOffsetsRequest: list_offsets,
    FindCoordinatorRequest: groups.find_coordinator,
    JoinGroupRequest: groups.join_group,
    SyncGroupRequest: groups.sync_group,
    HeartbeatRequest: groups.heartbeat,
    LeaveGroupRequest: groups.leave_group,
    OffsetCommitRequest: offsets.offset_commit,
    OffsetFetchRequest: offsets.offset_fetch,
    ListGroupsRequest: group_tools.list_groups,
    DescribeGroupsRequest: group_tools.describe_groups,
    DeleteGroupsRequest: group_tools.delete_groups,
}
