"""`heliograph cluster promote|standby-passphrase`: makes a standby the site, and prepares that."""

from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from cli.client.admin_client import Target, admin, data_option, target_options
from cli.client.confirmation import confirm
from cli.client.node_names import ID_SHOWN, PATH
from cli.client.output import called, fail, json_option, note, print_fields, print_json, progress
from cli.operator.backup import ask_passphrase, bucket_options, passphrase_option
from cli.operator.signing_keys import secret_from
from cli.operator.stopped_node import stopped_node

if TYPE_CHECKING:
    from node.operations.maintenance.promotion import Loss, PromotionPlan

PHOTOS_SHOWN: Final = 20  # before the question; the result lists all


@click.command("standby-passphrase")
@passphrase_option
@target_options
def standby_passphrase(passphrase_file: Any, target: Target) -> None:
    """Set the passphrase with which a standby can be promoted.

    It encrypts the cluster's secret for the standby. Choose a long one, and keep it outside of the site's
    region. The passphrase of the site's last backup works too.
    """
    set_passphrase(target, passphrase_file)
    note(f"this passphrase now works for `{called()} cluster promote`")


def set_passphrase(target: Target, file: Any) -> None:
    with admin(target) as client:
        body = {"passphrase": ask_passphrase(file, confirm=True)}
        client.post(f"{PATH}/standby-passphrase", type(None), body)


@click.command("promote")
@data_option
@passphrase_option
@click.option(
    "--from",
    "source",
    metavar="SOURCE",
    help="Take the cluster's secret from a backup, a file, or with - from the line of `keys export`.",
)
@click.option("--dry-run", is_flag=True, help="Only show what would be lost.")
@click.option("--force", is_flag=True, help="Also if nodes of the old site still answer.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@bucket_options
@json_option
def promote(
    data: Path,
    passphrase_file: Any,
    source: str | None,
    dry_run: bool,
    force: bool,
    yes: bool,
    as_json: bool,
    **bucket: Any,
) -> None:
    """Make a stopped standby the site, after the other region was lost.

    Shows what is lost, and asks for the passphrase and for confirmation. All other nodes are revoked and can
    never return, and everybody must sign in again. If it is interrupted, run it again.
    """
    import msgspec

    from cluster.clock import now_ms
    from node.membership.standby_files import FINISHED
    from node.operations.backups.backup_format import BackupError
    from node.operations.maintenance import promotion
    from node.runtime.cluster_secret import SecretLost
    from storage.journal import JournalDamaged, JournalFull

    with stopped_node(promotion.CannotPromote, SecretLost, BackupError, JournalDamaged, JournalFull):
        plan = promotion.plan(data, now_ms=now_ms())
        if plan.state == FINISHED:
            if as_json:
                print_json(msgspec.to_builtins(promotion.PromotionResult(plan.node, 0, plan.loss)))
            else:
                _show_photos(plan.loss, None)
            note(f"node {plan.node} is promoted already; nothing was changed. Start it")
            return
        if not as_json or not (yes or dry_run):
            _show_plan(plan, as_json)
        if dry_run:
            if as_json:
                print_json(msgspec.to_builtins(plan))
            return
        if plan.answering and not force and not plan.state:
            fail(
                f"the old site still answers (node {', '.join(node[:ID_SHOWN] for node in plan.answering)}), "
                "so a promotion would split it in two. Stop these nodes, or use --force"
            )
        if source is not None:
            secret = secret_from(source, passphrase_file, bucket)
        elif plan.has_passphrase:
            secret = promotion.unseal_secret(data, ask_passphrase(passphrase_file, confirm=False))
        else:
            fail("this standby has no passphrase: name a backup or the exported secret with --from")
        promotion.check_secret(data, secret)
        confirm("Make this standby the site? That cannot be undone.", yes)
        with progress() as bar:
            done = promotion.promote(data, secret, now_ms=now_ms(), report=bar.update)
    if as_json:
        print_json(msgspec.to_builtins(done))
    else:
        _show_photos(done.loss, None)
    note(
        f"node {done.node} is the site now, and all sign-ins have ended. Start it, and point the site's name "
        "to it. Tell people that their last changes may be undone, also deletions, blocks and new passwords"
    )


def _show_plan(plan: PromotionPlan, as_json: bool) -> None:
    from cluster.standby_status import describe_loss

    newest = plan.newest_write_ms
    when = datetime.fromtimestamp(newest / 1000, UTC).isoformat(timespec="seconds") if newest else "unknown"
    fields = {
        "standby": plan.node,
        "lost": f"{describe_loss(plan.entry_age_s, plan.blob_age_s)}, counted until now",
        "newest write": when,
        "files missing": f"{plan.loss.files_missing} of {plan.loss.files}",
        "nodes to revoke": " ".join(node[:ID_SHOWN] for node in plan.revoked) or "none",
        "still answering": " ".join(node[:ID_SHOWN] for node in plan.answering) or "none",
    }
    if as_json:  # standard output is reserved for the result
        note("; ".join(f"{name}: {value}" for name, value in fields.items()))
    else:
        print_fields(fields)
    _show_photos(plan.loss, PHOTOS_SHOWN)
    note("If the old site is only cut off, it still accepts writes, and these are lost too")


def _show_photos(loss: Loss, limit: int | None) -> None:
    for photo in loss.photos[:limit]:
        posts = f"post {', '.join(photo.posts)}" if photo.posts else "a photo without a post"
        note(f"files are missing: {posts} by {photo.username}")
    if limit is not None and len(loss.photos) > limit:
        note(f"and {len(loss.photos) - limit} more")
    if loss.files_missing:
        note(f"`{called()} backup restore-photos` brings back the files that a backup has")
