"""`heliograph backup …`: `create`, `status` and `restore-photos` call the node, the others need none."""

import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
import msgspec

from cli.client.admin_client import AdminClient, Target, admin, data_option, target_options
from cli.client.installed_service import (
    USUAL_DATA,
    configured_data,
    installation_root,
    service_data,
    service_option,
)
from cli.client.node_names import ID_SHOWN
from cli.client.output import (
    called,
    fail,
    json_option,
    note,
    print_fields,
    print_json,
    print_table,
    progress,
    size,
)
from cli.client.secret_input import ask
from cli.operator.config import loaded, settings_options

if TYPE_CHECKING:
    from node.operations.backups.backup import BackupFailed, BackupMade
    from node.operations.backups.bucket_access import Access
    from node.operations.backups.locations import Location

BUSY_POLL_S: Final = 2.0


@click.group()
def backup() -> None:
    """Create, verify and restore backups.

    A destination is a folder, or the URL of a bucket: https://BUCKET.HOST or https://HOST/BUCKET.
    """


def key_options(command: Any) -> Any:
    """Adds `--key-file` and `--region`."""
    command = click.option("--region", help="The bucket's region. Default: backup.bucket_region.")(command)
    return click.option(
        "--key-file",
        type=click.Path(),
        help="A file with the id of the bucket's key and its secret, one per line. "
        "Default: backup.bucket_key_file.",
    )(command)


def bucket_options(command: Any) -> Any:
    """Adds the options that `located` needs, for commands that use no node."""
    return key_options(settings_options(command))


def _given_access(key_file: str | None, region: str | None) -> Access:
    from node.buckets.signature import read_key
    from node.operations.backups.bucket_access import Access
    from node.runtime.settings import SettingsError

    try:
        return Access(read_key(key_file) if key_file else None, region or "")
    except SettingsError as error:
        fail(str(error))


@contextmanager
def _interruption() -> Iterator[Callable[[], bool]]:
    """Yield a function that tells threads that wait for a bucket of Ctrl-C, which reaches only this one."""
    interrupted = threading.Event()

    def interrupt(*_: object) -> None:
        interrupted.set()
        raise KeyboardInterrupt

    is_main = threading.current_thread() is threading.main_thread()
    with ExitStack() as stack:
        if is_main and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
            stack.callback(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, interrupt))
        yield interrupted.is_set


@contextmanager
def located(
    name: str, key_file: str | None, region: str | None, file: Path | None, flags: tuple[str, ...]
) -> Iterator[Location]:
    """Yield the folder or bucket, and turn errors of the work on it into failures with one line."""
    from node.operations.backups.backup_format import FAILURES
    from node.operations.backups.bucket_access import access_to, is_url, locate
    from node.operations.backups.destination import describe

    access = _given_access(key_file, region)
    if is_url(name) and not (file or flags or key_file):
        of_service = service_option(installation_root(), "--config")
        file = of_service if of_service and os.access(of_service, os.R_OK) else None
    try:
        # Log lines must not become part of the JSON.
        with redirect_stdout(sys.stderr), _interruption() as is_interrupted:
            access = access_to(name, loaded(file, flags), access) if is_url(name) else access
            yield locate(name, access, is_interrupted)
    except FAILURES as error:
        fail(describe(error, name))


def _for_node(field: str, name: str, key_file: str | None, region: str | None) -> dict[str, Any]:
    """Return the fields of a request for a destination. The node may be unable to read the key's file."""
    from node.operations.backups.bucket_access import is_url

    if name and not is_url(name):
        return {field: str(Path(name).absolute())}
    access = _given_access(key_file, region)
    return {field: name, "key": access.key, "region": access.region}


class Destination(click.Path):
    """A folder that exists, or a URL."""

    def __init__(self) -> None:
        super().__init__(exists=True, file_okay=False)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return value if "://" in value else super().convert(value, param, ctx)


def passphrase_option(command: Any) -> Any:
    return click.option(
        "--passphrase-file",
        type=click.File("rb"),
        help="A file whose first line is the passphrase (- for standard input). Default: you are asked.",
    )(command)


def ask_passphrase(file: Any, *, confirm: bool) -> str:
    return ask("passphrase", "--passphrase-file", file, confirm=confirm)


@backup.command("create")
@click.argument("destination", type=click.Path(), default="")
@key_options
@passphrase_option
@click.option(
    "--wait",
    metavar="SECONDS",
    type=click.IntRange(min=0),
    default=3600,
    show_default=True,
    help="How long to wait for another backup in DESTINATION, such as the automatic one.",
)
@target_options
@json_option
def create(
    target: Target, destination: str, passphrase_file: Any, wait: int, as_json: bool, **bucket: Any
) -> None:
    """Back up a running node into the folder or bucket DESTINATION. Default: its backup.destination.

    Everything is encrypted, and each blob is stored once for all backups. The first backup in DESTINATION
    sets its passphrase, which every restore needs; `heliograph backup passphrase` changes it.
    """
    from node.operations.backups.backup import BackupFailed
    from node.operations.backups.bucket_access import SHARED_BUCKET

    with admin(target) as client:
        if not destination and client.get("/v1/admin/backups/status", dict)["state"] == "off":
            raise click.UsageError("name a DESTINATION, or set backup.destination")
        passphrase = ask_passphrase(passphrase_file, confirm=True)
        body = {**_for_node("destination", destination, **bucket), "passphrase": passphrase}
        destination = destination or "backup.destination"  # for messages
        deadline = time.monotonic() + wait
        summary = _attempt(client, body)
        if isinstance(summary, BackupFailed) and summary.busy and wait:
            note(f"Another backup, perhaps the automatic one, uses {destination}. Waiting up to {wait} s…")
        while isinstance(summary, BackupFailed) and summary.busy and time.monotonic() < deadline:
            time.sleep(BUSY_POLL_S)
            summary = _attempt(client, body)
    if isinstance(summary, BackupFailed):
        fail(summary.reason)
    if as_json:
        print_json(msgspec.structs.asdict(summary))
    else:
        streamed = f", {summary.blobs_streamed} from other nodes" if summary.blobs_streamed else ""
        shown = {
            "backup": summary.path,
            "blobs": f"{summary.blobs}, {summary.blobs_new} of them new{streamed}",
        }
        print_fields({**shown, "written": size(summary.bytes_new), "took": f"{summary.seconds:.1f} s"})
    if summary.awaits_restores:
        note("originals in cold storage are missing. They are being restored: back up again in a day")
    if summary.shares_bucket:
        note(f"warning: {SHARED_BUCKET}")
    if summary.unencrypted:
        note(
            f"{summary.unencrypted} older backups in {destination} are not encrypted. When you no longer "
            "need them, remove their folders and the folder blobs/"
        )
    if summary.missing_count:
        _list_missing(summary.missing)
        fail(
            f"the backup is complete except for {summary.missing_count} blobs. {_reason(summary.unreachable)}"
        )


def _attempt(client: AdminClient, body: dict[str, Any]) -> BackupMade | BackupFailed:
    """Ask the node for a backup, show its progress, and return how it ended."""
    from node.operations.backups.backup import BackupFailed, BackupLine, BackupProgress

    outcome: BackupMade | BackupFailed = BackupFailed("the node stopped before the backup was complete")
    with progress() as bar:
        for line in client.lines("/v1/admin/backups", body, BackupLine):
            if isinstance(line, BackupProgress):
                bar.update(line.what, line.done, line.total)
            else:
                outcome = line
    return outcome


def _list_missing(photos: tuple[Any, ...]) -> None:
    for photo in photos:
        posts = f"post {', '.join(photo.posts)}" if photo.posts else "a photo without a post"
        note(f"missing: {posts} by {photo.username} (blob {photo.blob})")


def _reason(unreachable: tuple[str, ...]) -> str:
    if not unreachable:
        return "No node has an intact copy of them: an older backup may have them"
    nodes = ", ".join(node[:ID_SHOWN] for node in unreachable)
    return f"They may be on unreachable nodes ({nodes}): start these, and make another backup"


@backup.command("list")
@click.argument("destination", type=Destination())
@bucket_options
@json_option
def list_backups(destination: str, as_json: bool, **bucket: Any) -> None:
    """List the backups in DESTINATION, oldest first."""
    from node.operations.backups.backup_format import backups_in, read_summary
    from node.operations.backups.sites import in_order

    with located(destination, **bucket) as location:
        summaries = {folder.name: read_summary(folder) for folder in backups_in(location)}
        backups = [(location / name, summaries[name]) for name in in_order(list(summaries), summaries)]
    if as_json:
        print_json([{"path": str(path), **_described(manifest)} for path, manifest in backups])
        return
    rows = [(path.name, it.site, f"{it.began[:19]}Z", it.blobs, size(it.blob_bytes)) for path, it in backups]
    columns = ("backup", "site", "created", "blobs", "size")
    print_table(columns, rows, empty=f"there are no backups in {destination}")


@backup.command("status")
@target_options
@json_option
def status(target: Target, as_json: bool) -> None:
    """Show the state of automatic backups.

    Exits with 1 if the last one had a problem, or one is overdue.
    """
    from node.operations.maintenance.diagnosis import BackupStatus

    with admin(target) as client:
        state = client.get("/v1/admin/backups/status", BackupStatus)
    if as_json:
        print_json(msgspec.structs.asdict(state))
    elif state.node_id is None:
        print_fields({"state": state.state})
        note("automatic backups need backup.destination and backup.passphrase_file, not on an edge node")
    else:
        print_fields(
            {
                "state": state.state,
                "node": state.node_id[:ID_SHOWN],
                "destination": state.destination,
                "every": f"{state.every_hours:g} h",
                "last backup": state.last_backup_at or "never",
                "last trial restore": state.last_trial_restore_at or "never",
                "next attempt": state.next_at or "after this one",
            }
        )
    if state.problem:
        fail(state.problem)


@backup.command("prune")
@click.argument("destination", type=Destination())
@bucket_options
@click.option("--keep", type=click.IntRange(min=1), required=True, help="Complete backups to keep.")
@click.option("--dry-run", is_flag=True, help="Only show what would be deleted.")
@click.option(
    "--without-lock", is_flag=True, help="For a bucket that is full. No backup may begin there meanwhile."
)
@passphrase_option
@json_option
def prune(
    destination: str,
    keep: int,
    dry_run: bool,
    without_lock: bool,
    passphrase_file: Any,
    as_json: bool,
    **bucket: Any,
) -> None:
    """Delete old backups, and the photos that only they need.

    The newest backups of each site in DESTINATION stay; those that lack photos do not count. Files that
    belong to no backup are left alone.
    """
    from node.operations.backups.destination import open_existing
    from node.operations.backups.pruning import prune as prune_destination

    passphrase = ask_passphrase(passphrase_file, confirm=False)
    with (
        located(destination, **bucket) as location,
        closing(open_existing(location, passphrase, locks=not (without_lock or dry_run))) as opened,
    ):
        pruned = prune_destination(opened, keep, dry_run=dry_run)
    if as_json:
        print_json(msgspec.structs.asdict(pruned))
        return
    deleted = f"{len(pruned.deleted)} backups, {pruned.blobs} blobs ({size(pruned.bytes)})"
    print_fields(
        {"would delete" if dry_run else "deleted": deleted, "kept": ", ".join(pruned.kept) or "none"}
    )
    for name in pruned.skipped:
        note(f"{name} and its photos stay: it is renamed, linked or damaged")


@backup.command("verify")
@click.argument("path", type=click.Path())
@bucket_options
@click.option(
    "--passphrase-file",
    type=click.File("rb"),
    help="A file whose first line is the passphrase (- for standard input). With it, files that somebody "
    "changed are found, too.",
)
@json_option
def verify(path: str, passphrase_file: Any, as_json: bool, **bucket: Any) -> None:
    """Verify a backup by its hashes.

    PATH is a backup, or a destination whose newest backup is meant. Exits with 1 if anything is damaged.
    """
    from node.operations.backups.sites import find_backup
    from node.operations.backups.verification import verify as verify_backup

    passphrase = ask_passphrase(passphrase_file, confirm=False) if passphrase_file else None
    with located(path, **bucket) as location, progress() as bar:
        verified = verify_backup(find_backup(location, passphrase, warn=note), bar.update, passphrase)
    if as_json:
        print_json(msgspec.structs.asdict(verified))
    else:
        for finding in verified.damage:
            note(finding)
        shown = {
            "backup": verified.path,
            "files": verified.files,
            "blobs": verified.blobs,
            "read": size(verified.bytes),
        }
        print_fields({**shown, "damaged": verified.damage_count})
    if verified.damage_count:
        fail(f"{verified.damage_count} files or blobs are missing or damaged in {verified.path}")


@backup.command("restore")
@click.argument("path", type=click.Path())
@bucket_options
@passphrase_option
@data_option
@click.option(
    "--without-photos",
    is_flag=True,
    help="Restore everything else, which takes a fraction of the time and space. Then start the node, let "
    "other machines join it if one disk is too small, and run `heliograph backup restore-photos`.",
)
@click.option("--adopt", is_flag=True, help="The original site is lost: let this one take its place at once.")
@json_option
def restore(
    path: str,
    passphrase_file: Any,
    data: Path,
    without_photos: bool,
    adopt: bool,
    as_json: bool,
    **bucket: Any,
) -> None:
    """Create a data directory from a backup.

    PATH is a backup, or a destination whose newest backup is meant. The node that starts on the new directory
    has a new identity and the backup's data. Users have to sign in again. If the command is interrupted,
    repeat it: it continues where it has stopped.
    """
    from node.operations.backups.restore import restore as restore_backup
    from node.operations.backups.sites import find_backup
    from storage.directory import UNFINISHED_RESTORE

    passphrase = ask_passphrase(passphrase_file, confirm=False)
    try:
        with located(path, **bucket) as location, progress() as bar:
            chosen = find_backup(location, passphrase, warn=note)
            restored = restore_backup(
                chosen,
                data,
                passphrase,
                now=time.time(),
                on_progress=bar.update,
                with_photos=not without_photos,
                adopts=adopt,
            )
    finally:
        if os.path.isdir(data / UNFINISHED_RESTORE):
            note(f"the files that have arrived stay in {data}: repeat the command to continue")
    if as_json:
        print_json(msgspec.structs.asdict(restored))
    else:
        shown = {
            "backup": str(chosen),
            "data": restored.data,
            "node": restored.node_id,
            "blobs": f"{restored.blobs} ({size(restored.bytes)})",
        }
        print_fields(shown)
        note(f"start it with: {_start_command(data.absolute())}")
        if not adopt:
            note(
                "it is a copy, which sends no mail or other messages. If the original will never run again: "
                f"{called()} node adopt --data {restored.data}"
            )
        if without_photos:
            given = {"--key-file": bucket["key_file"], "--region": bucket["region"]}
            options = "".join(f" {option} {value}" for option, value in given.items() if value)
            note(
                f"then restore the photos with: "
                f"{called()} backup restore-photos {path}{options} --data {restored.data}"
            )
    if restored.missing_count:
        fail(f"restored, but {restored.missing_count} blobs are missing or damaged in the backup {path}")


@backup.command("restore-photos")
@click.argument("path", type=click.Path())
@key_options
@passphrase_option
@target_options
@json_option
def restore_photos(target: Target, path: str, passphrase_file: Any, as_json: bool, **bucket: Any) -> None:
    """Restore photos from a backup while the node runs.

    PATH is a backup, or a destination whose newest backup is meant. In a cluster, each photo is sent to the
    nodes that should store it; one command on one node restores all. Photos that exist are skipped, so an
    interrupted restore continues where it ended. To restore faster, run it on several nodes at the same time,
    each with its own copy of the backup.
    """
    from node.operations.backups.photo_restore import PhotoLine, PhotoProgress, PhotosFailed, PhotosRestored

    with admin(target) as client:
        passphrase = ask_passphrase(passphrase_file, confirm=False)
        body = {**_for_node("backup", path, **bucket), "passphrase": passphrase}
        restored: PhotosRestored | None = None
        with progress() as bar:
            for line in client.lines("/v1/admin/backups/restore-photos", body, PhotoLine):
                match line:
                    case PhotoProgress():
                        bar.update(f"photo files, {_time_left(line.seconds_left)}", line.done, line.total)
                    case PhotosRestored():
                        restored = line
                    case PhotosFailed(reason):
                        fail(reason)
    if restored is None:
        fail("the node stopped before all photos were restored. Start it and repeat the command")
    if as_json:
        print_json(msgspec.structs.asdict(restored))
    else:
        shown = {
            "restored": f"{restored.restored} files ({size(restored.bytes)})",
            "already stored": restored.present,
        }
        print_fields({**shown, "took": f"{restored.seconds:.1f} s"})
    for node, reason in restored.errors.items():
        note(f"node {node[:ID_SHOWN]}: {reason}")
    _list_missing(restored.missing)
    if restored.failed:
        fail(f"{restored.failed} files could not be stored or checked: repeat the command when all nodes run")
    if restored.missing_count:
        fail(f"{restored.missing_count} files are neither in this backup nor on a node: try an older one")


def _time_left(seconds: int | None) -> str:
    if seconds is None:
        return "estimating the time"
    return f"{seconds} s left" if seconds < 120 else f"{seconds // 60} min left"


@backup.command("passphrase")
@click.argument("destination", type=Destination())
@bucket_options
@passphrase_option
@click.option(
    "--new-passphrase-file",
    type=click.File("rb"),
    help="A file whose first line is the new passphrase. Default: you are asked.",
)
@click.option("--add", is_flag=True, help="Keep the old passphrase, too.")
def change_passphrase(
    destination: str, passphrase_file: Any, new_passphrase_file: Any, add: bool, **bucket: Any
) -> None:
    """Change the passphrase of the backups in DESTINATION.

    Backups are not rewritten. Earlier copies of DESTINATION still open with the old passphrase.
    """
    from node.operations.backups.backup_keys import KeyLost
    from node.operations.backups.backup_keys import change_passphrase as change
    from node.operations.backups.seal import WrongPassphrase

    current = ask_passphrase(passphrase_file, confirm=False)
    new = ask("new passphrase", "--new-passphrase-file", new_passphrase_file, confirm=True)
    try:
        with located(destination, **bucket) as location:
            count = change(location, current, new, keep=add)
    except (WrongPassphrase, KeyLost, ValueError) as error:
        fail(str(error))
    valid = f"; {count} passphrases are valid" if count > 1 else ""
    note(f"the passphrase of {destination} is changed{valid}")


def _described(manifest: Any) -> dict[str, Any]:
    fields = ("began", "node_id", "blobs", "blob_bytes", "missing_count", "site")
    return {name: getattr(manifest, name) for name in fields}


def _start_command(data: Path) -> str:
    """Return the command that starts a restored site. On a new server, the service is not installed yet."""
    root = installation_root()
    if (service := service_data(root)) is None and data == (configured_data(root) or root / USUAL_DATA):
        return "sudo heliograph setup"
    return "sudo heliograph setup --yes" if data == service else f"{called()} node run --data {data}"
