"""What organisers do with their events. Each action raises Problem or Refused."""

from collections.abc import Mapping
from hashlib import sha256
from os import urandom
from typing import Any, Final

import msgspec

from cluster.clock import now_ms
from node.features.booking.booking_commands import CheckedIn, CheckIn
from node.features.booking.due import draw_secret
from node.features.booking.event_commands import (
    ChangeEvent,
    ChooseEventAudience,
    CreateEvent,
    EndEvent,
    Seats,
)
from node.features.booking.reads import find_own, plan_rows
from node.features.booking.rows import Sale, Terms
from node.features.booking.tickets import TicketCodes
from node.features.member_groups.actions import before_sharing, chosen_audience
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.problems import Problem
from node.social.audiences import CLOSE, group_of
from node.social.feature_levels import Level
from node.social.visibility import find_post
from storage.ids import partition_of

NONCE_BYTES: Final = 16


async def create_event(caller: Caller, terms: Terms, seats: Seats, ends_ms: int) -> int:
    """Create an event, and return its id when it can be read. `ends_ms` is 0 for no end."""
    check_not_over("closes_at", terms.closes_ms)
    _check_post(caller, terms.post)
    if ends_ms:
        caller.node.database.require_level(Level.VERSION_1_1)
    if group_id := group_of(terms.audience):
        await before_sharing(caller, group_id)
    nonce = urandom(NONCE_BYTES)
    secret_hash = sha256(draw_secret(caller.node.signer, nonce)).digest()
    command = CreateEvent(caller.user, terms, seats, nonce, secret_hash, in_feeds=True, ends_ms=ends_ms)
    event_id = await caller.do(caller.home, command, int, delivered_to=ALL_DESTINATIONS)
    await caller.node.database.require_visible(caller.home)
    return event_id


async def change_event(
    caller: Caller, event_id: int, changes: Mapping[str, Any], seats: Seats | None, ends_ms: int | None
) -> None:
    """Replace some fields of an event's `Terms`, and its seats unless they are None. An `ends_ms` of 0
    removes the end, and None keeps the duration. `changes` can also have a `group_id`, 0 for no group."""
    caller.require_accepted_texts()
    if ends_ms:
        caller.node.database.require_level(Level.VERSION_1_1)
    await _change(caller, event_id, changes, seats, ends_ms)


async def block_seats(caller: Caller, event_id: int, seats: Seats | None) -> None:
    """Save the event's present plan with other blocked seats. That publishes nothing, so the caller need not
    have accepted the site's texts."""
    await _change(caller, event_id, {}, seats, None)


async def _change(
    caller: Caller, event_id: int, changes: Mapping[str, Any], seats: Seats | None, ends_ms: int | None
) -> None:
    home = partition_of(event_id)
    await caller.node.database.require_current(home)  # The command replaces all terms.
    with caller.node.database.read() as rows:
        event, _ = find_own(rows, event_id, caller.user)
        plan = plan_rows(rows, event_id) if seats else ()
    stored = ChangeEvent(caller.user, event_id, event.terms, Seats(plan=plan))
    before, changes = event.terms, dict(changes)
    choice = changes.pop("audience", None), changes.pop("group_id", None)
    audience = await chosen_audience(caller, *choice, before.audience, shown_as=CLOSE, home=home)
    if audience is not None:
        changes["audience"] = audience
    terms = msgspec.structs.replace(before, **changes)
    if "closes_ms" not in changes and before.closes_ms == before.starts_ms:
        terms = msgspec.structs.replace(terms, closes_ms=terms.starts_ms)  # booking still ends at the start
    elif terms.closes_ms == before.closes_ms == event.calendar.ends_ms:
        closes_ms = ends_ms or before.closes_ms + terms.starts_ms - before.starts_ms
        if "closes_ms" not in changes or closes_ms < terms.closes_ms:  # forms also send what is unchanged
            terms = msgspec.structs.replace(terms, closes_ms=closes_ms)
    _check_post(caller, changes.get("post", 0))
    kind = ChooseEventAudience if event.custody and audience is not None else ChangeEvent
    command = kind(caller.user, event_id, terms, seats, in_feeds=True, notifies=True, ends_ms=ends_ms)
    await caller.do(partition_of(event_id), command, checked=stored, delivered_to=ALL_DESTINATIONS)
    await caller.node.database.require_visible(partition_of(event_id))


async def end_event(caller: Caller, event_id: int, message: str) -> None:
    """Cancel and delete an event. Everybody with seats gets the message."""
    command = EndEvent(caller.user, event_id, " ".join(message.split()))
    await caller.do(partition_of(event_id), command, grows=False)


async def check_in(caller: Caller, event_id: int, code: str) -> tuple[Sale, int, CheckedIn]:
    """Check in the holder of a ticket. Return the sale, the number of the booking, and when it was used."""
    with caller.node.database.read() as rows:
        _, sale = find_own(rows, event_id, caller.user)
    number = TicketCodes(caller.node.signer, event_id).find(range(1, sale.next_booking), code)
    if number is None:
        raise Problem("not_found", "this is no ticket of this event")
    checked_in = await caller.do(partition_of(event_id), CheckIn(caller.user, event_id, number), CheckedIn)
    return sale, number, checked_in


def check_not_over(field: str, closes_ms: int) -> None:
    """Raise Problem invalid_field if nobody could ever book, which usually means a wrong year."""
    if closes_ms <= now_ms():
        raise Problem("invalid_field", f"{field}: expected a time in the future")


def _check_post(caller: Caller, post: int) -> None:
    """Raise Problem not_found unless the caller can see the post. 0 stands for none."""
    if post:
        with caller.node.database.read() as rows:
            if find_post(rows, post, caller.user) is None:
                raise Problem("not_found", f"there is no post {post}")
