"""`heliograph federation`: other servers, their rules, and a check of the setup."""

from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cli.admin.site import read_text
from cli.client.admin_client import Target, admin, target_options
from cli.client.output import Failure, json_option, note, print_json, print_result, print_table

PATH: Final = "/v1/admin/federation"
REMOVE: Final = "remove"


@click.group()
def federation() -> None:
    """Check, allow and block other servers. `heliograph site set --federation` turns federation on."""


@federation.command()
@click.argument("handle", default="")
@target_options
@json_option
def check(target: Target, handle: str, as_json: bool) -> None:
    """Test the site's setup step by step, or an account here or on another server."""
    with admin(target) as client:
        result = client.get(f"{PATH}/check", dict, subject=handle)
    if as_json:
        print_json(result)
    else:
        rows = [(step["name"], "ok" if step["ok"] else "FAILED", step["detail"]) for step in result["steps"]]
        print_table(("step", "result", "detail"), rows)
    if not result["ok"]:
        raise Failure(f"the step {result['steps'][-1]['name']} failed")


@federation.command()
@click.argument("domain", default="")
@target_options
@json_option
def servers(target: Target, domain: str, as_json: bool) -> None:
    """List the known servers with their follows, last delivery, last error and lag."""
    with admin(target) as client:
        result = client.get(f"{PATH}/servers", dict, domain=domain)
    if as_json:
        return print_json(result)
    fields = ("host", "level", "accounts", "followers", "followed", "last_success_at", "lag_s", "last_error")
    headings = (
        "server",
        "rule",
        "accounts",
        "followers",
        "followed",
        "last success",
        "lag (s)",
        "last error",
    )
    print_table(
        headings,
        [[_cell(server[name]) for name in fields] for server in result["servers"]],
        empty="no servers",
    )
    if result["count"] > len(result["servers"]):
        note(f"These are {len(result['servers'])} of {result['count']}; name a domain to see others.")


def _cell(value: Any) -> Any:
    return "" if value is None else round(value) if isinstance(value, float) else value


@federation.command()
@target_options
@json_option
def rules(target: Target, as_json: bool) -> None:
    """List the allowed, limited and blocked domains."""
    with admin(target) as client:
        result = client.get(f"{PATH}/rules", dict)
    if as_json:
        return print_json(result)
    fields = ("domain", "level", "rejects_media", "rejects_reports", "comment")
    rows = [[one[name] for name in fields] for one in result["rules"]]
    print_table([name.replace("_", " ") for name in fields], rows, empty="no rules")


@federation.command()
@click.argument("domain")
@click.argument("level", type=click.Choice(("allow", "limit", "block", "none", REMOVE)))
@click.option("--reject-media", is_flag=True, help="Fetch none of its photos and videos.")
@click.option("--reject-reports", is_flag=True, help="Ignore its reports.")
@click.option("--comment", default="", help="A note for admins.")
@target_options
@json_option
def rule(
    target: Target,
    domain: str,
    level: str,
    reject_media: bool,
    reject_reports: bool,
    comment: str,
    as_json: bool,
) -> None:
    """Set or remove the rule for a domain and its subdomains. A block deletes nothing, and can be undone."""
    body = {
        "domain": domain, "level": None if level == REMOVE else level, "rejects_media": reject_media,
        "rejects_reports": reject_reports, "comment": comment,
    }  # fmt: skip
    with admin(target) as client:
        client.send("PUT", f"{PATH}/rule", type(None), msgspec.json.encode(body), "application/json")
        known = client.get(f"{PATH}/servers", dict, domain=domain)["servers"]
    accounts = sum(server["accounts"] for server in known)
    follows = sum(server["followers"] + server["followed"] for server in known)
    done = "Removed" if level == REMOVE else "Saved"
    text = f"{done}. This affects {accounts} known accounts and {follows} follows."
    print_result({**body, "accounts": accounts, "follows": follows}, text, as_json)


@federation.command("import")
@click.argument("file", type=click.Path(dir_okay=False, allow_dash=True, path_type=Path))
@click.option(
    "--level",
    type=click.Choice(("block", "limit", "allow")),
    default="block",
    show_default=True,
    help="For lines without a severity.",
)
@target_options
@json_option
def import_rules(target: Target, file: Path, level: str, as_json: bool) -> None:
    """Add the rules of a list: Mastodon's CSV, or one domain per line."""
    with admin(target) as client:
        result = client.send("PUT", f"{PATH}/rules?level={level}", dict, read_text(file).encode(), "text/csv")
    for line in result["skipped"]:
        note(f"Skipped {line}")
    print_result(result, f"Saved {result['count']} rules.", as_json)
