"""`heliograph doctor` with a real node behind a reverse proxy, first a wrong one, then a right one."""

import json
import socket
import threading
from contextlib import contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.client.installed_service import UNIT, USUAL_DATA
from cli.main import main
from cli.operator.backup import _start_command
from cli.operator.doctor import described, from_outside
from node.operations.maintenance.diagnosis import problem
from tests.cli.live import running


class ReverseProxy(BaseHTTPRequestHandler):
    """Forwards reads to `target`, and rejects bodies above `body_bytes_max` like nginx."""

    target = ""
    body_bytes_max = 1 << 20
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        link = HTTPConnection(self.target, timeout=10)
        link.request("GET", self.path, headers={"X-Forwarded-For": "203.0.113.9"})
        answer = link.getresponse()
        body = answer.read()
        link.close()
        self._answer(answer.status, body)

    def do_POST(self):
        self.close_connection = True
        too_large = int(self.headers["Content-Length"]) > self.body_bytes_max
        self._answer(413 if too_large else 401, b"")

    def _answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextmanager
def proxy(**changes):
    handler = type("Handler", (ReverseProxy,), changes)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield handler, f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


def doctor(data, *words):
    done = CliRunner().invoke(main, ["doctor", "--data", str(data), *words])
    assert done.exit_code in (0, 1), done.output
    return done


def findings(data):
    return {one["check"]: one for one in json.loads(doctor(data, "--json").stdout)}


@pytest.mark.slow
def test_behind_a_proxy(tmp_path):
    data = tmp_path / "data"
    with proxy() as (handler, url), running(data, f"http.public_url={url}") as own:
        handler.target = own.removeprefix("http://")
        found = findings(data)
        assert "127.0.0.1 is not in http.trusted_proxies" in found["proxy"]["found"]
        assert "client_max_body_size" in found["uploads"]["advice"]
        assert found["address"]["ok"]
        assert "/setup/" in found["admin"]["advice"]
        done = doctor(data)
        assert done.exit_code == 1
        lines = done.stdout.splitlines()
        assert len(lines) == sum(not one["ok"] for one in found.values())
        assert all(". Advice: " in line for line in lines)

        handler.body_bytes_max = 1 << 40
        assert findings(data)["uploads"]["ok"]
    found = findings(data)  # the node is stopped
    assert not found["node"]["ok"]


@pytest.mark.parametrize("body", [b"It works!", b"{}"])
def test_another_program_at_the_public_url(body):
    with proxy(do_GET=lambda handler: handler._answer(200, body)) as (_, url):
        [finding] = from_outside(url, 1 << 20)
    assert "leads to something else" in finding.found


def redirect(handler):
    handler.send_response(301)
    handler.send_header("Location", f"https://photos.example{handler.path}")
    handler.send_header("Content-Length", "0")
    handler.end_headers()


def test_a_redirect_at_the_public_url():
    with proxy(do_GET=redirect) as (_, url):
        [finding] = from_outside(url, 1 << 20)
    assert "set http.public_url to https://photos.example if" in finding.advice


def test_advice_repeats_how_the_doctor_was_called(monkeypatch):
    monkeypatch.setattr("sys.argv", ["/srv/a b/heliograph"])
    monkeypatch.setenv("SUDO_USER", "ann")
    line = described(problem("search", "late", "run `heliograph node reindex`"), Path("/srv/data"))
    assert line.endswith("run `sudo '/srv/a b/heliograph' node reindex --data /srv/data`")


def test_a_wrong_directory(tmp_path):
    assert "name its directory with --data" in doctor(tmp_path).stdout


def test_no_answer():
    with socket.create_server(("127.0.0.1", 0)) as closed:
        port = closed.getsockname()[1]
    [finding] = from_outside(f"http://127.0.0.1:{port}", 1 << 20)
    assert "does not answer" in finding.found


def test_a_server_without_a_certificate_is_no_matter_of_the_firewall():
    def refuse():
        with listener.accept()[0] as link:
            link.recv(1 << 16)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=refuse, daemon=True).start()
        (finding,) = from_outside(f"https://127.0.0.1:{listener.getsockname()[1]}", 1)
    assert "has a certificate" in finding.advice


def test_advice_leads_to_the_service(tmp_path, monkeypatch):
    monkeypatch.setenv("HELIOGRAPH_ROOT", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    data = tmp_path / USUAL_DATA
    assert _start_command(data) == "sudo heliograph setup"
    (tmp_path / UNIT).parent.mkdir(parents=True)
    (tmp_path / UNIT).write_text(f"ExecStart=heliograph node run --data {data}")
    assert _start_command(data) == "sudo heliograph setup --yes"
    assert "node run" in _start_command(tmp_path / "practice")
    (tmp_path / "heliograph-data").mkdir()  # left by a trial, and preferred to the service's
    assert f"for the service, add --data {data}" in CliRunner().invoke(main, ["doctor"]).output
