"""Draws the order of everybody who waited at the opening.

The hash of a secret is a part of the event from the beginning. `HoldDraw` reveals the secret, and everybody
gets the place on the waiting list that follows from the secret and their entry:

    order = sorted(entries, key=lambda entry: sha256(secret + entry).digest())

People knew their entries before, and all entries are published, so anybody can check the order.
"""

from collections.abc import Callable
from hashlib import sha256
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.booking.box_office import open_office
from node.features.booking.rows import (
    ATTENDEES,
    DRAW,
    DRAWING,
    DRAWN_ENTRIES,
    DRAWS_DUE,
    ENTERING,
    AttendeeKey,
    DrawDueKey,
    Drawn,
    DrawnKey,
    event_not_found,
    takes_part,
)
from node.social.feature_levels import Level
from node.social.state_machine import encode
from node.social.stored_notifications import notify
from storage.rows import Reader

DRAWN_AT_ONCE: Final = 400  # people in one piece of work; three changes each
ENTRY_BYTES: Final = 8

replace = msgspec.structs.replace


class HoldDraw(msgspec.Struct, array_like=True, frozen=True, tag=973):
    """Proposed by the leader after the opening. Refused `not_found`, `conflict` for a wrong secret."""

    event: int
    secret: bytes


class ContinueDraw(msgspec.Struct, array_like=True, frozen=True, tag=964):
    """Work: give places to those whose ids follow `after`."""

    event: int
    after: int
    number: int  # of the next row of entries


class NotifyLosers(msgspec.Struct, array_like=True, frozen=True, tag=2520):
    """Work: notify the people whom the draw left on the waiting list, and whose ids follow `after`."""

    event: int
    after: int


def next_draw_ms(rows: Reader, partition: int) -> int | None:
    """Return the time of the partition's next draw; None without one."""
    for key, _ in DRAWS_DUE.scan(rows, partition):
        return key.at_ms
    return None


def due_draws(rows: Reader, partition: int, now_ms: int) -> list[int]:
    """Return the events whose draw can be held."""
    return [key.event for key, _ in DRAWS_DUE.scan(rows, partition) if key.at_ms <= now_ms]


def draw_rank(secret: bytes, entry: int) -> int:
    """By this number, the people are ordered: the first bytes of the hash."""
    return int.from_bytes(sha256(secret + entry.to_bytes(ENTRY_BYTES, "big")).digest()[:ENTRY_BYTES], "big")


def hold_draw(apply: Apply, command: HoldDraw) -> None:
    office = open_office(apply, command.event)
    if office is None or office.event.terms.sale != DRAW:
        raise event_not_found(command.event)
    event = office.event
    if sha256(command.secret).digest() != event.secret_hash:
        raise Refused("conflict", "the secret does not have the published hash")
    for key in [key for key, _ in DRAWS_DUE.scan(apply, apply.partition) if key.event == command.event]:
        DRAWS_DUE.delete(apply, DrawDueKey(key.partition, key.at_ms, key.event))
    if office.sale.draw == ENTERING:
        office.sale = replace(office.sale, draw=DRAWING, secret=command.secret)
        office.close()
        apply.add_work(encode(ContinueDraw(command.event, 0, 1)))


def continue_draw(apply: Apply, work: ContinueDraw) -> ContinueDraw | None:
    office = open_office(apply, work.event)
    if office is None:
        return None
    sale, place_us = office.sale, office.event.terms.opens_ms * 1000
    scan = ATTENDEES.scan(apply, work.event, beyond=AttendeeKey(work.event, work.after))
    attendees = list(islice(scan, DRAWN_AT_ONCE))
    entries = b""
    for key, attendee in attendees:
        if attendee.entered:
            line = (attendee.entered, place_us, draw_rank(sale.secret, attendee.entry))
            office.join_line(key.user, replace(attendee, entered=0), attendee, line)
            entries += attendee.entry.to_bytes(ENTRY_BYTES, "big")
    if entries:
        DRAWN_ENTRIES.put(apply, DrawnKey(work.event, work.number), Drawn(entries))
    if len(attendees) == DRAWN_AT_ONCE:
        office.close()
        return ContinueDraw(work.event, attendees[-1][0].user, work.number + 1)
    office.end_draw()
    if apply.level >= Level.VERSION_1_1:
        apply.add_work(encode(NotifyLosers(work.event, 0)))
    office.offer()
    office.close()
    return None


def notify_losers(apply: Apply, work: NotifyLosers) -> NotifyLosers | None:
    office = open_office(apply, work.event)
    if office is None:
        return None
    if office.has_offers:  # the winners of a large draw do not fit into one apply
        office.offer()
        office.close()
        return work
    scan = ATTENDEES.scan(apply, work.event, beyond=AttendeeKey(work.event, work.after))
    attendees = list(islice(scan, DRAWN_AT_ONCE))
    for key, attendee in attendees:
        # People who joined the waiting list after the draw have no drawn rank.
        has_lost = attendee.line and attendee.line[2] == draw_rank(office.sale.secret, attendee.entry)
        if has_lost and takes_part(apply, office.event, attendee, key.user):
            notify(apply, key.user, "draw_lost", by=0, subject=work.event, text=office.event.terms.title)
    return NotifyLosers(work.event, attendees[-1][0].user) if len(attendees) == DRAWN_AT_ONCE else None


def drawn_entries(rows: Reader, event: int) -> list[bytes]:
    """Everybody who was in the draw."""
    parts = b"".join(drawn.entries for _, drawn in DRAWN_ENTRIES.scan(rows, event))
    return [parts[at : at + ENTRY_BYTES] for at in range(0, len(parts), ENTRY_BYTES)]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {HoldDraw: hold_draw}
WORK: Final[_Functions] = {ContinueDraw: continue_draw, NotifyLosers: notify_losers}
