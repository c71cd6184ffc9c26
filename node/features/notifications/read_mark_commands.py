"""Marks notifications as read, for all devices of a user."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social import changes
from node.social.stored_notifications import READ_STATES, ReadState, ReadStateKey
from node.social.visibility import require_active_user

PEOPLE_MAX: Final = 50  # with a mark of their own; the oldest marks are dropped


class ReadNotifications(msgspec.Struct, array_like=True, frozen=True, tag=832):
    """Returns None. Refused `unauthenticated`."""

    user: int
    up_to: int  # the newest one that was read; 0: all that exist
    by: int  # only those caused by this user; 0: all


def read_notifications(apply: Apply, command: ReadNotifications) -> None:
    user = command.user
    require_active_user(apply, user)
    before = READ_STATES.get(apply, ReadStateKey(user)) or ReadState()
    newest = apply.mint()
    up_to = min(command.up_to or newest, newest)
    if command.by:
        people = {by: place for by, place in before.by_person if place > before.up_to}
        people[command.by] = max(up_to, people.pop(command.by, 0))
        after = msgspec.structs.replace(before, by_person=tuple(people.items())[-PEOPLE_MAX:])
    elif up_to > before.up_to:
        people = {by: place for by, place in before.by_person if place > up_to}
        after = msgspec.structs.replace(before, up_to=up_to, by_person=tuple(people.items()))
    else:
        return
    READ_STATES.put(apply, ReadStateKey(user), after)
    changes.announce(apply, changes.NotificationsRead(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {ReadNotifications: read_notifications}
