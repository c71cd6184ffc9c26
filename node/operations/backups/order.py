"""Orders the backups of a site by what they contain, because the clock may have been wrong for some; pure.

A backup's *position* is (era, commands). The number of applied commands only grows, until a restore, a
recovery or a snapshot takes the site back. The first backup after that begins a new era.

Backups of earlier versions have no position, and only their encrypted manifest has the number of commands.
"""

from collections.abc import Collection, Iterable, Mapping
from datetime import datetime
from functools import cmp_to_key
from typing import Final

from node.operations.backups.backup_format import Manifest, Position, Summary

CLOCK_DIFFERENCE_S_MAX: Final = 600  # between machines whose clocks count as right


def next_position(earlier: Iterable[Manifest | Summary], commands: int, peers: Collection[str]) -> Position:
    """Return the position of a new backup. A node that only lags behind one of its `peers` begins no era."""
    positions = [(backup.position, backup.node_id) for backup in earlier if backup.position]
    (era, last_commands), node = max(positions, default=((0, -1), ""))
    return era + (commands <= last_commands and node not in peers), commands


def oldest_first(backups: Mapping[str, Manifest | Summary], now: float) -> list[str]:
    """Return the names of one site's backups. `now` is in seconds since 1970."""

    def compare(a: str, b: str) -> int:
        return _is_older(backups[b], backups[a], now) - _is_older(backups[a], backups[b], now)

    by_time = sorted(backups, key=lambda name: (backups[name].began, name))
    return sorted(by_time, key=cmp_to_key(compare))


def further_ahead(backups: Mapping[str, Manifest | Summary], newest: str) -> str:
    """Return the backup of the same node with the most commands, if that is not the newest. Then the node was
    rolled back, or the newest is that of an unnoticed clone."""
    own = (name for name, backup in backups.items() if backup.node_id == backups[newest].node_id)
    same = [name for name in own if backups[name].former_site == backups[newest].former_site]
    fullest = max(same, key=lambda name: _commands(backups[name]))
    return fullest if _commands(backups[fullest]) > _commands(backups[newest]) > 0 else ""


def is_dated_ahead(backup: Manifest | Summary, now: float) -> bool:
    try:
        return datetime.fromisoformat(backup.began).timestamp() > now + CLOCK_DIFFERENCE_S_MAX
    except ValueError:  # verifying reports a changed summary
        return False


def _is_older(a: Manifest | Summary, b: Manifest | Summary, now: float) -> bool:
    if a.position and b.position:
        return a.position < b.position
    if a.position:
        return _continues(b, a, now)
    if b.position:
        return not _continues(a, b, now)
    # Another node may be a restored one, which has fewer commands although it is newer.
    is_same_history = (a.node_id, a.former_site) == (b.node_id, b.former_site)
    is_counted = _commands(a) and _commands(b)
    if is_counted and (is_same_history or is_dated_ahead(a, now) or is_dated_ahead(b, now)):
        return _commands(a) < _commands(b)
    return a.began < b.began


def _continues(unplaced: Manifest | Summary, placed: Manifest | Summary, now: float) -> bool:
    """Return whether an earlier version has made its backup afterwards, as it may during an upgrade."""
    has_fewer_commands = 0 < _commands(unplaced) <= _commands(placed)
    return unplaced.began > placed.began and not has_fewer_commands and not is_dated_ahead(unplaced, now)


def _commands(backup: Manifest | Summary) -> int:
    """Return 0 if the number is unknown."""
    if isinstance(backup, Manifest):
        return sum(backup.applied.values())
    return backup.position[1] if backup.position else 0
