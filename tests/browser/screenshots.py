"""Takes the screenshots in `docs/web` (`make screenshots`). All photos in them are drawn by `cli.drawings`.

The feed, the phones and the cluster show a demo with three nodes, one of which is killed. The users' manual
shows a demo with one node.
"""

import os
import signal
import tempfile
from io import BytesIO
from pathlib import Path

import av
from av.video.frame import VideoFrame
from PIL import Image
from playwright.sync_api import expect, sync_playwright

from cli.demos.activity import PASSWORD, PEOPLE
from cli.drawings import landscape
from tests.browser.conftest import BROWSER, DESK, FLAGS, PHONE
from tests.browser.screenshots_camera import demo, save, signed_in
from tests.browser.screenshots_manual import DOMAIN_FLAGS, take_manual, take_other_servers
from tests.browser.screenshots_terminal import take_terminals
from tests.browser.test_videos import plays
from tests.cli.live import Person

OPERATOR, AUTHOR, GUEST = PEOPLE[0], PEOPLE[1], PEOPLE[4]
AWAY_MS = 30_000  # for the page to show that a node is unreachable
WIDE = {**DESK, "device_scale_factor": 1}
SMALL = {**PHONE, "device_scale_factor": 1.3}


def film(path, number, size, seconds=5, rate=15):
    """Write a video that moves over a drawn landscape from left to right."""
    width, height = size
    picture = Image.open(BytesIO(landscape(number))).convert("RGB")
    scale = 1.2 * max(height / picture.height, width / picture.width)
    picture = picture.resize((round(picture.width * scale), round(picture.height * scale)))
    with av.open(str(path), "w") as out:
        stream = out.add_stream("libx264", rate=rate)
        context = stream.codec_context
        context.width, context.height, context.pix_fmt = width, height, "yuv420p"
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


def take_phones(browser, url):
    phone = signed_in(browser, url, GUEST, "/", **SMALL, color_scheme="dark")
    player = phone.locator("video-player").first
    player.press("c")
    player.press(" ")
    player.evaluate("(one) => one.blur()")
    plays(player)
    save(phone, "feed-phone")
    phone.goto(f"{url}/@{AUTHOR}")
    save(phone, "profile-phone")
    phone = signed_in(browser, url, GUEST, "/new", **SMALL, color_scheme="light")
    phone.set_input_files("#files", [drawn(number) for number in (21, 5, 12)])
    phone.get_by_label("Caption", exact=True).fill("Three from the weekend")
    save(phone, "new-phone")


def take_desk(browser, url):
    desk = signed_in(browser, url, OPERATOR, "/", **WIDE, color_scheme="dark")
    save(desk, "feed-desk")


def take_cluster(browser, made):
    url = made["url"]
    page = signed_in(browser, url, OPERATOR, "/admin/cluster", **WIDE, color_scheme="dark")
    page.goto(f"{url}/admin/cluster?plan")
    page.locator("#layout").evaluate("(part) => part.scrollIntoView()")
    save(page, "cluster-layout")
    page.goto(f"{url}/admin/cluster")
    os.kill(made["nodes"][2]["pid"], signal.SIGKILL)
    expect(page.locator(".node.away")).to_have_count(1, timeout=AWAY_MS)
    expect(page.locator(".segments .hue-none")).to_have_count(0, timeout=AWAY_MS)
    save(page, "cluster-desk")


def take_three_nodes(browser, folder):
    with demo(folder, "--nodes", "3", "--http", "127.0.0.1:8710") as site:
        post_photos(site["url"], folder)
        take_desk(browser, site["url"])
        post_film(site["url"], folder)
        take_phones(browser, site["url"])
        take_cluster(browser, site)


def take_one_node(browser, folder):
    with demo(folder, "--http", "127.0.0.1:8715") as site:
        take_manual(browser, site["url"])
        take_terminals(browser, site["url"], folder)


def main():
    with sync_playwright() as playwright:
        for take in (take_three_nodes, take_one_node, take_other_servers):
            with (
                tempfile.TemporaryDirectory() as folder,
                playwright.chromium.launch(executable_path=BROWSER, args=[*FLAGS, *DOMAIN_FLAGS]) as browser,
            ):
                take(browser, Path(folder))


if __name__ == "__main__":
    main()
