"""`heliograph keys create|list|delete`: API keys of the signed-in user."""

from typing import Any, Final

import click

from cli.client.api_client import ApiClient, api_command
from cli.client.output import json_option, note, print_json, print_table

PATH: Final = "/v1/api-keys"


@click.command("create")
@click.argument("name")
@click.option(
    "--scope",
    type=click.Choice(["topics", "all"]),
    default="topics",
    show_default=True,
    help="What the key may use: only topics, or everything except for your sign-in.",
)
@api_command
@json_option
def create(api: ApiClient, name: str, scope: str, as_json: bool) -> None:
    """Create an API key for a program, and print it.

    Programs send it as `Authorization: Bearer KEY`. It is shown only once, and works until you delete it.
    """
    api_key: dict[str, Any] = api.call("POST", PATH, dict, json={"name": name, "scope": scope})
    if as_json:
        print_json(api_key)
    else:
        click.echo(api_key["key"])
        note(f"this key is shown only once; delete it with: heliograph keys delete {api_key['id']}")


@click.command("list")
@api_command
@json_option
def list_keys(api: ApiClient, as_json: bool) -> None:
    """List your API keys, without their secrets."""
    api_keys: list[dict[str, Any]] = api.call("GET", PATH, dict)["api_keys"]
    if as_json:
        print_json(api_keys)
        return
    rows = [(api_key["id"], api_key["name"], api_key["scope"], api_key["created_at"]) for api_key in api_keys]
    print_table(("id", "name", "scope", "created"), rows, empty="you have no API keys")


@click.command("delete")
@click.argument("key", metavar="ID")
@api_command
def delete(api: ApiClient, key: str) -> None:
    """Delete an API key. Programs that use it are rejected at once."""
    if not (key.isascii() and key.isdecimal()):
        raise click.UsageError("this is not an id; `keys list` shows the ids")
    api.call("DELETE", f"{PATH}/{key}", type(None))
    note(f"the API key {key} is deleted")
