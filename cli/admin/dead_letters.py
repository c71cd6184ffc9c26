"""`heliograph dead-letters …` and `heliograph media failed …`: retries or drops what failed permanently.

Dead letters are messages between partitions that their receiver refused; failed media jobs are photos that
could not be processed.
"""

from collections.abc import Iterator
from typing import Any, Final
from urllib.parse import quote

import click

from cli.admin.remake import remake
from cli.admin.video_jobs import jobs
from cli.client.admin_client import AdminClient, Target, admin, target_options
from cli.client.output import Failure, json_option, note, print_fields, print_json, print_table

PATH: Final = "/v1/admin/dead-letters"
MEDIA_PATH: Final = "/v1/admin/media/failed"


@click.group("dead-letters")
def dead_letters() -> None:
    """Show, retry and delete messages between partitions that were refused, and records of work queues that
    no program could process."""


@dead_letters.command("list")
@target_options
@json_option
def list_letters(target: Target, as_json: bool) -> None:
    """List all dead letters. Each is named PARTITION:NUMBER."""
    with admin(target) as client:
        letters = list(read_all(client, PATH, "letters"))
    if as_json:
        print_json(letters)
        return
    rows = [(row["id"], row["kind"], row["source"], row["at"], row["code"], row["detail"]) for row in letters]
    print_table(("letter", "kind", "from", "at", "code", "why"), rows, empty="there are no dead letters")


@dead_letters.command("show")
@click.argument("letter")
@target_options
@json_option
def show(target: Target, letter: str, as_json: bool) -> None:
    """Show a dead letter with its content."""
    with admin(target) as client:
        details: dict[str, Any] = client.get(f"{PATH}/{quote(letter, safe='')}", dict)
    if as_json:
        print_json(details)
    else:
        print_fields(details)


@dead_letters.command("retry")
@click.argument("letters", nargs=-1)
@click.option("--all", "all_of_them", is_flag=True, help="Every dead letter.")
@target_options
def retry(target: Target, letters: tuple[str, ...], all_of_them: bool) -> None:
    """Deliver refused messages again, for example after their cause was fixed."""
    with admin(target) as client:
        retry_or_drop(client, PATH, "letters", "id", letters, all_of_them, "retry", "delivered")


@dead_letters.command("drop")
@click.argument("letters", nargs=-1)
@click.option("--all", "all_of_them", is_flag=True, help="Every dead letter.")
@target_options
def drop(target: Target, letters: tuple[str, ...], all_of_them: bool) -> None:
    """Delete refused messages permanently."""
    with admin(target) as client:
        retry_or_drop(client, PATH, "letters", "id", letters, all_of_them, "drop", "dropped")


@click.group()
def media() -> None:
    """Retry or drop photos that could not be processed, make old ones again, and show the videos that are
    being encoded."""


media.add_command(jobs)
media.add_command(remake)


@media.group("failed")
def failed() -> None:
    """List, retry and drop photos that failed after all attempts (`media.job_attempts_max`)."""


@failed.command("list")
@target_options
@json_option
def list_failed(target: Target, as_json: bool) -> None:
    """List all failed jobs."""
    with admin(target) as client:
        failures = list(read_all(client, MEDIA_PATH, "failed"))
    if as_json:
        print_json(failures)
        return
    rows = [
        (m["media_id"], m["owner"] or m["owner_id"], m["attempts"], m["failed_at"], m["reason"])
        for m in failures
    ]
    print_table(("medium", "owner", "attempts", "failed at", "reason"), rows, empty="no media job has failed")


@failed.command("show")
@click.argument("medium")
@target_options
@json_option
def show_failed(target: Target, medium: str, as_json: bool) -> None:
    """Show a failed job."""
    with admin(target) as client:
        details: dict[str, Any] = client.get(f"{MEDIA_PATH}/{quote(medium, safe='')}", dict)
    if as_json:
        print_json(details)
    else:
        print_fields({name.replace("_", " "): value for name, value in details.items()})


@failed.command("retry")
@click.argument("media", nargs=-1)
@click.option("--all", "all_of_them", is_flag=True, help="Every failed job.")
@target_options
def retry_failed(target: Target, media: tuple[str, ...], all_of_them: bool) -> None:
    """Retry failed jobs now, with all attempts again."""
    with admin(target) as client:
        retry_or_drop(client, MEDIA_PATH, "failed", "media_id", media, all_of_them, "retry", "queued")


@failed.command("drop")
@click.argument("media", nargs=-1)
@click.option("--all", "all_of_them", is_flag=True, help="Every failed job.")
@target_options
def drop_failed(target: Target, media: tuple[str, ...], all_of_them: bool) -> None:
    """Delete failed jobs. Their media stay failed."""
    with admin(target) as client:
        retry_or_drop(client, MEDIA_PATH, "failed", "media_id", media, all_of_them, "drop", "dropped")


def read_all(client: AdminClient, path: str, field: str) -> Iterator[dict[str, Any]]:
    """Yield all entries of a paged list, a page at a time."""
    after = None
    while True:
        page: dict[str, Any] = client.get(path, dict, after=after)
        yield from page[field]
        after = page["next"]
        if after is None:
            return


def retry_or_drop(
    client: AdminClient,
    path: str,
    field: str,
    key: str,
    names: tuple[str, ...],
    all_of_them: bool,
    action: str,
    done: str,
) -> None:
    """Retry or drop each entry. A failure is reported and the others continue; the exit code is that of the
    last failure."""
    if bool(names) == all_of_them:
        raise click.UsageError("give the entries, or --all")
    chosen = [letter[key] for letter in read_all(client, path, field)] if all_of_them else list(names)
    failed: Failure | None = None
    for name in chosen:
        try:
            client.post(f"{path}/{quote(name, safe='')}/{action}", type(None))
            note(f"{name}: {done}")
        except Failure as failure:
            note(f"{name}: {failure.message}")
            failed = failure
    if not chosen:
        note("there are no entries")
    if failed is not None:
        raise SystemExit(failed.exit_code)
