"""Adding many photos to an album over a bad connection, and arranging them."""

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import PHONE
from tests.browser.menus import confirm
from tests.browser.test_quality import serious_findings
from tests.cli.user.folders import folder_with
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


@pytest.mark.release
def test_an_upload_outlasts_the_connection_and_names_unusable_files(visit, people):
    ada = people("ada")
    album = new_album(ada)
    with visit(PHONE) as phone:
        phone.expected += ["Failed to load resource"]
        page = phone.sign_in(ada, f"{album}/add")
        status = page.locator("photo-uploader [role=status]")
        phone.context.set_offline(True)
        unusable = [file("cut.png", CUT_SHORT), file("film.mp4", VIDEO), file("none.jpg", b"")]
        page.set_input_files("#photo", FILES[:4] + unusable + FILES[4:])
        expect(status).to_contain_text("Waiting for the connection")
        page.route(UPLOADS, lambda route: route.fulfill(status=502, body="Bad gateway"), times=1)
        phone.context.set_offline(False)
        page.evaluate(DROP, list(picture()))
        expect(status).to_have_text("9 photos were added.", timeout=PATIENCE_MS)
        for name, cause in (("cut.png", "damaged"), ("film.mp4", "damaged"), ("none.jpg", "empty")):
            expect(page.locator(".upload-errors p", has_text=name)).to_contain_text(f": The file is {cause}")
        assert order(ada, album) == "123456789" and not serious_findings(page)


@pytest.mark.release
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
        expect(page.locator("photo-uploader [role=status]")).to_have_text("7 of 8", timeout=PATIENCE_MS)
        page.reload()
        page.set_input_files("#photo", FILES)
        page.wait_for_url(f"**{album}", timeout=PATIENCE_MS)
        assert order(ada, album) == "12345678"


def drop(page, *paths):
    """Drop files and folders as a file manager does."""
    page.wait_for_selector("photo-uploader:defined")
    session = page.context.new_cdp_session(page)
    data = {"items": [], "files": list(map(str, paths)), "dragOperationsMask": 1}
    for step in ("dragEnter", "dragOver", "drop"):
        session.send("Input.dispatchDragEvent", {"type": step, "x": 300, "y": 300, "data": data})


@pytest.mark.release
@pytest.mark.parametrize("way", ["drop", "button"])
def test_a_folder_adds_each_photo_once(visit, people, tmp_path, way):
    ada = people("ada")
    album = new_album(ada)
    added = ["a/1.JPG", "a/2.heic", "a/3.NEF", "a/10", "a/JPEG/5.jpg", "b/c/1.nef"]
    skipped = ["a/1.Nef", "a/RAW/5.dng", "a/2.MOV", "a/._1.JPG", "a/4.THM", ".Trashes/6.jpg"]
    files = {name: picture(size=(20 + number, 20)) for number, name in enumerate(added + skipped)}
    texts = ["a/3.jpg", "notes.txt", "Thumbs.db", *(f"a/{number}.xmp" for number in range(250))]
    folder = folder_with(tmp_path / "card", files | dict.fromkeys(texts, b"text"))
    with visit() as desk:
        desk.expected += ["Failed to load resource"]
        page = desk.sign_in(ada, f"{album}/add")
        if way == "drop":
            drop(page, folder)
        else:
            with page.expect_file_chooser() as chooser:
                page.get_by_role("button", name="Choose a folder").click()
            chooser.value.set_files(folder)
        page.get_by_role("button", name="Add without folders").click()
        expect(page.locator("photo-uploader [role=status]")).to_contain_text("6 photos", timeout=PATIENCE_MS)
        expect(page.locator(".upload-errors p")).to_contain_text(["card/a/3.jpg: This file isn’t"])
        expect(page.locator(".upload-errors p")).to_have_count(1)
        for words in ("2 raw files were skipped", "1 Live Photo"):
            expect(page.locator(".upload-skipped")).to_contain_text(words)
    photos = ada.call("GET", f"/v1{album}/photos")["photos"]
    assert [photo["name"] for photo in photos] == [path.rpartition("/")[2] for path in added]


@pytest.mark.parametrize("place", ["album", pytest.param("library", marks=pytest.mark.release)])
def test_a_dropped_tree_keeps_its_folders(visit, people, tmp_path, place):
    ada = people("ada")
    album = new_album(ada) if place == "album" else ""
    names = ["1.jpg", "2004/May/2.jpg", "2004/May/10.jpg", "2005/3.jpg", "2005/@eaDir/3.jpg/THUMB.jpg"]
    folder = folder_with(tmp_path / "Club", {name: picture(size=(20 + len(name), 20)) for name in names})
    with visit() as desk:
        page = desk.sign_in(ada, "/albums")
        base = page.url.partition("/albums")[0]
        for _ in range(2):
            page.goto(base + (f"{album}/add" if album else "/library/upload"))
            drop(page, folder)
            page.get_by_role("button", name="Keep the folders").click()
            page.wait_for_url(f"**{album or '/albums'}", timeout=PATIENCE_MS)
            expect(page.get_by_role("link", name="Club")).to_be_visible()
    albums = {each["title"]: each for each in ada.call("GET", f"/v1/users/{ada.id}/albums")["albums"]}
    counts = [albums[title]["photo_count"] for title in ("Club", "2004", "May", "2005")]
    assert counts == [1, 0, 2, 1] and len(albums) == 4 + bool(album)
    assert albums["May"]["parent_id"] == albums["2004"]["id"]
    assert {each["audience"] for each in albums.values()} == {"everyone" if album else "me"}
    photos = ada.call("GET", f"/v1/albums/{albums['May']['id']}/photos")["photos"]
    assert [photo["name"] for photo in photos] == ["2.jpg", "10.jpg"]


def test_another_card_does_not_join_albums_that_are_public_by_now(visit, people, tmp_path):
    ada = people("ada")
    public = ada.call("POST", "/v1/folders", json={"path": ["DCIM", "100"], "audience": "everyone"})[
        "album_id"
    ]
    folder = folder_with(tmp_path / "DCIM", {"100/1.jpg": picture(), "101/2.jpg": picture(size=(20, 20))})
    with visit() as desk:
        page = desk.sign_in(ada, "/library/upload")
        drop(page, folder)
        page.get_by_role("button", name="Keep the folders").click()
        page.wait_for_url("**/albums", timeout=PATIENCE_MS)
    albums = ada.call("GET", f"/v1/users/{ada.id}/albums")["albums"]
    assert [album["audience"] for album in albums if album["photo_count"]] == ["me", "me"]
    assert "DCIM (2)" in [album["title"] for album in albums] and public in [album["id"] for album in albums]


@pytest.mark.release
def test_a_guest_drops_a_folder_and_sees_thumbnails(visit, people, tmp_path):
    ada = people("ada")
    album = new_album(ada)
    link = ada.call("POST", "/v1/guest-links", json={"album_id": album.rpartition("/")[2], "may_add": True})
    files = {photo["name"]: photo["buffer"] for photo in FILES[:3]}
    folder = folder_with(tmp_path / "card", {"0.tif": picture(form="TIFF"), "1.xmp": b"text", **files})
    (tmp_path / "empty").mkdir()
    with visit() as desk:
        page, held = desk.context.new_page(), []
        page.goto(f"{link['url']}/add")
        drop(page, tmp_path / "empty")
        expect(page.locator("photo-uploader [role=status]")).to_contain_text("0 photos")
        page.route(UPLOADS, lambda route: held.append(route))
        drop(page, folder)
        expect(page.locator(".upload-previews li")).to_have_text(["0.tif", "1.jpg", "2.jpg"])
        expect(page.locator(".upload-previews img")).to_have_count(2)
        assert not serious_findings(page)
        page.unroute(UPLOADS)
        status = page.locator("photo-uploader [role=status]")
        expect(status).to_contain_text("4 photos were sent", timeout=PATIENCE_MS)
    assert len(ada.call("GET", f"/v1{album}/waiting")["photos"]) == 4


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
        press("Remove from album")
        expect(page.get_by_role("dialog")).to_contain_text("This deletes nothing")
        page.get_by_role("dialog").get_by_role("button", name="Remove from album").click()
        page.wait_for_url("**done=removed")
        page.select_option("#by", "name_descending")
        confirm(page, "Sort")
        page.wait_for_url("**done=sorted")
        assert order(ada, album) == "87652"
