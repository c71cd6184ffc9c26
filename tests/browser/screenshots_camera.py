"""The shared parts of the screenshots: a demo, signed-in pages, and the files in `docs/web`."""

import json
import signal
import subprocess
import sys
from contextlib import contextmanager
from io import BytesIO
from itertools import takewhile
from pathlib import Path

from PIL import Image, ImageChops, ImageOps

from cli.demos.activity import PASSWORD
from tests.cli.live import HELIOGRAPH, environment

FOLDER = Path(__file__).parents[2] / "docs" / "web"
QUALITY = 82
MARGIN_PX = 24
BORDER_PX = 2  # below the last element, whose position is not a whole number
TALL_WINDOW_PX = 1100
PICTURES_LOADED = """() => [...document.images].every((image) => {
    const box = image.getBoundingClientRect();
    return image.complete || !box.width || box.top > innerHeight || box.left > innerWidth;
})"""


@contextmanager
def demo(folder, *options):
    """Run the demo, and yield its addresses, its people and its process."""
    words, variables = [*HELIOGRAPH, "demo", "--json", *options], environment(TMPDIR=str(folder))
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True, env=variables) as process:
        try:
            printed = "".join(takewhile(lambda line: line != "}\n", process.stdout))
            yield {**json.loads(printed + "}"), "process": process}
        finally:
            process.send_signal(signal.SIGINT)


def signed_in(browser, url, name, path, **options):
    page = browser.new_context(reduced_motion="reduce", **options).new_page()
    page.goto(f"{url}/sign-in?next={path}")
    page.fill("#username", name)
    page.fill("#password", PASSWORD)
    page.click("main form button")
    page.wait_for_url(url + path)
    page.wait_for_load_state("networkidle")
    return page


def _picture(page, clip):
    page.wait_for_load_state("networkidle")
    page.wait_for_function(PICTURES_LOADED)
    return Image.open(BytesIO(page.screenshot(clip=clip))).convert("RGB")


def _write(picture, name):
    picture.save(FOLDER / f"{name}.jpg", quality=QUALITY, optimize=True)
    print(name, picture.size, file=sys.stderr)


def save(page, name, clip=None):
    """Save the window, or the rectangle `clip` of it."""
    _write(_picture(page, clip), name)


def save_content(page, name, last=None):
    """Save the page's content with an even margin and without the navigation, down to the element `last`."""
    window = page.viewport_size
    page.set_viewport_size({**window, "height": TALL_WINDOW_PX})
    page.mouse.move(0, 0)
    main = page.locator("main").bounding_box()
    end = last.bounding_box() if last else main
    picture = _picture(page, {**main, "height": end["y"] + end["height"] - main["y"] + BORDER_PX})
    page.set_viewport_size(window)
    background = picture.getpixel((0, 0))
    content = ImageChops.difference(picture, Image.new("RGB", picture.size, background)).getbbox()
    _write(ImageOps.expand(picture.crop(content), MARGIN_PX, background), name)
