"""The next and the running events, as feeds and profiles show them; pure."""

from collections.abc import Iterable
from itertools import islice
from typing import Final

import msgspec

from node.features.booking.reads import is_listed
from node.features.booking.rows import (
    BOOKING_EVENTS,
    COMING_EVENTS,
    OWN_EVENTS,
    SITE,
    ComingEventKey,
    Event,
    EventKey,
    may_book,
)
from node.social.people import rfc3339
from storage.rows import Reader

SHOWN_MAX: Final = 3
READ_MAX: Final = 50  # events among which a feed looks for those that its reader may see
SOON_MS: Final = 60 * 24 * 3600 * 1000  # later events are not in feeds yet


class ComingEvent(msgspec.Struct, frozen=True):
    id: str
    title: str
    place: str
    starts_at: str


def coming_in_feed(rows: Reader, viewer: int, now_ms: int) -> tuple[ComingEvent, ...]:
    """Return the site's next events that the viewer may book, without those of muted people."""
    scan = COMING_EVENTS.scan(rows, SITE, beyond=ComingEventKey(SITE, now_ms, 0))
    events = _events(rows, [key.event for key, _ in islice(scan, READ_MAX)], now_ms)
    soon = [(id, event) for id, event in events if _next_ms(event, now_ms) < now_ms + SOON_MS]
    return _first((id, event) for id, event in soon if is_listed(rows, event, viewer))


def coming_of(rows: Reader, organiser: int, viewer: int, now_ms: int) -> tuple[ComingEvent, ...]:
    """Return the organiser's next events that the viewer may book."""
    events = _events(rows, [key.event for key, _ in OWN_EVENTS.scan(rows, organiser)], now_ms)
    return _first(
        (id, event) for id, event in events if event.over_ms >= now_ms and may_book(rows, event, viewer)
    )


def _events(rows: Reader, event_ids: Iterable[int], now_ms: int) -> list[tuple[int, Event]]:
    events = BOOKING_EVENTS.get_many(rows, [EventKey(event_id) for event_id in event_ids])
    return sorted(
        ((key.event, event) for key, event in events.items()), key=lambda row: _next_ms(row[1], now_ms)
    )


def _next_ms(event: Event, now_ms: int) -> int:
    """Return the start, or the end of a running event, so that a long one does not stay first for months."""
    return event.terms.starts_ms if event.terms.starts_ms >= now_ms else event.over_ms


def _first(events: Iterable[tuple[int, Event]]) -> tuple[ComingEvent, ...]:
    return tuple(short_event(id, event) for id, event in islice(events, SHOWN_MAX))


def short_event(event_id: int, event: Event) -> ComingEvent:
    return ComingEvent(str(event_id), event.terms.title, event.terms.place, rfc3339(event.terms.starts_ms))
