"""Compares serving files with nginx: a variant of about 200 KB and an original of 8 MB, each server on one
core.

The node also checks for every request that the blob is public or that the URL has a valid signature.
"""

import http.client
import json
import statistics
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.clients.open_load import path_of, variant_paths
from bench.content import bench_data
from bench.content.bench_data import Manifest
from bench.content.pictures import BOUNDARY, multipart, photograph_of
from bench.machine import SERVER_CORE
from bench.registry import Run
from bench.results import Row, at_most, skipped
from bench.servers import baselines, single_node
from bench.servers.in_process import copied_data

PHOTO_BYTES: Final = 8 << 20
VARIANT_BYTES: Final = 200_000
CONNECTIONS: Final = 16
PROCESSING_TIMEOUT_S: Final = 30.0
VISIBLE_TIMEOUT_S: Final = 5.0
OK: Final = 200
NOT_FOUND: Final = 404
GOALS: Final = {"variant": at_most(3), "8 MB": at_most(2)}


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    with copied_data(run) as data:
        return _measure(run, manifest, data)


def _measure(run: Run, manifest: Manifest, data: Path) -> list[Row]:
    files = run.folder / "served"
    files.mkdir(exist_ok=True)
    with single_node.running(data) as node:
        token = single_node.tokens(data, manifest.members[-1:])[0]
        paths = publish(node.port, token, photograph_of(PHOTO_BYTES))
        bodies = {name: download(node.port, path) for name, path in paths.items()}
    for name, body in bodies.items():
        (files / name.replace(" ", "-")).write_bytes(body)
    try:
        with (
            baselines.nginx(run.folder / "served-nginx", files, SERVER_CORE) as nginx,
            single_node.running(data, SERVER_CORE) as node,
        ):
            return [
                _compare(run, name, len(bodies[name]), (node.port, path), nginx.port)
                for name, path in paths.items()
            ]
    except baselines.NotInstalled as missing:
        what = "serving a variant of 200 KB and 8 MB: nginx's rate relative to ours"
        return [skipped(run.benchmark, what, str(missing), "×", GOALS["variant"])]


def _compare(run: Run, name: str, size: int, ours: tuple[int, str], nginx_port: int) -> Row:
    rounds, seconds = run.size((5, 2.5), quick=(2, 1.5))
    targets = (ours, (nginx_port, "/" + name.replace(" ", "-")))
    rates: list[list[float]] = [[], []]
    for _ in range(rounds):
        for measured, (port, path) in zip(rates, targets, strict=True):
            load = Load(port, [request("GET", path)], CONNECTIONS, seconds)
            measured.append(run_load(load).require().rate)
    times = statistics.median(theirs / mine for mine, theirs in zip(*rates, strict=True))
    mine, theirs = (statistics.median(measured) for measured in rates)
    shown = f"a variant of {size / 1000:.0f} KB" if name == "variant" else "8 MB"
    megabytes = size / 1e6
    details = (
        f"{mine * megabytes:,.0f} MB/s, {mine:,.0f}/s; nginx {theirs * megabytes:,.0f} MB/s, {theirs:,.0f}/s"
    )
    return Row(
        run.benchmark,
        f"serving {shown}, one core: nginx's rate relative to ours",
        "×",
        times,
        GOALS[name],
        details,
    )


def publish(port: int, token: str, photo: bytes) -> dict[str, str]:
    """Post a photo. Returns the paths of the original and of the variant whose size is closest to 200 KB."""
    content_type = f"multipart/form-data; boundary={BOUNDARY}"
    post = call_api(port, "POST", "/v1/photos", token, multipart(photo, "served"), content_type)["post"]
    post = _wait_until(lambda: call_api(port, "GET", f"/v1/posts/{post['id']}", token), "complete")
    urls = post["media"][0]["urls"]
    variants = variant_paths(post)
    nearest = min(variants, key=lambda path: abs(len(download(port, path)) - VARIANT_BYTES))
    return {"variant": nearest, "8 MB": path_of(urls["original"])}


def _wait_until(get_post: Callable[[], dict[str, Any]], status: str) -> dict[str, Any]:
    deadline = time.monotonic() + PROCESSING_TIMEOUT_S
    while time.monotonic() < deadline:
        post = get_post()
        if post["upload_status"] == status:
            return post
        time.sleep(0.1)
    raise RuntimeError(
        f"the post is {post['upload_status']} after {PROCESSING_TIMEOUT_S} s: {post['failure']}"
    )


def call_api(
    port: int, method: str, path: str, token: str, body: bytes | None = None, content_type: str = ""
) -> dict[str, Any]:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PROCESSING_TIMEOUT_S)
    headers = {"authorization": f"Bearer {token}"} | ({"content-type": content_type} if content_type else {})
    connection.request(method, path, body, headers)
    response = connection.getresponse()
    answer: dict[str, Any] = json.loads(response.read())
    connection.close()
    if response.status // 100 != 2:
        raise RuntimeError(f"{method} {path}: {response.status} {answer}")
    return answer


def download(port: int, path: str) -> bytes:
    """Download a medium. It becomes public a moment after its post, so a missing one is requested again."""
    deadline = time.monotonic() + VISIBLE_TIMEOUT_S
    while (answer := _try_get(port, path))[0] == NOT_FOUND and time.monotonic() < deadline:
        time.sleep(0.01)
    status, body = answer
    if status != OK:
        raise RuntimeError(f"GET {path}: {status} {body[:200]!r}")
    return body


def _try_get(port: int, path: str) -> tuple[int, bytes]:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PROCESSING_TIMEOUT_S)
    connection.request("GET", path)
    response = connection.getresponse()
    body = response.read()
    connection.close()
    return response.status, body
