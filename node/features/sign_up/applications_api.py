"""Applications: sign-ups that moderators approve or reject, several at once."""

from typing import Annotated, Final

from msgspec import Meta

from node.features.accounts.waiting_account_commands import REASON_MAX
from node.features.sign_up.application_actions import Decided, decide_applicants
from node.features.sign_up.views import APPLICATIONS_PAGE, Applications, read_applications
from node.http.admin_routes import AdminRoutes
from node.http.pagination import Limit
from node.http.problems import Body
from node.http.request import Response, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from storage.rows import Reader

DECIDED_MAX: Final = 100  # at once

routes = AdminRoutes("applications", moderators=True)


class ApplicationsQuery(Body, frozen=True):
    after: str = ""  # the `next` of the previous page
    limit: Limit = APPLICATIONS_PAGE


class ApprovedUsers(Body, frozen=True):
    user_ids: Annotated[tuple[str, ...], Meta(min_length=1, max_length=DECIDED_MAX)]


class RejectedUsers(ApprovedUsers, frozen=True):
    reason: Annotated[str, Meta(max_length=REASON_MAX)] = ""  # the applicants read it


@routes.add(
    "GET", "/v1/admin/applications", "Sign-ups that wait for approval", query=ApplicationsQuery,
    answers={200: Applications},
)  # fmt: skip
def list_applications(node: Node, rows: Reader, query: ApplicationsQuery) -> Response:
    return render(read_applications(node, rows, query.after, query.limit))


@routes.add(
    "POST", "/v1/admin/applications/approve", "Approve accounts", body=ApprovedUsers,
    answers={200: Decided},
)  # fmt: skip
async def approve_applications(caller: Caller, body: ApprovedUsers) -> Response:
    return render(await decide_applicants(caller, body.user_ids, approve=True))


@routes.add(
    "POST", "/v1/admin/applications/reject", "Reject sign-ups; the applicants can read the reason",
    body=RejectedUsers, answers={200: Decided},
)  # fmt: skip
async def reject_applications(caller: Caller, body: RejectedUsers) -> Response:
    return render(await decide_applicants(caller, body.user_ids, approve=False, reason=body.reason))
