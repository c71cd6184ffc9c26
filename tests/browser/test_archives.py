"""Somebody brings their posts from Instagram, and takes everything along again."""

import json
import zipfile
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest
from playwright.sync_api import expect

from cli.drawings import landscape
from tests.browser import archive_samples
from tests.browser.api_users import Newcomers
from tests.cli.live import running
from tests.cli.user.test_imports import LISTS, packed
from tests.node.features.imports.test_unknown_audiences import KNOWN, OWN, PHOTO, UNKNOWN, index

pytestmark = pytest.mark.no_service_worker


def write_archive(folder):
    """Two parts of an archive, one of them compressed."""
    posts = [
        {
            "media": [
                {"uri": f"media/posts/{name}.jpg", "creation_timestamp": at, "title": "Stra\u00c3\u009fe"}
            ]
        }
        for name, at in (("a", 1_500_000_000), ("b", 1_600_000_000))
    ]
    posts.append({"media": [], "title": "text"})
    with zipfile.ZipFile(folder / "1.zip", "w", zipfile.ZIP_DEFLATED) as first:
        first.writestr("your_instagram_activity/media/posts_1.json", json.dumps(posts))
        first.writestr("media/posts/a.jpg", landscape(1))
    with zipfile.ZipFile(folder / "2.zip", "w") as second:
        second.writestr("media/posts/b.jpg", landscape(2))
    return [folder / "1.zip", folder / "2.zip"]


def test_posts_move_from_instagram_and_into_an_archive(visit, people, tmp_path):
    ada = people("ada")
    first, second = write_archive(tmp_path)
    with visit() as browser:
        page = browser.sign_in(ada, "/settings/archives")
        page.get_by_text("everybody if the archive").click()
        page.set_input_files("#files", first)
        page.get_by_role("button", name="Import", exact=True).click()
        expect(page.get_by_text("1 post imported · 1 left out · 1 without their files")).to_be_visible()
        page.set_input_files("#files", [first, second])
        page.get_by_role("button", name="Import", exact=True).click()
        expect(page.get_by_text("1 post imported · 1 existed already · 1 left out")).to_be_visible()
        posts = ada.call("GET", f"/v1/users/{ada.id}/photos")["photos"]
        assert {post["caption"] for post in posts} == {"Straße"}
        page.get_by_role("button", name="Make an archive").click()
        expect(page.locator("summary", has_text="Delete")).to_be_visible()  # the form's response has arrived
        for _ in range(60):
            page.reload()
            if page.get_by_role("link", name="Download").count():
                break
            page.wait_for_timeout(500)
        with page.expect_download() as download:
            page.get_by_role("link", name="Download").click()
        download.value.save_as(tmp_path / "archive.zip")
        with zipfile.ZipFile(tmp_path / "archive.zip") as archive:
            assert archive.testzip() is None
            assert landscape(1) in [archive.read(one) for one in archive.namelist() if one.endswith(".jpg")]
    with running(tmp_path / "second") as url, visit(at=url) as browser:
        again = Newcomers(url)("ada")
        page = browser.sign_in(again, "/settings/archives")
        page.set_input_files("#files", tmp_path / "archive.zip")
        page.get_by_role("button", name="Import", exact=True).click()
        expect(page.get_by_text("2 posts imported")).to_be_visible()
        for _ in range(60):  # the sizes of imported photos are made afterwards
            if kept(again) == kept(ada):
                break
            page.wait_for_timeout(500)
        assert kept(again) == kept(ada)


@pytest.mark.release
def test_archives_of_three_networks_import_completely(visit, tmp_path):
    site = tmp_path / "pixelfed"
    site.mkdir()
    for number in range(2):
        (site / f"{number}.jpg").write_bytes(landscape(20 + number))
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=site))
    Thread(target=server.serve_forever).start()
    host = f"127.0.0.1:{server.server_port}"
    try:
        with (
            running(tmp_path / "node", f"outgoing.allowed_hosts={host}") as url,
            visit(at=url) as browser,
        ):
            browser.expected = ["status of 403"]  # for the tabs of those who signed in before
            people = Newcomers(url)
            ann, ben, cem = map(people, ("ann", "ben", "cem"))
            text = imported(browser, ann, archive_samples.mastodon(tmp_path))
            assert "2 posts imported · 1 left out" in text and "name, text, picture" in text
            assert posts_of(ann) == [("Post 1\n& more", "followers"), ("Post 0\n& more", "everyone")]
            text = imported(browser, ben, archive_samples.instagram(tmp_path))
            assert "5 posts imported" in text and "name, text, picture" in text
            assert posts_of(ben) == [("Zwei Hügel", "everyone"), ("Straße 😊", "everyone")]
            assert (
                len(ben.call("GET", "/v1/drafts")["posts"]) == 3
            )  # a story, an archived post, and a sticker
            text = imported(browser, cem, archive_samples.pixelfed(tmp_path, f"http://{host}"))
            assert (
                "2 posts imported · 1 failed" in text and "2.jpg: the server answered with status 404" in text
            )
            assert posts_of(cem) == [("Tree 1", "everyone"), ("Tree 0", "everyone")]
    finally:
        server.shutdown()
        server.server_close()


class Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_words):
        pass


def imported(browser, person, files):
    """Import these files in the web app, and return the report."""
    page = browser.sign_in(person, "/settings/archives")
    page.set_input_files("#files", files)
    page.get_by_role("button", name="Import", exact=True).click()
    expect(page.locator("[data-report] ul").first).to_be_visible(timeout=30_000)
    return page.locator("[data-report]").inner_text()


def posts_of(person):
    posts = person.call("GET", f"/v1/users/{person.id}/photos")["photos"]
    return [(post["caption"], post["audience"]) for post in posts]


def kept(person):
    """Return what must be the same in another installation."""
    posts = person.call("GET", f"/v1/users/{person.id}/photos")["photos"]
    return [
        (post["caption"], post["published_at"], [(one["width"], one["placeholder"]) for one in post["media"]])
        for post in posts
    ]


@pytest.mark.release
def test_albums_of_several_batches_stay_apart_and_in_order(visit, people, tmp_path):
    album = {"title": "Summer trip", "audience": "me", "photos": [{"post": "/p/7"}], "unused": "x" * 100_000}
    albums = [album | {"text": str(number)} for number in range(5)]
    documents = OWN | {PHOTO: landscape(3, (400, 300)), "data/albums.json": albums}
    ada = people("ada")
    with visit() as browser:
        imported(browser, ada, packed(tmp_path / "own.zip", documents))
    assert [made["text"] for made in ada.call("GET", f"/v1/users/{ada.id}/albums")["albums"]] == [*"01234"]


@pytest.mark.release
def test_a_private_account_comes_back_with_its_crop_switches_pin_and_album(visit, people, tmp_path):
    media = [{"file": "a.jpg", "edit": {"crop": [0, 0, 2500, 10_000]}}]
    post = {"key": "ab" * 16, "id": "7", "published_at": None, "created_at": "2020-01-01T00:00:00Z"}
    documents = {
        "posts/0001.json": {"posts": [post | {"media": media, "private": True, "audience": "everyone"}]},
        **index(private=True),
        "data/post_switches.json": [{"post": "/p/7", "comments_off": True}],
        "data/pinned.json": [{"post": "/p/7"}],
        "data/albums.json": [{"title": "Walk", "audience": "me", "photos": [{"post": "/p/7"}]}],
    }
    with zipfile.ZipFile(tmp_path / "own.zip", "w") as archive:
        archive.writestr("a.jpg", landscape(3, (400, 300)))
        for name, content in documents.items():
            archive.writestr(name, json.dumps(content))
    ada = people("ada")
    with visit() as browser:
        assert "Your account is private now" in imported(browser, ada, tmp_path / "own.zip")
    [pin] = ada.call("GET", f"/v1/users/{ada.id}/pinned")["posts"]
    assert ada.call("GET", f"/v1/posts/{pin['id']}/switches")["comments_off"]
    assert ada.call("GET", f"/v1/media/{pin['media'][0]['id']}")["edit"]["crop"]["width"] == 0.25
    [album] = ada.call("GET", f"/v1/users/{ada.id}/albums")["albums"]
    assert (album["audience"], album["photo_count"]) == ("me", 1)


@pytest.mark.release
@pytest.mark.parametrize("case", ["missing", "one of two", "archived posts cut", "actor cut", "blocks cut"])
def test_the_preselected_audience_makes_drafts_if_the_old_one_is_unknown(visit, people, tmp_path, case):
    ada, archive = people("ada"), packed(tmp_path / "a.zip", UNKNOWN[case] | {PHOTO: landscape(1)})
    with visit() as browser:
        report = imported(browser, ada, archive)
    assert "say who could see it" in report and "from your drafts" in report
    assert (posts_of(ada), len(ada.call("GET", "/v1/drafts")["posts"])) == ([], 1)


@pytest.mark.release
@pytest.mark.parametrize("is_older", [False, True])
@pytest.mark.parametrize("case", ["threads", "only threads", "html", "html cut", "outbox"])
def test_only_the_real_privacy_file_decides_with_any_node(visit, people, tmp_path, case, is_older):
    def released(route):
        plan = route.fetch(post_data=route.request.post_data_json | {"visibility": "everybody"}).json()
        del plan["states_privacy"]
        route.fulfill(json=plan)

    ada, archive = people("ada"), packed(tmp_path / "a.zip", (UNKNOWN | KNOWN)[case] | {PHOTO: landscape(1)})
    with visit() as browser:
        if is_older:
            browser.context.route("**/v1/imports/plan", released)
        report = imported(browser, ada, archive)
    assert "1 post imported" in report and ("older release" in report) == is_older
    assert bool(ada.call("GET", "/v1/drafts")["posts"]) == ("damaged" in report) == (case in UNKNOWN)


@pytest.mark.release
def test_the_report_names_all_that_lists_leave_out(visit, people, tmp_path):
    for name, text in LISTS.items():
        (tmp_path / name).write_text(text)
    with visit() as browser:
        page = browser.sign_in(people("ada"), "/settings/archives")
        page.set_input_files("#files", [tmp_path / name for name in LISTS])
        page.get_by_role("button", name="Import", exact=True).click()
        entries = page.locator("[data-report] li")
        expect(entries.filter(has_text="stranger@far.example")).to_contain_text("not blocked: this site")
        expect(entries.filter(has_text="a whole server")).to_contain_text("far.example")
        expect(page.get_by_text("wasn’t found here: owl@near.example")).to_be_visible()
        expect(page.get_by_text("Nothing is imported from this file: bookmarks.csv")).to_be_visible()
