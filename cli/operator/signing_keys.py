"""`heliograph keys …`: manages API keys, the keys that sign access tokens, and the cluster's secret."""

import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import click

from cli.client.admin_client import Target, admin, data_option, target_options
from cli.client.confirmation import confirm
from cli.client.output import fail, json_option, note, print_fields, print_json
from cli.operator.backup import ask_passphrase, bucket_options, located
from cli.operator.stopped_node import stopped_node
from cli.user.api_keys import create, delete, list_keys
from storage import presence


@click.group()
def keys() -> None:
    """Manage your API keys, and as an operator the keys that sign access tokens and the cluster's secret."""


keys.add_command(create)
keys.add_command(list_keys)
keys.add_command(delete)


@keys.command("rotate")
@click.argument("purposes", nargs=-1, metavar="[PURPOSE]...")
@target_options
@json_option
def rotate(purposes: tuple[str, ...], target: Target, as_json: bool) -> None:
    """Replace this node's key for access tokens, and the cluster's keys for all or some purposes.

    What the old keys signed keeps working: access tokens until they expire, everything else until `keys end`.
    """
    query = "?" + urlencode({"purposes": ",".join(purposes)}) if purposes else ""
    with admin(target) as client:
        rotated: dict[str, Any] = client.post("/v1/admin/keys/rotate" + query, dict)
    if as_json:
        print_json(rotated)
        return
    replaced = ", ".join(rotated.get("purposes", ()))
    print_fields(
        {"new key": rotated["kid"], "valid keys": rotated["keys"], "also replaced": replaced or "none"}
    )
    if not replaced:
        note("the other keys can be replaced once all nodes are upgraded, and while they have fewer than 200")
        note("generations; `heliograph keys end` removes earlier generations")


@keys.command("end")
@click.argument("purposes", nargs=-1, required=True, metavar="PURPOSE...")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@target_options
def end(purposes: tuple[str, ...], yes: bool, target: Target) -> None:
    """Invalidate everything that was issued for these purposes before the last `keys rotate`.

    The purposes are api-keys, authenticators, password-links, guest-links, invitations, tickets, webhooks,
    sign-in, sessions and urls.
    """
    confirm(f"What earlier keys signed for {', '.join(purposes)} stops working for good. Continue?", yes)
    with admin(target) as client:
        client.post("/v1/admin/keys/end", type(None), {"purposes": purposes})
    note(f"ended for {', '.join(purposes)}: everything from before the last rotation")


@keys.command("export")
@data_option
def export(data: Path) -> None:
    """Print the cluster's secret for `keys restore`.

    Works while the node runs. Keep the line secret: it allows forging links and opening the key of the
    cluster's CA.
    """
    from node.runtime.cluster_secret import SecretLost, export_text

    try:
        click.echo(export_text(data))
    except (SecretLost, OSError) as error:
        fail(str(error))


@keys.command("restore")
@data_option
@click.option(
    "--from",
    "source",
    metavar="SOURCE",
    default="-",
    help="A backup or its bucket's URL, another member's data directory or its keys/cluster.secret; "
    "- (the default) for the line that `keys export` prints.",
)
@click.option(
    "--passphrase-file",
    type=click.File("rb"),
    help="For a backup: a file whose first line is the passphrase (- for standard input).",
)
@bucket_options
def restore(data: Path, source: str, passphrase_file: Any, **bucket: Any) -> None:
    """Restore a missing or damaged cluster secret.

    For a stopped node whose file keys/cluster.secret is missing or damaged.
    All members of a cluster have the same secret: run `heliograph keys export` on a working one. Nothing is
    written unless the secret matches the node's data.
    """
    from node.operations.backups.backup_format import BackupError
    from node.runtime.cluster_secret import SecretLost, restore_secret

    with stopped_node(SecretLost, BackupError):
        restore_secret(data, secret_from(source, passphrase_file, bucket))
    note(f"the secret of {data} is restored; the node can start")


def secret_from(source: str, passphrase_file: Any, bucket: dict[str, Any]) -> bytes:
    """Read the cluster's secret from the value of `--from`. Raises SecretLost, BackupError, OSError."""
    from node.operations.backups.backup_format import read_secret
    from node.operations.backups.sites import find_backup
    from node.runtime.cluster_secret import from_file, from_text

    if source == "-":
        return from_text(sys.stdin.readline())
    if presence.is_file(path := Path(source)) or presence.is_dir(path / "keys"):
        return from_file(path)
    with located(source, **bucket) as location:
        passphrase = ask_passphrase(passphrase_file, confirm=False)
        return read_secret(find_backup(location, passphrase), passphrase)
