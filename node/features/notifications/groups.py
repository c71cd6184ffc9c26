"""Notifications as people read them: the likes of a post, and the new followers, of one day are one entry.
Pure reads.

An entry is at the place of its newest event, so an entry moves up when it grows, and pages neither repeat nor
miss one. Days are those of UTC, the same for all readers. Few rows are read: one for each list, and those of
the entries on the page.
"""

import heapq
from collections.abc import Iterator
from typing import Final, NamedTuple

from node.features.notifications.reads import (
    OF_OTHERS,
    EventList,
    Notification,
    event_lists,
    is_shown,
    without_repeated,
)
from node.features.posts.reads import visible_users
from node.social.people import NOBODY
from node.social.stored_notifications import READ_STATES, ReadState, ReadStateKey
from storage.ids import EPOCH_MS, ID_MAX, compose, time_of
from storage.rows import Reader

GROUPED: Final = ("like", "follow")
DAY_MS: Final = 24 * 3600 * 1000
CHECKED_MAX: Final = 20  # people of an entry whose accounts are read
COUNTED_MAX: Final = 1000  # people of an entry
ENTRIES_READ_MAX: Final = 1000  # for one page; then it ends short, with a cursor
UNREAD_MAX: Final = 100  # counted


class Entry(NamedTuple):
    newest: Notification
    others: int  # people besides the one of the newest event, at most COUNTED_MAX
    is_unread: bool


class EntryPage(NamedTuple):
    entries: tuple[Entry, ...]
    after: int | None  # the place of the last entry; None at the end


def entries_page(rows: Reader, user: int, after: int | None, limit: int) -> EntryPage:
    page: list[Entry] = []
    for entry in entries(rows, user, ID_MAX if after is None else after):
        if len(page) == limit:
            return EntryPage(tuple(page), page[-1].newest.place)
        page.append(entry)
    return EntryPage(tuple(page), None)


def count_unread(rows: Reader, user: int) -> int:
    """Return the number of unread entries, at most UNREAD_MAX."""
    state, count = read_state(rows, user), 0
    for entry in entries(rows, user, ID_MAX, beyond=state.up_to):
        count += entry.is_unread
        if count == UNREAD_MAX:
            break
    return count


def read_state(rows: Reader, user: int) -> ReadState:
    return READ_STATES.get(rows, ReadStateKey(user)) or ReadState()


def entries(rows: Reader, user: int, before: int, beyond: int = 0) -> Iterator[Entry]:
    """Return the entries before one place and newer than another, newest first."""
    return without_repeated(_entries(rows, user, before, beyond), lambda entry: entry.newest)


def _entries(rows: Reader, user: int, before: int, beyond: int) -> Iterator[Entry]:
    state = read_state(rows, user)
    read_of = dict(state.by_person)
    # The rows of a heap: the negative place, the number of the list, and the entry, once it is known.
    lists = event_lists(rows, user)
    heads: list[tuple[int, int, Entry | None]] = []
    for number, listed in enumerate(lists):
        if (head := listed.next(rows, before)) and head[0] > beyond:
            heads.append((-head[0], number, None))
    heapq.heapify(heads)
    entries_read = 0
    while heads and entries_read < ENTRIES_READ_MAX:
        negative, number, entry = heapq.heappop(heads)
        source, place = lists[number], -negative
        if entry is None:
            entries_read += 1
            entry, rest = _read_entry(rows, user, source, place)
            if entry is not None and entry.newest.place < place:  # the newest event is hidden from the user
                heapq.heappush(heads, (-entry.newest.place, number, entry))
                continue
            if entry is not None and entry.newest.place >= before:
                entry = None  # it was on an earlier page
        else:
            rest = _start_of(source, place)
        if (head := source.next(rows, rest)) and head[0] > beyond:
            heapq.heappush(heads, (-head[0], number, None))
        if entry is not None:
            newest = entry.newest
            read = state.up_to if entry.others else max(state.up_to, read_of.get(newest.user, 0))
            yield entry._replace(is_unread=newest.place > read)


def _start_of(source: EventList, place: int) -> int:
    """Return the place before which the next entry of the list begins."""
    if source.kind not in GROUPED:
        return place
    return first_id(time_of(place) // DAY_MS * DAY_MS)


def first_id(time_ms: int) -> int:
    """Return the smallest id of this time."""
    return compose(max(0, time_ms - EPOCH_MS), 0, 0)


def _read_entry(rows: Reader, user: int, source: EventList, place: int) -> tuple[Entry | None, int]:
    """Return the entry that contains this event, or None if the user may see no part of it, and the place
    before which the next one begins."""
    start = _start_of(source, place)
    if source.kind not in GROUPED:
        notification = source.read(rows, place)
        is_known = notification.kind not in OF_OTHERS or visible_users(
            rows, user, {notification.user} - {user}
        )
        shown = is_shown(rows, user, notification) if is_known else None
        return (Entry(shown, 0, False) if shown else None), start
    places = source.places(rows, start, first_id((time_of(place) // DAY_MS + 1) * DAY_MS), COUNTED_MAX + 1)
    checked = [source.read(rows, position) for position in places[:CHECKED_MAX]]
    known = visible_users(rows, user, {notification.user for notification in checked} - {user, NOBODY})
    seen = [notification for notification in checked if notification.user in known]
    if not seen:
        return None, start
    return Entry(seen[0], len(places) - len(checked) + len(seen) - 1, False), start
