"""Conversations: lists, groups, and what a member decides about them. `api.py` sends messages.

The operator of the site can read all messages. The web app says so on its pages.
"""

from collections.abc import Iterable
from typing import Annotated, Final

import msgspec
import trio
from msgspec import Meta

from cluster.clock import now_ms
from node.features.messages import reads as conversation_lists
from node.features.messages.commands import ArrangeConversation, OpenConversation, SetMessaging
from node.features.messages.group_commands import AddMembers, CreateGroup, RemoveMember, RenameGroup
from node.features.messages.reads import find_conversation
from node.features.messages.views import ConversationView, view_conversations
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PAGE_LIMIT, Limit, ListCursors
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import check_accepted
from node.runtime.database import Retry
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import people
from node.social.conversation_rows import (
    CONVERSATIONS,
    FOREVER_MS,
    MEMBERS_MAX,
    NAME_MAX,
    ConversationKey,
    find_member,
    messaging_of,
    pair_id,
)
from node.social.newcomers import DAY_MS
from node.social.visibility import user_not_found
from storage.ids import partition_of
from storage.rows import Reader

COUNTED_MAX: Final = 99  # unread conversations; more are shown as "99+"

routes = Routes("messages")


class ConversationsQuery(Body, frozen=True):
    cursor: str | None = None
    limit: Limit | None = None
    requests: bool = False  # only those that wait until you accept them


class Conversations(msgspec.Struct, frozen=True):
    conversations: tuple[ConversationView, ...]  # the newest message first
    next_cursor: str | None
    unread: int  # conversations with unread messages, without requests and muted ones; at most 99
    requests: int  # that wait; at most 99


class NewConversation(Body, frozen=True):
    """With one other person, or a group."""

    user_ids: Annotated[list[str], Meta(min_length=1, max_length=MEMBERS_MAX)]
    name: Annotated[str, Meta(max_length=NAME_MAX)] | None = None  # of a group, which may have two members


class ConversationChange(Body, frozen=True):
    name: Annotated[str, Meta(max_length=NAME_MAX)] | None = None  # of a group, for everybody
    muted: bool | None = None
    accepted: bool | None = None  # a request; false declines it


class NewMembers(Body, frozen=True):
    user_ids: Annotated[list[str], Meta(min_length=1, max_length=MEMBERS_MAX)]


class MessageSettings(msgspec.Struct, frozen=True):
    read_receipts: bool


class MessageSettingsChange(Body, frozen=True):
    read_receipts: bool  # false: nobody sees what you have read, and you do not see what others have read


# --- lists ---------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/conversations", "Your conversations, the newest message first", query=ConversationsQuery,
    answers={200: Conversations}, problems=("invalid_cursor",),
)  # fmt: skip
def list_conversations(node: ReadNode, rows: Reader, viewer: int, query: ConversationsQuery) -> Response:
    return render(read_list(node, rows, viewer, query))


def read_list(node: ReadNode, rows: Reader, viewer: int, query: ConversationsQuery) -> Conversations:
    cursors = ListCursors(node.cursors, f"conversations/{query.requests}", viewer)
    after = cursors.position(query.cursor, int)
    page = conversation_lists.conversation_page(
        rows, viewer, after, query.limit or PAGE_LIMIT, requests=query.requests
    )
    return Conversations(
        tuple(view_conversations(node, rows, viewer, page.conversations)),
        cursors.next(page.after),
        conversation_lists.count_unread(rows, viewer, now_ms(), COUNTED_MAX),
        conversation_lists.count_requests(rows, viewer, COUNTED_MAX),
    )


@routes.add(
    "GET", "/v1/conversations/<id:conversation_id>", "A conversation", answers={200: ConversationView},
    problems=("not_found",),
)  # fmt: skip
def conversation(node: ReadNode, rows: Reader, viewer: int, conversation_id: int) -> Response:
    return render(read_conversation(node, rows, viewer, conversation_id))


def read_conversation(node: ReadNode, rows: Reader, viewer: int, conversation_id: int) -> ConversationView:
    """Raises Refused `not_found`."""
    found = find_conversation(rows, conversation_id, viewer)
    return view_conversations(node, rows, viewer, [found])[0]


# --- beginning -----------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/conversations", "Begin a conversation with one person, or make a group",
    body=NewConversation, answers={201: ConversationView},
    problems=("not_found", "invalid_field", "forbidden", "new_account_limit", "conflict"),
    idempotent_by_key=True,
)  # fmt: skip
async def begin_conversation(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, body: NewConversation
) -> Response:
    others = checked_ids(body.user_ids)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        if len(others) == 1 and body.name is None:
            conversation_id = await open_pair(node, request, others[0], retry)
        else:
            conversation_id = await make_group(node, request, others, body.name or "", retry)
    return render(await show(node, viewer, conversation_id), 201)


async def open_pair(node: Node, request: Request, other: int, retry: Retry | None) -> int:
    """The id of the conversation with somebody else, which is created if there is none. Raises Refused."""
    viewer = request.viewer
    conversation_id = pair_id(viewer, other)
    await require_visible(node, viewer, [other])
    with node.database.read() as rows:
        known = CONVERSATIONS.get(rows, ConversationKey(conversation_id))
    if find_member(known, viewer) is None:
        await check_room(node, viewer, [viewer, other], is_group=False)
        command = OpenConversation(viewer, other, new_ms(node))
        home = partition_of(conversation_id)
        done = await node.database.do(
            partition_of(viewer), command, int, by=viewer, retry=retry, delivered_to=home
        )
        add_token(request, done)
        if done.undelivered:
            raise Problem("unavailable", "the conversation is being created; try again in a moment")
    return conversation_id


async def make_group(node: Node, request: Request, others: list[int], name: str, retry: Retry | None) -> int:
    check_accepted(node, request.signed)
    await require_visible(node, request.viewer, others)
    await check_room(node, request.viewer, [request.viewer, *others], is_group=True)
    command = CreateGroup(request.viewer, tuple(others), name.strip(), new_ms(node))
    done = await node.database.do(
        partition_of(request.viewer), command, int, by=request.viewer, retry=retry,
        delivered_to=partition_of(request.viewer),
    )  # fmt: skip
    add_token(request, done)
    return done.result


async def check_room(node: Node, viewer: int, users: Iterable[int], *, is_group: bool) -> None:
    """Raises Refused `conflict` if one of the users cannot have another conversation."""
    for user in users:
        with node.database.read() as rows:
            conversation_lists.check_room(rows, user, viewer, is_group=is_group)
        await trio.lowlevel.checkpoint()  # each user may have thousands of rows


def new_ms(node: Node) -> int:
    """The time for which an account is new."""
    return int(node.settings.moderation.new_account_days * DAY_MS)


def checked_ids(texts: list[str]) -> list[int]:
    return list(dict.fromkeys(checked_id("user_ids", text) for text in texts))


async def require_visible(node: Node, viewer: int, others: Iterable[int]) -> None:
    """Raises Refused `not_found` if the viewer may not see one of the users. Another node may have signed
    them up a moment ago."""
    others = list(others)
    missing = _missing(node, viewer, others)
    if missing and all(partition_of(other) < node.partitions for other in missing):
        await node.database.require_current(*map(partition_of, missing))
        missing = _missing(node, viewer, others)
    if missing:
        raise user_not_found(missing[0])


def _missing(node: Node, viewer: int, others: list[int]) -> list[int]:
    with node.database.read() as rows:
        seen = people.user_views(rows, others, viewer, node.avatar_url, lists=False)
    return [other for other in others if str(other) not in {view.id for view in seen}]


async def show(node: Node, viewer: int, conversation_id: int) -> ConversationView:
    """The conversation as it is after a write."""
    await node.database.require_visible(partition_of(conversation_id))
    with node.database.read() as rows:
        return read_conversation(node, rows, viewer, conversation_id)


# --- changing ------------------------------------------------------------------------------------------
@routes.add(
    "PATCH", "/v1/conversations/<id:conversation_id>",
    "Rename a group, mute a conversation, accept or decline a request", body=ConversationChange,
    answers={200: ConversationView}, problems=("not_found", "conflict", "invalid_field"),
)  # fmt: skip
async def change_conversation(
    node: Node, request: Request, viewer: int, body: ConversationChange, conversation_id: int
) -> Response:
    await change(node, request, conversation_id, body)
    return render(await show(node, viewer, conversation_id))


async def change(node: Node, request: Request, conversation_id: int, wanted: ConversationChange) -> None:
    """Raises Refused."""
    viewer, home = request.viewer, partition_of(conversation_id)
    commands: list[msgspec.Struct] = []
    if wanted.name is not None:
        check_accepted(node, request.signed)
        commands.append(RenameGroup(viewer, conversation_id, wanted.name.strip()))
    if wanted.muted is not None or wanted.accepted is not None:
        until_ms = None if wanted.muted is None else FOREVER_MS * wanted.muted
        commands.append(ArrangeConversation(viewer, conversation_id, wanted.accepted, until_ms))
    for command in commands:
        add_token(request, await node.database.do(home, command))


@routes.add(
    "DELETE", "/v1/conversations/<id:conversation_id>",
    "Delete all messages of a conversation for yourself; others keep them", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def clear_conversation(node: Node, request: Request, viewer: int, conversation_id: int) -> Response:
    command = ArrangeConversation(viewer, conversation_id, clears=True)
    add_token(request, await node.database.do(partition_of(conversation_id), command, grows=False))
    return empty()


# --- groups --------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/conversations/<id:conversation_id>/members", "Add people to a group", body=NewMembers,
    answers={200: ConversationView},
    problems=("not_found", "invalid_field", "forbidden", "new_account_limit", "conflict"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def add_members(
    node: Node,
    request: Request,
    idempotency: IdempotencyKeys,
    viewer: int,
    body: NewMembers,
    conversation_id: int,
) -> Response:
    others, home = checked_ids(body.user_ids), partition_of(conversation_id)
    with node.database.read() as rows:
        group = find_conversation(rows, conversation_id, viewer).conversation
    if not group.is_group:
        raise Problem("conflict", "two people talk here: make a group with POST /v1/conversations")
    new = [other for other in others if find_member(group, other) is None]
    if len(group.members) + len(new) > MEMBERS_MAX:
        raise Problem("conflict", f"a group has at most {MEMBERS_MAX} members")
    await require_visible(node, viewer, others)
    await check_room(node, viewer, new, is_group=True)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        command = AddMembers(viewer, conversation_id, tuple(others), new_ms(node))
        done = await node.database.do(
            partition_of(viewer), command, by=viewer, retry=retry, delivered_to=home
        )
    add_token(request, done)
    if done.undelivered:
        raise Problem("unavailable", "the members are being added; try again in a moment")
    await node.database.require_visible(home)
    with node.database.read() as rows:
        group = find_conversation(rows, conversation_id, viewer).conversation
    if len(group.members) == MEMBERS_MAX and not all(find_member(group, other) for other in new):
        raise Problem(
            "conflict", f"others were added meanwhile, and a group has at most {MEMBERS_MAX} members"
        )
    return render(await show(node, viewer, conversation_id))


@routes.add(
    "DELETE", "/v1/conversations/<id:conversation_id>/members/<id:user_id>",
    "Leave a group, or remove somebody from it", answers={204: None},
    problems=("not_found", "forbidden", "conflict"),
)  # fmt: skip
async def remove_member(
    node: Node, request: Request, viewer: int, conversation_id: int, user_id: int
) -> Response:
    command = RemoveMember(viewer, conversation_id, user_id)
    add_token(request, await node.database.do(partition_of(conversation_id), command, grows=False))
    return empty()


# --- settings ------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/settings/messages", "Your settings for messages", answers={200: MessageSettings}
)  # fmt: skip
def message_settings(rows: Reader, viewer: int) -> Response:
    return render(MessageSettings(not messaging_of(rows, viewer).hides_receipts))


@routes.add(
    "PATCH", "/v1/settings/messages", "Show or hide what you have read", body=MessageSettingsChange,
    answers={200: MessageSettings},
)  # fmt: skip
async def change_message_settings(
    node: Node, request: Request, viewer: int, body: MessageSettingsChange
) -> Response:
    command = SetMessaging(viewer, not body.read_receipts)
    add_token(request, await node.database.do(partition_of(viewer), command))
    return render(MessageSettings(body.read_receipts))
