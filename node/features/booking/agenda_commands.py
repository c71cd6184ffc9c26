"""Keeps the *agendas* in the site's partition: the events of each group and of each organiser, by time.

An event's partition sends its listing after each change. Earlier events need two fills: the site's partition
requests the listings of those that it knows, so that it can tell when the agendas are complete, and each
partition sends those from below level 9, which the site's partition does not know.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.booking.rows import (
    AGENDAS,
    AWAITED_LISTINGS,
    BOOKING_EVENTS,
    EVENT_LISTINGS,
    SENT_LISTINGS,
    SITE,
    AwaitedListingKey,
    ComingEventKey,
    Event,
    EventKey,
    EventListing,
    EventListingKey,
    SentListingKey,
    UpcomingEventKey,
    agenda_keys,
    listing_of,
)
from node.social.feature_levels import Level
from node.social.index_fills import IndexFill
from node.social.keys import SITE_PARTITION
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import PRESENT, Reader


class FillAgendas(msgspec.Struct, array_like=True, frozen=True, tag=3025):
    """A command, and its work: add the events from below level 13."""


class ListingWanted(msgspec.Struct, array_like=True, frozen=True, tag=3025):
    """Sent to the event's partition, which always answers with `EventListed`."""

    event: int


class EventListed(msgspec.Struct, array_like=True, frozen=True, tag=3026):
    """Sent to the site's partition."""

    event: int
    listing: EventListing | None  # None: the event does not exist


# --- the event's partition -----------------------------------------------------------------------------
def update_listing(apply: Apply, event_id: int, event: Event | None) -> None:
    """Send the listing if it has changed. A command of a lower level can follow the first one."""
    sent, listing = SENT_LISTINGS.get(apply, SentListingKey(event_id)), listing_of(event) if event else None
    if listing != sent and (LISTING_FILL.is_kept(apply) or sent or apply.level >= Level.VERSION_1_3):
        _send_listing(apply, event_id, listing)


def listing_wanted(apply: Apply, _: int, message: ListingWanted) -> None:
    event = BOOKING_EVENTS.get(apply, EventKey(message.event))
    _send_listing(apply, message.event, listing_of(event) if event else None)


def _send_listing(apply: Apply, event_id: int, listing: EventListing | None) -> None:
    if listing:
        SENT_LISTINGS.put(apply, SentListingKey(event_id), listing)
    else:
        SENT_LISTINGS.delete(apply, SentListingKey(event_id))
    apply.send(SITE_PARTITION, encode(EventListed(event_id, listing)))


def _list_earlier(apply: Apply, key: bytes, _: bytes) -> None:
    event_id = UpcomingEventKey.decode(key).event
    update_listing(apply, event_id, BOOKING_EVENTS.get(apply, EventKey(event_id)))


LISTING_FILL: Final = IndexFill(
    number=11, source=UpcomingEventKey.prefix, add=_list_earlier, changes_per_row=3
)


# --- the site's partition ------------------------------------------------------------------------------
def event_listed(apply: Apply, _: int, message: EventListed) -> None:
    event_id, key = message.event, EventListingKey(SITE, message.event)
    AWAITED_LISTINGS.delete(apply, AwaitedListingKey(SITE, event_id))
    if before := EVENT_LISTINGS.get(apply, key):
        EVENT_LISTINGS.delete(apply, key)
        for agenda_key in agenda_keys(event_id, before):
            AGENDAS.delete(apply, agenda_key)
    if message.listing:
        EVENT_LISTINGS.put(apply, key, message.listing)
        for agenda_key in agenda_keys(event_id, message.listing):
            AGENDAS.put(apply, agenda_key, message.listing)


def request_listing(apply: Apply, event_id: int) -> None:
    """Request the event's listing, unless it has arrived."""
    if not EVENT_LISTINGS.has(apply, EventListingKey(SITE, event_id)):
        AWAITED_LISTINGS.put(apply, AwaitedListingKey(SITE, event_id), PRESENT)
        apply.send(partition_of(event_id), encode(ListingWanted(event_id)))


AGENDA_FILL: Final = IndexFill(
    number=10,
    source=lambda _: ComingEventKey.prefix(SITE),
    add=lambda apply, key, _: request_listing(apply, ComingEventKey.decode(key).event),
    changes_per_row=3,
)


def are_agendas_complete(rows: Reader) -> bool:
    return AGENDA_FILL.is_complete(rows, SITE_PARTITION) and not any(AWAITED_LISTINGS.scan(rows, SITE))


# --- both fills ----------------------------------------------------------------------------------------
def next_fill_ms(rows: Reader, partition: int) -> int | None:
    if partition == SITE_PARTITION and LISTING_FILL.is_complete(rows, partition):
        return AGENDA_FILL.next_ms(rows, partition)
    return LISTING_FILL.next_ms(rows, partition)


def begin_fill(apply: Apply, command: FillAgendas) -> None:
    if continue_fill(apply, command):
        apply.add_work(encode(command))


def continue_fill(apply: Apply, work: FillAgendas) -> FillAgendas | None:
    has_more = LISTING_FILL.step(apply) or (apply.partition == SITE_PARTITION and AGENDA_FILL.step(apply))
    return work if has_more else None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {FillAgendas: begin_fill}
MESSAGES: Final[_Functions] = {ListingWanted: listing_wanted, EventListed: event_listed}
WORK: Final[_Functions] = {FillAgendas: continue_fill}
