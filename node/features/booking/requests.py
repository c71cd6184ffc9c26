"""What the API and the pages of booking share: paths, the bodies of requests, and their values for
actions."""

from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from node.features.booking import box_office
from node.features.booking.actions import check_not_over
from node.features.booking.event_commands import TEXT_MAX, TITLE_MAX, VENUE_MAX, Seats
from node.features.booking.rows import PlanRow, Terms
from node.features.booking.seat_actions import Granted, NoSeats, NotServed, Wish, reserve_seats
from node.features.booking.seating import LABEL_MAX, PLACES_MAX, ROW_PLACES_MAX, ROWS_MAX
from node.features.booking.views import SaleName
from node.features.member_groups.audience_views import (
    GroupId,
    parse_group_id,
)
from node.http.moments import Moment, moment_ms
from node.http.problem_mapping import problem_of
from node.http.problems import Body, checked_id
from node.http.request import Request
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME, group_audience

API_EVENTS: Final = "/v1/booking/events"
SEATS_MAX: Final = 10_000
Seconds = Annotated[int, Meta(ge=0, le=7 * 86_400)]
PerAccount = Annotated[int, Meta(ge=1, le=20)]
EventAudience = Literal["everyone", "followers", "close_friends"]
Title = Annotated[str, msgspec.Meta(max_length=TITLE_MAX)]
EventText = Annotated[str, msgspec.Meta(max_length=TEXT_MAX)]
Venue = Annotated[str, msgspec.Meta(max_length=VENUE_MAX)]
Label = Annotated[str, msgspec.Meta(max_length=LABEL_MAX)]


PATH: Final = f"{API_EVENTS}/<id:event_id>"


SeatCount = Annotated[int, Meta(ge=1, le=SEATS_MAX)]


RowLabels = Annotated[tuple[Label, ...], msgspec.Meta(max_length=ROW_PLACES_MAX)]


EVENTS: Final = "/events"
SEAT_FIELD: Final = "seat "  # the beginning of the name of a checkbox; the seat follows
TOKEN_MAX: Final = 60  # characters


class NewSeatRow(Body, frozen=True):
    label: Label
    seats: RowLabels  # an empty one is a gap, such as an aisle
    blocked: RowLabels = ()  # seats that cannot be booked


Plan = Annotated[tuple[NewSeatRow, ...], msgspec.Meta(max_length=ROWS_MAX)]


class NewEvent(Body, frozen=True):
    """Either `seats` or `plan` is needed."""

    title: Title
    starts_at: Moment
    ends_at: Moment | None = None  # after `starts_at`
    text: EventText = ""
    place: Venue = ""
    opens_at: Moment | None = None  # null: now
    closes_at: Moment | None = None  # null: when the event starts, or when it ends if it is running
    seats: SeatCount | None = None
    plan: Plan | None = None
    per_account: PerAccount = 4
    hold_s: Seconds = 900  # how long a reservation lasts; 0: seats are booked at once
    offer_s: Seconds = 43_200  # how long people from the waiting list have to confirm
    sale: SaleName = "first_come"
    audience: EventAudience = "everyone"  # who sees the event and may book
    post_id: str | None = None  # a post with photos
    group_id: GroupId | None = None


class EventChange(Body, frozen=True):
    """Omitted fields keep their values, except that the end moves with the start."""

    title: Title | None = None
    starts_at: Moment | None = None
    ends_at: Moment | msgspec.UnsetType | None = msgspec.UNSET  # null removes it
    text: EventText | None = None
    place: Venue | None = None
    opens_at: Moment | None = None
    closes_at: Moment | None = None
    seats: SeatCount | None = None
    plan: Plan | None = None
    per_account: PerAccount | None = None
    hold_s: Seconds | None = None
    offer_s: Seconds | None = None
    sale: SaleName | None = None
    audience: EventAudience | None = None
    post_id: str | msgspec.UnsetType | None = msgspec.UNSET  # null removes it
    group_id: GroupId | None = None


class WantedSeats(Body, frozen=True):
    """Either a number of seats, or certain ones."""

    count: Annotated[int, Meta(ge=1, le=box_office.PER_ACCOUNT_MAX)] | None = None
    seats: Annotated[tuple[str, ...], Meta(min_length=1, max_length=box_office.PER_ACCOUNT_MAX)] | None = None
    token: Annotated[str, Meta(max_length=TOKEN_MAX)] | None = None  # keeps the place of an earlier request
    waiting_list: bool = False  # go on the waiting list if there are not enough seats


def seats_of(count: int | None, plan: tuple[NewSeatRow, ...] | None) -> Seats | None:
    """Raises Problem invalid_field."""
    if count is not None and plan is not None:
        raise Problem("invalid_field", "seats: expected either a number or a plan, not both")
    if plan is None:
        return None if count is None else Seats(count)
    if sum(len(row.seats) for row in plan) > PLACES_MAX:
        raise Problem("invalid_field", f"plan: want 1 to {ROWS_MAX} rows with at most {PLACES_MAX} places")
    rows = []
    for row in plan:
        labels = set(row.blocked)
        if not labels <= set(row.seats) - {""}:
            raise Problem("invalid_field", f"plan: row {row.label[:20]} blocks seats that it does not have")
        blocked = tuple(at for at, label in enumerate(row.seats) if label in labels)
        rows.append(PlanRow(row.label, row.seats, blocked))
    if not rows:
        raise Problem("invalid_field", "plan: expected at least one row")
    return Seats(plan=tuple(rows))


EVENT: Final = f"{EVENTS}/<id:event_id>"


def parse_new_event(body: NewEvent) -> tuple[Terms, Seats, int]:
    """Return the terms, the seats and the end. Raises Problem invalid_field."""
    starts_ms = moment_ms("starts_at", body.starts_at)
    ends_ms = _ends_ms(body.ends_at)
    usual_closes_ms = ends_ms if starts_ms <= now_ms() < ends_ms else starts_ms
    closes_ms = moment_ms("closes_at", body.closes_at) if body.closes_at else usual_closes_ms
    check_not_over("closes_at" if body.closes_at else "starts_at", closes_ms)  # names the field that was sent
    group_id = parse_group_id(body.group_id)
    terms = Terms(
        title=body.title.strip(),
        text=body.text,
        place=body.place,
        starts_ms=starts_ms,
        opens_ms=moment_ms("opens_at", body.opens_at) if body.opens_at else min(now_ms(), starts_ms - 1),
        closes_ms=closes_ms,
        per_account=body.per_account,
        hold_ms=body.hold_s * 1000,
        offer_ms=body.offer_s * 1000,
        sale=body.sale,
        audience=group_audience(group_id) if group_id else BY_NAME[body.audience],
        post=_post_id(body.post_id),
    )
    seats = seats_of(body.seats, body.plan)
    if seats is None:
        raise Problem("invalid_field", "seats: expected a number, or a plan")
    return terms, seats, ends_ms


def parse_event_change(body: EventChange) -> tuple[dict[str, Any], Seats | None, int | None]:
    """Return the fields of `Terms` that change, the new seats and end. Raises Problem invalid_field."""
    times = {"starts": body.starts_at, "opens": body.opens_at, "closes": body.closes_at}
    fields = {
        **{f"{name}_ms": moment_ms(f"{name}_at", time) for name, time in times.items() if time is not None},
        "title": body.title and body.title.strip(),
        "text": body.text,
        "place": body.place,
        "per_account": body.per_account,
        "hold_ms": None if body.hold_s is None else body.hold_s * 1000,
        "offer_ms": None if body.offer_s is None else body.offer_s * 1000,
        "sale": body.sale,
        "audience": None if body.audience is None else BY_NAME[body.audience],
        "group_id": parse_group_id(body.group_id),
        "post": None if body.post_id is msgspec.UNSET else _post_id(body.post_id),
    }
    changes = {name: value for name, value in fields.items() if value is not None}
    ends_ms = None if body.ends_at is msgspec.UNSET else _ends_ms(body.ends_at)
    return changes, seats_of(body.seats, body.plan), ends_ms


def _ends_ms(ends_at: Moment | None) -> int:
    return 0 if ends_at is None else moment_ms("ends_at", ends_at)


def _post_id(text: str | None) -> int:
    return 0 if text is None else checked_id("post_id", text)


async def request_seats(caller: Caller, request: Request, body: WantedSeats, event_id: int) -> Granted:
    """Call `reserve_seats`, and add the token that keeps the place to the problem for a failure."""
    wish = Wish(body.count, body.seats, body.token, body.waiting_list)
    try:
        return await reserve_seats(caller, event_id, wish, request.end_turn)
    except NotServed as failure:
        problem = problem_of(failure.error)
        if problem is None:
            raise failure.error from None
        raise NoSeats(problem.code, problem.detail, failure.token, problem.headers) from failure.error
