"""Finds the members of a cluster that arguments of commands name."""

from typing import Any, Final

from cli.client.admin_client import AdminClient
from cli.client.output import FAILED, NOT_FOUND, fail

PATH: Final = "/v1/admin/cluster"
ID_SHOWN: Final = 8  # characters of a node's id; commands accept them


def node_named(client: AdminClient, name: str) -> str:
    """Return the id of the node with this address or beginning of an id. Raises Failure."""
    members: list[dict[str, Any]] = client.get(f"{PATH}/members", dict)["members"]
    matches = [
        member["node_id"] for member in members if member["address"] == name or member["node_id"] == name
    ]
    if not matches and name:
        matches = [member["node_id"] for member in members if member["node_id"].startswith(name.lower())]
    if len(matches) != 1:
        known = ", ".join(f"{member['node_id'][:ID_SHOWN]} ({member['address']})" for member in members)
        what = f"{len(matches)} nodes match {name!r}" if matches else f"no node matches {name!r}"
        fail(
            f"{what}; nodes: {known or 'none, because this node is not in a cluster'}",
            FAILED if matches else NOT_FOUND,
        )
    return str(matches[0])
