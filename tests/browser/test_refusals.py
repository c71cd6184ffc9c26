"""Scripts check limits before they upload, and show a refusal next to its field."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers, speck
from tests.browser.conftest import PHONE
from tests.cli.live import running

pytestmark = pytest.mark.no_service_worker


def photos(count):
    """Their sizes differ, as those of real photos do."""
    return [
        {"name": f"{number}.jpg", "mimeType": "image/jpeg", "buffer": speck(number) + bytes(1000 * number)}
        for number in range(count)
    ]


def opened(browser, user, address):
    """Return the page, and the list to which its uploads and posts are added."""
    page, sent = browser.sign_in(user), []
    page.on(
        "request",
        lambda request: request.method != "GET" and "/v1/" in request.url and sent.append(request.url),
    )
    page.goto(address)
    page.wait_for_selector("html[data-ready]", state="attached")
    return page, sent


def expect_beside(page, field, text):
    expect(page.locator(f"{field} ~ .wrong")).to_contain_text(text)
    expect(page.locator(field)).to_be_focused()
    assert (
        page.get_attribute(f"{field} ~ .wrong", "id") in page.get_attribute(field, "aria-describedby").split()
    )


def test_a_message_takes_no_eleventh_photo(url, people, visit):
    ada, bob = people("ada"), people("bob")
    with visit(PHONE) as browser:
        page, sent = opened(browser, ada, f"{url}/messages/to/{bob.name}")
        page.set_input_files(".say input[type=file]", photos(11))
        expect(page.locator("message-thread .wrong")).to_contain_text("up to 10 photos")
        assert (page.locator(".added-photos li").count(), sent) == (10, [])


@pytest.mark.release
def test_the_composer_checks_its_fields_before_it_posts(url, people, visit):
    with visit(PHONE) as browser:
        page, sent = opened(browser, people("ada"), f"{url}/new")
        page.set_input_files("#files", photos(1))
        for field, value, text in (
            ("#caption", "x" * 2201, "The limit is 2200 characters"),
            ("#date", "2022-02-30", "This date isn’t valid"),
            ("#publish_at", "2001-01-01T10:00", "Choose a time in the future"),
        ):
            page.eval_on_selector(field, "(field, value) => (field.value = value)", value)
            page.click(".publishing .button")
            expect_beside(page, field, text)
            expect(page.locator("[aria-invalid]")).to_have_count(1)
            page.fill(field, "")
        assert not [address for address in sent if "/posts" in address]
        page.click(".publishing .button")
        page.wait_for_url(f"{url}/")


@pytest.mark.release
def test_the_refusal_of_a_script_or_a_page_stands_next_to_its_field(url, people, visit):
    with visit(PHONE) as browser:
        browser.expected.append("status of 422")
        page, _ = opened(browser, people("ada"), f"{url}/settings")
        page.fill("[name=website]", "a b")
        page.press("[name=website]", "Enter")
        expect_beside(page, "[name=website]", "Enter a web address")
        page.goto(f"{url}/events/new")
        page.fill("#title", "Walk")
        page.fill("#starts_at", "2001-01-01T10:00")
        page.click(".publishing button")
        expect_beside(page, "#starts_at", "Choose a time in the future")


@pytest.mark.release
def test_no_file_is_sent_beyond_the_limit_of_a_new_account(visit, tmp_path):
    limits = "moderation.new_account_days=1", "moderation.new_account_posts=3"
    with running(tmp_path / "data", *limits) as url, visit(PHONE, at=url) as browser:
        ada = Newcomers(url)("ada")
        album = ada.call("POST", "/v1/albums", json={"title": "Walk"})
        page, sent = opened(browser, ada, f"{url}/albums/{album['id']}/add")
        page.set_input_files("#photo", photos(5))
        expect(page.locator(".upload-errors")).to_contain_text(
            "2.jpg, 3.jpg, 4.jpg: You’ve reached the limit"
        )
        page.goto(f"{url}/new")
        page.set_input_files("#files", photos(1))
        expect(page.locator(".piece .wrong")).to_contain_text("You’ve reached the limit")
        assert len(sent) == 2


@pytest.mark.release
@pytest.mark.parametrize("limit", ["quota", "new_account"])
def test_a_known_file_is_accepted_without_room_and_no_other_is_sent(visit, tmp_path, limit):
    files = photos(4)
    known = files[1], files[3]
    limits = {
        "quota": [f"media.account_bytes_max={sum(len(photo['buffer']) for photo in known)}"],
        "new_account": ["moderation.new_account_days=1", "moderation.new_account_posts=2"],
    }
    with running(tmp_path / "data", *limits[limit]) as url, visit(PHONE, at=url) as browser:
        ada = Newcomers(url)("ada")
        for photo in known:
            ada.call("POST", "/v1/library", files={"photo": (photo["name"], photo["buffer"], "image/jpeg")})
        page, sent = opened(browser, ada, f"{url}/library/upload")
        page.set_input_files("#photo", files)
        expect(page.locator("photo-uploader [role=status]")).to_contain_text("2 photos")
        expect(page.locator(".upload-errors bdi")).to_have_text("0.jpg, 2.jpg")
        with page.expect_response("**/new/sizes"):
            page.get_by_role("button", name="Try again").click()
        expect(page.locator(".upload-errors bdi")).to_have_text("0.jpg, 2.jpg")
        assert len(sent) == 2
