"""`heliograph account …`: manages accounts through a running node's admin listener.

Passwords come from a prompt or from standard input, never from the command line, which other users of the
machine can read.
"""

import sys
from typing import Any

import click

from cli.admin.member_groups import group_id_of
from cli.client.admin_client import AdminClient, Target, admin, target_options
from cli.client.output import Failure, called, json_option, note, print_fields, print_json, print_table
from cli.client.output import size as size_of
from cli.client.secret_input import ask_password

ROLES = ("user", "moderator", "admin")
STATES = ("active", "waiting", "suspended", "retired", "deleted")
PATH = "/v1/admin/accounts"
PAGE_MAX = 100  # accounts per page of the API


@click.group()
def account() -> None:
    """Create, import, list, show, export, suspend, retire and delete accounts."""


def named(command: Any) -> Any:
    """Adds the USERNAME argument, and `--id ID` as an alternative."""
    command = click.option("--id", "user_id", metavar="ID", help="The account's id instead of its username.")(
        command
    )
    return click.argument("username", required=False)(command)


def password_option(command: Any) -> Any:
    return click.option(
        "--password-stdin", is_flag=True, help="Read the password from the first line of standard input."
    )(command)


def find(client: AdminClient, username: str | None, user_id: str | None) -> dict[str, Any]:
    """Look an account up. Exits with code 3 if there is none."""
    if (username is None) == (user_id is None):
        raise click.UsageError("give USERNAME or --id ID")
    if user_id is not None:
        if not (user_id.isascii() and user_id.isdecimal()):
            raise click.UsageError(f"--id {user_id!r}: an id is a decimal number")
        return client.get(f"/v1/admin/accounts/{user_id}", dict)
    return client.account_named(username or "")


def print_account(account: dict[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(account)
    else:
        print_fields({name.replace("_", " "): value for name, value in account.items()})


@account.command("create")
@click.argument("username")
@click.option("--display-name", default="", help="The name that others see.")
@click.option(
    "--role", type=click.Choice(ROLES), default="user", show_default=True, help="The account's role."
)
@password_option
@click.option("--no-password", is_flag=True, help="Its owner will sign in at the identity provider.")
@target_options
@json_option
def create(
    target: Target,
    username: str,
    display_name: str,
    role: str,
    password_stdin: bool,
    no_password: bool,
    as_json: bool,
) -> None:
    """Create an account. The sign-up limit does not apply."""
    if no_password and password_stdin:
        raise click.UsageError("give --no-password or --password-stdin, not both")
    with admin(target) as client:
        password = None if no_password else ask_password(password_stdin)
        body = {"username": username, "password": password, "display_name": display_name, "role": role}
        print_account(client.post("/v1/admin/accounts", dict, body), as_json)
    if no_password:
        note(f"`{called()} oidc link {username}` makes the link with which its owner signs in")


@account.command("show")
@named
@target_options
@json_option
def show(target: Target, username: str | None, user_id: str | None, as_json: bool) -> None:
    """Show an account."""
    with admin(target) as client:
        print_account(find(client, username, user_id), as_json)


@account.command("list")
@click.option("--name", default="", help="Only accounts whose names contain this.")
@click.option("--role", type=click.Choice(ROLES), help="Only accounts with this role.")
@click.option("--state", type=click.Choice(STATES), help="Only accounts in this state.")
@click.option("--group", metavar="GROUP", help="Only members of the group with this name or id.")
@click.option("--absent-since", metavar="YYYY-MM-DD", help="Only accounts with no known sign-in since then.")
@click.option("--limit", type=click.IntRange(min=1), default=100, show_default=True, help="Maximum number.")
@click.option(
    "--after",
    default="",
    metavar="USERNAME",
    help="Continue after this username, the `next` of the last page.",
)
@click.option("--all", "everybody", is_flag=True, help="List all accounts; --limit does not apply.")
@target_options
@json_option
def list_accounts(
    target: Target,
    name: str,
    role: str | None,
    state: str | None,
    group: str | None,
    absent_since: str | None,
    limit: int,
    after: str,
    everybody: bool,
    as_json: bool,
) -> None:
    """List accounts by username. With --json: {accounts, next}."""
    accounts: list[dict[str, Any]] = []
    following: str | None = after
    with admin(target) as client:
        filters = {"group_id": group and group_id_of(client, group), "absent_since": absent_since}
        while following is not None and (everybody or len(accounts) < limit):
            size = PAGE_MAX if everybody else min(PAGE_MAX, limit - len(accounts))
            query = {"name": name, "role": role, "state": state, "after": following, "limit": size}
            page: dict[str, Any] = client.get(PATH, dict, **query, **filters)
            accounts += page["accounts"]
            following = page["next"]
    if as_json:
        print_json({"accounts": accounts, "next": following})
        return
    rows = [
        (
            *(account["username"], account["display_name"], account["role"], _state(account)),
            *("yes" if account["private"] else "no", account["posts"], size_of(account["original_bytes"])),
            *(account["created_at"][:10], (account.get("last_sign_in_at") or "")[:10], account["id"]),
        )
        for account in accounts
    ]
    columns = (
        "username", "name", "role", "state", "private", "posts", "originals", "since", "signed in", "id",
    )  # fmt: skip
    print_table(columns, rows, empty="no account matches")
    if following is not None:
        note(f"there are more; continue with --after {following}, or use --all")


def _state(account: dict[str, Any]) -> str:
    if not account.get("retired"):
        return str(account["state"])
    return "retired" if account["state"] == "active" else f"{account['state']}, retired"


@account.command("suspend")
@named
@click.option("--reason", default="", help="Why; the member reads it when signing in.")
@target_options
@json_option
def suspend(target: Target, username: str | None, user_id: str | None, reason: str, as_json: bool) -> None:
    """Hide an account and end its sessions. Its content is kept, and the member can appeal.

    If the site federates, Mastodon deletes a suspended member's posts and follows there after 30 days."""
    with admin(target) as client:
        user = find(client, username, user_id)
        suspended = client.post(f"/v1/admin/accounts/{user['id']}/suspend", dict, {"reason": reason})
    print_account(suspended, as_json)
    if reason and "suspension_reason" not in suspended:
        note("the reason was not saved: this node runs an older version; repeat this after the upgrade")


@account.command("unsuspend")
@named
@target_options
@json_option
def unsuspend(target: Target, username: str | None, user_id: str | None, as_json: bool) -> None:
    """Make a suspended account visible again."""
    with admin(target) as client:
        user = find(client, username, user_id)
        print_account(client.post(f"/v1/admin/accounts/{user['id']}/unsuspend", dict), as_json)


@account.command("role")
@named
@click.option("--role", type=click.Choice(ROLES), required=True, help="The new role.")
@target_options
@json_option
def role(target: Target, username: str | None, user_id: str | None, role: str, as_json: bool) -> None:
    """Change an account's role. It takes effect with the account's next request."""
    with admin(target) as client:
        user = find(client, username, user_id)
        print_account(client.post(f"/v1/admin/accounts/{user['id']}/role", dict, {"role": role}), as_json)


@account.command("members-only")
@click.argument("action", type=click.Choice(("set", "lock", "unlock")))
@click.argument("usernames", nargs=-1, required=True, metavar="USERNAME...")
@target_options
@json_option
def members_only(target: Target, action: str, usernames: tuple[str, ...], as_json: bool) -> None:
    """Hide accounts from visitors and other servers. With --json: {accounts}.

    After `set`, their owners can undo it; after `lock`, they cannot. `unlock` leaves the accounts hidden.
    Follows to and from other servers end, and these servers may keep profiles and older posts.
    """
    with admin(target) as client:
        user_ids = [client.account_named(username)["id"] for username in usernames]
        accounts = [client.post(f"{PATH}/{user}/members-only", dict, {"action": action}) for user in user_ids]
    if as_json:
        print_json({"accounts": accounts})
        return
    keys = ("members_only", "members_only_locked")
    rows = [(account["username"], *("yes" if account[key] else "no" for key in keys)) for account in accounts]
    print_table(("username", "members only", "locked"), rows, empty="no account was named")


@account.command("password")
@named
@password_option
@target_options
def password(target: Target, username: str | None, user_id: str | None, password_stdin: bool) -> None:
    """Set a new password for an account, and end all its sessions."""
    with admin(target) as client:
        user = find(client, username, user_id)
        body = {"password": ask_password(password_stdin)}
        client.post(f"/v1/admin/accounts/{user['id']}/password", type(None), body)
        note(f"the password of {user['username']} is changed; all sessions have ended")


def tell_deletion(client: AdminClient, user: dict[str, Any]) -> None:
    try:
        preview = client.get(f"{PATH}/{user['id']}/deletion", dict)
    except Failure as failure:  # Nodes before version 1.3 have no preview.
        return note(f"cannot say what would be deleted: {failure.message}")
    deleted, kept = (
        ", ".join(f"{name.replace('_', ' ')}: {count}" for name, count in preview[part].items() if count)
        for part in ("deleted", "kept")
    )
    note(f"deleted: the profile, messages, contest entries, likes and comments{deleted and '; '}{deleted}")
    if kept:
        note(f"kept without descriptions, until somebody takes them over: {kept}")
    if kept or any(preview["deleted"][name] for name in ("albums", "events", "seasons")):
        note(f"instead, the owner can hand these over, or you can run: account retire {user['username']}")


@account.command("delete")
@named
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@target_options
def delete(target: Target, username: str | None, user_id: str | None, yes: bool) -> None:
    """Delete an account and all its content. Only a backup can bring it back.

    It first says what goes and what stays. The albums and events of groups stay if others have photos or
    bookings there, and so do seasons with entries. `account retire` keeps everything visible.
    """
    with admin(target) as client:
        user = find(client, username, user_id)
        tell_deletion(client, user)
        if not yes:
            if not sys.stdin.isatty():
                raise click.UsageError("there is no terminal for the confirmation; use --yes")
            words = f"Delete {user['username']} with {user['posts']} posts?"
            click.confirm(words, abort=True, err=True)
        client.post(f"/v1/admin/accounts/{user['id']}/delete", type(None))
        note(f"{user['username']} is deleted; its content is being deleted")


@account.command("recover")
@named
@click.option("--keep-second-factor", is_flag=True, help="Only the password is lost, not the phone.")
@target_options
@json_option
def recover(
    target: Target, username: str | None, user_id: str | None, keep_second_factor: bool, as_json: bool
) -> None:
    """Make a link with which somebody who cannot sign in sets a new password.

    The link works once, for a day. It also removes the second factor and passkeys. It works for the last
    admin, too.
    """
    with admin(target) as client:
        user = find(client, username, user_id)
        body = {"keep_second_factor": keep_second_factor}
        link = client.post(f"{PATH}/{user['id']}/recovery", dict, body)
        if as_json:
            print_json(link)
        else:
            click.echo(link["url"])
            note(f"only {user['username']} should get this link; it works once, until {link['expires_at']}")
