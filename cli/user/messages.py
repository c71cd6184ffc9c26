"""`heliograph message`: conversations with other people, as text or as JSON."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cli.client.api_client import ApiClient, ShortUser, api_command
from cli.client.output import called, json_option, note, print_json, print_result, printable
from cli.user.feed import ago
from cli.user.posts import check_photos, upload_all

SHOWN: Final = 20  # messages, and conversations
PAGE_MAX: Final = 100  # conversations per page of the API


class Photo(msgspec.Struct, frozen=True):
    large_url: str | None


class MessageView(msgspec.Struct, frozen=True):
    """The fields of the API's message that the command needs."""

    id: str
    conversation_id: str
    user: ShortUser | None
    text: str
    photos: tuple[Photo, ...]
    deleted: bool
    event: str | None
    created_at: str


class Member(msgspec.Struct, frozen=True):
    user: ShortUser


class Conversation(msgspec.Struct, frozen=True):
    id: str
    name: str
    members: tuple[Member, ...]
    unread: int
    last_message: MessageView | None


@click.command("message")
@click.argument("username", required=False)
@click.argument("text", required=False)
@click.option(
    "--photo",
    "photos",
    multiple=True,
    type=click.Path(path_type=Path),
    help="Send this photo, too. Repeat for more.",
)
@api_command
@json_option
def message(
    api: ApiClient, username: str | None, text: str | None, photos: tuple[Path, ...], as_json: bool
) -> None:
    """Send a message to a user, or read yours.

    Without a text, it shows the latest messages with this user, and marks them as read. Without a username,
    it lists your conversations. The people who run the site can read messages.
    """
    if username is None:
        _list(api, as_json)
        return
    user = api.user_named(username)
    if text is None and not photos:
        _show(api, user, as_json)
        return
    body: dict[str, Any] = {"text": text or ""}
    if photos:
        body["media_ids"] = upload_all(api, check_photos(photos, None))
    sent: dict[str, Any] = api.call("POST", f"/v1/users/{user.id}/messages", dict, json=body)
    print_result(sent, f"sent to {user.username}", as_json)


def _list(api: ApiClient, as_json: bool) -> None:
    page = api.call("GET", f"/v1/conversations?limit={SHOWN}", dict[str, Any])
    if as_json:
        print_json(page)
        return
    for conversation in msgspec.convert(page["conversations"], list[Conversation]):
        names = conversation.name or ", ".join(member.user.username for member in conversation.members)
        names = names or "(nobody else)"
        unread = f" ({conversation.unread} unread)" if conversation.unread else ""
        last = conversation.last_message.text.replace("\n", " ") if conversation.last_message else ""
        click.echo(f"{printable(names)}{unread}: {printable(last)}")
    if page["requests"]:
        note(f"{page['requests']} more wait as requests; read them with {called()} message USERNAME")
    elif not page["conversations"]:
        note(f"there are no messages yet; write one with {called()} message USERNAME TEXT")


def _show(api: ApiClient, user: ShortUser, as_json: bool) -> None:
    """Show the conversation with a user, the oldest message first."""
    page: dict[str, Any] = {"messages": [], "next_cursor": None}
    if path := _find(api, user):
        page = api.call("GET", f"{path}/messages?limit={SHOWN}", dict[str, Any])
        api.call("POST", f"{path}/read", type(None), json={})
    if as_json:
        print_json(page)
        return
    now = datetime.now(UTC)
    for sent in reversed(msgspec.convert(page["messages"], list[MessageView])):
        by = printable(sent.user.username) if sent.user else "somebody"
        said = "(deleted)" if sent.deleted else printable(sent.text)
        click.echo(f"{by}, {ago(sent.created_at, now)}: {said}")
        for photo in sent.photos:
            if photo.large_url:
                click.echo(f"  photo {printable(api.absolute(photo.large_url))}")
    if not page["messages"]:
        note(f"there are no messages; write one with {called()} message {user.username} TEXT")


def _find(api: ApiClient, user: ShortUser) -> str:
    """Return the path of the conversation with a user; empty if there is none."""
    for requests in ("false", "true"):
        query: dict[str, str | int] = {"limit": PAGE_MAX, "requests": requests}
        while True:
            page = api.call("GET", "/v1/conversations", dict[str, Any], params=query)
            for conversation in page["conversations"]:
                members = [member["user"]["id"] for member in conversation["members"]]
                if not conversation["is_group"] and members == [user.id]:
                    return f"/v1/conversations/{conversation['id']}"
            if page["next_cursor"] is None:
                break
            query["cursor"] = page["next_cursor"]
    return ""
