"""The use cases of groups. Each action returns when its result can be read, and raises Problem or Refused."""

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from cluster.partition.commands import Refused
from node.features.checks.publishing import use_allowance
from node.features.member_groups.commands import (
    ADDED_MAX,
    ADMIN,
    AddToMemberGroup,
    ChangeMemberGroup,
    CreateMemberGroup,
    DeleteMemberGroup,
    GroupChoices,
    JoinMemberGroup,
    RemoveFromMemberGroup,
    SetGroupMakers,
)
from node.features.member_groups.provided_names import is_provided_name
from node.features.member_groups.rows import (
    Makers,
    MemberGroup,
    checked_name,
    folded_name,
    group_policy,
    joined_or_requested,
    require_group,
)
from node.features.member_groups.sharing_commands import SendRoll, SendRollTo, require_not_archived
from node.runtime.caller import Caller, is_admin, is_moderator
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.problems import Problem
from node.social import newcomers
from node.social.audiences import ME, group_audience, group_of
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, UserKey
from node.social.people import usernames
from node.social.records import USERS
from node.social.visibility import account_access, is_limited, require_local, user_not_found
from storage.ids import partition_of
from storage.rows import Reader

ROLL_ATTEMPTS: Final = 5  # each waits a second; without the roll, the caller would be refused as an outsider


def maker_of(caller: Caller) -> Makers:
    if caller.is_operator or is_admin(caller.signed):
        return "admins"
    return "moderators" if is_moderator(caller.signed) else "members"


async def set_makers(caller: Caller, makers: Makers) -> None:
    caller.require_admin()
    with caller.node.database.read() as rows:
        before = group_policy(rows).makers
    await _send(caller, SetGroupMakers(makers))
    await caller.audit_if(makers != before, "set_group_makers", makers)


async def create_group(caller: Caller, choices: GroupChoices, *, leads: bool = True) -> int:
    """Make a group that the caller `leads`. Admins can also make one without members."""
    leader = caller.user if leads else ADMIN
    if leader == ADMIN:
        caller.require_admin()
    _require_unlimited(caller)
    choices = _with_name(choices, choices.name or "")
    _require_admin_if_provided(caller, choices.name or "")
    command = CreateMemberGroup(leader, maker_of(caller), choices)
    step = "" if leads else f"group {choices.folded_name}"  # a list of members makes several
    group_id = await caller.do(SITE_PARTITION, command, int, step=step)
    await caller.node.database.require_visible(SITE_PARTITION)
    if leader == ADMIN:
        await caller.audit("create_member_group", choices.name or "")
    return group_id


async def change_group(caller: Caller, group_id: int, choices: GroupChoices) -> None:
    actor, group = await _require_leader(caller, group_id)
    if choices.name is not None:
        choices = _with_name(choices, choices.name)
    fields = ("folded_name", "joining", "is_archived")
    if any(getattr(choices, field) not in (None, getattr(group, field)) for field in fields):
        _require_admin_if_provided(caller, group.name, choices.name or group.name)
    stored = GroupChoices(name=group.name, description=group.description)
    await _send(caller, ChangeMemberGroup(actor, group_id, choices), checked=stored)
    if actor == ADMIN:
        await caller.audit("change_member_group", group.name)


def _require_admin_if_provided(caller: Caller, *names: str) -> None:
    """Keep leaders from taking over, or cutting off, the people that the identity provider sends."""
    if maker_of(caller) != "admins" and any(
        is_provided_name(caller.node.settings.oidc, name) for name in names
    ):
        raise Refused("forbidden", "the identity provider fills the group of this name; ask an admin")


def _with_name(choices: GroupChoices, name: str) -> GroupChoices:
    return msgspec.structs.replace(choices, name=checked_name(name), folded_name=folded_name(name))


async def delete_group(caller: Caller, group_id: int) -> None:
    actor, group = await _require_leader(caller, group_id)
    await _send(caller, DeleteMemberGroup(actor, group_id), grows=False)
    if actor == ADMIN:
        await caller.audit("delete_member_group", group.name)


async def join_group(caller: Caller, group_id: int) -> None:
    """Join, or request to. For a new account, that counts like a follow."""
    caller.require_accepted_texts()
    await use_allowance(caller, newcomers.FOLLOWS)
    await _send(caller, JoinMemberGroup(caller.user, group_id))


async def add_members(
    caller: Caller, group_id: int, user_ids: Sequence[int], *, lead: bool | None = None
) -> None:
    """Add people or accept their requests; `lead` also decides whether they are leaders. A refusal keeps the
    earlier batches of ADDED_MAX people."""
    actor, group = await _require_leader(caller, group_id)
    await _require_addable(caller, actor, group_id, user_ids)
    for start in range(0, len(user_ids), ADDED_MAX):
        batch = tuple(user_ids[start : start + ADDED_MAX])
        await _send(caller, AddToMemberGroup(actor, group_id, batch, lead), step=f"{group_id} {batch[0]}")
        if actor == ADMIN:
            await _audit_members(caller, "add_group_leaders" if lead else "add_group_members", group, batch)


async def before_inviting(caller: Caller, group_id: int) -> None:
    """Call this before an invitation names a group. It has the rules of `add_members`."""
    caller.node.database.require_level(Level.VERSION_1_3)
    actor, group = await _require_leader(caller, group_id)
    require_not_archived(group)
    _require_unlimited(caller)
    if actor != ADMIN:
        caller.require_accepted_texts()
        await use_allowance(caller, newcomers.FOLLOWS)


def is_addable(rows: Reader, caller: Caller, user: int) -> bool:
    """Leaders add people whom they see; admins also others, such as those who were just imported."""
    if maker_of(caller) != "admins":
        return account_access(rows, user, caller.user).account
    account = USERS.get(rows, UserKey(user))
    return account is not None and account.state != "deleted"


async def _require_addable(caller: Caller, actor: int, group_id: int, user_ids: Sequence[int]) -> None:
    """For a new account, each person counts like a follow."""
    database = caller.node.database
    for partition in {partition_of(user) for user in user_ids} & set(range(caller.node.partitions)):
        await database.require_current(partition)
    with database.read() as rows:
        outsiders = [user for user in user_ids if group_id not in joined_or_requested(rows, user)]
        USERS.get_many(rows, map(UserKey, outsiders))  # One round fetches them all.
        for user in outsiders:
            if not is_addable(rows, caller, user):
                raise user_not_found(user)
        require_local(rows, outsiders, "in a group")
    if outsiders and actor != ADMIN:
        caller.require_accepted_texts()
        _require_unlimited(caller)
        await use_allowance(caller, newcomers.FOLLOWS, times=len(outsiders))


async def remove_member(caller: Caller, group_id: int, user: int) -> None:
    """Remove a member or reject a request. People can always end their own."""
    if user == caller.user:
        await _send(caller, RemoveFromMemberGroup(user, group_id, user), grows=False)
        return
    actor, group = await _require_leader(caller, group_id)
    await _send(caller, RemoveFromMemberGroup(actor, group_id, user), grows=False)
    if actor == ADMIN:
        await _audit_members(caller, "remove_group_member", group, [user])


async def remove_members(caller: Caller, group_id: int, user_ids: Sequence[int]) -> None:
    """Remove those of the users who are members, or have requested to join."""
    actor, group = await _require_leader(caller, group_id)
    with caller.node.database.read() as rows:
        members = [user for user in user_ids if group_id in joined_or_requested(rows, user)]
    for user in members:
        command = RemoveFromMemberGroup(actor, group_id, user)
        await _send(caller, command, grows=False, step=f"remove {group_id} {user}")
        if actor == ADMIN:
            await _audit_members(caller, "remove_group_member", group, [user])


async def before_sharing(caller: Caller, group_id: int, home: int | None = None) -> None:
    """Call this before an album or event of the caller is given to a group. `home` is its partition."""
    database, home = caller.node.database, caller.home if home is None else home
    command = (
        SendRoll(caller.user, group_id) if home == caller.home else SendRollTo(caller.user, group_id, home)
    )
    for _ in range(ROLL_ATTEMPTS):
        sent = await database.do(SITE_PARTITION, command, by=caller.user, delivered_to=home)
        if not sent.undelivered:
            await database.require_visible(SITE_PARTITION)
            return
    raise Problem("unavailable", "the group's members could not be loaded in time; try again")


async def chosen_audience(
    caller: Caller,
    audience: str | None,
    group_id: int | None,
    present: str = "",
    *,
    shown_as: str = ME,
    home: int | None = None,
) -> str | None:
    """Return the new audience of the caller's album or event, or None if it keeps the `present` one.

    `group_id` is 0 for no group, and None from clients that may not know groups. These see a group's audience
    `shown_as` another one, and may send that back."""
    if group_id:
        if group_id != group_of(present):
            await before_sharing(caller, group_id, home)
        return group_audience(group_id)
    if not group_of(present):
        return audience
    if group_id == 0:
        return ME if audience is None else audience
    if audience not in (None, shown_as):
        raise Problem("conflict", 'audience: this is for a group; to end that, also send "group_id": ""')
    return None


async def _require_leader(caller: Caller, group_id: int) -> tuple[int, MemberGroup]:
    """Return the actor for a command that needs a leader or an admin, and the group."""
    await caller.node.database.require_current(SITE_PARTITION)
    with caller.node.database.read() as rows:
        group = require_group(rows, group_id)
    require_management(caller, group)
    return caller.user if caller.user in group.leaders else ADMIN, group


def require_management(caller: Caller, group: MemberGroup) -> None:
    """Raises Problem forbidden, or another problem of `Caller.require_admin`."""
    if caller.user not in group.leaders:
        if maker_of(caller) != "admins":
            raise Problem("forbidden", "only the group's leaders and admins can do this")
        caller.require_admin()


def _require_unlimited(caller: Caller) -> None:
    with caller.node.database.read() as rows:
        account = USERS.get(rows, UserKey(caller.user))
    if account is not None and is_limited(account):
        raise Problem("forbidden", "your account is limited, so you cannot make groups or add people")


async def _audit_members(caller: Caller, event: str, group: MemberGroup, users: Sequence[int]) -> None:
    with caller.node.database.read() as rows:
        names = usernames(rows, set(users))
    await caller.audit(event, group.name, " ".join(sorted(names.values())))


async def _send(caller: Caller, command: msgspec.Struct, **options: Any) -> None:
    await caller.do(SITE_PARTITION, command, delivered_to=ALL_DESTINATIONS, **options)
    await caller.node.database.require_visible(SITE_PARTITION)
