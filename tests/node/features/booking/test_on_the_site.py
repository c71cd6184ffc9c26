"""Events in feeds, on profiles and in calendars, and who learns that one was moved."""

from datetime import UTC, datetime, timedelta

import pytest

from node.features.booking.icalendar import LINE_BYTES_MAX, calendar_file
from node.features.booking.rows import Event, Terms
from tests.node.features.albums.test_pages import news
from tests.node.web.visitors import Visitor


def test_calendar_files_are_escaped_and_folded():
    text = "a\\b;c,d\r\nEND:VEVENT\n" + "Grüße 🔥" * 40
    terms = Terms("Walk, wet", text, "", 86_400_000, 0, 1, 1, 0, 0, "", "", 0)
    file = calendar_file(Event(1, terms, 0, b"", b""), "https://example.org/events/1", 0)
    assert all(len(line) <= LINE_BYTES_MAX and line.decode() for line in file.split(b"\r\n")[:-1])
    lines = file.decode().replace("\r\n ", "").split("\r\n")
    assert {"SUMMARY:Walk\\, wet", "DTSTART:19700102T000000Z"} <= set(lines)
    assert "DESCRIPTION:a\\\\b\\;c\\,d\\nEND:VEVENT\\n" + "Grüße 🔥" * 40 in lines


@pytest.mark.slow
async def test_an_event_is_shown_to_its_audience_and_its_move_is_told(node):
    ada, ben, cem, dan = [await node.sign_up(name) for name in ("ada", "ben", "cem", "dan")]
    soon = datetime.now(UTC) + timedelta(days=3)
    new = {"title": "Night walk", "starts_at": soon.isoformat(), "seats": 1}
    event = (await ada.call("POST", "/v1/booking/events", json=new))["id"]
    path = f"/v1/booking/events/{event}"
    album = await ada.call("POST", "/v1/albums", json={"title": "Walk photos", "event_id": event})
    await dan.call("POST", "/v1/albums", json={"title": "Not hers", "event_id": event})
    assert (await dan.call("GET", path))["album_id"] == album["id"]
    held = await ben.call("POST", f"{path}/reservations", json={"count": 1})
    await cem.call("POST", f"{path}/reservations", json={"count": 1, "waiting_list": True})
    await ada.call("PATCH", path, json={"text": "Bring a lamp"})
    assert await news(ben) == []
    for change in ({"place": "Harbour"}, {"starts_at": (soon + timedelta(days=1)).isoformat()}):
        await ada.call("PATCH", path, json=change)
    assert [await news(user) for user in (ben, cem, dan)] == [["event_moved"], ["event_moved"], []]
    await ada.call("DELETE", f"{path}/reservations/{held['id']}")
    assert (await news(ben))[0] == "seats_taken_back"
    assert "LOCATION:Harbour" in (await dan.ask("GET", f"{path}/calendar")).text
    async with Visitor(node) as visitor:
        await visitor.sign_in("dan")
        html = (await visitor.get(f"/events/{event}")).text
        assert "Walk photos" in html and "Not hers" not in html
        for page in ("/", "/@ada"):
            assert (await visitor.get(page)).text.count("Night walk") == 1
        await ada.call("PATCH", path, json={"audience": "followers"})
        for page in ("/", "/@ada", f"/v1/booking/events?organiser={ada.id}"):
            assert "Night walk" not in (await visitor.get(page)).text
        await visitor.get(f"{path}/calendar", 404)
