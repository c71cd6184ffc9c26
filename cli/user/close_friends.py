"""`heliograph close-friends|mute|unmute`: lists of people that only their owner sees."""

from typing import Any, Final

import click

from cli.client.api_client import ApiClient, api_command
from cli.client.output import called, json_option, print_json, print_result, print_table, printable

LIMIT: Final = 100  # people in a page of the API


class ListGroup(click.Group):
    """Runs the subcommand `list` if none is given."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if not args or (args[0].startswith("-") and args[0] not in ctx.help_option_names):
            args = ["list", *args]
        return super().parse_args(ctx, args)


@click.group("close-friends", cls=ListGroup)
def close_friends() -> None:
    """List your close friends, who see posts with `--audience close_friends`. Only you see this list."""


@close_friends.command("list")
@api_command
@json_option
def show(api: ApiClient, as_json: bool) -> None:
    """List your close friends."""
    users: list[dict[str, Any]] = []
    query: dict[str, Any] = {"limit": LIMIT}
    while True:
        page: dict[str, Any] = api.call("GET", "/v1/close-friends", dict, params=query)
        users += page["users"]
        if page["next_cursor"] is None:
            break
        query["cursor"] = page["next_cursor"]
    if as_json:
        print_json({"users": users})
    else:
        rows = [(user["username"], printable(user["display_name"])) for user in users]
        print_table(("username", "name"), rows, empty="no close friends")


@close_friends.command("add")
@click.argument("username")
@api_command
@json_option
def add(api: ApiClient, username: str, as_json: bool) -> None:
    """Add one of your followers. They are not notified."""
    _change(api, "POST", username, "close-friend", "is a close friend", as_json)


@close_friends.command("remove")
@click.argument("username")
@api_command
@json_option
def remove(api: ApiClient, username: str, as_json: bool) -> None:
    """Remove somebody. They no longer see your posts for close friends."""
    _change(api, "DELETE", username, "close-friend", "is no close friend any more", as_json)


@click.command("mute")
@click.argument("username")
@api_command
@json_option
def mute(api: ApiClient, username: str, as_json: bool) -> None:
    """Mute a user: you see nothing of them in your feed and notifications. They are not notified."""
    _change(api, "POST", username, "mute", f"is muted; undo with {called()} unmute {username}", as_json)


@click.command("unmute")
@click.argument("username")
@api_command
@json_option
def unmute(api: ApiClient, username: str, as_json: bool) -> None:
    """Unmute a user."""
    _change(api, "DELETE", username, "mute", "is no longer muted", as_json)


def _change(api: ApiClient, method: str, username: str, path: str, words: str, as_json: bool) -> None:
    user = api.user_named(username)
    api.call(method, f"/v1/users/{user.id}/{path}", type(None))
    answer = {"user_id": user.id, "username": user.username, path.replace("-", "_"): method == "POST"}
    print_result(answer, f"{user.username} {words}", as_json)
