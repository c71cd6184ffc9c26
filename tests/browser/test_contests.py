"""A judged contest and a members' vote, from their creation to their results."""

import re
from zipfile import ZipFile

import pytest
from playwright.sync_api import expect

from node.http.pagination import PAGE_LIMIT
from tests.browser.api_users import speck
from tests.browser.conftest import PHONE
from tests.browser.test_groups import press
from tests.browser.test_quality import serious_findings
from tests.node.features.contests.clubs import in_days

SAVED = "All changes are saved."
TITLES = ("Swan", "<b>Süß</b> #1", "Coot", "Heron")
CACHED = """async () => {
    const stores = await Promise.all((await caches.keys()).map((name) => caches.open(name)));
    return (await Promise.all(stores.map((store) => store.keys()))).flat().map(({ url }) => url).join();
}"""


def ready(page):
    page.wait_for_selector("html[data-ready]", state="attached")


def keys(page, names):
    for name in names.split():
        page.keyboard.press(name)


def expect_photo(page):
    expect(page.locator("#stage img, figure:visible img")).not_to_have_js_property("naturalWidth", 0)


def take_step(page, contest, name, after=""):
    page.goto(f"{contest}/manage")
    if after:
        page.locator("summary", has_text=after).click()
    assert not serious_findings(page)
    press(page, name)


def closed_contest(organiser, entrant, judging):
    """Return the contest's address."""
    press(organiser, "New contest", "link")
    organiser.fill("#theme", "Water")
    organiser.fill("#deadline", in_days(3)[:16])
    organiser.fill("[name=entry_limit]", "4")
    organiser.check(f"[name=judging][value={judging}]")
    organiser.set_checked("[name=half_marks]", judging == "judges")
    press(organiser, "Open the contest")
    contest = re.match(r".*/contests/\d+", organiser.url)[0]
    for number, title in enumerate(TITLES, 1):
        entrant.goto(f"{contest}/enter")
        entrant.fill("#title", title)
        entrant.set_input_files(
            "#photo", {"name": "a.jpg", "mimeType": "image/jpeg", "buffer": speck(number)}
        )
        with entrant.expect_navigation():
            entrant.press("#title", "Enter")
    take_step(organiser, contest, "Yes, close before the deadline", after="Close now")
    return contest


def api_of(contest):
    return f"/v1/contests/{contest.rpartition('/')[2]}"


def publish(organiser, contest, member):
    organiser.goto(f"{contest}/manage")
    press(organiser, "Review and publish", "link")
    assert not serious_findings(organiser)
    organiser.locator("summary", has_text="Publish results").click()
    press(organiser, "Publish results")
    organiser.goto(contest)
    expect(organiser.locator("main")).to_contain_text("First place")
    return [
        (entry["award"], entry["score"])
        for entry in member.call("GET", f"{api_of(contest)}/results")["entries"]
    ]


def view_results(page, contest, winner):
    page.goto(contest)
    ready(page)
    assert not serious_findings(page)
    page.locator(".contest-winner a").click()
    viewer = page.locator("dialog.album-viewer")
    expect(viewer.locator("footer")).to_have_text("First place · Benedikt")
    expect(viewer.locator(".stage img").first).not_to_have_js_property("naturalWidth", 0)
    assert not serious_findings(page)
    keys(page, "ArrowRight")
    expect(viewer.locator("footer")).to_contain_text("Second place")
    keys(page, "Escape")
    expect(page.locator("#results [data-photo]").nth(1)).to_be_focused()
    page.locator(".contest-winner a").click()
    viewer.get_by_role("link").click()
    page.wait_for_url(re.compile(r"/entries/\d+$"))
    for path in ("/contests", f"/@{winner}/awards", f"/@{winner}"):
        page.goto(contest.partition("/contests/")[0] + path)
        expect(page.locator("main")).to_contain_text("First place")
        assert not serious_findings(page)


def judge_without_a_network(browser, link, withdraw_second):
    browser.expected += ["ERR_INTERNET_DISCONNECTED", "404"]
    page = browser.page()
    page.goto(link)
    page.wait_for_load_state("networkidle")
    assert not serious_findings(page)
    browser.context.set_offline(True)
    page.get_by_role("button", name="17½").click()
    page.get_by_label("Comment").fill("Sharp eye")
    page.get_by_role("button", name="Next").click()
    expect(page.locator("#entry-title")).to_contain_text("2 ·")
    expect_photo(page)
    keys(page, "9 ArrowRight 1 2 h")
    expect(page.locator("#saving")).to_contain_text("5 changes are kept")
    page.close()

    withdraw_second()
    browser.context.set_offline(False)
    page = browser.page()
    page.goto(f"{link}&number=1")
    expect(page.locator("#saving")).to_have_text("The other changes are saved.")
    expect(page.locator("#refusals")).to_contain_text("entry 2 (Mark): The entry is no longer")
    expect(page.get_by_label("Comment")).to_have_value("Sharp eye")
    page.get_by_text("Overview").click()
    expect(page.locator("#tiles strong")).to_have_text(["17.5", "12 · Held back", ""])
    assert not serious_findings(page)
    page.get_by_role("button", name="Discard").click()
    page.select_option("#show", "held")
    expect(page.locator("#entry-title")).to_contain_text("3 ·")
    expect(page.locator("#saving")).to_have_text(SAVED)
    cached = page.evaluate(CACHED)
    assert "style.css" in cached and "judge_token" not in cached


def project(page, contest, member):
    requested = []
    page.on("request", lambda request: requested.append(request.url))
    page.goto(f"{contest}/projection")
    card, verdict = page.locator("#card-title"), page.locator("#verdict")
    expect(card).to_have_text("Run-through")
    keys(page, "?")
    assert not serious_findings(page)
    keys(page, "Escape n PageDown")
    expect_photo(page)
    expect(verdict).to_be_empty()
    keys(page, "m End")
    marks = f"{api_of(contest)}/marks"  # as from another device
    member.call(
        "PUT",
        marks,
        json={"marks": [{"entry_id": member.call("GET", marks)["entries"][-1]["id"], "mark": 3}]},
    )
    expect(verdict).to_have_text("3")
    keys(page, "1 4 , 5 2 5 a 5")  # 25 is off the scale
    expect(verdict).to_have_text("14.5 · Commended")
    keys(page, "Space Space 1 9 + h")
    expect(page.locator("#entry-title")).to_contain_text("3 ·")
    expect(verdict).to_have_text("19.5")
    assert "Benedikt" not in page.content() and not any("/results" in address for address in requested)
    keys(page, "Space")
    expect(card).to_have_text("Winners")
    expect(page.locator("#card-note")).to_be_empty()
    for award in ("Commended", "Second place", "First place"):
        keys(page, "PageDown")
        expect(verdict).to_have_text(f"{award} · Benedikt")
    assert not serious_findings(page)


def use_the_zip(page, hall, contest, folder):
    page.goto(f"{contest}/import")
    with page.expect_download() as download:
        page.get_by_role("link", name="ZIP").click()
    with ZipFile(download.value.path()) as archive:
        archive.extractall(folder)
    slideshow = hall.context.new_page()
    slideshow.goto((folder / "slideshow.html").as_uri())
    for pressed, number in (("Space", 1), ("4 Enter", 4), ("PageUp", 3)):
        keys(slideshow, pressed)
        expect(slideshow.locator("figure:visible")).to_contain_text(f"{number} ·")
        expect_photo(slideshow)
    sheet = folder / "score-sheet.csv"
    sheet.write_bytes(sheet.read_bytes().replace(b"19.5", b"20").replace(b"Sharp eye", b"Sharp"))
    page.set_input_files("#sheet", sheet)
    press(page, "Import marks")
    expect(page.locator("main")).to_contain_text("3 entries")
    expect(page.locator("main")).to_contain_text("Entry 3 had the mark 19.5")
    expect(page.locator("main")).to_contain_text("comment on entry 1: “Sharp eye”")
    assert not serious_findings(page)


def test_a_judge_marks_and_the_club_sees_the_winners(visit, people, tmp_path):
    ada, ben = people("ada"), people("ben", "Benedikt")
    with visit() as desk, visit() as home, visit(PHONE) as phone, visit(at="file:", offline=True) as hall:
        organiser = desk.sign_in(ada, "/contests")
        contest = closed_contest(organiser, home.sign_in(ben), "judges")
        organiser.fill("#name", "Jo")
        press(organiser, "Add judge")
        link = organiser.input_value("input[id^=link-]")
        second = ada.call("GET", f"{api_of(contest)}/marks")["entries"][1]["id"]
        judge_without_a_network(
            phone, link, lambda: ben.call("DELETE", f"{api_of(contest)}/entries/{second}")
        )
        project(organiser, contest, ada)
        use_the_zip(organiser, hall, contest, tmp_path)
        assert publish(organiser, contest, ben) == [("first", 20), ("second", 17.5), ("commended", 14.5)]
        view_results(organiser, contest, ben.name)

        phone.expected.append("410")
        late = phone.context.pages[-1]
        late.on("dialog", lambda dialog: dialog.accept())
        late.get_by_label("Comment").fill("Too late")
        expect(late.locator("#saving")).to_contain_text("results are published")
        late.reload()
        expect(late.locator("#unsent")).to_contain_text("3 · Comment: Too late")
    ada.call("DELETE", api_of(contest))  # it would appear in the feeds of other tests


@pytest.mark.release
@pytest.mark.no_service_worker
def test_members_vote_with_and_without_scripts(visit, people):
    ada, ben, cyd, dee = map(people, ("ada", "ben", "cyd", "dee"))
    with visit() as desk, visit() as home, visit(PHONE) as phone, visit(java_script_enabled=False) as plain:
        organiser = desk.sign_in(ada, "/contests")
        contest = closed_contest(organiser, home.sign_in(ben), "members")
        voter = phone.sign_in(cyd, api_of(contest).removeprefix("/v1"))
        press(voter, re.compile("^Vote$"), "link")
        ready(voter)
        phone.expected += ["429", "503"]
        voter.on("dialog", lambda dialog: dialog.accept())
        voter.route("**/marks", lambda route: route.fulfill(status=429, json={"code": "rate_limited"}))
        voter.get_by_role("button", name="18").click()
        expect(voter.locator("#saving")).to_contain_text("1 change is kept")
        voter.route("**/marks", lambda route: route.fulfill(status=503, body="Proxy"))
        voter.reload()
        expect(voter.locator("#saving")).to_contain_text("1 change is kept")
        expect(voter.locator("[aria-pressed=true]")).to_have_text("18")
        voter.unroute("**/marks")
        expect(voter.locator("#saving")).to_have_text(SAVED)
        assert not serious_findings(voter)

        other = plain.sign_in(dee, voter.url.removeprefix(plain.url))
        press(other, "15")
        expect(other.locator("#saving")).to_have_text(SAVED)

        desk.expected.append("409")
        organiser.goto(f"{contest}/projection#winners")
        expect(organiser.locator("#card-note")).to_contain_text("secret until the vote has ended")
        organiser.goto(f"{contest}/manage")
        press(organiser, "End the vote", "link")
        expect(organiser.locator("main")).to_contain_text("2 ballots count")
        press(organiser, "End the vote")
        assert publish(organiser, contest, ben)[0] == ("first", 16.5)
    ada.call("DELETE", api_of(contest))  # it would appear in the feeds of other tests


@pytest.mark.release
@pytest.mark.no_service_worker
def test_the_viewer_goes_on_with_the_next_page_of_results(visit, people):
    ada = people("ada")
    terms = {"theme": "Water", "deadline": in_days(3), "entry_limit": 8}
    contest = f"/v1/contests/{ada.call('POST', '/v1/contests', json=terms)['id']}"
    for entrant in [people(name) for name in ("ben", "cyd", "dee", "eli")]:
        for number in range(8):
            files, title = {"photo": ("a.jpg", speck(number + 1))}, f"{entrant.name} {number}"
            entrant.call("POST", f"{contest}/uploads", files=files, data={"title": title})
    ada.call("POST", f"{contest}/close")
    ada.call("POST", f"{contest}/publish")
    entries = ada.call("GET", f"{contest}/results?limit=50")["entries"]
    titles = [entry["title"] for entry in entries]
    with visit(PHONE) as phone:
        for entry in entries:  # The viewer skips a photo that is still being made.
            while phone.context.request.get(phone.url + entry["photo_url"]).status == 503:
                pass
        page = phone.sign_in(ada, contest.removeprefix("/v1"))
        ready(page)
        page.locator("#results [data-photo]").last.click()
        for title in titles[PAGE_LIMIT - 1 :]:
            expect(page.locator("dialog header strong")).to_have_text(title)
            keys(page, "ArrowRight")
        keys(page, "Escape")
        page.locator(".rest a").click()
        expect(page.locator("#results strong")).to_have_text(titles[PAGE_LIMIT:])
        expect(page.locator(".contest-winner")).to_have_count(0)
    ada.call("DELETE", contest)  # it would appear in the feeds of other tests
