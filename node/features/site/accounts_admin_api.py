"""Accounts for admins: create, show, suspend, retire and delete them, and set passwords and roles."""

from typing import Annotated, Final, Literal

import msgspec

from node.features.accounts import retirement_actions
from node.features.accounts.members_only_commands import AdminStep
from node.features.accounts.retirement_actions import Retirement
from node.features.moderation import suspension_actions
from node.features.moderation.decision_messages import REASON_MAX
from node.features.sign_up.list_views import ImportedPerson, cards_of
from node.features.site import account_actions, roster
from node.features.site.roster import Role
from node.features.site.views import Account, read_account
from node.http.admin_routes import AdminRoutes
from node.http.bodies import read_whole
from node.http.pagination import Limit
from node.http.problems import Body, checked_id, parse
from node.http.request import Request, Response, empty, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import people, validation
from storage.ids import partition_of
from storage.rows import Reader

ACCOUNTS_PAGE: Final = 50
RETIRED_AT_ONCE_MAX: Final = 1000  # accounts of one request: more than leave a school in a year

routes = AdminRoutes("admin_accounts")


class NewAccount(Body, frozen=True):
    username: str
    password: str | None = None  # optional only on a site with an identity provider
    display_name: str = ""
    role: Role = "user"


class GivenPassword(Body, frozen=True):
    password: str


class GivenReason(Body, frozen=True):
    reason: Annotated[str, msgspec.Meta(max_length=REASON_MAX)] | None = None  # the member reads it


class GivenRole(Body, frozen=True):
    role: Role


class GivenQuota(Body, frozen=True):
    bytes: Annotated[int, msgspec.Meta(ge=0, le=1 << 60)]  # 0: the setting `media.account_bytes_max` applies


class GivenMembersOnly(Body, frozen=True):
    action: AdminStep = "set"  # "lock" also sets it; "unlock" leaves it set


class Leavers(Body, frozen=True):
    user_ids: Annotated[list[str], msgspec.Meta(min_length=1, max_length=RETIRED_AT_ONCE_MAX)]
    preview: bool = False  # changes nothing


class Retirements(msgspec.Struct, frozen=True):
    accounts: tuple[Retirement, ...]  # as they were before


class AccountsQuery(Body, frozen=True):
    name: str = ""  # occurs in the username or display name
    role: Literal["", "user", "moderator", "admin"] = ""
    state: Literal["", "active", "waiting", "suspended", "deleted", "retired"] = ""
    group_id: str = ""
    absent_since: str = ""  # a date such as 2030-01-31, from which on no sign-in is known
    after: str = ""  # the `next` of the previous page
    limit: Limit = ACCOUNTS_PAGE


class AccountList(msgspec.Struct, frozen=True):
    accounts: tuple[Account, ...]
    next: str | None  # the `after` of the next page


@routes.add(
    "POST", "/v1/admin/accounts", "Create an account", body=NewAccount, answers={201: Account},
    problems=("username_taken", "invalid_password"),
)  # fmt: skip
async def make_account(node: Node, caller: Caller, body: NewAccount) -> Response:
    user = await account_actions.create_account(
        caller, body.username, body.display_name, body.password, body.role
    )
    return await show(node, user, 201)


@routes.add(
    "GET", "/v1/admin/accounts", "Accounts in any state, by name", query=AccountsQuery,
    answers={200: AccountList},
)  # fmt: skip
async def list_accounts(node: Node, query: AccountsQuery) -> Response:
    after = validation.folded(query.after)
    chosen = roster.AccountFilter(
        name=query.name, role=query.role, state=query.state,
        group_id=checked_id("group_id", query.group_id) if query.group_id else 0,
        absent_since_ms=roster.day_ms("absent_since", query.absent_since),
    )  # fmt: skip
    page = await roster.find_accounts(node, after, query.limit, chosen)
    return render(AccountList(await node.database.with_rows(page.read), page.after))


@routes.add(
    "GET", "/v1/admin/accounts/by-name/<username>", "An account by name", answers={200: Account},
    problems=("not_found",),
)  # fmt: skip
def account_by_name(node: Node, rows: Reader, username: str) -> Response:
    find = people.user_with_handle if "@" in username else people.user_named
    user = find(rows, node.partition_of_name(username), username)
    if user is None:
        raise Problem("not_found", f"there is no account named {username[:40]}")
    return render(read_account(rows, user))


@routes.add(
    "GET", "/v1/admin/accounts/<id:user_id>", "An account", answers={200: Account}, problems=("not_found",)
)
async def account_by_id(node: Node, user_id: int) -> Response:
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/suspend",
    "Hide an account and end its sessions; an optional JSON body has the `reason`",
    answers={200: Account}, problems=("not_found", "conflict", "invalid_field", "malformed_json"),
)  # fmt: skip
async def suspend(node: Node, request: Request, caller: Caller, user_id: int) -> Response:
    body = parse(GivenReason, await read_whole(request, request.http.json_bytes_max) or b"{}")
    await suspension_actions.suspend_account(caller, user_id, body.reason or "")
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/unsuspend", "End the suspension of an account",
    answers={200: Account}, problems=("not_found",),
)  # fmt: skip
async def unsuspend(node: Node, caller: Caller, user_id: int) -> Response:
    await suspension_actions.unsuspend_account(caller, user_id)
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/retire", "Stop the owner's access; posts and albums stay",
    answers={200: Account}, problems=("not_found", "conflict", "invalid_field"),
)  # fmt: skip
async def retire(node: Node, caller: Caller, user_id: int) -> Response:
    await retirement_actions.retire(caller, [user_id])
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/retire", "Retire several accounts, or show what that would stop",
    body=Leavers, answers={200: Retirements}, problems=("not_found", "conflict", "invalid_field"),
)  # fmt: skip
async def retire_accounts(caller: Caller, body: Leavers) -> Response:
    users = [checked_id("user_ids", text) for text in body.user_ids]
    before = await retirement_actions.preview(caller, users)
    if not body.preview:
        await retirement_actions.retire(caller, users)
    caller.note.is_change = False  # a preview is not logged, and the action logs each account
    return render(Retirements(tuple(before)))


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/reinstate", "Give a retired account its access back",
    answers={200: Account}, problems=("not_found", "invalid_field"),
)  # fmt: skip
async def reinstate(node: Node, caller: Caller, user_id: int) -> Response:
    await retirement_actions.reinstate(caller, [user_id])
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/delete", "Delete an account with its posts, likes and comments",
    answers={202: None}, problems=("not_found",),
)  # fmt: skip
async def delete(caller: Caller, user_id: int) -> Response:
    await account_actions.delete_account(caller, user_id)
    return empty(202)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/password", "Set a new password and end all sessions",
    body=GivenPassword, answers={204: None}, problems=("not_found", "invalid_password"),
)  # fmt: skip
async def give_password(caller: Caller, body: GivenPassword, user_id: int) -> Response:
    await account_actions.reset_password(caller, user_id, body.password)
    return empty()


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/card",
    "End the unused link and one-time password of an imported account, and get new ones",
    answers={200: ImportedPerson}, problems=("not_found", "conflict"),
)  # fmt: skip
async def replace_card(node: Node, caller: Caller, user_id: int) -> Response:
    await account_actions.replace_card(caller, user_id)
    [card] = await cards_of(node, node.urls.own, [user_id])
    return render(card)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/role", "Change an account's role", body=GivenRole,
    answers={200: Account}, problems=("not_found",),
)  # fmt: skip
async def give_role(node: Node, caller: Caller, body: GivenRole, user_id: int) -> Response:
    await account_actions.change_role(caller, user_id, body.role)
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/quota", "Give an account a storage limit of its own",
    body=GivenQuota, answers={200: Account}, problems=("not_found", "conflict"),
)  # fmt: skip
async def give_quota(node: Node, caller: Caller, body: GivenQuota, user_id: int) -> Response:
    await account_actions.set_quota(caller, user_id, body.bytes)
    return await show(node, user_id)


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/members-only",
    "Hide an account from visitors and other servers, and lock or unlock that", body=GivenMembersOnly,
    answers={200: Account}, problems=("not_found", "conflict", "invalid_field"),
)  # fmt: skip
async def give_members_only(node: Node, caller: Caller, body: GivenMembersOnly, user_id: int) -> Response:
    await account_actions.restrict_to_members(caller, user_id, body.action)
    return await show(node, user_id)


async def show(node: Node, user: int, status: int = 200) -> Response:
    """Return the account after a write. Raises Refused not_found."""
    await node.database.require_visible(partition_of(user))
    with node.database.read() as rows:
        return render(read_account(rows, user), status)
