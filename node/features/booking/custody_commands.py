"""Gives an event another organiser, and decides what becomes of the events of a deleted account.

`hand_over/` decides who may do the first. `node/social/custody.py` explains custodians.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.accounts.mention_rows import forget_mentions
from node.features.album_access.rows import EVENT_ALBUMS, AlbumOf, EventAlbumKey
from node.features.albums.commands import EventAlbumSet
from node.features.albums.custody_commands import move_event_album
from node.features.booking.agenda_commands import update_listing
from node.features.booking.event_commands import (
    ENDED_ROWS,
    AttendeeGone,
    OrganiserChanged,
    end,
    forget_cancelled,
    revised,
)
from node.features.booking.rows import (
    BOOKED_EVENTS,
    BOOKING_EVENTS,
    SCHEDULED_EVENTS,
    SENT_LISTINGS,
    Event,
    EventKey,
    ScheduledEventKey,
    SentListingKey,
    outlasts_organiser,
)
from node.social.custody import (
    OWN_EVENTS,
    HandOver,
    OwnEventKey,
    after_hand_over,
    end_offer,
    forget_news,
    put_custodian,
    without_owner,
)
from node.social.feature_levels import Level
from node.social.keys import CountsKey
from node.social.records import COUNTS
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import PRESENT


class OrganiserGone(msgspec.Struct, array_like=True, frozen=True, tag=3085):
    """Sent to the event's partition: the account was deleted."""

    event: int
    user: int


def give_event(apply: Apply, event_id: int, event: Event, change: HandOver) -> None:
    former = event.organiser
    end_offer(apply, "event_offered", event_id, former)
    forget_news(apply, former, ("seats_booked", "seats_returned"), event_id)
    if former != event_id:  # The custodian stays until the event ends, because it may be needed again.
        apply.send(
            partition_of(former), encode(OrganiserChanged(former, event_id, False, has_successor=True))
        )
    if change.is_deletion:
        put_custodian(apply, event_id, event_id)
    else:
        apply.send(partition_of(change.to), encode(OrganiserChanged(change.to, event_id, organises=True)))
    custody, audience = after_hand_over(apply, event_id, event.custody, former, event.terms.audience, change)
    event = replace(
        event, organiser=change.to, terms=replace(event.terms, audience=audience), custody=custody
    )
    BOOKING_EVENTS.put(apply, EventKey(event_id), event)
    update_listing(apply, event_id, event)


def organiser_changed(apply: Apply, _: int, message: OrganiserChanged) -> None:
    key = OwnEventKey(message.user, message.event)
    if not message.organises:
        OWN_EVENTS.delete(apply, key)
        if message.has_successor:
            move_event_album(apply, message.user, message.event)
    elif COUNTS.has(apply, CountsKey(message.user)):
        OWN_EVENTS.put(apply, key, PRESENT)
    else:
        apply.send(partition_of(message.event), encode(OrganiserGone(message.event, message.user)))


def event_album_set(apply: Apply, _: int, message: EventAlbumSet) -> None:
    event = BOOKING_EVENTS.get(apply, EventKey(message.event))
    if event is not None and message.owner in (0, event.organiser):
        EVENT_ALBUMS.put(apply, EventAlbumKey(message.event, message.event), AlbumOf(message.album))


# --- deleted accounts ----------------------------------------------------------------------------------
def organiser_gone(apply: Apply, _: int, message: OrganiserGone) -> None:
    event_id, event = message.event, BOOKING_EVENTS.get(apply, EventKey(message.event))
    if event is None or event.organiser != message.user:
        return
    if event.hidden or not outlasts_organiser(apply, event_id, event):
        return end(apply, event_id, event)
    forget_mentions(apply, event_id)
    event = revised(apply, replace(event, terms=replace(event.terms, text="", post=0)))
    give_event(apply, event_id, event, without_owner(event_id))


def leave_events_piece(apply: Apply, user: int, limit: int) -> bool:
    """Leave the events of an account that is being deleted, and free its seats at others. Returns whether
    there were none, so that this apply has room for something else."""
    if forget_cancelled(apply, user, keep=0):
        return False
    own = [key.event for key, _ in islice(OWN_EVENTS.scan(apply, user), limit)]
    for event_id in own:
        event = (
            BOOKING_EVENTS.get(apply, EventKey(event_id))
            if partition_of(event_id) == apply.partition
            else None
        )
        if event is None or event.custody or apply.level >= Level.VERSION_1_3:
            OWN_EVENTS.delete(apply, OwnEventKey(user, event_id))
            apply.send(partition_of(event_id), encode(OrganiserGone(event_id, user)))
            continue
        is_scheduled = SCHEDULED_EVENTS.has(apply, ScheduledEventKey(event_id))
        if (is_scheduled or SENT_LISTINGS.has(apply, SentListingKey(event_id))) and not apply.has_room(
            ENDED_ROWS
        ):
            return False
        end(apply, event_id, event)
    booked = [key for key, _ in islice(BOOKED_EVENTS.scan(apply, user), limit - len(own))]
    for key in booked:
        BOOKED_EVENTS.delete(apply, key)
        apply.send(partition_of(key.event), encode(AttendeeGone(key.event, user)))
    return not (own or booked)


MESSAGES: Final[dict[type, Callable[..., Any]]] = {
    OrganiserChanged: organiser_changed,
    OrganiserGone: organiser_gone,
    EventAlbumSet: event_album_set,
}
