"""Consumer groups: programs that share the partitions of a topic, and remember how far they are."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_s
from node.features.topics import group_actions, positions
from node.features.topics.group_reader import id_of, read_own
from node.features.topics.group_views import GroupView, groups_seen, member_text, view_groups
from node.features.topics.lookup import find_member, find_topic, own_group
from node.features.topics.positions import Position
from node.features.topics.requests import (
    FIRST,
    GROUPS,
    POSITION_MAX,
    RECORDS_DEFAULT,
    RECORDS_MAX,
    WAIT_S_MAX,
    From,
    offsets_from,
)
from node.features.topics.service import TopicInfo, Topics
from node.features.topics.state.groups import (
    LEASE_MS_MAX,
    LEASE_MS_MIN,
    MEMBER_NAME_MAX,
)
from node.features.topics.state.offsets import (
    LogOffset,
)
from node.features.topics.views import RecordView, hide_offsets
from node.http.callers import caller_of
from node.http.problems import Body
from node.http.request import STALE_HEADER, Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.ids import partition_of

# Time for the records of a page, and until others get the partitions of a member that has crashed.
LEASE_S_DEFAULT: Final = 60

routes = Routes("topics")


class NewMember(Body, frozen=True):
    """`name`: a member that joins again under its name gets the partitions that it had. `from` is for a new
    group: `first` (the oldest records), `now`, a time, or the `next` of a page."""

    name: Annotated[str, Meta(max_length=MEMBER_NAME_MAX)] = ""
    lease_s: Annotated[int, Meta(ge=LEASE_MS_MIN // 1000, le=LEASE_MS_MAX // 1000)] = LEASE_S_DEFAULT
    from_: From = msgspec.field(default=FIRST, name="from")


class Membership(msgspec.Struct, frozen=True):
    member: str
    lease_s: int  # a member that reads, commits and renews nothing for so long loses its partitions


class MemberQuery(Body, frozen=True):
    """`wait`: seconds until the response, if there are no records."""

    limit: Annotated[int, Meta(ge=1, le=RECORDS_MAX)] = RECORDS_DEFAULT
    wait: Annotated[float, Meta(ge=0, le=WAIT_S_MAX)] = 0


class MemberPage(msgspec.Struct, frozen=True):
    records: list[RecordView]
    next: str  # commit this when the records are done
    partitions: tuple[int, ...]  # that the member has
    more: bool  # whether there are more records already


class Commit(Body, frozen=True):
    next: Annotated[str, Meta(max_length=POSITION_MAX + 20)]  # of the page whose records are done


class Reset(Body, frozen=True):
    from_: From = msgspec.field(name="from")  # `first`, `now`, a time, or positions such as `0:42,1:17`


class GroupList(msgspec.Struct, frozen=True):
    groups: tuple[GroupView, ...]


# --- groups --------------------------------------------------------------------------------------------
@routes.add(
    "GET", GROUPS, "Your groups of a topic, with their lag; for its owner, also 200 groups of others",
    answers={200: GroupList}, problems=("not_found",),
)  # fmt: skip
async def list_groups(node: Node, viewer: int, name: str) -> Response:
    topic = await find_topic(node, name, viewer)
    with node.database.read() as rows:
        groups = list(groups_seen(rows, topic, viewer, partition_of(viewer), node.partitions))
        return render(GroupList(view_groups(node, rows, topic, groups)))


@routes.add("GET", f"{GROUPS}/<group>", "A group", answers={200: GroupView}, problems=("not_found",))
async def show_group(node: Node, viewer: int, name: str, group: str) -> Response:
    topic = await find_topic(node, name, viewer)
    with node.database.read() as rows:
        (view,) = view_groups(node, rows, topic, [own_group(rows, topic, viewer, group)])
        return render(view)


@routes.add(
    "DELETE", f"{GROUPS}/<group>", "Delete a group; its members have to stop", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def delete_group(node: Node, caller: Caller, viewer: int, name: str, group: str) -> Response:
    topic = await find_topic(node, name, viewer)
    with node.database.read() as rows:
        group_id, _ = own_group(rows, topic, viewer, group)
    await group_actions.delete_group(caller, group_id)
    return empty()


@routes.add(
    "POST", f"{GROUPS}/<group>/reset", "Continue elsewhere: at an offset or a time", body=Reset,
    answers={204: None}, problems=("not_found", "conflict", "invalid_field"), idempotent_by_key=True,
)  # fmt: skip
async def reset_group(
    node: Node, caller: Caller, viewer: int, body: Reset, name: str, group: str
) -> Response:
    topic = await find_topic(node, name, viewer)
    with node.database.read() as rows:
        group_id, _ = own_group(rows, topic, viewer, group)
    start = await offsets_from(node, topic, viewer, body.from_)
    await group_actions.reset_group(caller, topic, group_id, start)
    return empty()


# --- members -------------------------------------------------------------------------------------------
@routes.add(
    "POST", f"{GROUPS}/<group>/members", "Join a group, which is created if necessary", body=NewMember,
    answers={201: Membership}, problems=("not_found", "conflict", "invalid_field"), idempotent_by_key=True,
)  # fmt: skip
async def join(node: Node, caller: Caller, viewer: int, body: NewMember, name: str, group: str) -> Response:
    topic = await find_topic(node, name, viewer)
    start = () if body.from_ == FIRST else await offsets_from(node, topic, viewer, body.from_)
    joined = await group_actions.join_group(caller, topic, group, body.name, body.lease_s * 1000, start)
    return render(Membership(member_text(joined.group, joined.member), body.lease_s), 201)


@routes.add(
    "GET", f"{GROUPS}/<group>/members/<member>/records",
    "The next records of all partitions that a member has; also renews its lease", query=MemberQuery,
    answers={200: MemberPage}, limit="topic_reads", problems=("not_found", "conflict"),
)  # fmt: skip
async def read_as_member(
    node: Node, request: Request, viewer: int, query: MemberQuery, name: str, group: str, member: str
) -> Response:
    topic = await find_topic(node, name, viewer)
    await _require_current(node, request)
    group_id, number = find_member(node, topic, viewer, group, member)
    page = await read_own(
        node.get(Topics),
        node.database,
        topic,
        viewer,
        group_id,
        number,
        session=request.session.session,
        limit=query.limit,
        wait_s=query.wait,
        stopping=node.stopping,
        end_turn=request.end_turn,
    )
    next_ = _seal(node, topic, viewer, page.epoch, page.read)
    records = hide_offsets(page.records) if topic.built_in else page.records
    return render(MemberPage(records, next_, page.partitions, page.has_more))


@routes.add(
    "POST", f"{GROUPS}/<group>/members/<member>/commit", "Confirm the records of a page", body=Commit,
    answers={204: None}, problems=("not_found", "conflict", "invalid_field"), idempotent_by_key=True,
    limit="topic_reads",
)  # fmt: skip
async def commit(
    node: Node, request: Request, viewer: int, body: Commit, name: str, group: str, member: str
) -> Response:
    topic = await find_topic(node, name, viewer)
    group_id, number = find_member(node, topic, viewer, group, member)
    epoch, position = _open(node, topic, viewer, body.next)
    if position:  # commits never go back, so a repeated one changes nothing and needs no key
        offsets = tuple(LogOffset(id_of(topic), log, offset) for log, offset in position.items())
        await group_actions.commit_offsets(caller_of(node, request), group_id, str(number), epoch, offsets)
    return empty()


@routes.add(
    "PUT", f"{GROUPS}/<group>/members/<member>/lease", "Renew a lease, during long work on a page",
    answers={204: None}, problems=("not_found", "conflict"), limit="topic_reads",
)  # fmt: skip
async def renew(node: Node, caller: Caller, viewer: int, name: str, group: str, member: str) -> Response:
    topic = await find_topic(node, name, viewer)
    group_id, number = find_member(node, topic, viewer, group, member)
    await group_actions.renew_lease(caller, group_id, number)
    return empty()


@routes.add(
    "DELETE", f"{GROUPS}/<group>/members/<member>", "Leave a group; others get the partitions at once",
    answers={204: None}, problems=("not_found", "conflict"),
)  # fmt: skip
async def leave(node: Node, caller: Caller, viewer: int, name: str, group: str, member: str) -> Response:
    topic = await find_topic(node, name, viewer)
    group_id, number = find_member(node, topic, viewer, group, member)
    await group_actions.leave_group(caller, group_id, number)
    return empty()


async def _require_current(node: Node, request: Request) -> None:
    """Raises Problem unavailable on a node that lags, which would return confirmed records again."""
    if STALE_HEADER in request.answer_headers and not await node.database.router.confirm(
        partition_of(request.viewer)
    ):
        detail = "this node cannot reach enough others to know how far the group is; ask another node"
        raise Problem("unavailable", detail)


# --- the `next` of a page: the epoch and the offsets -----------------------------------------------------
def _seal(node: Node, topic: TopicInfo, viewer: int, epoch: int, position: Position) -> str:
    if not topic.built_in:
        return f"{epoch}/{positions.encode(position)}"
    pairs = [number for pair in position.items() for number in pair]
    return node.cursors.seal([epoch, *pairs], reader=viewer, name=_list_name(topic), now=now_s())


def _open(node: Node, topic: TopicInfo, viewer: int, text: str) -> tuple[int, Position]:
    """Raises Problem invalid_field, invalid_cursor."""
    if topic.built_in:
        numbers = node.cursors.open(text, list[int], reader=viewer, name=_list_name(topic), now=now_s())
        return numbers[0], dict(zip(numbers[1::2], numbers[2::2], strict=True))
    epoch, slash, position = text.partition("/")
    try:
        if not (slash and epoch.isascii() and epoch.isdecimal() and len(epoch) < 19):
            raise ValueError
        return int(epoch), positions.decode(position, topic.logs) if position else {}
    except ValueError:
        raise Problem("invalid_field", "next: expected the `next` of a page, unchanged") from None


def _list_name(topic: TopicInfo) -> str:
    return f"group/{topic.name}"
