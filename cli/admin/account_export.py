"""`heliograph account export`: answers a person's request for their data."""

from pathlib import Path
from typing import Any

import click

from cli.admin.accounts import account, find, named
from cli.client.admin_client import Target, admin, target_options
from cli.client.output import json_option
from cli.user.export import save


@account.command("export")
@named
@click.option(
    "--output", type=click.Path(path_type=Path), help="The file to write. Default: USERNAME-DATE.zip."
)
@target_options
@json_option
def export(
    target: Target, username: str | None, user_id: str | None, output: Path | None, as_json: bool
) -> None:
    """Save everything that is stored about a person as a ZIP file.

    It has the posts with their originals, and also sessions, log entries with addresses, reports and
    decisions. The names of other people who reported something are left out.
    """
    with admin(target) as client:
        user = find(client, username, user_id)

        def call(method: str, path: str, kind: Any, **request: Any) -> Any:
            return client.get(path, kind) if method == "GET" else client.post(path, kind, request.get("json"))

        path = f"/v1/admin/accounts/{user['id']}/archives"
        save(call, client.stream, path, user["username"] or user["id"], output, as_json)


__all__ = ["account"]
