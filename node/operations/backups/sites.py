"""Tells the backups of different sites in one destination apart, and chooses the newest.

A copy of a site, such as a practice restore, is another site until an admin adopts it. From then on its
backups, also the earlier ones, continue those of the original.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress

from node.operations.backups.backup_format import (
    MANIFEST,
    PLAIN_FORMAT,
    BackupError,
    EncryptedBackup,
    Manifest,
    PlainBackup,
    Position,
    Summary,
    backups_in,
    read_summary,
)
from node.operations.backups.backup_keys import BackupKey, KeyLost, open_key
from node.operations.backups.locations import Location
from node.operations.backups.order import further_ahead, is_dated_ahead, next_position, oldest_first
from node.operations.backups.seal import WrongPassphrase
from node.runtime.tokens import derive
from storage import presence
from storage.space import mib


def site_name(secret: bytes, copy: str = "") -> str:
    """Return the name of the site with this secret, or of one of its copies."""
    return derive(secret, "backup").hex()[:16] + (f"-{copy}" if copy else "")


def by_site(backups: Mapping[str, Manifest | Summary]) -> dict[str, list[str]]:
    """Group the names of backups, oldest first. Summaries of older backups name no site, and are left out."""
    adopted = {it.former_site for it in backups.values()}
    sites: dict[str, dict[str, Manifest | Summary]] = defaultdict(dict)
    for name, it in backups.items():
        if site := it.site or (it.cluster if isinstance(it, Manifest) else ""):
            sites[site.partition("-")[0] if site in adopted else site][name] = it
    return {site: oldest_first(own, time.time()) for site, own in sites.items()}


def in_order(names: list[str], described: Mapping[str, Manifest | Summary]) -> list[str]:
    """Correct the order of each site's backups in a sorted list. Those of no known site keep their places."""
    moved: dict[str, str] = {}
    for own in by_site(described).values():
        moved.update(zip(sorted(own), own, strict=True))
    return [moved.get(name, name) for name in names]


def position_in(destination: Location, secret: bytes, commands: int, peers: Collection[str]) -> Position:
    """Return the position of a new backup, among those of the site and its copies. Needs the lock."""
    earlier = _described(destination, backups_in(destination), None).values()
    return next_position((it for it in earlier if it.site.startswith(site_name(secret))), commands, peers)


def find_backup(
    path: Location,
    passphrase: str | None = None,
    *,
    cluster: str = "",
    warn: Callable[[str], object] = lambda _: None,
) -> Location:
    """Return the backup at a path: the path itself, or the newest backup in a destination. Raises
    BackupError, also if that has backups of several sites. The sites of older backups are known only with the
    passphrase.

    With `cluster`, return the newest backup of that site or of its copies, if there is one. `warn` gets a
    message if the dates of the backups are misleading.
    """
    if presence.is_file(path / MANIFEST):
        return path
    if not presence.is_dir(path):
        raise BackupError(f"{path} does not exist")
    backups = backups_in(path)
    if not backups:
        raise BackupError(f"{path} contains no backups")
    described = _described(path, backups, passphrase)
    sites = by_site(described)
    own = [it for site, names in sites.items() if site.partition("-")[0] == cluster for it in names]
    if own:
        return path / oldest_first({name: described[name] for name in own}, time.time())[-1]
    if len(sites) > 1:
        newest = "; ".join(
            f"{path / names[-1]} ({'a copy, ' * ('-' in site)}{described[names[-1]].blobs} files of photos, "
            f"{mib(described[names[-1]].blob_bytes)})"
            for site, names in sites.items()
        )
        raise BackupError(f"{path} has backups of {len(sites)} sites: name one. The newest of each: {newest}")
    newest = in_order([backup.name for backup in backups], described)[-1]
    if newest != backups[-1].name:
        warn(f"warning: {newest} has the newest data, not {backups[-1].name}; a clock was probably wrong")
    elif newest in described and is_dated_ahead(described[newest], time.time()):
        warn(f"warning: {newest} is dated in the future: its clock was wrong, or that of this machine is")
    if newest in described and (fuller := further_ahead(described, newest)):
        warn(f"warning: {fuller} has more data: the node was rolled back, or a clone made {newest}")
    return path / newest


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
            elif not summary.position and passphrase is not None:
                try:
                    key = key or open_key(path, passphrase)
                except WrongPassphrase:
                    passphrase = None
                else:
                    described[backup.name] = EncryptedBackup(backup, key).manifest
    return described
