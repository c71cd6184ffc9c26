"""Applications: sign-ups that moderators approve or reject, several at once."""

import heapq
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.partition.commands import Refused
from node.features.accounts import waiting_account_commands as waiting_accounts
from node.features.accounts.waiting_account_commands import REASON_MAX, DecideApplication
from node.features.mail.mailer import Mailer
from node.http.admin_routes import AdminRoutes
from node.http.consistency import add_token
from node.http.pagination import Limit
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.runtime.caller import AuditNote
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from storage.ids import IdError, parse_id, partition_of
from storage.rows import Reader

PAGE: Final = 50
DECIDED_MAX: Final = 100  # at once

routes = AdminRoutes("applications", moderators=True)


class ApplicationView(msgspec.Struct, frozen=True):
    user_id: str
    username: str
    display_name: str
    answer: str  # to the site's question
    email: str
    created_at: str
    expires_at: str  # the account is deleted then, unless it is approved


class ApplicationsQuery(Body, frozen=True):
    after: str = ""  # the `next` of the previous page
    limit: Limit = PAGE


class Applications(msgspec.Struct, frozen=True):
    applications: tuple[ApplicationView, ...]  # the oldest first
    total: int  # of all pages
    next: str | None  # the `after` of the next page


class ApprovedUsers(Body, frozen=True):
    user_ids: Annotated[tuple[str, ...], Meta(min_length=1, max_length=DECIDED_MAX)]


class RejectedUsers(ApprovedUsers, frozen=True):
    reason: Annotated[str, Meta(max_length=REASON_MAX)] = ""  # the applicants read it


class Decided(msgspec.Struct, frozen=True):
    user_ids: tuple[str, ...]  # without those that did not wait for a decision any more


@routes.add(
    "GET", "/v1/admin/applications", "Sign-ups that wait for approval", query=ApplicationsQuery,
    answers={200: Applications},
)  # fmt: skip
def list_applications(node: Node, rows: Reader, query: ApplicationsQuery) -> Response:
    return render(read_applications(node, rows, query))


@routes.add(
    "POST", "/v1/admin/applications/approve", "Approve accounts", body=ApprovedUsers,
    answers={200: Decided},
)  # fmt: skip
async def approve_applications(node: Node, request: Request, body: ApprovedUsers) -> Response:
    return render(Decided(await decide(node, request, body.user_ids, approve=True)))


@routes.add(
    "POST", "/v1/admin/applications/reject", "Reject sign-ups; the applicants can read the reason",
    body=RejectedUsers, answers={200: Decided},
)  # fmt: skip
async def reject_applications(node: Node, request: Request, body: RejectedUsers) -> Response:
    decided = await decide(node, request, body.user_ids, approve=False, reason=body.reason)
    return render(Decided(decided))


# --- shared with the web app ---------------------------------------------------------------------------
def read_applications(node: ReadNode, rows: Reader, query: ApplicationsQuery) -> Applications:
    found = heapq.merge(
        *(waiting_accounts.undecided(rows, one) for one in range(node.partitions)),
        key=lambda one: (one[1].since_ms, one[0]),
    )
    everybody = list(found)
    users = [str(user) for user, _ in everybody]
    start = users.index(query.after) + 1 if query.after in users else 0
    page = everybody[start : start + query.limit]
    accounts = USERS.get_many(rows, [UserKey(user) for user, _ in page])
    views = tuple(
        ApplicationView(
            user_id=str(user),
            username=accounts[UserKey(user)].username,
            display_name=accounts[UserKey(user)].display_name,
            answer=waiting.answer,
            email=waiting.email,
            created_at=rfc3339(waiting.since_ms),
            expires_at=rfc3339(waiting.until_ms),
        )
        for user, waiting in page
    )
    has_more = start + len(page) < len(everybody)
    return Applications(views, len(everybody), views[-1].user_id if has_more else None)


async def decide(
    node: Node, request: Request, user_ids: tuple[str, ...], *, approve: bool, reason: str = ""
) -> tuple[str, ...]:
    """Approve or reject applicants. Returns those for whom nobody else has decided."""
    try:
        users = list(dict.fromkeys(map(parse_id, user_ids)))
    except IdError as error:
        raise Problem("invalid_field", f"user_ids: {error}") from None
    with node.database.read() as rows:
        accounts = USERS.get_many(rows, [UserKey(user) for user in users])
        waiting = {user: waiting_accounts.find(rows, user) for user in users}
    decided = []
    for user in users:
        try:
            command = DecideApplication(user, approve, reason)
            done = await node.database.do(partition_of(user), command, grows=False)
        except Refused as refusal:
            if refusal.code not in ("not_found", "conflict"):
                raise
            continue
        add_token(request, done)
        decided.append(user)
        if (asked := waiting[user]) is not None:
            name = "approved" if approve else "rejected"
            await node.get(Mailer).answer_application(user, asked.email, asked.language, name, reason=reason)
    await node.database.visible(*{partition_of(user) for user in decided})
    names = [accounts[UserKey(user)].username for user in decided if UserKey(user) in accounts]
    request.note = AuditNote(", ".join(names), reason)
    return tuple(map(str, decided))
