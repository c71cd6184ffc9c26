"""HAProxy on a test host, with the configuration of the page for operators, and a light load through it."""

import csv
import re
import socket
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple

import httpx

from tests.crash.node_process import ROOT
from tests.hosts.network import wait_until

PAGE = ROOT / "docs/operators/three-machines.md"
DOMAIN = "photos.example.org"
RESPONSE_TIMEOUT_S = 100.0  # longer than HAProxy's, so that no client hides a request that hangs
LOAD_TIMEOUT_S = 1800.0  # after which the clients end by themselves


def blocks_of_page(kind, hosts):
    """Return the page's blocks of code, with the addresses of `hosts` in place of 10.0.0.1 and so on."""
    text = re.sub(r"10\.0\.0\.(\d)", lambda match: hosts[int(match[1]) - 1].address, PAGE.read_text())
    return re.findall(rf"^```{kind}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)


class Balancer:
    """Runs on the last of four hosts. The nodes get the page's settings for their next start."""

    def __init__(self, hosts):
        *nodes, self.host = hosts
        for node in nodes:
            node.settings.update(re.findall(r"--set (\S+)=(\S+)", "".join(blocks_of_page("sh", hosts))))
            node.settings["http.host"] = node.address
        (configuration,) = blocks_of_page("haproxy", hosts)
        for usual, own in (("/etc/haproxy/", "./"), ("/run/haproxy/", "unix@"), ("/dev/log", "stderr")):
            configuration = configuration.replace(usual, own)
        (self.host.folder / "haproxy.cfg").write_text(configuration)
        self.host.shell(
            f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={DOMAIN} "
            f"-addext subjectAltName=IP:{self.host.address} -keyout key.pem -out chain.pem;"
            "cat chain.pem key.pem > site.pem"
        )
        assert "WARNING" not in self.host.shell("haproxy -c -f haproxy.cfg 2>&1")
        log = self.host.folder / "haproxy.log"
        haproxy = self.host.spawn("haproxy", "-db", "-f", "haproxy.cfg", log=log)
        wait_until(lambda: (self.host.folder / "admin.sock").exists() or haproxy.poll(), "HAProxy")
        assert haproxy.poll() is None, log.read_text()

    def servers(self):
        """Return HAProxy's statistics of each node in the backend for writes."""
        with socket.socket(socket.AF_UNIX) as admin:
            # The folder's own path may be too long for a socket.
            admin.connect(f"/proc/{self.host.pid}/cwd/admin.sock")
            admin.sendall(b"show stat\n")
            with admin.makefile() as lines:
                rows = [row for row in csv.DictReader(lines) if row["# pxname"] == "writable"]
        return {row["svname"]: row for row in rows if row["svname"] != "BACKEND"}

    def wait_until_using(self, *nodes):
        def is_reached():
            states = {name: row["status"] for name, row in self.servers().items()}
            used = {node.name for node in nodes}
            assert states == {name: "UP" if name in used else "DOWN" for name in states}, states
            return True

        wait_until(is_reached, "the health checks")

    def client(self):
        """Return a client that keeps its connection and never retries. Use it in the clients' network."""
        return httpx.Client(
            base_url=f"https://{self.host.address}",
            headers={"Host": DOMAIN},
            verify=ssl.create_default_context(cafile=self.host.folder / "chain.pem"),
            trust_env=False,
            timeout=RESPONSE_TIMEOUT_S,
        )

    def request(self, method, path, **request):
        with self.client() as client:
            return self.host.network.clients.call(client.request, method, path, **request)


class Attempt(NamedTuple):
    kind: str
    began: float
    ended: float
    failure: str  # empty after a success


class Load:
    """One client for each of `operations`, which maps a name to a function of the client and the pause in
    seconds between two calls."""

    def __init__(self, balancer, operations):
        self._balancer, self._operations = balancer, operations
        self._ending = threading.Event()
        self.attempts = []

    @contextmanager
    def running(self):
        clients = self._balancer.host.network.clients
        with ThreadPoolExecutor(len(self._operations), initializer=clients.enter) as threads:
            futures = [threads.submit(self._repeat, kind) for kind in self._operations]
            try:
                yield
            finally:
                self._ending.set()
            for future in futures:
                future.result()

    def _repeat(self, kind):
        deadline = time.monotonic() + LOAD_TIMEOUT_S
        operation, pause_s = self._operations[kind]
        with self._balancer.client() as client:
            while not self._ending.wait(pause_s) and (began := time.monotonic()) < deadline:
                try:
                    response = operation(client)
                    failure = "" if response.is_success else f"{response.status_code} {response.text[:300]}"
                except httpx.TransportError as error:
                    failure = repr(error)
                self.attempts.append(Attempt(kind, began, time.monotonic(), failure))

    def wait_for_successes(self, count):
        """Return when each client has begun so many more requests, and the last `count` have succeeded."""
        now = time.monotonic()

        def succeeds(kind):
            last = [attempt for attempt in self.attempts if attempt.kind == kind and attempt.began > now]
            assert [attempt.failure for attempt in last[-count:]] == [""] * count, kind
            return True

        wait_until(lambda: all(map(succeeds, self._operations)), "the clients")

    def since(self, moment):
        return [attempt for attempt in self.attempts if attempt.ended >= moment]
