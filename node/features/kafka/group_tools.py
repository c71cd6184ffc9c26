"""Lists, describes and deletes groups, for tools that show them."""

from typing import Final

import trio

from cluster.partition.commands import Refused
from node.features.kafka.calls import Call, KafkaServer
from node.features.kafka.errors import EXPECTED, Code, group_code
from node.features.kafka.groups import Member, group_id
from node.features.kafka.messages import (
    DeletableGroupResult,
    DeleteGroupsRequest,
    DeleteGroupsResponse,
    DescribedGroup,
    DescribedGroupMember,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
    ListedGroup,
    ListGroupsRequest,
    ListGroupsResponse,
)
from node.features.kafka.static_members import instance_of
from node.features.topics.group_actions import delete_group
from node.features.topics.state import kafka_groups
from node.features.topics.state.offsets import GROUP_NAMES, home_of_groups
from storage.rows import Reader

DESCRIBED_BYTES_MAX: Final = 4 << 20  # of members in one answer; a group may have half of it
STATES: Final = {  # as Kafka's tools know them
    kafka_groups.EMPTY: "Empty",
    kafka_groups.JOINING: "PreparingRebalance",
    kafka_groups.SYNCING: "CompletingRebalance",
    kafka_groups.STABLE: "Stable",
}
CONSUMER: Final = "consumer"  # the type of groups that only store offsets


async def list_groups(server: KafkaServer, call: Call, request: ListGroupsRequest) -> ListGroupsResponse:
    """Return the groups of the account. Tools ask all nodes and put the answers together, so one node lists
    them."""
    groups, states, home = [], set(request.states_filter), home_of_groups(call.user)
    with server.node.database.read() as rows:
        if not server.brokers.answers_for_all(rows, home):
            return ListGroupsResponse(0, Code.NONE, ())
    if not await server.node.database.catch_up(None, (home,)):
        return ListGroupsResponse(0, Code.NOT_COORDINATOR, ())
    with server.node.database.read() as rows:
        for key, id in GROUP_NAMES.scan(rows, call.user, 0):
            group = kafka_groups.read(rows, id)
            state = STATES[group.phase]
            if not states or state in states:
                groups.append(ListedGroup(key.name, group.protocol_type or CONSUMER, state))
    return ListGroupsResponse(0, Code.NONE, tuple(groups))


async def describe_groups(
    server: KafkaServer, call: Call, request: DescribeGroupsRequest
) -> DescribeGroupsResponse:
    groups: list[DescribedGroup] = []
    left = DESCRIBED_BYTES_MAX
    is_current = await server.node.database.catch_up(None, (home_of_groups(call.user),))
    for name in dict.fromkeys(request.groups):
        await trio.lowlevel.checkpoint()
        if left > 0:
            with server.node.database.read() as rows:
                group = _describe(rows, call.user, name)
            if not is_current:
                group = DescribedGroup(Code.NOT_COORDINATOR, name, "")
            left -= sum(
                len(member.member_metadata) + len(member.member_assignment) for member in group.members
            )
        else:
            group = DescribedGroup(Code.MESSAGE_TOO_LARGE, name, "")
        groups.append(group)
    return DescribeGroupsResponse(0, tuple(groups))


def _describe(rows: Reader, user: int, name: str) -> DescribedGroup:
    try:
        id = group_id(rows, user, name)
    except Refused:
        return DescribedGroup(Code.NONE, name, "Dead")  # Kafka's word for groups that do not exist
    group = kafka_groups.read(rows, id)
    members = tuple(
        DescribedGroupMember(
            member, instance_of(member), details.client, details.host,
            next((known.metadata for known in details.protocols if known.name == group.protocol), b""),
            details.assignment,
        )
        for member, details in kafka_groups.members_of(rows, id).items()
    )  # fmt: skip
    state, kind = STATES[group.phase], group.protocol_type or CONSUMER
    return DescribedGroup(Code.NONE, name, state, kind, group.protocol, members)


async def delete_groups(
    server: KafkaServer, call: Call, request: DeleteGroupsRequest
) -> DeleteGroupsResponse:
    """Deletes groups without members."""
    results = []
    for name in dict.fromkeys(request.groups_names):
        await server.pace("writes", f"user:{call.user}")
        results.append(DeletableGroupResult(name, await _delete(server, call, name)))
    return DeleteGroupsResponse(0, tuple(results))


async def _delete(server: KafkaServer, call: Call, name: str) -> Code:
    member = Member(server, call, "")
    try:
        id = await member.find(name)
        with server.node.database.read() as rows:
            if kafka_groups.members_of(rows, id):
                return Code.NON_EMPTY_GROUP
        await delete_group(member.caller, id)
    except EXPECTED as error:
        code = group_code(error)
        return Code.GROUP_NOT_FOUND if code is Code.UNKNOWN_MEMBER else code
    return Code.NONE
