"""When automatic backups are due, repeated and overdue. Pure; times are Unix ms."""

from typing import Final

import msgspec
from msgspec.structs import replace

from node.features.backup_schedule.commands import Schedule
from node.runtime.settings import Backup

MINUTE_MS: Final = 60_000
HOUR_MS: Final = 60 * MINUTE_MS
DAY_MS: Final = 24 * HOUR_MS
RETRY_MS: Final = MINUTE_MS  # doubles with each failure, up to an hour
# After an attempt that left a backup: nothing is pruned, so each repeat takes space. Doubles up to a day.
SLOW_RETRY_MS: Final = 15 * MINUTE_MS
PRECEDENCE_MS: Final = MINUTE_MS  # that others wait for the node of the last attempt, if it is reachable
DETAIL_MAX: Final = 1000  # characters


class Outcome(msgspec.Struct, frozen=True):
    """How an attempt has ended."""

    cause: str = ""  # of a problem; empty: there was none
    detail: str = ""
    is_good: bool = False  # the backup can be relied on, though pruning or a trial may not have been possible
    is_tried: bool = False  # it was restored as a trial


def configured(schedule: Schedule, node: str, settings: Backup) -> Schedule:
    """Return the schedule with the settings of this node."""
    hours, _, minutes = settings.at.partition(":")
    return replace(
        schedule,
        node=node,
        destination=settings.destination,
        every_ms=max(1000, round(settings.every_hours * HOUR_MS)),
        at_ms=int(hours) * HOUR_MS + int(minutes) * MINUTE_MS if settings.at else None,
    )


def planned_ms(schedule: Schedule, now: int) -> int:
    """Return when the backup after the last good one is or was due."""
    last, every = schedule.last_ms, schedule.every_ms
    if not last or last > now + MINUTE_MS:  # the first one, or the clock was set back
        return min(now, schedule.since_ms or schedule.attempt_ms or now)
    if schedule.at_ms is None:
        return last + every
    if every >= DAY_MS:  # the last time of day within the interval
        return last + every - (last + every - schedule.at_ms) % DAY_MS
    since_at = (last - schedule.at_ms) % DAY_MS
    return last + min(every - since_at % every, DAY_MS - since_at)


def due_ms(schedule: Schedule, now: int) -> int:
    """Return when the schedule's node should begin an attempt, unless it is working on one."""
    if schedule.lease_ms:  # it was interrupted
        return min(now, schedule.attempt_ms)
    if schedule.failures:
        return schedule.retry_ms if schedule.retry_ms <= now + DAY_MS else now
    return planned_ms(schedule, now)


def is_leased(schedule: Schedule, now: int) -> bool:
    """Return whether a node works on an attempt. A lease far ahead was written with a wrong clock."""
    return now < schedule.lease_ms <= now + HOUR_MS


def takeover_ms(schedule: Schedule, now: int, *, is_reachable: bool) -> int:
    """Return when another node should begin an attempt. `is_reachable`: the schedule's node."""
    lease_ms = schedule.lease_ms if is_reachable or is_leased(schedule, now) else min(now, schedule.lease_ms)
    return max(due_ms(schedule, now), lease_ms) + (PRECEDENCE_MS if is_reachable else 0)


def is_overdue(schedule: Schedule, now: int) -> bool:
    """Return whether a backup is an hour late, or has been running for a whole interval."""
    if not schedule.node:
        return False
    if is_leased(schedule, now):
        return now > schedule.attempt_ms + max(schedule.every_ms, HOUR_MS)
    return now > planned_ms(schedule, now) + max(MINUTE_MS, min(schedule.every_ms, HOUR_MS))


def is_trial_due(schedule: Schedule, days: float) -> bool:
    elapsed = abs(schedule.attempt_ms - schedule.trial_ms)
    return days > 0 and elapsed >= days * DAY_MS - schedule.every_ms / 2  # the nearest backup


def ended(schedule: Schedule, outcome: Outcome, now: int) -> Schedule:
    """Return the schedule after its attempt."""
    after = replace(
        schedule,
        lease_ms=0,
        unchecked="",
        cause=outcome.cause,
        detail=outcome.detail[:DETAIL_MAX],
        since_ms=(schedule.since_ms or schedule.attempt_ms) if outcome.cause else 0,
        trial_ms=schedule.attempt_ms if outcome.is_tried else schedule.trial_ms,
    )
    if outcome.is_good:
        return replace(after, last=schedule.unchecked, last_ms=schedule.attempt_ms, failures=0, retry_ms=0)
    has_backup = schedule.unchecked or outcome.cause == "incomplete"
    first, longest = (SLOW_RETRY_MS, DAY_MS) if has_backup else (RETRY_MS, HOUR_MS)
    delay = min(first << min(schedule.failures, 10), longest, schedule.every_ms)
    return replace(after, failures=schedule.failures + 1, retry_ms=now + delay)
