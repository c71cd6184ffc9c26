"""Verifies an automatic backup, restores it as a trial, and prunes its destination if all is well.

This runs in a process of its own with low priority: it may read everything, damaged LMDB pages can kill their
reader, and the node must be able to stop it at once. It ends with the node, which holds its standard input.
"""

import os
import re
import shutil
import signal
import sys
import threading
import time
from contextlib import closing
from pathlib import Path
from typing import Final

import msgspec

from node.buckets.errors import BucketError
from node.operations.backups.backup_format import (
    FAILURES,
    BackupError,
    DestinationBusy,
    open_backup,
    read_summary,
)
from node.operations.backups.bucket_access import Access, locate
from node.operations.backups.destination import describe, open_existing
from node.operations.backups.locations import Location
from node.operations.backups.pruning import prune
from node.operations.backups.restore import restore
from node.operations.backups.schedule import Outcome
from node.operations.backups.verification import Rotation, Verified, verify
from node.operations.maintenance.check import check
from storage.directory import DirectoryForeign
from storage.missing_disks import probably_unmounted
from storage.space import measure, mib

NICE: Final = 19
# More photos are left out of a trial. Verifying decrypts each of them and compares its hash.
TRIAL_PHOTO_BYTES_MAX: Final = 256 << 20
TRIAL_SPARE_BYTES: Final = 64 << 20


class CheckRequest(msgspec.Struct, frozen=True):
    backup: str
    passphrase: str
    keep: int
    trial: str  # a folder to create and to delete; empty: no trial restore
    reserve_bytes: int  # to leave free on its disk
    access: Access = Access()  # for a bucket
    rotation: Rotation | None = None  # None: all photos are verified
    site: str = ""  # of the node; a copy may have inherited the check of the original's backup


class NoTrial(Exception):
    """The trial cannot be made here, which says nothing about the backup."""


def check_backup(request: CheckRequest) -> Outcome:
    backup = locate(request.backup, request.access)
    try:
        verified = verify(backup, _ignore, request.passphrase, request.rotation)
        if verified.damage_count:
            _delete_damaged(backup, request.passphrase, verified)
            count, first = verified.damage_count, verified.damage[0]
            medium = "disk" if isinstance(backup, Path) else "bucket"
            return Outcome(
                "damaged", f"check the {medium} of {backup}: {count} files are damaged, such as {first}"
            )
    except BucketError as error:
        return Outcome("destination", f"{backup.name} cannot be verified: {error}")
    except (BackupError, OSError) as error:
        return Outcome("damaged", f"{backup} cannot be verified: {describe(error, backup.parent)}")
    outcome = Outcome(is_good=True, is_tried=bool(request.trial))
    try:
        if request.trial:
            _try_restore(backup, request)
    except NoTrial as error:
        detail = f"no trial restore is possible: {error}. Set backup.trial_folder to another local disk"
        outcome = Outcome("no_trial", detail, is_good=True)
    except (BackupError, BucketError) as error:
        return Outcome("trial", f"the trial restore of {backup} failed: {error}")
    try:
        with closing(open_existing(backup.parent, request.passphrase)) as target:
            if request.site in ("", read_summary(backup).site):
                prune(target, request.keep, made=backup.name)
    except DestinationBusy:
        pass  # somebody makes a backup by hand; the next automatic one prunes
    except FAILURES as error:
        detail = f"old backups cannot be deleted: {describe(error, backup.parent)}"
        return msgspec.structs.replace(outcome, cause="prune", detail=detail)
    return outcome


def _delete_damaged(backup: Location, passphrase: str, verified: Verified) -> None:
    """Delete blobs with wrong bytes, so that the next backup copies them again, and the new backup if its own
    files are damaged. Files that merely cannot be read now stay."""
    damage = [finding for finding in verified.damage if "it cannot be read" not in finding]
    with closing(open_existing(backup.parent, passphrase)) as target:
        for finding in damage:
            if blob := re.match("blob ([0-9a-f]{64}):", finding):
                target.delete_blob(bytes.fromhex(blob[1]))
        if any(not finding.startswith("blob ") for finding in damage):
            target.store.delete_backups([backup.name])


def _try_restore(backup: Location, request: CheckRequest) -> None:
    """Raises NoTrial, and BackupError if the backup is at fault."""
    folder = Path(request.trial)
    manifest = open_backup(backup, request.passphrase).manifest
    if point := probably_unmounted(folder.parent):
        raise NoTrial(f"no disk is mounted at {point}")
    try:
        folder.mkdir(mode=0o700, parents=True)
        # Half of the room stays for what users write meanwhile.
        room = max(0, measure(folder).free_bytes - request.reserve_bytes) // 2
        needed = sum(file.size for file in manifest.files) + TRIAL_SPARE_BYTES
        if needed > room:
            raise NoTrial(f"it needs {mib(needed)}, and {folder.parent} can spare {mib(room)}")
        with_photos = manifest.blob_bytes <= min(TRIAL_PHOTO_BYTES_MAX, room - needed)
        data = folder / "data"
        restore(
            backup, data, request.passphrase, now=time.time(), on_progress=_ignore, with_photos=with_photos
        )
        report = check(data, _ignore)
    except (OSError, DirectoryForeign) as error:
        raise NoTrial(str(error)) from error
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    damage = [finding for finding in report.damage if with_photos or not finding.startswith("blob ")]
    if damage or report.damage_count > report.blobs:
        first = damage[0] if damage else "rows contradict each other"
        raise BackupError(f"{first}. Check the node's own data with `heliograph node check`")


def _ignore(_what: str, _done: int, _total: int) -> None:
    """Ignore reports of progress."""


def _end_with_node() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


if __name__ == "__main__":
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # a reload may be sent to all processes of the service
    os.nice(NICE)
    answer, sys.stdout = sys.stdout.buffer, sys.stderr  # log lines must not become part of the answer
    received = msgspec.json.decode(sys.stdin.buffer.readline(), type=CheckRequest)
    threading.Thread(target=_end_with_node, daemon=True).start()
    answer.write(msgspec.json.encode(check_backup(received)))
    answer.flush()
