"""Shows operators which programs are furthest behind with the topics that they read."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from node.features.topics.group_lag import GroupLag, count_members, measure_all
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, render
from node.runtime.node import Node
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from storage.rows import Reader

SHOWN: Final = 20
SHOWN_MAX: Final = 1000

routes = AdminRoutes("admin_topics")


class LagQuery(Body, frozen=True):
    limit: Annotated[int, Meta(ge=1, le=SHOWN_MAX)] = SHOWN


class LaggingGroup(msgspec.Struct, frozen=True):
    topic: str
    name: str
    kind: str  # consumers, queue or kafka
    owner: str  # the username
    lag: int  # records that the group has not confirmed yet
    members: int | None  # null for a work queue, which has none
    committed_at: str | None  # when it confirmed records last


class LaggingGroups(msgspec.Struct, frozen=True):
    groups: tuple[LaggingGroup, ...]


@routes.add(
    "GET", "/v1/admin/topic-groups", "The groups of all accounts that are furthest behind, the slowest first",
    query=LagQuery, answers={200: LaggingGroups},
)  # fmt: skip
def lagging_groups(node: Node, rows: Reader, query: LagQuery) -> Response:
    found = sorted(measure_all(rows, node.partitions), key=lambda one: -one.lag)
    return render(LaggingGroups(tuple(_view(rows, one) for one in found[: query.limit] if one.lag)))


def _view(rows: Reader, one: GroupLag) -> LaggingGroup:
    owner = USERS.get(rows, UserKey(one.group.owner))
    return LaggingGroup(
        topic=one.topic.name if one.topic else "",
        name=one.group.name,
        kind=one.kind,
        owner=owner.username if owner else "",
        lag=one.lag,
        members=count_members(rows, one),
        committed_at=rfc3339(one.committed_ms) if one.committed_ms else None,
    )
