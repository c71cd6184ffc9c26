"""`heliograph booking`: events with seats, for their organisers."""

from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient, api_command
from cli.client.confirmation import confirm
from cli.client.confirmation import number as checked_number
from cli.client.local_times import LocalTime
from cli.client.output import FAILED, Failure, fail, json_option, note, print_json, print_result, print_table
from cli.client.text_files import read_file

EVENTS: Final = "/v1/booking/events"
PAGE: Final = 100
TIME: Final = "%Y-%m-%d %H:%M"


class EventData(msgspec.Struct, frozen=True):
    """The fields of the API's event that the commands need."""

    id: str
    title: str
    starts_at: str
    phase: str
    seats: int
    free: int
    waiting: int
    per_account: int
    opens_at: str
    sale: str


@click.group("booking")
def booking() -> None:
    """Let others book seats at your exhibitions, workshops, photo walks and concerts.

    EVENT is the id that `create` and `list` show.
    """


@booking.command("create")
@click.argument("title")
@click.option(
    "--starts", type=LocalTime(), required=True, help="When the event begins, such as 2027-03-01T19:30+01:00."
)
@click.option("--ends", type=LocalTime(), help="When the event ends.")
@click.option("--seats", type=click.IntRange(1), help="How many people can come.")
@click.option(
    "--plan",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="A JSON file with rows of seats, instead of --seats: docs/developers/booking.md.",
)
@click.option("--place", default="", help="Where it is.")
@click.option("--text", default="", help="What people should know.")
@click.option("--opens", type=LocalTime(), help="When booking begins.  [default: now]")
@click.option(
    "--per-account",
    type=click.IntRange(1, 20),
    default=4,
    show_default=True,
    help="The most seats that one account may book.",
)
@click.option("--draw", is_flag=True, help="Draw lots among everybody who asks before the opening.")
@click.option("--followers", is_flag=True, help="Only your followers see the event.")
@api_command
@json_option
def create(
    api: ApiClient,
    title: str,
    starts: str,
    ends: str | None,
    seats: int | None,
    plan: Path | None,
    place: str,
    text: str,
    opens: str | None,
    per_account: int,
    draw: bool,
    followers: bool,
    as_json: bool,
) -> None:
    """Create an event with TITLE."""
    if (seats is None) == (plan is None):
        raise click.UsageError("use either --seats or --plan")
    body: dict[str, Any] = {
        "title": title,
        "starts_at": starts,
        "place": place,
        "text": text,
        "per_account": per_account,
        "sale": "draw" if draw else "first_come",
        "audience": "followers" if followers else "everyone",
    }
    if ends is not None:
        body["ends_at"] = ends
    if opens is not None:
        body["opens_at"] = opens
    if plan is not None:
        try:
            body["plan"] = msgspec.json.decode(read_file(plan))
        except msgspec.DecodeError as error:
            fail(f"{plan} is not valid JSON: {error}")
    else:
        body["seats"] = seats
    event = api.call("POST", EVENTS, dict[str, Any], json=body)
    print_result(event, f"created the event {event['id']} with {event['seats']} seats", as_json)


@booking.command("move")
@click.argument("event")
@click.option(
    "--starts", type=LocalTime(), help="When the event begins. Without --ends, it keeps its duration."
)
@click.option("--ends", type=LocalTime(), help="When the event ends.")
@click.option("--no-end", is_flag=True, help="Remove the end.")
@click.option("--place", help="Where it is.")
@api_command
@json_option
def move(
    api: ApiClient,
    event: str,
    starts: str | None,
    ends: str | None,
    no_end: bool,
    place: str | None,
    as_json: bool,
) -> None:
    """Change the time or place of an event.

    Everybody with seats and everybody who waits is notified.
    """
    if ends is not None and no_end:
        raise click.UsageError("use either --ends or --no-end")
    body: dict[str, str | None] = {"ends_at": None} if no_end else {}
    if starts is not None:
        body["starts_at"] = starts
    if ends is not None:
        body["ends_at"] = ends
    if place is not None:
        body["place"] = place
    if not body:
        raise click.UsageError("use --starts, --ends, --no-end or --place")
    moved = api.call("PATCH", _path(event), dict[str, Any], json=body)
    end = f"ends {_local(moved['ends_at'])}" if moved.get("ends_at") else "has no end"
    print_result(moved, f"the event begins {_local(moved['starts_at'])} and {end}", as_json)


@booking.command("list")
@api_command
@json_option
def list_events(api: ApiClient, as_json: bool) -> None:
    """List your events."""
    listed = _pages(api, EVENTS, "events", list="organised")
    if as_json:
        print_json(listed)
        return
    events = msgspec.convert(listed, list[EventData])
    rows = [
        (
            event.id,
            event.title,
            _local(event.starts_at),
            event.phase,
            f"{event.free} of {event.seats}",
            event.waiting,
        )
        for event in events
    ]
    print_table(("event", "title", "starts", "booking", "free", "waiting"), rows, empty="you have no events")


@booking.command("open")
@click.argument("event")
@api_command
@json_option
def open_event(api: ApiClient, event: str, as_json: bool) -> None:
    """Let people book now. If the event has a draw, lots are drawn now."""
    body = {"opens_at": datetime.now(UTC).isoformat()}
    changed = api.call("PATCH", _path(event), dict[str, Any], json=body)
    print_result(changed, f"booking is open: {changed['title']}", as_json)


@booking.command("bookings")
@click.argument("event")
@click.option(
    "--csv",
    "file",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Save a table for spreadsheets, with the codes of the tickets.",
)
@api_command
@json_option
def bookings(api: ApiClient, event: str, file: Path | None, as_json: bool) -> None:
    """List who has seats."""
    if file is not None:
        api.call(
            "GET", f"{_path(event)}/bookings", dict, params={"limit": "1"}
        )  # whose errors are for people
        answer = api.answer("GET", f"/events/{event}/bookings.csv", params={"form": "comma"})
        if not answer.is_success:
            raise failure(answer.status_code, answer.content)
        file.write_bytes(answer.content)
        note(f"saved as {file}")
        return
    listed = _pages(api, f"{_path(event)}/bookings", "bookings")
    if as_json:
        print_json(listed)
        return
    rows = [
        (
            booked["id"],
            booked["user"]["username"] if booked["user"] else "",
            booked["count"],
            ", ".join(booked["seats"]),
            booked["state"],
            _local(booked["checked_in_at"]) if booked["checked_in_at"] else "",
        )
        for booked in listed
    ]
    print_table(("booking", "user", "count", "seats", "state", "checked in"), rows, empty="nobody yet")


@booking.command("take-back")
@click.argument("event")
@click.argument("number", metavar="BOOKING")
@api_command
def take_back(api: ApiClient, event: str, number: str) -> None:
    """Free the seats of a BOOKING, as `bookings` lists them. The waiting list gets them."""
    api.call("DELETE", f"{_path(event)}/reservations/{checked_number(number)}", type(None))
    note("the seats are free")


@booking.command("cancel")
@click.argument("event")
@click.option("--message", default="", help="What everybody with seats and everybody who waits is told.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@api_command
def cancel(api: ApiClient, event: str, message: str, yes: bool) -> None:
    """Cancel an event, and delete it with its bookings.

    Everybody with seats and everybody who waits is notified.
    """
    path = _path(event)
    confirm(f"Cancel the event {event}, and delete all its bookings?", yes)
    api.call("DELETE", path, type(None), params={"message": message})
    note("the event is cancelled")


@booking.command("draw")
@click.argument("event")
@api_command
@json_option
def draw_result(api: ApiClient, event: str, as_json: bool) -> None:
    """Show the order in which people were drawn, after checking it."""
    from hashlib import sha256

    result = api.call("GET", f"{_path(event)}/draw", dict[str, Any])
    if result["secret"] is None:
        fail("the draw was not held yet; it is held when booking opens")
    secret = bytes.fromhex(result["secret"])
    if sha256(secret).hexdigest() != result["secret_hash"]:
        fail("the secret does not have the hash that was published before")
    order = sorted(result["entries"], key=lambda entry: sha256(secret + bytes.fromhex(entry)).digest())
    if as_json:
        print_json({**result, "order": order})
        return
    for number, entry in enumerate(order, 1):
        click.echo(f"{number}\t{entry}")


@booking.command("verify")
@click.argument("event")
@api_command
@json_option
def verify(api: ApiClient, event: str, as_json: bool) -> None:
    """Check from the log that seats were given in the right order, and none twice.

    Everybody who sees an event can do this. Exits with 1 if something was wrong.
    """
    from node.features.booking.verification import Replay, outcomes_of

    data = api.call("GET", _path(event), dict[str, Any])
    draw = data["draw"] or {}
    secret = bytes.fromhex(draw.get("secret") or "")
    replay = Replay(secret)
    for logged in _pages(api, f"{_path(event)}/log", "rounds"):
        replay.add(logged["number"], logged["arrived"], outcomes_of(logged["entries"]))
    result = {
        "seats": replay.capacity,
        "given": len(replay.taken),
        "requests": replay.requests,
        "late": replay.late,
        "problems": replay.problems,
    }
    if as_json:
        print_json(result)
    elif not replay.problems:
        late = f"; {replay.late} arrived after their turn" if replay.late else ""
        note(
            f"{len(replay.taken)} of {replay.capacity} seats are taken, none twice, and {replay.requests} "
            f"requests were served in order{late}"
        )
    if replay.problems:
        raise Failure("\n".join(["the log has problems:", *replay.problems]), FAILED)


@booking.command("check-in")
@click.argument("event")
@click.argument("code")
@api_command
@json_option
def check_in(api: ApiClient, event: str, code: str, as_json: bool) -> None:
    """Check in the holder of the ticket with this CODE. Exits with 1 if it was used before."""
    ticket = api.call("POST", f"{_path(event)}/check-in", dict[str, Any], json={"code": code})
    name = ticket["user"]["username"] if ticket["user"] else "somebody"
    seats = f" ({', '.join(ticket['seats'])})" if ticket["seats"] else ""
    if as_json:
        print_json(ticket)
    elif ticket["is_first"]:
        note(f"welcome, {name}: {ticket['count']} seats{seats}")
    if not ticket["is_first"]:
        raise Failure(f"this ticket of {name} was used before, at {_local(ticket['checked_in_at'])}", FAILED)


def _path(event: str) -> str:
    """Raises click.UsageError."""
    if not event.isascii() or not event.isdigit():
        raise click.UsageError(f"{event!r} is not the id of an event")
    return f"{EVENTS}/{event}"


def _local(time: str) -> str:
    at = datetime.fromisoformat(time)
    with suppress(OverflowError):  # at the end of the year 9999
        at = at.astimezone()
    return at.strftime(TIME)


def _pages(api: ApiClient, path: str, name: str, **query: str) -> list[Any]:
    """Return all items of a list."""
    items: list[Any] = []
    query["limit"] = str(PAGE)
    while True:
        page = api.call("GET", path, dict[str, Any], params=query)
        items += page[name]
        if page["next_cursor"] is None:
            return items
        query["cursor"] = page["next_cursor"]
