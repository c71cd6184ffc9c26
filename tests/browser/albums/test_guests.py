"""A guest sends photos to an album, and its owner decides about them."""

import pytest
from playwright.sync_api import expect

from tests.browser.albums.test_adding import FILES, PATIENCE_MS, file, new_album, order
from tests.browser.conftest import PHONE
from tests.browser.test_quality import serious_findings
from tests.node.features.albums.test_uploads import CUT_SHORT

pytestmark = pytest.mark.no_service_worker


def test_a_guest_sends_photos_and_the_owner_accepts_most(visit, people):
    ada = people("ada")
    album = new_album(ada)
    with visit() as desk, visit(PHONE) as phone:
        phone.expected += ["Failed to load resource"]
        owner = desk.sign_in(ada, f"/settings/links?album={album.rpartition('/')[2]}")
        owner.get_by_label("Guests can send photos").check()
        owner.fill("#password", "sesame")
        assert not serious_findings(owner)
        owner.get_by_role("button", name="Make link").click()

        guest = phone.context.new_page()
        guest.goto(owner.input_value("#link"))
        guest.fill("[name=password]", "sesame")
        guest.get_by_role("button", name="Show photos").click()
        guest.get_by_role("link", name="Add photos").click()
        guest.wait_for_url("**/add")
        guest.get_by_label("Your name").fill("Eve")
        status = guest.locator("photo-uploader [role=status]")
        phone.context.set_offline(True)
        guest.set_input_files("#photo", [*FILES, file("cut.png", CUT_SHORT)])
        expect(status).to_contain_text("Waiting for the connection")
        phone.context.set_offline(False)
        expect(status).to_contain_text("8 photos were sent", timeout=PATIENCE_MS)
        expect(guest.locator(".upload-errors")).to_contain_text("cut.png: The file is damaged")
        assert not serious_findings(guest)
        guest.reload()
        guest.set_input_files("#photo", FILES[:1])
        expect(guest.get_by_text("Thank you!")).to_be_visible(timeout=PATIENCE_MS)
        assert not serious_findings(guest)

        owner.get_by_role("link", name="Show album").click()
        owner.wait_for_url(f"**{album}")
        assert not serious_findings(owner)
        owner.get_by_role("link", name="photos of guests are waiting").click()
        owner.wait_for_url("**/waiting")
        owner.get_by_label("Eve 3.jpg").check()
        assert not serious_findings(owner)
        owner.get_by_role("button", name="Delete").click()
        owner.locator("dialog[open]").get_by_role("button", name="Delete").click()
        owner.wait_for_url("**done=reject")
        owner.get_by_role("button", name="Select all").click()
        owner.get_by_role("button", name="Accept").click()
        owner.wait_for_url("**done=accept")
        assert order(ada, album) == "1245678"
