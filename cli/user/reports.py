"""`heliograph report`: reports something to the moderators."""

import re
from typing import Any, Final

import click

from cli.client.api_client import ApiClient, api_command, comment_id, post_id
from cli.client.output import json_option, print_result

EVENT_OR_ALBUM_LINK: Final = re.compile(r"/(event|album)s/([0-9]{1,20})$")
CATEGORIES: Final = (
    "child_safety", "self_harm", "violence", "illegal", "hate", "harassment", "privacy", "nudity",
    "impersonation", "copyright", "spam", "other",
)  # fmt: skip


@click.command("report")
@click.argument("what", metavar="POST|COMMENT|EVENT|ALBUM|@USER")
@click.option("--category", type=click.Choice(CATEGORIES), required=True, help="What is wrong with it.")
@click.option("--text", default="", help="More about it, for the moderators.")
@api_command
@json_option
def report(api: ApiClient, what: str, category: str, text: str, as_json: bool) -> None:
    """Report a post, a comment, an event, an album or a user to the moderators.

    Give a post's id or link, the link of a comment, an event or an album, or a username with @. Only the
    moderators learn who reported it.
    """
    if what.startswith("@"):
        kind, subject = "user", api.user_named(what).id
    elif link := EVENT_OR_ALBUM_LINK.search(what):
        kind, subject = link[1], link[2]
    elif comment := comment_id(what, bare=False):
        kind, subject = "comment", comment
    else:
        kind, subject = "post", post_id(what)
    body = {"kind": kind, "id": subject, "category": category, "text": text}
    receipt: dict[str, Any] = api.call("POST", "/v1/reports", dict, json=body)
    print_result(
        receipt, f"thank you; you will be notified when the moderators have looked at this {kind}", as_json
    )
