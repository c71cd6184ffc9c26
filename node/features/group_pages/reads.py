"""Finds the events of a group that a viewer may see; pure."""

from functools import cache, partial
from itertools import islice

from cluster.row_cache.exactness import exactness
from node.features.booking.agenda_reads import by_start
from node.features.booking.coming import ComingEvent, first_events
from node.features.booking.reads import Found, find_event
from node.features.booking.rows import BOOKING_EVENTS, Event, EventKey, is_kept_from, is_offered_to
from node.features.member_groups.rows import (
    GROUP_EVENTS,
    GroupEventKey,
    is_member,
)
from node.social.audiences import group_of
from storage.rows import Reader


def group_events(
    rows: Reader, group_id: int, viewer: int, after: int | None, limit: int
) -> tuple[list[tuple[int, Event]], int | None]:
    """Return a page for a member, with past events, newest first, and where the next one begins."""
    if not is_member(rows, group_id, viewer):
        return [], None
    scan = GROUP_EVENTS.scan(rows, group_id, beyond=GroupEventKey(group_id, after) if after else None)
    page: list[tuple[int, Event]] = []
    guesses, size = exactness.guesses, 2 * limit
    is_offered = cache(partial(is_offered_to, rows, user=viewer))
    while len(page) <= limit and exactness.guesses == guesses:
        keys = [EventKey(key.event) for key, _ in islice(scan, size)]
        if not keys:
            break
        events = BOOKING_EVENTS.get_many(rows, keys)
        page += [
            (key.event, event)
            for key in keys
            if (event := events.get(key)) and group_of(event.terms.audience) == group_id
            if is_offered(event.organiser, event.terms.audience) and not is_kept_from(rows, event, viewer)
        ]
        size *= 4  # so that many hidden events cost few rounds
    return page[:limit], page[limit - 1][0] if page[limit:] else None


def with_sales(rows: Reader, events: list[tuple[int, Event]]) -> list[Found]:
    return [(event_id, *on_sale) for event_id, _ in events if (on_sale := find_event(rows, event_id))]


def next_events(rows: Reader, group_id: int, viewer: int, now_ms: int, limit: int) -> list[ComingEvent]:
    entries = by_start(rows, [group_id], now_ms) if is_member(rows, group_id, viewer) else ()
    return list(first_events(rows, entries, partial(is_offered_to, rows, user=viewer), viewer, limit))
