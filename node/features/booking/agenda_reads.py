"""Finds events by time in the agendas, without reading those of other groups; pure."""

from collections.abc import Callable, Collection, Iterable, Iterator
from functools import cache
from heapq import merge
from itertools import groupby
from operator import itemgetter
from typing import Final

from cluster.row_cache.exactness import exactness
from node.features.booking.agenda_commands import are_agendas_complete
from node.features.booking.rows import (
    AGENDAS,
    ALL_EVENTS,
    BOOKING_EVENTS,
    COMING_EVENTS,
    NO_GROUP,
    SITE,
    AgendaKey,
    ComingEventKey,
    Event,
    EventKey,
    EventListing,
    SaleKey,
    agenda_keys,
    is_kept_from,
    listing_of,
)
from node.features.member_groups.rows import joined_or_requested
from node.social.audiences import group_of
from storage.rows import Reader

MERGED_MAX: Final = 60  # agendas; with more, filtering that of the whole site is cheaper
GUESSED_PER_SHOWN: Final = 4  # events that a run requests before it knows which ones are hidden
GUESSED_MAX: Final = 200  # further events whose organisers a run requests after its first guess

EventCursor = tuple[int, int]  # the start or the end of an event, and its id
AgendaEntry = tuple[EventCursor, EventListing]
IsShown = Callable[[int, str], bool]  # takes an organiser and an audience


def agendas_of(rows: Reader, viewer: int) -> set[int]:
    """Return the agendas that have all events that the viewer may see."""
    return {NO_GROUP, viewer, *joined_or_requested(rows, viewer)}


def agenda_entries(
    rows: Reader, agendas: Collection[int], beyond: EventCursor, *, reverse: bool = False
) -> Iterator[AgendaEntry]:
    """Yield the starts and ends of events after this position, or before it, the nearest first."""

    def scan(agenda: int) -> Iterator[AgendaEntry]:
        first = AgendaKey(SITE, agenda, *beyond)
        for key, listing in AGENDAS.scan(rows, SITE, agenda, beyond=first, reverse=reverse):
            yield (key.at_ms, key.event), listing

    entries: Iterable[AgendaEntry]
    if not are_agendas_complete(rows):
        entries = sorted(_computed(rows, agendas, beyond, reverse), key=itemgetter(0), reverse=reverse)
    elif len(agendas) <= MERGED_MAX:
        entries = merge(*map(scan, agendas), key=itemgetter(0), reverse=reverse)
    else:
        entries = (
            (position, listing)
            for position, listing in scan(ALL_EVENTS)
            if listing.organiser in agendas or (group_of(listing.audience) or NO_GROUP) in agendas
        )
    return (entry for entry, _ in groupby(entries))  # An event can be in two of the agendas.


def _computed(
    rows: Reader, agendas: Collection[int], beyond: EventCursor, reverse: bool
) -> Iterator[AgendaEntry]:
    """Yield the entries from the rows of the events, while an upgrade has not filled the agendas."""
    scan = COMING_EVENTS.scan(rows, SITE, beyond=ComingEventKey(SITE, *beyond), reverse=reverse)
    for event_key, event in BOOKING_EVENTS.get_many(rows, [EventKey(key.event) for key, _ in scan]).items():
        listing = listing_of(event)
        for key in agenda_keys(event_key.event, listing):
            position = key.at_ms, key.event
            if key.agenda in agendas and (position < beyond if reverse else position > beyond):
                yield position, listing


def by_start(rows: Reader, agendas: Collection[int], since_ms: int) -> list[AgendaEntry]:
    """Return the events that are not over at this time, at their starts."""
    listings = {id: listing for (_, id), listing in agenda_entries(rows, agendas, (since_ms, 0))}
    return sorted(((listing.starts_ms, id), listing) for id, listing in listings.items())


def first_shown(
    rows: Reader, entries: Iterable[AgendaEntry], is_shown: IsShown, viewer: int, limit: int
) -> list[tuple[EventCursor, Event]]:
    """Return the first events that `is_shown` accepts. Listings lag, so the event's row is checked, too."""
    events: list[tuple[EventCursor, Event]] = []
    is_shown, guesses, guessed = cache(is_shown), exactness.guesses, 0
    for position, listing in entries:
        if is_shown(listing.organiser, listing.audience):
            event = BOOKING_EVENTS.get(rows, EventKey(position[1]))
            if (
                event
                and is_shown(event.organiser, event.terms.audience)
                and not is_kept_from(rows, event, viewer)
            ):
                events.append((position, event))
        guessed += exactness.guesses > guesses
        if 0 < guessed <= GUESSED_PER_SHOWN * limit:  # The likely events share the round of the organisers.
            rows.get_many([EventKey(position[1]).encode(), SaleKey(position[1]).encode()])
        if len(events) == limit or guessed == GUESSED_MAX:
            break
    return events
