"""Shows operators which programs are furthest behind with the topics that they read."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from node.features.topics.group_lag import measure_all
from node.features.topics.group_views import LaggingGroup, view_lagging_group
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, render
from node.runtime.node import Node
from storage.rows import Reader

SHOWN: Final = 20
SHOWN_MAX: Final = 1000

routes = AdminRoutes("admin_topics")


class LagQuery(Body, frozen=True):
    limit: Annotated[int, Meta(ge=1, le=SHOWN_MAX)] = SHOWN


class LaggingGroups(msgspec.Struct, frozen=True):
    groups: tuple[LaggingGroup, ...]


@routes.add(
    "GET", "/v1/admin/topic-groups", "The groups of all accounts that are furthest behind, the slowest first",
    query=LagQuery, answers={200: LaggingGroups},
)  # fmt: skip
def lagging_groups(node: Node, rows: Reader, query: LagQuery) -> Response:
    lags = sorted(measure_all(rows, node.partitions), key=lambda measured: -measured.lag)
    return render(
        LaggingGroups(
            tuple(view_lagging_group(rows, measured) for measured in lags[: query.limit] if measured.lag)
        )
    )
