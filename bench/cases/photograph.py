"""Measures how long a photo of 12 megapixels takes: the CPU time for making all variants, compared with plain
Pillow, and the time from the upload until a follower sees the photo.

The plain version opens the original for each size, decodes it completely, scales it and saves it as WebP and
JPEG, with the same filter, quality and effort.
"""

import os
import resource
import statistics
import tempfile
import time
from collections.abc import Callable
from io import BytesIO
from pathlib import Path
from typing import Final

import httpx
from PIL import Image, ImageOps

from bench.content.pictures import photograph
from bench.measure import alternating
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import cli_node
from node.images.encoding import JPEG_QUALITY, WEBP_METHOD, WEBP_QUALITY
from node.images.variant_specs import RECIPES
from node.images.variants import make_variants, scaled_size

POLL_INTERVAL_S: Final = 0.01
PASSWORD: Final = "correct horse battery"


def measure(run: Run) -> list[Row]:
    with tempfile.TemporaryDirectory(dir=run.folder) as name:
        folder = Path(name)
        photo = photograph()
        source = folder / "photo.jpg"
        source.write_bytes(photo)
        into = folder / "variants"
        into.mkdir()
        ours, naive = alternating(
            [lambda: _cpu_ms(lambda: make_variants(source, into)), lambda: _cpu_ms(lambda: _naive(source))],
            rounds=run.size(7, quick=3),
        )
    megabytes = len(photo) / 1e6
    what = "photo of 12 megapixels: CPU time for 4 sizes in WebP and JPEG"
    details = f"plain Pillow: {naive:.0f} ms (a JPEG of {megabytes:.1f} MB)"
    return [
        Row(run.benchmark, what, "ms", ours, at_most(250), details),
        Row(run.benchmark, "… relative to plain Pillow", "×", naive / ours, at_least(1.5), details),
        _until_visible(run, photo, naive),
    ]


def _until_visible(run: Run, photo: bytes, naive_ms: float) -> Row:
    """Return the time from the first byte of an upload until a follower's feed shows the photo, on an idle
    node."""
    rounds = run.size(9, quick=3)
    with (
        tempfile.TemporaryDirectory(dir=run.folder) as folder,
        cli_node.running(cli_node.ROOT, Path(folder, "node")) as node,
        httpx.Client(base_url=f"http://127.0.0.1:{node.port}", timeout=60, trust_env=False) as http,
    ):
        author, follower = (_sign_up(http, name) for name in ("author", "follower"))
        http.post("/v1/follows", json={"followed_id": author[0]}, headers=follower[1]).raise_for_status()
        took = [_post(http, photo + os.urandom(8), author[1], follower[1]) for _ in range(rounds + 1)]
    visible_ms = 1000 * statistics.median(took[1:])  # the first photo also starts the worker
    details = f"{visible_ms / naive_ms:.2f} × the CPU time of plain Pillow for its sizes"
    what = "… from its upload until a follower sees it"
    return Row(run.benchmark, what, "ms", visible_ms, at_most(1000), details)


def _sign_up(http: httpx.Client, name: str) -> tuple[str, dict[str, str]]:
    """Return the user's id, and the headers that sign requests in."""
    account = http.post("/v1/users", json={"username": name, "password": PASSWORD}).raise_for_status().json()
    return account["user"]["id"], {"Authorization": f"Bearer {account['access_token']}"}


def _post(http: httpx.Client, photo: bytes, author: dict[str, str], follower: dict[str, str]) -> float:
    """Post a photo. Returns the seconds until it is in the follower's feed."""
    began = time.perf_counter()
    files = {"photo": ("photo.jpg", photo, "image/jpeg")}
    created = http.post("/v1/photos", files=files, headers=author).raise_for_status().json()
    while True:
        posts = http.get("/v1/feed?limit=1", headers=follower).raise_for_status().json()["posts"]
        if posts and posts[0]["id"] == created["photo_id"]:
            return time.perf_counter() - began
        time.sleep(POLL_INTERVAL_S)


def _cpu_ms(work: Callable[[], object]) -> float:
    """Return the CPU time of the whole process, because encoders may use their own threads."""
    before = resource.getrusage(resource.RUSAGE_SELF)
    work()
    after = resource.getrusage(resource.RUSAGE_SELF)
    return (after.ru_utime - before.ru_utime + after.ru_stime - before.ru_stime) * 1000


def _naive(source: Path) -> int:
    written = 0
    for recipe in RECIPES:
        with Image.open(source) as opened:
            picture = ImageOps.exif_transpose(opened.convert("RGB"))
        if recipe.square:
            picture = ImageOps.fit(picture, (recipe.edge, recipe.edge), Image.Resampling.LANCZOS)
        else:
            picture = picture.resize(scaled_size(*picture.size, recipe), Image.Resampling.LANCZOS)
        for format, options in (
            ("WEBP", {"quality": WEBP_QUALITY, "method": WEBP_METHOD}),
            ("JPEG", {"quality": JPEG_QUALITY, "optimize": True}),
        ):
            into = BytesIO()
            picture.save(into, format, **options)
            written += len(into.getvalue())
    return written
