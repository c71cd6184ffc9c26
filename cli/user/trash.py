"""`heliograph trash`: delete posts, uploads and albums so that they can be restored."""

import sys
from collections.abc import Callable, Iterator
from typing import Any, Final

import click

from cli.client.api_client import ApiClient, album_id, api_command, post_id
from cli.client.confirmation import confirm
from cli.client.output import FAILED, F, json_option, note, print_json, print_table, printable, size
from cli.client.retries import steady_call
from cli.user.close_friends import ListGroup

PATH: Final = "/v1/trash"
LIMIT: Final = 100  # items in a page of the API
IDS_MAX: Final = 1000  # of each kind in one request of the API
TITLE_CHARACTERS: Final = 60  # in the table
DONE: Final = {"trashed": "moved to the trash", "restored": "restored", "deleted": "deleted for good"}

Choice = dict[str, Any]  # the body of a request, of any length


def _item_arguments(command: F) -> F:
    album = click.option(
        "--album", "albums", multiple=True, metavar="ALBUM", help="An album's id or link; can be repeated."
    )
    return click.argument("posts", nargs=-1, metavar="[POST]...")(album(command))


_all_option: Final = click.option("--all", "is_all", is_flag=True, help="Everything in the trash.")
_yes_option: Final = click.option("--yes", is_flag=True, help="Do not ask for confirmation.")


@click.group("trash", cls=ListGroup)
def trash() -> None:
    """Delete posts, uploads and albums so that you can restore them.

    POST is the id or link of a post or an upload. If an item fails, the others are still done, and the
    exit code is 1.
    """


@trash.command("list")
@api_command
@json_option
def show(api: ApiClient, as_json: bool) -> None:
    """List your trash, the items trashed last first."""
    items: list[dict[str, Any]] = []
    query: dict[str, Any] = {"limit": LIMIT}
    while True:
        page: dict[str, Any] = steady_call(api, "GET", PATH, dict, params=query)
        items += page["items"]
        if (cursor := page.pop("next_cursor")) is None:
            break
        query["cursor"] = cursor
    if as_json:
        return print_json({**page, "items": items})
    rows = [
        (
            item["id"], "draft" if item["draft"] else item["kind"], item["days_left"], size(item["bytes"]),
            f"(returns to post {post_id})" if (post_id := item.get("returns_to_post_id"))
            else printable(item["title"][:TITLE_CHARACTERS]),
        )
        for item in items
    ]  # fmt: skip
    print_table(("id", "kind", "days left", "space", "title"), rows, empty="the trash is empty")
    if items:
        note(f"{size(page['bytes'])} in total")


@trash.command("add")
@_item_arguments
@_yes_option
@api_command
@json_option
def add(api: ApiClient, posts: tuple[str, ...], albums: tuple[str, ...], yes: bool, as_json: bool) -> None:
    """Move posts, uploads and albums into the trash. An album's photos stay.

    On a site without a trash, this asks and then deletes them for good.
    """
    choice = _ids(posts, albums)
    if not api.call("GET", PATH, dict[str, Any], params={"limit": 1})["days"]:
        confirm(f"This site has no trash. Delete {_count(choice)} for good?", yes)
    _send(api, PATH, choice, as_json)


@trash.command("restore")
@_item_arguments
@_all_option
@click.option(
    "--guest-links",
    is_flag=True,
    help="Let their guest links work again. Otherwise, those of albums wait to be renewed, and those of "
    "posts end.",
)
@api_command
@json_option
def restore(
    api: ApiClient,
    posts: tuple[str, ...],
    albums: tuple[str, ...],
    is_all: bool,
    guest_links: bool,
    as_json: bool,
) -> None:
    """Restore items from the trash. A scheduled post whose time has passed returns as a draft."""
    _send(api, f"{PATH}/restore", _ids_or_all(posts, albums, is_all) | {"guest_links": guest_links}, as_json)


@trash.command("empty")
@_item_arguments
@_all_option
@_yes_option
@api_command
@json_option
def empty(
    api: ApiClient, posts: tuple[str, ...], albums: tuple[str, ...], is_all: bool, yes: bool, as_json: bool
) -> None:
    """Delete items of the trash for good, or all of them with --all."""
    choice = _ids_or_all(posts, albums, is_all)
    confirm(f"Delete {'everything in the trash' if is_all else _count(choice)} for good?", yes)
    _send(api, f"{PATH}/empty", choice, as_json)


def _ids(posts: tuple[str, ...], albums: tuple[str, ...], advice: str = "") -> Choice:
    if not (posts or albums):
        raise click.UsageError(f"name a post, or an album with --album{advice}")
    if link := next((post for post in posts if "/albums/" in post), None):  # Its last number is no post's.
        raise click.UsageError(f"{link!r} is not a post's id or link; name an album with --album")
    return {"post_ids": _distinct(post_id, posts), "album_ids": _distinct(album_id, albums)}


def _distinct(id_of: Callable[[str], str], texts: tuple[str, ...]) -> list[str]:
    return list(dict.fromkeys(map(id_of, texts)))


def _ids_or_all(posts: tuple[str, ...], albums: tuple[str, ...], is_all: bool) -> Choice:
    if is_all and (posts or albums):
        raise click.UsageError("use --all or name items, not both")
    return {"all": True} if is_all else _ids(posts, albums, ", or use --all for the whole trash")


def _count(choice: Choice) -> str:
    count = len(choice["post_ids"]) + len(choice["album_ids"])
    return "1 item" if count == 1 else f"{count} items"


def _bodies(choice: Choice) -> Iterator[Choice]:
    lists = {name: ids for name, ids in choice.items() if name.endswith("_ids")}
    for start in range(0, max(map(len, lists.values()), default=1), IDS_MAX):
        yield choice | {name: ids[start : start + IDS_MAX] for name, ids in lists.items()}


def _send(api: ApiClient, path: str, choice: Choice, as_json: bool) -> None:
    """Exits with FAILED if any item fails. If a request fails, the earlier ones are still reported."""
    answers: dict[str, Any] = {"posts": [], "albums": [], "failed": 0}
    has_answer = False
    try:
        for body in _bodies(choice):
            answer = steady_call(api, "POST", path, dict[str, Any], json=body)
            answers, has_answer = {name: answers[name] + answer[name] for name in answers}, True
    finally:
        if has_answer:
            (print_json if as_json else _print_answers)(answers)
    if answers["failed"]:
        sys.exit(FAILED)


def _print_answers(answers: dict[str, Any]) -> None:
    items = [(kind, item) for kind in ("post", "album") for item in answers[f"{kind}s"]]
    for kind, item in items:
        if item["problem"]:
            note(f"{kind} {item['id']}: {item['problem']['detail']}")
    statuses = [item["status"] for _, item in items]
    words = DONE | {"failed": "failed"}
    counts = [f"{statuses.count(status)} {text}" for status, text in words.items() if status in statuses]
    note(", ".join(counts) or "the trash is empty")
