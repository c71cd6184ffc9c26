"""Groups and their members as the API and the pages show them. Only members of the site get any of it."""

from typing import Final

import msgspec

from node.features.member_groups.actions import maker_of, require_management
from node.features.member_groups.reads import GroupRole, ListedGroup, people_page, role_in
from node.features.member_groups.rows import Joining, MemberGroup, is_member
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.people import ShortUser, rfc3339, short_users
from node.social.records import USERS
from node.social.visibility import hidden_between, listed
from storage.ids import time_of
from storage.rows import Reader

COUNTED_MAX: Final = 200  # members; a larger group keeps its total


class MemberGroupView(msgspec.Struct, frozen=True):
    id: str
    name: str
    description: str
    joining: Joining
    archived: bool
    role: GroupRole | None  # yours
    member_count: int | None  # null if you may not see the members
    request_count: int | None  # only for leaders and admins
    created_at: str


class MembershipView(msgspec.Struct, frozen=True):
    user_id: str
    user: ShortUser | None  # leaders get null for somebody who is hidden from them, and can remove them
    leader: bool
    since: str
    active: bool  # leaders and admins also get imported people who have not signed in yet


def view_group(rows: Reader, caller: Caller, entry: ListedGroup) -> MemberGroupView:
    group_id, group = entry
    role = role_in(rows, group_id, group, caller.user)
    manages = role == "leader" or maker_of(caller) == "admins"
    return MemberGroupView(
        id=str(group_id),
        name=group.name,
        description=group.description,
        joining=group.joining,
        archived=group.is_archived,
        role=role,
        member_count=group.members if manages or shows_members(rows, entry, caller.user) else None,
        request_count=group.requests if manages else None,
        created_at=rfc3339(time_of(group_id)),
    )


def view_group_with_members(rows: Reader, caller: Caller, entry: ListedGroup) -> MemberGroupView:
    """Like `view_group`, with the number of people that the caller finds in its list."""
    view = view_group(rows, caller, entry)
    if not view.member_count or view.member_count > COUNTED_MAX or may_manage(caller, entry[1]):
        return view
    people, _ = people_page(rows, entry[0], None, COUNTED_MAX)
    return msgspec.structs.replace(view, member_count=len(view_people(rows, caller, entry[1], people)))


def shows_members(rows: Reader, entry: ListedGroup, viewer: int) -> bool:
    return entry[1].joining != "managed" or is_member(rows, entry[0], viewer)


def require_members_shown(rows: Reader, caller: Caller, entry: ListedGroup) -> None:
    """Raises Problem forbidden, or another problem of `Caller.require_admin`."""
    if not shows_members(rows, entry, caller.user):
        if maker_of(caller) != "admins":
            raise Problem("forbidden", "only its members see who is in this group")
        caller.require_admin()


def may_manage(caller: Caller, group: MemberGroup) -> bool:
    try:
        require_management(caller, group)
    except Problem:
        return False
    return True


def view_people(
    rows: Reader, caller: Caller, group: MemberGroup, people: dict[int, int]
) -> list[MembershipView]:
    """`people` is a result of `people_page`. The caller has checked the access to that list."""
    viewer, manages = caller.user, may_manage(caller, group)
    shown = {user for user in people if not hidden_between(rows, user, viewer)}
    accounts = {key.user: account for key, account in USERS.get_many(rows, map(UserKey, shown)).items()}
    active = short_users(rows, shown if manages else listed(rows, accounts, viewer), caller.node.avatar_url)
    named_states = ("waiting", "suspended") if maker_of(caller) == "admins" else ("waiting",)
    users = active | {
        user: ShortUser(str(user), account.username, account.display_name, None)
        for user, account in accounts.items()
        if manages and account.state in named_states
    }
    return [
        MembershipView(str(user), users.get(user), user in group.leaders, rfc3339(since_ms), user in active)
        for user, since_ms in people.items()
        if manages or user in users
    ]
