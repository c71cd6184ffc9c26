"""Groups for moderators: all accounts that signed up from one network, or with the invitations of one person.

A preview shows how many there are. Making the group opens a case, which is decided like any other one.
"""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from node.features.moderation import decision_actions
from node.features.moderation.groups import members_of
from node.features.moderation.reads import require_case
from node.features.moderation.views import Accused, CaseSummary, Moderated
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body, checked_id
from node.http.request import Response, render
from node.runtime.caller import Caller
from storage.rows import Reader

SHOWN_MAX: Final = 20  # accounts that a preview shows

GroupKind = Literal["network", "invited"]
routes = AdminRoutes("moderation", moderators=True)


class GroupQuery(Body, frozen=True):
    by: GroupKind
    account: Annotated[str, Meta(max_length=20)]  # the id of an account that belongs to it, or of the inviter


class GroupPreview(msgspec.Struct, frozen=True):
    by: GroupKind
    accounts: int
    first: tuple[Accused, ...]


@routes.add(
    "GET", "/v1/admin/groups", "How many accounts signed up from one network, or were invited by one person",
    query=GroupQuery, answers={200: GroupPreview}, problems=("not_found", "invalid_field"),
)  # fmt: skip
def preview_group(caller: Caller, rows: Reader, query: GroupQuery) -> Response:
    members = members_of(rows, query.by, checked_id("account", query.account))
    first = filter(None, map(Moderated(caller, rows).accused, members[:SHOWN_MAX]))
    return render(GroupPreview(query.by, len(members), tuple(first)))


@routes.add(
    "POST", "/v1/admin/groups", "Open one case about all of them", body=GroupQuery,
    answers={201: CaseSummary}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def make_group(caller: Caller, body: GroupQuery) -> Response:
    case_id = await decision_actions.open_group_case(caller, body.by, checked_id("account", body.account))
    with caller.node.database.read() as rows:
        return render(Moderated(caller, rows).summary(case_id, require_case(rows, case_id)), 201)
