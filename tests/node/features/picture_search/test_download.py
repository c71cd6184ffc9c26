"""`heliograph picture-search install` as a process, with a hub on loopback."""

import os
import pickle
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from cli.client.output import FAILED, UNREACHABLE
from node.features.picture_search.model.files import installed_model
from node.features.picture_search.model.release import WEIGHTS
from storage.directory import PICTURE_SEARCH

pytestmark = pytest.mark.slow

TIMEOUT_S = 120
WITH_RELEASE = """
import pickle, signal, sys
from cli.operator import picture_search
signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell ignores it for tests in the background
picture_search.SIGLIP = pickle.loads(bytes.fromhex(sys.argv.pop()))
picture_search.install()
"""


class HubHandler(BaseHTTPRequestHandler):
    def do_HEAD(self):
        hub = self.server
        hub.requests.append((self.path, self.headers["Authorization"]))
        body = hub.files.get(self.path.removeprefix(hub.prefix), b"")
        start = int(self.headers.get("Range", "bytes=0-").removeprefix("bytes=").rstrip("-"))
        self.send_response(404 if not body else 206 if start else 200)
        self.send_header("Content-Length", str(len(body) - start))
        self.send_header("ETag", f'"{len(body)}"')
        self.send_header("X-Repo-Commit", hub.revision)
        self.end_headers()
        return body[start:]

    def do_GET(self):
        hub, body = self.server, self.do_HEAD()
        if hub.stalls_once and self.path.endswith(WEIGHTS) and not hub.has_stalled.is_set():
            self.wfile.write(body[:1000])
            hub.has_stalled.set()
            hub.may_close.wait()
        else:
            self.wfile.write(body)


@pytest.fixture
def hub(release, source):
    with ThreadingHTTPServer(("127.0.0.1", 0), HubHandler) as server:
        server.revision, server.prefix = (
            release.revision,
            f"/{release.repository}/resolve/{release.revision}/",
        )
        server.files = {file.name: (source / file.name).read_bytes() for file in release.files}
        server.requests, server.stalls_once = [], False
        server.has_stalled, server.may_close = threading.Event(), threading.Event()
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.may_close.set()
        server.shutdown()


@pytest.fixture
def home(tmp_path):
    (tmp_path / "home").mkdir()
    return tmp_path / "home"


@pytest.fixture
def start(hub, release, data, home):
    words = [sys.executable, "-c", WITH_RELEASE, "--data", data, pickle.dumps(release).hex()]
    environment = {"HOME": str(home), "HF_ENDPOINT": f"http://127.0.0.1:{hub.server_port}"}

    def run(**variables):
        variables = environment | {"HELIOGRAPH_STORAGE_RESERVE_BYTES": "0"} | variables
        process = stack.enter_context(
            subprocess.Popen(words, env=variables, stderr=subprocess.PIPE, text=True)
        )
        stack.callback(process.kill)
        return process

    with ExitStack() as stack:
        yield run


def finish(process, exit_code):
    _, printed = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == exit_code and "Traceback" not in printed, printed
    return printed


def test_only_the_pinned_files_are_requested_and_a_broken_connection_is_retried(hub, start, data, home):
    hub.stalls_once = True
    hub.may_close.set()
    assert "downloading" in finish(start(), 0)
    assert installed_model(data) and os.listdir(data / PICTURE_SEARCH) == ["model"]
    assert set(hub.requests) == {(hub.prefix + name, None) for name in hub.files}
    assert os.listdir(home) == []  # neither a cache, nor an id for telemetry


@pytest.mark.parametrize(
    ("copies", "exit_code", "reason"),
    [(0, UNREACHABLE, "404"), (1, FAILED, "wrong checksum"), (2, UNREACHABLE, "more bytes")],
)
def test_a_refused_or_wrong_download_leaves_nothing(hub, start, data, copies, exit_code, reason):
    hub.files[WEIGHTS] = bytes(copies * len(hub.files[WEIGHTS]))
    assert reason in finish(start(), exit_code)
    assert os.listdir(data / PICTURE_SEARCH) == []


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_installation_can_be_repeated(hub, start, data, number):
    hub.stalls_once = True
    process = start()
    assert hub.has_stalled.wait(TIMEOUT_S)
    process.send_signal(number)
    is_killed = number == signal.SIGKILL
    finish(process, -number if is_killed else FAILED)
    assert os.listdir(data / PICTURE_SEARCH) == (["unfinished"] if is_killed else [])
    finish(start(), 0)
    assert os.listdir(data / PICTURE_SEARCH) == ["model"]


def test_timeouts_of_years_are_accepted(start, data):
    finish(start(HF_HUB_ETAG_TIMEOUT="1500000000", HF_HUB_DOWNLOAD_TIMEOUT="1500000000"), 0)
    assert installed_model(data)


def test_the_password_of_a_mirror_is_not_printed(hub, start):
    hub.files.clear()
    printed = finish(start(HF_ENDPOINT=f"http://ann:sesame@127.0.0.1:{hub.server_port}"), UNREACHABLE)
    assert "127.0.0.1" in printed and "sesame" not in printed
