"""`heliograph group`: groups of members, such as classes and sections."""

import unicodedata
from collections.abc import Iterator
from typing import Any, Final

import click

from cli.client.admin_client import AdminClient, Target, admin, target_options
from cli.client.confirmation import confirm
from cli.client.output import NOT_FOUND, fail, json_option, note, print_json, print_result, print_table

GROUPS: Final = "/v1/groups"
SETTINGS: Final = "/v1/admin/group-settings"
BATCH: Final = 100  # the API's limit for pages, and for new members
JOINING: Final = click.Choice(("open", "on_request", "managed"))

group_argument = click.argument("name", metavar="GROUP")
usernames_argument = click.argument("usernames", metavar="USERNAME…", nargs=-1, required=True)


@click.group()
def group() -> None:
    """Make groups, such as classes, and change their members. GROUP is a name or an id."""


@group.command("list")
@click.option("--archived", is_flag=True, help="List the archived groups instead.")
@target_options
@json_option
def list_groups(target: Target, archived: bool, as_json: bool) -> None:
    """List the groups."""
    with admin(target) as client:
        groups = list(_entries(client, GROUPS, "groups", list="archived" if archived else "current"))
    if as_json:
        print_json(groups)
        return
    fields = ("id", "name", "joining", "member_count", "request_count")
    rows = [[entry[field] for field in fields] for entry in groups]
    print_table(("id", "name", "joining", "members", "requests"), rows, empty="no groups")


@group.command()
@click.argument("name")
@click.option("--description", default="", help="A text for the group's page.")
@click.option("--joining", type=JOINING, default="managed", show_default=True, help="How people join.")
@target_options
@json_option
def create(target: Target, name: str, description: str, joining: str, as_json: bool) -> None:
    """Make a group without members."""
    with admin(target) as client:
        created = client.post(GROUPS, dict, {"name": name, "description": description, "joining": joining})
    print_result(created, created["id"], as_json)


@group.command("set")
@group_argument
@click.option("--description", help="A text for the group's page.")
@click.option("--joining", type=JOINING, help="How people join. A group never becomes more open.")
@target_options
def set_fields(target: Target, name: str, description: str | None, joining: str | None) -> None:
    """Change a group's description, or how people join."""
    if description is None and joining is None:
        raise click.UsageError("give --description or --joining")
    _change(target, name, {"description": description, "joining": joining}, "changed")


@group.command()
@group_argument
@click.argument("new_name")
@target_options
def rename(target: Target, name: str, new_name: str) -> None:
    """Rename a group. It keeps its members, albums and events."""
    _change(target, name, {"name": new_name}, "renamed")


@group.command()
@group_argument
@click.option("--undo", is_flag=True, help="Use the group again.")
@target_options
def archive(target: Target, name: str, undo: bool) -> None:
    """Archive a group, which frees its name. Its members keep their albums."""
    _change(target, name, {"archived": not undo}, "in use again" if undo else "archived")


@group.command()
@group_argument
@click.option("--yes", is_flag=True, help="Do not ask.")
@target_options
def delete(target: Target, name: str, yes: bool) -> None:
    """Delete a group that has no albums or events."""
    with admin(target) as client:
        path = _path(client, name)
        confirm(f"Delete the group {name}?", yes)
        client.call("DELETE", path, type(None))
    note(f"deleted: {name}")


@group.command()
@group_argument
@click.option("--requests", is_flag=True, help="List the people who want to join instead.")
@target_options
@json_option
def members(target: Target, name: str, requests: bool, as_json: bool) -> None:
    """List a group's members."""
    with admin(target) as client:
        path = f"{_path(client, name)}/{'requests' if requests else 'members'}"
        people = list(_entries(client, path, "members"))
    if as_json:
        print_json(people)
        return
    rows = [
        (user["username"], user["display_name"], "yes" if person["leader"] else "", person["since"][:10])
        for person in people
        for user in [person["user"] or {"username": person["user_id"], "display_name": "(deleted)"}]
    ]
    print_table(("username", "name", "leader", "since"), sorted(rows), empty="nobody")


@group.command()
@group_argument
@usernames_argument
@click.option("--leader/--no-leader", default=None, help="Make them leaders, or ordinary members.")
@target_options
def add(target: Target, name: str, usernames: tuple[str, ...], leader: bool | None) -> None:
    """Add members, or accept their requests."""
    with admin(target) as client:
        path, ids = _path(client, name), [client.account_named(username)["id"] for username in usernames]
        for start in range(0, len(ids), BATCH):
            client.post(f"{path}/members", dict, {"user_ids": ids[start : start + BATCH], "leader": leader})
    note(f"in {name}: {', '.join(usernames)}")


@group.command()
@group_argument
@usernames_argument
@target_options
def remove(target: Target, name: str, usernames: tuple[str, ...]) -> None:
    """Remove members, or reject their requests."""
    with admin(target) as client:
        path, ids = _path(client, name), [client.account_named(username)["id"] for username in usernames]
        for user_id in ids:
            client.call("DELETE", f"{path}/members/{user_id}", type(None))
    note(f"not in {name}: {', '.join(usernames)}")


@group.command()
@click.argument("who", type=click.Choice(("admins", "moderators", "members")), required=False)
@target_options
@json_option
def makers(target: Target, who: str | None, as_json: bool) -> None:
    """Show or decide who may make groups. Admins always may."""
    with admin(target) as client:
        settings = client.call("PUT", SETTINGS, dict, {"makers": who}) if who else client.get(SETTINGS, dict)
    print_result(settings, settings["makers"], as_json)


def _change(target: Target, name: str, fields: dict[str, Any], outcome: str) -> None:
    with admin(target) as client:
        path = _path(client, name, only_archived=fields.get("archived") is False)
        note(f"{outcome}: {client.call('PATCH', path, dict, fields)['name']}")


def _path(client: AdminClient, name: str, *, only_archived: bool = False) -> str:
    return f"{GROUPS}/{group_id_of(client, name, only_archived=only_archived)}"


def group_id_of(client: AdminClient, name: str, *, only_archived: bool = False) -> str:
    """Return the id of a group. A name means an archived group only if no current one has it."""
    for kind in ("archived",) if only_archived else ("current", "archived"):
        groups = _entries(client, GROUPS, "groups", list=kind)
        ids = [entry["id"] for entry in groups if _folded(name) in (entry["id"], _folded(entry["name"]))]
        if len(ids) > 1:
            fail(f"several {kind} groups match {name}; use an id: {', '.join(ids)}")
        if ids:
            return str(ids[0])
    fail(f"there is no {'archived ' if only_archived else ''}group {name}", NOT_FOUND)


def _folded(name: str) -> str:
    return " ".join(unicodedata.normalize("NFKC", name).casefold().split())


def _entries(client: AdminClient, path: str, field: str, **query: str) -> Iterator[dict[str, Any]]:
    cursor = None
    while True:
        page = client.get(path, dict, cursor=cursor, limit=BATCH, **query)
        yield from page[field]
        if not (cursor := page["next_cursor"]):
            return
