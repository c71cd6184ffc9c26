"""`heliograph node run|status|adopt|reindex|renew-certificate|check|compact|reset-boots|drop-journal`."""

import gc
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO

import click
from click.core import ParameterSource

from cli.client.admin_client import Target, admin, data_option, target_options
from cli.client.output import (
    UNREACHABLE,
    Failure,
    called,
    fail,
    json_option,
    note,
    print_fields,
    print_json,
    progress,
    size,
)
from cli.client.secret_input import ask
from cli.operator.stopped_node import stopped_node
from storage import presence


@click.group()
def node() -> None:
    """Run, check and repair a node."""


def _address(
    _context: click.Context, parameter: click.Parameter, value: str | None
) -> tuple[str, str] | None:
    if value is None:
        return None
    host, colon, port = value.rpartition(":")
    bare = host.removeprefix("[").removesuffix("]")
    if not colon or not bare or not port.isdecimal() or (":" in bare and bare == host):
        raise click.BadParameter(f"{value!r}: write HOST:PORT, for example 127.0.0.1:8000 or [::1]:8000")
    return bare, port


@node.command("run")
@data_option
@click.option("--http", "http", metavar="HOST:PORT", callback=_address, help="The public listener.")
@click.option(
    "--domain", metavar="NAME", help="Serve HTTPS for this name on ports 443 and 80, and get its certificate."
)
@click.option(
    "--agree-terms", is_flag=True, help="Accept the terms of the certificate authority without being asked."
)
@click.option("--admin", "admin_at", metavar="HOST:PORT", callback=_address, help="The admin listener.")
@click.option(
    "--cluster", "peers", metavar="HOST:PORT", callback=_address, help="The listener for other nodes."
)
@click.option(
    "--zone",
    metavar="NAME",
    help="Nodes that fail together, for example a building. Leaders and copies are spread over zones.",
)
@click.option(
    "--edge",
    is_flag=True,
    help="Join as an edge node, which serves readers. It only caches photographs, and never votes.",
)
@click.option(
    "--standby",
    is_flag=True,
    help="Join as a standby in another region. It stores everything, never votes, and can become the site.",
)
@click.option(
    "--join",
    "token",
    metavar="TOKEN",
    help="Join a cluster with the token that `heliograph cluster invite` printed.",
)
@click.option(
    "--join-file",
    type=click.File("rb"),
    help="Like --join, with the token in a file (- for standard input), where other users cannot see it.",
)
@click.option("--config", type=click.Path(path_type=Path), help="A TOML file of settings.")
@click.option("--set", "flags", metavar="KEY=VALUE", multiple=True, help="One setting. Repeat for more.")
def run(
    data: Path,
    http: tuple[str, str] | None,
    domain: str | None,
    agree_terms: bool,
    admin_at: tuple[str, str] | None,
    peers: tuple[str, str] | None,
    zone: str | None,
    edge: bool,
    standby: bool,
    token: str | None,
    join_file: BinaryIO | None,
    config: Path | None,
    flags: tuple[str, ...],
) -> None:
    """Run a node on a data directory until SIGINT or SIGTERM. SIGHUP reloads certificates.

    With --join, the node joins a cluster. The token is needed only once. Nodes of a cluster connect to each
    other on the --cluster address.

    Settings come from --set, then HELIOGRAPH_SECTION_KEY in the environment, then --config, then defaults;
    `heliograph config show` lists them.
    """
    if join_file is not None:
        if token is not None:
            raise click.UsageError("give either --join or --join-file")
        token = ask("token", "--join-file", join_file, confirm=False).strip()
    named = [("http", http), ("admin", admin_at), ("cluster", peers)]
    addresses = [
        flag for section, at in named if at for flag in (f"{section}.host={at[0]}", f"{section}.port={at[1]}")
    ]
    if zone is not None:
        addresses.append(f"cluster.zone={zone}")
    if edge:
        addresses.append("cluster.edge=true")
    if standby:
        addresses.append("cluster.standby=true")
    if domain is not None:
        addresses.append(f"acme.domain={domain}")
    if agree_terms:
        addresses.append("acme.agree_terms=true")
    source = click.get_current_context().get_parameter_source("data")
    is_named = source is not ParameterSource.DEFAULT or "HELIOGRAPH_DATA" in os.environ
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # until the node runs
    with _without_module("rich"):
        gc.disable()  # importing creates no garbage, and searching for it takes a fifth of the time
        from cli.operator.serve import run_until_signal

        gc.freeze()  # modules stay forever, so later searches skip them too
        gc.enable()
        code = run_until_signal(data if is_named else None, [*flags, *addresses], config, token)
    raise SystemExit(code)


@contextmanager
def _without_module(name: str) -> Iterator[None]:
    """Let imports of a module fail, unless it is loaded. structlog and httpx import Rich if they can, for
    output that a node never makes."""
    modules: dict[str, Any] = sys.modules
    modules.setdefault(name, None)
    try:
        yield
    finally:
        if modules[name] is None:
            del modules[name]


@node.command("status")
@target_options
@json_option
def status(target: Target, as_json: bool) -> None:
    """Show the state of a running node."""
    with admin(target) as client:
        state: dict[str, Any] = client.get("/v1/admin/status", dict)
        members: list[dict[str, Any]] = client.get("/v1/admin/cluster/status", dict)["members"]
    (own,) = (member for member in members if member["node_id"] == state["node_id"])
    # A node that still runs an earlier version does not report them.
    state |= {name: own[name] for name in ("journal_damage", "replicas_differing") if name in own}
    if as_json:
        print_json(state)
        return
    for name in [name for name in state if name.endswith("_bytes")]:
        state[name.removesuffix("_bytes")] = size(state.pop(name))
    state["full"] = state["full"] or "no"
    for name in ("disk_warning", "shard_damage"):
        state[name] = state[name] or "none"
    print_fields({name.replace("_", " "): value for name, value in state.items()})


@node.command("adopt")
@click.option(
    "--ignore",
    "ignored",
    type=click.Choice(["machine", "files", "both", "nothing"]),
    help="Signs of a copy that this node ignores from now on, because they appear at each start: another "
    "machine id or other network cards, or other inodes of its files.",
)
@target_options
@json_option
def adopt(target: Target, ignored: str | None, as_json: bool) -> None:
    """Let a copied, moved or restored site take the place of the original.

    Until then it sends no mail, push messages, webhooks or activities, and prunes only the backups that it
    has made itself. The original must never run again. The node may be running or stopped.
    """
    keeps_objects = False
    try:
        with admin(target) as client:
            query = f"?ignore={ignored}" if ignored else ""
            keeps_objects = client.post(f"/v1/admin/adopt{query}", dict)["keeps_objects"]
    except Failure as failure:
        if failure.exit_code != UNREACHABLE or target.admin or not presence.exists(target.data / "node.json"):
            raise
        _adopt_at_next_start(target.data, ignored)
    if as_json:
        print_json({"adopted": True})
    else:
        note("this site is the original from now on")
    if keeps_objects:
        note("it deletes no earlier objects from its bucket until `heliograph storage sweep --adopt`")


def _adopt_at_next_start(data: Path, ignored: str | None) -> None:
    from msgspec.structs import replace

    from storage import origin
    from storage.directory import DataDirectory

    with stopped_node(), DataDirectory.open(data, now=0, boot=False):
        noted = origin.load(data)
        origin.save(data, replace(noted, pending=origin.ADOPTED, ignored=ignored or noted.ignored))


@node.command("reindex")
@target_options
@json_option
def reindex(target: Target, as_json: bool) -> None:
    """Build the search index of a running node again.

    Searches use the present index until the new one is complete; `heliograph node status` shows the progress.
    """
    with admin(target) as client:
        client.post("/v1/admin/search/reindex", type(None))
    if as_json:
        print_json({"reindexing": True})
    else:
        note("the search index is built again; until then, searches use the present one")


@node.command("renew-certificate")
@target_options
@json_option
def renew_certificate(target: Target, as_json: bool) -> None:
    """Replace the certificate of acme.domain and its key now, for example after a theft."""
    with admin(target) as client:
        client.post("/v1/admin/certificate/renew", type(None))
    if as_json:
        print_json({"renewing": True})
    else:
        note(
            f"a new certificate is ordered as soon as the CA allows; `{called()} doctor` shows if that fails"
        )


@node.command("check")
@data_option
@json_option
def check(data: Path, as_json: bool) -> None:
    """Check all data of a stopped node.

    Changes nothing. Exits with 1 if data is damaged.
    """
    import msgspec

    from node.operations.maintenance.check import check as check_node

    with stopped_node(), progress() as bar:
        report = check_node(data, bar.update)
    if as_json:
        print_json(msgspec.structs.asdict(report))
    else:
        for finding in report.damage:
            note(finding)
        print_fields(
            {
                "data": report.path,
                "node": report.node_id,
                "rows": sum(report.rows.values()),
                "journal": f"{report.journal_entries} commands, "
                f"{report.journal_ahead} of them not applied yet",
                "blobs": f"{report.blobs} ({size(report.blob_bytes)})",
                "partitions compared": "yes"
                if report.at_rest
                else "no: messages were pending, or data is unreadable",
                "damage": report.damage_count,
            }
        )
    if report.damage_count:
        count = report.damage_count
        fail(f"{count} damaged item{'s' * (count != 1)}; restore a backup")


@node.command("compact")
@data_option
@json_option
def compact(data: Path, as_json: bool) -> None:
    """Free disk space that a stopped node no longer uses."""
    import msgspec

    from node.operations.maintenance.compaction import NoRoom
    from node.operations.maintenance.compaction import compact as compact_node
    from storage.journal import JournalDamaged, JournalFull

    with stopped_node(JournalDamaged, JournalFull, NoRoom), progress() as bar:
        done = compact_node(data, bar.update)
    if as_json:
        print_json(msgspec.structs.asdict(done))
        return
    shards = f"{size(done.shards_before)} → {size(done.shards_after)}"
    print_fields({"shards": shards, "journal": f"{size(done.journal_before)} → {size(done.journal_after)}"})


@node.command("reset-boots")
@data_option
@json_option
def reset_boots(data: Path, as_json: bool) -> None:
    """Allow a copied data directory to start.

    A node refuses to start (`stale_boot`) if its directory was restored from a copy. Use this only for a node
    without a cluster, and only if no other copy will run. A missing or damaged `boots` file needs no command:
    the next start creates it.
    """
    from node.operations.maintenance.boot_count import NotAlone, reset

    with stopped_node(NotAlone):
        boots = reset(data)
    if as_json:
        print_json({"boots": boots})
    else:
        print_fields({"starts counted": boots})


@node.command("drop-journal")
@data_option
@click.option("--accept-data-loss", is_flag=True, help="Confirm that the last writes may be lost.")
@json_option
def drop_journal(data: Path, accept_data_loss: bool, as_json: bool) -> None:
    """Discard a damaged journal.

    For a stopped node without a cluster. Writes that were acknowledged in the last moments before it stopped
    may be lost; everything else is in the shards. The journal's files are moved to another folder.
    """
    import msgspec

    from node.operations.maintenance.drop_journal import NotAlone
    from node.operations.maintenance.drop_journal import drop_journal as drop

    if not accept_data_loss:
        raise click.UsageError("the last writes before the node stopped may be lost: add --accept-data-loss")
    with stopped_node(NotAlone):
        done = drop(data)
    if as_json:
        print_json(msgspec.structs.asdict(done))
    else:
        print_fields({"commands in the shards": done.applied, "journal moved to": done.put_aside})
