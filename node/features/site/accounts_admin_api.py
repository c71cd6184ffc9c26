"""Accounts for admins: create, show, suspend and delete them, and set passwords and roles.

Accounts that admins create do not count against sign-up limits, and have no session yet.
"""

from typing import Final, Literal

import msgspec

from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.features.accounts import session_commands as sessions
from node.features.deletion import commands as account_deletion
from node.features.mail.mailer import Mailer
from node.features.sign_in.new_passwords import check_password
from node.features.sign_in.passwords import Passwords
from node.features.sign_up.invitations import SiteInvitations
from node.features.sign_up.origins_api import inviter_of
from node.features.site import roster
from node.http.admin_routes import AdminRoutes
from node.http.consistency import add_token
from node.http.pagination import Limit
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import people, validation
from node.social.feature_levels import Level
from node.social.keys import TimelineHeadKey, UserKey
from node.social.people import rfc3339
from node.social.records import SESSIONS, TIMELINE_HEADS, USERS, User
from node.social.visibility import is_limited, user_not_found
from storage.ids import partition_of
from storage.rows import Reader

ACCOUNTS_PAGE: Final = 50

Role = Literal["user", "moderator", "admin"]

routes = AdminRoutes("admin_accounts")


class NewAccount(Body, frozen=True):
    username: str
    password: str
    display_name: str = ""
    role: Role = "user"


class GivenPassword(Body, frozen=True):
    password: str


class GivenRole(Body, frozen=True):
    role: Role


class Account(msgspec.Struct, frozen=True):
    """An account as admins see it, whatever its state."""

    id: str
    username: str
    display_name: str
    role: str  # "user" | "moderator" | "admin"
    state: str  # "active" | "waiting" | "suspended" | "deleted" (its posts are still being deleted)
    private: bool
    created_at: str
    followers: int
    following: int
    posts: int
    sessions: int
    original_bytes: int  # of uploaded photos
    invited_by: str  # a username; empty for the operator, and without an invitation
    invitation: str  # its id; empty without one
    limited: bool  # by moderators: only accepted followers see its posts, and no list contains it


class AccountsQuery(Body, frozen=True):
    name: str = ""  # occurs in the username or display name
    role: Literal["", "user", "moderator", "admin"] = ""
    state: Literal["", "active", "waiting", "suspended", "deleted"] = ""
    after: str = ""  # the `next` of the previous page
    limit: Limit = ACCOUNTS_PAGE

    def matches(self, user: User) -> bool:
        name = self.name.casefold()
        return (
            self.role in ("", user.role)
            and self.state in ("", user.state)
            and (name in user.username.casefold() or name in user.display_name.casefold())
        )


class AccountList(msgspec.Struct, frozen=True):
    accounts: tuple[Account, ...]  # may be fewer than `limit`, even none, although there is a next page
    next: str | None  # the `after` of the next page


@routes.add(
    "POST", "/v1/admin/accounts", "Create an account", body=NewAccount, answers={201: Account},
    problems=("username_taken", "invalid_password"),
)  # fmt: skip
async def make_account(node: Node, request: Request, body: NewAccount) -> Response:
    try:
        validation.check_new_username(body.username, node.engine.level)
    except Refused as refusal:  # before the password is hashed, which is expensive
        raise Problem("invalid_username", refusal.detail) from None
    await check_password(body.password, body.username, body.display_name, node.site.view().name)
    password_hash = await node.get(Passwords).hash(body.password)
    command = accounts.SignUp(body.username, body.display_name, password_hash, b"", 0)
    home = node.partition_of_name(body.username)
    user = (await node.database.do(home, command, accounts.SignedUp)).result.user
    request.note.subject = body.username
    if body.role != "user":
        await set_role(node, request, user, body.role)
    return await show(node, user, 201)


@routes.add(
    "GET", "/v1/admin/accounts", "Accounts in any state, by name", query=AccountsQuery,
    answers={200: AccountList},
)  # fmt: skip
def list_accounts(node: Node, rows: Reader, query: AccountsQuery) -> Response:
    after = validation.folded(query.after)
    page = roster.accounts(rows, node.partitions, after, query.limit, query.matches)
    return render(AccountList(tuple(read_account(rows, user) for user in page.users), page.after))


@routes.add(
    "GET", "/v1/admin/accounts/by-name/<username>", "An account by name", answers={200: Account},
    problems=("not_found",),
)  # fmt: skip
def account_by_name(node: Node, rows: Reader, username: str) -> Response:
    user = people.user_named(rows, node.partition_of_name(username), username)
    if user is None:
        raise Problem("not_found", f"there is no account named {username[:40]}")
    return render(read_account(rows, user))


@routes.add(
    "GET", "/v1/admin/accounts/<id:user_id>", "An account", answers={200: Account}, problems=("not_found",)
)
async def account_by_id(node: Node, user_id: int) -> Response:
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/suspend", "Hide an account and end its sessions",
    answers={200: Account}, problems=("not_found",),
)  # fmt: skip
async def suspend(node: Node, request: Request, user_id: int) -> Response:
    await change(node, request, user_id, accounts.Suspend(user_id))
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/unsuspend", "End the suspension of an account",
    answers={200: Account}, problems=("not_found",),
)  # fmt: skip
async def unsuspend(node: Node, request: Request, user_id: int) -> Response:
    await change(node, request, user_id, accounts.Unsuspend(user_id))
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/delete", "Delete an account with its posts, likes and comments",
    answers={202: None}, problems=("not_found",),
)  # fmt: skip
async def delete(node: Node, request: Request, user_id: int) -> Response:
    await show(node, user_id)
    await change(node, request, user_id, account_deletion.DeleteAccount(user_id))
    return empty(202)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/password", "Set a new password and end all sessions",
    body=GivenPassword, answers={204: None}, problems=("not_found", "invalid_password"),
)  # fmt: skip
async def give_password(node: Node, request: Request, body: GivenPassword, user_id: int) -> Response:
    await node.database.require_visible(partition_of(user_id))
    with node.database.read() as rows:
        account = read_account(rows, user_id)
    site = node.site.view().name
    await check_password(body.password, account.username, account.display_name, site)
    password_hash = await node.get(Passwords).hash(body.password)
    await change(node, request, user_id, sessions.ResetPassword(user_id, password_hash))
    await node.get(Mailer).notify(user_id, "password_changed")
    return empty()


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/role", "Change an account's role", body=GivenRole,
    answers={200: Account}, problems=("not_found",),
)  # fmt: skip
async def give_role(node: Node, request: Request, body: GivenRole, user_id: int) -> Response:
    request.note.detail = body.role
    await set_role(node, request, user_id, body.role)
    return await show(node, user_id)


async def set_role(node: Node, request: Request, user: int, role: str) -> None:
    if role == "moderator" and node.engine.level < Level.MODERATION:
        raise Problem("conflict", "a node of this cluster has no moderators yet: upgrade all nodes")
    await change(node, request, user, accounts.SetRole(user, role))
    if role == "admin":
        await node.get(SiteInvitations).end_setup()  # the link for the first admin must not work any more


async def change(node: Node, request: Request, user: int, command: msgspec.Struct) -> None:
    # Allowed on a full disk, because admins must be able to act then. These commands add almost no data.
    add_token(request, await node.database.do(partition_of(user), command, grows=False))


async def show(node: Node, user: int, status: int = 200) -> Response:
    """The account after a write. Raises Refused not_found."""
    await node.database.require_visible(partition_of(user))
    with node.database.read() as rows:
        return render(read_account(rows, user), status)


def read_account(rows: Reader, user: int) -> Account:
    """Raises Refused not_found."""
    found = USERS.get(rows, UserKey(user))
    if found is None:
        raise user_not_found(user)
    counts = people.counts(rows, user)
    head = TIMELINE_HEADS.get(rows, TimelineHeadKey(user))
    return Account(
        id=str(user),
        username=found.username,
        display_name=found.display_name,
        role=found.role,
        state=found.state,
        private=found.private,
        created_at=rfc3339(found.created_ms),
        followers=counts.followers,
        following=counts.following,
        posts=people.post_count(head, counts),
        sessions=sum(1 for _ in SESSIONS.scan(rows, user)),
        original_bytes=counts.uploads,
        invited_by=inviter_of(rows, user),
        invitation=str(found.more.invitation) if found.more and found.more.invitation else "",
        limited=is_limited(found),
    )
