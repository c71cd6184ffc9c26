"""Remembers who may not book at events that are open to everybody. In a rush, thousands of people are told
that an event is sold out, and the same rows would be read for each of them.

Everything that decides about it is in the partition of the event, so it is right until that changes.
"""

from collections.abc import Callable
from itertools import islice
from typing import Final

import msgspec

from node.features.booking.rows import ATTENDEES, Attendee, AttendeeKey, Event, Sale, may_book
from node.social.records import BLOCKS
from node.social.visibility import ANY_MEMBER, NOBODY, account_access
from storage.ids import partition_of
from storage.keys import after
from storage.rows import Reader

EVENTS_MAX: Final = 1000
ATTENDEES_MAX: Final = 2000  # of an event; reading their keys takes some milliseconds
LOOKUPS_PER_ROW: Final = 4  # rows of a scan that take as long as one lookup
BLOCKED_MAX: Final = 1000  # per event; with more, the rows are read for each person


class _Attendees(msgspec.Struct):
    """The people with a row at an event, in one version of its partition."""

    version: int
    asked: int = 0  # how often somebody was looked for
    users: frozenset[int] | None = None  # once that was often enough to read all of them


class OpenEvents:
    def __init__(self, version: Callable[[int], int]) -> None:
        """`version` returns a number that changes with the rows of a partition."""
        self._version = version
        self._known: dict[int, tuple[int, Event, frozenset[int] | None]] = {}
        self._attendees: dict[int, _Attendees] = {}

    def may_book(self, rows: Reader, event_id: int, event: Event, user: int) -> bool:
        """Return the same as the function `may_book`, mostly from memory."""
        version, known = self._version(partition_of(event_id)), self._known.get(event_id)
        if known is None or known[0] != version or known[1] is not event:
            if len(self._known) >= EVENTS_MAX:
                self._known.clear()
            known = self._known[event_id] = version, event, _excluded(rows, event)
        excluded = known[2]
        return (
            user not in excluded if excluded is not None and user != NOBODY else may_book(rows, event, user)
        )

    def attendee(self, rows: Reader, event_id: int, sale: Sale, user: int) -> Attendee | None:
        """Return the row of this user at the event. Most people in a rush have none, and proving that takes
        longer than reading a row."""
        version, known = self._version(partition_of(event_id)), self._attendees.get(event_id)
        if known is None or known.version != version:
            if len(self._attendees) >= EVENTS_MAX:
                self._attendees.clear()
            known = self._attendees[event_id] = _Attendees(version)
        known.asked += 1
        if known.users is None:
            count = sale.next_booking + sum(sale.waiting)  # about as many people
            if count <= ATTENDEES_MAX and known.asked > count // LOOKUPS_PER_ROW:
                known.users = _users_at(rows, event_id)
        if known.users is not None and user not in known.users:
            return None
        return ATTENDEES.get(rows, AttendeeKey(event_id, user))


def _users_at(rows: Reader, event_id: int) -> frozenset[int]:
    start = AttendeeKey.prefix(event_id)
    return frozenset([AttendeeKey.decode(key).user for key, _ in rows.scan(start, after(start))])


def _excluded(rows: Reader, event: Event) -> frozenset[int] | None:
    """Return the only users who may not book; None if that has to be decided for each user."""
    is_restricted = event.terms.audience or event.custody or event.hidden
    if is_restricted or not account_access(rows, event.organiser, ANY_MEMBER).posts:
        return None
    blocked = [key.other for key, _ in islice(BLOCKS.scan(rows, event.organiser), BLOCKED_MAX + 1)]
    return frozenset(blocked) if len(blocked) <= BLOCKED_MAX else None
