"""Conversations: lists, groups, and what a member decides about them. `api.py` sends messages.

The operator of the site can read all messages. The web app says so on its pages.
"""

from typing import Annotated

import msgspec
from msgspec import Meta

from node.features.checks.publishing import CHECKED
from node.features.messages import actions
from node.features.messages.views import Conversations, ConversationView, read_conversation, read_list
from node.http.pagination import Limit
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.social.conversation_rows import (
    MEMBERS_MAX,
    NAME_MAX,
    messaging_of,
)
from storage.ids import partition_of
from storage.rows import Reader

routes = Routes("messages")


class ConversationsQuery(Body, frozen=True):
    cursor: str | None = None
    limit: Limit | None = None
    requests: bool = False  # only those that wait until you accept them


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
    return render(read_list(node, rows, viewer, query.cursor, query.limit, requests=query.requests))


@routes.add(
    "GET", "/v1/conversations/<id:conversation_id>", "A conversation", answers={200: ConversationView},
    problems=("not_found",),
)  # fmt: skip
def conversation(node: ReadNode, rows: Reader, viewer: int, conversation_id: int) -> Response:
    return render(read_conversation(node, rows, viewer, conversation_id))


# --- beginning -----------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/conversations", "Begin a conversation with one person, or make a group",
    body=NewConversation, answers={201: ConversationView},
    problems=("not_found", "invalid_field", "forbidden", "conflict", "recipient_retired", *CHECKED),
    idempotent_by_key=True,
)  # fmt: skip
async def begin_conversation(caller: Caller, body: NewConversation) -> Response:
    others = checked_ids(body.user_ids)
    if len(others) == 1 and body.name is None:
        conversation_id = await actions.open_pair(caller, others[0])
    else:
        conversation_id = await actions.create_group(caller, others, body.name or "")
    return await _render_changed(caller, conversation_id, 201)


def checked_ids(texts: list[str]) -> list[int]:
    return list(dict.fromkeys(checked_id("user_ids", text) for text in texts))


async def _render_changed(caller: Caller, conversation_id: int, status: int = 200) -> Response:
    """Render the conversation as it is after a write."""
    await caller.node.database.require_visible(partition_of(conversation_id))
    with caller.node.database.read() as rows:
        return render(read_conversation(caller.node, rows, caller.user, conversation_id), status)


# --- changing ------------------------------------------------------------------------------------------
@routes.add(
    "PATCH", "/v1/conversations/<id:conversation_id>",
    "Rename a group, mute a conversation, accept or decline a request", body=ConversationChange,
    answers={200: ConversationView}, problems=("not_found", "conflict", "invalid_field", *CHECKED),
)  # fmt: skip
async def change_conversation(caller: Caller, body: ConversationChange, conversation_id: int) -> Response:
    if body.name is not None:
        await actions.rename_group(caller, conversation_id, body.name)
    if body.muted is not None or body.accepted is not None:
        await actions.arrange(caller, conversation_id, accepted=body.accepted, muted=body.muted)
    return await _render_changed(caller, conversation_id)


@routes.add(
    "DELETE", "/v1/conversations/<id:conversation_id>",
    "Delete all messages of a conversation for yourself; others keep them", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def clear_conversation(caller: Caller, conversation_id: int) -> Response:
    await actions.clear_conversation(caller, conversation_id)
    return empty()


# --- groups --------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/conversations/<id:conversation_id>/members", "Add people to a group", body=NewMembers,
    answers={200: ConversationView},
    problems=(
        "not_found", "invalid_field", "forbidden", "new_account_limit", "conflict", "recipient_retired",
    ),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def add_members(caller: Caller, body: NewMembers, conversation_id: int) -> Response:
    await actions.add_members(caller, conversation_id, checked_ids(body.user_ids))
    return await _render_changed(caller, conversation_id)


@routes.add(
    "DELETE", "/v1/conversations/<id:conversation_id>/members/<id:user_id>",
    "Leave a group, or remove somebody from it", answers={204: None},
    problems=("not_found", "forbidden", "conflict"),
)  # fmt: skip
async def remove_member(caller: Caller, conversation_id: int, user_id: int) -> Response:
    await actions.remove_member(caller, conversation_id, user_id)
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
async def change_message_settings(caller: Caller, body: MessageSettingsChange) -> Response:
    await actions.set_read_receipts(caller, are_shown=body.read_receipts)
    return render(MessageSettings(body.read_receipts))
