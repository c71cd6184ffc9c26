"""A new member's journey in WebKit, without script errors."""

import pytest
from selenium.webdriver import ActionChains, Keys

from tests.browser.api_users import Newcomers, Person, modest_picture
from tests.browser.webkit import webkit
from tests.cli.live import running
from tests.node.features.media.test_edits import has_red
from tests.node.features.video.sample_videos import video
from tests.node.images.test_more_formats import halves

LOADED = "element.complete && element.naturalWidth > 0"
PLAYS = "!element.paused && element.currentTime > 1 && element.getVideoPlaybackQuality().totalVideoFrames > 1"
# Faulty modules, by a part of the error that each must cause.
FAULTS = {
    "while loading": "throw new Error('while loading')",
    "SyntaxError": "const = 1",
    "cannot load": "import './missing.js'",
    "Importing a module script failed": "import('./missing.js')",
    "unhandled rejection: Error: late": "Promise.reject(new Error('late'))",
    "in a handler": "addEventListener('load', () => { throw new Error('in a handler') })",
    "on the console": "console.error('on the console')",
    "img-src blocks": "new Image().src = '/photo.jpg'",
}


def test_a_new_member_posts_comments_writes_and_watches(tmp_path):
    with running(tmp_path / "data") as url, webkit(tmp_path, url) as window:
        bob = Newcomers(url)("bob")
        post = bob.post(caption="By Bob")
        sign_up(window)
        post_cropped_photo(window, tmp_path, bob)
        follow_and_read_feed(window, bob)
        comment(window, bob, post)
        make_and_view_album(window, tmp_path)
        exchange_messages(window, bob)
        post_and_play_video(window, tmp_path)


def sign_up(window):
    window.goto("/sign-up")
    window.fill("#username", "ada")
    window.fill("#password", Person.password)
    window.click("main button", "Sign up")
    window.arrive(".feed-page")


def post_cropped_photo(window, folder, reader):
    halves(900, 600).save(folder / "halves.jpg")  # The right half is red.
    window.goto("/new")
    window.choose_files("#files", folder / "halves.jpg")
    window.click("button", "Crop and rotate")
    size = window.find(".cropper canvas", where="!element.closest('dialog').getAnimations().length").size
    corner = window.find("button", "Lower right corner")
    ActionChains(window.driver).drag_and_drop_by_offset(corner, -size["width"] * 2 // 3, 0).perform()
    window.click("dialog button", "Save")
    window.find("body", where="!element.querySelector('dialog')")
    publish(window, "Only green")
    window.find(".shot img", where=f"{LOADED} && element.naturalWidth < element.naturalHeight")
    reader.call("POST", f"/v1/users/{own_id(window)}/follow")
    (post,) = window.wait(
        lambda: [post for post in reader.feed() if post["caption"] == "Only green"], "the post is in no feed"
    )
    (photo,) = post["media"]
    assert (photo["width"], photo["height"]) == pytest.approx((300, 600), abs=10)
    assert not has_red(reader.http.get(photo["urls"]["large"]["jpeg"], follow_redirects=True).content)


def follow_and_read_feed(window, author):
    window.goto(f"/@{author.name}")
    window.click("follow-button button", "Follow")
    window.find("[data-followers]", "1")
    window.goto("/")
    window.find("photo-post .caption", "By Bob")


def comment(window, author, post):
    window.goto(f"/p/{post['id']}")
    window.fill("#say", "What a light")
    window.click("button", "Send")
    window.find("post-comments li", "What a light")
    path = f"/v1/posts/{post['id']}/comments"
    window.wait(lambda: author.call("GET", path)["comments"], "the comment did not arrive")


def make_and_view_album(window, folder):
    (folder / "hills.jpg").write_bytes(modest_picture())
    window.goto("/albums/new")
    window.fill("[name=title]", "Harbour walk")
    window.click("button", "Make album")
    window.click("a", "Add photos")
    window.arrive("form:has(#photo)")
    window.choose_files("#photo", folder / "hills.jpg", folder / "halves.jpg")
    window.arrive(".album-wall")
    window.click(".album-wall a")
    window.find("dialog *", "1 of 2")
    ActionChains(window.driver).send_keys(Keys.ARROW_RIGHT).perform()
    window.find("dialog *", "2 of 2")
    window.find("dialog img", where=LOADED)


def exchange_messages(window, friend):
    path = f"/v1/users/{own_id(window)}/messages"
    friend.call("POST", path, json={"text": "Dinner?"})
    window.goto("/messages")
    window.click(".talk-entry a")
    window.arrive(".message")
    window.fill("#say", "At six")
    window.click(".say button.button")
    window.find(".message.own[data-number]", "At six")
    window.find("html[data-live]")
    friend.call("POST", path, json={"text": "See you"})
    window.find(".message", "See you")


def post_and_play_video(window, folder):
    window.goto("/new")
    window.choose_files("#files", video(folder / "clip.mp4", (320, 180), seconds=3))
    window.find(".piece")
    publish(window, "A film")
    window.find("video-player[data-state=playing] video", where=PLAYS)


def publish(window, caption):
    window.fill("#caption", caption)
    window.click(".posting button", "Post")
    window.arrive(".feed-page")


def own_id(window):
    return window.driver.execute_script("return document.querySelector('meta[name=me]').content")


@pytest.mark.release
def test_script_errors_fail_a_test_even_after_their_page_was_left(tmp_path):
    head = """<html data-ready><head><meta http-equiv="Content-Security-Policy" content="img-src 'none'">"""
    (tmp_path / "sound.html").write_text(head)
    with pytest.raises(AssertionError, match="script errors") as raised, webkit(tmp_path, tmp_path) as window:
        for number, (error, source) in enumerate(FAULTS.items()):
            (tmp_path / f"{number}.js").write_text(source)
            (tmp_path / f"{number}.html").write_text(f'{head}<script type=module src="{number}.js"></script>')
            window.goto(f"/{number}.html")
            window.wait(lambda error=error: error in "".join(window.errors()), f"not collected: {error}")
        window.goto("/sound.html")
    assert [error for error in FAULTS if error not in str(raised.value)] == []
