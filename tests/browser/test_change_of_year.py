"""A school's change of year: pupils and teachers leave, and what the class has made stays."""

import time

import httpx
import pytest
from playwright.sync_api import expect

from tests.browser.api_users import COMPLETE_S, Person, speck
from tests.browser.conftest import DESK, on_both_devices
from tests.browser.menus import open_menu
from tests.browser.test_explore import PICTURES
from tests.browser.test_groups import press
from tests.browser.test_quality import serious_findings
from tests.cli.live import Person as Operator
from tests.cli.live import running
from tests.node.features.contests.clubs import in_days

pytestmark = pytest.mark.no_service_worker

OLD = "ID;Name;Class\n1;Anna Alt;7a\n2;Ben Berg;7a\n3;Cem Can;7a\n"
NEW = "ID;Name;Class\n1;Anna Alt;7a\n4;Dora Dorn;7a\n"
PARTY = "Class party at the end of the year, with parents, brothers and sisters"  # needs two lines
# Axe is slow, so a landing gives it only these pages. On the desk, in the release set, it gets all.
AUDITED_ON_PHONES = ("import", "accept", "members", "dialog", "without-owner")


def look(page, name):
    width = page.viewport_size["width"]
    if PICTURES:
        page.screenshot(path=f"{PICTURES}/year-{name}-{width}.png", full_page="dialog" not in name)
    assert page.evaluate("document.documentElement.scrollWidth") <= width, name
    if page.viewport_size == DESK["viewport"] or name in AUDITED_ON_PHONES:
        assert not serious_findings(page), name


def photo(number):
    return {"photo": (f"{number}.jpg", speck(number), "image/jpeg")}


class School:
    """Tess has the class's album, with photos of pupils and a guest, its event and its season. Olga has
    another album. Lea leads the class, and Colin is a colleague."""

    def __init__(self, url, data):
        names = ("Ada Admin", "Lea Lind", "Tess Tal", "Olga Ott", "Colin Cole")
        self.admin, self.lea, self.tess, self.olga, self.colin = (
            Person(url, name.split()[0].lower(), name) for name in names
        )
        Operator(url, data.parent).type("account", "role", "ada", "--role", "admin", "--data", data)
        report = self.admin.call(
            "POST", "/v1/admin/accounts/import?create=true&group_column=Class", content=OLD,
            headers={"Content-Type": "text/csv"},
        )  # fmt: skip
        self.anna, self.ben = (
            Person(url, pupil["username"], "", invitation=pupil["url"]) for pupil in report["people"][:2]
        )
        self.group_id = report["groups"][0]["id"]
        members = f"/v1/groups/{self.group_id}/members"
        teachers = [self.lea.id, self.tess.id]
        self.admin.call("POST", members, json={"user_ids": teachers, "leader": True})
        self.choir_id = self.olga.call("POST", "/v1/albums", json={"title": "School choir"})["id"]
        self.olga.call("POST", "/v1/guest-links", json={"album_id": self.choir_id})
        self.fill_album()
        self.plan_event_and_season()
        for person in (self.admin, self.lea, self.tess, self.olga, self.colin, self.anna, self.ben):
            person.http.close()  # A node that stops waits for open connections.

    def of_class(self, path, **fields):
        return self.tess.call("POST", path, json={"group_id": self.group_id, **fields})["id"]

    def fill_album(self):
        tess, self.album_id = self.tess, self.of_class("/v1/albums", title="Class trip")
        album = f"/v1/albums/{self.album_id}"
        rights = {"album_id": self.album_id, "may_add": True}
        self.link = tess.call("POST", "/v1/guest-links", json=rights)["url"]
        for number, author in enumerate((self.anna, self.ben, tess), 1):
            author.call("POST", f"{album}/uploads", files=photo(number))
            author.call("PUT", f"{album}/consent", json={})
        httpx.post(f"{self.link}/uploads", files=photo(4), trust_env=False).raise_for_status()
        (sent,) = tess.call("GET", f"{album}/waiting")["photos"]
        tess.call("POST", f"{album}/accept", json={"photo_ids": [sent["id"]]})

    def plan_event_and_season(self):
        party = {"title": PARTY, "starts_at": in_days(3), "seats": 30, "hold_s": 0}
        self.event_id = self.of_class("/v1/booking/events", **party)
        self.anna.call("POST", f"/v1/booking/events/{self.event_id}/reservations", json={"count": 1})
        season_id = self.of_class("/v1/contests/seasons", title="Photo of the month")
        terms = {"theme": "Water", "deadline": in_days(3), "season_id": season_id}
        contest_id = self.tess.call("POST", "/v1/contests", json=terms)["id"]
        self.anna.call("POST", f"/v1/contests/{contest_id}/uploads", files=photo(5), data={"title": "Swan"})


def sign_in(browser, page, person, path):
    """The people take turns at one page, because each new one costs time."""
    browser.forget_session()
    if person:
        browser.open_session(person)
    page.goto(browser.url + path)


def import_the_new_year(page):
    page.set_input_files("#list", {"name": "new.csv", "mimeType": "text/csv", "buffer": NEW.encode()})
    with page.expect_navigation():
        page.locator("main form button").click()
    page.select_option("#group_column", "Class")
    page.select_option("#missing", "retire")
    page.locator("summary", has_text="Groups that this list covers").click()
    page.locator("details").get_by_label("7a").check()
    press(page, "Update preview")
    expect(page.locator(".entries li", has_text="Tess Tal")).to_contain_text("leads a group")
    page.get_by_label("Retire these 2 accounts").check()
    look(page, "import")
    with page.expect_navigation():
        page.click("[value=create]")
    expect(page.locator(".cards li")).to_contain_text(["Dora Dorn"])


def hand_the_choir_over(browser, page, school):
    sign_in(browser, page, school.olga, f"/albums/{school.choir_id}")
    open_menu(page)
    press(page, "Hand over", "link")
    page.get_by_label("Person").fill("colin")
    look(page, "offer")
    press(page, "Offer")
    expect(page.get_by_text("Colin Cole, who has yet to accept")).to_be_visible()
    look(page, "offered")

    sign_in(browser, page, school.colin, "/notifications")
    press(page, "offers you an album", "link")
    look(page, "accept")
    press(page, "Take over")
    expect(page.locator(".album-people .who")).to_contain_text("Colin Cole")


def retire_olga(page):
    page.get_by_role("searchbox").last.fill("ol")
    press(page, "Search")
    expect(page.locator(".person")).to_have_count(2)
    page.get_by_label("Select olga").check()
    look(page, "members")
    press(page, "Retire…")
    look(page, "retire")
    press(page, "Retire")
    page.get_by_role("searchbox").last.fill("")
    page.select_option("[name=state]", "retired")
    press(page, "Search")
    expect(page.locator(".person strong")).to_have_text(["Ben Berg", "Cem Can", "Olga Ott"])


def delete_the_account(browser, page):
    page.get_by_role("button", name="Delete account").click()
    dialog = page.get_by_role("dialog")
    goes, stays, named, to_hand_over = (dialog.locator("ul").nth(number).locator("li") for number in range(4))
    expect(named).to_have_text(["Class trip", PARTY])
    expect(goes).to_have_text(["1 photo or video of yours"])
    expect(stays).to_have_text(["1 photo of a guest", "1 album", "1 event", "1 season or contest"])
    expect(to_hand_over.get_by_role("link")).to_have_text([PARTY, "Class trip"])
    look(page, "dialog")
    assert dialog.evaluate("(dialog) => dialog.scrollWidth <= dialog.clientWidth")
    dialog.get_by_label("Password").fill(Person.password)
    with browser.ending_session(), page.expect_navigation():
        dialog.get_by_role("button", name="Delete account").click()


def take_over_the_album(page):
    look(page, "group")
    press(page, "Without an owner", "link")
    deadline = time.monotonic() + COMPLETE_S
    while page.locator(".entries li").count() < 3:  # The deletion goes on in the background.
        assert time.monotonic() < deadline
        page.reload()
    look(page, "without-owner")
    press(page, "Take over: Class trip", "link")
    look(page, "take-over")
    press(page, "Take over")
    expect(page.locator(".album-people .who")).to_contain_text("Lea Lind")
    look(page, "inherited")


def expect_photos(page, count):
    pictures = page.locator(".album-wall a img")
    expect(pictures).to_have_count(count)
    for picture in pictures.all():
        picture.scroll_into_view_if_needed()
        expect(picture).not_to_have_js_property("naturalWidth", 0)


@on_both_devices
def test_people_leave_a_school_and_the_class_keeps_its_album(visit, tmp_path, device):
    with running(tmp_path / "data") as url, visit(device, at=url) as browser:
        school = School(url, tmp_path / "data")
        group = f"/groups/{school.group_id}"
        page = browser.sign_in(school.admin, "/admin/import")
        import_the_new_year(page)
        hand_the_choir_over(browser, page, school)
        sign_in(browser, page, school.admin, "/admin/members")
        retire_olga(page)
        sign_in(browser, page, school.tess, "/settings")
        delete_the_account(browser, page)

        sign_in(browser, page, school.lea, group)
        take_over_the_album(page)
        assert page.request.get(school.link).status == 410
        with page.expect_navigation():
            page.locator(".panel", has_text="A guest link has stopped").get_by_role("link").click()
        look(page, "links")
        press(page, "Renew")

        page.goto(f"{url}/events/{school.event_id}")
        expect(page.get_by_role("link", name="Former member")).to_be_visible()
        look(page, "event")
        sign_in(browser, page, school.admin, "/admin/seasons")
        look(page, "admin-seasons")
        sign_in(browser, page, school.lea, f"{group}/without-owner")
        press(page, "Take over: Photo of the month", "link")
        look(page, "season-take-over")
        press(page, "Take over")
        expect(page.get_by_role("link", name="@lea")).to_be_visible()
        look(page, "season")

        sign_in(browser, page, school.anna, f"/albums/{school.album_id}")
        expect_photos(page, 3)
        sign_in(browser, page, None, school.link.removeprefix(url))
        expect_photos(page, 3)
