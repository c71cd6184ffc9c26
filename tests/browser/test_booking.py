"""A ticket rush in browsers: two people want the same seats at the opening. Then one comes to the door."""

from datetime import UTC, datetime, timedelta

from playwright.sync_api import expect

from tests.browser.api_users import Person
from tests.browser.conftest import PHONE
from tests.browser.test_offline import until
from tests.browser.test_own_posts import take
from tests.browser.test_quality import serious_findings
from tests.cli.live import Person as Operator
from tests.cli.live import running

OPENS_IN = timedelta(seconds=1)
LOOK = "document.dispatchEvent(new Event('visibilitychange'))"  # as if somebody returns to the page


def choose_both(page, address):
    """Choose both seats with the keyboard, and wait for the opening."""
    page.goto(address)
    page.get_by_role("checkbox", name="Row A, seat 1").press(" ")
    page.keyboard.press("ArrowRight")
    page.keyboard.press(" ")
    expect(page.get_by_text("Chosen: A 1, A 2")).to_be_visible()
    page.get_by_role("button", name="Wait for the opening").click()
    expect(page.get_by_text("You’re in the waiting room.")).to_be_visible()


def test_seats_are_booked_at_the_opening_and_move_up_from_the_waiting_list(visit, people, url):
    ada, bob, eve = people("ada", "Ada"), people("bob", "Bob"), people("eve", "Eve")
    with visit() as desk, visit(PHONE) as one, visit(PHONE) as other:
        for browser in (one, other):
            browser.expected = ["409", "DISCONNECTED"]  # somebody else has the seats; there is no network
        organiser = desk.sign_in(ada, "/events/new")
        organiser.fill("#title", "Candlelight")
        organiser.fill("#starts_at", "2099-01-09T10:00")
        for field in ("#ends_at", "#closes_at"):
            organiser.fill(field, "2099-01-09T12:30")
        for start in ("", "0002-01-02T18:00", "2099-01-02T18:00"):  # as while somebody types
            organiser.fill("#starts_at", start)
        for field in ("#ends_at", "#closes_at"):
            expect(organiser.locator(field)).to_have_value("2099-01-02T20:30")
        organiser.fill("#opens_at", "2099-01-01T18:00")
        organiser.get_by_text("A seating plan").click()
        organiser.fill("#rows", "1")
        organiser.fill("#row_seats", "2")
        organiser.get_by_role("button", name="Create event").click()
        organiser.wait_for_url("**/manage")
        event = organiser.url.removesuffix("/manage")
        pages = [one.sign_in(bob), other.sign_in(eve)]
        for page in pages:
            choose_both(page, event)
        take(pages[0], "booking-waiting-room")
        opens = datetime.now(UTC) + OPENS_IN
        ada.call("PATCH", f"/v1/booking{event.removeprefix(url)}", json={"opens_at": opens.isoformat()})
        for page in pages:
            page.evaluate(LOOK)

        first = pages[0].locator(".reservation strong").first
        expect(first).to_be_visible()
        winner, loser = pages if "reserved for you" in first.inner_text() else reversed(pages)
        expect(loser.get_by_text("You’re on the waiting list for 2 seats")).to_be_visible()
        expect(winner.get_by_role("link", name="My seats")).to_be_visible()
        take(winner, "booking-reserved")
        winner.get_by_role("button", name="Return").click()
        winner.get_by_role("dialog").get_by_role("button", name="Return").click()
        expect(loser.get_by_text("2 seats reserved for you")).to_be_visible()
        loser.get_by_role("button", name="Confirm").click()
        until(loser, "navigator.serviceWorker.controller !== null")
        loser.get_by_role("link", name="Ticket").click()
        code = loser.locator(".code").inner_text()
        loser.wait_for_load_state("networkidle")
        loser.context.set_offline(True)
        loser.reload()
        expect(loser.get_by_text(code)).to_be_visible()
        expect(loser.locator(".ticket time").last).to_have_text("Jan 2, 2099, 8:30 PM")

        organiser.get_by_role("link", name="Check-in").click()
        organiser.get_by_label("Ticket code").fill(code.lower())
        organiser.get_by_role("button", name="Check in").click()
        expect(organiser.locator(".result.well")).to_contain_text("2 seats: A 1, A 2")
        expect(organiser.get_by_text("2 of 2 checked in")).to_be_visible()


def test_a_member_sees_an_announcement_and_an_event_and_writes_to_its_organiser(visit, tmp_path):
    with running(tmp_path / "data") as url:  # announcements and events would be in the feeds of other tests
        ada, ben = Person(url, "ada", "Ada L."), Person(url, "ben", "Ben Okri")
        operator = Operator(url, tmp_path / "operator")
        operator.type("account", "role", "ada", "--role", "admin", "--data", tmp_path / "data")
        ada.call(
            "POST", "/v1/admin/announcements", json={"title": "Fees are due", "text": "Please pay by May."}
        )
        post = ada.post()
        ben.follow(ada)
        for days, title in ((2, "Harbour walk at dawn"), (9, "Print swap")):
            starts = (datetime.now(UTC) + timedelta(days=days)).isoformat()
            new = {"title": title, "place": "Old pier", "starts_at": starts, "seats": 9}
            event = ada.call("POST", "/v1/booking/events", json=new | {"post_id": post["id"]})
        album = ada.call("POST", "/v1/albums", json={"title": "Prints", "event_id": event["id"]})
        ada.call("POST", f"/v1/albums/{album['id']}/photos", json={"post_ids": [post["id"]]})
        with visit(PHONE, at=url) as phone:
            page = phone.sign_in(ben)
            page.get_by_role("button", name="Fees are due").click()
            expect(page.get_by_role("heading", name="Fees are due")).to_be_visible()
            expect(page.locator(".coming time").first).not_to_contain_text("UTC")
            assert not serious_findings(page)
            page.get_by_role("button", name="Got it").click()
            expect(page.get_by_text("Fees are due")).to_have_count(0)
            page.get_by_role("link", name="Print swap").click()
            book = page.get_by_role("link", name="Book seats")
            expect(book).to_be_in_viewport(ratio=1)
            book.click()
            expect(page.get_by_role("button", name="Reserve")).to_be_in_viewport(ratio=1)
            expect(page.get_by_role("radio", name="1")).to_be_checked()
            assert not serious_findings(page)
            page.goto(f"{url}/@ada")
            expect(page.get_by_role("link", name="Prints")).to_be_visible()
            assert not serious_findings(page)
            page.goto(f"{url}/messages")
            page.get_by_role("link", name="New message").click()
            page.get_by_label("To whom?").fill("Ada")
            page.get_by_role("button", name="Search").click()
            assert not serious_findings(page)
            page.get_by_role("link", name="Ada L.").click()
            page.wait_for_url("**/messages/to/ada")
