"""A photographer finds, changes, reuses and trashes photos in the library."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import DESK, PHONE
from tests.browser.test_explore import PICTURES
from tests.browser.test_quality import serious_findings
from tests.browser.test_trouble import UNKNOWN, lose
from tests.node.features.library.test_api import photo
from tests.node.features.video.sample_videos import video

HURRY = "() => { const later = setTimeout; setTimeout = (act, ms) => later(act, ms / 50); }"  # the retries

pytestmark = pytest.mark.no_service_worker

COUNT = 200  # in March 2020; one more is from 2021, and has another lens


def photographer(people):
    ada = people("ada", "Ada")

    def upload(number, **facts):
        files = {"photo": (f"IMG_{number:04}.jpg", photo(number, **facts))}
        return ada.call("POST", "/v1/library", files=files)["id"]

    def upload_usual(number):
        upload(number, taken=f"2020:03:01 10:{number // 60:02}:{number % 60:02}", lens="35mm")

    with ThreadPoolExecutor(2) as threads:
        list(threads.map(upload_usual, range(COUNT)))
    album = ada.call("POST", "/v1/albums", json={"title": "Harbour"})["id"]
    return ada, upload(999, taken="2021:06:01 10:00:00", lens="85mm"), album


def found(ada, **query):
    return ada.call("GET", "/v1/library/ids", params=query)["media_ids"]


def check(page, name):
    assert not serious_findings(page)
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    if PICTURES:
        page.screenshot(path=f"{PICTURES}/library-{page.viewport_size['width']}-{name}.png")


def press(page, target):
    """Use only the keyboard on the desk: walk to the element with Tab, and press Enter."""
    if page.viewport_size == PHONE["viewport"]:
        return target.tap()
    expect(target).to_be_visible()
    is_before = "element => element.compareDocumentPosition(document.activeElement) & 4"
    for _ in range(40):
        if target.evaluate("element => element === document.activeElement"):
            return page.keyboard.press("Enter")
        page.keyboard.press("Shift+Tab" if target.evaluate(is_before) else "Tab")
    raise AssertionError(f"Tab does not lead to {target}")


def test_find_change_reuse_and_undo(visit, people):
    ada, special, album = photographer(people)
    for device in (PHONE, DESK):
        with visit(device) as browser:
            journey(browser.sign_in(ada, f"/@{ada.name}"), ada, special, album, is_phone=device is PHONE)


def journey(page, ada, special, album, *, is_phone):
    tiles, count = page.locator("[data-photo]"), page.locator("output")
    report, dialog = page.locator(".library-report"), page.get_by_role("dialog")

    def button(name, within=page):
        press(page, within.get_by_role("button", name=name, exact=True).first)

    def from_menu(name):
        press(page, page.locator(".library-actions summary"))
        button(name)

    def go(target):
        with page.expect_navigation():
            press(page, target)
        page.wait_for_load_state()

    def tick_first():
        if is_phone:
            return tiles.first.locator("input").tap()
        press(page, tiles.first.locator("a"))
        expect(dialog).to_contain_text("IMG_0999.jpg")
        page.keyboard.press("Escape")
        expect(tiles.first.locator("a")).to_be_focused()
        page.keyboard.press("Space")
        page.keyboard.press("Escape")

    go(page.get_by_role("link", name="Your photos"))
    expect(page.get_by_role("heading", level=2)).to_have_text(["June 2021", "March 2020"])
    press(page, page.get_by_role("button", name="Select month").last)
    expect(count).to_have_text(f"{COUNT} selected")
    check(page, "selected")
    from_menu("Set caption")
    expect(dialog).to_be_visible()
    page.keyboard.type(caption := f"Regatta{int(is_phone)}")
    check(page, "caption")
    button("Continue")
    expect(report).to_contain_text(f"{COUNT} photos were changed.")
    assert len(found(ada, q=caption)) == COUNT

    press(page, page.get_by_text("Filters and order"))
    page.get_by_label("Lens").select_option("85mm")
    go(page.get_by_role("button", name="Show photos"))
    expect(tiles).to_have_count(1)
    tick_first()
    button("Add to album")
    button("Continue")
    expect(dialog).to_contain_text("More people will see 1 photo.")
    check(page, "warning")
    button("Add to album", dialog)
    expect(tiles.get_by_role("img", name="Album “Harbour”: Everyone")).to_be_visible()
    assert [each["id"] for each in ada.call("GET", f"/v1/albums/{album}/photos")["photos"]] == [special]

    tick_first()
    from_menu("Move to trash")
    expect(tiles).to_have_count(0)
    assert found(ada, lens="85mm") == []
    check(page, "trashed")
    go(page.get_by_role("button", name="Undo"))
    expect(report).to_contain_text("1 photo was restored.")
    expect(tiles).to_have_count(1)
    ada.call("DELETE", f"/v1/albums/{album}/photos/{special}")


@pytest.mark.release
def test_a_selection_outlasts_paging_and_failures_are_named(visit, people):
    ada, special, _ = photographer(people)
    ada.call("POST", "/v1/library/change", json={"media_ids": [special], "action": "taken", "taken": "2021"})
    with visit(DESK) as browser:
        page = browser.sign_in(ada, "/library")
        tiles, count, last = (
            page.locator("[data-photo]"),
            page.locator("output"),
            page.get_by_alt_text("IMG_0000"),
        )
        tiles.first.locator("input").click()
        while not last.count():
            page.keyboard.press("End")
        expect(page.locator(f'[data-photo="{special}"]')).to_have_count(1)  # It has the focus.
        last.click(modifiers=["Shift"])
        expect(count).to_have_text(f"{COUNT + 1} selected")
        expect(page.locator(f'[data-photo="{special}"]')).to_have_count(0)
        assert tiles.count() < COUNT
        page.keyboard.press("ArrowLeft")
        page.keyboard.press("Space")
        page.reload()
        expect(count).to_have_text(f"{COUNT} selected")
        expect(page.get_by_label("Select: IMG_0999.jpg")).to_be_checked()
        page.locator(".library-actions summary").click()
        page.get_by_role("button", name="Shift time taken").click()
        page.get_by_label("Days").fill("31")
        with page.expect_navigation():
            page.get_by_role("button", name="Continue").click()
        report = page.locator(".library-report")
        expect(report).to_contain_text(f"{COUNT - 1} photos were changed. 1 photo failed.")
        expect(report.get_by_role("listitem")).to_contain_text("IMG_0999.jpg: It has no time")
        expect(count).to_have_text("1 selected")
        assert len(found(ada, month="2020-04")) == COUNT - 1
        page.locator(".library-actions summary").click()
        with page.expect_download() as download:
            page.get_by_role("button", name="Download").click()
        assert download.value.suggested_filename == "IMG_0999.jpg"


@pytest.mark.release
def test_a_change_reaches_only_this_search_and_can_be_undone(visit, people, url):
    ada = people("ada", "Ada")
    for number, name in enumerate(("Heron", "Coot")):
        files = {"photo": (f"{name}.jpg", photo(number, taken="2020:03:01 10:00:00"))}
        own = ada.call("POST", "/v1/library", files=files, data={"caption": name})["id"]
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, "/library?q=heron")
        page.get_by_label("Select: Heron.jpg").tap()
        page.goto(f"{url}/library?q=coot")
        report = page.locator(".library-report")
        for action, label, before in (
            ("Set caption", "Caption", "Coot"),
            ("Set time taken", "Time taken", "2020-03-01 10:00:00"),
        ):
            page.get_by_label("Select: Coot.jpg").tap()
            expect(page.locator("output")).to_have_text("1 selected")
            page.locator(".library-actions summary").tap()
            page.get_by_role("button", name=action).tap()
            expect(field := page.get_by_role("dialog").get_by_label(label, exact=True)).to_have_value(before)
            field.fill("1998")
            page.get_by_role("button", name="Continue").tap()
            report.get_by_role("button", name="Undo").tap()
            expect(report).to_contain_text("1 photo was restored.")
        restored = ada.call("GET", f"/v1/library/{own}")
        assert (restored["caption"], restored["taken"]) == ("Coot", "2020-03-01T10:00:00")

        page.get_by_label("Select: Coot.jpg").tap()
        page.get_by_role("button", name="Add to album").tap()
        page.get_by_label("Title of the new album").fill("Birds")
        check(page, "new-album")
        page.get_by_role("button", name="Continue").tap()
        expect(report).to_contain_text("1 photo is in the album.")
        assert [use["title"] for use in ada.call("GET", f"/v1/library/{own}")["uses"]] == ["Birds"]


def described(people):
    """Return a photographer, the id of her photo, and a function that reads its caption and time."""
    ada, files = people("ada", "Ada"), {"photo": ("Coot.jpg", photo(1, taken="2020:03:01 10:00:00"))}
    own = ada.call("POST", "/v1/library", files=files, data={"caption": "Coot"})["id"]
    return ada, own, lambda: [ada.call("GET", f"/v1/library/{own}")[name] for name in ("caption", "taken")]


@pytest.mark.release
@pytest.mark.parametrize(("action", "label"), [("Set caption", "Caption"), ("Set time taken", "Time taken")])
def test_the_dialog_undoes_from_its_preview_after_a_lost_answer(visit, people, action, label):
    ada, _, values = described(people)
    before = values()
    with visit() as browser:
        browser.expected = ["ERR_FAILED"]
        page = browser.sign_in(ada, "/library")
        page.get_by_label("Select: Coot.jpg").click()
        page.locator(".library-actions summary").click()
        page.get_by_role("button", name=action).click()
        page.get_by_role("dialog").get_by_label(label, exact=True).fill("1998-07-12 18:30")
        page.route("**/v1/library/change", lose, times=1)
        page.get_by_role("button", name="Continue").click()
        report = page.locator(".library-report")
        expect(report).to_contain_text("1 photo was changed.")
        assert values() != before
        report.get_by_role("button", name="Undo").click()
        expect(report).to_contain_text("1 photo was restored.")
        assert values() == before


@pytest.mark.release
@pytest.mark.parametrize("has_scripts", [True, False])
def test_the_page_undoes_after_a_lost_answer(visit, people, has_scripts):
    ada, own, values = described(people)
    before = values()
    with visit(java_script_enabled=has_scripts) as browser:
        browser.expected = ["ERR_FAILED"]
        page = browser.sign_in(ada, f"/library/change?action=caption&media={own}")
        page.get_by_label("Caption", exact=True).fill("Heron")
        page.route("**/library/change", lose, times=1)
        with page.expect_event("requestfailed"):
            page.get_by_role("button", name="Continue").click()
        assert values()[0] == "Heron"
        if not has_scripts:
            page.wait_for_url("chrome-error://**")
        page.reload()  # The browser or the form's keeper sends the form again.
        page.get_by_role("button", name="Undo").click()
        page.wait_for_url("**/library?changed=1")
        assert values() == before


def open_dialog(page, action="Set caption", *, is_hurried=True):
    page.get_by_label("Select: Coot.jpg").click()
    page.locator(".library-actions summary").click()
    page.get_by_role("button", name=action).click()
    if is_hurried:
        page.evaluate(HURRY)


@pytest.mark.release
@pytest.mark.parametrize("way", ["dialog", "page", "page without scripts"])
def test_undo_restores_the_first_values_after_a_lost_answer_and_a_correction(visit, people, way):
    ada, own, values = described(people)
    before = values()
    with visit(java_script_enabled=way != "page without scripts") as browser:
        browser.expected = ["ERR_FAILED", "422"]
        path = "/library" if way == "dialog" else f"/library/change?action=caption&media={own}"
        page = browser.sign_in(ada, path)
        if way == "dialog":
            open_dialog(page)
        field, button = page.locator("[name=caption]"), page.get_by_role("button", name="Continue")
        field.fill("Hreon")
        if way == "page without scripts":  # Its browser stays on the form.
            page.route("**/library/change", lambda route: (route.fetch(), route.fulfill(status=204)))
            with page.expect_response("**/library/change"):
                button.click(no_wait_after=True)
        else:
            page.route("**/library/change", lose)
            button.click()
            expect(page.get_by_text(UNKNOWN)).to_be_visible()
        assert values()[0] == "Hreon"
        field.fill("Heron")
        page.unroute("**/library/change")
        if way == "page":
            expect(page.get_by_text("without your latest changes")).to_be_visible()
        button.click()
        if way == "page":
            page.get_by_label("Replace").check()
        if way != "dialog":
            page.get_by_role("button", name="Send").click()
        expect(page.get_by_role("button", name="Undo")).to_be_visible()
        assert values()[0] == "Heron"
        with page.expect_response("**/library/undo"):
            page.get_by_role("button", name="Undo").click()
        assert values() == before


@pytest.mark.release
@pytest.mark.parametrize("end", ["close", "reload", "new tab"])
@pytest.mark.parametrize(("action", "field"), [("Set caption", "caption"), ("Shift", "hours")])
def test_a_dialog_that_ends_after_a_lost_answer_leaves_an_undo(visit, people, action, field, end):
    ada, _, values = described(people)
    before = values()
    with visit() as browser:
        browser.expected = ["ERR_FAILED"]
        page = browser.sign_in(ada, "/library")
        open_dialog(page, action)
        page.fill(f"[name={field}]", "2")
        page.route("**/library/change", lose)
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        assert values() != before
        page.unroute("**/library/change")
        if end == "reload":
            page.reload(wait_until="commit")  # the result of a shift loads the page again
        elif end == "new tab":
            page.close()
            page = browser.context.new_page()
            page.goto(f"{browser.url}/library", wait_until="commit")
        else:
            page.keyboard.press("Escape")
        expect(page.get_by_text("Your earlier change has arrived.")).to_be_visible()
        with page.expect_response("**/library/undo"):
            page.get_by_role("button", name="Undo").click()
        assert values() == before


@pytest.mark.release
@pytest.mark.parametrize("has_arrived", [True, False])
def test_undo_has_all_parts_after_a_reload_during_the_last_one(visit, people, has_arrived):
    ada = people("ada")
    files = [{"photo": ("a.jpg", photo(number, taken="2020:03:01 10:00:00"))} for number in range(101)]
    ids = [ada.call("POST", "/v1/library", files=file)["id"] for file in files]

    def hours():
        return Counter(ada.call("GET", f"/v1/library/{own}")["taken"][11:13] for own in ids)

    def handle(route):
        request = route.request
        if "heliograph-probe" in request.headers or len(request.post_data_json["media_ids"]) > 1:
            return route.fallback()
        return lose(route) if has_arrived else route.abort()

    with visit() as browser:
        browser.expected = ["ERR_FAILED", "409"]
        page = browser.sign_in(ada, "/library")
        page.on("dialog", lambda dialog: dialog.accept())
        page.locator(".library-bar [name=all]").click()
        expect(page.locator("output")).to_have_text("101 selected")
        page.locator(".library-actions summary").click()
        page.get_by_role("button", name="Shift").click()
        page.fill("[name=hours]", "2")
        page.route("**/library/change", handle)
        with page.expect_event("requestfailed", lambda request: request.url.endswith("/library/change")):
            page.get_by_role("button", name="Continue").click()
        page.reload(wait_until="commit")
        report = page.locator(".library-report")
        expect(report).to_contain_text(f"{100 + has_arrived} photos were changed.")
        assert hours()["12"] == 100 + has_arrived
        report.get_by_role("button", name="Undo").click()
        expect(report).to_contain_text("restored")
        assert hours() == {"10": 101}


@pytest.mark.release
@pytest.mark.parametrize("has_arrived", [True, False])
def test_a_late_report_outlasts_the_deletion_of_the_first_photo(visit, people, has_arrived):
    ada, _, values = described(people)
    before = values()
    ada.call("POST", "/v1/library", files={"photo": ("Swan.jpg", photo(2, taken="2019:03:01 10:00:00"))})
    with visit() as browser:
        browser.expected = ["ERR_FAILED", "409"]
        page = browser.sign_in(ada, "/library")
        page.get_by_label("Select: Swan.jpg").click()
        open_dialog(page)
        page.fill("[name=caption]", "Heron")
        page.route("**/library/change", lose if has_arrived else lambda route: route.abort())
        with page.expect_request("**/v1/library/change") as sent:
            page.get_by_role("button", name="Continue").click()
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        first = sent.value.post_data_json["media_ids"][:1]
        ada.call("POST", "/v1/library/change", json={"action": "trash", "media_ids": first})
        page.unroute("**/library/change")
        page.reload()
        page.wait_for_function("() => !Object.keys(localStorage).join().includes('library-change')")
        undo = page.get_by_role("button", name="Undo")
        expect(undo).to_have_count(int(has_arrived))
        if has_arrived:
            assert values()[0] == "Heron"
            with page.expect_response("**/library/undo"):
                undo.click()
        assert values() == before


@pytest.mark.release
def test_another_tab_leaves_a_running_change_alone(visit, people):
    ada, _, values = described(people)
    with visit() as browser:
        page, held = browser.sign_in(ada, "/library"), []
        open_dialog(page, is_hurried=False)
        page.fill("[name=caption]", "Heron")
        page.route("**/library/change", lambda route: held.append(route))
        with page.expect_request("**/v1/library/change"):
            page.get_by_role("button", name="Continue").click()
        other, probes = browser.page(), []
        other.on("request", lambda request: "heliograph-probe" in request.headers and probes.append(request))
        other.goto(page.url)
        held[0].continue_()
        expect(page.locator(".library-report")).to_contain_text("1 photo was changed.")
        assert (values()[0], probes) == ("Heron", [])


@pytest.mark.release
def test_a_shift_is_undone_once_although_two_tabs_show_its_result(visit, people):
    ada, own, values = described(people)
    before = values()
    with visit() as browser:
        browser.expected = ["ERR_FAILED"]
        page, other = browser.sign_in(ada, f"/library/change?action=shift&media={own}"), browser.page()
        page.fill("[name=hours]", "2")
        page.route("**/library/change", lose)
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        other.goto(page.url)
        expect(other.get_by_role("button", name="Undo")).to_be_visible()
        page.unroute("**/library/change")
        for tab in other, page:
            tab.get_by_role("button", name="Undo").click()
            tab.wait_for_url("**/library?changed=1")
        assert values() == before


@pytest.mark.release
def test_an_upload_stays_private_until_it_is_posted(visit, people, url):
    ada = people("ada", "Ada")
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, "/library/upload")
        page.set_input_files("#photo", {"name": "Heron.jpg", "mimeType": "image/jpeg", "buffer": photo(1)})
        expect(page.get_by_role("img", name="Only you")).to_be_visible()
        page.get_by_label("Select: Heron.jpg").tap()
        page.get_by_role("button", name="Post", exact=True).tap()
        page.get_by_label("Caption", exact=True).fill("A heron")
        with page.expect_navigation():
            page.get_by_role("button", name="Post", exact=True).tap()
        page.goto(f"{url}/library?q=heron")
        expect(page.get_by_role("img", name="Post: Everyone")).to_have_count(1)


@pytest.mark.release
def test_the_story_of_a_video_has_a_medium_of_its_own(visit, people, tmp_path):
    ada, files = people("ada", "Ada"), {"photo": ("Tide.mp4", video(tmp_path / "clip.mp4").read_bytes())}
    source = ada.call("POST", "/v1/library", files=files)["id"]
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, f"/stories/new?media={source}")
        with page.expect_response("**/v1/stories") as created:
            page.get_by_role("button", name="Post", exact=True).tap()
        assert created.value.request.post_data_json["media_id"] != source and created.value.ok
    [listed] = ada.call("GET", "/v1/library")["photos"]
    assert (listed["id"], [use["kind"] for use in listed["uses"]]) == (source, ["story"])
