"""Runs Debian's pebble, a certificate authority for tests, with its own DNS server, on loopback.

    with running_pebble(tmp_path / "ca") as ca:
        flags = (f"acme.domain={DOMAIN}", *ca.flags)

Every name resolves to 127.0.0.1, where the CA expects its challenges on `ca.http_port`.
"""

import json
import os
import shutil
import ssl
import subprocess
import time
from contextlib import ExitStack, contextmanager

import httpx
import pytest

from tests.chaos.processes import free_port
from tests.node.server.test_server import make_certificate

DOMAIN = "photos.test"
START_TIMEOUT_S = 30.0

needs_pebble = pytest.mark.skipif(not shutil.which("pebble"), reason="install the package pebble")


class Pebble:
    def __init__(self, folder):
        self.port, self.management_port, self.http_port = free_port(), free_port(), free_port()
        self.dns_port, self.dns_management_port = free_port(), free_port()
        self.directory_url = f"https://127.0.0.1:{self.port}/dir"
        self.server_cert = folder / "server.pem"  # for `acme.root_cert`
        self.root = folder / "root.pem"  # for clients of the nodes
        self.log = folder / "pebble.log"

    @property
    def flags(self):
        """The settings with which a node uses this CA."""
        return (
            f"acme.directory_url={self.directory_url}",
            f"acme.root_cert={self.server_cert}",
            f"acme.http_port={self.http_port}",
        )

    def trust(self):
        return ssl.create_default_context(cafile=self.root)

    def issued(self):
        return self.log.read_text().count("Issued certificate serial")

    def validations(self):
        return self.log.read_text().count("Pulled a task")

    def dns(self, action, **arguments):
        url = f"http://127.0.0.1:{self.dns_management_port}/{action}"
        httpx.post(url, json=arguments, trust_env=False).raise_for_status()


@contextmanager
def running_pebble(folder, **config):
    """`config` adds to pebble's configuration, such as `certificateValidityPeriod` in seconds."""
    folder.mkdir(parents=True)
    ca = Pebble(folder)
    make_certificate(ca.server_cert, folder / "server.key")
    config = {
        "listenAddress": f"127.0.0.1:{ca.port}",
        "managementListenAddress": f"127.0.0.1:{ca.management_port}",
        "certificate": str(ca.server_cert),
        "privateKey": str(folder / "server.key"),
        "httpPort": ca.http_port,
        "tlsPort": free_port(),
        **config,
    }
    (folder / "pebble.json").write_text(json.dumps({"pebble": config}))
    dns = f"127.0.0.1:{ca.dns_port}"
    commands = (
        [
            *("pebble-challtestsrv", "-dns01", dns, "-management", f"127.0.0.1:{ca.dns_management_port}"),
            *("-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01="),
        ],
        ["pebble", "-config", folder / "pebble.json", "-dnsserver", dns],
    )
    environment = {**os.environ, "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_AUTHZREUSE": "0"}
    with ExitStack() as stack:
        log = stack.enter_context(ca.log.open("w"))
        for command in commands:
            process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log, env=environment))
            stack.callback(process.kill)
        ca.root.write_bytes(_root_when_ready(ca))
        yield ca


def _root_when_ready(ca):
    trust, deadline = ssl.create_default_context(cafile=ca.server_cert), time.monotonic() + START_TIMEOUT_S
    with httpx.Client(verify=trust, trust_env=False) as client:
        while True:
            try:
                client.get(ca.directory_url)
                ca.dns("set-default-ipv4", ip="127.0.0.1")
                return client.get(f"https://127.0.0.1:{ca.management_port}/roots/0").content
            except httpx.TransportError:
                assert time.monotonic() < deadline, ca.log.read_text()
                time.sleep(0.05)
