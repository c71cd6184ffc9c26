"""`heliograph topic groups`, `lag` and `reset-group`: how far the programs are that read topics."""

import time
from typing import Any, Final
from urllib.parse import quote

import click

from cli.client.admin_client import Target, admin, target_options
from cli.client.api_client import ApiClient, api_command
from cli.client.output import (
    FAILED,
    WATCH_INTERVAL_S,
    Failure,
    json_option,
    note,
    print_json,
    print_table,
    watch_option,
)

HIDDEN: Final = "–"


@click.command("groups")
@click.argument("topic")
@json_option
@watch_option
@api_command
def groups(api: ApiClient, topic: str, as_json: bool, watch: bool) -> None:
    """Show the progress of the groups that read a topic.

    LAG is the number of records that a group has not confirmed yet, and COMMITTED is when it confirmed some
    last. Owners of a topic see all groups, others see their own.
    """
    while True:
        try:
            listed = api.call("GET", f"/v1/topics/{quote(topic, safe='')}/groups", dict)["groups"]
        except Failure as failure:
            if not watch or failure.exit_code == FAILED:
                raise
            note(failure.message)  # the node may come back
        else:
            if watch and not as_json:
                click.clear()
            print_json(listed) if as_json else _show(listed)
        if not watch:
            return
        try:
            time.sleep(WATCH_INTERVAL_S)
        except KeyboardInterrupt:
            return


def _show(listed: list[dict[str, Any]]) -> None:
    rows: list[tuple[Any, ...]] = []
    for group in listed:
        names = {member["member"]: member["name"] or member["member"] for member in group["members"]}
        owner = group["owner"]["username"] if group["owner"] else HIDDEN
        head = group["name"], group["kind"], owner
        rows += [
            (
                *(*head, log["partition"], log["next"], log["lag"]),
                *(_moment(log["committed_at"]), names.get(log["member"], HIDDEN)),
            )
            for log in group["partitions"]
        ] or [(*head, *(HIDDEN,) * 4, ", ".join(names.values()) or HIDDEN)]
        if group["unfinished"] or group["given_up"]:
            text = f"{group['unfinished']} taken or waiting, {group['given_up']} given up"
            rows.append((*head, *(HIDDEN,) * 4, text))
    columns = ("group", "kind", "owner", "partition", "next", "lag", "committed", "member")
    print_table(columns, rows, empty="no group reads this topic")


def _moment(at: str | None) -> str:
    return f"{at[:19]}Z" if at else "never"


@click.command("lag")
@click.option(
    "--limit", type=click.IntRange(1, 1000), default=20, show_default=True, help="Maximum number of groups."
)
@target_options
@json_option
def lag(target: Target, limit: int, as_json: bool) -> None:
    """Show which groups of all accounts are behind.

    For operators: the slowest group comes first. LAG is the number of records that a group has not confirmed
    yet, and COMMITTED is when it confirmed some last.
    """
    with admin(target) as client:
        listed = client.get("/v1/admin/topic-groups", dict, limit=limit)["groups"]
    if as_json:
        print_json(listed)
        return
    rows = [
        (
            *(group["topic"], group["name"], group["kind"], group["owner"], group["lag"]),
            *(_moment(group["committed_at"]), HIDDEN if group["members"] is None else group["members"]),
        )
        for group in listed
    ]
    columns = ("topic", "group", "kind", "owner", "lag", "committed", "members")
    print_table(columns, rows, empty="no group is behind")


@click.command("reset-group")
@click.argument("topic")
@click.argument("group")
@click.argument("start", metavar="FROM")
@api_command
def reset_group(api: ApiClient, topic: str, group: str, start: str) -> None:
    """Set the position from which a group continues to read.

    FROM is `first`, `now`, a time such as 2027-01-15T08:00:00Z, or offsets such as 0:42,1:17. Members have to
    join again, as after any other pause.
    """
    path = f"/v1/topics/{quote(topic, safe='')}/groups/{quote(group, safe='')}/reset"
    api.call("POST", path, type(None), json={"from": start})
    note(f"{group} continues from {start}")
