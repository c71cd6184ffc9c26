"""Makes, changes and deletes groups, and changes their members. All commands are for the site's partition.

That partition does not know accounts, so the action checks their roles and states.
"""

from collections.abc import Callable, Sequence
from itertools import chain, islice
from typing import Any, ClassVar, Final, get_args

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.member_groups.reads import led_groups
from node.features.member_groups.rows import (
    ARCHIVED_GROUPS,
    GROUP_ALBUMS,
    GROUP_EVENTS,
    GROUP_PEOPLE,
    GROUP_POLICIES,
    GROUP_SEASONS,
    HAS_GROUPS,
    JOIN_REQUESTS,
    MEMBER_GROUPS,
    NAMED_GROUPS,
    SITE,
    USER_GROUPS,
    ArchivedGroupKey,
    GroupPerson,
    GroupPersonKey,
    GroupPolicy,
    GroupPolicyKey,
    HasGroupsKey,
    Joining,
    JoinRequestKey,
    Makers,
    MemberGroup,
    MemberGroupKey,
    NamedGroupKey,
    UserGroupsKey,
    find_group,
    group_policy,
    is_member,
    is_provided,
    joined_or_requested,
    require_group,
)
from node.features.member_groups.sharing_commands import RollChanged, require_not_archived, update_rolls
from node.social import moderator_news, newcomers
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, CountsKey, UserKey
from node.social.media import check_text
from node.social.moderator_news import LEADERLESS, MemberAbsent
from node.social.published_texts import PublishedProse
from node.social.records import COUNTS, USERS
from node.social.state_machine import encode
from node.social.stored_notifications import notify
from node.social.visibility import is_limited, is_locked_out
from storage.ids import partition_of
from storage.rows import PRESENT, Reader

ADMIN: Final = 0  # in place of an actor: an admin or the operator
GROUPS_MAX: Final = 10_000  # of a site; every node stores them
MEMBERS_MAX: Final = 5000  # of a group; the same for its requests
LEADERS_MAX: Final = 50  # each is notified of requests
JOINED_MAX: Final = 200  # in place of OWN_GROUPS_MAX below level 13
OWN_GROUPS_MAX: Final = 2000  # of a user, with requests and archived groups; their row has up to 18 KB
ADDED_MAX: Final = 100  # members of one command; seven changes each, and two for each roll
DELETED_AT_ONCE: Final = 500  # members of a deleted group; two changes each
DESCRIPTION_MAX: Final = 2000  # characters
LAST_LEADER: Final = "you are the group's last leader; make another member a leader first"


class GroupChoices(msgspec.Struct, frozen=True, omit_defaults=True):
    """Fields of `MemberGroup`. None leaves one unchanged."""

    name: PublishedProse | None = None
    folded_name: str | None = None  # the action sets it
    description: PublishedProse | None = None
    joining: Joining | None = None
    is_archived: bool | None = None


class CreateMemberGroup(msgspec.Struct, array_like=True, frozen=True, tag=2851):
    """Returns the group's id. Refused `forbidden`, `invalid_field`, `group_name_taken`, `conflict`."""

    leader: int  # ADMIN: it has none
    maker: Makers  # the narrowest of them to which the sender belongs
    choices: GroupChoices

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class ChangeMemberGroup(msgspec.Struct, array_like=True, frozen=True, tag=2852):
    """Refused `not_found`, `forbidden`, `invalid_field`, `group_name_taken`, `conflict`."""

    actor: int
    group: int
    choices: GroupChoices


class DeleteMemberGroup(msgspec.Struct, array_like=True, frozen=True, tag=2853):
    """Refused `not_found`, `forbidden`, and `conflict` if it has albums or events."""

    actor: int
    group: int


class JoinMemberGroup(msgspec.Struct, array_like=True, frozen=True, tag=2854):
    """Joins an open group, or requests to join. Refused `not_found`, `forbidden`, `conflict`."""

    user: int
    group: int


class AddToMemberGroup(msgspec.Struct, array_like=True, frozen=True, tag=2855):
    """Also accepts requests. Refused `not_found`, `forbidden`, `invalid_field`, `conflict`."""

    actor: int
    group: int
    users: tuple[int, ...]
    lead: bool | None  # None: leaders stay leaders


class RemoveFromMemberGroup(msgspec.Struct, array_like=True, frozen=True, tag=2856):
    """Ends a membership or a request; users can end their own. Refused `not_found`, `forbidden`."""

    actor: int
    group: int
    user: int


class SetGroupMakers(msgspec.Struct, array_like=True, frozen=True, tag=2857):
    makers: Makers


class ProvideMembership(msgspec.Struct, array_like=True, frozen=True, tag=2896):
    """Follows the identity provider, except for members that a person has added. Refused `not_found`,
    `conflict`."""

    group: int
    user: int
    is_member: bool


class EnteredGroups(msgspec.Struct, array_like=True, frozen=True, tag=2851):
    """Sent to the partition of a user who was in no group."""

    user: int


class GroupMemberDeleted(msgspec.Struct, array_like=True, frozen=True, tag=2852):
    """Sent to the site's partition."""

    user: int


class InviteeSignedUp(msgspec.Struct, array_like=True, frozen=True, tag=3170):
    """Sent to the partition of the maker of an invitation that names a group. Only that knows the account."""

    maker: int
    group: int
    user: int


class AddInvitee(msgspec.Struct, array_like=True, frozen=True, tag=3171):
    """Sent to the site's partition, which adds the user if the actor may, and the group has room."""

    actor: int
    group: int
    user: int


class LeaveGroups(msgspec.Struct, array_like=True, frozen=True, tag=2851):
    """Work: remove a deleted account from its groups."""

    user: int


class EmptyMemberGroup(msgspec.Struct, array_like=True, frozen=True, tag=2852):
    """Work: delete the members and requests of a deleted group."""

    group: int


# --- groups --------------------------------------------------------------------------------------------
def may_make(policy: GroupPolicy, maker: Makers) -> bool:
    return get_args(Makers).index(maker) <= get_args(Makers).index(policy.makers)


def set_makers(apply: Apply, command: SetGroupMakers) -> None:
    GROUP_POLICIES.put(apply, GroupPolicyKey(SITE), replace(group_policy(apply), makers=command.makers))


def create_group(apply: Apply, command: CreateMemberGroup) -> int:
    policy = group_policy(apply)
    if not may_make(policy, command.maker):
        raise Refused("forbidden", f"only {policy.makers} can make groups on this site")
    if policy.groups >= GROUPS_MAX:
        raise Refused("conflict", f"the site has {GROUPS_MAX} groups; an admin must delete some first")
    GROUP_POLICIES.put(apply, GroupPolicyKey(SITE), replace(policy, groups=policy.groups + 1))
    group_id = apply.mint()
    group = _put_choices(apply, group_id, MemberGroup("", "", "managed"), command.choices)
    if command.leader != ADMIN:
        _add(apply, group_id, replace(group, leaders=(command.leader,)), [command.leader])
    return group_id


def change_group(apply: Apply, command: ChangeMemberGroup) -> None:
    group, order = _require_led(apply, command.group, command.actor), get_args(Joining)
    if order.index(command.choices.joining or group.joining) < order.index(group.joining):
        raise Refused("conflict", "joining: a group never becomes more open; make a new one instead")
    _unlist(apply, command.group, group)
    _put_choices(apply, command.group, group, command.choices)


def _put_choices(apply: Apply, group_id: int, before: MemberGroup, choices: GroupChoices) -> MemberGroup:
    given = {name: value for name, value in msgspec.structs.asdict(choices).items() if value is not None}
    group = replace(before, **given)
    check_text("description", group.description, DESCRIPTION_MAX)
    name_key = NamedGroupKey(SITE, group.folded_name)
    if group.is_archived:
        ARCHIVED_GROUPS.put(apply, ArchivedGroupKey(SITE, group_id), PRESENT)
    elif NAMED_GROUPS.has(apply, name_key):
        raise Refused("group_name_taken", f"another group is named {group.name}; rename or archive it first")
    else:
        NAMED_GROUPS.put(apply, name_key, group_id)
    MEMBER_GROUPS.put(apply, MemberGroupKey(group_id), group)
    return group


def _unlist(apply: Apply, group_id: int, group: MemberGroup) -> None:
    if group.is_archived:
        ARCHIVED_GROUPS.delete(apply, ArchivedGroupKey(SITE, group_id))
    else:
        NAMED_GROUPS.delete(apply, NamedGroupKey(SITE, group.folded_name))


def delete_group(apply: Apply, command: DeleteMemberGroup) -> None:
    group_id, policy = command.group, group_policy(apply)
    group = _require_led(apply, group_id, command.actor)
    if any(GROUP_ALBUMS.scan(apply, group_id)) or any(GROUP_EVENTS.scan(apply, group_id)):
        raise Refused("conflict", "the group has albums or events; archive it instead")
    if any(GROUP_SEASONS.scan(apply, group_id)):
        raise Refused("conflict", "the group has contests; archive it instead")
    _unlist(apply, group_id, group)
    MEMBER_GROUPS.delete(apply, MemberGroupKey(group_id))
    GROUP_POLICIES.put(apply, GroupPolicyKey(SITE), replace(policy, groups=policy.groups - 1))
    update_rolls(apply, group, RollChanged(group_id, is_deleted=True))
    apply.add_work(encode(EmptyMemberGroup(group_id)))


def empty_group(apply: Apply, work: EmptyMemberGroup) -> EmptyMemberGroup | None:
    members = (key.user for key, _ in GROUP_PEOPLE.scan(apply, work.group))
    applicants = (key.user for key, _ in JOIN_REQUESTS.scan(apply, work.group))
    users = list(islice(chain(members, applicants), DELETED_AT_ONCE))
    for user in users:
        _remove(apply, work.group, user)
    return work if len(users) == DELETED_AT_ONCE else None


def _require_led(apply: Apply, group_id: int, actor: int) -> MemberGroup:
    group = require_group(apply, group_id)
    if actor != ADMIN and actor not in group.leaders:
        raise Refused("forbidden", "only the group's leaders and admins can do this")
    return group


# --- members -------------------------------------------------------------------------------------------
def join_group(apply: Apply, command: JoinMemberGroup) -> None:
    group_id, user = command.group, command.user
    group = require_group(apply, group_id)
    if group_id in joined_or_requested(apply, user):
        return
    require_not_archived(group)
    if group.joining == "managed":
        raise Refused("forbidden", "only its leaders add members to this group")
    if group.joining == "open":
        _add(apply, group_id, group, [user])
        return
    if group.requests >= MEMBERS_MAX:
        raise Refused("conflict", f"{MEMBERS_MAX} people wait to join this group; try again later")
    _note_group(apply, group_id, user)
    JOIN_REQUESTS.put(apply, JoinRequestKey(group_id, user), GroupPerson(apply.now))
    MEMBER_GROUPS.put(apply, MemberGroupKey(group_id), replace(group, requests=group.requests + 1))
    for leader in group.leaders:
        notify(apply, leader, "membership_requested", by=user, subject=group_id, text=group.name)


def add_members(apply: Apply, command: AddToMemberGroup) -> None:
    group_id, users = command.group, tuple(dict.fromkeys(command.users))
    group = _require_led(apply, group_id, command.actor)
    if len(users) > ADDED_MAX:
        raise Refused("invalid_field", f"user_ids: want at most {ADDED_MAX}")
    if command.lead is not None:
        others = tuple(leader for leader in group.leaders if leader not in users)
        if not command.lead and others != group.leaders:
            steps_down = command.actor != ADMIN and not group.is_archived
            if steps_down and not others and apply.level >= Level.VERSION_1_4:
                raise Refused("conflict", LAST_LEADER)
            _note_lost_leader(apply, group_id)
        group = replace(group, leaders=others + users if command.lead else others)
    if len(group.leaders) > LEADERS_MAX:
        raise Refused("conflict", f"a group has at most {LEADERS_MAX} leaders")
    new_members = [user for user in users if not is_member(apply, group_id, user)]
    _add(apply, group_id, group, new_members)
    for user in users:
        if is_provided(apply, group_id, user):
            GROUP_PEOPLE.put(apply, GroupPersonKey(group_id, user), GroupPerson(apply.now))
    for user in new_members:
        notify(apply, user, "membership_granted", by=command.actor, subject=group_id, text=group.name)


def _note_lost_leader(apply: Apply, subject: int) -> None:
    """This partition cannot tell whether the remaining leaders can sign in, so the sender of alerts does."""
    if apply.level >= Level.VERSION_1_4:
        moderator_news.add(apply, LEADERLESS, subject)


def member_absent(apply: Apply, _: int, message: MemberAbsent) -> None:
    if led_groups(apply, message.user):
        _note_lost_leader(apply, message.user)


def provide_membership(apply: Apply, command: ProvideMembership) -> None:
    group_id, user = command.group, command.user
    group = require_group(apply, group_id)
    if command.is_member and not is_member(apply, group_id, user):
        _add(apply, group_id, group, [user])
        GROUP_PEOPLE.put(apply, GroupPersonKey(group_id, user), GroupPerson(apply.now, is_provided=True))
        notify(apply, user, "membership_granted", by=ADMIN, subject=group_id, text=group.name)
    elif not command.is_member and is_provided(apply, group_id, user):
        _remove(apply, group_id, user)


def _add(apply: Apply, group_id: int, group: MemberGroup, users: Sequence[int]) -> None:
    if users:
        require_not_archived(group)
        update_rolls(apply, group, RollChanged(group_id, joined=tuple(users)))
    if group.members + len(users) > MEMBERS_MAX:
        raise Refused("conflict", f"a group has at most {MEMBERS_MAX} members")
    for user in users:
        if JOIN_REQUESTS.has(apply, JoinRequestKey(group_id, user)):
            JOIN_REQUESTS.delete(apply, JoinRequestKey(group_id, user))
            group = replace(group, requests=group.requests - 1)
        else:
            _note_group(apply, group_id, user)
        GROUP_PEOPLE.put(apply, GroupPersonKey(group_id, user), GroupPerson(apply.now))
    MEMBER_GROUPS.put(apply, MemberGroupKey(group_id), replace(group, members=group.members + len(users)))


def own_groups_max(level: int) -> int:
    return OWN_GROUPS_MAX if level >= Level.VERSION_1_3 else JOINED_MAX


def _note_group(apply: Apply, group_id: int, user: int) -> None:
    joined = joined_or_requested(apply, user)
    if len(joined) >= (limit := own_groups_max(apply.level)):
        raise Refused("conflict", f"user {user} is in {limit} groups, and must leave one first")
    if not joined:
        apply.send(partition_of(user), encode(EnteredGroups(user)))
    USER_GROUPS.put(apply, UserGroupsKey(SITE, user), (*joined, group_id))


def remove_member(apply: Apply, command: RemoveFromMemberGroup) -> None:
    if command.actor == command.user:
        require_group(apply, command.group)
    else:
        _require_led(apply, command.group, command.actor)
    if command.group in joined_or_requested(apply, command.user):
        _remove(apply, command.group, command.user)


def _remove(apply: Apply, group_id: int, user: int) -> None:
    """End a membership or a request, also of a group that is being deleted."""
    if rest := tuple(other for other in joined_or_requested(apply, user) if other != group_id):
        USER_GROUPS.put(apply, UserGroupsKey(SITE, user), rest)
    else:
        USER_GROUPS.delete(apply, UserGroupsKey(SITE, user))
    group, was_member = find_group(apply, group_id), is_member(apply, group_id, user)
    apply.delete((GroupPersonKey if was_member else JoinRequestKey)(group_id, user).encode())
    if group is None:
        return
    if user in group.leaders:
        _note_lost_leader(apply, group_id)
    if was_member:
        leaders = tuple(leader for leader in group.leaders if leader != user)
        group = replace(group, leaders=leaders, members=group.members - 1)
        update_rolls(apply, group, RollChanged(group_id, left=(user,)))
    else:
        group = replace(group, requests=group.requests - 1)
    MEMBER_GROUPS.put(apply, MemberGroupKey(group_id), group)


# --- invitations ---------------------------------------------------------------------------------------
def send_invitee(apply: Apply, maker: int, group_id: int, user: int) -> None:
    """Add a new account to the group of its invitation. `maker` is ADMIN for the operator."""
    if maker == ADMIN:
        apply.send(SITE_PARTITION, encode(AddInvitee(ADMIN, group_id, user)))
    else:
        apply.send(partition_of(maker), encode(InviteeSignedUp(maker, group_id, user)))


def inviting_actor(rows: Reader, maker: int) -> int | None:
    """Return the actor for an invitation's maker; None if that account may add nobody now."""
    if maker == ADMIN:
        return ADMIN
    account = USERS.get(rows, UserKey(maker))
    if account is None or account.state != "active" or is_locked_out(account) or is_limited(account):
        return None
    return ADMIN if account.role == "admin" else maker


def open_to_invitees(rows: Reader, group_id: int, actor: int | None) -> MemberGroup | None:
    """Return the group, if the actor can add a member to it now."""
    group = find_group(rows, group_id)
    if group is None or group.is_archived or group.members >= MEMBERS_MAX:
        return None
    return group if actor == ADMIN or actor in group.leaders else None


def invitee_signed_up(apply: Apply, _: int, message: InviteeSignedUp) -> None:
    if (actor := inviting_actor(apply, message.maker)) is not None:
        apply.send(SITE_PARTITION, encode(AddInvitee(actor, message.group, message.user)))


def add_invitee(apply: Apply, _: int, message: AddInvitee) -> None:
    has_room = len(joined_or_requested(apply, message.user)) < own_groups_max(apply.level)
    if has_room and open_to_invitees(apply, message.group, message.actor):
        add_members(apply, AddToMemberGroup(message.actor, message.group, (message.user,), None))


# --- deleted accounts ----------------------------------------------------------------------------------
def entered_groups(apply: Apply, _: int, message: EnteredGroups) -> None:
    if COUNTS.has(apply, CountsKey(message.user)):
        HAS_GROUPS.put(apply, HasGroupsKey(message.user), PRESENT)
    else:
        apply.send(SITE_PARTITION, encode(GroupMemberDeleted(message.user)))


def clear(apply: Apply, user: int) -> None:
    if HAS_GROUPS.has(apply, HasGroupsKey(user)):
        HAS_GROUPS.delete(apply, HasGroupsKey(user))
        apply.send(SITE_PARTITION, encode(GroupMemberDeleted(user)))


def member_deleted(apply: Apply, _: int, message: GroupMemberDeleted) -> None:
    apply.add_work(encode(LeaveGroups(message.user)))


def leave_groups(apply: Apply, work: LeaveGroups) -> LeaveGroups | None:
    joined = joined_or_requested(apply, work.user)
    if joined:
        _remove(apply, joined[0], work.user)
        if apply.level >= Level.VERSION_1_4:
            moderator_news.forget(apply, work.user)
            if not any(GROUP_PEOPLE.scan(apply, joined[0])):  # Nobody is left to need a leader.
                moderator_news.forget(apply, joined[0])
    return work if joined[1:] else None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CreateMemberGroup: create_group,
    ChangeMemberGroup: change_group,
    DeleteMemberGroup: delete_group,
    JoinMemberGroup: join_group,
    AddToMemberGroup: add_members,
    RemoveFromMemberGroup: remove_member,
    SetGroupMakers: set_makers,
    ProvideMembership: provide_membership,
}
MESSAGES: Final[_Functions] = {
    EnteredGroups: entered_groups,
    GroupMemberDeleted: member_deleted,
    InviteeSignedUp: invitee_signed_up,
    AddInvitee: add_invitee,
    MemberAbsent: member_absent,
}
WORK: Final[_Functions] = {LeaveGroups: leave_groups, EmptyMemberGroup: empty_group}
