"""`heliograph media remake`: makes the published files of old photos and videos again, with new settings."""

from typing import Any, Final

import click

from cli.client.admin_client import Target, admin, target_options
from cli.client.output import json_option, note, print_fields, print_json

PATH: Final = "/v1/admin/media/remake"


@click.command("remake")
@click.option("--since", metavar="DATE", default="", help="Only uploads from this day on (2026-12-23).")
@click.option("--user", "username", metavar="NAME", default="", help="Only those of this user.")
@click.option("--status", is_flag=True, help="Only show the progress.")
@click.option("--stop", is_flag=True, help="Stop. What was made stays, and a new remake skips it.")
@target_options
@json_option
def remake(target: Target, since: str, username: str, status: bool, stop: bool, as_json: bool) -> None:
    """Make the published files of old photos and videos again, with the settings of this version.

    This runs in the background, on all nodes, with low priority, and continues after a restart. What is
    already up to date is skipped. Videos show their old files until the new ones are complete.
    """
    if ((status or stop) and (since or username)) or (status and stop):
        raise click.UsageError("--status and --stop stand alone")
    with admin(target) as client:
        if status:
            progress: dict[str, Any] = client.get(PATH, dict)
        elif stop:
            progress = client.post(f"{PATH}/stop", dict)
        else:
            progress = client.post(PATH, dict, {"since": since, "username": username})
            note("started; `heliograph media remake --status` shows the progress")
    if as_json:
        print_json(progress)
    else:
        print_fields({name.replace("_", " "): value for name, value in progress.items() if value is not None})
