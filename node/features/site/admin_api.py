"""The site for admins: name, rules, sign-up, invitations, removal of posts and comments, the audit log.

`GET /v1/site` is for everybody: the name, the rules, and who may sign up.
"""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.moderation import removal_commands as removals
from node.features.moderation.removal_actions import remove_content
from node.features.sign_up import invitation_commands as invitations
from node.features.sign_up.invitations import SiteInvitations
from node.features.sign_up.views import InvitationView, invitation_view
from node.http.admin_routes import AdminRoutes
from node.http.pagination import Limit
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import AuditNote, Caller
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import (
    KEPT_DAYS_MAX,
    NAME_MAX,
    QUESTION_MAX,
    RULES_MAX,
    SHOWN_MAX,
    WELCOME_MAX,
    Colours,
    FrontPage,
    Readers,
    SignUpMode,
    SiteChanges,
    SiteView,
    retention,
)
from node.social import audit
from node.social.audit import AuditEntry
from node.social.keys import UserKey
from node.social.people import NOBODY, rfc3339
from node.social.records import USERS
from node.social.validation import INVITATIONS_EACH_MAX
from node.social.visibility import find_post
from storage.ids import IdError, parse_id

LOG_PAGE: Final = 50
DAYS_MAX: Final = 365

log = get_logger("site")
site_routes = Routes("site")
site_routes.is_for_operator = True
routes = AdminRoutes("admin_site")


KeptDays = Annotated[int, Meta(ge=0, le=KEPT_DAYS_MAX)]


class SiteChange(Body, frozen=True):
    """Absent fields stay as they are. An empty text deletes the present one."""

    name: Annotated[str, Meta(max_length=NAME_MAX)] | None = None
    rules: Annotated[str, Meta(max_length=RULES_MAX)] | None = None
    sign_up: SignUpMode | None = None
    question: Annotated[str, Meta(max_length=QUESTION_MAX)] | None = None
    invitations_each: Annotated[int, Meta(ge=0, le=INVITATIONS_EACH_MAX)] | None = None
    colours: Colours | None = None
    welcome: Annotated[str, Meta(max_length=WELCOME_MAX)] | None = None
    front_page: FrontPage | None = None
    posts: Annotated[tuple[str, ...], Meta(max_length=SHOWN_MAX)] | None = None
    logo: Annotated[str, Meta(max_length=0)] | None = None  # an empty text removes the logo
    readers: Readers | None = None
    addresses_days: KeptDays | None = None
    log_days: KeptDays | None = None
    decisions_days: KeptDays | None = None


class SiteStatus(SiteView, frozen=True):
    """The site as admins see it."""

    setup_url: str = ""  # the link with which the first admin signs up; empty if there is an admin
    hidden_posts: tuple[str, ...] = ()  # those of `posts` that visitors cannot see, such as deleted ones


class NewSignUpInvitation(Body, frozen=True):
    uses: Annotated[int, Meta(ge=1, le=invitations.USES_MAX)] = 1
    days: Annotated[float, Meta(gt=0, le=DAYS_MAX)] = 7.0
    note: Annotated[str, Meta(max_length=invitations.NOTE_MAX)] = ""  # for the admins' list


class Invitations(msgspec.Struct, frozen=True):
    invitations: tuple[InvitationView, ...]  # the newest first


class Reason(Body, frozen=True):
    reason: Annotated[str, Meta(min_length=1, max_length=removals.REASON_MAX)]  # its author reads it


LogStream = Literal["", "sign_ups", "failures", "admin"]


class LogQuery(Body, frozen=True):
    stream: LogStream = ""  # all
    after: str = ""  # the `next` of the previous page
    limit: Limit = LOG_PAGE


class LogEntry(msgspec.Struct, frozen=True):
    id: str
    at: str
    event: str  # "sign_up", "sign_in_failed", or an admin's action
    actor: str  # a username; empty for the operator, and for somebody who is not signed in
    subject: str
    detail: str
    address: str  # empty once it is deleted: after a week, unless the site's settings say otherwise
    count: int


class Log(msgspec.Struct, frozen=True):
    entries: tuple[LogEntry, ...]  # the newest first
    next: str | None  # the `after` of the next page


@site_routes.add(
    "GET", "/v1/site", "The site's name and rules, and who may sign up", answers={200: SiteView},
    sign_in="ignored",
)  # fmt: skip
def site(node: Node) -> Response:
    return render(node.site.view())


# --- name, rules and sign-up ---------------------------------------------------------------------------
@routes.add("GET", "/v1/admin/site", "The site's settings", answers={200: SiteStatus})
def site_status(node: Node) -> Response:
    return render(read_status(node))


def read_status(node: Node) -> SiteStatus:
    found, invitation = node.site.view(), node.get(SiteInvitations).first_admin_invitation()
    url = setup_url(node, invitation) if invitation else ""
    with node.database.read() as rows:
        hidden = tuple(post for post in found.posts if not find_post(rows, int(post), NOBODY))
    return SiteStatus(**msgspec.structs.asdict(found), setup_url=url, hidden_posts=hidden)


@routes.add(
    "POST", "/v1/admin/site", "Change the site's settings", body=SiteChange,
    answers={200: SiteStatus}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def change_site(node: Node, request: Request, body: SiteChange) -> Response:
    changes = SiteChanges(**msgspec.structs.asdict(body))
    await node.site.change(changes, request.viewer)
    request.note = AuditNote(", ".join(changes.names()), body.sign_up or "")
    return render(read_status(node))


# --- invitations ---------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/admin/invitations", "Invitations to sign up, newest first", answers={200: Invitations}
)
def list_invitations(node: Node) -> Response:
    return render(Invitations(tuple(invitation_views(node, node.urls.own))))


@routes.add(
    "POST", "/v1/admin/invitations", "Create an invitation link",
    body=NewSignUpInvitation, answers={201: InvitationView}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def invite(node: Node, request: Request, viewer: int, body: NewSignUpInvitation) -> Response:
    made = str(await node.get(SiteInvitations).invite(viewer, body.uses, body.days, body.note))
    request.note = AuditNote(made, body.note)
    views = invitation_views(node, node.urls.own)
    return render(next(view for view in views if view.id == made), 201)


@routes.add(
    "POST", "/v1/admin/invitations/<id:invitation_id>/revoke", "Revoke an invitation", answers={204: None},
    problems=("not_found", "conflict"),
)  # fmt: skip
async def revoke_invitation(node: Node, invitation_id: int) -> Response:
    await node.get(SiteInvitations).revoke(invitation_id)
    return empty()


# --- removals ------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/admin/posts/<id:post_id>/remove", "Remove a post; its author can read the reason",
    body=Reason, answers={204: None}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def remove_post(caller: Caller, body: Reason, post_id: int) -> Response:
    await remove_content(caller, removals.POST, post_id, body.reason)
    return empty()


@routes.add(
    "POST", "/v1/admin/comments/<id:comment_id>/remove", "Remove a comment; its author can read the reason",
    body=Reason, answers={204: None}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def remove_comment(caller: Caller, body: Reason, comment_id: int) -> Response:
    await remove_content(caller, removals.COMMENT, comment_id, body.reason)
    return empty()


# --- the audit log -------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/admin/log", "The audit log: sign-ups, failed sign-ins and admin actions", query=LogQuery,
    answers={200: Log}, problems=("invalid_field",),
)  # fmt: skip
def read_log(node: Node, query: LogQuery) -> Response:
    return render(log_page(node, query))


def setup_url(node: Node, invitation: int) -> str:
    """The link with which the first admin signs up."""
    return f"{node.urls.own}/setup/{node.get(SiteInvitations).token(invitation)}"


def invitation_views(node: Node, base: str) -> list[InvitationView]:
    found = node.get(SiteInvitations).invitations()
    names = _names(node, {row.by for _, row in found})
    return [invitation_view(node, base, id, row, names.get(row.by, "")) for id, row in found]


def log_page(node: Node, query: LogQuery) -> Log:
    """Raises Problem invalid_field."""
    try:
        after = parse_id(query.after) if query.after else None
    except IdError as error:
        raise Problem("invalid_field", f"after: {error}") from None
    streams = [audit.STREAMS[query.stream]] if query.stream else list(audit.STREAMS.values())
    with node.database.read() as rows:
        found, last = audit.entries(rows, streams, after, query.limit)
        known_since_ms = now_ms() - retention(rows).addresses
    names = _names(node, {entry.actor for _, entry in found})
    entries = tuple(_log_entry(id, entry, names.get(entry.actor, ""), known_since_ms) for id, entry in found)
    return Log(entries, None if last is None else str(last))


def _log_entry(id: int, entry: AuditEntry, actor_name: str, known_since_ms: int) -> LogEntry:
    return LogEntry(
        id=str(id),
        at=rfc3339(entry.at_ms),
        event=entry.event,
        actor=actor_name or (str(entry.actor) if entry.actor else ""),
        subject=entry.subject,
        detail=entry.detail,
        address=entry.address if entry.at_ms > known_since_ms else "",
        count=entry.count,
    )


def _names(node: Node, users: set[int]) -> dict[int, str]:
    with node.database.read() as rows:
        found = USERS.get_many(rows, [UserKey(user) for user in users if user])
    return {key.user: account.username for key, account in found.items()}


async def first_admin_url(node: Node) -> str:
    """The link to set up a new site; empty if there is an admin."""
    try:
        found = await node.get(SiteInvitations).prepare_setup()
    except (Refused, Postponed) as error:
        log.warning("setup_postponed", reason=str(error))  # until the next start
        return ""
    return setup_url(node, found) if found is not None else ""
