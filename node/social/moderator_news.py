"""Cases and applications of which the moderators have yet to be notified. Only from level 12 on.

The rows are in the site's partition, and are written with the report, so no crash loses an alert. Its leader
notifies the moderators (`notifications/moderator_alerts.py`), and then deletes them.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final, Literal, get_args

import msgspec

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.state_machine import encode
from storage.keys import U16, U64, Key
from storage.records import Codec
from storage.rows import Reader, Table

# Kinds of notifications. The last one exists from level 14 on, and is only for admins.
NewsKind = Literal["urgent_report", "new_reports", "new_applications", "group_without_leader"]
KINDS: Final[tuple[NewsKind, ...]] = get_args(NewsKind)  # their order is on disk
URGENT: Final = "urgent_report"
LEADERLESS: Final = "group_without_leader"
PAUSE_MS: Final = 3600 * 1000  # between two alerts of a kind that is not urgent
BATCH_MAX: Final = 1000  # rows that one alert covers; further ones wait for the next


class ModeratorNewsKey(Key, kind=0x5F):
    partition: U16
    kind: U16  # index in KINDS
    subject: U64  # the case, the applicant, or a group or user whose leadership may have ended


class LastAlertKey(Key, kind=0x5D):
    partition: U16
    kind: U16


MODERATOR_NEWS: Final = Table(ModeratorNewsKey, Codec(int))  # an id that was minted for the latest event
LAST_ALERTS: Final = Table(LastAlertKey, Codec(int))  # Unix ms


class ApplicationMade(msgspec.Struct, array_like=True, frozen=True, tag=2800):
    """Sent to SITE_PARTITION."""

    user: int


class MemberAbsent(msgspec.Struct, array_like=True, frozen=True, tag=3240):
    """Sent to SITE_PARTITION: the account was suspended, retired or paused. `member_groups/` receives it."""

    user: int


class EndModeratorNews(msgspec.Struct, array_like=True, frozen=True, tag=2801):
    """Deletes the first rows of a kind, except those of later events."""

    kind: int
    up_to: int
    has_alerted: bool  # False: everything was decided already, or nobody may decide it


def add(apply: Apply, kind: NewsKind, subject: int) -> None:
    """Store an event, in the site's partition."""
    if apply.level >= Level.VERSION_1_2:
        MODERATOR_NEWS.put(apply, ModeratorNewsKey(apply.partition, KINDS.index(kind), subject), apply.mint())


def forget(apply: Apply, subject: int) -> None:
    """Delete the rows about a case or an account that is deleted."""
    for kind in range(len(KINDS)):
        if MODERATOR_NEWS.has(apply, key := ModeratorNewsKey(apply.partition, kind, subject)):
            MODERATOR_NEWS.delete(apply, key)


def send_application(apply: Apply, user: int) -> None:
    if apply.level >= Level.VERSION_1_2:
        apply.send(SITE_PARTITION, encode(ApplicationMade(user)))


def application_made(apply: Apply, _: int, message: ApplicationMade) -> None:
    add(apply, "new_applications", message.user)


def end_news(apply: Apply, command: EndModeratorNews) -> None:
    for key, event in list(islice(MODERATOR_NEWS.scan(apply, apply.partition, command.kind), BATCH_MAX)):
        if event <= command.up_to:
            MODERATOR_NEWS.delete(apply, key)
    if command.has_alerted:
        LAST_ALERTS.put(apply, LastAlertKey(apply.partition, command.kind), apply.now)


def waiting(rows: Reader, kind: NewsKind) -> dict[int, int]:
    """Return the ids of the events by their subjects."""
    scan = MODERATOR_NEWS.scan(rows, SITE_PARTITION, KINDS.index(kind))
    return {key.subject: event for key, event in islice(scan, BATCH_MAX)}


def due_ms(rows: Reader, kind: NewsKind) -> int | None:
    """Return when the next alert of a kind is due; None if nothing waits."""
    if next(MODERATOR_NEWS.scan(rows, SITE_PARTITION, KINDS.index(kind)), None) is None:
        return None
    last_ms = LAST_ALERTS.get(rows, LastAlertKey(SITE_PARTITION, KINDS.index(kind)))
    return 0 if kind == URGENT or last_ms is None else last_ms + PAUSE_MS


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {EndModeratorNews: end_news}
MESSAGES: Final[_Functions] = {ApplicationMade: application_made}
