"""Forms with a date and a time, in the nights in which the clocks change."""

import re

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import speck

pytestmark = [pytest.mark.no_service_worker, pytest.mark.release]


@pytest.mark.parametrize(
    ("zone", "instants", "clocks"),
    [
        ("Australia/Sydney", ("2097-04-06T08:00:00", "2097-04-06T10:00:00"), ("06T19:00", "06T21:00")),
        ("Europe/Berlin", ("2097-10-27T00:30:10", "2097-10-27T01:30:00"), ("27T02:30", "27T02:30")),
    ],
)
def test_an_event_keeps_the_times_that_nobody_changed(visit, people, zone, instants, clocks):
    ada = people("ada")
    times = {"starts_at": f"{instants[0]}.000Z", "ends_at": f"{instants[1]}.000Z"}
    event = ada.call("POST", "/v1/booking/events", json={"title": "Walk", "seats": 8, **times})["id"]
    with visit(timezone_id=zone) as browser:
        page = browser.sign_in(ada, f"/events/{event}/edit")
        for name, clock in zip(times, clocks, strict=True):
            expect(page.locator(f"#{name}")).to_have_value(re.compile(f"{clock}$"))
        page.fill("#title", "Evening walk")
        page.get_by_role("button", name="Save").click()
        page.wait_for_url("**/manage")
    assert ada.call("GET", f"/v1/booking/events/{event}").items() >= times.items()


def test_a_skipped_time_is_refused_and_a_repeated_one_is_explained(visit, people):
    ada = people("ada")
    new = {"media_ids": [ada.post(speck(1))["media"][0]["id"]], "publish_at": "2097-10-27T01:30:00Z"}
    post = ada.call("POST", "/v1/posts", json=new)["id"]
    with visit(timezone_id="Europe/Berlin", locale="en-GB") as browser:
        page = browser.sign_in(ada, f"/p/{post}/edit")
        expect(page.locator(".piece")).to_have_count(1)
        field = page.locator("#publish_at")
        expect(field).to_have_value("2097-10-27T02:30")
        field.fill("2097-03-31T02:30")
        assert "clocks skip" in field.evaluate("(field) => field.validationMessage")
        field.fill("2097-10-27T02:45")
        expect(page.get_by_text("occurs twice. It means 02:45:00 CET")).to_be_visible()
        with page.expect_response(lambda response: response.request.method == "PATCH"):
            field.press("Enter")
    assert ada.call("GET", f"/v1/posts/{post}")["publish_at"] == "2097-10-27T01:45:00.000Z"
