"""Booking over HTTP: the way of organisers and of people who want seats."""

from datetime import UTC, datetime, timedelta

import pytest
import trio

from tests.node.features.answers import problem

EVENTS = "/v1/booking/events"


def refused(answer, status, code):
    """Check a refusal that has a token, and return the token."""
    found = answer.json()
    assert (answer.status_code, found["code"]) == (status, code), answer.text
    return found["token"]


def new_event(**more):
    starts = datetime.now(UTC) + timedelta(days=3)
    return {"title": "Night walk", "starts_at": starts.isoformat(), **more}


async def test_an_event_that_is_over_is_not_created(node):
    ada = await node.sign_up("ada")
    past = (datetime.now(UTC) - timedelta(days=300)).isoformat()
    answer = await ada.ask("POST", EVENTS, json=new_event(starts_at=past))
    assert (answer.status_code, answer.json()["detail"]) == (422, "starts_at: expected a time in the future")
    later = (datetime.now(UTC) + timedelta(days=1)).isoformat()  # an exhibition that is open already
    assert (
        await ada.ask("POST", EVENTS, json=new_event(starts_at=past, closes_at=later, seats=2))
    ).status_code == 201


async def test_nobody_asks_for_more_seats_than_an_event_has(node):
    ada = await node.sign_up("ada")
    event = await ada.call("POST", EVENTS, json=new_event(seats=1, per_account=4))
    path = f"{EVENTS}/{event['id']}"
    assert (await ada.call("GET", f"{path}/me"))["seats_left"] == 1
    wanted = {"count": 2, "waiting_list": True}
    problem(await ada.ask("POST", f"{path}/reservations", json=wanted), 422, "invalid_field")


@pytest.mark.slow
async def test_from_an_event_to_the_door(node):
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    event = await ada.call("POST", EVENTS, json=new_event(seats=2, per_account=2))
    path = f"{EVENTS}/{event['id']}"
    assert (event["phase"], event["free"], event["plan"]) == ("open", 2, None)
    key = {"Idempotency-Key": "a"}
    answer = await bob.ask("POST", f"{path}/reservations", json={"count": 2}, headers=key)
    held = answer.json()
    assert answer.status_code == 201 and held["state"] == "reserved" and held["ticket"] is None
    again = await bob.ask("POST", f"{path}/reservations", json={"count": 2}, headers=key)
    assert (again.status_code, again.json()) == (201, held)
    answer = await cem.ask("POST", f"{path}/reservations", json={"count": 1})
    token = refused(answer, 409, "sold_out")
    waits = {"count": 1, "waiting_list": True, "token": token}
    assert (await cem.call("POST", f"{path}/reservations", json=waits))["state"] == "waiting"
    problem(
        await ada.ask("POST", f"{path}/reservations", json={"count": 1, "token": token}), 422, "invalid_field"
    )
    booked = await bob.call("POST", f"{path}/reservations/{held['id']}/confirm")
    assert booked["state"] == "booked" and booked["expires_at"] is None
    assert (await bob.call("GET", f"{path}/me"))["reservations"] == [booked]
    listed = await ada.call("GET", f"{path}/bookings")
    for name, username, count in (("bookings", "bob", 2), ("waiting", "cem", 1)):
        assert [(row["user"]["username"], row["count"]) for row in listed[name]] == [(username, count)]
    problem(await bob.ask("GET", f"{path}/bookings"), 404, "not_found")
    code = {"code": booked["ticket"].lower().replace("-", " ")}
    first = await ada.call("POST", f"{path}/check-in", json=code)
    second = await ada.call("POST", f"{path}/check-in", json=code)
    assert first["is_first"] and second == {**first, "is_first": False}
    wrong = {"code": booked["ticket"][:-1] + ("2" if booked["ticket"][-1] != "2" else "3")}
    problem(await ada.ask("POST", f"{path}/check-in", json=wrong), 404, "not_found")
    assert (await bob.ask("DELETE", f"{path}/reservations/{held['id']}")).status_code == 204
    mine = await cem.call("GET", f"{path}/me")
    assert [one["state"] for one in mine["reservations"]] == ["reserved"] and mine["waiting"] is None
    await node.settled()
    (told,) = (await cem.call("GET", "/v1/notifications"))["notifications"]
    assert (told["type"], told["text"], told["subject_id"]) == ("seats_offered", "Night walk", event["id"])
    for user, name, count in (
        (cem, "booked", 1),
        (bob, "booked", 0),
        (ada, "organised", 1),
        (bob, "upcoming", 1),
    ):
        assert len((await user.call("GET", f"{EVENTS}?list={name}"))["events"]) == count


@pytest.mark.slow
async def test_a_plan_of_seats(node):
    ada, bob = [await node.sign_up(name) for name in ("ada", "bob")]
    plan = [{"label": "A", "seats": ["1", "2", "", "3"], "blocked": ["2"]}, {"label": "B", "seats": ["1"]}]
    event = await ada.call("POST", EVENTS, json=new_event(plan=plan, hold_s=0))
    path = f"{EVENTS}/{event['id']}"
    assert [row["states"] for row in event["plan"]] == ["fb-f", "f"]
    got = await bob.call("POST", f"{path}/reservations", json={"seats": ["B/1", "A/3"]})
    assert got["state"] == "booked" and got["seats"] == ["B/1", "A/3"] and got["ticket"]
    assert [row["states"] for row in (await bob.call("GET", path))["plan"]] == ["fb-t", "t"]
    for seats in (["A/2"], ["A/9"], ["A/1", "A/1"], ["A/"]):
        answer = await bob.ask("POST", f"{path}/reservations", json={"seats": seats})
        assert answer.status_code in (409, 422), answer.text


async def test_booking_ends_when_a_postponed_event_starts(node):
    ada = await node.sign_up("ada")
    event = await ada.call("POST", EVENTS, json=new_event(seats=1))
    assert event["closes_at"] == event["starts_at"]
    path, later = f"{EVENTS}/{event['id']}", [f"2031-0{month}-01T19:30:00Z" for month in (1, 2, 3)]
    changed = await ada.call("PATCH", path, json={"starts_at": later[1]})
    assert changed["closes_at"] == changed["starts_at"]
    changed = await ada.call("PATCH", path, json={"closes_at": later[0]})
    assert changed["closes_at"] < changed["starts_at"]
    changed = await ada.call("PATCH", path, json={"starts_at": later[2]})
    assert changed["closes_at"].startswith("2031-01-01")


@pytest.mark.slow
async def test_a_draw_and_an_event_that_opens_later(node):
    ada, bob = [await node.sign_up(name) for name in ("ada", "bob")]
    soon = datetime.now(UTC) + timedelta(seconds=60)
    event = await ada.call("POST", EVENTS, json=new_event(seats=1, opens_at=soon.isoformat()))
    answer = await bob.ask("POST", f"{EVENTS}/{event['id']}/reservations", json={"count": 1})
    refused(answer, 409, "not_open")
    drawn = await ada.call("POST", EVENTS, json=new_event(seats=1, opens_at=soon.isoformat(), sale="draw"))
    path = f"{EVENTS}/{drawn['id']}"
    for user in (ada, bob):
        assert (await user.call("POST", f"{path}/reservations", json={"count": 1}))["state"] == "entered"
    now = datetime.now(UTC).isoformat()
    await ada.call("PATCH", path, json={"opens_at": now})
    with trio.fail_after(10):
        while (await bob.call("GET", path))["draw"]["secret"] is None:
            await trio.sleep(0.05)
    with trio.fail_after(10):
        while (await bob.call("GET", path))["free"]:
            await trio.sleep(0.02)
    states = [await user.call("GET", f"{path}/me") for user in (ada, bob)]
    assert sorted(len(one["reservations"]) for one in states) == [0, 1]
    assert sorted(bool(one["waiting"]) for one in states) == [False, True]
