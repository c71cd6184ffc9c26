"""Takes the screenshots in `docs/web` (`make screenshots`), of a demo with three nodes, one of which is
killed."""

import json
import os
import signal
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from io import BytesIO
from itertools import takewhile
from pathlib import Path

import av
from av.video.frame import VideoFrame
from PIL import Image
from playwright.sync_api import expect, sync_playwright

from cli.demos.activity import PASSWORD, PEOPLE
from cli.drawings import landscape
from tests.browser.conftest import BROWSER, DESK, FLAGS, PHONE
from tests.browser.test_videos import plays
from tests.cli.live import HELIOGRAPH, Person, environment

FOLDER = Path(__file__).parents[2] / "docs" / "web"
OPERATOR, AUTHOR, GUEST = PEOPLE[0], PEOPLE[1], PEOPLE[4]
AWAY_MS = 30_000  # for the page to show that a node is unreachable
QUALITY = 82
WIDE = {**DESK, "device_scale_factor": 1}
SMALL = {**PHONE, "device_scale_factor": 1.3}


@contextmanager
def demo(folder, *options):
    """Run the demo, and yield its addresses and people."""
    words, variables = [*HELIOGRAPH, "demo", "--json", *options], environment(TMPDIR=str(folder))
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True, env=variables) as process:
        try:
            yield json.loads("".join(takewhile(lambda line: line != "}\n", process.stdout)) + "}")
        finally:
            process.send_signal(signal.SIGINT)


def film(path, number, size, seconds=5, rate=15):
    """Write a video that moves over a drawn landscape from left to right."""
    width, height = size
    picture = Image.open(BytesIO(landscape(number))).convert("RGB")
    scale = 1.2 * max(height / picture.height, width / picture.width)
    picture = picture.resize((round(picture.width * scale), round(picture.height * scale)))
    with av.open(str(path), "w") as out:
        stream = out.add_stream("libx264", rate=rate)
        stream.width, stream.height, stream.pix_fmt = width, height, "yuv420p"
        for frame in range(seconds * rate):
            left = (picture.width - width) * frame // (seconds * rate)
            shown = picture.crop((left, picture.height // 12, left + width, picture.height // 12 + height))
            out.mux(stream.encode(VideoFrame.from_image(shown)))
        out.mux(stream.encode(None))
    return path


def post_film(url, folder):
    """Post a video on the command line."""
    guest = Person(url, folder / "home")
    guest.type("login", GUEST, "--password-stdin", stdin=f"{PASSWORD}\n")
    captions = folder / "ridge.srt"
    captions.write_text("1\n00:00:00,000 --> 00:00:05,000\nListen: nothing but the wind.\n")
    wide = film(folder / "ridge.mp4", 6, (1280, 720))
    guest.type("post", wide, "--caption", "Up on the ridge", "--captions", f"en={captions}")


def post_photos(url, folder):
    """Fill a profile with photos of several shapes."""
    author = Person(url, folder / "author")
    author.type("login", AUTHOR, "--password-stdin", stdin=f"{PASSWORD}\n")
    for number, width in enumerate((1500, 1000, 750, 1780, 1500, 667, 1330, 1500), 30):
        path = folder / f"{number}.jpg"
        path.write_bytes(landscape(number, (width, 1000)))
        author.type("post", path, "--caption", "From the long way home #dusk")


def drawn(number):
    return {"name": f"weekend{number}.jpg", "mimeType": "image/jpeg", "buffer": landscape(number)}


def kept(page, name):
    page.wait_for_load_state("networkidle")
    picture = Image.open(BytesIO(page.screenshot())).convert("RGB")
    picture.save(FOLDER / f"{name}.jpg", quality=QUALITY, optimize=True)
    print(name, picture.size, file=sys.stderr)


def signed_in(browser, url, name, path, **options):
    page = browser.new_context(reduced_motion="reduce", **options).new_page()
    page.goto(f"{url}/sign-in?next={path}")
    page.fill("#username", name)
    page.fill("#password", PASSWORD)
    page.click("main form button")
    page.wait_for_url(url + path)
    page.wait_for_load_state("networkidle")
    return page


def take_phones(browser, url):
    phone = signed_in(browser, url, GUEST, "/", **SMALL, color_scheme="dark")
    player = phone.locator("video-player").first
    player.press("c")
    player.press(" ")
    player.evaluate("(one) => one.blur()")
    plays(player)
    kept(phone, "feed-phone")
    phone.goto(f"{url}/@{AUTHOR}")
    kept(phone, "profile-phone")
    phone = signed_in(browser, url, GUEST, "/new", **SMALL, color_scheme="light")
    phone.set_input_files("#files", [drawn(number) for number in (21, 5, 12)])
    phone.get_by_label("Caption", exact=True).fill("Three from the weekend")
    kept(phone, "new-phone")


def take_desk(browser, url):
    desk = signed_in(browser, url, OPERATOR, "/", **WIDE, color_scheme="dark")
    kept(desk, "feed-desk")
    desk.goto(f"{url}/@{OPERATOR}")
    desk.locator(".tile").first.click()
    desk.get_by_role("button", name="Full screen").first.click()
    expect(desk.locator(".stage img:not(.coming)")).to_have_js_property("complete", True)
    kept(desk, "photo-desk")


def take_cluster(browser, made):
    url = made["url"]
    page = signed_in(browser, url, OPERATOR, "/admin/cluster", **WIDE, color_scheme="dark")
    page.goto(f"{url}/admin/cluster?plan")
    page.locator("#layout").evaluate("(part) => part.scrollIntoView()")
    kept(page, "cluster-layout")
    page.goto(f"{url}/admin/cluster")
    os.kill(made["nodes"][2]["pid"], signal.SIGKILL)
    expect(page.locator(".node.away")).to_have_count(1, timeout=AWAY_MS)
    expect(page.locator(".segments .hue-none")).to_have_count(0, timeout=AWAY_MS)
    kept(page, "cluster-desk")


def main():
    with (
        tempfile.TemporaryDirectory() as folder,
        sync_playwright() as playwright,
        demo(folder, "--nodes", "3", "--http", "127.0.0.1:8710") as site,
    ):
        browser = playwright.chromium.launch(executable_path=BROWSER, args=list(FLAGS))
        post_photos(site["url"], Path(folder))
        take_desk(browser, site["url"])
        post_film(site["url"], Path(folder))
        take_phones(browser, site["url"])
        take_cluster(browser, site)
        browser.close()


if __name__ == "__main__":
    main()
