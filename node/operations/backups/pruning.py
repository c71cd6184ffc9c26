"""Decides which backups of a destination to delete. Its `Store` reads and deletes the files.

Backups go first, and then the blobs that no remaining backup lists. So a crash leaves only unused files,
which the next pruning deletes. The destination's lock keeps a new backup from relying on such a blob.
"""

import msgspec

from node.operations.backups.backup_format import BackupError
from node.operations.backups.blob_names import BlobNames
from node.operations.backups.destination import Destination
from node.operations.backups.order import further_ahead
from node.operations.backups.parallel import in_threads
from node.operations.backups.sites import by_site
from node.operations.backups.store import StoredBlob


class Pruned(msgspec.Struct, frozen=True):
    deleted: tuple[str, ...]  # names of backups
    kept: tuple[str, ...]
    skipped: tuple[str, ...]  # kept because they cannot be opened, or belong to another site
    blobs: int  # deleted
    bytes: int  # of these blobs


def prune(target: Destination, keep: int, *, made: str = "", dry_run: bool = False) -> Pruned:
    """Keep the newest `keep` complete backups of each site, and all that are newer than the oldest of them.

    `made` names a backup that the schedule has just made. It stays whatever its position is, and only the
    scheduled backups of its site are counted and pruned.
    Raises BackupError before anything is deleted, and other FAILURES.
    """
    if not dry_run:
        target.replace_lost_summaries()
    manifests = {name: target.manifest(name) for name in sorted(target.store.backups())}
    opened = {name: manifest for name, manifest in manifests.items() if manifest is not None}
    deleted: list[str] = []
    kept: list[str] = []
    for backups in by_site(opened).values():
        if made and made not in backups:
            continue
        complete, fuller = 0, further_ahead({name: opened[name] for name in backups}, backups[-1])
        for name in reversed(backups):
            if made and name != made and not opened[name].is_scheduled:
                kept.append(name)
                continue
            (kept if complete < keep or name in (made, fuller) else deleted).append(name)
            complete += not opened[name].missing_count
    skipped = sorted(manifests.keys() - {*kept, *deleted})
    needed = BlobNames()
    for name in (*kept, *skipped):
        try:
            needed.update(target.blob_names(name))
        except BackupError as error:
            raise BackupError(
                f"nothing was pruned, because it is unknown which photos the backup {name} needs: {error}. "
                "Delete its folder if it is damaged"
            ) from error
    if not dry_run:
        target.store.delete_backups(deleted)

    def delete(blob: StoredBlob) -> int:
        if not dry_run:
            target.store.delete_blob(blob)
        return blob.size

    count = size = 0
    for freed in in_threads(delete, (blob for blob in target.store.blobs() if not needed.has(blob.name))):
        count += 1
        size += freed
    return Pruned(tuple(sorted(deleted)), tuple(sorted(kept)), tuple(skipped), count, size)
