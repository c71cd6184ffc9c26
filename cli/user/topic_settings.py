"""`heliograph topic create` and `change`: who may use a topic, and how long it keeps records."""

from collections.abc import Callable
from typing import Any, Final
from urllib.parse import quote

import click

from cli.client.api_client import ApiClient, api_command
from cli.client.output import called, json_option, print_result

PATH: Final = "/v1/topics"
KEEP_S_MIN: Final = 60
DAY_S: Final = 86400


def settings_options[F: Callable[..., Any]](*, is_new: bool) -> Callable[[F], F]:
    """Return the options that both commands have. Those of a new topic have defaults; a change leaves the
    others as they are."""

    def usual(value: Any) -> dict[str, Any]:
        return {"default": value, "show_default": True} if is_new else {}

    options = [
        click.option("--description", default="" if is_new else None, help="What the topic is for."),
        click.option(
            "--readers",
            type=click.Choice(["owner", "members", "everyone"]),
            help="Who may read: only you, everybody with an account, or also visitors.",
            **usual("owner"),
        ),
        click.option(
            "--writers", type=click.Choice(["owner", "members"]), help="Who may write.", **usual("owner")
        ),
        click.option(
            "--reader", "reading", multiple=True, metavar="USERNAME", help="May read, too. Repeat for more."
        ),
        click.option(
            "--writer", "writing", multiple=True, metavar="USERNAME", help="May write, too. Repeat for more."
        ),
        click.option(
            "--keep-days", type=click.FloatRange(0.001, 36500), help="Older records are deleted.", **usual(7)
        ),
        click.option(
            "--keep-mib",
            type=click.IntRange(1),
            help="The oldest records of a partition beyond this size are deleted.",
            **usual(64),
        ),
        click.option(
            "--newest-per-key/--every-record",
            default=False if is_new else None,
            help="Keep only the newest record of each key.",
        ),
    ]

    def decorate(command: F) -> F:
        for option in reversed(options):
            command = option(command)
        return command

    return decorate


@click.command("create")
@click.argument("name")
@click.option(
    "--partitions",
    type=click.IntRange(1, 64),
    default=1,
    show_default=True,
    help="Records are only in order within a partition. Cannot be changed.",
)
@settings_options(is_new=True)
@api_command
@json_option
def create(
    api: ApiClient,
    name: str,
    partitions: int,
    reading: tuple[str, ...],
    writing: tuple[str, ...],
    as_json: bool,
    **settings: Any,
) -> None:
    """Create a topic."""
    people = {"reader_ids": _ids(api, reading), "writer_ids": _ids(api, writing)}
    body = {"name": name, "partitions": partitions, **people, **_fields(settings)}
    created: dict[str, Any] = api.call("POST", PATH, dict, json=body)
    print_result(created, f"created; write to it with {called()} topic write {name}", as_json)


@click.command("change")
@click.argument("name")
@settings_options(is_new=False)
@click.option(
    "--remove",
    "removed",
    multiple=True,
    metavar="USERNAME",
    help="Undo --reader and --writer. Repeat for more.",
)
@api_command
@json_option
def change(
    api: ApiClient,
    name: str,
    reading: tuple[str, ...],
    writing: tuple[str, ...],
    removed: tuple[str, ...],
    as_json: bool,
    **settings: Any,
) -> None:
    """Change the given settings of a topic, and no others."""
    path, body = f"{PATH}/{quote(name, safe='')}", _fields(settings)
    if reading or writing or removed:
        before, gone = api.call("GET", path, dict), _ids(api, removed)
        for field, added in (("reader_ids", reading), ("writer_ids", writing)):
            body[field] = [user for user in [*before[field], *_ids(api, added)] if user not in gone]
    if not body:
        raise click.UsageError("say what to change; --help lists the options")
    changed: dict[str, Any] = api.call("PATCH", path, dict, json=body)
    print_result(changed, f"the topic {name} is changed", as_json)


def _ids(api: ApiClient, usernames: tuple[str, ...]) -> list[str]:
    return [api.user_named(name).id for name in usernames]


def _fields(settings: dict[str, Any]) -> dict[str, Any]:
    """Return the options that were given, as fields of the API."""
    fields = {name: value for name, value in settings.items() if value is not None}
    if (days := fields.pop("keep_days", None)) is not None:
        fields["keep_s"] = max(KEEP_S_MIN, int(days * DAY_S))
    if (mib := fields.pop("keep_mib", None)) is not None:
        fields["keep_bytes"] = mib << 20
    return fields
