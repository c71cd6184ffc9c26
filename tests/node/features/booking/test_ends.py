"""The ends of events, and the revisions of their calendar files."""

import pytest

from cluster.members import meta_rows
from node.features.booking import export
from node.features.booking.coming import coming_in_feed, coming_of
from node.features.booking.event_commands import CANCELLED_MAX, ChangeEvent, EndEvent
from node.features.booking.reads import upcoming
from node.features.booking.rows import LONG_EVENTS, OWN_CANCELLED_EVENTS, find_cancelled
from node.features.deletion.commands import DeleteAccount
from node.social.people import rfc3339
from storage.ids import partition_of
from tests.node.features.albums.test_pages import news
from tests.node.features.answers import problem
from tests.node.features.booking.booking_fixture import HOUR_MS, Box, terms
from tests.node.features.booking.test_seats import told
from tests.node.web.visitors import Visitor

EVENTS = "/v1/booking/events"
WALK = {"title": "Walk", "starts_at": "2099-01-02T18:00:00Z", "seats": 5, "hold_s": 0}
END = {"ends_at": "2099-01-02T20:00:00Z"}


async def calendar(user, path):
    text = (await user.ask("GET", f"{path}/calendar")).text
    return dict(line.split(":", 1) for line in text.replace("\r\n ", "").splitlines())


@pytest.mark.slow
async def test_each_move_raises_the_sequence(node):
    ada = await node.sign_up("ada")
    path = f"{EVENTS}/{(await ada.call('POST', EVENTS, json=WALK | END))['id']}"
    first = await calendar(ada, path)
    assert (first["SEQUENCE"], first["DTEND"]) == ("0", "20990102T200000Z")
    for early in ({"ends_at": WALK["starts_at"]}, {"ends_at": "1970-01-01T00:00:00Z"}):
        problem(await ada.ask("POST", EVENTS, json=WALK | early), 422, "invalid_field")
        problem(await ada.ask("PATCH", path, json=early), 422, "invalid_field")
    await ada.call("PATCH", path, json={"seats": 9, **END})
    assert await calendar(ada, path) == first
    moves = (
        ({"starts_at": "2099-01-09T10:00:00Z"}, "20990109T120000Z"),
        ({"starts_at": WALK["starts_at"]}, "20990102T200000Z"),
        ({"place": "Pier"}, "20990102T200000Z"),
        ({"ends_at": None}, None),
        ({"ends_at": "2099-01-03T00:00:00+01:00"}, "20990102T230000Z"),
        ({"starts_at": "9999-12-31T23:00:00Z"}, None),
    )
    for sequence, (change, end) in enumerate(moves, 1):
        await ada.call("PATCH", path, json=change)
        file = await calendar(ada, path)
        assert (file["UID"], file["SEQUENCE"], file.get("DTEND")) == (first["UID"], str(sequence), end)
        assert file["DTSTAMP"] >= first["DTSTAMP"]


@pytest.mark.slow
async def test_the_audience_of_a_cancelled_event_gets_a_file_that_cancels_it(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    await ben.follow(ada)
    event = await ada.call("POST", EVENTS, json=WALK | {"audience": "followers", "place": "Pier"})
    path = f"{EVENTS}/{event['id']}"
    await ben.call("POST", f"{path}/reservations", json={"count": 1})
    before = await calendar(ben, path)
    await ada.call("DELETE", path)
    await node.settled()
    file = await calendar(ben, path)
    assert (file["UID"], file["SEQUENCE"], file["STATUS"]) == (before["UID"], "1", "CANCELLED")
    assert not {"Walk", "Pier"} & set(file.values())
    problem(await cem.ask("GET", f"{path}/calendar"), 404, "not_found")
    async with Visitor(node) as visitor:
        page = f"/events/{event['id']}"
        assert "cancelled" not in (await visitor.get(page, 404)).text
        await visitor.sign_in("ben")
        assert f'href="{page}"' in (await visitor.get("/notifications")).text
        assert f"{path}/calendar" in (await visitor.get(page, 404)).text


@pytest.mark.slow
async def test_the_form_sets_and_removes_an_end(node):
    form = {"title": "Walk", "starts_at": "2099-01-02T18:00", "seats": "5", "hold_s": "0"}
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        wrong = await ada.send("/events/new", "/events/new", **form, ends_at="2099-01-02T17:00")
        assert "must end after it begins" in wrong.text and 'value="2099-01-02T17:00"' in wrong.text
        made = await ada.send("/events/new", "/events/new", **form, ends_at="2099-01-02T20:00")
        event = made.headers["Location"].removesuffix("/manage")
        await ada.send(event, f"{event}/seats", count="1")
        for page in ("", "/ticket/1", "/manage", "/edit"):
            assert "2099-01-02T20:00" in (await ada.get(event + page)).text
        await ada.send(f"{event}/edit", f"{event}/edit", **form, ends_at="")
        assert "2099-01-02T20:00" not in (await ada.get(event)).text


async def test_an_event_that_is_created_while_it_runs_can_be_booked_until_its_end(node):
    ada = await node.sign_up("ada")
    event = await ada.call("POST", EVENTS, json=WALK | END | {"starts_at": "2020-01-01T00:00:00Z"})
    assert (event["phase"], event["closes_at"]) == ("open", event["ends_at"])
    assert [listed["id"] for listed in (await ada.call("GET", EVENTS))["events"]] == [event["id"]]


def test_an_event_is_past_only_after_its_end(network, ann, bob):
    now, boxes = network.now, [Box(network, ann) for _ in range(5)]
    for box, (starts, ends) in zip(boxes, ((1, 90), (2, 30), (3, 19), (18, 19), (25, 26)), strict=True):
        moved = terms(now, starts_ms=now + starts * HOUR_MS)
        box.run(ChangeEvent(ann, box.id, moved, None, in_feeds=True, ends_ms=now + ends * HOUR_MS))
    network.settle()
    network.now += 20 * HOUR_MS
    rows, after, current = network.rows, None, [boxes[number].id for number in (0, 1, 4)]
    for event in current:
        page, after = upcoming(rows, bob, after, 1, network.now)
        assert page[0][0] == event
    assert after is None
    for coming in (coming_in_feed(rows, bob, network.now), coming_of(rows, ann, bob, network.now)):
        assert [int(event.id) for event in coming] == current[::-1]
    assert next(export.events(rows, ann))["ends_at"] == rfc3339(now + 26 * HOUR_MS)
    for box in boxes:
        box.reserve(bob)
        box.run(EndEvent(ann, box.id))
    network.settle()
    assert told(network, bob) == ["event_cancelled"] * len(current)
    assert not list(LONG_EVENTS.scan(network.rows, partition_of(ann)))


def test_few_cancelled_events_are_kept_and_none_of_a_deleted_account(network, ann):
    events = [Box(network, ann).id for _ in range(CANCELLED_MAX + 1)]
    for event in events:
        network.run(ann, EndEvent(ann, event))
    assert [event for event in events if find_cancelled(network.rows, event, ann)] == events[1:]
    assert len(list(export.cancelled_events(network.rows, ann))) == CANCELLED_MAX
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not any(find_cancelled(network.rows, event, ann) for event in events)
    assert not list(OWN_CANCELLED_EVENTS.scan(network.rows, ann))


@pytest.fixture
def level_10(monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)


@pytest.mark.slow
async def test_events_have_no_end_until_all_nodes_are_upgraded(level_10, node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    problem(await ada.ask("POST", EVENTS, json=WALK | END), 409, "conflict")
    path = f"{EVENTS}/{(await ada.call('POST', EVENTS, json=WALK))['id']}"
    problem(await ada.ask("PATCH", path, json=END), 409, "conflict")
    await ben.call("POST", f"{path}/reservations", json={"count": 1})
    await ada.call("PATCH", path, json={"place": "Pier", "ends_at": None})
    assert (await calendar(ben, path))["SEQUENCE"] == "0" and await news(ada) == []
    await ada.call("DELETE", path)
    problem(await ada.ask("GET", f"{path}/calendar"), 404, "not_found")
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        assert "ends_at" not in (await visitor.get("/events/new")).text


async def test_booking_that_closes_at_the_end_follows_it(node):
    ada = await node.sign_up("ada")
    event = await ada.call("POST", EVENTS, json=WALK | END | {"closes_at": END["ends_at"]})
    for change in (
        {"ends_at": "2099-01-02T19:00:00Z", "closes_at": END["ends_at"]},
        {"starts_at": "2099-01-01T10:00:00Z"},
        END,
    ):
        changed = await ada.call("PATCH", f"{EVENTS}/{event['id']}", json=change)
        assert changed["closes_at"] == changed["ends_at"]
