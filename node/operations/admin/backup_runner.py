"""Makes backups on schedule, on one node of a cluster, and alerts the admins if that fails.

    claim ──▶ make the backup ──▶ verify, trial restore, prune (`backup_check.py`) ──▶ store the outcome

The state is a replicated row (`features/backup_schedule`), so restarts neither skip nor repeat a backup.
"""

import secrets
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterable
from contextlib import aclosing, suppress
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import trio
from msgspec.structs import replace

from cluster.clock import now_ms
from cluster.members import meta_rows
from cluster.partition.commands import Refused
from cluster.replication.engine import Stopped
from cluster.replication.waiters import Postponed
from node.buckets.errors import BucketError
from node.features.backup_schedule.commands import PARTITION, Schedule, StoreSchedule, read_schedule
from node.features.copies.state import Copies
from node.features.notifications.admin_alerts import AdminAlerts
from node.membership.reachability import Reachability
from node.operations.admin.actions import abandonment, backup_source, remember_backup, verified_backups
from node.operations.admin.backup_check import CheckRequest
from node.operations.admin.backup_status import problem_of
from node.operations.admin.cluster_standby import seal_after_backup
from node.operations.backups import schedule as rules
from node.operations.backups.backup import BackupMade, create
from node.operations.backups.backup_format import MARKER, BackupError, DestinationBusy, PassphraseUnusable
from node.operations.backups.bucket_access import (
    SHARED_BUCKET,
    Access,
    access_to,
    is_url,
    locate,
    shares_bucket,
)
from node.operations.backups.destination import describe
from node.operations.backups.schedule import Outcome
from node.operations.backups.seal import PASSPHRASE_MIN
from node.operations.backups.sites import site_name
from node.operations.backups.verification import Rotation
from node.runtime import supervision
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.text_input import NotText, first_line
from node.social.feature_levels import Level
from storage import presence
from storage.missing_disks import probably_unmounted
from storage.shard_check import PACKAGES
from storage.space import is_no_space

log = get_logger("backups")

LEASE_MS: Final = 30_000  # outlasts elections; another node takes over this long after a death
RENEWAL_S: Final = 10.0
RETRY_S: Final = 1.0  # while the row cannot be written, or another node is about to write it
IDLE_S_MAX: Final = 30.0  # due times follow the wall clock, which may jump
SETTLE_S: Final = 60.0  # after a start, in which a missed backup is caught up without an alert
BUSY_RETRY_MS: Final = 10_000  # while somebody makes a backup by hand


class DestinationGone(BackupError):
    """The folder of the earlier backups is missing or empty."""


class BackupRunner:
    """Start `run` and `watch` on every node."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._settings = node.settings.backup
        self._me = node.directory.identity.node_id
        parent = Path(self._settings.trial_folder or node.directory.path).absolute()
        self._trial = parent / f"trial-restore-{self._me[:8]}"
        self._changed = trio.Event()
        self._has_tried = False  # since the start

    def rows_changed(self, _keys: Iterable[bytes]) -> None:
        self._changed.set()
        self._changed = trio.Event()

    def _read(self) -> Schedule:
        with self._node.database.read() as rows:
            return read_schedule(rows)

    async def _store(self, before: Schedule, after: Schedule) -> bool | None:
        """Return False if another node has changed the row, and None if the result is unknown."""
        database = self._node.database
        try:
            stored = await database.do(PARTITION, StoreSchedule(before, after), bool, grows=False)
        except (Refused, Postponed, Stopped) as error:
            log.info("backup_schedule_not_stored", reason=str(error))
            return None
        await database.visible(PARTITION)
        return stored.result

    # --- deciding --------------------------------------------------------------------------------------
    async def run(self) -> None:
        """Run until cancelled."""
        if presence.exists(self._trial):  # the node was killed
            await self._delete_trial()
        await self._node.get(Copies).roll_call_ended.wait()  # a snapshot would prune the original's backups
        while True:
            changed = self._changed
            with trio.move_on_after(min(await self._step(), IDLE_S_MAX)):
                await changed.wait()

    async def _step(self) -> float:
        """Do what is due. Returns the seconds until the next step."""
        node, stored, now = self._node, self._read(), now_ms()
        is_mine = stored.node == self._me
        if not self._settings.destination:
            if not is_mine:
                return IDLE_S_MAX
            await self._turn_off(stored)
            return RETRY_S
        if not node.database.ready or node.database.level < Level.STRICT or not node.get(Copies).is_decided:
            return RETRY_S
        with node.database.read() as rows:
            is_edge = node.directory.node_id in meta_rows.edges(rows)
        if is_edge:
            log.warning("backup_settings_ignored", reason="an edge node makes no backups")
            await trio.sleep_forever()
        mine = replace(rules.configured(stored, self._me, self._settings), claim=secrets.token_hex(8))
        if stored.node and not is_mine:
            due = rules.takeover_ms(stored, now, is_reachable=self._is_reachable(stored.node))
        elif stored.destination != mine.destination or (stored.failures and not self._has_tried):
            due = now  # the operator has changed something, and wants to see the result
        elif replace(mine, claim=stored.claim) != stored:
            await self._store(stored, mine)
            return RETRY_S
        else:
            due = rules.due_ms(stored, now)
        if due > now:
            return (due - now) / 1000 if is_mine else min((due - now) / 1000, RENEWAL_S)
        if not (is_mine and stored.unchecked and stored.destination == mine.destination):
            mine = replace(mine, unchecked="", attempt_ms=now)
        mine = replace(mine, lease_ms=now + LEASE_MS)
        if await self._store(stored, mine):
            self._has_tried = True
            await self._attempt(mine)
        return RETRY_S

    def _is_member(self, node: str) -> bool:
        return node == self._me or bytes.fromhex(node) in self._node.engine.peers

    def _is_reachable(self, node: str) -> bool:
        return self._is_member(node) and self._node.get(Reachability).is_reachable(bytes.fromhex(node))

    async def _turn_off(self, stored: Schedule) -> None:
        """Forget the schedule's node. Another one with a destination then takes its place."""
        kept = Schedule(claim=secrets.token_hex(8), last=stored.last, last_ms=stored.last_ms)
        await self._store(stored, replace(kept, trial_ms=stored.trial_ms))

    # --- one attempt -----------------------------------------------------------------------------------
    async def _attempt(self, claimed: Schedule) -> None:
        outcome: Outcome | None = None
        writing = trio.Lock()  # so that a renewal does not replace a newer row

        async def renew(**changes: str) -> None:
            nonlocal claimed
            async with writing:
                claimed = replace(claimed, **changes)
                renewed = replace(claimed, lease_ms=now_ms() + LEASE_MS)
                is_stored = await self._store(claimed, renewed)
                if is_stored:
                    claimed = renewed
                elif is_stored is False or (now_ms() > claimed.lease_ms and self._node.engine.peers):
                    log.warning("backup_abandoned", reason="another node may have taken over")
                    nursery.cancel_scope.cancel()

        async def keep_lease() -> None:
            while True:
                await trio.sleep(RENEWAL_S)
                await renew()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(keep_lease)
            try:
                passphrase = await trio.to_thread.run_sync(self._passphrase, abandon_on_cancel=True)
                access = await trio.to_thread.run_sync(
                    access_to, self._settings.destination, self._node.settings, abandon_on_cancel=True
                )
                if not claimed.unchecked:
                    await trio.to_thread.run_sync(self._require_disk, claimed.last, abandon_on_cancel=True)
                    made = await self._make(passphrase, access)
                    await seal_after_backup(self._node, passphrase)
                    if made.missing_count:
                        outcome = _incomplete(made)
                    else:
                        await renew(unchecked=made.path)
                outcome = outcome or await self._check(claimed, passphrase, access)
            except Exception as error:  # noqa: BLE001  # the admins get every failure
                outcome = self._failure(error)
            async with writing:
                nursery.cancel_scope.cancel()
        if outcome is not None:
            await self._finish(claimed, outcome)

    async def _finish(self, claimed: Schedule, outcome: Outcome) -> None:
        after = rules.ended(claimed, outcome, now_ms())
        if outcome.cause == "busy":  # no failure, until the backup is overdue
            after = replace(claimed, lease_ms=0, failures=max(1, claimed.failures))
            after = replace(after, retry_ms=now_ms() + BUSY_RETRY_MS)
        if outcome.cause:
            log.warning("automatic_backup_problem", cause=outcome.cause, reason=outcome.detail)
        if outcome.is_good:
            log.info("automatic_backup_verified", path=after.last, trial_restore=outcome.is_tried)
            await remember_backup(self._node, is_verified=True)
        while await self._store(claimed, after) is None:
            await trio.sleep(RETRY_S)

    def _passphrase(self) -> str:
        """Read the file for each attempt, so that correcting it needs no restart."""
        path = self._settings.passphrase_file
        try:
            with open(path, "rb") as file:
                passphrase = first_line(file)
        except (OSError, NotText) as error:
            raise PassphraseUnusable(f"backup.passphrase_file cannot be read: {error}") from error
        if len(passphrase) < PASSPHRASE_MIN:
            raise PassphraseUnusable(f"the passphrase in {path} needs at least {PASSPHRASE_MIN} characters")
        return passphrase

    def _require_disk(self, last: str) -> None:
        """Raise DestinationGone if this node made the last backup in a folder that has no backups now. New
        ones would fill the disk below a mount point. Other nodes have their own disks."""
        folder = Path(self._settings.destination)
        was_used = Path(last).parent == folder and f"-{self._me[:8]}" in Path(last).name
        if was_used and not is_url(last) and not presence.exists(folder / MARKER):
            raise DestinationGone(
                f"{folder} no longer has the earlier backups: is its disk or network share mounted? "
                f"To begin anew there, run `heliograph backup create {folder}`"
            )
        if not is_url(self._settings.destination) and (point := probably_unmounted(folder)):
            raise DestinationGone(f"is the disk at {point} mounted? If none belongs there, create {folder}")

    async def _make(self, passphrase: str, access: Access) -> BackupMade:
        destination = self._settings.destination
        location = await trio.to_thread.run_sync(locate, destination, access, abandonment(self._node))
        if shares_bucket(destination, self._node.settings):
            log.warning("backup_is_no_separate_copy", reason=SHARED_BUCKET)
        steps = create(backup_source(self._node), location, passphrase, is_scheduled=True)
        async with aclosing(steps):
            async for step in steps:
                last = step
        assert isinstance(last, BackupMade)
        log.info("backup_made", path=last.path, blobs=last.blobs, seconds=round(last.seconds, 3))
        return last

    async def _check(self, claimed: Schedule, passphrase: str, access: Access) -> Outcome:
        settings = self._settings
        trial = str(self._trial) if rules.is_trial_due(claimed, settings.trial_restore_days) else ""
        reserve_bytes = self._node.settings.storage.reserve_bytes
        source, rotation = backup_source(self._node), None
        folder, _, last = claimed.last.rpartition("/")
        if folder == claimed.unchecked.rpartition("/")[0] and claimed.cause != "damaged":
            with self._node.database.read() as rows:
                rotation = Rotation(last, settings.verify_parts, verified_backups(rows))
        site = site_name(source.secret, source.copy)
        request = CheckRequest(
            claimed.unchecked, passphrase, settings.keep, trial, reserve_bytes, access, rotation, site
        )
        status, answer = await self._run_check(request)
        while status == -signal.SIGHUP:  # it came while the process started, before it could be ignored
            status, answer = await self._run_check(request)
        if status:
            return Outcome("check", f"checking {claimed.unchecked} ended with status {status}; see the log")
        return msgspec.json.decode(answer, type=Outcome)

    async def _run_check(self, request: CheckRequest) -> tuple[int, bytes]:
        """Return the exit status and the output of the process."""
        process = await trio.lowlevel.open_process(
            [sys.executable, "-m", CheckRequest.__module__],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=PACKAGES, start_new_session=True,
        )  # fmt: skip
        assert process.stdin is not None and process.stdout is not None
        try:
            async with process.stdin, process.stdout:
                with suppress(trio.BrokenResourceError):  # its status is reported
                    await process.stdin.send_all(msgspec.json.encode(request) + b"\n")
                answer = b"".join([part async for part in process.stdout])
                status = await process.wait()
        finally:
            process.kill()
            with trio.move_on_after(RENEWAL_S, shield=True):
                await process.wait()
                await self._delete_trial()
        return status, answer

    async def _delete_trial(self) -> None:
        delete = partial(shutil.rmtree, self._trial, ignore_errors=True)
        await trio.to_thread.run_sync(delete, abandon_on_cancel=True)

    def _failure(self, error: Exception) -> Outcome:
        destination = self._settings.destination
        match error:
            case DestinationBusy():
                return Outcome("busy", str(error))
            case PassphraseUnusable():
                return Outcome("passphrase", f"no backup was made: {error}")
            case BucketError(cause="full"):
                return Outcome("space", f"no backup was made: {describe(error, destination)}")
            case BucketError() | DestinationGone():
                return Outcome("destination", f"no backup was made: {error}")
            case OSError():
                reason = str(error) if is_url(destination) else describe(error, Path(destination))
                cause = "space" if is_no_space(error) else "destination"
                return Outcome(cause, f"no backup was made in {destination}: {reason}")
            case BackupError() | Stopped():
                return Outcome("backup", f"no backup was made: {error}")
        supervision.report("automatic_backup", error)
        return Outcome("internal", f"no backup was made: {type(error).__name__}; see the log")

    # --- alerting --------------------------------------------------------------------------------------
    async def watch(self) -> None:
        """Alert the admins while this node leads the row's partition. It needs no backup settings, so the
        death of the only node that has them is reported too. Runs until cancelled."""
        settled_at = trio.current_time() + SETTLE_S
        while True:
            changed = self._changed
            if self._node.engine.leads(PARTITION):
                stored = self._read()
                cause, detail = problem_of(stored, now_ms())
                if cause and (cause != "overdue" or trio.current_time() >= settled_at):
                    key = f"{cause}/{stored.since_ms or stored.last_ms}"
                    is_told = await self._node.get(AdminAlerts).tell("backup", detail, cause=key)
                    if is_told and not self._is_member(stored.node) and not self._settings.destination:
                        await self._turn_off(stored)  # that node cannot do it any more
            with trio.move_on_after(IDLE_S_MAX):
                await changed.wait()


def _incomplete(made: BackupMade) -> Outcome:
    nodes = ", ".join(node[:8] for node in made.unreachable)
    advice = f"start the nodes {nodes}" if nodes else "`heliograph backup restore-photos` may find them"
    if made.awaits_restores:
        advice = "originals in cold storage are being restored for the next backup"
    detail = f"{made.path} lacks {made.missing_count} files of photos, so old backups stay; {advice}"
    return Outcome("incomplete", detail)
