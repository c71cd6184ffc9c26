"""`heliograph account import`, `applications` and `origin`: how accounts come about."""

import sys
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlencode

import click

from cli.admin.account_retirement import account, counted, links_stop
from cli.admin.accounts import find, named
from cli.admin.member_groups import group_id_of
from cli.client.admin_client import AdminClient, Target, admin, target_options
from cli.client.output import Failure, json_option, note, print_fields, print_json, print_table

IMPORT: Final = "/v1/admin/accounts/import"
APPLICATIONS: Final = "/v1/admin/applications"
PAGE_MAX: Final = 100  # applications per page of the API
EXEMPTIONS: Final = {
    "admin": "is an admin",
    "moderator": "is a moderator",
    "leader": "leads a group",
    "uncertain": "may be the person of a line",
}


# --- lists of people -----------------------------------------------------------------------------------
@account.command("import")
@click.argument("file", type=click.Path(path_type=Path), metavar="FILE")
@click.option("--create", is_flag=True, help="Create the accounts. Without it, only show what was found.")
@click.option(
    "--days", type=click.IntRange(1, 365), default=90, show_default=True, help="Days until the links expire."
)
@click.option("--table", type=click.Path(path_type=Path), help="Also write the links to this CSV file.")
@click.option(
    "--members-only",
    type=click.Choice(("set", "lock")),
    help="Hide the accounts from visitors and other servers. With `lock`, their owners cannot undo it.",
)
@click.option("--group-column", metavar="HEADING", help="Add the people to the groups in this column.")
@click.option("--split-groups", is_flag=True, help='Read a cell such as "7a, Choir" as several groups.')
@click.option(
    "--confirm",
    multiple=True,
    metavar="LINE:USERNAME",
    help="Confirm that an account that matches only by name is the person of this line. Can be repeated.",
)
@click.option(
    "--confirm-imported",
    is_flag=True,
    help="Confirm all matches with accounts of earlier imports whose name no other account or line has.",
)
@click.option(
    "--missing",
    type=click.Choice(("retire", "remove")),
    help="Retire the members of --missing-from who are not in the list, or remove them from those groups.",
)
@click.option(
    "--missing-from", multiple=True, metavar="GROUP", help="A group that the list covers. Can be repeated."
)
@click.option(
    "--confirm-missing",
    default="",
    metavar="CODE",
    help="Confirm the missing people with the code of the preview. Otherwise, --create asks.",
)
@target_options
@json_option
def import_list(
    target: Target, file: Path, create: bool, days: int, table: Path | None, members_only: str | None,
    group_column: str | None, split_groups: bool, confirm: tuple[str, ...], confirm_imported: bool,
    missing: str | None, missing_from: tuple[str, ...], confirm_missing: str, as_json: bool,
) -> None:  # fmt: skip
    """Create accounts for the people of a CSV file, with a link and a one-time password for each.

    The file needs headings such as "first name" and "last name", or "Vorname" and "Nachname". People of an
    earlier import are recognised, so the same list can be imported again.
    """
    if table is not None and not create:
        raise click.UsageError("--table requires --create")
    if split_groups and not group_column:
        raise click.UsageError("--split-groups requires --group-column")
    if bool(missing) != bool(missing_from) or (confirm_missing and not missing):
        raise click.UsageError("give both --missing and --missing-from")
    try:
        data = file.read_bytes()
    except OSError as error:
        raise Failure(f"{file} cannot be read: {error.strerror}") from None
    with admin(target) as client:
        choices = {"members_only": members_only, "group_column": group_column, "confirm": ",".join(confirm)}
        choices["confirm_imported"] = "true" if confirm_imported else None
        choices["split_groups"] = "true" if split_groups else None
        choices |= {"days": str(days), "missing": missing}
        choices["missing_from"] = ",".join(group_id_of(client, name) for name in missing_from)
        if create and missing and not confirm_missing:
            confirm_missing = _ask_about_missing(_send(client, data, choices))
        choices |= {"create": "true" if create else "false", "confirm_missing": confirm_missing}
        report = _send(client, data, choices)
    if table is not None:
        _write(table, report["people"])
    if as_json:
        print_json(report)
    else:
        _print_report(report, group_column or "")


def _send(client: AdminClient, data: bytes, choices: dict[str, str | None]) -> dict[str, Any]:
    query = urlencode({name: value for name, value in choices.items() if value})
    return client.send("POST", f"{IMPORT}?{query}", dict, data, "text/csv")


def _ask_about_missing(preview: dict[str, Any]) -> str:
    """Return the confirmation, if one is needed. Exits if the answer is no."""
    if (missing := preview.get("missing")) is None:
        raise Failure("nothing was imported: this node runs an older version, which has no --missing")
    if missing["unreadable_lines"] or not missing["people"]:
        return ""  # The node names an unreadable line.
    _note_missing(missing)
    if not sys.stdin.isatty():
        code = missing["confirmation"]
        raise click.UsageError(f"there is no terminal for the confirmation; use --confirm-missing {code}")
    click.confirm(f"{missing['action'].capitalize()} {_whom(missing)}?", abort=True, err=True)
    return str(missing["confirmation"])


def _whom(missing: dict[str, Any]) -> str:
    accounts = counted(len(missing["people"]), "account")
    return accounts if missing["action"] == "retire" else f"{accounts} from these groups"


def _note_missing(missing: dict[str, Any]) -> None:
    for person in (*missing["exempt"], *missing["people"]):
        who = f"{person['display_name']} ({person['username']}; {', '.join(person['groups'])})"
        if person["exemption"]:
            note(f"unchanged: {who} {EXEMPTIONS[person['exemption']]}")
        else:
            note(f"missing: {who}" + (f"; {links_stop(links)}" if (links := person["guest_links"]) else ""))


def _print_missing(missing: dict[str, Any], *, is_done: bool) -> None:
    if is_done:
        note(f"{missing['action']}d: {_whom(missing)}")
        return
    _note_missing(missing)
    if lines := ", ".join(map(str, missing["unreadable_lines"])):
        note(f"nothing can be imported with --missing until these lines are corrected: {lines}")
    elif missing["people"]:
        note(f"--create --confirm-missing {missing['confirmation']} {missing['action']}s {_whom(missing)}")
    else:
        note(f"nobody will be {missing['action']}d")


def _print_report(report: dict[str, Any], group_column: str) -> None:
    create = report["created"]
    for column in report["columns"]:
        if column["heading"].casefold() not in ("", group_column.casefold()) and not column["meaning"]:
            note(f"the column “{column['heading']}” is not used")
    for problem in report["problems"]:
        note(f"line {problem['line']}: {problem['detail']}")
    if any(problem["code"] == "several_groups" for problem in report["problems"]):
        note("--split-groups splits such cells into several groups")
    rows = [
        (
            *(person["username"], person["display_name"], person["group"], person["state"]),
            *((person["password"], person["url"]) if create else ()),
        )
        for person in report["people"]
    ]
    columns = ("username", "name", "group", "account", *(("one-time password", "link") if create else ()))
    print_table(columns, rows, empty="nobody was found")
    _print_choices(report)
    if missing := report.get("missing"):
        _print_missing(missing, is_done=create)
    new = sum(person["state"] == "new" for person in report["people"])
    if create:
        note(f"{new} accounts were created, {len(rows) - new} exist already")
    else:
        note(f"read as {report['encoding']}; {new} accounts are new: --create creates them")


def _print_choices(report: dict[str, Any]) -> None:
    """Older nodes send none of these fields."""
    rows = [
        (
            *(group["name"], "new" if group["new"] else "exists", group["joining"]),
            *(", ".join(group["leaders"]), group["members"], group["added"]),
        )
        for group in report.get("groups", ())
    ]
    if rows:
        click.echo()
        print_table(("group", "state", "joining", "leaders", "members", "added"), rows, empty="")
    _print_matches(report.get("matches", []))
    if count := report.get("public_names"):
        note(f"{count} names will be public once these people have signed in; --members-only hides them")


def _print_matches(matches: list[dict[str, Any]]) -> None:
    confirmed = [match for match in matches if match["confirmed"]]
    lines, taken = {match["line"] for match in confirmed}, {match["username"] for match in confirmed}
    pending = [match for match in matches if match["line"] not in lines and match["username"] not in taken]
    for match in pending:
        line, username = match["line"], match["username"]
        present, listed = (", ".join(match[key]) or "no group" for key in ("account_groups", "groups"))
        note(
            f"line {line}: if {match['display_name']} ({listed}) is {username} (so far: {present}), "
            f"add --confirm {line}:{username}"
        )
    if pending:
        note("these accounts match only by name, and are neither added nor hidden until you confirm them")
        note("to give a new namesake their own account, enter a free name in a column “Username”")
    if count := sum(match["unambiguous"] for match in pending):
        note(f"--confirm-imported confirms all unambiguous matches from earlier imports ({count})")


def _write(table: Path, people: list[dict[str, Any]]) -> None:
    from node.features.sign_up.lists.writing import write_table

    names = ("display_name", "group", "username", "password", "url")
    rows = [("name", "group", "username", "one-time password", "link")]
    rows += [tuple(person[name] for name in names) for person in people if person["url"]]
    try:
        table.touch(0o600)  # whoever has a link can use the account
        table.write_bytes(write_table(rows))
    except OSError as error:
        raise Failure(f"{table} cannot be written: {error.strerror}") from None


# --- applications --------------------------------------------------------------------------------------
@account.group("applications", invoke_without_command=True)
@target_options
@json_option
@click.pass_context
def applications(context: click.Context, target: Target, as_json: bool) -> None:
    """List, approve and reject sign-ups that wait for approval."""
    if context.invoked_subcommand is not None:
        return
    with admin(target) as client:
        waiting = _applications(client)
    if as_json:
        print_json(waiting)
        return
    rows = [
        (
            application["username"],
            application["display_name"],
            application["created_at"][:10],
            application["email"],
            application["answer"],
        )
        for application in waiting
    ]
    print_table(("username", "name", "since", "email", "answer"), rows, empty="nobody waits for approval")


@applications.command("approve")
@click.argument("usernames", nargs=-1, metavar="USERNAME...")
@click.option("--all", "everybody", is_flag=True, help="Approve everybody who waits.")
@target_options
@json_option
def approve(target: Target, usernames: tuple[str, ...], everybody: bool, as_json: bool) -> None:
    """Approve accounts, so that their owners can sign in."""
    _decide(target, "approve", usernames, everybody, {}, as_json)


@applications.command("reject")
@click.argument("usernames", nargs=-1, metavar="USERNAME...")
@click.option("--all", "everybody", is_flag=True, help="Reject everybody who waits.")
@click.option("--reason", default="", help="The reason, which the applicants can read.")
@target_options
@json_option
def reject(target: Target, usernames: tuple[str, ...], everybody: bool, reason: str, as_json: bool) -> None:
    """Reject sign-ups. The accounts are deleted after a month."""
    _decide(target, "reject", usernames, everybody, {"reason": reason}, as_json)


def _decide(
    target: Target,
    what: str,
    usernames: tuple[str, ...],
    everybody: bool,
    fields: dict[str, str],
    as_json: bool,
) -> None:
    if bool(usernames) == everybody:
        raise click.UsageError("give USERNAMEs or --all")
    with admin(target) as client:
        waiting = {
            application["username"].lower(): application["user_id"] for application in _applications(client)
        }
        names = list(waiting) if everybody else [name.lower().removeprefix("@") for name in usernames]
        if unknown := [name for name in names if name not in waiting]:
            raise Failure(f"not waiting for approval: {', '.join(unknown)} (already approved or rejected?)")
        decided: list[str] = []
        skipped: list[str] = []
        for start in range(0, len(names), PAGE_MAX):
            ids = [waiting[name] for name in names[start : start + PAGE_MAX]]
            body = {"user_ids": ids, **fields}
            answer = client.post(f"{APPLICATIONS}/{what}", dict, body)
            decided += answer["user_ids"]
            for why in ("already_approved", "already_rejected", "not_found"):
                late = (name for name in names if waiting[name] in answer.get(why, ()))
                skipped += [f"{name}: {why.replace('_', ' ')}" for name in late]
    if as_json:
        print_json({"user_ids": decided})
    else:
        note(
            f"{len(decided)} accounts: {what}d" if what == "approve" else f"{len(decided)} accounts: rejected"
        )
    if skipped:
        raise Failure("; ".join(skipped))


def _applications(client: AdminClient) -> list[dict[str, Any]]:
    applications: list[dict[str, Any]] = []
    after: str | None = ""
    while after is not None:
        page: dict[str, Any] = client.get(APPLICATIONS, dict, after=after, limit=PAGE_MAX)
        applications += page["applications"]
        after = page["next"]
    return applications


# --- who invited whom ----------------------------------------------------------------------------------
@account.command("origin")
@named
@click.option("--tree", is_flag=True, help="Also show whom the invited people invited.")
@target_options
@json_option
def origin(target: Target, username: str | None, user_id: str | None, tree: bool, as_json: bool) -> None:
    """Show who invited a user, which texts the user accepted, and whom the user invited."""
    with admin(target) as client:
        root = _origin(client, find(client, username, user_id)["id"])
        if tree:
            _grow(client, root, {root["id"]})
    if as_json:
        print_json(root)
        return
    accepted = ", ".join(
        f"version {acceptance['version']} on {acceptance['at'][:10]}" for acceptance in root["accepted"]
    )
    print_fields(
        {
            "username": root["username"],
            "since": root["created_at"],
            "invited by": root["invited_by"] or "(nobody)",
            "group": root["group"] or "(none)",
            "accepted": accepted or "(nothing)",
        }
    )
    print_table(("invited", "since", "state"), _lines(root, 0), empty="has invited nobody")


def _origin(client: AdminClient, user: str) -> dict[str, Any]:
    return client.get(f"/v1/admin/accounts/{user}/origin", dict)


def _grow(client: AdminClient, inviter: dict[str, Any], seen: set[str]) -> None:
    """Replace each number of invited people by these people."""
    for invitee in inviter["invited"]:
        if invitee["invited"] and invitee["id"] not in seen:
            seen.add(invitee["id"])
            below = _origin(client, invitee["id"])
            _grow(client, below, seen)
            invitee["people"] = below["invited"]


def _lines(inviter: dict[str, Any], depth: int) -> list[tuple[str, str, str]]:
    lines = []
    for invitee in inviter["invited"]:
        lines.append(("· " * depth + invitee["username"], invitee["created_at"][:10], invitee["state"]))
        lines += _lines({"invited": invitee.get("people", ())}, depth + 1)
    return lines


__all__ = ["account"]
