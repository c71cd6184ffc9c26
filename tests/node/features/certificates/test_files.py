"""A running node reloads the files of its certificates."""

import signal
import socket
import ssl
import time
from http.client import HTTPSConnection
from urllib.parse import urlsplit

import pytest

from tests.crash.node_process import NodeEnded, NodeProcess
from tests.node.server.test_server import make_certificate


def until(condition, within_s=40):
    deadline = time.monotonic() + within_s
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def shows(port, cert):
    shown = ssl.get_server_certificate(("127.0.0.1", port))
    return shown.split() == cert.read_text().split()


@pytest.mark.slow
def test_new_files_serve_after_a_change_or_sighup_and_broken_ones_do_not(tmp_path):
    cert, key, old = tmp_path / "cert.pem", tmp_path / "key.pem", tmp_path / "old.pem"
    make_certificate(cert, key)
    flags = [
        f"{section}.tls_{name}" for section in ("http", "kafka") for name in (f"cert={cert}", f"key={key}")
    ]
    with NodeProcess(tmp_path / "node", *flags, "kafka.enabled=true", "kafka.port=0") as node:
        ports = urlsplit(node.url).port, node.said("kafka_serving")["port"]
        trust = ssl.create_default_context(cafile=cert)
        client = HTTPSConnection("127.0.0.1", ports[0], context=trust)
        client.connect()
        kafka = trust.wrap_socket(
            socket.create_connection(("127.0.0.1", ports[1])), server_hostname="127.0.0.1"
        )

        make_certificate(cert, key)
        until(lambda: all(shows(port, cert) for port in ports))
        cert.rename(old)
        make_certificate(cert, tmp_path / "other.pem")  # with the old key
        node.process.send_signal(signal.SIGHUP)
        until(lambda: node.words().count("certificate_not_reloaded") >= 2)
        assert all(shows(port, old) for port in ports)

        client.request("GET", "/healthz")
        assert client.getresponse().status == 200
        kafka.sendall(bytes.fromhex("0000000a 0012 0000 00000007 ffff"))  # ApiVersions, with the id 7
        assert kafka.recv(8)[4:] == bytes.fromhex("00000007")
        client.close()
        kafka.close()
        assert node.stop() == 0
    with pytest.raises(NodeEnded, match="cannot be used"):
        NodeProcess(tmp_path / "node", *flags)
