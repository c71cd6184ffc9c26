"""Uploads a video of 4 GB with tus: three parallel parts, ten broken connections. Compares the rate with the
minimal loop, which syncs after every 8 MiB, and the stored bytes with those that were sent.

    python -m bench.cases.resumable_uploads MEGABYTES FOLDER
"""

import http.client
import os
import shutil
import sys
import time
from pathlib import Path
from typing import Final

import msgspec

from bench.clients import tus_load, upload_load
from bench.clients.open_load import path_of
from bench.clients.tus_load import BLOCK_BYTES, Content, TusUpload
from bench.clients.upload_load import Uploads
from bench.content.api_content import call
from bench.measure import PeakMemory, resident_bytes
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import single_node
from bench.servers.minimal_upload import ServerConfig
from bench.servers.server_process import run_server

GIB: Final = 1 << 30
QUICK_BYTES: Final = 256 << 20
PARALLEL: Final = 3
INTERRUPTIONS: Final = 10
PART_BYTES: Final = 8 << 20  # synced at once by the minimal loop, as by the node
POLL_INTERVAL_S: Final = 0.05
POST_TIMEOUT_S: Final = 60.0
PASSWORD: Final = "three quiet herons"


def measure(run: Run) -> list[Row]:
    return compare(run.benchmark, run.folder / "resumable", run.size(4 * GIB, quick=QUICK_BYTES))


def compare(benchmark: str, folder: Path, size: int) -> list[Row]:
    """Upload `size` bytes to a new node and to the minimal server, in this folder, which is deleted."""
    shutil.rmtree(folder, ignore_errors=True)
    minimal_folder, data = folder / "minimal", folder / "node"
    minimal_folder.mkdir(parents=True)
    try:
        with run_server("bench.servers.minimal_upload", ServerConfig(str(minimal_folder))) as server:
            count = size // PART_BYTES
            loop = upload_load.run(Uploads(server.port, ["/"] * count, PART_BYTES, PARALLEL))
            minimal = count * PART_BYTES / loop.seconds
        shutil.rmtree(minimal_folder)
        with single_node.running(data) as node:
            token = _sign_up(node.port)
            content = Content(size, _video(folder / "video.mp4", size), os.urandom(BLOCK_BYTES))
            before = resident_bytes(node.pid, data)
            with PeakMemory(node.pid, data) as peak:
                upload = TusUpload(node.port, token, content, PARALLEL, INTERRUPTIONS)
                result = tus_load.run(upload)
            _check_stored(node.port, token, result.media_id, content)
    finally:
        shutil.rmtree(folder)
    rate = size / result.seconds
    details = f"{rate / 1e6:.0f} MB/s; minimal loop {minimal / 1e6:.0f} MB/s; "
    details += f"{result.repeated_bytes / 1e6:.0f} MB sent again after {INTERRUPTIONS} interruptions"
    what = f"{size / GIB:.2g} GB through tus in {PARALLEL} parallel parts"
    memory = f"{before / 1e6:.0f} MB before; without mapped data files"
    return [
        Row(benchmark, f"{what}: rate relative to a minimal loop with fsync", "×", rate / minimal,
            at_least(0.6), details),
        Row(benchmark, f"{what}: resident memory", "MB", peak.bytes / 1e6, at_most(150), memory),
    ]  # fmt: skip


def _video(path: Path, size: int) -> bytes:
    """Return the beginning of a playable MP4 file of this size. The rest is a box that players skip."""
    import av
    from av.video.frame import VideoFrame

    with av.open(str(path), "w", format="mp4", options={"movflags": "faststart"}) as output:
        stream = output.add_stream("libx264", rate=10)
        codec = stream.codec_context
        codec.width, codec.height, codec.pix_fmt = 64, 48, "yuv420p"
        for _ in range(10):
            output.mux(stream.encode(VideoFrame(64, 48, "yuv420p")))
        output.mux(stream.encode(None))
    data = path.read_bytes()
    rest = size - len(data)
    return data + b"\0\0\0\x01free" + rest.to_bytes(8, "big")


def _sign_up(port: int) -> str:
    account = {"username": "ada", "password": PASSWORD}
    signed_up = call(port, "POST", "/v1/users", body=msgspec.json.encode(account))
    return str(signed_up["access_token"])


def _check_stored(port: int, token: str, media_id: str, content: Content) -> None:
    """Post the video, download its original, and compare all bytes. Raises RuntimeError."""
    post = call(port, "POST", "/v1/posts", token, msgspec.json.encode({"media_ids": [media_id]}))
    until = time.monotonic() + POST_TIMEOUT_S
    while post["upload_status"] != "complete":
        if post["upload_status"] == "failed" or time.monotonic() > until:
            raise RuntimeError(f"the video was not published: {post['upload_status']} {post['failure']}")
        time.sleep(POLL_INTERVAL_S)
        post = call(port, "GET", f"/v1/posts/{post['id']}", token)
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request("GET", path_of(post["media"][0]["urls"]["original"]))
    response = connection.getresponse()
    if response.status != 200 or int(response.headers["content-length"]) != content.size:
        raise RuntimeError(f"the original cannot be read: {response.status}")
    for piece in content.pieces(0, content.size):
        if response.read(len(piece)) != piece:
            raise RuntimeError("the stored video differs from the one that was sent")


if __name__ == "__main__":
    for row in compare("resumable-uploads", Path(sys.argv[2]), int(sys.argv[1]) << 20):
        print(row)
