"""Adding many photos to an album over a bad connection, and arranging them."""

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import PHONE
from tests.browser.test_quality import serious_findings
from tests.node.features.albums.test_uploads import CUT_SHORT, VIDEO
from tests.node.node_fixture import picture

pytestmark = pytest.mark.no_service_worker

UPLOADS = "**/uploads"
PATIENCE_MS = 60_000
DROP = """(bytes) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([new Uint8Array(bytes)], "9.jpg"));
    document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
}"""


def file(name, content):
    return {"name": name, "mimeType": "image/jpeg", "buffer": content}


FILES = [file(f"{number}.jpg", picture((number * 30, 90, 140))) for number in range(1, 9)]


def new_album(person):
    return f"/albums/{person.call('POST', '/v1/albums', json={'title': 'Outing'})['id']}"


def order(person, album):
    return "".join(photo["name"][0] for photo in person.call("GET", f"/v1{album}/photos")["photos"])


def test_an_upload_outlasts_the_connection_and_names_unusable_files(visit, people):
    ada = people("ada")
    album = new_album(ada)
    with visit(PHONE) as phone:
        phone.expected += ["Failed to load resource"]
        page = phone.sign_in(ada, f"{album}/add")
        status = page.locator("album-upload [role=status]")
        phone.context.set_offline(True)
        unusable = [file("cut.png", CUT_SHORT), file("film.mp4", VIDEO), file("none.jpg", b"")]
        page.set_input_files("#photo", FILES[:4] + unusable + FILES[4:])
        expect(status).to_contain_text("Waiting for the connection")
        page.route(UPLOADS, lambda route: route.fulfill(status=502, body="Bad gateway"), times=1)
        phone.context.set_offline(False)
        page.evaluate(DROP, list(picture()))
        expect(status).to_have_text("9 photos were added.", timeout=PATIENCE_MS)
        for line in (
            "cut.png: The file is damaged",
            "film.mp4: This is a video",
            "none.jpg: The file is empty",
        ):
            expect(page.locator(".album-errors")).to_contain_text(line)
        assert order(ada, album) == "123456789" and not serious_findings(page)


def test_the_same_files_fill_the_gaps_after_a_reload(visit, people):
    ada = people("ada")
    album = new_album(ada)
    with visit() as desk:
        page = desk.sign_in(ada, f"{album}/add")
        page.on("dialog", lambda dialog: dialog.accept())
        page.evaluate("""() => {
            const { send } = XMLHttpRequest.prototype;
            XMLHttpRequest.prototype.send = function (form) {
                if (!["1.jpg", "4.jpg"].includes(form.get("photo").name)) send.call(this, form);
            };
        }""")
        page.set_input_files("#photo", FILES)
        expect(page.locator("album-upload [role=status]")).to_have_text("7 of 8", timeout=PATIENCE_MS)
        page.reload()
        page.set_input_files("#photo", FILES)
        page.wait_for_url(f"**{album}", timeout=PATIENCE_MS)
        assert order(ada, album) == "12345678"


def test_ranges_of_photos_are_moved_and_removed(visit, people):
    ada = people("ada")
    album = new_album(ada)
    for photo in FILES:
        ada.call("POST", f"/v1{album}/uploads", files={"photo": (photo["name"], photo["buffer"])})
    with visit(PHONE) as phone:
        page = phone.sign_in(ada, f"{album}/arrange")
        tiles = page.locator(".album-picks label")

        def press(name, done=""):
            page.get_by_role("button", name=name, exact=True).click()
            if done:
                page.wait_for_url(f"**done={done}")

        tiles.nth(1).click()
        tiles.nth(3).click(modifiers=["Shift"])
        assert not serious_findings(page)
        press("To the end", "moved")
        assert order(ada, album) == "15678234"
        press("Select all")
        tiles.nth(1).tap()
        tiles.nth(5).tap()
        press("All in between")
        expect(page.locator("output")).to_have_text("3 selected")
        press("Remove")
        press("Remove from album", "removed")
        page.select_option("#by", "name_descending")
        press("Sort", "sorted")
        assert order(ada, album) == "87652"
