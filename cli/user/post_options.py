"""The options with which users decide about a post besides its texts and photos, and the commands `heliograph
drafts` and `heliograph preferences`."""

from collections.abc import Callable
from functools import wraps
from typing import Any, Final, cast

import click

from cli.client.api_client import ApiClient, api_command
from cli.client.local_times import LocalTime
from cli.client.output import json_option, print_fields, print_json, print_table, printable
from node.features.posts.choices import ALL_FACTS, LICENSES
from node.social.audiences import BY_NAME

OPTIONS: Final = (
    "date",
    "license",
    "show_facts",
    "original_download",
    "draft",
    "publish_at",
    "audience",
    "local_only",
)
NOTHING: Final = "none"
DRAFTS_LIMIT: Final = 100  # per page of the API
CAPTION_SHOWN: Final = 40  # characters

Options = dict[str, Any]  # fields of the API


def _usual[F: Callable[..., Any]](command: F) -> F:
    """Add the options that are also preferences."""
    for option in (
        click.option(
            "--original/--no-original",
            "original_download",
            default=None,
            help="Whether others may download the original photo, without private data.",
        ),
        click.option(
            "--show",
            "show_facts",
            multiple=True,
            type=click.Choice([*ALL_FACTS, NOTHING]),
            help="A photo detail to show. Repeat it for each.",
        ),
        click.option("--audience", type=click.Choice([*BY_NAME]), help="Who sees the post."),
        click.option("--license", type=click.Choice([*LICENSES], case_sensitive=False), help="The license."),
    ):
        command = option(command)
    return command


def post_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options; the command receives them as `options`, with the names and types of the API."""

    @wraps(command)
    def run(*arguments: Any, **given: Any) -> Any:
        return command(*arguments, options=chosen({name: given.pop(name) for name in OPTIONS}), **given)

    at = click.option(
        "--at", "publish_at", type=LocalTime(), help="Publish at this local time: 2027-01-31T18:00."
    )
    draft = click.option(
        "--draft/--publish", "draft", default=None, help="Keep it as a draft, or publish it."
    )
    date = click.option("--date", help="The post's own date: 1954, 1954-07 or 1954-07-12.")
    local = click.option("--local-only/--federate", default=None, help="Keep it from other servers, or not.")
    return cast(F, date(_usual(draft(at(local(run))))))


def chosen(given: Options) -> Options:
    """Return the options that were given, as the API takes them."""
    choices = {name: value for name, value in given.items() if value not in (None, ())}
    if "show_facts" in choices:
        choices["show_facts"] = [name for name in choices["show_facts"] if name != NOTHING]
    return choices


def as_form(options: Options) -> dict[str, str]:
    """Return the options as fields of a form."""
    return {
        name: ",".join(value)
        if isinstance(value, list)
        else str(value).lower()
        if value in (True, False)
        else value
        for name, value in options.items()
    }


@click.command("drafts")
@api_command
@json_option
def drafts(api: ApiClient, as_json: bool) -> None:
    """List up to 100 of your drafts and scheduled posts.

    Publish one with `heliograph edit ID --publish`.
    """
    page: dict[str, Any] = api.call("GET", f"/v1/drafts?limit={DRAFTS_LIMIT}", dict)
    while page["next_cursor"]:
        query = {"limit": DRAFTS_LIMIT, "cursor": page["next_cursor"]}
        older: dict[str, Any] = api.call("GET", "/v1/drafts", dict, params=query)
        page = older | {"posts": page["posts"] + older["posts"]}
    if as_json:
        print_json(page)
        return
    rows = [
        (post["id"], printable(post["caption"])[:CAPTION_SHOWN], len(post["media"]), post["publish_at"] or "")
        for post in page["posts"]
    ]
    print_table(("id", "caption", "photos", "published at"), rows, empty="no drafts")


@click.command("preferences")
@_usual
@click.option(
    "--search-engines/--no-search-engines",
    default=None,
    help="Whether search engines may list your profile and all your public posts.",
)
@click.option(
    "--embedding/--no-embedding",
    default=None,
    help="Whether other websites may show your public posts, albums and photos in frames.",
)
@api_command
@json_option
def preferences(api: ApiClient, as_json: bool, **given: Any) -> None:
    """Show or change what applies to your new posts."""
    choices = chosen(given)
    method = "PATCH" if choices else "GET"
    request = {"json": choices} if choices else {}
    usual: dict[str, Any] = api.call(method, "/v1/users/me/preferences", dict, **request)
    if as_json:
        print_json(usual)
    else:
        print_fields({**usual, "show_facts": ", ".join(usual["show_facts"]) or NOTHING})
