"""Nodes get, renew and replace certificates from Debian's pebble."""

import json
import os
import pty
import signal
import socket
import ssl
import threading
from contextlib import ExitStack, contextmanager
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from subprocess import run

import httpx
import pytest
from cryptography import x509

from tests.chaos.processes import HELIOGRAPH, CommandFailed, free_port, heliograph
from tests.crash.node_process import NodeEnded, NodeProcess
from tests.node.features.certificates.test_files import until
from tests.pebble import DOMAIN, needs_pebble, running_pebble

pytestmark = [pytest.mark.proof, needs_pebble, pytest.mark.usefixtures("fewer_partitions")]
ELSEWHERE = "127.0.0.9"


class Site:
    """A node on its own loopback address."""

    def __init__(self, data, ca, *flags, host="127.0.0.1", words=("--agree-terms",)):
        self.data, self.ca, self.at = data, ca, (host, free_port())
        words = ("--domain", DOMAIN, "--http", f"{host}:{self.at[1]}", *words)
        self.node = NodeProcess(data, *ca.flags, *flags, words=words)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.node.kill()

    def connect(self):
        """Return a connection whose certificate was verified."""
        client = HTTPSConnection(DOMAIN)
        client.sock = self.ca.trust().wrap_socket(socket.create_connection(self.at), server_hostname=DOMAIN)
        return client

    def serial(self):
        """Return the serial number that a new connection sees; None without a valid certificate."""
        try:
            with self.connect().sock as sock:
                return x509.load_der_x509_certificate(sock.getpeercert(binary_form=True)).serial_number
        except OSError:
            return None

    def finding(self):
        headers = {"Authorization": "Bearer " + (self.data / "keys/admin.token").read_text().strip()}
        answer = httpx.get(f"{self.node.admin_url}/v1/admin/diagnosis", headers=headers, trust_env=False)
        return next(finding for finding in answer.json()["findings"] if finding["check"] == "certificate")

    def renew_with_challenge(self):
        """Begin an order that the CA validates. Returns how many it has completed without that: pebble reuses
        one authorization in a hundred, even if it is told to reuse none."""
        counts = self.ca.validations(), self.node.words().count("certificate_in_use")
        heliograph("node", "renew-certificate", "--data", self.data)
        until(lambda: (self.ca.validations(), self.node.words().count("certificate_in_use")) != counts)
        return 0 if self.ca.validations() > counts[0] else 1 + self.renew_with_challenge()

    def fails_with(self, words):
        self.node.process.send_signal(signal.SIGHUP)  # ends the delay after the last failure
        until(lambda: words in self.node.words())


def answers(client):
    client.request("GET", "/healthz")
    return client.getresponse().read() == b'{"status":"ok"}'


@contextmanager
def serving(address, answer, tls=None):
    """Run a web server. `answer` returns the body for a path."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            body = answer(self.path)
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(address, Handler) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def test_a_node_gets_renews_and_replaces_its_certificate_while_a_client_stays(tmp_path):
    key = "c2VjcmV0LW9mLXRoZS1jZXJ0aWZpY2F0ZS1hdXRob3JpdHk"
    (tmp_path / "eab").write_bytes(b"\xef\xbb\xbf" + key.encode() + b"=\r\n")
    binding = {"externalAccountBindingRequired": True, "externalAccountMACKeys": {"club": key}}
    flags = "acme.eab_key_id=club", f"acme.eab_key_file={tmp_path / 'eab'}", "logs.level=debug"
    kafka = "kafka.enabled=true", "kafka.port=0", "kafka.tls_cert=acme"
    with (
        running_pebble(tmp_path / "ca", certificateValidityPeriod=15, **binding) as ca,
        Site(tmp_path / "node", ca, *flags, *kafka) as site,
    ):
        until(site.serial)
        first, client = site.serial(), site.connect()
        moved = httpx.get(f"http://127.0.0.1:{ca.http_port}//p/%C3%BC?a=1", trust_env=False)
        assert (moved.status_code, moved.headers["location"]) == (
            308,
            f"https://{DOMAIN}:{site.at[1]}//p/%C3%BC?a=1",
        )
        with socket.create_connection(("127.0.0.1", site.node.said("kafka_serving")["port"])) as plain:
            ca.trust().wrap_socket(plain, server_hostname=DOMAIN).close()
        seen = set()
        until(lambda: seen.add(site.serial()) or len(seen - {first}))
        assert None not in seen and answers(client) and ca.issued() == 2
        client.close()
        assert key not in site.node.words() and "PRIVATE KEY" not in site.node.words()
    files = [path for folder in ("shards", "journal") for path in (site.data / folder).rglob("*")]
    assert not any(b"PRIVATE KEY" in path.read_bytes() for path in files if path.is_file())


def test_failures_name_their_cause_and_keep_the_old_certificate(tmp_path):
    with running_pebble(tmp_path / "ca") as ca:
        ca.dns("set-default-ipv4", ip="")
        with Site(tmp_path / "node", ca) as site:
            until(lambda: "the DNS has no address" in site.node.words())
            assert httpx.get(f"http://127.0.0.1:{ca.http_port}/", trust_env=False).status_code == 503
            ca.dns("set-default-ipv4", ip="127.0.0.1")
            site.fails_with("certificate_in_use")
            assert site.finding()["ok"]

            ca.dns("set-default-ipv4", ip=ELSEWHERE)
            spare = site.renew_with_challenge()
            until(lambda: "open the port" in site.finding()["found"])
            with serving((ELSEWHERE, ca.http_port), lambda _: b"It works!"):
                spare, first = spare + site.renew_with_challenge(), site.serial()
                until(lambda: "another server answers" in site.node.words())
            assert first and ca.issued() == 1 + spare
            assert site.serial() == first and site.node.words().count("certificate_ordered") == 4 + spare
            assert site.node.stop() == 0
    with Site(tmp_path / "node", ca, words=()) as site:  # without the CA, and without being asked again
        assert site.serial() == first


@pytest.mark.release
def test_the_advice_of_the_ca_brings_a_renewal_forward(tmp_path):
    """This version of pebble gives no advice, so a second server adds it to the directory."""
    window = {"start": "2000-01-01T00:00:00Z", "end": "2000-01-02T00:00:00Z"}
    later, advised = {"start": "2200-01-01T00:00:00Z", "end": "2200-01-02T00:00:00Z"}, []

    def answer(path):
        if path == "/dir":
            trust = ssl.create_default_context(cafile=ca.server_cert)
            directory = httpx.get(ca.directory_url, verify=trust, trust_env=False).json()
            return json.dumps({**directory, "renewalInfo": f"https://127.0.0.1:{port}/advice"}).encode()
        advised.append(path)
        return json.dumps({"suggestedWindow": window if path == advised[0] else later}).encode()

    with running_pebble(tmp_path / "ca") as ca:
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(ca.server_cert, ca.server_cert.with_suffix(".key"))
        with (
            serving(("127.0.0.1", 0), answer, tls) as port,
            Site(tmp_path / "node", ca, f"acme.directory_url=https://127.0.0.1:{port}/dir") as site,
        ):
            until(lambda: len(set(advised)) == 2)
            assert ca.issued() == 2 and site.serial()


def test_the_terms_are_shown_before_they_are_accepted(tmp_path):
    with running_pebble(tmp_path / "ca") as ca:
        with pytest.raises(NodeEnded, match=r"(?s)exit 2.*terms at data:text/plain.*--agree-terms"):
            Site(tmp_path / "node", ca, words=())
        ours, terminal = pty.openpty()
        os.write(ours, b"n\n")
        sets = [word for flag in ca.flags for word in ("--set", flag)]
        words = [*HELIOGRAPH, "node", "run", "--data", tmp_path / "node", "--domain", DOMAIN, *sets]
        done = run(words, stdin=terminal, capture_output=True, text=True, timeout=60)
        os.close(ours)
        os.close(terminal)
        assert done.returncode == 2 and "Accept them?" in done.stderr
        assert "accounts in memory" not in ca.log.read_text()


@pytest.mark.release
def test_three_nodes_share_one_certificate_and_survive_the_death_of_the_orderer(tmp_path):
    sites, killed = [], []

    def invitation():
        try:
            return heliograph("cluster", "invite", "--data", sites[0].data).strip()
        except CommandFailed:
            return None

    def is_healthy():
        return (
            run([*HELIOGRAPH, "cluster", "status", "--data", sites[0].data], capture_output=True).returncode
            == 0
        )

    def forward(path):
        """Kill the node that orders, when the CA first asks for the challenge, and let another one answer."""
        if not killed:
            killed.append(sites.pop(0))
            killed[0].node.kill()
        return httpx.get(f"http://{sites[-1].at[0]}:{ca.http_port}{path}", trust_env=False).content

    with running_pebble(tmp_path / "ca", certificateValidityPeriod=60) as ca, ExitStack() as stack:
        for number in (1, 2, 3):
            words = ("--join", invitation()) if sites else ("--agree-terms",)
            site = Site(
                tmp_path / f"node{number}", ca, "cluster.port=0", host=f"127.0.0.{number}", words=words
            )
            sites.append(stack.enter_context(site))
            if number == 1:
                heliograph("cluster", "init", "--data", site.data)
                until(invitation)
            until(site.serial)
        until(is_healthy)
        assert len({site.serial() for site in sites}) == ca.issued() == 1
        clients = [site.connect() for site in sites[1:]]

        stack.enter_context(serving((ELSEWHERE, ca.http_port), forward))
        ca.dns("set-default-ipv4", ip=ELSEWHERE)
        spare, first = sites[0].renew_with_challenge(), sites[-1].serial()
        seen = set()

        def is_renewed():
            serials = {site.serial() for site in sites[-2:]}
            seen.update(serials)
            return all(map(answers, clients)) and first not in serials

        until(is_renewed, within_s=90)
        assert killed and len(seen) == ca.issued() - spare == 2
        for client in clients:
            client.close()
