"""A contributor adds photos to a shared album on a phone, and its owner arranges them."""

from playwright.sync_api import expect

from tests.browser.api_users import photographs
from tests.browser.conftest import PHONE
from tests.browser.test_quality import serious_findings


def test_a_contributor_uploads_photos_and_the_owner_arranges_them(visit, people, url):
    ada, ben = people("ada", "Ada L."), people("ben", "Ben Okri")
    ben.post(caption="From before")
    with visit({"viewport": {"width": 1440, "height": 900}}) as desk, visit(PHONE) as phone:
        phone.expected = ["status of 415"]
        owner = desk.sign_in(ada)
        owner.goto(f"{url}/albums/new")
        owner.get_by_label("Title").fill("Harbour walk")
        owner.get_by_label("Description").fill("Everything from Saturday morning.")
        owner.get_by_role("button", name="Make album").click()
        owner.get_by_role("link", name="Invite contributors").click()
        owner.get_by_label("Username").fill(ben.name)
        owner.get_by_role("button", name="Invite").click()
        expect(owner.get_by_text("Ben Okri")).to_be_visible()
        assert not serious_findings(owner)

        page = phone.sign_in(ben)
        page.goto(f"{url}/notifications")
        page.get_by_role("link", name="invited you to an album").click()
        page.get_by_role("link", name="Add photos").click()
        files = [
            {"name": f"{number}.jpg", "mimeType": "image/jpeg", "buffer": photographs()[number]}
            for number in range(1, 5)
        ]
        page.set_input_files(
            "#photo", [*files, {"name": "notes.jpg", "mimeType": "image/jpeg", "buffer": b"a"}]
        )
        expect(page.get_by_text("4 photos were added")).to_be_visible(timeout=60_000)
        expect(page.locator(".album-errors")).to_contain_text("notes.jpg: ")
        assert not serious_findings(page)
        page.get_by_role("checkbox", name="From before").check()
        page.get_by_role("button", name="Add chosen posts").click()
        expect(page.locator(".album-wall a")).to_have_count(5)
        path = f"/v1{page.url.removeprefix(url)}/photos"
        while any(photo["state"] != "shown" for photo in ada.call("GET", path)["photos"]):
            page.wait_for_timeout(100)
        assert not serious_findings(page)

        owner.goto(page.url)
        owner.locator(".album-wall a").first.click()
        owner.wait_for_load_state()
        owner.keyboard.press("ArrowRight")
        expect(owner.get_by_text("2 of 5")).to_be_visible()
        owner.get_by_label("Position in the album").fill("5")
        owner.get_by_role("button", name="Move", exact=True).click()
        expect(owner.get_by_text("5 of 5")).to_be_visible()
        assert not serious_findings(owner)
        page.goto(f"{url}/albums")
        assert not serious_findings(page)
