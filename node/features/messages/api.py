"""Messages: reading a conversation, sending and deleting."""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from node.features.messages import actions
from node.features.messages.actions import Content
from node.features.messages.reads import find_conversation, message_page
from node.features.messages.views import MessageView, read_message, view_messages
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.conversation_rows import PHOTOS_MAX, POST, STORY, TEXT_MAX, Attachment
from storage.ids import partition_of
from storage.rows import Reader

PATH: Final = "/v1/conversations/<id:conversation_id>/messages"

routes = Routes("messages")


class NewMessage(Body, frozen=True):
    """A text, photos (uploaded with POST /v1/media/upload), or a post or story that you see."""

    text: Annotated[str, Meta(max_length=TEXT_MAX)] = ""
    media_ids: Annotated[list[str], Meta(max_length=PHOTOS_MAX)] = []
    post_id: str | None = None
    story_id: str | None = None


class MessageChange(Body, frozen=True):
    text: Annotated[str, Meta(max_length=TEXT_MAX)]


class Messages(msgspec.Struct, frozen=True):
    messages: tuple[MessageView, ...]  # the newest first
    next_cursor: str | None


class ReadUpTo(Body, frozen=True):
    message_id: str | None = None  # null: all


class DeleteQuery(Body, frozen=True):
    # "me": others keep it. Only its sender can delete a message for everyone.
    for_: Literal["everyone", "me"] = msgspec.field(default="everyone", name="for")


# --- reading -------------------------------------------------------------------------------------------
@routes.add(
    "GET", PATH, "The messages of a conversation, newest first", query=PageQuery, answers={200: Messages},
    problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def messages(node: ReadNode, rows: Reader, viewer: int, page: Page, conversation_id: int) -> Response:
    after = page.open(f"messages/{conversation_id}", int)
    shown = message_page(rows, find_conversation(rows, conversation_id, viewer), after, page.limit)
    views = view_messages(node, rows, viewer, conversation_id, shown.messages)
    return render(Messages(tuple(views), page.seal(shown.after)))


@routes.add(
    "GET", f"{PATH}/<id:message_id>", "A message", answers={200: MessageView}, problems=("not_found",)
)  # fmt: skip
def message(node: ReadNode, rows: Reader, viewer: int, conversation_id: int, message_id: int) -> Response:
    return render(read_message(node, rows, viewer, conversation_id, message_id))


@routes.add(
    "POST", "/v1/conversations/<id:conversation_id>/read", "Mark messages as read", body=ReadUpTo,
    answers={204: None}, problems=("not_found",), limit="reads", idempotent_by_key=True,
)  # fmt: skip
async def mark_conversation_read(caller: Caller, body: ReadUpTo, conversation_id: int) -> Response:
    up_to = checked_id("message_id", body.message_id) if body.message_id else 0
    await actions.mark_read(caller, conversation_id, up_to)
    return empty()


# --- sending -------------------------------------------------------------------------------------------
SENDING: Final = (
    "not_found", "invalid_field", "conflict", "text_not_allowed", "new_account_limit", "recipient_retired",
)  # fmt: skip


@routes.add(
    "POST", PATH, "Send a message", body=NewMessage, answers={201: MessageView}, problems=SENDING,
    idempotent_by_key=True,
)  # fmt: skip
async def send_message(caller: Caller, body: NewMessage, conversation_id: int) -> Response:
    message_id = await actions.send_message(caller, conversation_id, _content(body))
    return _render_sent(caller, conversation_id, message_id)


@routes.add(
    "POST", "/v1/users/<id:user_id>/messages",
    "Send a message to a user, and begin a conversation if there is none", body=NewMessage,
    answers={201: MessageView}, problems=(*SENDING, "forbidden"), idempotent_by_key=True,
)  # fmt: skip
async def send_to_user(caller: Caller, body: NewMessage, user_id: int) -> Response:
    return _render_sent(caller, *await actions.send_to_user(caller, user_id, _content(body)))


@routes.add(
    "PATCH", f"{PATH}/<id:message_id>", "Edit the text of your message", body=MessageChange,
    answers={200: MessageView}, problems=("not_found", "forbidden", "invalid_field", "text_not_allowed"),
    publishes=True,
)  # fmt: skip
async def edit_message(
    caller: Caller, body: MessageChange, conversation_id: int, message_id: int
) -> Response:
    await actions.edit_message(caller, conversation_id, message_id, body.text)
    await caller.node.database.require_visible(partition_of(conversation_id))
    return _render_sent(caller, conversation_id, message_id, 200)


def _content(body: NewMessage) -> Content:
    """Raises Problem invalid_field."""
    attachment = None
    if body.post_id and body.story_id:
        raise Problem("invalid_field", "post_id: leave it out, or story_id")
    if body.post_id:
        attachment = Attachment(POST, checked_id("post_id", body.post_id))
    elif body.story_id:
        attachment = Attachment(STORY, checked_id("story_id", body.story_id))
    return Content(body.text, tuple(checked_id("media_ids", text) for text in body.media_ids), attachment)


def _render_sent(caller: Caller, conversation_id: int, message_id: int, status: int = 201) -> Response:
    with caller.node.database.read() as rows:
        return render(read_message(caller.node, rows, caller.user, conversation_id, message_id), status)


# --- deleting ------------------------------------------------------------------------------------------
@routes.add(
    "DELETE", f"{PATH}/<id:message_id>", "Delete a message, for everyone or for yourself", query=DeleteQuery,
    answers={204: None}, problems=("not_found", "forbidden"),
)  # fmt: skip
async def delete_message(
    caller: Caller, query: DeleteQuery, conversation_id: int, message_id: int
) -> Response:
    await actions.delete_message(caller, conversation_id, message_id, for_everyone=query.for_ == "everyone")
    return empty()
