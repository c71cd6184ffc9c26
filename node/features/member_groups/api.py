"""Groups and their members."""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from node.features.checks.publishing import CHECKED
from node.features.member_groups import actions, reads
from node.features.member_groups.commands import ADDED_MAX, DESCRIPTION_MAX, GroupChoices, may_make
from node.features.member_groups.rows import NAME_MAX, Joining, Makers, group_policy, require_group
from node.features.member_groups.views import (
    MemberGroupView,
    MembershipView,
    require_members_shown,
    view_group,
    view_group_with_members,
    view_people,
)
from node.http.admin_routes import AdminRoutes
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from storage.rows import Reader

GROUPS: Final = "/v1/groups"
GROUP: Final = f"{GROUPS}/<id:group_id>"
SETTINGS: Final = "/v1/admin/group-settings"
LED: Final = ("not_found", "forbidden", "session_too_old")

GroupName = Annotated[str, Meta(min_length=1, max_length=NAME_MAX)]
Description = Annotated[str, Meta(max_length=DESCRIPTION_MAX)]

routes = Routes("groups")
routes.is_for_operator = True
own_routes = Routes("groups")
admin_routes = AdminRoutes("groups")


class NewMemberGroup(Body, frozen=True):
    name: GroupName  # unique among the groups that are not archived
    description: Description = ""
    joining: Joining = "managed"


class MemberGroupChange(Body, frozen=True):
    """A field that is left out is unchanged."""

    name: GroupName | None = None
    description: Description | None = None
    joining: Joining | None = None  # never a more open one
    archived: bool | None = None


class NewMemberships(Body, frozen=True):
    user_ids: Annotated[tuple[Annotated[str, Meta(max_length=20)], ...], Meta(max_length=ADDED_MAX)]
    leader: bool | None = None  # null: leaders stay leaders


class MemberGroupSettings(Body, frozen=True):
    makers: Makers


class MemberGroupsQuery(PageQuery, frozen=True):
    list: Literal["current", "archived", "mine"] = "current"  # "mine" is one page, with your requests


class MemberGroupList(msgspec.Struct, frozen=True):
    groups: list[MemberGroupView]
    next_cursor: str | None
    may_create: bool


class MembershipList(msgspec.Struct, frozen=True):
    members: list[MembershipView]
    next_cursor: str | None


def _render_group(caller: Caller, group_id: int, status: int = 200) -> Response:
    with caller.node.database.read() as rows:
        return render(
            view_group_with_members(rows, caller, (group_id, require_group(rows, group_id))), status
        )


# --- groups --------------------------------------------------------------------------------------------
@routes.add(
    "GET", GROUPS, "The groups of this site, or yours", query=MemberGroupsQuery,
    answers={200: MemberGroupList}, problems=("invalid_cursor", "invalid_field"),
)  # fmt: skip
def list_member_groups(caller: Caller, rows: Reader, query: MemberGroupsQuery, page: Page) -> Response:
    after = page.open(f"groups/{query.list}", tuple[int, str])
    if query.list != "mine":
        groups, last = reads.site_groups(rows, after, page.limit, archived=query.list == "archived")
    else:
        groups, last = reads.own_groups(rows, caller.user), None
    views = [view_group(rows, caller, entry) for entry in groups]
    return render(
        MemberGroupList(views, page.seal(last), may_make(group_policy(rows), actions.maker_of(caller)))
    )


@routes.add(
    "POST", GROUPS, "Make a group, which you lead", body=NewMemberGroup, answers={201: MemberGroupView},
    problems=("forbidden", "invalid_field", "group_name_taken", "conflict", *CHECKED), idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def create_member_group(caller: Caller, body: NewMemberGroup) -> Response:
    choices = GroupChoices(name=body.name, description=body.description, joining=body.joining)
    return _render_group(caller, await actions.create_group(caller, choices), 201)


@routes.add("GET", GROUP, "A group", answers={200: MemberGroupView}, problems=("not_found",))
def get_member_group(caller: Caller, group_id: int) -> Response:
    return _render_group(caller, group_id)


@routes.add(
    "PATCH", GROUP, "Change, rename or archive a group", body=MemberGroupChange, publishes=True,
    answers={200: MemberGroupView},
    problems=(*LED, "invalid_field", "group_name_taken", "conflict", *CHECKED),
)  # fmt: skip
async def change_member_group(caller: Caller, body: MemberGroupChange, group_id: int) -> Response:
    choices = GroupChoices(
        name=body.name, description=body.description, joining=body.joining, is_archived=body.archived
    )
    await actions.change_group(caller, group_id, choices)
    return _render_group(caller, group_id)


@routes.add(
    "DELETE", GROUP, "Delete a group that has no albums or events", answers={204: None},
    problems=(*LED, "conflict"),
)  # fmt: skip
async def delete_member_group(caller: Caller, group_id: int) -> Response:
    await actions.delete_group(caller, group_id)
    return empty()


@admin_routes.add("GET", SETTINGS, "Who may make groups", answers={200: MemberGroupSettings})
def get_group_makers(rows: Reader) -> Response:
    return render(MemberGroupSettings(group_policy(rows).makers))


@admin_routes.add(
    "PUT", SETTINGS, "Decide who may make groups", body=MemberGroupSettings,
    answers={200: MemberGroupSettings}, problems=("conflict",),
)  # fmt: skip
async def set_group_makers(caller: Caller, body: MemberGroupSettings) -> Response:
    await actions.set_makers(caller, body.makers)
    return render(body)


# --- members -------------------------------------------------------------------------------------------
@own_routes.add(
    "PUT", f"{GROUP}/membership", "Join a group, or request to", answers={200: MemberGroupView},
    problems=("not_found", "forbidden", "conflict", "new_account_limit"), publishes=True,
)  # fmt: skip
async def join_member_group(caller: Caller, group_id: int) -> Response:
    await actions.join_group(caller, group_id)
    return _render_group(caller, group_id)


@own_routes.add(
    "DELETE", f"{GROUP}/membership", "Leave a group, or withdraw your request", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def leave_member_group(caller: Caller, group_id: int) -> Response:
    await actions.remove_member(caller, group_id, caller.user)
    return empty()


@routes.add(
    "GET", f"{GROUP}/members", "The members of a group, with its leaders", query=PageQuery,
    answers={200: MembershipList}, problems=(*LED, "invalid_cursor"),
)  # fmt: skip
def list_memberships(caller: Caller, rows: Reader, page: Page, group_id: int) -> Response:
    group = require_group(rows, group_id)
    require_members_shown(rows, caller, (group_id, group))
    people, last = reads.people_page(rows, group_id, page.open(f"members/{group_id}", int), page.limit)
    return render(MembershipList(view_people(rows, caller, group, people), page.seal(last)))


@routes.add(
    "GET", f"{GROUP}/requests", "The people who want to join a group that you lead", query=PageQuery,
    answers={200: MembershipList}, problems=(*LED, "invalid_cursor"),
)  # fmt: skip
def list_join_requests(caller: Caller, rows: Reader, page: Page, group_id: int) -> Response:
    group, after = require_group(rows, group_id), page.open(f"join requests/{group_id}", int)
    actions.require_management(caller, group)
    people, last = reads.people_page(rows, group_id, after, page.limit, requests=True)
    return render(MembershipList(view_people(rows, caller, group, people), page.seal(last)))


@routes.add(
    "POST", f"{GROUP}/members", "Add members, accept requests, or change who leads", body=NewMemberships,
    answers={200: MemberGroupView}, problems=(*LED, "invalid_field", "conflict", "new_account_limit"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def add_memberships(caller: Caller, body: NewMemberships, group_id: int) -> Response:
    users = [checked_id("user_ids", text) for text in body.user_ids]
    await actions.add_members(caller, group_id, users, lead=body.leader)
    return _render_group(caller, group_id)


@routes.add(
    "DELETE", f"{GROUP}/members/<id:user_id>", "Remove a member, or reject a request", answers={204: None},
    problems=LED,
)  # fmt: skip
async def end_membership(caller: Caller, group_id: int, user_id: int) -> Response:
    await actions.remove_member(caller, group_id, user_id)
    return empty()
