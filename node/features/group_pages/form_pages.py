"""The forms that make and change groups and their members. They work without scripts."""

from typing import Any, Final, get_args

import msgspec

from cluster.partition.commands import Refused
from node.features.accounts.typed_names import SortedNames, sort_names, typed_parts
from node.features.group_pages.known_people import known_people
from node.features.member_groups import actions
from node.features.member_groups.commands import (
    ADDED_MAX,
    DESCRIPTION_MAX,
    GroupChoices,
    may_make,
)
from node.features.member_groups.reads import people_page
from node.features.member_groups.rows import NAME_MAX, Joining, Makers, group_policy, require_group
from node.features.member_groups.views import (
    MemberGroupView,
    MembershipView,
    may_manage,
    require_members_shown,
    view_group,
    view_group_with_members,
    view_people,
)
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.visibility import remote_among
from node.web.i18n import Words
from node.web.lists import list_of
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web
from storage.rows import Reader

GROUP: Final = "/groups/<id:group_id>"
FORM_BYTES_MAX: Final = 64 << 10  # the longest texts, as forms encode them
PAGE_PEOPLE: Final = 100
routes = Routes(WEB)


def _mistake(t: Words, refusal: Refused | Problem, fields: dict[str, str]) -> Mistake:
    return mistake_of(t, refusal, fields, "name" if refusal.code == "group_name_taken" else "")


def _choice(fields: dict[str, str], name: str, values: Any) -> Any:
    if fields.get(name) not in get_args(values):
        raise Problem("invalid_field", f"{name}: want one of {', '.join(get_args(values))}")
    return fields[name]


# --- groups --------------------------------------------------------------------------------------------
def _form(
    web: Web,
    request: Request,
    fields: dict[str, Any],
    error: Mistake | None = None,
    group: MemberGroupView | None = None,
) -> Response:
    kinds = get_args(Joining)
    return web.page(
        request, "group_form.html", 422 if error else 200, group=group, fields=fields, error=error,
        kinds=kinds[kinds.index(group.joining) if group else 0 :], name_max=NAME_MAX,
        description_max=DESCRIPTION_MAX,
    )  # fmt: skip


def _choices(fields: dict[str, str]) -> GroupChoices:
    return GroupChoices(
        name=fields.get("name", ""),
        description=fields.get("description", "").replace("\r\n", "\n").strip(),
        joining=_choice(fields, "joining", Joining),
        is_archived=bool(fields.get("archived")),
    )


@routes.add("GET", "/groups/new", "Make a group: the form")
def new_group_form(caller: Caller, web: Web, request: Request, rows: Reader) -> Response:
    if not may_make(group_policy(rows), actions.maker_of(caller)):
        raise Problem("forbidden", "you may not make groups on this site; ask an admin")
    return _form(web, request, {"joining": "managed"})


@routes.add("POST", "/groups/new", "Make a group", publishes=True)
async def new_group(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(
        request, "/groups/new", "groups_new", bytes_max=FORM_BYTES_MAX, once=caller
    )
    try:
        group_id = await actions.create_group(caller, _choices(fields))
    except (Refused, Problem) as refusal:
        return _form(web, request, fields, _mistake(web.words(request), refusal, fields))
    return web.redirect(f"/groups/{group_id}/members")


@routes.add("GET", f"{GROUP}/edit", "Change a group: the form")
def edit_group_form(caller: Caller, web: Web, request: Request, group_id: int) -> Response:
    return _edit_page(caller, web, request, group_id, {})


def _edit_page(
    caller: Caller,
    web: Web,
    request: Request,
    group_id: int,
    typed: dict[str, str],
    error: Mistake | None = None,
) -> Response:
    with caller.node.database.read() as rows:
        stored = require_group(rows, group_id)
        actions.require_management(caller, stored)
        group = view_group(rows, caller, (group_id, stored))
    return _form(web, request, typed or msgspec.structs.asdict(group), error, group)


@routes.add("POST", f"{GROUP}/edit", "Change a group", publishes=True)
async def edit_group(caller: Caller, web: Web, request: Request, group_id: int) -> Response:
    page = f"/groups/{group_id}"
    fields = await web.session_form(request, f"{page}/edit", "groups_edit", bytes_max=FORM_BYTES_MAX)
    try:
        await actions.change_group(caller, group_id, _choices(fields))
    except (Refused, Problem) as refusal:
        error = _mistake(web.words(request), refusal, fields)
        return _edit_page(caller, web, request, group_id, fields, error)
    return web.redirect(page)


@routes.add("POST", f"{GROUP}/delete", "Delete a group")
async def delete_own_group(caller: Caller, web: Web, request: Request, group_id: int) -> Response:
    await web.session_form(request, f"/groups/{group_id}/edit", "groups_edit")
    try:
        await actions.delete_group(caller, group_id)
    except Refused as refusal:
        return _edit_page(caller, web, request, group_id, {}, mistake_of(web.words(request), refusal, {}))
    return web.redirect("/groups")


@routes.add("GET", "/admin/groups", "Who may make groups: the form", admins_only=True)
def group_makers_form(web: Web, request: Request, rows: Reader) -> Response:
    chosen, done = group_policy(rows).makers, "done" in request.query
    return web.page(
        request, "admin_groups.html", rows=rows, makers=get_args(Makers), chosen=chosen, done=done, error=None
    )


@routes.add("POST", "/admin/groups", "Decide who may make groups", admins_only=True)
async def choose_group_makers(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, "/admin/groups", "groups")
    await actions.set_makers(caller, _choice(fields, "makers", Makers))
    return web.redirect("/admin/groups?done=1")


# --- members -------------------------------------------------------------------------------------------
@routes.add("GET", f"{GROUP}/members", "The members of a group")
def group_members_page(caller: Caller, web: Web, request: Request, group_id: int) -> Response:
    return _members_page(caller, web, request, group_id)


def _members_page(
    caller: Caller, web: Web, request: Request, group_id: int, error: Mistake | None = None, typed: str = ""
) -> Response:
    cursors, after = list_of(caller.node, request, f"members/{group_id}", int)
    with caller.node.database.read() as rows:
        group = require_group(rows, group_id)
        require_members_shown(rows, caller, (group_id, group))
        manages = may_manage(caller, group)
        people, last = people_page(rows, group_id, after, PAGE_PEOPLE)
        people = {user: since_ms for user, since_ms in people.items() if user not in group.leaders}
        people |= dict.fromkeys(() if after else group.leaders, 0)  # The page shows no times.
        requests = people_page(rows, group_id, None, PAGE_PEOPLE, requests=True)[0] if manages else {}
        return web.page(
            request, "group_members.html", 422 if error else 200, rows=rows, error=error, typed=typed,
            group=view_group_with_members(rows, caller, (group_id, group)), manages=manages,
            cursor=cursors.next(last),
            people=sorted(view_people(rows, caller, group, people), key=_leaders_first),
            requests=view_people(rows, caller, group, requests),
        )  # fmt: skip


def _leaders_first(person: MembershipView) -> tuple[bool, str]:
    name = (person.user.display_name or person.user.username) if person.user else ""
    return not person.leader, name.casefold()


@routes.add("POST", f"{GROUP}/members", "Join or leave a group, or change its members")
async def change_group_members(caller: Caller, web: Web, request: Request, group_id: int) -> Response:
    page = f"/groups/{group_id}"
    fields = await web.session_form(request, page, "go_back", bytes_max=FORM_BYTES_MAX)
    user, typed = checked_id("user", fields.get("user", str(caller.user))), fields.get("people", "")
    try:
        match fields.get("do"):
            case "join":
                await actions.join_group(caller, group_id)
            case "remove":
                await actions.remove_member(caller, group_id, user)
            case "accept" | "promote" | "demote" as change:
                lead = None if change == "accept" else change == "promote"
                await actions.add_members(caller, group_id, [user], lead=lead)
            case _:
                added, rest, error = await _add_named(caller, web, request, group_id, typed)
                if error and added:
                    error = f"{web.words(request)('groups_added_some', count=len(added))} {error}"
                    typed = "\n".join(rest)
                if error:
                    return _members_page(caller, web, request, group_id, Mistake(error, "people"), typed)
    except (Refused, Problem) as refusal:
        mistake = mistake_of(web.words(request), refusal, {}, "people" if typed else "")
        return _members_page(caller, web, request, group_id, mistake, typed)
    return web.redirect(page if user == caller.user and not typed else f"{page}/members")


async def _add_named(caller: Caller, web: Web, request: Request, group_id: int, typed: str) -> SortedNames:
    """Add the people whom the field names for certain."""

    def is_addable(rows: Reader, user: int) -> bool:
        return actions.is_addable(rows, caller, user) and not remote_among(rows, [user])

    with caller.node.database.read() as rows:
        actions.require_management(caller, require_group(rows, group_id))  # before any name is looked up
    known = await known_people(caller, typed_parts(typed), is_addable)
    names = await sort_names(
        caller.node, caller.user, typed, web.words(request), most=ADDED_MAX, accepts=is_addable, known=known
    )
    if names.user_ids:
        await actions.add_members(caller, group_id, names.user_ids)
    return names
