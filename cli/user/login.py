"""`heliograph login` and `logout`: the only commands that handle a user's password."""

import sys
from typing import Any

import click

from cli.client.api_client import ApiClient, api_command
from cli.client.output import json_option, note, print_json, print_result
from cli.client.secret_input import ask_code, ask_password


@click.command("login")
@click.argument("username", required=False)
@click.option("--sign-up", is_flag=True, help="Create the account first.")
@click.option("--display-name", help="With --sign-up: the name that others see.")
@click.option("--invitation", metavar="LINK", help="With --sign-up: your invitation link.")
@click.option(
    "--accept-texts",
    is_flag=True,
    help="With --sign-up: accept the texts at /docs/site/….",
)
@click.option("--answer", help="With --sign-up: your answer to the moderators, if they approve new accounts.")
@click.option(
    "--password-stdin",
    is_flag=True,
    help="Read the password from standard input, and a code from the line after it.",
)
@api_command
@json_option
def login(
    api: ApiClient,
    username: str | None,
    sign_up: bool,
    display_name: str | None,
    invitation: str | None,
    accept_texts: bool,
    answer: str | None,
    password_stdin: bool,
    as_json: bool,
) -> None:
    """Sign in or sign up.

    The session is stored in HELIOGRAPH_HOME, or in the folder `heliograph` of your configuration, readable
    only by you. The password is not stored. If your account has a second factor, you are asked for a code of
    the authenticator app, or a recovery code.
    """
    if display_name is not None and not sign_up:
        raise click.UsageError("--display-name requires --sign-up")
    if invitation is not None and not sign_up:
        raise click.UsageError("--invitation requires --sign-up")
    if (accept_texts or answer is not None) and not sign_up:
        raise click.UsageError("--accept-texts and --answer require --sign-up")
    if username is None:
        if password_stdin or not sys.stdin.isatty():
            raise click.UsageError("give the USERNAME")
        username = click.prompt("Username", err=True)
    body: dict[str, Any] = {"username": username, "password": ask_password(password_stdin, confirm=sign_up)}
    if display_name is not None:
        body["display_name"] = display_name
    if invitation is not None:
        body["invitation"] = invitation
    if answer is not None:
        body["answer"] = answer
    if accept_texts:
        body["accepted_texts"] = api.texts_version()
    signed_in = api.sign_in(
        "/v1/users" if sign_up else "/v1/sessions", body, lambda: ask_code(password_stdin)
    )
    if signed_in is None:
        told = f"{username} can sign in at {api.url} once a moderator has approved the account"
        print_result({"url": api.url, "username": username, "state": "waiting"}, told, as_json)
    elif as_json:
        print_json({"url": api.url, "username": signed_in.username, "user_id": signed_in.user_id})
    else:
        note(f"signed in as {signed_in.username} at {api.url}")


@click.command("logout")
@api_command
def logout(api: ApiClient) -> None:
    """Sign out on the node, and delete the stored session."""
    api.sign_out()
    note(f"signed out at {api.url}")
