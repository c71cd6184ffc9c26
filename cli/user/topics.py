"""`heliograph topic …`: topics, an event log for programs.

Records are lines: of JSON values, or with `--json` of whole records. So commands can be joined with pipes.
"""

import os
import sys
from collections.abc import Iterator
from pathlib import Path
from select import select
from typing import Any, Final
from urllib.parse import quote
from uuid import uuid4

import click
import msgspec

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient, api_command
from cli.client.confirmation import confirm
from cli.client.output import (
    Failure,
    called,
    json_option,
    note,
    print_json,
    print_json_line,
    print_table,
    printable,
)
from cli.client.retries import steady
from cli.user.topic_groups import groups, lag, reset_group
from cli.user.topic_settings import PATH, change, create

LINES_MAX: Final = 1000  # of a request
BYTES_MAX: Final = 512 << 10  # of the lines of a request, unless one is longer
READ_BYTES: Final = 64 << 10  # from standard input
GATHER_S: Final = 0.05  # after the first line; those that arrive meanwhile are sent with it
WAIT_S: Final = 25  # of a request for new records
ANSWER_S: Final = 40.0  # then the node is taken for lost
FILE_BYTES_MAX: Final = 64 << 20  # that nodes accept
READ_FIELDS: Final = ("partition", "offset")  # what records have after they were written


@click.group()
def topic() -> None:
    """Write and read topics: ordered records for bots, dashboards and other programs."""


for command in (create, change, groups, lag, reset_group):
    topic.add_command(command)


@topic.command("list")
@api_command
@json_option
def list_topics(api: ApiClient, as_json: bool) -> None:
    """List your topics, and those of the site."""
    topics: list[dict[str, Any]] = api.call("GET", PATH, dict)["topics"]
    if as_json:
        print_json(topics)
        return
    columns = ("name", "partitions", "readers", "writers", "records", "description")
    rows = [
        (
            *(listed["name"], listed["partitions"], listed["readers"]),
            listed["writers"] if listed["owner"] else "the site",
            *(_records(listed), listed["description"]),
        )
        for listed in topics
    ]
    print_table(columns, rows, empty=f"you have no topics; create one with {called()} topic create NAME")


def _records(topic: dict[str, Any]) -> str:
    return str(sum(log["next"] - log["first"] for log in topic["offsets"])) if topic["offsets"] else ""


@topic.command("delete")
@click.argument("name")
@click.option("--reason", default="", help="For moderators, who delete topics of others: the owner reads it.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@api_command
def delete(api: ApiClient, name: str, reason: str, yes: bool) -> None:
    """Delete a topic with all its records."""
    confirm(f"Delete the topic {name} with all its records?", yes)
    if reason:
        decision = {"kind": "topic", "id": name, "actions": ["delete"], "reason": reason}
        api.call("POST", "/v1/admin/decisions", dict, json=decision)
    else:
        api.call("DELETE", _path(name), type(None))
    note(f"the topic {name} is deleted")


# --- writing -------------------------------------------------------------------------------------------
@topic.command("write")
@click.argument("name")
@click.argument("values", nargs=-1)
@click.option("--key", help="Records with the same key stay in order.")
@click.option(
    "--json", "as_json", is_flag=True, help="Lines are whole records, as `read --json` prints them."
)
@click.option(
    "--file",
    "files",
    multiple=True,
    metavar="FIELD=PATH",
    help="Store a file, and write its URL as this field of the value. Repeat for more.",
)
@api_command
def write(
    api: ApiClient,
    name: str,
    values: tuple[str, ...],
    key: str | None,
    as_json: bool,
    files: tuple[str, ...],
) -> None:
    """Write VALUES to a topic, or the lines of standard input.

    Each is a JSON value; anything else is written as a text. A record is written once, even if a node is lost
    meanwhile.
    """
    if as_json and key is not None:
        raise click.UsageError("with --json, records have their own keys")
    api.learn_others()
    if files and not values:
        values = ("{}",)
    count = 0
    for lines in [list(values)] if values else _batches(_lines()):
        records = [_record(line, key, as_json) for line in lines]
        if files:
            _add_files(api, name, records, files)
        # The same key for each attempt, so that records are written once.
        headers = {"Idempotency-Key": str(uuid4())}
        answer = steady(api, "POST", f"{_path(name)}/records", json={"records": records}, headers=headers)
        if not answer.is_success:
            error = failure(answer.status_code, answer.content)
            done = f"; {count} records were written before" if count else ""
            raise Failure(error.message + done, error.exit_code)
        count += len(records)
    note(f"{count} record{'' if count == 1 else 's'} written")


def _record(line: str, key: str | None, is_record: bool) -> dict[str, Any]:
    try:
        value = msgspec.json.decode(line)
    except msgspec.DecodeError as error:
        if is_record:
            raise click.UsageError(f"{line[:60]!r} is not JSON: {error}") from None
        if line.lstrip().startswith(("{", "[")):
            note(f"{line[:60]!r} is not JSON, so it is written as a text: {error}")
        value = line
    if not is_record:
        return {"value": value} if key is None else {"value": value, "key": key}
    if not isinstance(value, dict):
        raise click.UsageError(f'{line[:60]!r} is not a record, such as {{"key": "a", "value": 1}}')
    return {field: content for field, content in value.items() if field not in READ_FIELDS}


def _add_files(api: ApiClient, name: str, records: list[dict[str, Any]], files: tuple[str, ...]) -> None:
    """Store files (FIELD=PATH), and add their URLs to the values of the records."""
    for record in records:
        if not isinstance(record.setdefault("value", {}), dict):
            raise click.UsageError("with --file, a value must be a JSON object")
    contents = [(field, _content(path)) for field, _, path in (file.partition("=") for file in files)]
    for field, content in contents:
        headers = {"Idempotency-Key": str(uuid4())}
        answer = steady(api, "POST", f"{_path(name)}/files", content=content, headers=headers)
        if not answer.is_success:
            raise failure(answer.status_code, answer.content)
        for record in records:
            record["value"][field] = msgspec.json.decode(answer.content)["url"]


def _content(path: str) -> bytes:
    if not path:
        raise click.UsageError("--file: expected FIELD=PATH, such as photo=goal.jpg")
    try:
        if (size := Path(path).stat().st_size) > FILE_BYTES_MAX:
            raise click.UsageError(f"{path} has {size} bytes; at most {FILE_BYTES_MAX} are allowed")
        return Path(path).read_bytes()
    except OSError as error:
        raise click.UsageError(f"{path}: {error.strerror}") from None


def _lines() -> Iterator[str | None]:
    """Yield the lines of standard input; None when there are none at the moment."""
    unfinished = b""
    for data in _input():
        *lines, unfinished = (unfinished + data).split(b"\n")
        yield from (_text(line) for line in lines if line.strip())
        if not data:
            yield None
    if unfinished.strip():
        yield _text(unfinished)


def _input() -> Iterator[bytes]:
    """Standard input as it arrives; b"" whenever nothing comes for GATHER_S."""
    try:
        descriptor = sys.stdin.fileno()
    except OSError:  # it is no file
        yield sys.stdin.buffer.read()
        return
    while True:
        if not select([descriptor], [], [], GATHER_S)[0]:
            yield b""
            select([descriptor], [], [])
        data = os.read(descriptor, READ_BYTES)
        if not data:
            return
        yield data


def _text(line: bytes) -> str:
    try:
        return line.strip(b"\r").decode()
    except UnicodeDecodeError as error:
        raise click.UsageError(f"{line[:60]!r} is not UTF-8: {error}") from None


def _batches(lines: Iterator[str | None]) -> Iterator[list[str]]:
    batch: list[str] = []
    size = 0
    for line in lines:
        if batch and (line is None or len(batch) == LINES_MAX or size + len(line) > BYTES_MAX):
            yield batch
            batch, size = [], 0
        if line is not None:
            batch.append(line)
            size += len(line)
    if batch:
        yield batch


# --- reading -------------------------------------------------------------------------------------------
@topic.command("read")
@click.argument("name")
@click.option("--follow", is_flag=True, help="Wait for new records, until you press Ctrl-C.")
@click.option(
    "--from",
    "start",
    default="first",
    show_default=True,
    help="first, now, a time such as 2027-01-15T08:00:00Z, or the position that `read` printed.",
)
@click.option("--key", "keys", multiple=True, help="Only records with this key. Repeat for more.")
@click.option("--partition", type=click.IntRange(0), help="Only records of this partition.")
@click.option("--limit", type=click.IntRange(1), help="Stop after so many records.")
@click.option("--json", "as_json", is_flag=True, help="Print whole records as JSON, one in each line.")
@api_command
def read(
    api: ApiClient,
    name: str,
    follow: bool,
    start: str,
    keys: tuple[str, ...],
    partition: int | None,
    limit: int | None,
    as_json: bool,
) -> None:
    """Print the records of a topic. Continues at another node if one is lost."""
    query: dict[str, Any] = {"from": start, "key": list(keys), "wait": WAIT_S if follow else 0}
    if partition is not None:
        query["partition"] = partition
    api.learn_others()
    count = 0
    while True:
        if limit is not None:
            query["limit"] = min(1000, limit - count)
        answer = steady(api, "GET", f"{_path(name)}/records", params=query, timeout=ANSWER_S)
        if not answer.is_success:
            raise failure(answer.status_code, answer.content)
        page = msgspec.json.decode(answer.content, type=dict[str, Any])
        for record in page["records"]:
            if as_json:
                print_json_line(record)
            else:
                click.echo(_shown(record))
        sys.stdout.flush()
        count += len(page["records"])
        query["from"] = page["next"]
        if (limit is not None and count >= limit) or not (follow or page["more"]):
            break
    note(f"continue with --from {page['next']}" if count else "there are no records")


def _shown(record: dict[str, Any]) -> str:
    value = record.get("value", record.get("value_base64"))
    text = value if isinstance(value, str) else msgspec.json.encode(value).decode()
    key = record["key"] if record["key"] is not None else record.get("key_base64", "-")
    kind = f"{printable(record['headers']['type'])}  " if record["headers"].get("type") else ""
    return f"{record['time'][:19]}Z  {printable(key)}  {kind}{printable(text)}"


def _path(name: str) -> str:
    return f"{PATH}/{quote(name, safe='')}"
