"""`heliograph oidc`: the identity provider, and the accounts that are linked to it."""

from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cli.client.admin_client import AdminClient, Target, admin, target_options
from cli.client.confirmation import confirm
from cli.client.output import fail, json_option, note, print_fields, print_json, printable
from cli.operator.config import loaded, settings_options
from node.runtime.settings import Settings
from storage import presence

ISSUER: Final = "/v1/admin/oidc/issuer"

yes_option = click.option("--yes", is_flag=True, help="Do not ask.")


@click.group()
def oidc() -> None:
    """Check the identity provider (OpenID Connect), and manage linked accounts."""


@oidc.command()
@settings_options
@target_options
@json_option
def check(target: Target, file: Path | None, flags: tuple[str, ...], as_json: bool) -> None:
    """Print the addresses to register at the provider, and test the running node's settings.

    With --config or --set, test those settings instead, without a node.
    """
    if file or flags:
        report = _check_here(loaded(file, flags))
    else:
        with admin(target) as client:
            report = client.get("/v1/admin/oidc", dict)
    if as_json:
        print_json(report)
    else:
        click.echo(f"redirect address: {report['redirect_uri']}\nlogout address:   {report['logout_uri']}")
        for finding in report["findings"]:
            click.echo(printable(f"{finding['state']:8}{finding['name']}: {finding['detail']}"))
    if any(finding["state"] == "failed" for finding in report["findings"]):
        fail("sign-in at the provider does not work yet; restart the node after changing its settings")


@oidc.command()
@click.argument("username")
@target_options
@json_option
def show(target: Target, username: str, as_json: bool) -> None:
    """Show an account's identity and deadline."""
    with admin(target) as client:
        (print_json if as_json else print_fields)(client.get(_path(client, username), dict))


@oidc.command()
@click.argument("username")
@click.option("--remove-second-factor", is_flag=True, help="Also for somebody who has lost it.")
@target_options
@json_option
def link(target: Target, username: str, remove_second_factor: bool, as_json: bool) -> None:
    """Print an address at which the owner links the account. It works once, within a day."""
    with admin(target) as client:
        permit = client.post(_path(client, username), dict, {"remove_second_factor": remove_second_factor})
    if as_json:
        print_json(permit)
    else:
        click.echo(permit["url"])


@oidc.command()
@click.argument("username")
@target_options
def unlink(target: Target, username: str) -> None:
    """End an account's link, sessions and keys. It then has no deadline, and is not paused."""
    with admin(target) as client:
        client.call("DELETE", _path(client, username), type(None))
    note(f"{username} is unlinked")


@oidc.command()
@yes_option
@target_options
def follow(target: Target, yes: bool) -> None:
    """Keep all links after oidc.issuer has changed, because it is the same provider."""
    confirm("Whoever has a linked id at the new issuer gets that account. Is it the same provider?", yes)
    with admin(target) as client:
        client.post(ISSUER, type(None), {"change": "follow"})
    note("the links follow the new issuer")


@oidc.command()
@click.option("--undo", is_flag=True, help="Return to the links from before the last replacement.")
@yes_option
@target_options
def replace(target: Target, undo: bool, yes: bool) -> None:
    """Accept another provider, also at the same address. Members must link their accounts again."""
    confirm("The present links will sign nobody in. Continue?", yes)
    with admin(target) as client:
        client.post(ISSUER, type(None), {"change": "undo" if undo else "replace"})
    note("the earlier links work again" if undo else "the site uses the new provider")


def _check_here(settings: Settings) -> Any:
    import trio

    from node.features.oidc.admin_actions import check_settings
    from node.operations.maintenance.deployment import IMAGE_MARKER
    from node.runtime.listeners import expected_url

    site_url = expected_url(settings, is_container=presence.exists(IMAGE_MARKER))
    return msgspec.to_builtins(trio.run(check_settings, settings, site_url.rstrip("/")))


def _path(client: AdminClient, username: str) -> str:
    return f"/v1/admin/accounts/{client.account_named(username)['id']}/oidc"
