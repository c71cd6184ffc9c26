"""The commands of `heliograph cluster` that decide which nodes store what.

`node`, `drain`, `remove` and `replace` stage changes. `layout plan` shows what they would move, and `layout
apply` carries them out.
"""

from typing import Any, Final

import click

from cli.client.admin_client import Target, admin, target_options
from cli.client.node_names import ID_SHOWN, PATH, node_named
from cli.client.output import called, fail, json_option, note, print_fields, print_json, print_table, size

LAYOUT: Final = f"{PATH}/layout"
MOVES_SHOWN: Final = 20


@click.group("layout")
def layout() -> None:
    """Decide which nodes store what: stage, review, apply.

    Until the first `apply`, the layout follows the members automatically. After that, new nodes and changed
    settings wait for `plan` and `apply`.
    """


# --- the layout --------------------------------------------------------------------------------------
@layout.command("show")
@target_options
@json_option
def show(target: Target, as_json: bool) -> None:
    """Show the present layout and the staged changes."""
    with admin(target) as client:
        current: dict[str, Any] = client.get(LAYOUT, dict)
    if as_json:
        print_json(current)
        return
    staged_rows = current.get("staged_rows")  # older nodes say nothing about rows
    automatic = "automatic: it follows the members"
    print_fields(
        {
            "version": current["version"],
            "mode": automatic if current["mode"] == "automatic" else f"applied at {current['applied_at']}",
            "replication factor": current["replication_factor"],
            "rows": current.get("rows", "everywhere") + (f", staged: {staged_rows}" if staged_rows else ""),
        }
    )
    _print_nodes(current["nodes"])
    if staged_rows or any(member["staged"] for member in current["nodes"]):
        note(f"`{called()} cluster layout plan` shows what the staged changes would move")


def _print_nodes(nodes: list[dict[str, Any]]) -> None:
    print_table(
        ("node", "zone", "weight", "votes in", "stores", "rows of", "", "staged"),
        [
            (
                member["node_id"][:ID_SHOWN],
                member["zone"],
                member["weight"],
                member["votes"],
                member["stores"],
                member.get("holds", ""),
                "edge" if member["edge"] else member["leaving"],
                _staged(member["staged"]) if member["staged"] else "",
            )
            for member in nodes
        ],
    )


def _staged(change: dict[str, Any]) -> str:
    words = ["own settings"] if change["follows"] else []
    if change["zone"] is not None:
        words.append(f"zone {change['zone'] or 'none'}")
    if change["weight"] is not None:
        words.append(f"weight {change['weight']}")
    if change["leaving"] is not None:
        words.append(change["leaving"] or "stay")
    if change["successor"]:
        words.append(f"for {change['successor'][:ID_SHOWN]}")
    return ", ".join(words)


@layout.command("rows")
@click.argument("where", type=click.Choice(["distributed", "everywhere"]))
@target_options
@json_option
def rows(where: str, target: Target, as_json: bool) -> None:
    """Stage whether every node keeps all rows, or only those of its own partitions.

    Distributed rows need less disk space on each node, but pages need more processor time.
    """
    with admin(target) as client:
        client.post(f"{LAYOUT}/rows", type(None), {"rows": where})
        is_staged = client.get(LAYOUT, dict)["staged_rows"]
    if as_json:
        print_json({"rows": where, "staged": bool(is_staged)})
    elif is_staged:
        note(f"staged; `{called()} cluster layout plan` shows what it would move")
    else:
        note(f"nothing is staged, because rows are {where} already")


@layout.command("plan")
@click.option("--rate", type=click.IntRange(1), metavar="MB/S", help="How fast a node receives photographs.")
@target_options
@json_option
def plan(rate: int | None, target: Target, as_json: bool) -> None:
    """Show what the staged changes would move, and how long it takes.

    Exits with 1 if the layout cannot be applied.
    """
    with admin(target) as client:
        answer: dict[str, Any] = client.get(f"{LAYOUT}/plan", dict, rate=rate)
    (print_json if as_json else _show_plan)(answer)
    if problems := answer["plan"]["problems"]:
        fail("; ".join(problems))


def _show_plan(answer: dict[str, Any]) -> None:
    planned = answer["plan"]
    print_table(
        ("node", "zone", "weight", "votes in", "now", "photographs", "now", "receives", ""),
        [
            (
                member["node_id"][:ID_SHOWN],
                member["zone"],
                member["weight"],
                member["votes"],
                member["votes_before"],
                size(member["stored_bytes"]),
                size(member["stored_bytes_before"]),
                size(member["received_bytes"]),
                member["leaving"],
            )
            for member in planned["nodes"]
        ],
    )
    copied = planned["moved_bytes"] + planned.get("moved_row_bytes", 0)
    moves_rows = planned.get("moved_row_bytes") or planned.get("deleted_row_bytes")
    if moves_rows or planned.get("rows") == "distributed":
        _show_rows(planned)
    if planned["moves"]:
        moves = planned["moves"][:MOVES_SHOWN]
        print_table(
            ("from", "to", "partitions", "size"),
            [
                (m["source"][:ID_SHOWN], m["target"][:ID_SHOWN], m["partitions"], size(m["bytes"]))
                for m in moves
            ],
        )
        if (omitted := len(planned["moves"]) - MOVES_SHOWN) > 0:
            note(f"and {omitted} more; --json shows all")
    print_fields(
        {
            "to copy": f"{size(copied)}, {_time(planned)}",
            "to delete afterwards": size(planned["deleted_bytes"] + planned.get("deleted_row_bytes", 0)),
            "votes to move": planned["moved_votes"],
            "version": answer["version"],
        }
    )
    if count := planned["lacking_partitions"]:
        what = f"{count} partition{'s' * (count != 1)} ({size(planned['lacking_bytes'])})"
        note(f"until everything is copied, {what} have fewer copies than they should")
    for sentence in planned["notes"]:
        note(sentence)
    if not planned["problems"]:
        note(f"`{called()} cluster layout apply {answer['version']}` applies this")


def _show_rows(planned: dict[str, Any]) -> None:
    print_table(
        ("node", "rows of partitions", "now", "size, about", "now", "receives"),
        [
            (
                member["node_id"][:ID_SHOWN],
                member["holds"],
                member["holds_before"],
                *(size(member[name]) for name in ("row_bytes", "row_bytes_before", "received_row_bytes")),
            )
            for member in planned["nodes"]
        ],
    )


def _time(planned: dict[str, Any]) -> str:
    """Say how long the moves take at the present rate, and how that is known."""
    rate = planned["rate"]
    why = {"limit": ", the limit of `rebalance --rate`", "measured": ", as measured", "assumed": " (assumed)"}
    speed = f"{size(rate['bytes_per_s'])}/s per node{why.get(rate['source'], '')}"
    return f"about {duration(planned['seconds'])} at {speed}"


def duration(seconds: int) -> str:
    if seconds < 120:
        return f"{seconds} s"
    return f"{seconds // 60} min" if seconds < 7200 else f"{seconds // 3600} h"


@layout.command("apply")
@click.argument("version")
@target_options
@json_option
def apply(version: str, target: Target, as_json: bool) -> None:
    """Apply the layout with this VERSION, as printed by `plan`.

    Fails if the layout or the members have changed since.
    """
    with admin(target) as client:
        applied: dict[str, Any] = client.post(f"{LAYOUT}/apply", dict, {"version": version})
    if as_json:
        print_json(applied)
    else:
        watch = f"{called()} cluster rebalance --watch"
        note(f"layout {applied['version']} is applied; `{watch}` shows the progress")


@layout.command("revert")
@target_options
def revert(target: Target) -> None:
    """Discard the staged changes."""
    with admin(target) as client:
        client.post(f"{LAYOUT}/revert", type(None))
    note("the staged changes are discarded")


@layout.command("history")
@target_options
@json_option
def history(target: Target, as_json: bool) -> None:
    """List the last applied layouts."""
    with admin(target) as client:
        answer: dict[str, Any] = client.get(f"{LAYOUT}/history", dict)
    if as_json:
        print_json(answer)
        return
    print_table(
        ("version", "at", "why", "nodes"),
        [
            (version["version"], version["at"], version["cause"], _summary(version["nodes"]))
            for version in answer["layouts"]
        ],
        empty="no layout was applied yet",
    )


def _summary(nodes: list[dict[str, Any]]) -> str:
    return " ".join(
        f"{member['node_id'][:ID_SHOWN]}:{member['leaving'] or member['weight']}" for member in nodes
    )


# --- staged changes ----------------------------------------------------------------------------------
def _stage(target: Target, node: str, successor: str | None = None, **change: Any) -> None:
    with admin(target) as client:
        if successor is not None:
            change["successor"] = node_named(client, successor)
        node_id = node_named(client, node)
        client.post(f"{LAYOUT}/nodes/{node_id}", type(None), change)
        nodes = client.get(LAYOUT, dict)["nodes"]
        members = client.get(f"{PATH}/members", dict)["members"]
    unreachable = {member["node_id"] for member in members if member["state"] == "not linked"}
    if change.get("leaving") == "remove" and node_id in unreachable:
        note(
            f"node {node_id[:ID_SHOWN]} is unreachable. After `layout apply`, its data is copied from other "
            f"nodes, and then it is revoked. `{called()} cluster revoke {node_id[:ID_SHOWN]}` does not wait"
        )
    if change.get("successor") in unreachable:
        note(f"node {change['successor'][:ID_SHOWN]} is unreachable, and gets nothing until it is back")
    if any(member["staged"] for member in nodes if member["node_id"] == node_id):
        note(f"staged; `{called()} cluster layout plan` shows what it would move")
    else:
        note("nothing is staged for this node, because nothing would change")


@click.command("node")
@click.argument("node")
@click.option("--zone", help="Nodes that can fail together have the same zone.")
@click.option("--weight", type=click.IntRange(1), help="The node's share, relative to the weights of others.")
@click.option("--own", is_flag=True, help="Use the zone and weight of the node's own settings again.")
@target_options
def node(node: str, zone: str | None, weight: int | None, own: bool, target: Target) -> None:
    """Stage a zone or weight for a node.

    They override the node's own settings.
    """
    if zone is None and weight is None and not own:
        raise click.UsageError("give --zone, --weight or --own")
    _stage(target, node, zone=zone, weight=weight, follows=own)


@click.command("drain")
@click.argument("node")
@click.option("--undo", is_flag=True, help="Let the node store data again.")
@target_options
def drain(node: str, undo: bool, target: Target) -> None:
    """Stage that a node gives its data to others.

    It remains a member, and can be switched off when it is drained.
    """
    _stage(target, node, leaving="" if undo else "drain")


@click.command("remove")
@click.argument("node")
@target_options
def remove(node: str, target: Target) -> None:
    """Stage that a running node leaves the cluster.

    It gives its data to others first. Use `revoke` for a node that is lost.
    """
    _stage(target, node, leaving="remove")


@click.command("replace")
@click.argument("old")
@click.argument("new")
@target_options
def replace(old: str, new: str, target: Target) -> None:
    """Stage that node NEW takes over the data of OLD, which leaves the cluster."""
    _stage(target, old, successor=new, leaving="remove")


COMMANDS: Final = (layout, node, drain, remove, replace)
