"""`heliograph storage …`: the buckets of a site."""

from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cli.client.admin_client import Target, admin, target_options
from cli.client.output import (
    FAILED,
    UNREACHABLE,
    Failure,
    fail,
    json_option,
    note,
    print_fields,
    print_json,
    print_table,
    size,
)
from cli.operator.config import loaded, settings_options

TB: Final = 10**12
PRICES: Final = {
    "disk": "Per TB and month of one copy on a node's disk.",
    "bucket": "Per TB and month in the bucket's standard class.",
    "warm": "Per TB and month in the warm class. By default, the bucket's price.",
    "archive": "Per TB and month in the archive class. By default, the warm price.",
    "put": "Per 1,000 uploads.",
    "get": "Per 1,000 downloads; each moved file is read back once.",
    "egress": "Per TB that leaves the bucket.",
    "transition": "Per 1,000 changes of class.",
}


@click.group()
def storage() -> None:
    """Check, plan and watch the buckets for photos and backups."""


@storage.command("check")
@settings_options
@target_options
@json_option
def check(target: Target, file: Path | None, flags: tuple[str, ...], as_json: bool) -> None:
    """Write, read, list and delete a small object in each bucket.

    The running node checks the buckets of its settings. With --config or --set, no node is needed. Warns of
    versioning, which keeps deleted photos, and of lifecycle rules that delete or archive them. Exits with 1
    if a step fails.
    """
    from node.buckets.check import Checked
    from node.operations.backups.bucket_checks import check_buckets

    if file or flags:
        results = check_buckets(loaded(file, flags))
    else:
        try:
            with admin(target) as client:
                path = "/v1/admin/storage/check"
                results = client.send("POST", path, list[Checked], b"{}", "application/json")
        except Failure as failure:
            # Without a node, the settings may be in the environment.
            if failure.exit_code != UNREACHABLE or not (results := check_buckets(loaded(None, ()))):
                raise
    if not results:
        fail("there is no bucket to check: set storage.bucket_url, or backup.destination to a bucket's URL")
    if as_json:
        print_json(msgspec.to_builtins(results))
    else:
        rows = [
            (result.setting, result.url, step.name, "ok" if step.ok else "failed", f"{step.seconds:.3f} s")
            for result in results
            for step in result.steps
        ]
        print_table(("setting", "bucket", "step", "result", "took"), rows, empty="nothing could be tried")
    for result in results:
        for line in (*(f"warning: {warning}" for warning in result.warnings), *result.problems):
            note(line)
    if not all(result.ok for result in results):
        raise SystemExit(FAILED)


@storage.command("sweep")
@click.option(
    "--adopt",
    is_flag=True,
    help="Do what `node adopt` does, and also delete unused objects from before a copy, a restore or a "
    "recovery. The original site must be gone.",
)
@target_options
@json_option
def sweep(target: Target, adopt: bool, as_json: bool) -> None:
    """Delete the objects of deleted photos now, and compare the bucket with the database. Exits with 1 if
    objects are missing."""
    with admin(target) as client:
        body = msgspec.json.encode({"adopt": adopt})
        swept: dict[str, int] = client.send("POST", "/v1/admin/storage/sweep", dict, body, "application/json")
    if as_json:
        print_json(swept)
    else:
        print_fields(swept)
    if swept["kept"]:
        note("this copied or restored site keeps the original's objects. If that is gone, add --adopt")
    if swept["missing"]:
        fail("objects are missing. Copies on nodes replace them; restore the rest from a backup")


@storage.command("status")
@click.option("--classes", is_flag=True, help="List the whole bucket, to add the bytes per storage class.")
@target_options
@json_option
def status(target: Target, classes: bool, as_json: bool) -> None:
    """Show the cluster's bytes per tier, its backlog, its requests to the bucket and the last error."""
    from node.features.offload.views import StorageStatus

    with admin(target) as client:
        path = "/v1/admin/storage" + ("?classes=true" if classes else "")
        found = client.send("GET", path, StorageStatus, b"", "application/json")
    if as_json:
        print_json(msgspec.to_builtins(found))
        return
    rows = [
        (one.tier, one.place, "" if one.objects is None else one.objects, size(one.bytes))
        for one in found.tiers
    ]
    print_table(("tier", "where", "objects", "size"), rows)
    print_fields(
        {
            "backlog": f"{found.backlog} files, {size(found.backlog_bytes)}",
            "restores": found.restores,
            "requests": _counts(found.requests),
            "errors": _counts(found.errors),
            "last error": found.last_error or "none",
        }
    )
    for node in found.unreachable:
        note(f"node {node[:8]} does not respond, and is not counted")


def _counts(counts: dict[str, int]) -> str:
    return ", ".join(f"{count} {name}" for name, count in sorted(counts.items())) or "none"


def tier_options(command: Callable[..., None]) -> Callable[..., None]:
    days = click.IntRange(0, 36_500)
    for name, kind, default, text in (
        ("small-bytes", click.IntRange(0), 128 << 10, "Objects up to this size keep their class."),
        (
            "archive-class",
            str,
            "GLACIER_IR",
            "The class of archived photos, or NONE. Only originals get a class that needs a restore.",
        ),
        ("archive-days", days, 365, "The age at which a photo is archived."),
        ("warm-class", str, "STANDARD_IA", "The class of warm photos, or NONE."),
        ("warm-days", days, 30, "The age at which a photo becomes warm."),
    ):
        command = click.option(f"--{name}", type=kind, default=default, show_default=True, help=text)(command)
    return command


def price_options(command: Callable[..., None]) -> Callable[..., None]:
    for name, text in reversed(PRICES.items()):
        command = click.option(f"--{name}-price", type=click.FloatRange(0, 1e9), help=text)(command)
    return command


@storage.command("lifecycle")
@click.option("--apply", "applies", is_flag=True, help="Store the rules in the bucket, and keep its others.")
@tier_options
@target_options
@json_option
def lifecycle(target: Target, applies: bool, as_json: bool, **tiers: Any) -> None:
    """Print or apply the bucket's rules that move older photos to cheaper storage classes."""
    from node.features.offload.views import Lifecycle

    with admin(target) as client:
        body = msgspec.json.encode({"apply": applies, "tiers": tiers})
        rules = client.send("POST", "/v1/admin/storage/lifecycle", Lifecycle, body, "application/json")
    if as_json:
        print_json(msgspec.to_builtins(rules))
    else:
        columns = ("prefix", "tier", "class", "days in the bucket", "photo's age")
        print_table(columns, map(msgspec.structs.astuple, rules.steps), empty="no changes of class")
        note(f"objects up to {size(rules.small_bytes)} keep their class; other rules: {rules.other_rules}")
        note(f"applied to {rules.url}" if rules.applied else "nothing was changed; add --apply")
    for warning in rules.warnings:
        note(f"warning: {warning}")


@storage.command("plan")
@click.option(
    "--after-days", type=click.FloatRange(0, 36_500), help="In place of the node's storage.bucket_after_days."
)
@tier_options
@price_options
@target_options
@json_option
def plan(target: Target, after_days: float | None, as_json: bool, **options: Any) -> None:
    """Show what a setting would move to a bucket, and what that would cost. Needs no bucket.

    Prices are in any one currency. Those that you leave out count as 0. What readers cost is not included.
    """
    from node.features.offload.views import StoragePlan

    prices = {name: price for name in PRICES if (price := options.pop(f"{name}_price")) is not None}
    with admin(target) as client:
        body = msgspec.json.encode({"after_days": after_days, "tiers": options})
        found = client.send("POST", "/v1/admin/storage/plan", StoragePlan, body, "application/json")
    result = msgspec.to_builtins(found)
    cost = _cost(result, prices) if prices else None
    if as_json:
        print_json(result | {"cost": cost})
        return
    rows = [(tier, amount.files, size(amount.bytes)) for tier, amount in found.tiers.items()]
    print_table(("tier", "files", "size"), rows)
    fields = {
        "after": f"{found.after_days:g} days",
        "would move": f"{found.moving.files} files, {size(found.moving.bytes)}",
        "would free on disks": size(found.moving.bytes * found.copies),
    }
    print_fields(fields | {name.replace("_", " "): f"{value:.2f}" for name, value in (cost or {}).items()})
    if cost is None:
        note("for the cost, give prices such as --disk-price and --bucket-price")


def _cost(plan: dict[str, Any], prices: dict[str, float]) -> dict[str, float]:
    """Return the cost of a `StoragePlan`: per month with all files on disks, per month with it, and once."""
    price = dict.fromkeys(PRICES, 0.0) | prices
    price["warm"] = prices.get("warm", price["bucket"])
    price["archive"] = prices.get("archive", price["warm"])
    price["disks"] = price["disk"] * plan["copies"]
    sizes, moving = {tier: amount["bytes"] / TB for tier, amount in plan["tiers"].items()}, plan["moving"]
    requests = moving["files"] * (price["put"] + price["get"]) + plan["transitions"] * price["transition"]
    return {
        "monthly_on_disks_only": sum(sizes.values()) * price["disks"],
        "monthly": sum(terabytes * price[tier] for tier, terabytes in sizes.items()),
        "one_time": requests / 1000 + moving["bytes"] / TB * price["egress"],
    }
