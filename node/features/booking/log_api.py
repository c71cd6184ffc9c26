"""The log of a sale and the result of a draw, with which anybody can check who got seats, and why."""

from typing import Final

import msgspec

from node.features.booking.draw_commands import drawn_entries
from node.features.booking.reads import find_visible, rounds_after
from node.features.booking.requests import PATH
from node.features.booking.rows import DRAW, Outcome
from node.http.pagination import Page, PageQuery
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.problems import Problem
from node.social.people import rfc3339
from storage.rows import Reader

ENTRIES_MAX: Final = 2000  # of a page, unless a single round has more
ROUNDS_MAX: Final = 500

routes = Routes("booking")


class SaleLogEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    """What happened to somebody. `entry` stands for the person."""

    what: str
    entry: str = ""
    place_us: int = 0  # the time of the token, by which requests are ordered: µs since 1970
    batch: int = 0  # with which the request arrived: later ones have higher numbers
    count: int = 0
    booking: int = 0
    seats: tuple[int, ...] = ()


class LogRound(msgspec.Struct, frozen=True):
    number: int
    at: str
    arrived: int  # the newest batch of requests at that time; 0 if none was served
    entries: tuple[SaleLogEntry, ...]


class SaleLog(msgspec.Struct, frozen=True):
    rounds: tuple[LogRound, ...]
    next_cursor: str | None


class DrawResult(msgspec.Struct, frozen=True):
    """The order is that of the SHA-256 hashes of `secret` and entry, both as bytes."""

    secret_hash: str  # hexadecimal, like all others
    secret: str | None  # null before the draw
    entries: tuple[str, ...]  # of everybody who was in the draw


@routes.add(
    "GET", f"{PATH}/log", "The log of a sale: all requests that were served, in their order", query=PageQuery,
    answers={200: SaleLog}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def sale_log(rows: Reader, viewer: int, query: PageQuery, page: Page, event_id: int) -> Response:
    find_visible(rows, event_id, viewer)
    after = page.open(f"booking/{event_id}/log", int) or 0
    rounds: list[LogRound] = []
    entries, is_cut = 0, False
    for key, row in rounds_after(rows, event_id, after):
        entries += len(row.outcomes)
        if rounds and (entries > ENTRIES_MAX or len(rounds) == min(query.limit or ROUNDS_MAX, ROUNDS_MAX)):
            is_cut = True
            break
        rounds.append(LogRound(key.number, rfc3339(row.at_ms), row.arrived, tuple(map(_entry, row.outcomes))))
    return render(SaleLog(tuple(rounds), page.seal(rounds[-1].number if is_cut else None)))


def _entry(outcome: Outcome) -> SaleLogEntry:
    entry = f"{outcome.entry:016x}" if outcome.entry else ""
    return SaleLogEntry(
        outcome.what, entry, outcome.place_us, outcome.batch, outcome.count, outcome.booking, outcome.seats
    )


@routes.add(
    "GET", f"{PATH}/draw", "The result of a draw, and what is needed to check it",
    answers={200: DrawResult}, sign_in="optional", problems=("not_found",),
)  # fmt: skip
def draw_result(rows: Reader, viewer: int, event_id: int) -> Response:
    event, sale = find_visible(rows, event_id, viewer)
    if event.terms.sale != DRAW:
        raise Problem("not_found", "this event has no draw")
    entries = tuple(entry.hex() for entry in drawn_entries(rows, event_id))
    return render(DrawResult(event.secret_hash.hex(), sale.secret.hex() or None, entries))
