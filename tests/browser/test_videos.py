"""Videos in the browser: the player, posts, grids, and the page with one video per screen."""

import base64
import re
import time

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import COMPLETE_S, speck
from tests.browser.conftest import PHONE
from tests.browser.menus import open_menu
from tests.browser.test_offline import KEPT
from tests.browser.test_own_posts import PICTURES
from tests.browser.test_reading import drawn
from tests.node.features.video.sample_videos import video

# Browsers without HLS of their own, such as Firefox, play by Media Source Extensions.
NO_HLS = "HTMLMediaElement.prototype.canPlayType = () => ''"
MOVES = {"reduced_motion": "no-preference"}
PLAYS = "(video) => !video.paused && video.currentTime > 0.1"


@pytest.fixture(scope="session")
def clips(tmp_path_factory):
    """Short clips: one in landscape and one upright."""
    folder = tmp_path_factory.mktemp("clips")
    return {
        "wide": video(folder / "wide.mp4", (320, 180), seconds=3).read_bytes(),
        "tall": video(folder / "tall.mp4", (180, 320), seconds=3).read_bytes(),
    }


def upload(person, data, kind):
    """Upload a file with tus, and return the id of its medium."""
    described = f"filetype {base64.b64encode(kind.encode()).decode()}"
    headers = {"Tus-Resumable": "1.0.0", "Upload-Length": str(len(data)), "Upload-Metadata": described}
    headers["Content-Type"] = "application/offset+octet-stream"
    answer = person.http.post("/v1/uploads", content=data, headers=headers)
    assert answer.status_code == 201, answer.text
    person.http.headers["Heliograph-Token"] = answer.headers["Heliograph-Token"]
    return answer.headers["Location"].rpartition("/")[2]


def post_video(person, *files, **fields):
    """Publish a post with these files, and return it once its videos can be played."""
    media = [upload(person, data, "video/mp4" if data[4:8] == b"ftyp" else "image/jpeg") for data in files]
    return playable(person, person.call("POST", "/v1/posts", json={"media_ids": media, **fields}))


def playable(person, post):
    made = person.published(post["id"])
    until = time.monotonic() + COMPLETE_S
    while any(one["video"] and one["video"]["progress"] is not None for one in made["media"]):
        assert time.monotonic() < until, made
        time.sleep(0.1)
        made = person.call("GET", f"/v1/posts/{made['id']}")
    return made


def plays(player):
    """Wait until the video of a player plays."""
    handle = player.locator("video").element_handle()
    player.page.wait_for_function(PLAYS, arg=handle)


@pytest.mark.release
@pytest.mark.parametrize("hls", [True, False], ids=["hls", "stream"])
def test_only_the_visible_video_plays_silently_until_it_is_touched(visit, people, clips, hls):
    ada = people("ada")
    post_video(ada, clips["wide"])
    post_video(ada, clips["tall"])
    with visit(PHONE, **MOVES) as browser:
        if not hls:
            browser.context.add_init_script(NO_HLS)
        page = browser.sign_in(ada)
        tall, wide = (page.locator("video-player").nth(number) for number in (0, 1))
        plays(tall)
        silent = tall.get_by_role("button", name="Turn sound on")
        expect(silent).to_be_visible()
        tall.locator("video").tap()
        expect(tall.get_by_role("button", name="Turn sound off")).to_be_visible()
        wide.scroll_into_view_if_needed()
        page.mouse.wheel(0, 1000)
        plays(wide)
        assert tall.locator("video").evaluate("(video) => video.paused")
        assert not wide.locator("video").evaluate("(video) => video.muted")


@pytest.mark.release
def test_videos_start_only_on_request_with_reduced_motion(visit, people, clips):
    ada = people("ada")
    post_video(ada, clips["wide"], caption="Wide")
    with visit() as browser:
        page = browser.sign_in(ada)
        player = page.get_by_role("group", name="Video")
        expect(player.get_by_role("button", name="Play").first).to_be_visible()
        player.press(" ")
        plays(player)
        player.press("m")
        expect(player.get_by_role("button", name="Turn sound on")).to_be_visible()
        player.press(" ")
        expect(player).to_have_attribute("data-state", "paused")


def test_a_video_with_captions_can_be_posted(visit, people, clips, url):
    ada = people("ada")
    captions = b"WEBVTT\n\n00:00.000 --> 00:09.000\nGuten Tag\n"
    with visit(locale="de-DE") as browser:
        page = browser.sign_in(ada, "/new")
        page.set_input_files("#files", [{"name": "a.mp4", "mimeType": "video/mp4", "buffer": clips["wide"]}])
        texts = {"name": "a.de.vtt", "mimeType": "text/vtt", "buffer": captions}
        page.locator(".captions input").set_input_files([texts])
        page.get_by_role("button", name="Posten", exact=True).click()
        page.wait_for_url(f"{url}/")
        player = page.locator("video-player")
        switch = player.get_by_role("button", name="Untertitel")
        # The page shows the video as soon as it can be played.
        expect(player.locator("video")).to_have_count(1, timeout=COMPLETE_S * 1000)
        player.press(" ")
        expect(switch).to_have_attribute("aria-pressed", "false")
        player.press("c")
        page.reload()
        player.press(" ")
        expect(switch).to_have_attribute("aria-pressed", "true")  # this device remembers it
        shown = "(video) => video.textTracks[0].activeCues?.[0]?.text === 'Guten Tag'"
        page.wait_for_function(shown, arg=player.locator("video").element_handle())
        # They can be replaced later.
        page.goto(f"{url}/p/{ada.feed()[0]['id']}/edit")
        page.get_by_role("button", name="Entfernen: Deutsch").click()
        page.locator(".captions input").set_input_files([{**texts, "name": "a.en.vtt"}])
        page.get_by_role("button", name="Speichern").click()
        page.wait_for_url(re.compile("/p/[0-9]+$"))
        kept = page.evaluate(KEPT).splitlines()
        assert not [path for path in kept if path.endswith(".m3u8")], "playlists expire"
    [medium] = ada.feed()[0]["media"]
    assert [(one["language"], one["label"]) for one in medium["video"]["captions"]] == [("en", "English")]


def test_reels_are_turned_with_keys_and_liked_over_the_picture(visit, people, clips, url):
    ada, bob = people("ada"), people("bob")
    bob.follow(ada)
    old = post_video(ada, clips["tall"], caption="Old")
    post_video(ada, clips["wide"], caption="Wide")
    post_video(ada, speck(1), clips["wide"], clips["tall"], caption="Album")
    with visit(PHONE, **MOVES) as browser:
        page = browser.sign_in(bob)
        open_menu(page, "More")
        page.get_by_role("link", name="Reels").click()
        page.wait_for_url(f"{url}/reels")
        posts = page.locator("photo-post")
        expect(posts).to_have_count(2)
        plays(posts.nth(0).locator("video-player"))
        expect(page.get_by_text("Album", exact=True)).to_be_in_viewport()
        page.keyboard.press("ArrowDown")
        expect(page.get_by_text("Old")).to_be_in_viewport()
        plays(posts.nth(1).locator("video-player"))
        posts.nth(1).get_by_role("button", name="Like").tap()
        expect(posts.nth(1).locator(".likers")).to_have_text("1")
        posts.nth(1).get_by_role("link", name="0 comments").tap()
        dialog = page.get_by_role("dialog", name="Comments")
        dialog.get_by_label("Add a comment").fill("Nice")
        dialog.get_by_role("button", name="Send").tap()
        expect(dialog.locator(".comment:not(.sending)")).to_contain_text("Nice")
        plays(posts.nth(1).locator("video-player"))
        dialog.get_by_role("button", name="Close").tap()
        expect(posts.nth(1).locator(".talk")).to_have_text("1")
    assert bob.call("GET", f"/v1/posts/{old['id']}")["liked_by_me"]


@pytest.mark.release
def test_videos_can_be_played_without_scripts(visit, people, clips, url):
    ada = people("ada")
    post = post_video(ada, clips["wide"])
    with visit(java_script_enabled=False) as browser:
        page = browser.page()
        page.goto(f"{url}/p/{post['id']}")
        video = page.locator("video[controls][poster]")
        expect(video).to_be_visible()
        answer = page.request.get(url + video.locator("source").first.get_attribute("src"))
        assert answer.headers["content-type"] == "video/mp4"


@pytest.mark.release
def test_server_and_scripts_render_the_same_videos(visit, people, clips, url):
    ada = people("ada")
    post_video(ada, clips["wide"], caption="One")
    post_video(ada, speck(2), clips["tall"], caption="Two")
    script, server = drawn(visit, url, ada, "", "photo-post", "posts", "postView")
    assert len(server) == 2 and script == server


@pytest.mark.release
def test_a_video_continues_after_a_lost_connection(visit, people, clips):
    ada = people("ada")
    post_video(ada, clips["wide"])
    with visit(service_workers="block", **MOVES) as browser:
        browser.expected = ["ERR_FAILED"]
        browser.context.add_init_script(NO_HLS)
        lost = []

        def lose(route):
            if len(lost) < 4:
                lost.append(route.request.url)
                route.abort()
            else:
                route.continue_()

        browser.context.route("**/*.mp4*", lose)
        plays(browser.sign_in(ada).locator("video-player"))
        assert len(lost) == 4


@pytest.mark.release
def test_the_form_explains_why_a_video_is_refused(visit, people, url, clips):
    ada = people("ada")
    half = {"name": "half.mp4", "mimeType": "video/mp4", "buffer": clips["wide"][: len(clips["wide"]) // 2]}
    with visit() as browser:
        page = browser.sign_in(ada, "/new")
        for name, data, why in (
            ("text.mp4", b"only text", "text.mp4 isn’t a supported photo or video."),
            ("none.mp4", b"", "none.mp4 is empty."),
        ):
            page.set_input_files("#files", [{"name": name, "mimeType": "video/mp4", "buffer": data}])
            expect(page.locator(".posting > [role=alert]")).to_have_text(why)
        page.set_input_files("#files", [half])
        page.get_by_role("button", name="Post", exact=True).click()
        row = page.locator(".piece")
        expect(row.get_by_role("alert")).to_contain_text("damaged or incomplete", timeout=20_000)
        expect(row.get_by_role("button", name="Try again")).to_be_hidden()
        long = "medium 7: This video is longer than 6 hours; upload it in parts."
        module = page.locator("[href*='/problems.js']").first.get_attribute("href")
        script = "([module, failure]) => import(module).then((it) => it.failureText(failure, '7'))"
        assert (
            page.evaluate(script, [module, long]) == "The video is longer than 6 hours. Upload it in parts."
        )
        page.get_by_role("button", name="Remove: half.mp4").click()
        page.fill("#publish_at", "2199-01-01T00:00", force=True)
        expect(page.get_by_role("button", name="Schedule")).to_be_visible()


@pytest.mark.release
def test_a_draft_with_a_video_that_is_still_processed_can_be_sorted(visit, people, url, clips):
    ada = people("ada")
    media = post_video(ada, speck(1), clips["wide"])["media"]
    draft = ada.call("POST", "/v1/posts", json={"media_ids": [one["id"] for one in media], "draft": True})
    unfinished = draft | {"media": [one | {"urls": None, "video": None} for one in draft["media"]]}
    with visit() as browser:
        page = browser.sign_in(ada)
        page.route(f"**/v1/posts/{draft['id']}", lambda route: route.fulfill(json=unfinished))
        page.goto(f"{url}/p/{draft['id']}/edit")
        rows = page.locator(".piece")
        expect(rows).to_contain_text(["Photo 1 of 2", "Video 2 of 2"])
        expect(rows).to_contain_text(["Processing…", "Captions"])
        expect(rows.locator("img")).to_have_count(0)
        page.get_by_role("button", name="Move up: Video 2 of 2").click()
        expect(rows).to_contain_text(["Video 1 of 2", "Photo 2 of 2"])
        expect(page.get_by_role("button", name="Move down: Video 1 of 2")).to_be_focused()
        if PICTURES:
            page.screenshot(path=f"{PICTURES}/draft.png", full_page=True)
