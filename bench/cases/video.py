"""Measures videos: the processor time of encoding, the time until the first segment of a new video can be
played, what encoding does to readers, and whether more nodes encode faster.

The clips have the bit rate and the grain of a phone's camera. Encoding both sizes from one decoding is
compared with two separate runs.
"""

import resource
import shutil
import statistics
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

import httpx

from bench.content.clips import film, repeated
from bench.content.pictures import photograph
from bench.measure import alternating, percentile
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import cli_node
from node.features.video.encoder import encode_piece
from node.features.video.jobs import EncodePiece
from node.features.video.parts_file import part_path
from node.features.video.recipes import PIECE_S

SMALL, LARGER = (640, 360), (1280, 720)
PHONES: Final = {"1080p": (1920, 1080), "4K": (3840, 2160)}
TINY: Final = (320, 180)
CLIP_S: Final = 20
POLL_S: Final = 0.05
DONE_TIMEOUT_S: Final = 600.0
FEEDS_PER_S: Final = 50
POSTS: Final = 10  # of a feed
NODES: Final = 3


def measure(run: Run) -> list[Row]:
    folder = run.folder / "video"
    folder.mkdir(parents=True)
    seconds = run.size(10, quick=4)
    try:
        clip = film(folder / "clip.mp4", TINY if run.tiny else PHONES["1080p"], seconds)
        rows = [_encoding(run, folder, clip, seconds)]
        with cli_node.running(cli_node.ROOT, folder / "one") as node:
            client = Client(node.port)
            rows.append(_playable(run, client, clip, f"H.264, {seconds} s of 1080p, copied"))
            for name, size in ({"180p": TINY} if run.tiny else PHONES).items():
                short = film(folder / "short.mov", size, 2, codec="libx265", with_sound=False)
                hevc = repeated(short, folder / "clip.mov", run.size(CLIP_S, quick=CLIP_S) // 2)
                rows.append(_playable(run, client, hevc, f"HEVC, {CLIP_S} s of {name}"))
            rows.append(_feeds(run, client, folder))
        rows.append(_nodes(run, folder))
        return rows
    finally:
        shutil.rmtree(folder, ignore_errors=True)


# --- encoding ------------------------------------------------------------------------------------------
def _encoding(run: Run, folder: Path, clip: Path, seconds: float) -> Row:
    source = folder / "parts"
    source.mkdir()
    shutil.copy(clip, part_path(source, 0))

    def encode(*sizes: tuple[int, int]) -> float:
        into = folder / "into"
        into.mkdir()
        parts = (clip.stat().st_size,)
        job = EncodePiece(source, into, parts, "video/mp4", 0, PIECE_S * 1000, sizes)
        spent = _cpu_s(lambda: encode_piece(job))
        shutil.rmtree(into)
        return spent / seconds

    both, apart = alternating(
        [lambda: encode(SMALL, LARGER), lambda: encode(SMALL) + encode(LARGER)], rounds=run.size(3, quick=1)
    )
    details = f"two separate runs: {apart:.2f} s"
    what = "1080p30 to 360p and 720p: CPU time per second"
    return Row(run.benchmark, what, "s", both, at_most(1.2), details)


def _cpu_s(work: Callable[[], object]) -> float:
    before = resource.getrusage(resource.RUSAGE_SELF)
    work()
    after = resource.getrusage(resource.RUSAGE_SELF)
    return after.ru_utime - before.ru_utime + after.ru_stime - before.ru_stime


# --- nodes ---------------------------------------------------------------------------------------------
class Client:
    """A user of a node."""

    def __init__(self, port: int) -> None:
        self.http = httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=60, trust_env=False)
        account = {"username": f"ada{port}", "password": "a long enough password"}
        signed_in = self.http.post("/v1/users", json=account).raise_for_status().json()
        self.http.headers["Authorization"] = f"Bearer {signed_in['access_token']}"

    def post(self, clip: Path) -> str:
        """Upload a video and publish it. Returns the id of the post."""
        data = clip.read_bytes()
        headers = {
            "Tus-Resumable": "1.0.0",
            "Upload-Length": str(len(data)),
            "Content-Type": "application/offset+octet-stream",
        }
        stored = self.http.post("/v1/uploads", headers=headers, content=data).raise_for_status()
        media = stored.headers["Location"].rpartition("/")[2]
        created = self.http.post("/v1/posts", json={"media_ids": [media]}).raise_for_status()
        post: str = created.json()["id"]
        return post

    def wait(self, post: str, until: Callable[[dict[str, Any]], bool]) -> float:
        """Wait until the video is as wanted. Returns the seconds."""
        began = time.monotonic()
        while time.monotonic() < began + DONE_TIMEOUT_S:
            seen = self.http.get(f"/v1/posts/{post}").raise_for_status().json()
            video = seen["media"][0]["video"]
            if video and until(video):
                return time.monotonic() - began
            time.sleep(POLL_S)
        raise RuntimeError(f"the video is not complete after {DONE_TIMEOUT_S:.0f} s: {seen}")

    def first_segment(self, post: str) -> float:
        """Load the first segment of a new video as players do. Returns the seconds."""
        began = time.monotonic()
        self.wait(post, lambda video: video["hls"] is not None)
        url = httpx.URL(self.http.get(f"/v1/posts/{post}").json()["media"][0]["video"]["hls"])
        for _ in range(2):  # the first entry of the master playlist, then that of a size
            answer = self._load(url)
            url = answer.url.join(next(line for line in answer.text.splitlines() if line and line[0] != "#"))
        self._load(url, headers={"Range": "bytes=0-"})
        return time.monotonic() - began

    def _load(self, url: httpx.URL, **options: Any) -> httpx.Response:
        """Like players, try again while a part is being prepared."""
        while (answer := self.http.get(url, **options)).status_code == httpx.codes.SERVICE_UNAVAILABLE:
            time.sleep(POLL_S)
        return answer.raise_for_status()

    def feed_ms(self, seconds: float) -> list[float]:
        """Read feeds at a constant rate. Returns the latencies, which count from the intended start."""
        latencies, began = [], time.monotonic()
        for number in range(round(seconds * FEEDS_PER_S)):
            due = began + number / FEEDS_PER_S
            time.sleep(max(0.0, due - time.monotonic()))
            self.http.get("/v1/feed").raise_for_status()
            latencies.append(1000 * (time.monotonic() - due))
        return latencies


def is_complete(video: dict[str, Any]) -> bool:
    return video["progress"] is None


def _playable(run: Run, client: Client, clip: Path, what: str) -> Row:
    post = client.post(clip)
    took = client.first_segment(post)
    client.wait(post, is_complete)
    return Row(run.benchmark, f"upload until the first segment can be played: {what}", "s", took, at_most(6))


def _feeds(run: Run, client: Client, folder: Path) -> Row:
    """Read feeds while nothing is encoded, and while pieces of a video of some length are."""
    size = TINY if run.tiny else LARGER
    short = film(folder / "short.avi", size, 2, 30, "mpeg4", 8_000_000, with_sound=False)
    clip = repeated(short, folder / "long.avi", run.size(PIECE_S, quick=PIECE_S))
    for _ in range(POSTS):
        photo = {"photo": ("photo.jpg", photograph((800, 600)), "image/jpeg")}
        client.http.post("/v1/photos", files=photo).raise_for_status()
    seconds = run.size(15.0, quick=5.0)
    normal = percentile(client.feed_ms(seconds), 99)
    post = client.post(clip)
    client.wait(post, lambda video: True)
    busy = percentile(client.feed_ms(seconds), 99)
    details = f"{busy:.1f} and {normal:.1f} ms"
    what = "feed page p99 while a video is encoded, relative to before"
    return Row(run.benchmark, what, "×", busy / normal, at_most(2), details)


def _nodes(run: Run, folder: Path) -> Row:
    """Encode the same video on one node and on three, which share all cores."""
    pieces = run.size(4, quick=2)
    size = TINY if run.tiny else SMALL
    short = film(folder / "small.avi", size, 2, 30, "mpeg4", 2_000_000, with_sound=False)
    clip = repeated(short, folder / "pieces.avi", pieces * PIECE_S // 2)
    with cli_node.running(cli_node.ROOT, folder / "alone") as node:
        client = Client(node.port)
        alone = _median_s(client, clip, run)
    joining: Sequence[Path] = [folder / f"joined{number}" for number in range(1, NODES)]
    with cli_node.cluster(cli_node.ROOT, folder / "first", joining, None, ()) as nodes:
        together = _median_s(Client(nodes[0].port), clip, run)
    what = f"encoding on {NODES} nodes on the same cores, relative to one"
    return Row(run.benchmark, what, "×", alone / together, at_least(1), f"{together:.1f} and {alone:.1f} s")


def _median_s(client: Client, clip: Path, run: Run) -> float:
    return statistics.median(client.wait(client.post(clip), is_complete) for _ in range(run.size(3, quick=1)))
