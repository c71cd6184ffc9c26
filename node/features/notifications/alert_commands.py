"""Alerts for admins. One command stores the notification and queues the mail, so neither is lost alone.

The notification is also the record that the admin knows of the cause. So restarts and other nodes do not
repeat an alert.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.mail import address_commands, queue_commands
from node.features.mail.queue_commands import Letter
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.stored_notifications import STORED_NOTIFICATIONS, TEXT_MAX, Notify, notified
from storage.ids import time_of

# A cause that lasts is reported again after this time: several times before a certificate expires.
REMINDER_MS: Final = 3 * 24 * 3600 * 1000
NO_LETTER: Final = Letter("", "")


class AlertAdmin(msgspec.Struct, array_like=True, frozen=True, tag=1660):
    """Returns whether the alert is new to this admin. Refused `invalid_field`."""

    user: int
    kind: str  # of the notification
    cause: int  # a digest
    detail: str
    letter: Letter  # from Level.VERSION_1_1 on, possibly NO_LETTER


def alert_admin(apply: Apply, command: AlertAdmin) -> bool:
    user = command.user
    account = USERS.get(apply, UserKey(user))
    if account is None or (account.role, account.state) != ("admin", "active"):
        return False
    if any(
        (stored.kind, stored.subject) == (command.kind, command.cause)
        and time_of(key.notification) > apply.now - REMINDER_MS
        for key, stored in STORED_NOTIFICATIONS.scan(apply, user)
    ):
        return False
    if command.letter != NO_LETTER and (address := address_commands.read(apply, user).confirmed):
        queue_commands.add(apply, user, address.text, command.letter, REMINDER_MS)
    detail = command.detail if len(command.detail) <= TEXT_MAX else command.detail[: TEXT_MAX - 1] + "…"
    notified(apply, apply.partition, Notify(user, command.kind, 0, 0, command.cause, detail))
    return True


COMMANDS: Final[dict[type, Callable[..., Any]]] = {AlertAdmin: alert_admin}
