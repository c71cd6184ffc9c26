"""On a phone and in both themes, each dialog, player, sheet, menu and question has readable text, and no
control lies under another."""

import httpx
import pytest

from tests.browser.api_users import Person, speck
from tests.browser.conftest import PHONE
from tests.browser.general.dialog_tour import Tour, openers, telling_paths
from tests.browser.general.site_pages import ADMIN
from tests.browser.test_videos import post_video
from tests.node.features.video.sample_videos import video

pytestmark = pytest.mark.no_service_worker
TROUBLES = ["Failed to load resource", "blocked"]
# A script, a part of its line that opens a dialog, and why the tour does not get there.
UNREACHED = {
    ("album_viewer.js", "this.dialog.showModal()"): "shows the open viewer again, after it fills the screen",
    ("newcomer.js", "ask(text)"): "needs another account's sign-in in a second tab; it has only texts",
    ("form_keeper.js", "form_arrived"): "needs a lost answer; `test_kept_forms.py` answers it",
    ("cluster.js", "cluster_drop_sure"): "needs a cluster with an unreachable node; it has only texts",
}


class Admin(Person):
    """The admin of the demo."""

    def __init__(self, url):
        self.name, self.password = ADMIN.name, ADMIN.password
        self.http = httpx.Client(base_url=url, timeout=30, trust_env=False)
        session = self.call("POST", "/v1/sessions", json={"username": self.name, "password": self.password})
        self.http.headers["Authorization"] = f"Bearer {session['access_token']}"
        self.id = self.call("GET", "/v1/users/me")["id"]


def add_story(author, post=None):
    medium = (post or author.post(speck(1)))["media"][0]
    story = {"media_id": medium["id"], "caption": "A caption of more than one line. " * 3}
    return author.call("POST", "/v1/stories", json=story)["id"]


def add_rare_things(url, clip):
    """Add what the demo lacks. Returns paths for the admin, a member, and paths for the member."""
    admin, bob, eve = Admin(url), Person(url, "tour_bob", "Bob"), Person(url, "tour_eve", "Eve")
    admin.follow(bob)
    admin.follow(eve)
    eve.call("PATCH", "/v1/users/me", json={"private": True})
    post = post_video(bob, clip, caption="A reel")
    admin.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Lovely"})
    add_story(bob, post)
    walk = {"title": "Walk", "starts_at": "2099-01-01T10:00:00Z", "seats": 5}
    event = bob.call("POST", "/v1/booking/events", json=walk)["id"]
    admin.call("POST", f"/v1/booking/events/{event}/reservations", json={"count": 1})
    album = admin.call("POST", "/v1/albums", json={"title": "Tour"})["id"]
    photo = admin.call("POST", f"/v1/albums/{album}/uploads", files={"photo": ("a.jpg", speck(2))})
    link = admin.call("POST", "/v1/guest-links", json={"album_id": album, "may_add": True})
    guest_path = httpx.URL(link["url"]).path
    bob.call("POST", f"{guest_path}/uploads", files={"photo": ("b.jpg", speck(3))})
    bob.call("POST", f"/v1/posts/{photo['post_id']}/comments", json={"text": "Where is that?"})
    of_admin = [
        f"/p/{post['id']}", f"/@{bob.name}/stories", f"/@{eve.name}", f"/@{bob.name}", f"/events/{event}",
        f"/albums/{album}", f"/albums/{album}/waiting", guest_path, f"{guest_path}/add",
    ]  # fmt: skip
    return of_admin, eve, [f"/albums/{album}", f"/p/{post['id']}"]  # Members report what admins remove.


def test_stories_highlights_and_their_dialogs_can_be_read_and_used(visit, people):
    ada, bob = people("ada"), people("bob")
    ada.follow(bob)
    add_story(bob)
    highlight = ada.call("POST", "/v1/highlights", json={"title": "Hills", "story_ids": [add_story(ada)]})
    with visit(PHONE) as browser:
        browser.expected = TROUBLES
        browser.open_session(ada)
        tour = Tour(browser)
        tour.visit(f"/@{ada.name}/highlights/{highlight['id']}")
        tour.visit(f"/@{bob.name}/stories")
        assert not tour.faults
        assert any("Rename" in layer for layer in tour.layers)

        # The tour notices both kinds of faults.
        tour.page.reload()
        tour.page.locator("textarea").evaluate("(field) => (field.style.color = 'white')")
        tour.page.locator(".close").evaluate("(button) => (button.style.zIndex = -1)")
        tour.examine()
        assert [fault.split()[0] for fault in tour.faults] == ["<button", "<textarea"]


@pytest.mark.release
def test_each_dialog_can_be_read_and_used(visit, site, tmp_path):
    clip = video(tmp_path / "clip.mp4", (180, 320), seconds=3).read_bytes()
    with site.running() as url, visit(PHONE, at=url) as browser:
        browser.expected = TROUBLES
        browser.open_session(ADMIN)
        tour = Tour(browser)
        of_admin, member, of_member = add_rare_things(url, clip)
        for path in [*of_admin, *telling_paths(site.pages)]:
            tour.visit(path)
        browser.forget_session()
        browser.open_session(member)
        tour.pressed.clear()
        for path in of_member:
            tour.visit(path)
    unreached = [(place[0], line) for place, line in openers() if place not in tour.reached]
    listed = {
        (name, line): key
        for name, line in unreached
        for key in UNREACHED
        if key[0] == name and key[1] in line
    }
    assert not tour.faults
    assert not set(unreached) - set(listed), "extend add_rare_things, or else UNREACHED"
    assert set(listed.values()) == set(UNREACHED), "a listed dialog was reached, or no longer exists"
