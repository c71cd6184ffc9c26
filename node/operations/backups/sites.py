"""Tells the backups of different sites in one destination apart.

A copy of a site, such as a practice restore, is another site until an admin adopts it. From then on its
backups, also the earlier ones, continue those of the original.
"""

from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from typing import TypeVar

from node.operations.backups.backup_format import (
    MANIFEST,
    PLAIN_FORMAT,
    BackupError,
    EncryptedBackup,
    Manifest,
    PlainBackup,
    Summary,
    backups_in,
    read_summary,
)
from node.operations.backups.backup_keys import BackupKey, KeyLost, open_key
from node.operations.backups.locations import Location
from node.operations.backups.seal import WrongPassphrase
from node.runtime.tokens import derive
from storage.space import mib

K = TypeVar("K")


def site_name(secret: bytes, copy: str = "") -> str:
    """Return the name of the site with this secret, or of one of its copies."""
    return derive(secret, "backup").hex()[:16] + (f"-{copy}" if copy else "")


def by_site(backups: Mapping[K, Manifest | Summary]) -> dict[str, list[K]]:
    """Group the backups, and keep their order. Summaries of older backups name no site, and are left out."""
    adopted = {it.former_site for it in backups.values()}
    sites: dict[str, list[K]] = defaultdict(list)
    for key, it in backups.items():
        if site := it.site or (it.cluster if isinstance(it, Manifest) else ""):
            sites[site.partition("-")[0] if site in adopted else site].append(key)
    return sites


def find_backup(path: Location, passphrase: str | None = None, *, cluster: str = "") -> Location:
    """Return the backup at a path: the path itself, or the newest backup in a destination. Raises
    BackupError, also if that has backups of several sites. The sites of older backups are known only with the
    passphrase.

    With `cluster`, return the newest backup of that site or of its copies, if there is one.
    """
    if (path / MANIFEST).is_file():
        return path
    if not path.is_dir():
        raise BackupError(f"{path} does not exist")
    backups = backups_in(path)
    if not backups:
        raise BackupError(f"{path} contains no backups")
    described = _described(path, backups, passphrase)
    sites = by_site(described)
    own = [it for site, names in sites.items() if site.partition("-")[0] == cluster for it in names]
    if own:
        return path / max(own)
    if len(sites) > 1:
        newest = "; ".join(
            f"{path / names[-1]} ({'a copy, ' * ('-' in site)}{described[names[-1]].blobs} files of photos, "
            f"{mib(described[names[-1]].blob_bytes)})"
            for site, names in sites.items()
        )
        raise BackupError(f"{path} has backups of {len(sites)} sites: name one. The newest of each: {newest}")
    return backups[-1]


def _described(
    path: Location, backups: list[Location], passphrase: str | None
) -> dict[str, Manifest | Summary]:
    """Whoever uses a backup that is left out here reports its damage, or the wrong passphrase."""
    described: dict[str, Manifest | Summary] = {}
    key: BackupKey | None = None
    for backup in backups:
        with suppress(BackupError, KeyLost):
            described[backup.name] = summary = read_summary(backup)
            if summary.format == PLAIN_FORMAT:
                described[backup.name] = PlainBackup(backup, None).manifest
            elif not summary.site and passphrase is not None:
                try:
                    key = key or open_key(path, passphrase)
                except WrongPassphrase:
                    passphrase = None
                else:
                    described[backup.name] = EncryptedBackup(backup, key).manifest
    return described
