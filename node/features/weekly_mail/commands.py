"""Turns the weekly mail on and off, and moves its due time."""

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.mail import address_commands
from node.features.weekly_mail.rows import (
    WEEK_MS,
    WEEKLY_MAILS,
    WEEKLY_MAILS_DUE,
    WeeklyMail,
    WeeklyMailDueKey,
    WeeklyMailKey,
    find_subscription,
)
from node.social.visibility import require_active_user
from storage.rows import PRESENT


class StartWeeklyMail(msgspec.Struct, array_like=True, frozen=True, tag=2815):
    """Only changes the language if the mail is on. Refused `unauthenticated`, `conflict`."""

    user: int
    language: str  # empty: as before


class StopWeeklyMail(msgspec.Struct, array_like=True, frozen=True, tag=2816):
    """Is never refused, so that the link in a mail also works for a suspended or deleted account."""

    user: int


class ScheduleWeeklyMail(msgspec.Struct, array_like=True, frozen=True, tag=2817):
    """Sets the fields of `WeeklyMail` if the mail is still due at `expected_ms`, and returns whether it was.
    So only one of several nodes succeeds."""

    user: int
    expected_ms: int
    since_ms: int
    due_ms: int
    attempts: int


def start_weekly_mail(apply: Apply, command: StartWeeklyMail) -> None:
    require_active_user(apply, command.user)
    if address_commands.read(apply, command.user).confirmed is None:
        raise Refused("conflict", "you have no confirmed mail address; add one in the security settings")
    before = find_subscription(apply, command.user) or WeeklyMail("", apply.now, apply.now + WEEK_MS)
    _put(apply, command.user, replace(before, language=command.language or before.language))


def stop_weekly_mail(apply: Apply, command: StopWeeklyMail) -> None:
    clear(apply, command.user)


def schedule_weekly_mail(apply: Apply, command: ScheduleWeeklyMail) -> bool:
    before = find_subscription(apply, command.user)
    if before is None or before.due_ms != command.expected_ms:
        return False
    _put(apply, command.user, WeeklyMail(before.language, command.since_ms, command.due_ms, command.attempts))
    return True


def _put(apply: Apply, user: int, subscription: WeeklyMail) -> None:
    clear(apply, user)
    WEEKLY_MAILS.put(apply, WeeklyMailKey(user), subscription)
    WEEKLY_MAILS_DUE.put(apply, WeeklyMailDueKey(apply.partition, subscription.due_ms, user), PRESENT)


def clear(apply: Apply, user: int) -> None:
    if subscription := find_subscription(apply, user):
        WEEKLY_MAILS.delete(apply, WeeklyMailKey(user))
        WEEKLY_MAILS_DUE.delete(apply, WeeklyMailDueKey(apply.partition, subscription.due_ms, user))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    StartWeeklyMail: start_weekly_mail,
    StopWeeklyMail: stop_weekly_mail,
    ScheduleWeeklyMail: schedule_weekly_mail,
}
