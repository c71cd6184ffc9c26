"""Compares writing and reading a topic with a client of Kafka and over the HTTP API, on one node.

Both send the same records of 200 bytes. The client of Kafka makes batches itself; over HTTP, some connections
send 100 records in each request. Client and node share the machine, so the processor time that the node needs
for a record says more than the rate.
"""

import shutil
import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import count
from time import perf_counter
from typing import Any, Final

import httpx
import msgspec

from bench.measure import alternating, cpu_seconds, with_children
from bench.registry import Run
from bench.results import Row, at_most, skipped
from bench.servers import cli_node
from bench.servers.cli_node import ROOT, CliNode

RECORD_BYTES: Final = 200
PER_REQUEST: Final = 100  # records, over HTTP
CONNECTIONS: Final = 8
PARTITIONS: Final = 4
WAIT_S: Final = 60.0
CPU_RATIO_MAX: Final = 1.0  # a record costs the node no more with a client of Kafka than over HTTP
WHAT: Final = "processor time for a record: Kafka's client compared with HTTP"
FLAGS: Final = (
    "kafka.enabled=true",
    "http.processes=1",  # starting others takes processor time
    "limits.topic_writes_count=1000000000",
    "limits.topic_reads_count=1000000000",
)

_groups: Final = count()


class Site(msgspec.Struct):
    node: CliNode
    kafka: dict[str, Any]
    key: str

    def http(self) -> httpx.Client:
        headers = {"Authorization": f"Bearer {self.key}"}
        return httpx.Client(
            base_url=f"http://127.0.0.1:{self.node.port}", headers=headers, timeout=WAIT_S, trust_env=False
        )


def measure(run: Run) -> list[Row]:
    try:
        import confluent_kafka  # noqa: F401
    except ImportError as missing:
        return [skipped(run.benchmark, WHAT, str(missing), "×")]
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    folder = run.folder / "kafka"
    folder.mkdir(parents=True)
    try:
        with cli_node.running(ROOT, folder / "node", flags=(*FLAGS, f"kafka.port={port}")) as node:
            return _compare(run, _sign_up(node, port))
    finally:
        shutil.rmtree(folder)


def _sign_up(node: CliNode, port: int) -> Site:
    with httpx.Client(base_url=f"http://127.0.0.1:{node.port}", timeout=WAIT_S, trust_env=False) as client:
        new = {"username": "ada", "password": "correct horse battery"}
        token = client.post("/v1/users", json=new).json()["access_token"]
        client.headers["Authorization"] = f"Bearer {token}"
        for name in ("kafka", "http"):
            client.post("/v1/topics", json={"name": name, "partitions": PARTITIONS}).raise_for_status()
        key = client.post("/v1/api-keys", json={"name": "bench"}).json()["key"]
    settings = {
        "bootstrap.servers": f"127.0.0.1:{port}",
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.username": "ada",
        "sasl.password": key,
    }
    return Site(node, settings, key)


def _compare(run: Run, site: Site) -> list[Row]:
    records, rounds = run.size((200_000, 5), quick=(48_000, 3))
    rows = []
    for action, kafka, http in (("write", _produce, _post), ("read", _consume, _get)):
        rates: dict[str, list[float]] = {"kafka": [], "http": []}
        ways = [
            partial(_cpu_us, site, records, rates[name], partial(way, site, records))
            for name, way in (("kafka", kafka), ("http", http))
        ]
        by_kafka, by_http = alternating(ways, rounds=rounds)
        details = (
            f"{action}: {by_kafka:.1f} and {by_http:.1f} µs of the node for a record; "
            f"{max(rates['kafka']):,.0f} and {max(rates['http']):,.0f} records/s"
        )
        rows.append(
            Row(run.benchmark, f"{WHAT}, {action}", "×", by_kafka / by_http, at_most(CPU_RATIO_MAX), details)
        )
    return rows


def _cpu_us(site: Site, records: int, rates: list[float], work: Callable[[], None]) -> float:
    pids = with_children(site.node.pid)
    cpu, start = cpu_seconds(pids), perf_counter()
    work()
    rates.append(records / (perf_counter() - start))
    return 1e6 * (cpu_seconds(pids) - cpu) / records


def _value(number: int) -> bytes:
    return b'{"n": %d, "text": "' % number + b"x" * (RECORD_BYTES - 30) + b'"}'


def _produce(site: Site, records: int) -> None:
    from confluent_kafka import Producer

    producer = Producer({**site.kafka, "queue.buffering.max.messages": 10_000_000, "linger.ms": 5})
    for number in range(records):
        producer.produce("kafka", _value(number), str(number % 1000))
        if number % 1000 == 0:
            producer.poll(0)
    if producer.flush(WAIT_S):
        raise RuntimeError("some records were not acknowledged")


def _post(site: Site, records: int) -> None:
    values = [msgspec.json.decode(_value(number)) for number in range(PER_REQUEST)]
    body = msgspec.json.encode({"records": [{"key": str(i), "value": text} for i, text in enumerate(values)]})

    def write(requests: int) -> None:
        with site.http() as client:
            for _ in range(requests):
                client.post(
                    "/v1/topics/http/records", content=body, headers={"Content-Type": "application/json"}
                ).raise_for_status()

    with ThreadPoolExecutor(CONNECTIONS) as threads:
        list(threads.map(write, [records // PER_REQUEST // CONNECTIONS] * CONNECTIONS))


def _consume(site: Site, records: int) -> None:
    from confluent_kafka import Consumer

    settings = {"group.id": f"bench-{next(_groups)}", "auto.offset.reset": "earliest"}
    consumer = Consumer({**site.kafka, **settings})
    consumer.subscribe(["kafka"])
    received, deadline = 0, perf_counter() + WAIT_S
    while received < records:
        received += len(consumer.consume(10_000, 1.0))
        if perf_counter() > deadline:
            raise RuntimeError(f"only {received} of {records} records arrived")
    consumer.close()


def _get(site: Site, records: int) -> None:
    received, place = 0, "first"
    with site.http() as client:
        while received < records:
            page = client.get("/v1/topics/http/records", params={"from": place, "limit": 1000}).json()
            received += len(page["records"])
            place = page["next"]
