"""Messages: reading a conversation, sending and deleting.

Other features send messages with `send_to`: a reply to a story, a post that somebody shares.
"""

from collections.abc import Sequence
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from node.features.checks.publishing import count_use, screen_text
from node.features.media.actions import wait_for_media
from node.features.messages.commands import DeleteMessage, MarkRead, SendMessage, Sent
from node.features.messages.conversations_api import open_pair
from node.features.messages.reads import find_conversation, find_message, message_page
from node.features.messages.views import MessageView, view_messages
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import check_accepted
from node.runtime.database import Retry
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import media
from node.social.conversation_rows import PHOTOS_MAX, POST, STORY, TEXT_MAX, Attachment
from node.social.validation import is_blank
from node.social.visibility import find_post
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
def messages(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, conversation_id: int) -> Response:
    cursors = ListCursors(node.cursors, f"messages/{conversation_id}", viewer)
    after = cursors.position(query.cursor, int)
    found = find_conversation(rows, conversation_id, viewer)
    page = message_page(rows, found, after, query.limit or PAGE_LIMIT)
    views = view_messages(node, rows, viewer, conversation_id, page.messages)
    return render(Messages(tuple(views), cursors.next(page.after)))


@routes.add(
    "GET", f"{PATH}/<id:message_id>", "A message", answers={200: MessageView}, problems=("not_found",)
)  # fmt: skip
def message(node: ReadNode, rows: Reader, viewer: int, conversation_id: int, message_id: int) -> Response:
    found = find_conversation(rows, conversation_id, viewer)
    one = message_id, find_message(rows, found, message_id)
    return render(view_messages(node, rows, viewer, conversation_id, [one])[0])


@routes.add(
    "POST", "/v1/conversations/<id:conversation_id>/read", "Mark messages as read", body=ReadUpTo,
    answers={204: None}, problems=("not_found",), limit="reads", idempotent_by_key=True,
)  # fmt: skip
async def mark_read(
    node: Node,
    request: Request,
    idempotency: IdempotencyKeys,
    viewer: int,
    body: ReadUpTo,
    conversation_id: int,
) -> Response:
    up_to = checked_id("message_id", body.message_id) if body.message_id else 0
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        command = MarkRead(viewer, conversation_id, up_to)
        home = partition_of(conversation_id)
        add_token(request, await node.database.do(home, command, by=viewer, retry=retry, grows=False))
    return empty()


# --- sending -------------------------------------------------------------------------------------------
SENDING: Final = (
    "not_found", "invalid_field", "conflict", "text_not_allowed", "new_account_limit",
)  # fmt: skip


@routes.add(
    "POST", PATH, "Send a message", body=NewMessage, answers={201: MessageView}, problems=SENDING,
    idempotent_by_key=True,
)  # fmt: skip
async def send_message(
    node: Node, request: Request, idempotency: IdempotencyKeys, body: NewMessage, conversation_id: int
) -> Response:
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        return render(await send(node, request, conversation_id, body, retry), 201)


@routes.add(
    "POST", "/v1/users/<id:user_id>/messages",
    "Send a message to a user, and begin a conversation if there is none", body=NewMessage,
    answers={201: MessageView}, problems=(*SENDING, "forbidden"), idempotent_by_key=True,
)  # fmt: skip
async def send_to_user(
    node: Node, request: Request, idempotency: IdempotencyKeys, body: NewMessage, user_id: int
) -> Response:
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        return render(await send_to(node, request, user_id, body, retry), 201)


async def send_to(
    node: Node, request: Request, user: int, wanted: NewMessage, retry: Retry | None = None
) -> MessageView:
    """Send a message to a user. Raises Problem, Refused."""
    check_accepted(node, request.signed)
    check_content(node, request.viewer, wanted)  # before anything exists
    conversation = await open_pair(node, request, user, retry)
    return await send(node, request, conversation, wanted, retry)


async def send(
    node: Node, request: Request, conversation: int, wanted: NewMessage, retry: Retry | None = None
) -> MessageView:
    """Send a message to a conversation. Raises Problem, Refused."""
    viewer = request.viewer
    check_accepted(node, request.signed)
    check_content(node, viewer, wanted)
    photos = tuple(checked_id("media_ids", text) for text in wanted.media_ids)
    if photos:
        check_photos(node, viewer, photos, may_be_sent=retry is not None)
        await wait_for_media(node, viewer, photos)
    await count_use(node, viewer, retry, "", (wanted.text,))
    command = SendMessage(viewer, conversation, wanted.text, photos, attachment_of(wanted))
    home = partition_of(conversation)
    done = await node.database.do(
        home, command, Sent, by=viewer, retry=retry, delivered_to=partition_of(viewer) if photos else None
    )
    add_token(request, done)
    await node.database.require_visible(home)
    with node.database.read() as rows:
        found = find_conversation(rows, conversation, viewer)
        sent = done.result.message, find_message(rows, found, done.result.message)
        return view_messages(node, rows, viewer, conversation, [sent])[0]


def check_content(node: Node, viewer: int, wanted: NewMessage) -> None:
    """Raises Problem invalid_field, not_found, text_not_allowed."""
    attached = attachment_of(wanted)
    if is_blank(wanted.text) and not (wanted.media_ids or attached):
        raise Problem("invalid_field", f"text: empty; want 1 to {TEXT_MAX} characters, or something else")
    if attached is not None and attached.kind == POST:  # a story may end while somebody writes about it
        with node.database.read() as rows:
            if find_post(rows, attached.id, viewer) is None:
                raise Problem("not_found", f"no post {attached.id}")
    screen_text(node, wanted.text)  # nobody reads private texts first, but forbidden ones are rejected


def attachment_of(wanted: NewMessage) -> Attachment | None:
    if wanted.post_id and wanted.story_id:
        raise Problem("invalid_field", "post_id: leave it out, or story_id")
    if wanted.post_id:
        return Attachment(POST, checked_id("post_id", wanted.post_id))
    return Attachment(STORY, checked_id("story_id", wanted.story_id)) if wanted.story_id else None


def check_photos(node: Node, owner: int, photos: Sequence[int], *, may_be_sent: bool) -> None:
    """Raise Problem unless the photos can be sent. `may_be_sent`: a retry names those of its own message."""
    with node.database.read() as rows:
        found = {photo: media.get(rows, owner, photo) for photo in photos}
    for photo, medium in found.items():
        if medium is None or not media.is_photo(medium) or media.album_of(medium):
            raise Problem("invalid_field", f"media_ids: {photo} is not a photo of yours")
        if medium.posts or medium.avatar or (media.message_of(medium) and not may_be_sent):
            raise Problem("conflict", f"medium {photo} is used elsewhere: upload it again")
        if medium.state in (media.AWAITING, media.FAILED):
            raise Problem("conflict", f"medium {photo} is {medium.state}")


# --- deleting ------------------------------------------------------------------------------------------
@routes.add(
    "DELETE", f"{PATH}/<id:message_id>", "Delete a message, for everyone or for yourself", query=DeleteQuery,
    answers={204: None}, problems=("not_found", "forbidden"),
)  # fmt: skip
async def delete_message(
    node: Node,
    request: Request,
    viewer: int,
    query: DeleteQuery,
    conversation_id: int,
    message_id: int,
) -> Response:
    command = DeleteMessage(viewer, conversation_id, message_id, query.for_ == "everyone")
    add_token(request, await node.database.do(partition_of(conversation_id), command, grows=False))
    return empty()
