"""`heliograph post trace`: shows admins which nodes have a post, and where its photographs are stored."""

from typing import Any, Final

import click

from cli.client.admin_client import Target, admin, target_options
from cli.client.api_client import post_id
from cli.client.node_names import ID_SHOWN
from cli.client.output import json_option, note, print_json, print_table

ORIGINAL: Final = "original"
UNSURE_MS: Final = 1  # a smaller error is not worth mentioning
LONG_MS: Final = 10_000  # longer delays are shown in seconds


@click.command("trace")
@click.argument("post")
@target_options
@json_option
def trace(post: str, target: Target, as_json: bool) -> None:
    """Show which nodes have a post, given by its id or link, and how long it took to get there.

    Also shows which nodes store its photographs. For admins.
    """
    with admin(target) as client:
        traced: dict[str, Any] = client.get(f"/v1/admin/posts/{post_id(post)}/trace", dict)
    if as_json:
        print_json(traced)
        return
    print_table(
        ("node", "address", "has the post", "after"),
        [
            (node["node_id"][:ID_SHOWN], node["address"], _state(node), _delay(node))
            for node in traced["nodes"]
        ],
    )
    files = traced["files"]
    print_table(
        ("photograph", "file", "stored on", "missing on", "unknown"),
        [
            (
                file["photo"],
                file["file"],
                *(_ids(file[name]) for name in ("stored_on", "missing_on", "unknown_on")),
            )
            for file in files
            if file["file"] == ORIGINAL or file["missing_on"] or not file["stored_on"]
        ],
    )
    for sentence in _summary(traced):
        note(sentence)


def _state(node: dict[str, Any]) -> str:
    state: str = node["state"]
    return {"visible": "yes", "absent": "no"}.get(state, state)


def _delay(node: dict[str, Any]) -> str:
    if node["delay_ms"] is None:
        return ""
    if node["delay_ms"] >= LONG_MS:  # it joined, or was offline
        return f"{node['delay_ms'] // 1000} s"
    unsure = f" ± {node['error_ms']}" if node["error_ms"] > UNSURE_MS else ""
    return f"{node['delay_ms']}{unsure} ms"


def _ids(nodes: list[str]) -> str:
    return " ".join(node[:ID_SHOWN] for node in nodes)


def _summary(traced: dict[str, Any]) -> list[str]:
    files = traced["files"]
    sentences = [
        f"published at {traced['published_at']}"
        if traced["published_at"]
        else f"in the trash since {traced['trashed_at']}"
        if traced.get("trashed_at")
        else "the post is not published yet"
    ]
    if lost := [file for file in files if not file["stored_on"]]:
        sentences.append(f"{len(lost)} of {len(files)} files have no copy on a reachable node")
    if missing := sum(bool(file["missing_on"]) for file in files):
        sentences.append(f"{missing} of {len(files)} files lack a copy, which is being made")
    if unknown := sum(bool(file["unknown_on"]) for file in files):
        sentences.append(f"{unknown} of {len(files)} files should also be on nodes that do not respond")
    if files and not (lost or missing or unknown):
        sentences.append(f"all {len(files)} files of its photographs are where they should be")
    if any(node["state"] == "visible" and node["delay_ms"] is None for node in traced["nodes"]):
        sentences.append("nodes remember only for recent posts how long it took, until they are restarted")
    return sentences
