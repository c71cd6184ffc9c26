"""Measures a standby whose line to a one-node site takes 80 ms in each direction: what it loses when the site
is killed during writes, how soon it serves, and whether it slows writes down."""

import os
import shutil
import signal
import socket
import statistics
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import msgspec

from bench.cases.serve_media import call_api, download, publish
from bench.content.pictures import CAMERA, TINY_CAMERA, photograph_of
from bench.machine import SERVER_CORE
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import cli_node
from bench.servers.cli_node import ROOT, CliNode
from bench.servers.long_line import long_line

ONE_WAY_S: Final = 0.08
PHOTO_BYTES: Final = 4 << 20
COPY_TIMEOUT_S: Final = 120.0
POLL_INTERVAL_S: Final = 0.05
JSON: Final = "application/json"
ACCOUNT: Final = msgspec.json.encode({"username": "ada", "password": "a long enough password"})


def measure(run: Run) -> list[Row]:
    folder = run.folder / "standby"
    folder.mkdir(parents=True)
    try:
        return _measure(run, folder)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _measure(run: Run, folder: Path) -> list[Row]:
    rounds, seconds = run.size((7, 2.0), quick=(3, 1.0))
    (folder / "passphrase").write_text("a passphrase for the standby\n")
    passphrase = ("--passphrase-file", str(folder / "passphrase"))
    with ExitStack() as nodes:
        control, site = (_distant(nodes, folder / name, SERVER_CORE) for name in ("control", "site"))
        tokens = {}
        for node in (control, site):
            node.command("cluster", "init")
            tokens[node] = call_api(node.port, "POST", "/v1/users", "", ACCOUNT, JSON)["access_token"]
        invitation = site.command("cluster", "invite", "--standby", *passphrase)["token"]
        others = os.sched_getaffinity(0) - {SERVER_CORE}
        standby = _distant(
            nodes, folder / "copy", max(others, default=None), "--standby", "--join", invitation
        )
        deadline = time.monotonic() + COPY_TIMEOUT_S
        while site.command("cluster", "status")["standbys"][0]["blob_age_s"] is None:
            _pause(deadline)

        original = photograph_of(PHOTO_BYTES, TINY_CAMERA if run.tiny else CAMERA)
        photo = publish(site.port, tokens[site], original)["variant"]
        posted_at = time.monotonic()
        while not _files(site) <= _files(standby):
            _pause(posted_at + COPY_TIMEOUT_S)
        photos_s = time.monotonic() - posted_at

        counts = [[len(_write(node, tokens[node], seconds)) for node in tokens] for _ in range(rounds)]
        acknowledged = _write(site, tokens[site], max(seconds, 2.0))
        for node in (standby, site):  # the standby first, so that it gets nothing that is on the line
            os.kill(node.pid, signal.SIGKILL)
    standby.command("cluster", "promote", "--yes", *passphrase)
    with cli_node.running(ROOT, standby.data) as promoted:
        token = call_api(promoted.port, "POST", "/v1/sessions", "", ACCOUNT, JSON)["access_token"]
        download(promoted.port, photo)
        serving_s = time.monotonic() - acknowledged[-1]
        kept_at = float(call_api(promoted.port, "GET", "/v1/users/me", token)["bio"])
    speed = 100 * statistics.median(with_standby / without for without, with_standby in counts)
    rates = " and ".join(f"{statistics.median(own) / seconds:,.0f}" for own in zip(*counts, strict=True))
    return [
        Row(run.benchmark, "writes lost with the site", "s", acknowledged[-1] - kept_at, at_most(1)),
        Row(run.benchmark, "until the standby has a new photo of 4 MB", "s", photos_s, at_most(60)),
        Row(run.benchmark, "until the promoted standby serves", "s", serving_s, at_most(300)),
        Row(run.benchmark, "writes with a standby, relative to none", "%", speed, at_least(90), f"{rates}/s"),
    ]


def _distant(nodes: ExitStack, data: Path, core: int | None, *words: str) -> CliNode:
    """Run a node that its peers reach over a long line."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    flags = [f"cluster.advertise=127.0.0.1:{nodes.enter_context(long_line(port, ONE_WAY_S))}"]
    return nodes.enter_context(
        cli_node.running(ROOT, data, core, flags, ("--cluster", f"127.0.0.1:{port}", *words))
    )


def _write(node: CliNode, token: str, seconds: float) -> list[float]:
    """Write the present time into a profile, again and again. Returns when each write was acknowledged."""
    acknowledged, until = [], time.monotonic() + seconds
    while (now := time.monotonic()) < until:
        call_api(node.port, "PATCH", "/v1/users/me", token, msgspec.json.encode({"bio": str(now)}), JSON)
        acknowledged.append(time.monotonic())
    return acknowledged


def _files(node: CliNode) -> set[str]:
    return {path.name.partition(".")[0] for path in (node.data / "blobs").glob("*/*/*")}


def _pause(deadline: float) -> None:
    if time.monotonic() > deadline:
        raise RuntimeError(f"the standby has not caught up within {COPY_TIMEOUT_S:.0f} s")
    time.sleep(POLL_INTERVAL_S)
