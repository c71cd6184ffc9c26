"""curl, nghttp, h2load and Node.js use a node over HTTP/2: pages, a large video and live events.

Chromium and Firefox do the same in tests/browser/test_playback.py.
"""

import json
import re
import shutil
import subprocess
from base64 import b64encode
from contextlib import ExitStack
from pathlib import Path

import pytest

from storage.part_list import PART_BYTES
from tests.browser.api_users import Newcomers
from tests.cli.live import Certificate, running
from tests.hangs import killed_if_late
from tests.node.server.large_video import large_video

MISSING = [name for name in ("curl", "nghttp", "h2load", "node") if not shutil.which(name)]
TUS = {"tus-resumable": "1.0.0"}
TIMEOUT_S = 60
UNBUFFERED = ("stdbuf", "--output=0")  # so that events appear while the response lasts


class Client:
    """A program that sends a request, with the file `sent` as its body, and prints the response's body."""

    def __init__(self, certificate):
        self.certificate = certificate.path

    def run(self, url, headers, sent=None, options=()):
        words = [*self.command(url, headers, sent), *options]
        done = subprocess.run(words, capture_output=True, timeout=TIMEOUT_S)
        assert done.returncode == 0, (words[0], done.stderr, done.stdout[-500:])
        return done

    def check(self, url, headers, expected):
        is_equal = self.run(url, headers).stdout == expected  # pytest would compare them for minutes
        assert is_equal, (type(self).__name__, url, headers)


def options_of(headers):
    return [word for name, value in headers.items() for word in ("-H", f"{name}: {value}")]


class Curl(Client):
    def command(self, url, headers, sent=None):
        words = ["curl", "--silent", "--show-error", "--fail", "--no-buffer", "--noproxy", "*", "--http2"]
        words += ["--cacert", self.certificate, "--write-out", "%{stderr}%{http_version}"]
        return [*words, *options_of(headers), *(["-X", "PATCH", "-T", sent] if sent else []), url]

    def run(self, *request):
        done = super().run(*request)
        assert done.stderr == b"2"  # the only one of these programs that would fall back to HTTP/1.1
        return done


class Nghttp(Client):
    def command(self, url, headers, sent=None):
        upload = ["-H", ":method: PATCH", "-d", sent] if sent else []
        return [*UNBUFFERED, "nghttp", "--no-verify-peer", *options_of(headers), *upload, url]


class Node(Client):
    def command(self, url, headers, sent=None):
        script = Path(__file__).with_name("http2_client.cjs")
        headers = {**headers, ":method": "PATCH" if sent else "GET"}
        return ["node", script, self.certificate, url, json.dumps(headers), *([sent] if sent else [])]


class H2load(Client):
    """It prints the responses' headers and counts their bytes. Short requests are sent many times at once."""

    def command(self, url, headers, sent=None):
        upload = ["-H", ":method: PATCH", "-d", sent] if sent else []
        return [*UNBUFFERED, "h2load", "--verbose", *options_of(headers), *upload, url]

    def check(self, url, headers, expected):
        count = 20 if len(expected) < 1 << 20 else 1
        done = self.run(url, headers, options=["-n", str(count), "-m", str(count)])
        assert self.bytes_in(done.stdout, count) == count * len(expected), (url, headers)

    @staticmethod
    def bytes_in(report, count=1):
        assert b"Application protocol: h2\n" in report
        assert b" %d succeeded" % count in report and b"status codes: %d 2xx" % count in report, report
        return int(re.search(rb"\((\d+)\) data", report)[1])


def read_pages(clients, url, person):
    page = person.http.get("/").text
    (style, *_) = re.findall(r'href="(/assets/[^"]+\.css)"', page)
    for client in clients:
        client.check(url + style, {}, person.http.get(style).content)
        shown = client.run(f"{url}/@{person.name}", {}).stdout
        if isinstance(client, H2load):
            assert client.bytes_in(shown) > 1000 and b"content-type: text/html" in shown
        else:
            assert person.name.encode() in shown and shown.rstrip().endswith(b"</html>")


def upload(client, url, person, clip):
    """Return the id of the medium."""
    headers = {**TUS, "upload-length": str(clip.stat().st_size)}
    headers["upload-metadata"] = f"filetype {b64encode(b'video/mp4').decode()}"
    medium = person.http.post("/v1/uploads", headers=headers).headers["location"].rpartition("/")[2]
    headers = {**TUS, "upload-offset": "0", "content-type": "application/offset+octet-stream"}
    client.run(f"{url}/v1/uploads/{medium}", headers | signed(person), clip)
    assert person.call("GET", f"/v1/uploads/{medium}")["offset"] == clip.stat().st_size, client
    return medium


def read_ranges(client, address, data):
    client.check(address, {}, data)
    across_parts = PART_BYTES - 70_000, PART_BYTES + 70_000
    for first, last in (across_parts, (len(data) - 5_000_001, len(data) - 1), (1, 1)):
        client.check(address, {"range": f"bytes={first}-{last}"}, data[first : last + 1])


def follow_events(clients, url, person, cause):
    """All follow the events of a person at once, until the person signs out."""
    with ExitStack() as stack:
        processes = []
        for client in clients:
            words = client.command(f"{url}/v1/events", signed(person))
            process = stack.enter_context(subprocess.Popen(words, stdout=subprocess.PIPE))
            stack.callback(process.kill)
            stack.enter_context(killed_if_late(process))
            processes.append(process)
        *printing, counting = processes
        received = [read_until(process, b"retry:") for process in printing]
        report = read_until(counting, b":status: 200")
        cause()
        for number, process in enumerate(printing):
            received[number] += read_until(process, b"event: like")
        person.call("DELETE", "/v1/sessions")
        for number, process in enumerate(printing):
            received[number] += process.stdout.read()
        counted = H2load.bytes_in(report + counting.stdout.read())
        assert [process.wait() for process in processes] == [0] * len(processes)
    assert counted == pytest.approx(len(received[0]), abs=10), received  # the time for retries is random


def read_until(process, wanted):
    seen = b""
    while wanted not in seen:
        line = process.stdout.readline()
        assert line, (process.args, seen)
        seen += line
    return seen


def signed(person):
    return {"authorization": f"Bearer {person.token}"}


@pytest.mark.proof
@pytest.mark.release
@pytest.mark.skipif(bool(MISSING), reason=f"not installed: {', '.join(MISSING)}; `make proofs` installs them")
def test_real_clients_read_upload_seek_and_follow_events(tmp_path):
    certificate, clip = Certificate(tmp_path), large_video(tmp_path / "large.mp4")
    clients = [program(certificate) for program in (Curl, Nghttp, Node, H2load)]
    with running(tmp_path / "data", *certificate.settings) as url:
        ada, bob = map(Newcomers(url, certificate.trusted), ("ada", "bob"))
        read_pages(clients, url, ada)
        media = [upload(client, url, ada, clip) for client in clients]
        post = ada.published(ada.call("POST", "/v1/posts", json={"media_ids": media})["id"])
        originals = [medium["urls"]["original"] for medium in post["media"]]
        assert len({address.partition("?")[0] for address in originals}) == 1, "their hashes differ"
        for client in clients:
            read_ranges(client, url + originals[0], clip.read_bytes())
        follow_events(clients, url, ada, lambda: bob.call("POST", f"/v1/posts/{post['id']}/like"))
