"""Finds the members of a cluster that arguments of commands name."""

from typing import Any, Final

from cli.client.admin_client import AdminClient
from cli.client.output import FAILED, NOT_FOUND, fail

PATH: Final = "/v1/admin/cluster"
ID_SHOWN: Final = 8  # characters of a node's id; commands accept them


def node_named(client: AdminClient, name: str) -> str:
    """The id of the node with this address or beginning of an id. Raises Failure."""
    members: list[dict[str, Any]] = client.get(f"{PATH}/members", dict)["members"]
    found = [one["node_id"] for one in members if one["address"] == name or one["node_id"] == name]
    if not found and name:
        found = [one["node_id"] for one in members if one["node_id"].startswith(name.lower())]
    if len(found) != 1:
        known = ", ".join(f"{one['node_id'][:ID_SHOWN]} ({one['address']})" for one in members)
        what = f"{len(found)} nodes match {name!r}" if found else f"no node matches {name!r}"
        fail(
            f"{what}; nodes: {known or 'none, because this node is not in a cluster'}",
            FAILED if found else NOT_FOUND,
        )
    return str(found[0])
