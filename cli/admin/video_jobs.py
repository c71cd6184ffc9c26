"""`heliograph media jobs`: the progress of videos that are being encoded, and failures."""

from typing import Any

import click

from cli.client.admin_client import Target, admin, target_options
from cli.client.output import json_option, note, print_json, print_table


@click.command("jobs")
@target_options
@json_option
def jobs(target: Target, as_json: bool) -> None:
    """List the videos that are being encoded, with their progress, and those that failed.

    `heliograph media failed retry --all` starts failed ones again."""
    with admin(target) as client:
        answer = client.get("/v1/admin/media/jobs", dict)
    running: list[dict[str, Any]] = answer["jobs"]
    if answer.get("has_more"):
        note("the list is incomplete: further videos are listed once these have ended")
    if as_json:
        print_json(running)
        return
    rows = [
        (
            job["media_id"],
            job["owner"],
            f"{job['progress']} %",
            job["making"] if job["state"] == "running" else f"failed: {job['making']}",
            f"{job['pieces_done']} of {job['pieces']}",
            job["reason"],
        )
        for job in running
    ]
    print_table(
        ("medium", "owner", "done", "now", "pieces", "last failure"), rows, empty="no video is encoded"
    )
