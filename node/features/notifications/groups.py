"""Notifications as people read them: the likes of a post, and the new followers, of one day are one entry.
Pure reads.

An entry is at the place of its newest event, so an entry moves up when it grows, and pages neither repeat nor
miss one. Days are those of UTC, the same for all readers. Few rows are read: one for each list, and those of
the entries on the page.
"""

import heapq
from collections.abc import Iterator
from itertools import islice, starmap
from typing import Final, NamedTuple

from cluster.row_cache.exactness import exactness
from node.features.album_access.rows import ALBUMS, TRASHED_ALBUMS, TrashedAlbumKey
from node.features.notifications.reads import (
    ABOUT_ALBUMS,
    OF_OTHERS,
    MergedLists,
    Notification,
    is_shown,
    without_repeated,
)
from node.features.posts.reads import visible_users
from node.social.album_uses import AlbumKey
from node.social.people import NOBODY
from node.social.stored_notifications import READ_STATES, ReadState, ReadStateKey
from storage.ids import EPOCH_MS, ID_MAX, compose, time_of
from storage.rows import Reader

GROUPED: Final = ("like", "follow")
DAY_MS: Final = 24 * 3600 * 1000
CHECKED_MAX: Final = 20  # people of an entry whose accounts are read, unless all of these are hidden
COUNTED_MAX: Final = 1000  # people of an entry
ENTRIES_READ_MAX: Final = 1000  # for one page; then it ends short, with a cursor
DAYS_AHEAD: Final = 32  # a page may need so many entries of one list, each as large as the largest so far
UNREAD_MAX: Final = 100  # counted


class Entry(NamedTuple):
    newest: Notification
    others: int  # people besides the one of the newest event, at most COUNTED_MAX
    is_unread: bool


class _Candidate(NamedTuple):
    """An entry before its events are checked."""

    place: int
    checked: list[Notification]  # its newest events
    events: int  # their number, with the others
    others: Iterator[Notification]


class EntryPage(NamedTuple):
    entries: tuple[Entry, ...]
    after: int | None  # the place of the last entry; None at the end


def entries_page(rows: Reader, user: int, after: int | None, limit: int) -> EntryPage:
    before = ID_MAX if after is None else after
    candidates = _candidates(rows, user, before, 0)
    page = list(islice(_entries(rows, user, before, candidates, limit + 1), limit + 1))
    if len(page) > limit:
        return EntryPage(tuple(page[:limit]), page[limit - 1].newest.place)
    if (following := next(candidates, None)) is None:
        return EntryPage(tuple(page), None)
    return EntryPage(
        tuple(entry for entry in page if entry.newest.place > following.place), following.place + 1
    )


def count_unread(rows: Reader, user: int) -> int:
    """Return the number of unread entries, at most UNREAD_MAX."""
    state, count = read_state(rows, user), 0
    for entry in entries(rows, user, ID_MAX, beyond=state.up_to, likely=UNREAD_MAX):
        count += entry.is_unread
        if count == UNREAD_MAX:
            break
    return count


def read_state(rows: Reader, user: int) -> ReadState:
    return READ_STATES.get(rows, ReadStateKey(user)) or ReadState()


def entries(rows: Reader, user: int, before: int, beyond: int = 0, *, likely: int = 8) -> Iterator[Entry]:
    """Return the entries before one place and newer than another, newest first. `likely`: how many the caller
    will take; the accounts of so many are checked at once."""
    return _entries(rows, user, before, _candidates(rows, user, before, beyond), likely)


def _entries(
    rows: Reader, user: int, before: int, unchecked: Iterator[_Candidate], likely: int
) -> Iterator[Entry]:
    state = read_state(rows, user)
    read_of = dict(state.by_person)
    candidates = (
        candidate
        for candidate in islice(unchecked, ENTRIES_READ_MAX)
        if any(event.user != user or event.kind not in OF_OTHERS for event in candidate.checked)
    )
    for newest, others in without_repeated(_shown(rows, user, candidates, likely), lambda entry: entry[0]):
        read = state.up_to if others else max(state.up_to, read_of.get(newest.user, 0))
        if newest.place < before:  # otherwise it was on an earlier page
            yield Entry(newest, others, newest.place > read)


def _candidates(rows: Reader, user: int, before: int, beyond: int) -> Iterator[_Candidate]:
    lists, largest = MergedLists(rows, user, before, beyond), 0
    while newest := lists.pop():
        source, place, value = newest
        start, events = place, [(place, value)]
        if source.kind in GROUPED:
            day_ms = time_of(place) // DAY_MS * DAY_MS
            start = first_id(day_ms)
            events = source.between(rows, start, first_id(day_ms + DAY_MS), COUNTED_MAX + 1)
        decoded = starmap(source.decode, events)
        yield _Candidate(place, list(islice(decoded, CHECKED_MAX)), len(events), decoded)
        largest = max(largest, len(events))
        lists.resume(source, start, DAYS_AHEAD * largest, passed=len(events))


def _shown(
    rows: Reader, user: int, candidates: Iterator[_Candidate], likely: int
) -> Iterator[tuple[Notification, int]]:
    """Yield the newest event that the user may see of each candidate, and the number of its other people."""
    # An entry whose newest event is hidden waits here for its older place.
    waiting: list[tuple[int, Notification, int]] = []
    guesses = exactness.guesses
    while batch := list(islice(candidates, likely)):
        actors = {event.user for candidate in batch for event in candidate.checked if event.kind in OF_OTHERS}
        known = visible_users(rows, user, actors - {user, NOBODY})
        if exactness.attempt:  # `is_shown` needs these rows, which can share the round of the users.
            newest_events = (candidate.checked[0] for candidate in batch if candidate.checked)
            album_ids = {event.subject for event in newest_events if event.kind in ABOUT_ALBUMS}
            ALBUMS.get_many(rows, map(AlbumKey, album_ids))
            TRASHED_ALBUMS.get_many(rows, map(TrashedAlbumKey, album_ids))
        for place, checked, count, others in batch:
            seen = [event for event in checked if event.kind not in OF_OTHERS or event.user in known]
            if not seen and count > len(checked) and exactness.guesses == guesses:
                checked += others
                visible = visible_users(rows, user, {event.user for event in checked} - {user})
                seen = [event for event in checked if event.user in visible]
            if seen and (newest := is_shown(rows, user, seen[0])):
                heapq.heappush(waiting, (-newest.place, newest, count - len(checked) + len(seen) - 1))
            while waiting and -waiting[0][0] >= place:
                yield heapq.heappop(waiting)[1:]
        if exactness.guesses > guesses:  # missing rows pass for hidden users
            break
    yield from (entry[1:] for entry in sorted(waiting))


def first_id(time_ms: int) -> int:
    """Return the smallest id of this time."""
    return compose(max(0, time_ms - EPOCH_MS), 0, 0)
