"""Answers requests of members of groups. Any node can: the state of a group is in rows, whose changes all
nodes see (`node/features/topics/state/kafka_groups.py`)."""

from typing import Final
from uuid import uuid4

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.routing.router import Unavailable
from node.features.kafka.calls import Call, KafkaServer
from node.features.kafka.errors import EXPECTED, Code, group_code
from node.features.kafka.messages import (
    Coordinator,
    FindCoordinatorRequest,
    FindCoordinatorResponse,
    HeartbeatRequest,
    HeartbeatResponse,
    JoinGroupRequest,
    JoinGroupResponse,
    JoinGroupResponseMember,
    LeaveGroupRequest,
    LeaveGroupResponse,
    MemberResponse,
    SyncGroupRequest,
    SyncGroupResponse,
)
from node.features.kafka.static_members import INSTANCE_BYTES_MAX, instance_of, new_id, predecessors
from node.features.topics.group_actions import change_group
from node.features.topics.service import Topics
from node.features.topics.state.kafka_groups import (
    JOINING,
    KIND,
    MEMBER_ID_MAX,
    REBALANCING,
    STABLE,
    TEXT_MAX,
    UNKNOWN_MEMBER,
    JoinKafkaGroup,
    KafkaGroup,
    KafkaMember,
    KeepKafkaMember,
    LeaveKafkaGroup,
    Protocol,
    SyncKafkaGroup,
    check_join,
    check_leave,
    check_member,
    check_sync,
    members_of,
    read,
)
from node.features.topics.state.offsets import find_group, home_of_groups
from storage.rows import Reader

GROUP: Final = 0  # what a coordinator is for; the other kinds are transactions and shares
NAMED_BEFORE: Final = 4  # from this version on, clients join with the name that they got before
LEADER_WAIT_S: Final = 5.0  # longer than an election: librdkafka gives up if it gets an error
WAIT_S_MIN: Final = 0.01  # between looks at a group whose time has come
RENEWALS: Final = 3  # of a membership, in the time in which a silent member is given up


async def find_coordinator(
    server: KafkaServer, call: Call, request: FindCoordinatorRequest
) -> FindCoordinatorResponse:
    if request.key_type != GROUP:
        refusal = Code.TRANSACTIONAL_ID_NOT_ALLOWED, "transactions are not supported"
        others = tuple(Coordinator(key, -1, "", -1, *refusal) for key in request.coordinator_keys)
        return FindCoordinatorResponse(0, *refusal, -1, "", -1, others)
    with server.node.database.read() as rows:
        brokers = server.brokers.all(rows)
    leader = server.brokers.leader(brokers, home_of_groups(call.user)).broker
    place = next(broker for broker in brokers.values() if broker.id == leader)
    answers = tuple(Coordinator(key, *place, Code.NONE, None) for key in request.coordinator_keys)
    return FindCoordinatorResponse(0, Code.NONE, None, *place, answers)


def group_id(rows: Reader, user: int, name: str) -> int:
    """Raises Refused."""
    named = find_group(rows, user, 0, name)
    if named is None or named[1].kind != KIND:
        raise Refused("not_found", f"there is no group {name}")
    return named[0]


class Member:
    """A member of a group, as one request names it."""

    def __init__(self, server: KafkaServer, call: Call, name: str) -> None:
        self._node = server.node
        self.caller = server.caller(call)
        self.user = call.user
        self._home = home_of_groups(call.user)
        self.name = name

    async def do[T](self, command: msgspec.Struct, result: type[T]) -> T:
        """Change the group, and wait until this node can read the change."""
        return await change_group(self.caller, command, result)

    async def find(self, group: str) -> int:
        """Return the id of a group. Raises Refused, and Unavailable if no leader says for LEADER_WAIT_S
        whether the group exists: clients would take it for new, and begin anew."""
        if len(self.name.encode()) > MEMBER_ID_MAX:
            raise Refused(UNKNOWN_MEMBER, "no member has such a long name")
        with trio.move_on_after(LEADER_WAIT_S) as wait:
            while not await self._node.database.catch_up(None, (self._home,)):
                await trio.sleep(WAIT_S_MIN)
        if wait.cancelled_caught:
            raise Unavailable(self._home, int(LEADER_WAIT_S * 1000), settled=True)
        with self._node.database.read() as rows:
            return group_id(rows, self.user, group)

    def others(self, group: int, instance: str) -> tuple[str, ...]:
        """Other members of the group that have the same lasting name."""
        with self._node.database.read() as rows:
            return predecessors(instance, members_of(rows, group), self.name)

    def code(self, error: BaseException, group_name: str, instance: str | None) -> Code:
        """Return the code for a request of this member that failed."""
        code = group_code(error)
        if code is Code.UNKNOWN_MEMBER and instance:
            with self._node.database.read() as rows:
                named = find_group(rows, self.user, 0, group_name)
            if named is not None and self.others(named[0], instance):
                return Code.FENCED_INSTANCE
        return code

    def look(self, group: int) -> tuple[KafkaGroup, dict[str, KafkaMember]]:
        """Return the group and its members. Raises Refused if this is none of them any more."""
        with self._node.database.read() as rows:
            state, members = read(rows, group), dict(members_of(rows, group))
        if self.name not in members:
            raise Refused(UNKNOWN_MEMBER, "this member was given up, or has left")
        return state, members

    async def wait(self, group: int, state: KafkaGroup, member: KafkaMember, changed: trio.Event) -> None:
        """Wait until the group may have changed. Meanwhile the client cannot say that it is still there, so
        this does it, as long as the client is connected."""
        now = now_ms()
        times = [member.until_ms - member.session_ms * (RENEWALS - 1) // RENEWALS]
        if state.phase == JOINING:
            times.append(state.begins_ms if now < state.begins_ms else state.ends_ms)
        with trio.move_on_after(max((min(times) - now) / 1000, WAIT_S_MIN)):
            await changed.wait()
            return
        await self.do(KeepKafkaMember(self.user, group, self.name), type(None))


# --- joining -------------------------------------------------------------------------------------------
async def join_group(server: KafkaServer, call: Call, request: JoinGroupRequest) -> JoinGroupResponse:
    prefix = call.client.encode()[: MEMBER_ID_MAX // 2].decode(errors="ignore")
    name, instance = request.member_id or f"{prefix}-{uuid4()}", request.group_instance_id
    if instance is not None and not 0 < len(instance.encode()) <= INSTANCE_BYTES_MAX:
        return JoinGroupResponse(error_code=Code.INVALID_REQUEST, member_id=request.member_id)
    if instance and not request.member_id:
        name = new_id(instance)
    elif not request.member_id and call.version >= NAMED_BEFORE:
        # A client that did not get this answer asks again, and leaves no member behind that nobody knows.
        return JoinGroupResponse(error_code=Code.MEMBER_ID_REQUIRED, member_id=name)
    member = Member(server, call, name)
    command = JoinKafkaGroup(
        call.user, request.group_id, name, call.client[:TEXT_MAX], call.host,
        request.session_timeout_ms,
        request.rebalance_timeout_ms if call.version else request.session_timeout_ms,
        request.protocol_type,
        tuple(Protocol(protocol.name, bytes(protocol.metadata)) for protocol in request.protocols),
    )  # fmt: skip
    try:
        check_join(command)
        if instance and await _take_place(member, request.group_id, instance, is_new=not request.member_id):
            return JoinGroupResponse(error_code=Code.FENCED_INSTANCE, member_id=name)
        return await _join(server, member, command)
    except EXPECTED as error:
        return JoinGroupResponse(error_code=member.code(error, request.group_id, instance), member_id=name)


async def _take_place(member: Member, group_name: str, instance: str, *, is_new: bool) -> bool:
    """Remove the member whose name this one has now. Returns True if it is the other way around."""
    try:
        group = await member.find(group_name)
    except Refused:
        return False  # a new group
    others = member.others(group, instance)
    if others and is_new:
        await member.do(LeaveKafkaGroup(member.user, group, others), type(None))
    return bool(others) and not is_new


async def _join(server: KafkaServer, member: Member, command: JoinKafkaGroup) -> JoinGroupResponse:
    """Returns when the round has ended."""
    group = await member.do(command, int)
    while True:
        with server.node.get(Topics).signals.expect([group]) as changed:
            state, members = member.look(group)
            if state.phase != JOINING:
                return _joined(state, members, member.name)
            if member.name in state.joined:
                await member.wait(group, state, members[member.name], changed)
                continue
        group = await member.do(command, int)  # meanwhile, another round has begun


def _joined(state: KafkaGroup, members: dict[str, KafkaMember], name: str) -> JoinGroupResponse:
    """Return the answer for a member. Only the leader gets the names of the others, because it makes the
    assignments."""

    def metadata(member: KafkaMember) -> bytes:
        return next(
            (protocol.metadata for protocol in member.protocols if protocol.name == state.protocol), b""
        )

    others = members if name == state.leader else {}
    return JoinGroupResponse(
        generation_id=state.generation,
        protocol_type=state.protocol_type,
        protocol_name=state.protocol,
        leader=state.leader,
        member_id=name,
        members=tuple(
            JoinGroupResponseMember(id, instance_of(id), metadata(other)) for id, other in others.items()
        ),
    )


async def sync_group(server: KafkaServer, call: Call, request: SyncGroupRequest) -> SyncGroupResponse:
    """Returns the assignment as soon as the leader has made it."""
    member = Member(server, call, request.member_id)
    try:
        group = await member.find(request.group_id)
        if request.assignments:
            assignments = tuple((share.member_id, bytes(share.assignment)) for share in request.assignments)
            command = SyncKafkaGroup(call.user, group, member.name, request.generation_id, assignments)
            check_sync(command)
            await member.do(command, type(None))
        while True:
            with server.node.get(Topics).signals.expect([group]) as changed:
                state, members = member.look(group)
                if state.generation != request.generation_id or state.phase == JOINING:
                    return SyncGroupResponse(error_code=group_code(Refused(REBALANCING, "")))
                if state.phase == STABLE:
                    assignment = members[member.name].assignment
                    return SyncGroupResponse(0, 0, state.protocol_type, state.protocol, assignment)
                await member.wait(group, state, members[member.name], changed)
    except EXPECTED as error:
        return SyncGroupResponse(error_code=member.code(error, request.group_id, request.group_instance_id))


# --- staying and leaving -------------------------------------------------------------------------------
async def heartbeat(server: KafkaServer, call: Call, request: HeartbeatRequest) -> HeartbeatResponse:
    """Usually reads two rows. A membership is only renewed after a third of its time."""
    member, database = Member(server, call, request.member_id), server.node.database
    try:
        try:
            with database.read() as rows:
                group = group_id(rows, call.user, request.group_id)
                check_member(rows, group, member.name, request.generation_id)
        except Refused:  # perhaps this node does not know the newest state
            group = await member.find(request.group_id)
            with database.read() as rows:
                check_member(rows, group, member.name, request.generation_id)
        state, members = member.look(group)
        own = members[member.name]
        if own.until_ms - now_ms() < own.session_ms * (RENEWALS - 1) // RENEWALS:
            await member.do(KeepKafkaMember(call.user, group, member.name), type(None))
    except EXPECTED as error:
        return HeartbeatResponse(error_code=member.code(error, request.group_id, request.group_instance_id))
    return HeartbeatResponse(error_code=Code.REBALANCE_IN_PROGRESS if state.phase == JOINING else Code.NONE)


async def leave_group(server: KafkaServer, call: Call, request: LeaveGroupRequest) -> LeaveGroupResponse:
    names = [leaving.member_id for leaving in request.members] or [request.member_id]
    member, code = Member(server, call, names[0]), Code.NONE
    try:
        group = await member.find(request.group_id)
        for named in request.members:
            if named.group_instance_id and not named.member_id:  # as admins name members
                names += member.others(group, named.group_instance_id)
        command = LeaveKafkaGroup(call.user, group, tuple(filter(None, names)))
        check_leave(command)
        await member.do(command, type(None))
    except EXPECTED as error:
        code = group_code(error)
    left = tuple(
        MemberResponse(leaving.member_id, leaving.group_instance_id, code) for leaving in request.members
    )
    return LeaveGroupResponse(error_code=code, members=left)
