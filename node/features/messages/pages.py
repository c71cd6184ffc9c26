"""The pages for messages: the list next to a conversation, which phones show one after the other.

Reading, sending, accepting and groups work without scripts. `static/messages.js` adds photos, live updates
and the deletion of messages.
"""

from contextlib import suppress
from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.accounts.directory import SEARCH_MAX, find_followed, find_people
from node.features.accounts.typed_names import typed_people
from node.features.messages import actions
from node.features.messages.actions import Content
from node.features.messages.attachments import view_attachment
from node.features.messages.reads import find_conversation, is_member, message_page
from node.features.messages.views import ConversationView, read_conversation, read_list, view_messages
from node.http.pagination import PAGE_LIMIT
from node.http.problems import checked_id
from node.http.problems import text as checked_text
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.conversation_rows import (
    MEMBERS_MAX,
    NAME_MAX,
    PHOTOS_MAX,
    POST,
    TEXT_MAX,
    Attachment,
    pair_id,
)
from node.social.people import UserView
from node.social.validation import HANDLE_MAX
from node.social.visibility import require_published_post, retired_among
from node.web.lists import list_of, user_named
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import PRIVACY, Web
from storage.ids import IdError, parse_id, partition_of
from storage.rows import Reader

FORM_BYTES_MAX: Final = 64 << 10  # a message of the longest characters, as forms encode them
HOME: Final = "/messages"
REQUESTS: Final = "/messages/requests"

routes = Routes(WEB)


# --- reading -------------------------------------------------------------------------------------------
@routes.add("GET", HOME, "Your conversations")
def conversations_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    return messages_page(node, web, request, rows, viewer)


@routes.add("GET", REQUESTS, "Messages from strangers")
def requests_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    return messages_page(node, web, request, rows, viewer, requests=True)


@routes.add("GET", f"{HOME}/<id:conversation_id>", "A conversation")
def conversation_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, conversation_id: int
) -> Response:
    talk = read_conversation(node, rows, viewer, conversation_id)
    fields = {"post": request.query.get("post", "")}  # that somebody shares
    return messages_page(node, web, request, rows, viewer, talk=talk, requests=talk.request, fields=fields)


def messages_page(
    node: ReadNode,
    web: Web,
    request: Request,
    rows: Reader,
    viewer: int,
    *,
    requests: bool = False,
    talk: ConversationView | None = None,
    to: UserView | None = None,
    **values: Any,
) -> Response:
    """Render the list with a conversation, or with a form to write to somebody new (`to`)."""
    cursor = None if talk else request.query.get("cursor")
    try:
        conversations = read_list(node, rows, viewer, cursor, requests=requests)
    except Problem:  # an old link
        conversations = read_list(node, rows, viewer, requests=requests)
    messages, older = [], None
    if talk is not None:
        listed = find_conversation(rows, int(talk.id), viewer)
        cursors, after = list_of(node, request, f"messages/{talk.id}", int)
        page = message_page(rows, listed, after, PAGE_LIMIT)
        messages = view_messages(node, rows, viewer, listed.id, page.messages)[::-1]
        older = cursors.next(page.after)
    shown: dict[str, Any] = {"makes_group": False, "fields": {}, "error": None, "shared": None, **values}
    with suppress(IdError):
        if post := shown["fields"].get("post"):
            attached = Attachment(POST, parse_id(post))
            shown["shared"] = view_attachment(node, rows, viewer, attached)
    return web.page(
        request, "messages.html", 422 if shown["error"] else 200, rows=rows, conversations=conversations,
        requests=requests, talk=talk, to=to, messages=messages, older_messages=older, text_max=TEXT_MAX,
        name_max=NAME_MAX, photos_max=PHOTOS_MAX, photo_bytes_max=node.settings.media.photo_bytes_max,
        **shown,
    )  # fmt: skip


# --- writing to a conversation -------------------------------------------------------------------------
@routes.add("POST", f"{HOME}/<id:conversation_id>", "Send a message, or change the conversation")
async def post_message(
    node: Node, caller: Caller, web: Web, request: Request, conversation_id: int
) -> Response:
    place = f"{HOME}/{conversation_id}"
    fields = await web.session_form(request, place, "messages", bytes_max=FORM_BYTES_MAX, once=caller)
    try:
        if "do" in fields:
            return web.redirect(await press(caller, conversation_id, fields))
        await actions.send_message(caller, conversation_id, content_of(fields))
    except (Refused, Problem) as refusal:
        with node.database.read() as rows:
            talk = read_conversation(node, rows, request.viewer, conversation_id)
            return messages_page(
                node, web, request, rows, request.viewer, talk=talk, requests=talk.request,
                fields=fields, error=explain(web, request, refusal, fields),
            )  # fmt: skip
    return web.redirect(place)


def content_of(fields: dict[str, str]) -> Content:
    """Raises Problem invalid_field."""
    text, post = fields.get("text", "").replace("\r\n", "\n").strip(), fields.get("post")
    checked_text(text, "text", TEXT_MAX)
    return Content(text, attachment=Attachment(POST, checked_id("post_id", post)) if post else None)


async def press(caller: Caller, conversation_id: int, fields: dict[str, str]) -> str:
    """Do what a button says, and return the path of the next page."""
    match button := fields["do"]:
        case "accept" | "decline":
            await actions.arrange(caller, conversation_id, accepted=button == "accept")
        case "mute" | "unmute":
            await actions.arrange(caller, conversation_id, muted=button == "mute")
        case "read":
            await actions.mark_read(caller, conversation_id)
        case "clear":
            await actions.clear_conversation(caller, conversation_id)
        case "leave":
            await actions.remove_member(caller, conversation_id, caller.user)
        case "remove":
            await actions.remove_member(caller, conversation_id, checked_id("user", fields.get("user", "")))
        case _:
            raise Problem("not_found")
    await caller.node.database.visible(partition_of(conversation_id))
    return HOME if button in ("decline", "clear", "leave") else f"{HOME}/{conversation_id}"


def explain(web: Web, request: Request, refusal: Refused | Problem, fields: dict[str, str]) -> Mistake:
    only_followers = dict.fromkeys(("new_account_limit", "forbidden"), "messages_only_followers")
    keys = {"not_found": "messages_nobody", **only_followers}
    if refusal.detail.startswith("text: empty"):
        keys["text"] = "messages_invalid"
    return mistake_of(web.words(request), refusal, fields, "people" if "people" in fields else "text", **keys)


# --- writing to somebody new ---------------------------------------------------------------------------
@routes.add("GET", f"{HOME}/to", "Write to somebody new: find them")
def find_recipient(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    search = request.query.get("name", "").strip()[:SEARCH_MAX]
    people = _recipients(node, rows, viewer, search)
    return web.page(request, "new_message.html", rows=rows, people=people, search=search)


def _recipients(node: ReadNode, rows: Reader, viewer: int, search: str) -> list[UserView]:
    """People whom the user follows come first, because the directory has no private accounts."""
    known = find_followed(node, rows, viewer, search, PAGE_LIMIT)
    others = find_people(node, rows, viewer, search, None, PAGE_LIMIT).users
    return list({user.id: user for user in (*known, *others) if int(user.id) != viewer}.values())[:PAGE_LIMIT]


@routes.add("GET", f"{HOME}/to/<username>", "Write to a user")
def write_page(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, username: str
) -> Response:
    user = user_named(node, rows, viewer, username)
    if int(user.id) == viewer:
        return web.redirect(HOME)
    conversation_id = pair_id(viewer, int(user.id))
    if is_member(rows, conversation_id, viewer) and "post" not in request.query:
        return web.redirect(f"{HOME}/{conversation_id}")
    fields = {"post": request.query.get("post", "")}  # that somebody shares
    return messages_page(node, web, request, rows, viewer, to=user, fields=fields)


@routes.add("POST", f"{HOME}/to/<username>", "Send the first message to a user")
async def write_to(node: Node, caller: Caller, web: Web, request: Request, username: str) -> Response:
    place = f"{HOME}/to/{username}"
    fields = await web.session_form(request, place, "messages", bytes_max=FORM_BYTES_MAX, once=caller)
    with node.database.read() as rows:
        user = user_named(node, rows, request.viewer, username)
    try:
        conversation_id, _ = await actions.send_to_user(caller, int(user.id), content_of(fields))
    except (Refused, Problem) as refusal:
        with node.database.read() as rows:
            error = explain(web, request, refusal, fields)
            return messages_page(
                node, web, request, rows, request.viewer, to=user, fields=fields, error=error
            )
    return web.redirect(f"{HOME}/{conversation_id}")


@routes.add("GET", "/p/<id:post_id>/send", "Send a post in a message: choose to whom")
def choose_talk(
    node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int, post_id: int
) -> Response:
    require_published_post(rows, post_id, viewer)
    if name := request.query.get("to", "").strip().removeprefix("@")[:HANDLE_MAX]:
        try:
            user = user_named(node, rows, viewer, name)
            return web.redirect(f"{HOME}/to/{user.username}?post={post_id}")
        except Problem:
            people = _recipients(node, rows, viewer, name)
            error = "" if people else web.words(request)("messages_nobody")
            return web.page(
                request, "send_post.html", 422 if error else 200, rows=rows, talks=(), post_id=post_id,
                to=name, people=people, error=error,
            )  # fmt: skip
    talks = read_list(node, rows, viewer).conversations
    known = {talk.members[0].user.id: talk.id for talk in talks if talk.members and not talk.is_group}
    ended = {known[str(user)] for user in retired_among(rows, map(int, known))}
    talks = tuple(talk for talk in talks if talk.id not in ended and (talk.is_group or talk.members))
    followed = find_followed(node, rows, viewer, "", PAGE_LIMIT)
    return web.page(
        request, "send_post.html", rows=rows, talks=talks, post_id=post_id, to="", error="",
        people=[user for user in followed if user.id not in known],
    )  # fmt: skip


@routes.add("GET", f"{HOME}/new", "Start a group chat: the form")
def group_form(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    return messages_page(node, web, request, rows, viewer, makes_group=True)


@routes.add("POST", f"{HOME}/new", "Start a group chat")
async def new_group(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, f"{HOME}/new", "messages", once=caller)
    typed, t = fields.get("people", ""), web.words(request)
    user_ids, reason = await typed_people(node, caller.user, typed, t, most=MEMBERS_MAX)
    error = Mistake(reason, "people") if reason else None
    try:
        if not error:
            others = [user for user in user_ids if user != caller.user]
            group = await actions.create_group(caller, others, fields.get("name", ""))
    except (Refused, Problem) as refusal:
        error = explain(web, request, refusal, fields)
    if error:
        with node.database.read() as rows:
            return messages_page(
                node, web, request, rows, request.viewer, makes_group=True, fields=fields, error=error
            )
    await node.database.visible(partition_of(group))
    return web.redirect(f"{HOME}/{group}")


# --- settings ------------------------------------------------------------------------------------------
@routes.add("POST", "/settings/messages", "Show or hide what you have read")
async def receipts(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, PRIVACY, "privacy")
    await actions.set_read_receipts(caller, are_shown="receipts" in fields)
    await caller.node.database.visible(caller.home)
    return web.redirect(f"{PRIVACY}#receipts")
