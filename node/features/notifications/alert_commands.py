"""Alerts for the staff. One command stores the notification and queues the mail, so neither is lost alone.

The notification is also the record that its reader knows of the cause. So restarts and other nodes do not
repeat an alert.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.mail import address_commands, queue_commands
from node.features.mail.queue_commands import Letter
from node.social.keys import UserKey
from node.social.moderator_news import PAUSE_MS, URGENT
from node.social.records import USERS
from node.social.stored_notifications import STORED_NOTIFICATIONS, TEXT_MAX, Notify, notified
from node.social.visibility import is_locked_out
from storage.ids import time_of

# A cause that lasts is reported again after this time: several times before a certificate expires.
REMINDER_MS: Final = 3 * 24 * 3600 * 1000
CLOCK_SLACK_MS: Final = 60_000  # so that an alert that is due by another node's clock is not too early
NO_LETTER: Final = Letter("", "")


class AlertAdmin(msgspec.Struct, array_like=True, frozen=True, tag=1660):
    """Returns whether the alert is new to this admin. Refused `invalid_field`."""

    user: int
    kind: str  # of the notification
    cause: int  # a digest
    detail: str
    letter: Letter  # from Level.VERSION_1_1 on, possibly NO_LETTER


class AlertModerator(msgspec.Struct, array_like=True, frozen=True, tag=2802):
    """Does nothing for a repeated alert, or a user who has lost the role. Refused `invalid_field`."""

    user: int
    kind: str  # `moderator_news.NewsKind`
    up_to: int  # the newest event
    letter: Letter  # or NO_LETTER


def alert_admin(apply: Apply, command: AlertAdmin) -> bool:
    user = command.user
    account = USERS.get(apply, UserKey(user))
    if account is None or (account.role, account.state) != ("admin", "active") or is_locked_out(account):
        return False
    if any(
        (stored.kind, stored.subject) == (command.kind, command.cause)
        and time_of(key.notification) > apply.now - REMINDER_MS
        for key, stored in STORED_NOTIFICATIONS.scan(apply, user)
    ):
        return False
    _queue_mail(apply, user, command.letter)
    detail = command.detail if len(command.detail) <= TEXT_MAX else command.detail[: TEXT_MAX - 1] + "…"
    notified(apply, apply.partition, Notify(user, command.kind, 0, 0, command.cause, detail))
    return True


def alert_moderator(apply: Apply, command: AlertModerator) -> None:
    user, kind = command.user, command.kind
    account = USERS.get(apply, UserKey(user))
    if account is None or account.role == "user" or account.state != "active" or is_locked_out(account):
        return
    for key, stored in STORED_NOTIFICATIONS.scan(apply, user):
        is_recent = kind != URGENT and time_of(key.notification) > apply.now - PAUSE_MS + CLOCK_SLACK_MS
        if stored.kind == kind and (is_recent or stored.subject >= command.up_to):
            return
    _queue_mail(apply, user, command.letter)
    notified(apply, apply.partition, Notify(user, kind, 0, 0, command.up_to, ""))


def _queue_mail(apply: Apply, user: int, letter: Letter) -> None:
    if letter != NO_LETTER and (address := address_commands.read(apply, user).confirmed):
        queue_commands.add(apply, user, address.text, letter, REMINDER_MS)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {AlertAdmin: alert_admin, AlertModerator: alert_moderator}
