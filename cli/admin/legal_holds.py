"""`heliograph moderation hold …`: legal holds and evidence packages, through a node's admin listener."""

from hashlib import sha256
from pathlib import Path
from typing import Any, Final

import click

from cli.client.admin_client import AdminClient, Target, admin, failure, target_options
from cli.client.api_client import comment_id, post_id
from cli.client.confirmation import confirm, number
from cli.client.output import Failure, json_option, print_fields, print_json, print_result, print_table
from cli.client.output import size as size_of
from storage import presence

HOLDS: Final = "/v1/admin/holds"
BLOCK_BYTES: Final = 1 << 20


@click.command("hold")
@click.argument("what", metavar="POST|COMMENT|@USERNAME")
@click.option("--reason", required=True, help="The reason, for other admins.")
@click.option(
    "--days", type=click.FloatRange(0, 3650, min_open=True), help="End the hold after so many days."
)
@click.option("--comment", "is_comment", is_flag=True, help="The argument is the id of a comment.")
@target_options
@json_option
def hold(target: Target, what: str, reason: str, days: float | None, is_comment: bool, as_json: bool) -> None:
    """Keep a post, a comment or an account, whatever its author does.

    If the author changes or deletes it, it is kept for evidence. Only admins know. For something that is held
    already, this changes the reason and the end.
    """
    with admin(target) as client:
        kind, subject = _subject(client, what, is_comment)
        body = {"kind": kind, "id": subject, "reason": reason, "days": days}
        created: dict[str, Any] = client.post(HOLDS, dict, body)
    print_result(created, f"{kind} {subject} is held: hold {created['id']}", as_json)


def _subject(client: AdminClient, what: str, is_comment: bool) -> tuple[str, str]:
    if what.startswith("@") or "/@" in what:
        return "user", str(client.account_named(what)["id"])
    comment = comment_id(what, bare=is_comment)
    return ("comment", str(comment)) if comment else ("post", str(post_id(what)))


@click.command("holds")
@target_options
@json_option
def holds(target: Target, as_json: bool) -> None:
    """List all legal holds, the newest first."""
    with admin(target) as client:
        in_force = client.get(HOLDS, dict)["holds"]
    if as_json:
        print_json(in_force)
        return
    rows = [
        (
            held["id"], held["kind"], held["username"], held["since"][:10], (held["until"] or "")[:10],
            held["by"] or "operator", held["reason"],
        )
        for held in in_force
    ]  # fmt: skip
    columns = ("id", "held", "account", "since", "until", "by", "reason")
    print_table(columns, rows, empty="nothing is held")


@click.command("release")
@click.argument("hold_id", metavar="HOLD")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@target_options
@json_option
def release(target: Target, hold_id: str, yes: bool, as_json: bool) -> None:
    """End a legal hold. What was deleted meanwhile is deleted for good."""
    place = f"{HOLDS}/{number(hold_id)}/end"
    confirm(f"End hold {hold_id}, and delete what it has kept?", yes)
    with admin(target) as client:
        client.post(place, type(None))
    print_result({"released": hold_id}, f"hold {hold_id} has ended", as_json)


@click.command("evidence")
@click.argument("hold_id", metavar="HOLD")
@click.option(
    "--output", "-o", type=click.Path(path_type=Path), help="The file to write. Default: evidence-HOLD.zip."
)
@target_options
@json_option
def evidence(target: Target, hold_id: str, output: Path | None, as_json: bool) -> None:
    """Save everything that a hold keeps as a signed ZIP file. The log records this.

    Its README.txt has the commands that verify it.
    """
    place = f"{HOLDS}/{number(hold_id)}/evidence"
    path = output or Path()
    if presence.is_dir(path):
        path /= f"evidence-{hold_id}.zip"
    part = path.with_name(path.name + ".part")
    digest, size = sha256(), 0
    try:
        with admin(target) as client, client.stream(place, {}) as answer:
            if answer.status_code >= 300:
                answer.read()
                raise failure(answer.status_code, answer.content)
            part.touch(0o600)  # the package has addresses, and what nobody else may see
            with part.open("wb") as file:
                for block in answer.iter_bytes(BLOCK_BYTES):
                    file.write(block)
                    digest.update(block)
                    size += len(block)
        part.replace(path)
    except OSError as error:
        raise Failure(f"{error.filename or path}: {error.strerror}") from None
    finally:
        part.unlink(missing_ok=True)
    result = {"file": str(path), "size": size, "sha256": digest.hexdigest()}
    print_result(result, f"{path}: {size_of(size)}, SHA-256 {digest.hexdigest()}", as_json)


@click.command("evidence-key")
@target_options
@json_option
def evidence_key(target: Target, as_json: bool) -> None:
    """Show the public key of evidence packages, and its fingerprint."""
    with admin(target) as client:
        key: dict[str, str] = client.get("/v1/site/evidence-key", dict)
    if as_json:
        print_json(key)
    else:
        print_fields({"fingerprint": key["fingerprint"]})
        click.echo(key["public_key"], nl=False)


COMMANDS: Final = (hold, holds, release, evidence, evidence_key)
