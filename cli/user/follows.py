"""`heliograph follow|unfollow|block|unblock|private`: who sees whose photos."""

from typing import Any

import click

from cli.client.api_client import ApiClient, api_command
from cli.client.output import called, json_option, note, print_json, print_result


@click.command("follow")
@click.argument("username")
@api_command
@json_option
def follow(api: ApiClient, username: str, as_json: bool) -> None:
    """Follow a user, or request to follow a private account."""
    user = api.user_named(username)
    answer: dict[str, Any] = api.call("POST", "/v1/follows", dict, json={"followed_id": user.id})
    granted = answer["status"] == "SUCCESS"
    words = f"you follow {user.username}" if granted else f"{user.username} was asked to accept your request"
    print_result(answer, words, as_json)


@click.command("unfollow")
@click.argument("username")
@api_command
def unfollow(api: ApiClient, username: str) -> None:
    """Stop following a user, or withdraw your follow request."""
    user = api.user_named(username)
    api.call("DELETE", f"/v1/follows/{user.id}", type(None))
    note(f"you no longer follow {user.username}")


@click.command("block")
@click.argument("username")
@api_command
@json_option
def block(api: ApiClient, username: str, as_json: bool) -> None:
    """Block a user. You no longer see or follow each other. They are not notified."""
    user = api.user_named(username)
    api.call("POST", f"/v1/users/{user.id}/block", type(None))
    answer = {"user_id": user.id, "username": user.username, "blocked": True}
    print_result(answer, f"{user.username} is blocked; undo with {called()} unblock {user.username}", as_json)


@click.command("unblock")
@click.argument("username")
@api_command
@json_option
def unblock(api: ApiClient, username: str, as_json: bool) -> None:
    """Unblock a user. Follows that the block ended are not restored."""
    user = api.blocked_user(username)
    api.call("DELETE", f"/v1/users/{user.id}/block", type(None))
    answer = {"user_id": user.id, "username": user.username, "blocked": False}
    print_result(answer, f"{user.username} is no longer blocked", as_json)


@click.command("private")
@click.argument("state", type=click.Choice(("on", "off")), default="on")
@api_command
@json_option
def private(api: ApiClient, state: str, as_json: bool) -> None:
    """Make your account private or public.

    Only followers that you accept see the photos of a private account. `private off` makes it public again.
    """
    answer: dict[str, Any] = api.call("PATCH", "/v1/users/me", dict, json={"private": state == "on"})
    if as_json:
        print_json(answer)
    else:
        who = "only followers that you accept see" if answer["private"] else "everybody can see"
        note(f"your account is {'private' if answer['private'] else 'public'}: {who} your photos")
