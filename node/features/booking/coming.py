"""The next and the running events, as feeds and profiles show them; pure."""

from collections.abc import Collection, Iterable, Iterator
from functools import partial
from itertools import takewhile
from typing import Final

import msgspec

from node.features.booking.agenda_reads import AgendaEntry, IsShown, agenda_entries, agendas_of, first_shown
from node.features.booking.reads import lists_events_of
from node.features.booking.rows import (
    COMING_EVENTS,
    SITE,
    ComingEventKey,
    Event,
    is_offered_to,
)
from node.social.custody import OWN_EVENTS
from node.social.people import rfc3339
from storage.rows import Reader

SHOWN_MAX: Final = 3
SOON_MS: Final = 60 * 24 * 3600 * 1000  # later events are not in feeds yet


class ComingEvent(msgspec.Struct, frozen=True):
    id: str
    title: str
    place: str
    starts_at: str


def coming_in_feed(rows: Reader, viewer: int, now_ms: int) -> tuple[ComingEvent, ...]:
    """Return the site's next events that the viewer may book, without those of muted people."""
    if not any(COMING_EVENTS.scan(rows, SITE, beyond=ComingEventKey(SITE, now_ms, 0))):
        return ()
    entries = _next_entries(rows, agendas_of(rows, viewer), now_ms)
    soon = takewhile(lambda entry: entry[0][0] < now_ms + SOON_MS, entries)
    return first_events(rows, soon, partial(lists_events_of, rows, viewer=viewer), viewer)


def coming_of(rows: Reader, organiser: int, viewer: int, now_ms: int) -> tuple[ComingEvent, ...]:
    """Return the organiser's next events that the viewer may book."""
    if not any(OWN_EVENTS.scan(rows, organiser)):
        return ()
    return first_events(
        rows, _next_entries(rows, [organiser], now_ms), partial(is_offered_to, rows, user=viewer), viewer
    )


def _next_entries(rows: Reader, agendas: Collection[int], now_ms: int) -> Iterator[AgendaEntry]:
    """Yield events at their start, and running ones at their end, so that none stays first for months."""
    for position, listing in agenda_entries(rows, agendas, (now_ms, 0)):
        if position[0] == listing.starts_ms or listing.starts_ms < now_ms:
            yield position, listing


def first_events(
    rows: Reader, entries: Iterable[AgendaEntry], is_shown: IsShown, viewer: int, limit: int = SHOWN_MAX
) -> tuple[ComingEvent, ...]:
    return tuple(
        short_event(id, event) for (_, id), event in first_shown(rows, entries, is_shown, viewer, limit)
    )


def short_event(event_id: int, event: Event) -> ComingEvent:
    return ComingEvent(str(event_id), event.terms.title, event.terms.place, rfc3339(event.terms.starts_ms))
