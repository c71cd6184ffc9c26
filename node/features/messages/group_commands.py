"""Groups: conversations of up to MEMBERS_MAX people.

A group is in the partition of the person who made it. Whoever adds somebody else does so in their own
partition, which knows whether they may write to them (`conversations.introduce`). So a group begins as a
request for everybody who does not follow the person who added them.

The member who has been there for the longest time can remove others.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.messages.commands import (
    Joined,
    Parted,
    add_message,
    end_conversation,
    forget_unseen_later,
    introduce,
    new_member,
    replace,
    require_accepted,
    require_room,
)
from node.social import changes
from node.social.conversation_rows import (
    ACCEPTED,
    CONVERSATIONS,
    FORMER_MEMBERS,
    GROUP_NAMES_CHOSEN,
    MEMBERS_MAX,
    NAME_MAX,
    Conversation,
    ConversationKey,
    FormerMember,
    FormerMemberKey,
    GroupNames,
    GroupNamesKey,
    Member,
    Message,
    find_member,
    require_member,
)
from node.social.feature_levels import Level
from node.social.media import check_text
from node.social.published_texts import Unreviewed
from node.social.records import User
from node.social.state_machine import encode
from node.social.stored_notifications import notify
from node.social.visibility import require_active_user
from storage.ids import partition_of


class CreateGroup(msgspec.Struct, array_like=True, frozen=True, tag=810):
    """Sent to the user's partition, after the caller checked that the others are visible. Returns the id of
    the conversation. Refused as `OpenConversation`."""

    user: int
    others: tuple[int, ...]
    name: Unreviewed
    new_ms: int  # how long an account is new
    notifies: bool = False  # older logs have commands that notified nobody


class AddMembers(msgspec.Struct, array_like=True, frozen=True, tag=811):
    """Sent to the user's partition, after the caller checked that the user is a member, and that the others
    are visible. Refused as `OpenConversation`."""

    user: int
    conversation: int
    others: tuple[int, ...]
    new_ms: int
    notified: tuple[int, ...] = ()  # those of the others who are no members yet


class RemoveMember(msgspec.Struct, array_like=True, frozen=True, tag=812):
    """Sent to the conversation's partition. Everybody can leave a group, and the first member can remove
    others. Refused `not_found`, `forbidden`, `conflict`."""

    user: int
    conversation: int
    member: int
    notifies: bool = False  # older logs have commands that notified nobody


class RenameGroup(msgspec.Struct, array_like=True, frozen=True, tag=813):
    """Refused `not_found`, `conflict`, `invalid_field`."""

    user: int
    conversation: int
    name: Unreviewed


class MembersAdded(msgspec.Struct, array_like=True, frozen=True, tag=810):
    """Sent to the conversation's partition."""

    conversation: int
    by: int
    others: tuple[tuple[int, str], ...]  # user and request state


def create_group(apply: Apply, command: CreateGroup) -> int:
    user = command.user
    account = require_active_user(apply, user)
    check_text("name", command.name, NAME_MAX)
    require_room(apply, user)
    added = _introduced(apply, account, user, command.others, command.new_ms)
    if not 1 <= len(added) < MEMBERS_MAX:
        raise Refused("invalid_field", f"user_ids: {len(added)}, want 1 to {MEMBERS_MAX - 1}")
    conversation_id = apply.mint()
    members = (new_member(user, ACCEPTED), *(new_member(*entry) for entry in added))
    group = Conversation(True, command.name, members, 0, conversation_id, ())
    _tell(apply, conversation_id, group, user, "created", tuple(other for other, _ in added), command.name)
    for member in members:
        apply.send(partition_of(member.user), encode(Joined(member.user, conversation_id, user, True)))
        if command.notifies and member.user != user:
            notify(apply, member.user, "group_added", by=user, subject=conversation_id)
    return conversation_id


def _introduced(
    apply: Apply, account: User, user: int, others: tuple[int, ...], new_ms: int
) -> tuple[tuple[int, str], ...]:
    if len(others) > MEMBERS_MAX:
        raise Refused("invalid_field", f"user_ids: a group has at most {MEMBERS_MAX} members")
    return tuple((other, introduce(apply, account, user, other, new_ms)) for other in dict.fromkeys(others))


def _tell(
    apply: Apply,
    conversation_id: int,
    conversation: Conversation,
    user: int,
    event: str,
    about: tuple[int, ...] = (),
    text: str = "",
) -> None:
    """Write a changed group, with a line about it that the members see."""
    number = conversation.number + 1
    members = tuple(
        replace(member, read=number) if member.user == user else member for member in conversation.members
    )
    line = Message(number, user, text, event=event, about=about)
    add_message(apply, conversation_id, replace(conversation, members=members), line)
    changes.announce(apply, changes.ConversationChanged(conversation_id))


def add_members(apply: Apply, command: AddMembers) -> None:
    account = require_active_user(apply, command.user)
    others = _introduced(apply, account, command.user, command.others, command.new_ms)
    added = MembersAdded(command.conversation, command.user, others)
    apply.send(partition_of(command.conversation), encode(added))
    for other in command.notified:
        notify(apply, other, "group_added", by=command.user, subject=command.conversation)


def members_added(apply: Apply, _: int, message: MembersAdded) -> None:
    """Add those who fit. The sender of the command has seen whether it can work."""
    conversation_id = message.conversation
    conversation = CONVERSATIONS.get(apply, ConversationKey(conversation_id))
    by = find_member(conversation, message.by)
    if conversation is None or by is None or not conversation.is_group:
        return
    known = {member.user for member in conversation.members}
    room = MEMBERS_MAX - len(known)
    added = [entry for entry in message.others if entry[0] not in known][:room]
    if not added:
        return
    members = [new_member(user, request_state, conversation.number) for user, request_state in added]
    group = replace(conversation, members=(*conversation.members, *members))
    _tell(apply, conversation_id, group, message.by, "added", tuple(user for user, _ in added))
    for user, _request_state in added:
        apply.send(partition_of(user), encode(Joined(user, conversation_id, message.by, True)))


def remove_member(apply: Apply, command: RemoveMember) -> None:
    user, conversation_id, removed = command.user, command.conversation, command.member
    conversation, _ = _require_group(apply, conversation_id, user)
    member = find_member(conversation, removed)
    if member is None:
        return
    if removed != user and conversation.members[0].user != user:
        raise Refused("forbidden", "only the first member of a group can remove others")
    rest = tuple(member for member in conversation.members if member.user != removed)
    apply.send(partition_of(removed), encode(Parted(removed, conversation_id, False)))
    if command.notifies and removed != user and member.request_state == ACCEPTED:
        notify(apply, removed, "group_removed", by=0)
    if not rest:
        end_conversation(apply, conversation_id, conversation, ())
        return
    group, event = replace(conversation, members=rest), "left" if removed == user else "removed"
    _tell(apply, conversation_id, group, user, event, () if removed == user else (removed,))
    if apply.level >= Level.STRICT:
        FORMER_MEMBERS.put(apply, FormerMemberKey(conversation_id, removed), FormerMember(member.hidden))
        forget_unseen_later(apply, conversation_id, group, member)


def rename_group(apply: Apply, command: RenameGroup) -> None:
    conversation, _ = _require_group(apply, command.conversation, command.user)
    check_text("name", command.name, NAME_MAX)
    if command.name == conversation.name:
        return
    require_accepted(apply, conversation, command.user)
    group = replace(conversation, name=command.name)
    _tell(apply, command.conversation, group, command.user, "renamed", (), command.name)
    if apply.level >= Level.STRICT:
        key = GroupNamesKey(command.conversation)
        names = GROUP_NAMES_CHOSEN.get(apply, key) or GroupNames(conversation.name, ())
        later = (
            (command.user, command.name),
            *(choice for choice in names.later if choice[0] != command.user),
        )
        GROUP_NAMES_CHOSEN.put(apply, key, GroupNames(names.first, later[:MEMBERS_MAX]))


def _require_group(apply: Apply, conversation_id: int, user: int) -> tuple[Conversation, Member]:
    conversation, me = require_member(apply, conversation_id, user)
    if not conversation.is_group:
        raise Refused("conflict", f"conversation {conversation_id} is not a group")
    return conversation, me


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CreateGroup: create_group,
    AddMembers: add_members,
    RemoveMember: remove_member,
    RenameGroup: rename_group,
}
MESSAGES: Final[_Functions] = {MembersAdded: members_added}
