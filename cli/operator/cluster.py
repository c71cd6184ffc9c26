"""`heliograph cluster …`: creates a cluster, adds and removes nodes, shows its state, repairs it."""

import json
import re
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import click

from cli.client.admin_client import Target, admin, target_options
from cli.client.api_client import is_loopback
from cli.client.node_names import ID_SHOWN, PATH, node_named
from cli.client.output import (
    FAILED,
    WATCH_INTERVAL_S,
    Failure,
    called,
    fail,
    json_option,
    note,
    print_fields,
    print_json,
    print_table,
    printable,
    progress,
    size,
    watch_option,
)
from cli.operator.backup import passphrase_option
from cli.operator.layout import COMMANDS
from cli.operator.rebalance import rebalance
from cli.operator.standby import promote, set_passphrase, standby_passphrase
from cli.operator.stopped_node import stopped_node
from cluster.status import name_partitions

HOURS: Final = 24.0
DIFFERENT_SHOWN: Final = 20
REFUSED_SHOWN: Final = 10
SENTENCES_SHOWN: Final = 20  # of a status; with many nodes, there can be one for each
JSON: Final = "application/json"
TIMED_OUT: Final = re.compile(r"within [\d.]+ s")


@click.group()
def cluster() -> None:
    """Create and manage a cluster: nodes that replicate all data.

    Start with `heliograph cluster init` on a running node and `heliograph cluster invite`. On another
    machine, run `heliograph node run --cluster HOST:PORT --join TOKEN`.
    """


for command in (*COMMANDS, rebalance, promote, standby_passphrase):
    cluster.add_command(command)


def _shown(
    target: Target, path: str, as_json: bool, watch: bool, show: Callable[[Any], None]
) -> dict[str, Any]:
    """Show the response once, or with `watch` until Ctrl-C; return the last one."""
    answer: dict[str, Any] = {}
    while True:
        try:
            with admin(target) as client:
                answer = client.get(path, dict)
        except Failure as failure:
            if not watch or failure.exit_code == FAILED:
                raise
            note(failure.message)  # the node may come back
        else:
            if watch and not as_json:
                click.clear()
            (print_json if as_json else show)(answer)
        if not watch:
            return answer
        try:
            time.sleep(WATCH_INTERVAL_S)
        except KeyboardInterrupt:
            return answer


# --- state -------------------------------------------------------------------------------------
@cluster.command("status")
@target_options
@json_option
@watch_option
def status(target: Target, as_json: bool, watch: bool) -> None:
    """Show the state of the cluster.

    Exits with 1 if something is wrong.
    """
    report = _shown(target, f"{PATH}/status", as_json, watch, _show_status)
    if not report["healthy"]:
        raise SystemExit(FAILED)


def _show_status(report: dict[str, Any]) -> None:
    if report["alone"]:
        print_fields({"node": report["node_id"], "cluster": "none"})
        for sentence in (*report["words"], *report["warnings"]):
            note(sentence)
        note(f"`{called()} cluster init` creates a cluster from this node")
        return
    print_fields(
        {
            "cluster": report["cluster_id"],
            "nodes": f"{report['heard']} of {report['nodes']} reachable",
            "writes": "accepted" if report["writes"] == "taken" else report["writes"],
            "groups": f"{report['groups']}, {report['groups_without_leader']} without a leader",
            "replicas behind": report["replicas_behind"],
            "partitions to move": report["changing"],
        }
    )
    is_mixed = (
        len({(member["version"], member["level"]) for member in report["members"] if member["heard"]}) > 1
    )
    print_table(
        (
            *("node", "address", "zone", "reachable", "leads", "votes in", "behind", "lag", "load"),
            *("photographs", "disk free", "clock", ""),
        ),
        [
            (
                member["node_id"][:ID_SHOWN],
                member["address"],
                member.get("zone", ""),
                member["heard"],
                member["leads"],
                member["votes"],
                member["behind"],
                member.get("lag", 0),
                f"{member.get('load', 0)} %" if member["heard"] else "",
                size(member.get("blob_bytes", 0)) if member["heard"] else "",
                size(member["disk_free_bytes"]) if member["heard"] else "",
                _clock(member) if member["heard"] else "",
                ", ".join(_remarks(member, report["node_id"], shows_version=is_mixed)),
            )
            for member in report["members"]
        ],
    )
    sentences = [*report["words"], *report["warnings"], *report.get("notes", ())]
    for sentence in sentences[:SENTENCES_SHOWN]:
        note(sentence)
    if (omitted := len(sentences) - SENTENCES_SHOWN) > 0:
        note(f"and {omitted} more; --json shows all")
    if report["healthy"] and not report["warnings"]:
        note("no problems")


def _remarks(member: dict[str, Any], me: str, *, shows_version: bool) -> Iterator[str]:
    if member["node_id"] == me:
        yield "this node"
    yield from _kind(member)
    if member["full"]:
        yield "FULL"
    if member.get("switched_off") and not member.get("edge"):
        yield "drained"
    if shows_version and member["heard"]:
        yield f"version {member['version']}, level {member['level']}"


def _kind(member: dict[str, Any]) -> list[str]:
    return ["standby"] if member.get("standby") else ["edge"] * member.get("edge", False)


def _clock(member: dict[str, Any]) -> str:
    off = member["clock_off_ms"]
    return f"{off:+d} ms"


@cluster.command("members")
@target_options
@json_option
@watch_option
def members(target: Target, as_json: bool, watch: bool) -> None:
    """List the nodes."""

    def show(answer: dict[str, Any]) -> None:
        print_table(
            ("node", "address", "zone", "weight", "boots", "level", "joined", "state"),
            [
                (
                    member["node_id"],
                    member["address"],
                    member["zone"],
                    member["weight"],
                    member["boot"],
                    member["level"],
                    member["joined_at"],
                    ", ".join([member["state"], *_kind(member)]),
                )
                for member in answer["members"]
            ],
            empty="this node is not in a cluster",
        )

    _shown(target, f"{PATH}/members", as_json, watch, show)


@cluster.command("partitions")
@target_options
@json_option
@watch_option
def partitions(target: Target, as_json: bool, watch: bool) -> None:
    """List the partitions with their leaders, voters and learners."""

    def show(answer: dict[str, Any]) -> None:
        print_table(
            ("partition", "leader", "term", "voters", "learners", "applied here", "behind"),
            [
                (
                    "meta" if group["partition"] == answer["meta"] else group["partition"],
                    group["leader"][:ID_SHOWN] or "NONE",
                    group["term"],
                    _ids(group["voters"]),
                    _ids(group["learners"]),
                    group["applied"],
                    _ids(group["behind"]),
                )
                for group in answer["partitions"]
            ],
        )

    _shown(target, f"{PATH}/partitions", as_json, watch, show)


def _nodes(count: int) -> str:
    return f"{count} node{'s' * (count != 1)}"


def _ids(nodes: list[str]) -> str:
    return " ".join(node[:ID_SHOWN] for node in nodes)


# --- members -----------------------------------------------------------------------------------------
@cluster.command("init")
@target_options
@json_option
def init(target: Target, as_json: bool) -> None:
    """Create a cluster from a running node.

    The node keeps its data and continues to serve.
    """
    with admin(target) as client:
        founded: dict[str, Any] = client.post(f"{PATH}/init", dict)
    if as_json:
        print_json(founded)
        return
    print_fields(
        {
            "cluster": founded["cluster_id"],
            "node": founded["node_id"],
            "address for nodes": founded["address"],
        }
    )
    if is_loopback("//" + founded["address"]):
        note(
            "Only nodes on this machine can reach this address. For others, restart the node with --cluster "
            "HOST:PORT and an address that they can reach"
        )
    note(f"`{called()} cluster invite` prints a token for another node")


@cluster.command("invite")
@click.option(
    "--hours",
    default=HOURS,
    show_default=True,
    type=click.FloatRange(0.01, 24 * 30),
    help="How long the token is valid.",
)
@click.option("--standby", is_flag=True, help="For a standby: also set the passphrase that promotes it.")
@passphrase_option
@target_options
@json_option
def invite(hours: float, standby: bool, passphrase_file: Any, target: Target, as_json: bool) -> None:
    """Print a token for a new node.

    It works once. Keep it secret: whoever has it can get all data.
    """
    if standby:
        set_passphrase(target, passphrase_file)
    elif passphrase_file is not None:
        raise click.UsageError("--passphrase-file needs --standby")
    with admin(target) as client:
        invitation: dict[str, Any] = client.post(f"{PATH}/invitations", dict, {"hours": hours})
    if as_json:
        print_json(invitation)
        return
    click.echo(printable(invitation["token"]))
    note(
        f"valid for one node until {invitation['expires_at']}. On the other machine:\n"
        f"  {called()} node run --cluster HOST:PORT {'--standby ' * standby}--join TOKEN"
        + ("" if standby else "\nor, to run it as a service:\n  sudo heliograph setup --join --cluster HOST")
    )
    note(f"{_nodes(invitation['free_places'])} can still join")


@cluster.command("revoke")
@click.argument("node")
@click.option("--accept-data-loss", is_flag=True, help="Also if it has the only reachable copy of a file.")
@target_options
@json_option
def revoke(node: str, accept_data_loss: bool, target: Target, as_json: bool) -> None:
    """Remove a node permanently.

    NODE is its address or the beginning of its id. Its certificate is rejected from now on, the other nodes
    take over its replicas, and it stops if it is still running.
    """
    with admin(target) as client:
        body = {"accept_data_loss": True} if accept_data_loss else {}  # older nodes do not know the field
        revoked: dict[str, Any] = client.post(f"{PATH}/members/{node_named(client, node)}/revoke", dict, body)
    if as_json:
        print_json(revoked)
    else:
        note(
            f"{revoked['node_id']} is removed; "
            f"`{called()} cluster status` shows how its replicas are replaced"
        )


@cluster.command("transfer")
@click.argument("partition", required=False)
@click.argument("node", required=False)
@click.option("--all", "all_of_them", is_flag=True, help="All partitions in which the node votes.")
@target_options
@json_option
def transfer(
    partition: str | None, node: str | None, all_of_them: bool, target: Target, as_json: bool
) -> None:
    """Move the leadership of partitions to a node.

    PARTITION is a number or `meta`. Use `transfer --all NODE` before maintenance of the other machines. After
    ten minutes, leaders are spread evenly again.
    """
    if all_of_them:
        if partition is None or node is not None:
            raise click.UsageError("with --all, give only the node")
        partition, node = None, partition
    elif partition is None or node is None:
        raise click.UsageError("give a partition and a node, or --all and a node")
    if partition is not None and partition != "meta" and not partition.isdecimal():
        raise click.UsageError(f"{partition!r} is not a partition: give a number or `meta`")
    with admin(target) as client:
        body = {"node": node_named(client, node or ""), "partition": partition}
        outcome: dict[str, Any] = client.post(f"{PATH}/transfer", dict, body)
    if as_json:
        print_json(outcome)
    else:
        for refused in outcome["refused"][:REFUSED_SHOWN]:
            note(f"partition {refused['partition']}: {refused['why']}")
        if (omitted := len(outcome["refused"]) - REFUSED_SHOWN) > 0:
            note(f"and {omitted} more partitions; retry when they have a leader")
        count = outcome["transferred"]
        note(f"{count} partition{'' if count == 1 else 's'} transferred")
    if outcome["refused"]:
        raise SystemExit(FAILED)


# --- settings ------------------------------------------------------------------------------------------
@cluster.group("settings")
def settings() -> None:
    """Show and change settings of the whole cluster."""


@settings.command("get")
@click.argument("name", required=False)
@target_options
@json_option
def get_settings(name: str | None, target: Target, as_json: bool) -> None:
    """Show all settings, or one."""
    with admin(target) as client:
        known: list[dict[str, Any]] = client.get(f"{PATH}/settings", dict)["settings"]
    chosen = [setting for setting in known if name in (None, setting["name"])]
    if not chosen:
        fail(f"there is no setting {name}; settings: {', '.join(setting['name'] for setting in known)}")
    if as_json:
        print_json(chosen)
    else:
        rows = [
            (setting["name"], setting["value"], setting["default"], setting["meaning"]) for setting in chosen
        ]
        print_table(("setting", "value", "default", "meaning"), rows)


@settings.command("set")
@click.argument("name")
@click.argument("value")
@target_options
def set_setting(name: str, value: str, target: Target) -> None:
    """Change a setting on all nodes. An empty value restores the default."""
    with admin(target) as client:
        client.post(f"{PATH}/settings", type(None), {"name": name, "value": value})
    note(f"{name} is {value}" if value else f"{name} has its default")


# --- repair ----------------------------------------------------------------------------------
@cluster.command("repair")
@target_options
@json_option
def repair(target: Target, as_json: bool) -> None:
    """Fetch missing blobs on all nodes now."""
    _started(target, "repair", as_json)


@cluster.command("scrub")
@target_options
@json_option
def scrub(target: Target, as_json: bool) -> None:
    """Verify all blobs on all nodes now. Damaged ones are fetched again."""
    _started(target, "scrub", as_json)


def _started(target: Target, what: str, as_json: bool) -> None:
    with admin(target) as client:
        outcome: dict[str, Any] = client.post(f"{PATH}/{what}", dict)
    if as_json:
        print_json(outcome)
    else:
        for silent in outcome["unheard"]:
            note(f"{silent['node_id'][:ID_SHOWN]} ({silent['address']}) did not answer: {silent['why']}")
        note(f"{what} started on {_nodes(outcome['begun'])}")
    if outcome["unheard"]:
        raise SystemExit(FAILED)


@cluster.command("digest")
@target_options
@json_option
def digest(target: Target, as_json: bool) -> None:
    """Compare all replicas byte for byte.

    Writes to a shard wait while one of its partitions is read. Exits with 1 if replicas differ, or if an
    unreachable node was left out.
    """
    with admin(target) as client:
        comparison: dict[str, Any] = client.post(f"{PATH}/digest", dict)
    if as_json:
        print_json(comparison)
    else:
        for difference in comparison["different"][:DIFFERENT_SHOWN]:
            note(f"partition {difference['partition']} at {difference['index']}: {difference['digests']}")
        for sentence in _not_compared(comparison["unheard"]):
            note(sentence)
        for difference in comparison["left_out"]:
            note(
                f"node {difference['node_id'][:ID_SHOWN]} ({difference['address']}) was left out: "
                f"{difference['why']}"
            )
        note(
            f"{comparison['compared']} partitions compared on {_nodes(comparison['replicas'])} in "
            f"{comparison['seconds']:.1f} s: {len(comparison['different'])} differ"
        )
    if comparison["different"] or comparison["unheard"] or comparison["left_out"]:
        raise SystemExit(FAILED)


def _not_compared(errors: list[dict[str, Any]]) -> list[str]:
    """Return one sentence per reason, because a single node can be the reason for all partitions."""
    partitions: dict[str, list[int]] = {}
    for error in errors:
        # Reasons may contain the partition's number and the time waited, which differ for each partition.
        why = TIMED_OUT.sub("in time", error["why"].removeprefix(f"partition {error['partition']}: "))
        partitions.setdefault(why, []).append(error["partition"])
    return [
        f"{len(numbers)} partition{'s were' if len(numbers) > 1 else ' was'} not compared "
        f"({name_partitions(sorted(numbers))}): {why}"
        for why, numbers in partitions.items()
    ]


@cluster.command("recover")
@target_options
@click.option(
    "--accept-data-loss", is_flag=True, help="Recover. Without this option, only show what may be lost."
)
@click.option(
    "--accept-lost-partitions",
    is_flag=True,
    help="For a stopped node: also recover if it lacks partitions. Their accounts and posts are lost.",
)
@json_option
def recover(target: Target, accept_data_loss: bool, accept_lost_partitions: bool, as_json: bool) -> None:
    """Recover from the permanent loss of a majority.

    Start all nodes that you still have, and run this for one of them. Without --accept-data-loss, it shows
    what may be lost and changes nothing. With it, the running nodes continue with all their data, and the
    unreachable ones are revoked and can never return.

    For a stopped node, it makes that node the only member. Photographs that only others store are lost then.
    """
    from storage.directory import DirectoryInUse
    from storage.journal import JournalDamaged, JournalFull

    if target.admin is None:
        with stopped_node(JournalDamaged, JournalFull), suppress(DirectoryInUse):
            return _recover_alone(target.data, accept_data_loss, accept_lost_partitions, as_json)
    with admin(target) as client:
        # Both requests can take minutes, because the plan looks for every file.
        plan: dict[str, Any] = client.send("GET", f"{PATH}/recovery", dict, b"", JSON)
        if not as_json:
            _show_survivors(plan)
        if not accept_data_loss:
            if as_json:
                print_json(plan)
            elif plan["needed"] and not plan.get("lost_partitions"):
                note("nothing was changed; recover with --accept-data-loss")
            return
        lost = json.dumps({"lost": [member["node"] for member in plan["lost"]]}).encode()
        done: dict[str, Any] = client.send("POST", f"{PATH}/recovery", dict, lost, JSON)
    if as_json:
        print_json(done)
    elif plan["needed"]:
        note(
            f"the cluster continues with {_nodes(done['survivors'])} and accepts writes; revoked: "
            f"{_nodes(done['removed'])}. `{called()} cluster status` shows how votes and copies are restored"
        )


def _show_survivors(plan: dict[str, Any]) -> None:
    if not plan["needed"]:
        note("every group has a majority: there is nothing to recover from")
        for member in plan["lost"]:
            name = member["node"][:ID_SHOWN]
            note(f"node {name} is unreachable; if it is lost forever, run `{called()} cluster revoke {name}`")
        return
    print_table(
        ("node", "address", "zone", ""),
        [
            (member["node"][:ID_SHOWN], member["address"], member["zone"], fate)
            for kind, fate in (("survivors", "stays"), ("lost", "unreachable: will be revoked"))
            for member in plan[kind]
        ],
    )
    if lost := plan.get("lost_partitions"):
        note(
            f"no reachable node has {len(lost)} partitions ({name_partitions(lost)}), so the cluster cannot "
            "be recovered. Start a node that holds them, or restore a backup"
        )
        return
    files = plan["lost_files"]
    print_fields(
        {
            "groups with a majority": f"{plan['groups_kept']}, which lose nothing",
            "groups without": f"{plan['groups_taken_over']}, which continue from their newest copy",
            "possibly uncommitted": f"{plan['uncommitted']} commands, which are kept",
            "photographs lost": f"{files['count']} of {files['of']} files ({size(files['bytes'])})",
        }
    )
    for photo in files["photos"]:
        posts = f"post {', '.join(photo['posts'])}" if photo["posts"] else "a photo without a post"
        note(f"lost: {posts} by {photo['username']}")
    if files["count"]:
        note(f"`{called()} backup restore-photos` brings back the files that a backup has")
    note(
        "Writes that only the unreachable nodes received are lost. If one of these nodes still has its disk, "
        "start it first. Make sure that the others are stopped: if they are only cut off, the site "
        "splits in two"
    )


def _recover_alone(data: Path, accept_data_loss: bool, accept_lost_partitions: bool, as_json: bool) -> None:
    """Make a stopped node the only member. Raises DirectoryInUse if it runs."""
    import msgspec

    from node.operations.maintenance import recovery

    plan = recovery.plan(data)
    if plan.is_standby:
        fail(f"this node is a standby: `{called()} cluster promote` makes it the site")
    if not as_json:
        _show_plan(plan)
    if not accept_data_loss or not plan.needed:
        if as_json:
            print_json(msgspec.structs.asdict(plan))
        elif plan.needed:
            note("nothing was changed; recover with --accept-data-loss")
        return
    if plan.lost_partitions and not accept_lost_partitions:
        fail(
            f"this node lacks {len(plan.lost_partitions)} partitions. Start all nodes that you still have "
            "and run the command again, or restore a backup. With --accept-lost-partitions, they are lost"
        )
    if plan.files_lacking and (running := recovery.running_members(plan)):
        fail(
            f"{plan.files_lacking} files would be lost, although other nodes still run "
            f"({_ids(running)}). Start this node, and run the command again: then they all stay members"
        )
    with progress() as bar:
        done = recovery.recover(data, now=time.time(), report=bar.update)
    if as_json:
        print_json(msgspec.structs.asdict(done))
    else:
        note(f"node {done.node} is the only member now; {done.removed} members are revoked. Start it")


def _show_plan(plan: Any) -> None:
    if not plan.needed:
        note(f"node {plan.node} is the only member of its cluster: there is nothing to recover from")
        return
    open_entries = sum(
        partition.last - partition.committed
        for partition in plan.partitions
        if partition.last > partition.committed
    )
    when = (
        "never"
        if plan.last_at_ms is None
        else datetime.fromtimestamp(plan.last_at_ms / 1000, UTC).isoformat()
    )
    print_fields(
        {
            "data": plan.data,
            "node": plan.node,
            "newest write": when,
            "partitions": len(plan.partitions),
            "possibly uncommitted": f"{open_entries} commands, which are kept",
            "incomplete partitions": sum(partition.installing for partition in plan.partitions),
            "photographs lost": f"{plan.files_lacking} of {plan.files} files, which this node does not have",
        }
    )
    print_table(
        ("lost node", "address", "zone"), [(other.node, other.address, other.zone) for other in plan.others]
    )
    if lost := list(plan.lost_partitions):
        note(
            f"This node lacks {len(lost)} partitions ({name_partitions(lost)}). Their accounts, posts, "
            "blocks and photographs would be lost"
        )
    note(
        "Writes that the lost nodes acknowledged and this one did not receive are lost. Messages between "
        "partitions may be lost, too"
    )
    note(
        "This node is stopped, so all others count as lost. If you still have any of them, start them and "
        "this one, and run the command again: then they stay members, and their photographs are kept"
    )
