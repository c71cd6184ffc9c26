"""Compares uploads of 8 MB with a minimal loop, and measures memory during an upload of 4 GB.

A node hashes the body, reserves and references the blob, and syncs the file and its folder. The loop
(`bench.servers.minimal_upload`) only writes and syncs. Servers may use all cores; the client is pinned to one
of them.
"""

import http.client
import json
import shutil
import statistics
import threading
from pathlib import Path
from typing import Final

from bench.clients import upload_load
from bench.clients.open_load import path_of
from bench.clients.upload_load import Uploads
from bench.comparison import finish_start
from bench.content import bench_data
from bench.measure import resident_bytes
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import single_node
from bench.servers.minimal_upload import ServerConfig
from bench.servers.server_process import ServerProcess, run_server

BODY_BYTES: Final = 8 << 20
CONNECTIONS: Final = 4
LARGE_BYTES: Final = 4 << 30
POLL_INTERVAL_S: Final = 0.02
FLAGS: Final = ("media.workers=1", f"media.photo_bytes_max={LARGE_BYTES}", "media.upload_expiry_s=86400")


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    data = bench_data.node_folder(run)
    rounds, count = run.size((5, 32), quick=(2, 16))
    minimal_folder = run.folder / "bare-uploads"
    minimal_folder.mkdir(exist_ok=True)
    large = run.size(LARGE_BYTES, quick=LARGE_BYTES // 4)
    try:
        with (
            single_node.running(data, flags=FLAGS) as node,
            run_server("bench.servers.minimal_upload", ServerConfig(str(minimal_folder))) as minimal_server,
        ):
            finish_start(run, node.pid)
            token = single_node.tokens(data, manifest.members[:1])[0]
            ours, minimal = [], []
            for _ in range(rounds):
                ours.append(
                    _rate(
                        node,
                        request_upload_paths(node.port, token, BODY_BYTES, count),
                        BODY_BYTES,
                        CONNECTIONS,
                    )
                )
                minimal.append(_rate(minimal_server, ["/"] * count, BODY_BYTES, CONNECTIONS))
            before = resident_bytes(node.pid, data)
            peak = _peak_memory(node, data, request_upload_paths(node.port, token, large, 1), large)
    finally:
        shutil.rmtree(minimal_folder)
    ratio = statistics.median(a / b for a, b in zip(ours, minimal, strict=True))
    details = f"{statistics.median(ours):.0f} MB/s; minimal loop {statistics.median(minimal):.0f} MB/s"
    gigabytes = large / 2**30
    return [
        Row(run.benchmark, "uploads of 8 MB: rate relative to a minimal loop with fsync", "×", ratio,
            at_least(0.75), details),
        Row(run.benchmark, f"resident memory during a request body of {gigabytes:.0f} GB", "MB", peak / 1e6,
            at_most(150), f"{before / 1e6:.0f} MB before; without mapped data files"),
    ]  # fmt: skip


def request_upload_paths(port: int, token: str, size: int, count: int) -> list[str]:
    """Request `count` upload URLs, and return their paths."""
    connection = http.client.HTTPConnection("127.0.0.1", port)
    paths = []
    for _ in range(count):
        body = json.dumps({"content_type": "image/jpeg", "size": size})
        headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
        connection.request("POST", "/v1/media/upload", body, headers)
        response = connection.getresponse()
        created = json.loads(response.read())
        if response.status != 201:
            raise RuntimeError(f"{response.status}: {created}")
        paths.append(path_of(created["upload_url"]))
    connection.close()
    return paths


def _rate(server: ServerProcess, paths: list[str], size: int, connections: int) -> float:
    """Measure one round. Returns MB/s."""
    uploaded = upload_load.run(Uploads(server.port, paths, size, connections))
    return len(paths) * size / 1e6 / uploaded.seconds


def _peak_memory(node: ServerProcess, data: Path, paths: list[str], size: int) -> int:
    """Return the maximum resident memory of the node during uploads."""
    finished = threading.Event()
    peak = 0

    def poll() -> None:
        nonlocal peak
        while not finished.wait(POLL_INTERVAL_S):
            peak = max(peak, resident_bytes(node.pid, data))

    thread = threading.Thread(target=poll)
    thread.start()
    try:
        _rate(node, paths, size, 1)
    finally:
        finished.set()
        thread.join()
    return peak
