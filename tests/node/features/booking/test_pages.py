"""Events without scripts: organisers create them, people book, and tickets are checked at the door."""

import re

import pytest

from node.features.booking import views
from tests.node.features.booking.test_api import EVENTS, new_event
from tests.node.web.visitors import Elements, Visitor, csrf_of

FORM = {"title": "Concert <3", "place": "Old mill", "starts_at": "2099-01-02T18:00", "text": "Bring a friend"}
PLAN = {"kind": "plan", "rows": "2", "row_seats": "3", "aisles": "1", "per_account": "2"}


def seats(html):
    """The states of all seats of a plan."""
    boxes = [one for one in Elements(html).named("input") if one.get("name", "").startswith("seat ")]
    return {one["name"].removeprefix("seat "): one.get("data-state", "free") for one in boxes}


async def ticket_of(visitor, event):
    """The path and the code of the visitor's ticket."""
    path = re.search(rf"{event}/ticket/\d+", (await visitor.get(event)).text)[0]
    return path, re.search(r'class="code">([^<]+)', (await visitor.get(path)).text)[1]


@pytest.mark.slow
async def test_seats_are_booked_and_tickets_checked_without_scripts(node):
    await node.sign_up("ada")
    async with Visitor(node) as ada, Visitor(node) as bob, Visitor(node) as eve, Visitor(node) as guest:
        await ada.sign_in("ada")
        await bob.sign_up("bob", display_name="=1+1")
        await eve.sign_up("eve")
        wrong = await ada.send("/events/new", "/events/new", **FORM, **{**PLAN, "rows": "0"})
        assert (
            wrong.status_code == 422 and "This plan is empty" in wrong.text and "Concert &lt;3" in wrong.text
        )
        past = await ada.send(
            "/events/new", "/events/new", **{**FORM, "starts_at": "2020-01-02T18:00"}, **PLAN
        )
        assert "Choose a time in the future." in past.text
        made = await ada.send("/events/new", "/events/new", **FORM, **PLAN)
        assert made.status_code == 303, made.text
        manage = made.headers["Location"]
        event = manage.removesuffix("/manage")
        assert "Nobody has booked yet" in (await ada.get(manage)).text
        assert (await ada.send(manage, f"{event}/plan", **{"seat B/3": "on"})).status_code == 303

        upcoming = (await guest.get("/events")).text
        assert "Concert &lt;3" in upcoming and 'href="/live"' not in upcoming
        found = [
            (await guest.get(f"/v1/booking/events?list={name}")).json() for name in ("upcoming", "organised")
        ]
        assert [[one["title"] for one in page["events"]] for page in found] == [["Concert <3"], []]
        html = (await guest.get(event)).text
        assert seats(html) == {**dict.fromkeys(("A/1", "A/2", "A/3", "B/1", "B/2"), "free"), "B/3": "taken"}
        assert "Sign in to book" in html and "5 seats free" in html

        wanted = {"seat A/1": "on", "seat A/2": "on"}
        assert (await bob.send(event, f"{event}/seats", **wanted)).status_code == 303
        taken = await eve.send(event, f"{event}/seats", **wanted)
        assert taken.status_code == 422 and "Somebody else has one of these seats" in taken.text
        assert (await eve.send(event, f"{event}/seats", **wanted, others="on")).status_code == 303
        assert "A\u00a03, B\u00a01" in (await eve.get(event)).text
        none = await ada.send(event, f"{event}/seats", count="2")
        assert none.status_code == 422 and "not enough free seats" in none.text
        assert (await ada.send(event, f"{event}/seats", count="2", wait="on")).status_code == 303
        assert "You’re the first one." in (await ada.get(event)).text

        # Eve returns her seats, which go to the waiting list.
        assert (await eve.send(event, f"{event}/seats/2", do="return")).status_code == 303
        assert "2 seats reserved for you" in (await ada.get(event)).text
        assert (await bob.send(event, f"{event}/seats/1", do="confirm")).status_code == 303
        path, code = await ticket_of(bob, event)
        assert "A\u00a01, A\u00a02" in (await bob.get(path)).text
        await eve.get(path, 404)

        door = f"{event}/check-in"
        for other in (manage, door, f"{event}/edit", f"{event}/bookings.csv"):
            await bob.get(other, 404)
        page = await ada.get(f"{door}?code={code}")
        assert "camera=(self)" in page.headers["Permissions-Policy"]
        assert "camera=()" in (await ada.get(manage)).headers["Permissions-Policy"]
        sent = {"csrf": csrf_of(page.text, door), "code": code.lower().replace("-", " ")}
        assert 'class="result well"' in (await ada.http.post(door, data=sent)).text
        again = (await ada.http.post(door, data=sent)).text
        assert 'class="result used"' in again and "2 of 2 checked in" in again
        assert "No ticket of this event" in (await ada.http.post(door, data={**sent, "code": "nothing"})).text

        table = await ada.get(f"{event}/bookings.csv?form=semicolon")
        assert table.content.startswith('\ufeff"Name";"Username"'.encode()) and '"\'=1+1";"bob"' in table.text
        edit = f"{event}/edit"
        edited = await ada.send(edit, edit, **FORM, kind="plan", rows="9", row_seats="9")
        assert edited.status_code == 422 and "Somebody has booked already" in edited.text
        edited = await ada.send(edit, edit, **{**FORM, "title": "Late"}, kind="plan")
        assert edited.status_code == 303 and "Late" in (await guest.get(event)).text

        cancelled = await ada.send(manage, f"{event}/cancel", message="The mill burned down.", sure="on")
        assert cancelled.headers["Location"] == "/events?list=organised"
        await bob.get(event, 404)
        await node.settled()
        assert "The mill burned down." in (await bob.get("/notifications")).text


async def test_a_draw_is_entered_without_scripts(node):
    ada = await node.sign_up("ada")
    fields = {"title": "Darkroom", "starts_at": "2099-01-02T18:00:00Z", "opens_at": "2099-01-01T18:00:00Z"}
    made = await ada.call("POST", "/v1/booking/events", json={**fields, "seats": 3, "sale": "draw"})
    event = f"/events/{made['id']}"
    async with Visitor(node) as bob:
        await bob.sign_up("bob")
        assert made["draw"]["secret_hash"] in (await bob.get(event)).text
        assert (await bob.send(event, f"{event}/seats", count="2")).status_code == 303
        assert "in the draw for 2 seats" in (await bob.get(event)).text
        assert (await bob.send(event, f"{event}/waiting")).status_code == 303
        assert "Enter the draw" in (await bob.get(event)).text
    async with Visitor(node) as guest:  # anybody can check the order
        assert (await guest.get(f"/v1/booking{event}/draw")).json()["secret"] is None
        assert (await guest.get(f"/v1/booking{event}/log")).json()["rounds"]
        await ada.call("POST", "/v1/topics", json={"name": "cup"})
        async with Visitor(node) as organiser:
            await organiser.sign_in("ada")
            assert 'href="/live"' in (await organiser.get("/events")).text


@pytest.mark.slow
async def test_the_organiser_sees_the_whole_waiting_list(node, monkeypatch):
    monkeypatch.setattr(views, "WAITING_SHOWN", 2)
    ada = await node.sign_up("ada")
    event_id = (await ada.call("POST", EVENTS, json=new_event(seats=2, per_account=2)))["id"]
    for name, count in {"bob": 2, "cem": 1, "dan": 2, "eve": 1}.items():
        user, wanted = await node.sign_up(name), {"count": count, "waiting_list": True}
        await user.call("POST", f"{EVENTS}/{event_id}/reservations", json=wanted)
    path = f"{EVENTS}/{event_id}/bookings"
    first = await ada.call("GET", path)
    rest = await ada.call("GET", f"{path}?waiting_cursor={first['next_waiting_cursor']}")
    names = [[person["user"]["username"] for person in page["waiting"]] for page in (first, rest)]
    assert names == [["cem", "dan"], ["eve"]] and rest["next_waiting_cursor"] is None
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        html = (await browser.get(f"/events/{event_id}/manage")).text
        assert "/@dan" in html and "/@eve" not in html
        html = (await browser.get(re.search(r'href="([^"]+)#line"', html)[1])).text
        assert "/@eve" in html and "/@dan" not in html and 'start="3"' in html and '#line"' not in html
