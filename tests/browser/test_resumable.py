"""Large uploads continue after interruptions, and end with an explanation if they cannot."""

import re

import pytest
from playwright.sync_api import expect

from tests.browser.faulty_network import BUSY, OPEN, gate_to
from tests.browser.test_trouble import composing
from tests.node.node_fixture import large_picture, picture

SIZE = 40_000_000
BYTES_PER_S = 4_000_000  # so that there is time for interruptions
# Announces another address. Intercepting requests would hold up the upload.
ANNOUNCED = """const send = fetch;
window.fetch = (to, ...more) =>
  String(to).endsWith("/site/addresses") ? Response.json({ urls: ["URL"] }) : send(to, ...more);
"""
PROGRESS = re.compile("[0-9]+ of 40 MB, [0-9.]+ MB per second")


@pytest.fixture
def photo(tmp_path):
    """The path of a photo. Playwright would need long for the bytes."""
    return tmp_path / "large.jpg"


def slow_down(page, bytes_per_s):
    network = page.context.new_cdp_session(page)
    speeds = {"downloadThroughput": -1, "uploadThroughput": bytes_per_s}
    network.send("Network.emulateNetworkConditions", {"offline": False, "latency": 0, **speeds})


def begin(browser, person, photo):
    """Begin to post the photo, and return the page and the list of uploads that it creates."""
    page = browser.sign_in(person, "/new")
    created = []
    page.on("request", lambda sent: sent.url.endswith("/v1/uploads") and created.append(sent.url))
    slow_down(page, BYTES_PER_S)
    page.set_input_files("#files", photo)
    page.fill("#caption", "Large")
    publish(page)
    expect(page.get_by_text(PROGRESS)).to_be_visible()
    return page, created


def publish(page):
    page.get_by_role("button", name="Post", exact=True).click()


def select_again(page, photo):
    page.wait_for_selector("html[data-ready]", state="attached")
    page.set_input_files("#files", photo)
    publish(page)


def test_an_upload_continues_after_interruptions(visit, people, url, certificate, photo):
    """After a lost connection, after a reload, and at another address when the server stays away."""
    ada = people("ada")
    photo.write_bytes(large_picture(SIZE))
    with gate_to(url, certificate) as gate, visit(at=gate.url) as browser:
        browser.expected = ["ERR_", "503", url]
        browser.context.add_init_script(ANNOUNCED.replace("URL", url))
        page, created = begin(browser, ada, photo)
        page.on("dialog", lambda dialog: dialog.accept())
        gate.turn(BUSY)
        expect(page.get_by_text("No connection. The upload continues")).to_be_visible()
        gate.turn(OPEN)
        expect(page.get_by_text(PROGRESS)).to_be_visible()
        page.reload()
        select_again(page, photo)
        expect(page.get_by_text(PROGRESS)).to_be_visible()
        gate.turn(BUSY)
        link = page.get_by_role("link", name=f"Or select the same file at {url.removeprefix('https://')}")
        page.evaluate(
            "setInterval(() => dispatchEvent(new Event('online')), 100)"
        )  # ends each wait for a retry
        link.click()
        page.wait_for_url(f"{url}/new")
        select_again(page, photo)
        slow_down(page, -1)
        page.wait_for_url(f"{url}/", timeout=30_000)
    [post] = ada.call("GET", f"/v1/users/{ada.id}/photos")["photos"]
    assert post["media"][0]["width"] == 64
    assert len(created) == 1


@pytest.mark.release
def test_finished_uploads_are_not_sent_again_until_there_is_a_post(visit, people, url, photo):
    """After a broken file in the same album, and after a failed post and a reload."""
    ada = people("ada")
    photo.write_bytes(large_picture(9_000_000))
    broken = photo.with_name("broken.jpg")
    broken.write_bytes(picture()[:-400])
    with visit() as browser:
        browser.expected = ["422"]
        page = browser.sign_in(ada, "/new")
        created = []
        page.on("request", lambda sent: sent.url.endswith("/v1/uploads") and created.append(sent.url))
        page.on("dialog", lambda dialog: dialog.accept())
        page.set_input_files("#files", [photo, broken])
        publish(page)
        expect(page.locator(".piece").nth(1).get_by_role("alert")).to_contain_text(
            "broken.jpg", timeout=30_000
        )
        expect(page.locator(".posting > [role=alert]")).to_contain_text("broken.jpg")
        page.get_by_role("button", name="Remove: broken.jpg").click()
        problem = {"status": 422, "code": "invalid_field", "detail": "caption: no"}
        page.route("**/v1/posts", lambda route: route.fulfill(status=422, json=problem))
        publish(page)
        expect(page.locator(".posting > [role=alert]")).to_be_visible()
        page.unroute("**/v1/posts")
        page.reload()
        select_again(page, photo)
        page.wait_for_url(f"{url}/", timeout=30_000)
        assert len(created) == 1
        stored = page.evaluate("Object.keys(localStorage).filter((name) => name.includes('upload-'))")
        assert stored == []


def refuse(page, status, code, detail=""):
    """Let the node reject new resumable uploads. An upload begins as soon as its file is selected."""
    problem = {"status": status, "code": code, "detail": detail}
    page.route("**/v1/uploads", lambda route: route.fulfill(status=status, json=problem))


@pytest.mark.release
def test_a_large_photo_is_posted_while_nodes_are_being_upgraded(visit, people, url, photo):
    ada = people("ada")
    photo.write_bytes(large_picture(9_000_000))
    with visit() as browser:
        browser.expected = ["503"]
        page = composing(browser, ada)
        refuse(page, 503, "unavailable", "resumable uploads work as soon as all nodes have been upgraded")
        page.set_input_files("#files", photo)
        publish(page)
        page.wait_for_url(f"{url}/", timeout=30_000)
        assert len(ada.feed()) == 1


@pytest.mark.release
def test_a_full_disk_ends_an_upload(visit, people, url, photo):
    ada = people("ada")
    photo.write_bytes(large_picture(9_000_000))
    with visit() as browser:
        browser.expected = ["507"]
        page = composing(browser, ada)
        refuse(page, 507, "storage_full")
        page.set_input_files("#files", photo)
        publish(page)
        expect(page.locator(".posting > [role=alert]")).to_contain_text("out of storage space")
