"""What users do with messages and conversations. Each action raises Refused or Problem."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.media.actions import wait_for_media
from node.features.messages.commands import (
    ArrangeConversation,
    DeleteMessage,
    MarkRead,
    OpenConversation,
    RetractMessage,
    SendMessage,
    Sent,
    SetMessaging,
)
from node.features.messages.group_commands import AddMembers, CreateGroup, RemoveMember, RenameGroup
from node.features.messages.mark_commands import EditMessage, MarkMessage
from node.features.messages.reads import (
    check_room,
    find_conversation,
    group_with,
    is_member,
    kept_messages,
)
from node.features.posts.switch_rows import switches_of
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import require_opt_in, resolve_mentions
from node.runtime.site_settings import OFF
from node.social import media, people
from node.social.audiences import EVERYONE, FOLLOWERS, audience_of
from node.social.conversation_rows import (
    CONVERSATIONS,
    FOREVER_MS,
    MEMBERS_MAX,
    POST,
    TEXT_MAX,
    Attachment,
    ConversationKey,
    find_member,
    pair_id,
)
from node.social.keys import UserKey
from node.social.newcomers import DAY_MS
from node.social.records import USERS
from node.social.validation import is_blank
from node.social.visibility import account_access, find_post, is_retired, require_local, user_not_found
from storage.ids import partition_of


class Content(NamedTuple):
    """What a new message contains; at least one of the first three."""

    text: str = ""
    photos: tuple[int, ...] = ()
    attachment: Attachment | None = None
    answers: int = 0  # as in `SendMessage`


# --- messages ------------------------------------------------------------------------------------------
async def send_to_user(caller: Caller, user: int, content: Content) -> tuple[int, int]:
    """Send a message to a user. Return the ids of the conversation, which may be new, and of the message."""
    await _check_before_opening(caller, content)
    conversation_id = await open_pair(caller, user)
    return conversation_id, await send_message(caller, conversation_id, content)


async def send_to_users(caller: Caller, users: Sequence[int], content: Content) -> tuple[int, int]:
    """The same for several users: the newest group of exactly these people gets the message, or a new one."""
    if len(users) == 1:
        return await send_to_user(caller, users[0], content)
    await _check_before_opening(caller, content)
    _check_photos(caller, content.photos)
    with caller.node.database.read() as rows:
        group = group_with(rows, caller.user, users)
    conversation_id = group or await create_group(caller, users, "")
    return conversation_id, await send_message(caller, conversation_id, content)


async def send_message(caller: Caller, conversation_id: int, content: Content) -> int:
    """Send a message to a conversation, and return its id when it can be read."""
    _check_content(caller, content)
    _check_partner(caller, conversation_id)
    if content.photos:
        _check_photos(caller, content.photos)
        await wait_for_media(caller.node, caller.user, content.photos)
    if content.attachment is not None:
        _check_shared(caller, conversation_id, content.attachment)
    command = SendMessage(
        caller.user,
        conversation_id,
        content.text,
        content.photos,
        content.attachment,
        notifies=True,
        answers=content.answers,
    )
    await caller.check(command)
    await resolve_mentions(caller, content.text)
    home = partition_of(conversation_id)
    sent = await caller.do(home, command, Sent, checked=command, delivered_to=caller.home)
    await caller.node.database.require_visible(home)
    if sent.number <= 2:  # the first message; a group begins with a line about it
        await _wait_for_members(caller, conversation_id)
    return sent.message


async def _wait_for_members(caller: Caller, conversation_id: int) -> None:
    """Members find a message by its id only when their partitions know the conversation."""
    database = caller.node.database
    row = await database.with_rows(lambda rows: CONVERSATIONS.get(rows, ConversationKey(conversation_id)))
    homes = {partition_of(member.user) for member in row.members} if row else set()
    await database.relayed(partition_of(conversation_id), homes)


def _check_partner(caller: Caller, conversation_id: int) -> None:
    """Check the other of two members. A group goes on if some of its members are retired."""
    if partition_of(conversation_id) >= caller.node.partitions:
        return
    with caller.node.database.read() as rows:
        conversation = CONVERSATIONS.get(rows, ConversationKey(conversation_id))
    members = [member.user for member in conversation.members] if conversation else []
    if conversation and len(members) == 2 and caller.user in members:
        members.remove(caller.user)
        if not conversation.is_group:
            _require_not_retired(caller, members)
        if caller.node.site.view().federation != OFF:
            require_opt_in(caller, user=members[0])


def _require_not_retired(caller: Caller, users: Sequence[int]) -> None:
    """Raises Refused `recipient_retired`, but not for an account that is hidden from the caller."""
    with caller.node.database.read() as rows:
        for key, account in USERS.get_many(rows, map(UserKey, users)).items():
            if is_retired(account) and account_access(rows, key.user, caller.user).account:
                raise Refused("recipient_retired", f"@{account.username} has left, and gets no messages")


def _check_content(caller: Caller, content: Content) -> None:
    """Raises Problem texts_not_accepted, invalid_field, not_found."""
    caller.require_accepted_texts()
    attached = content.attachment
    if is_blank(content.text) and not (content.photos or attached):
        raise Problem("invalid_field", f"text: empty; want 1 to {TEXT_MAX} characters, or something else")
    if attached is not None and attached.kind == POST:  # a story may end while somebody writes about it
        with caller.node.database.read() as rows:
            if find_post(rows, attached.id, caller.user) is None:
                raise Problem("not_found", f"no post {attached.id}")


async def _check_before_opening(caller: Caller, content: Content) -> None:
    """Reject a message before its conversation is created."""
    _check_content(caller, content)
    await caller.check(SendMessage(caller.user, 0, content.text), counts=False)


def _check_shared(caller: Caller, conversation_id: int, attached: Attachment) -> None:
    """Raises Refused `invalid_field` if something that stays on this site is sent to another server."""
    with caller.node.database.read() as rows:
        post = find_post(rows, attached.id, caller.user) if attached.kind == POST else None
        if (
            post
            and audience_of(post) in (EVERYONE, FOLLOWERS)
            and not switches_of(rows, attached.id).stays_local
        ):
            return
        if is_member(rows, conversation_id, caller.user):
            members = find_conversation(rows, conversation_id, caller.user).conversation.members
            require_local(rows, [member.user for member in members], "sent what stays on this site")


def _check_photos(caller: Caller, photos: Sequence[int]) -> None:
    """Raise Problem unless the photos can be sent. A retry names those of its own message."""
    with caller.node.database.read() as rows:
        uploads = {photo: media.get(rows, caller.user, photo) for photo in photos}
        messages = {media.message_of(medium) for medium in uploads.values() if medium} - {0}
        retried = kept_messages(rows, caller.user, messages) if caller.retry and messages else set()
    for photo, medium in uploads.items():
        if medium is None or not media.is_photo(medium) or media.album_of(medium):
            raise Problem("invalid_field", f"media_ids: {photo} is not a photo of yours")
        if medium.posts or medium.avatar or media.message_of(medium) not in (0, *retried):
            raise Problem("conflict", f"medium {photo} is used elsewhere: upload it again")
        if medium.state in (media.AWAITING, media.FAILED):
            raise Problem("conflict", f"medium {photo} is {medium.state}")


async def delete_message(
    caller: Caller, conversation_id: int, message_id: int, *, for_everyone: bool
) -> None:
    command = DeleteMessage(caller.user, conversation_id, message_id, for_everyone)
    await caller.do(partition_of(conversation_id), command, grows=False)


async def retract_message(caller: Caller, conversation_id: int, message_id: int) -> None:
    """Delete a message for everyone, and keep its photos as uploads."""
    command = RetractMessage(caller.user, conversation_id, message_id)
    await caller.do(partition_of(conversation_id), command, grows=False, delivered_to=caller.home)


async def edit_message(caller: Caller, conversation_id: int, message_id: int, text: str) -> None:
    caller.require_accepted_texts()
    with caller.node.database.read() as rows:
        members = find_conversation(rows, conversation_id, caller.user).conversation.members
        require_local(rows, [member.user for member in members], "sent a changed message")
    command = EditMessage(caller.user, conversation_id, message_id, "" if is_blank(text) else text)
    await caller.do(partition_of(conversation_id), command)


async def mark_message(
    caller: Caller,
    conversation_id: int,
    message_id: int,
    *,
    is_liked: bool | None = None,
    is_saved: bool | None = None,
) -> None:
    """Like or save a message, or undo that. None changes nothing."""
    command = MarkMessage(caller.user, conversation_id, message_id, is_liked, is_saved)
    await caller.do(partition_of(conversation_id), command, grows=bool(is_liked or is_saved))


async def mark_read(caller: Caller, conversation_id: int, up_to: int = 0) -> None:
    """Mark the messages up to this one as read; all of them without one."""
    command = MarkRead(caller.user, conversation_id, up_to)
    await caller.do(partition_of(conversation_id), command, grows=False, delivered_to=caller.home)


async def set_read_receipts(caller: Caller, *, are_shown: bool) -> None:
    await caller.do(caller.home, SetMessaging(caller.user, not are_shown))


# --- conversations -------------------------------------------------------------------------------------
async def open_pair(caller: Caller, other: int, *, for_comment: bool = False) -> int:
    """Return the id of the conversation with somebody else, which is created if there is none."""
    conversation_id = pair_id(caller.user, other)
    await _require_visible(caller, [other])
    _require_not_retired(caller, [other])
    with caller.node.database.read() as rows:
        if is_member(rows, conversation_id, caller.user):
            return conversation_id
    require_opt_in(caller, user=other)
    await _require_room(caller, [caller.user, other], is_group=False)
    command = OpenConversation(caller.user, other, _new_ms(caller), for_comment)
    if not await _deliver(caller, command, conversation_id, int):
        raise Problem("unavailable", "the conversation is being created; try again in a moment")
    return conversation_id


async def arrange(
    caller: Caller, conversation_id: int, *, accepted: bool | None = None, muted: bool | None = None
) -> None:
    """Accept or decline a request, and mute or unmute a conversation. None changes nothing."""
    until_ms = None if muted is None else FOREVER_MS * muted
    command = ArrangeConversation(caller.user, conversation_id, accepted, until_ms)
    await caller.do(partition_of(conversation_id), command, delivered_to=caller.home)


async def clear_conversation(caller: Caller, conversation_id: int) -> None:
    """Delete all messages for the caller. The others keep them."""
    command = ArrangeConversation(caller.user, conversation_id, clears=True)
    await caller.do(partition_of(conversation_id), command, grows=False)


# --- groups --------------------------------------------------------------------------------------------
async def create_group(caller: Caller, others: Sequence[int], name: str) -> int:
    """Create a group and return its id."""
    caller.require_accepted_texts()
    await _require_members(caller, others)
    _require_not_retired(caller, others)
    await _require_room(caller, [caller.user, *others], is_group=True)
    command = CreateGroup(caller.user, tuple(others), name.strip(), _new_ms(caller), notifies=True)
    return await caller.do(caller.home, command, int, delivered_to=caller.home)


async def rename_group(caller: Caller, conversation_id: int, name: str) -> None:
    caller.require_accepted_texts()
    await caller.do(partition_of(conversation_id), RenameGroup(caller.user, conversation_id, name.strip()))


async def add_members(caller: Caller, conversation_id: int, others: Sequence[int]) -> None:
    caller.require_accepted_texts()
    database = caller.node.database
    with database.read() as rows:
        group = find_conversation(rows, conversation_id, caller.user).conversation
    if not group.is_group:
        raise Problem("conflict", "two people talk here: make a group with POST /v1/conversations")
    new = [other for other in others if find_member(group, other) is None]
    if len(group.members) + len(new) > MEMBERS_MAX:
        raise Problem("conflict", f"a group has at most {MEMBERS_MAX} members")
    await _require_members(caller, others)
    _require_not_retired(caller, new)
    await _require_room(caller, new, is_group=True)
    command = AddMembers(
        caller.user, conversation_id, tuple(others), _new_ms(caller), tuple(dict.fromkeys(new))
    )
    if not await _deliver(caller, command, conversation_id):
        raise Problem("unavailable", "the members are being added; try again in a moment")
    with database.read() as rows:
        group = find_conversation(rows, conversation_id, caller.user).conversation
    if len(group.members) == MEMBERS_MAX and not all(find_member(group, other) for other in new):
        raise Problem(
            "conflict", f"others were added meanwhile, and a group has at most {MEMBERS_MAX} members"
        )


async def remove_member(caller: Caller, conversation_id: int, user: int) -> None:
    """Remove somebody from a group, or leave it if `user` is the caller."""
    command = RemoveMember(caller.user, conversation_id, user, notifies=True)
    await caller.do(partition_of(conversation_id), command, grows=False)


async def _deliver(
    caller: Caller, command: OpenConversation | AddMembers, conversation_id: int, result: type | None = None
) -> bool:
    """Execute a command in the caller's partition, and return whether reads of the conversation show it."""
    executed = await caller.node.database.do(
        caller.home, command, result, by=caller.user, retry=caller.retry,
        delivered_to=partition_of(conversation_id),
    )  # fmt: skip
    caller.wrote(executed.token)
    await caller.node.database.require_visible(partition_of(conversation_id))
    return not executed.undelivered


async def _require_room(caller: Caller, users: Iterable[int], *, is_group: bool) -> None:
    """Raises Refused `conflict` if one of the users cannot have another conversation."""
    for user in users:
        with caller.node.database.read() as rows:
            check_room(rows, user, caller.user, now_ms(), is_group=is_group)
        await trio.lowlevel.checkpoint()  # each user may have thousands of rows


async def _require_members(caller: Caller, others: Sequence[int]) -> None:
    await _require_visible(caller, others)
    with caller.node.database.read() as rows:
        require_local(rows, others, "in a group")


async def _require_visible(caller: Caller, others: Sequence[int]) -> None:
    """Raises Refused `not_found` if the caller may not see one of the users. Another node may have signed
    them up a moment ago."""
    missing = _missing(caller, others)
    if missing and all(partition_of(other) < caller.node.partitions for other in missing):
        await caller.node.database.require_current(*map(partition_of, missing))
        missing = _missing(caller, others)
    if missing:
        raise user_not_found(missing[0])


def _missing(caller: Caller, others: Sequence[int]) -> list[int]:
    with caller.node.database.read() as rows:
        seen = people.user_views(rows, list(others), caller.user, caller.node.avatar_url, lists=False)
    return [other for other in others if str(other) not in {view.id for view in seen}]


def _new_ms(caller: Caller) -> int:
    """Return the time for which an account is new."""
    return int(caller.node.settings.moderation.new_account_days * DAY_MS)
