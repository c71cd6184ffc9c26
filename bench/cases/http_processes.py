"""Compares a node that serves HTTP with two processes to one with a single process, with and without TLS.

Nodes and load client share all cores, so on two cores the client takes a part of what the second process
could use. The rate per CPU second of the node shows what two processes give when each has a core.
"""

import datetime
import statistics
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from bench.clients.load import Protocol, request
from bench.comparison import alternate_loads, describe
from bench.content import bench_data
from bench.registry import Run
from bench.results import Row, at_least
from bench.servers import cli_node, single_node
from bench.servers.cli_node import CliNode
from bench.servers.in_process import copied_data

READERS: Final = 256
CONNECTIONS: Final = 32
PAGE: Final = "/v1/feed?limit=20"
GOAL: Final = at_least(1.7)
NAMES: Final[dict[Protocol, str]] = {
    "http": "HTTP/1.1",
    "https": "HTTP/1.1 with TLS",
    "h2": "HTTP/2 with TLS",
}


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    data = bench_data.node_folder(run)
    tokens = single_node.tokens(data, manifest.members[:READERS])
    requests = [request("GET", PAGE, [("authorization", f"Bearer {token}")]) for token in tokens]
    pem = run.folder / "certificate.pem"
    write_certificate(pem)
    tls = [f"http.tls_cert={pem}", f"http.tls_key={pem}"]
    rows: list[Row] = []
    for flags, protocols in (([], ("http",)), (tls, ("https", "h2"))):
        with (
            copied_data(run) as copy,
            cli_node.running(cli_node.ROOT, data, flags=["http.processes=1", *flags]) as single,
            cli_node.running(cli_node.ROOT, copy, flags=["http.processes=2", *flags]) as two,
        ):
            for protocol in protocols:
                rows += _rows(run, single, two, requests, protocol)
    return rows


def _rows(run: Run, single: CliNode, two: CliNode, requests: list[bytes], protocol: Protocol) -> list[Row]:
    results = alternate_loads(run, (single, two), lambda _: requests, CONNECTIONS, protocol)
    rate = statistics.median(second.rate / first.rate for first, second in results)
    efficiency = statistics.median(first.cpu_us / second.cpu_us for first, second in results)
    cores = statistics.median(second.rate * second.cpu_us / 1e6 for _, second in results)
    of_one, of_two = (describe(rounds) for rounds in zip(*results, strict=True))
    what = f"feed over {NAMES[protocol]}, two processes: rate relative to one"
    return [
        Row(run.benchmark, what, "×", rate, GOAL, f"{of_two}; one process: {of_one}"),
        Row(run.benchmark, "… twice the rate per CPU second, relative to one", "×", 2 * efficiency, GOAL,
            f"the two processes got {cores:.2f} cores"),
    ]  # fmt: skip


def write_certificate(path: Path) -> None:
    """Write a self-signed certificate and its key into one file."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "127.0.0.1")])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now.replace(tzinfo=None))
    certificate = builder.not_valid_after(now + datetime.timedelta(days=1)).sign(key, hashes.SHA256())
    form = serialization.Encoding.PEM
    private = key.private_bytes(form, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    path.write_bytes(certificate.public_bytes(form) + private)
