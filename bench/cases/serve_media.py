"""Compares serving files with nginx: a variant of about 190 KB and an original of 8 MB, each server on one
core, over HTTP/2 with the same TLS.

The node also checks for every request that the blob is public or that the URL has a valid signature.
"""

import http.client
import json
import statistics
import time
from collections.abc import Callable
from typing import Any, Final

from bench.clients.connections import tls_context
from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.clients.open_load import path_of, variant_paths
from bench.comparison import describe, finish_start, same_cipher
from bench.content import bench_data
from bench.content.pictures import BOUNDARY, CAMERA, TINY_CAMERA, multipart, photograph_of
from bench.machine import SERVER_CORE
from bench.registry import Run
from bench.results import Row, at_most, skipped
from bench.servers import baselines, single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.in_process import copied_data
from bench.servers.server_process import ServerProcess

PHOTO_BYTES: Final = 8 << 20
VARIANT_BYTES: Final = 190_000
CONNECTIONS: Final = 16
PROCESSING_TIMEOUT_S: Final = 30.0
VISIBLE_TIMEOUT_S: Final = 5.0
OK: Final = 200
NOT_FOUND: Final = 404
GOALS: Final = {"variant": at_most(3), "8 MB": at_most(2)}
WHAT: Final = "serving {} over HTTP/2 with TLS, one core: CPU time relative to nginx"


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    files, certificate = run.folder / "served", write_certificate(run.folder)
    files.mkdir(exist_ok=True)
    try:
        with (
            baselines.nginx(run.folder / "served-nginx", files, certificate, SERVER_CORE) as nginx,
            copied_data(run) as data,
            single_node.running(data, SERVER_CORE, tls_flags(certificate)) as node,
        ):
            token = single_node.tokens(data, manifest.members[-1:])[0]
            photo = photograph_of(PHOTO_BYTES, TINY_CAMERA if run.tiny else CAMERA)
            paths = publish(node.port, token, photo, tls=True)
            for name, path in paths.items():
                (files / name.replace(" ", "-")).write_bytes(download(node.port, path, tls=True))
            finish_start(run, node.pid)
            return [row for name, path in paths.items() for row in _compare(run, name, path, node, nginx)]
    except baselines.NotInstalled as missing:
        return [skipped(run.benchmark, WHAT.format("a variant"), str(missing), "×", GOALS["variant"])]


def _compare(run: Run, name: str, path: str, node: ServerProcess, nginx: baselines.Server) -> list[Row]:
    rounds, seconds = run.size((5, 2.5), quick=(2, 1.5), tiny=(1, 0.1))
    connections = run.size(CONNECTIONS, quick=CONNECTIONS)
    loads = [
        Load(server.port, [request("GET", target)], connections, seconds, protocol="h2", pids=[server.pid])
        for server, target in ((node, path), (nginx, "/" + name.replace(" ", "-")))
    ]
    results = [[run_load(load).require() for load in loads] for _ in range(rounds)]
    times = statistics.median(ours.cpu_us / theirs.cpu_us for ours, theirs in results)
    ours, theirs = map(describe, zip(*results, strict=True))
    first = results[0]
    shown = f"a variant of {first[0].body_bytes / 1000:.0f} KB" if name == "variant" else name
    details = f"{ours}; nginx {theirs}; {same_cipher(*first)}"
    return [
        Row(run.benchmark, WHAT.format(shown), "×", times, GOALS[name], details),
        Row(run.benchmark, "… CPU time", "ms", statistics.median(own.cpu_us for own, _ in results) / 1000),
    ]


def post_photo(port: int, token: str, photo: bytes, *, tls: bool = False) -> dict[str, Any]:
    """Return the post when it is complete."""
    form, content_type = multipart(photo, "served"), f"multipart/form-data; boundary={BOUNDARY}"
    post = call_api(port, "POST", "/v1/photos", token, form, content_type, tls=tls)["post"]
    return _wait_until(lambda: call_api(port, "GET", f"/v1/posts/{post['id']}", token, tls=tls), "complete")


def publish(
    port: int, token: str, photo: bytes, variant_bytes: int = VARIANT_BYTES, *, tls: bool = False
) -> dict[str, str]:
    """Post a photo. Returns the paths of the original and of the variant whose size is closest to
    `variant_bytes`."""
    post = post_photo(port, token, photo, tls=tls)
    variants = variant_paths(post)
    nearest = min(variants, key=lambda path: abs(len(download(port, path, tls=tls)) - variant_bytes))
    return {"variant": nearest, "8 MB": path_of(post["media"][0]["urls"]["original"])}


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


def _connect(port: int, tls: bool) -> http.client.HTTPConnection:
    if not tls:
        return http.client.HTTPConnection("127.0.0.1", port, timeout=PROCESSING_TIMEOUT_S)
    context = tls_context("https")
    return http.client.HTTPSConnection("127.0.0.1", port, timeout=PROCESSING_TIMEOUT_S, context=context)


def call_api(
    port: int,
    method: str,
    path: str,
    token: str,
    body: bytes | None = None,
    content_type: str = "",
    *,
    tls: bool = False,
) -> dict[str, Any]:
    connection = _connect(port, tls)
    headers = {"authorization": f"Bearer {token}"} | ({"content-type": content_type} if content_type else {})
    connection.request(method, path, body, headers)
    response = connection.getresponse()
    answer: dict[str, Any] = json.loads(response.read())
    connection.close()
    if response.status // 100 != 2:
        raise RuntimeError(f"{method} {path}: {response.status} {answer}")
    return answer


def download(port: int, path: str, *, tls: bool = False) -> bytes:
    """Download a medium. It becomes public a moment after its post, so a missing one is requested again."""
    deadline = time.monotonic() + VISIBLE_TIMEOUT_S
    while (answer := _try_get(port, path, tls))[0] == NOT_FOUND and time.monotonic() < deadline:
        time.sleep(0.01)
    status, body = answer
    if status != OK:
        raise RuntimeError(f"GET {path}: {status} {body[:200]!r}")
    return body


def _try_get(port: int, path: str, tls: bool) -> tuple[int, bytes]:
    connection = _connect(port, tls)
    connection.request("GET", path)
    response = connection.getresponse()
    body = response.read()
    connection.close()
    return response.status, body
