"""Browsers reach a surviving node through HAProxy, configured as docs/operators/three-machines.md says."""

import io
import shutil
import time
from itertools import islice
from random import Random

import httpx
import pytest
from PIL import Image

from tests.hosts.balancer import Balancer, Load
from tests.hosts.ledger import Ledger
from tests.hosts.network import CLIENTS, PEER_PORT, form_cluster, wait_until, wait_until_healthy

pytestmark = [
    pytest.mark.proof,
    pytest.mark.release,
    pytest.mark.skipif(not (shutil.which("haproxy") and shutil.which("openssl")), reason="needs haproxy"),
]

WRITES = "/readyz?writes=true"
SUCCESSES = 3  # in a row, of each client in each state
EVENT_LINES_MAX = 12  # without the expected one; an idle stream has two every 20 s
FAULTS = {
    "restart": lambda host, others: host.stop(),
    "kill": lambda host, others: host.kill(),
    "cut_off_from_all": lambda host, others: host.cut_off(),
    "cut_off_from_nodes": lambda host, others: host.cut_off(*others),
    "closed_port": lambda host, others: host.firewall(incoming=[f"tcp dport {PEER_PORT} drop"]),
}


@pytest.fixture
def site(network):
    *nodes, _ = hosts = network.add_hosts(4)
    balancer = Balancer(hosts)
    form_cluster(*nodes)
    balancer.wait_until_using(*nodes)
    return balancer, nodes, Ledger(balancer)


@pytest.mark.parametrize("fault", FAULTS)
def test_the_site_stays_available_while_each_node_fails_in_turn(site, fault, tell):
    balancer, nodes, ledger = site
    post_id = ledger.complete_post(balancer)
    operations = {
        "photo": (ledger.post, 1.0),
        "comment": (lambda client: ledger.comment(client, post_id), 0.2),
        "like": (lambda client: ledger.like(client, post_id), 0.2),
        "feed": (lambda client: client.get("/v1/feed", headers=ledger.headers), 0.2),
        "post": (lambda client: client.get(f"/v1/posts/{post_id}", headers=ledger.headers), 0.2),
    }
    load = Load(balancer, operations)
    with load.running():
        load.wait_for_successes(SUCCESSES)
        for host in nodes:
            others = [node for node in nodes if node is not host]
            before, began = balancer.servers(), time.monotonic()
            FAULTS[fault](host, others)
            balancer.wait_until_using(*others)
            avoided_at = time.monotonic()
            if fault in ("cut_off_from_nodes", "closed_port"):
                assert host.request("GET", "/readyz").status_code == 200
                assert host.request("GET", WRITES).json()["code"] == "unavailable"
            load.wait_for_successes(SUCCESSES)
            host.heal()
            if not host.is_running:
                host.start()
            balancer.wait_until_using(*nodes)
            wait_until_healthy(*nodes)
            load.wait_for_successes(SUCCESSES)
            tell(f"{host.name}: {figures(load.since(began), began)}")
            later = [attempt for attempt in load.attempts if attempt.began > avoided_at]
            assert [attempt for attempt in later if attempt.failure] == []
            after = balancer.servers()
            assert [
                node.name for node in others if after[node.name]["chkdown"] != before[node.name]["chkdown"]
            ] == []
    if fault == "restart":
        assert [attempt for attempt in load.attempts if attempt.failure] == []
    ledger.check(*nodes)


def figures(attempts, fault_at):
    failed = [attempt for attempt in attempts if attempt.failure]
    slowest_s = max(attempt.ended - attempt.began for attempt in attempts)
    text = f"{len(failed)} of {len(attempts)} requests failed; the slowest took {slowest_s:.1f} s"
    for kind, began, ended, failure in failed:
        text += f"\n  from {began - fault_at:.1f} to {ended - fault_at:.1f} s: {kind} {failure!r}"
    return text


@pytest.mark.parametrize("fault", ["cut_off_from_nodes", "closed_port"])
def test_a_returning_node_accepts_writes_as_soon_as_it_is_ready(network, fault):
    nodes = network.add_hosts(3)
    form_cluster(*nodes)
    ledgers = [Ledger(nodes[0], f"user{number}") for number in range(6)]  # in groups with different leaders
    post_ids = [ledger.complete_post(nodes[0]) for ledger in ledgers]
    for host in nodes:
        losses = {node: len(node.events("link_lost")) for node in nodes if node is not host}
        FAULTS[fault](host, list(losses))
        for node, before in losses.items():
            wait_until(lambda node=node, before=before: len(node.events("link_lost")) > before)
        assert host.request("GET", WRITES).status_code == 503
        host.heal()
        wait_until(lambda host=host: host.request("GET", WRITES).is_success)
        for ledger, post_id in zip(ledgers, post_ids, strict=True):
            response = ledger.comment(host, post_id)
            assert response.is_success, response.text
        wait_until_healthy(*nodes)
    for ledger in ledgers:
        ledger.check(*nodes)


def test_addresses_events_and_large_uploads_pass_and_reads_outlast_the_majority(site):
    balancer, (a, b, c), ledger = site
    clients = a.network.clients
    redirect = clients.call(httpx.get, f"http://{balancer.host.address}/p", trust_env=False)
    assert redirect.status_code == 308 and redirect.headers["Location"].startswith("https://")
    seen = balancer.request("GET", "/v1/connection", headers={"X-Forwarded-For": a.address}).json()
    assert list(seen.values()) == [CLIENTS, True, "used"]

    photo = io.BytesIO()
    Image.frombytes("RGB", (3000, 2400), Random(1).randbytes(3000 * 2400 * 3)).save(photo, "JPEG", quality=95)
    assert photo.tell() > 8_000_000
    post_id = ledger.complete_post(balancer, photo.getvalue())
    bob = Ledger(balancer, "bob")

    def receive_event():
        with (
            balancer.client() as client,
            client.stream("GET", "/v1/events", headers=ledger.headers) as stream,
        ):
            lines = stream.iter_lines()
            next(lines)
            assert bob.like(balancer, post_id).is_success
            return "event: like" in islice(lines, EVENT_LINES_MAX)

    assert clients.call(receive_event)
    ledger.check(a, b, c)

    b.kill()
    c.kill()
    balancer.wait_until_using()
    assert balancer.request("GET", f"/v1/posts/{post_id}", headers=ledger.headers).status_code == 200
    assert ledger.comment(balancer, post_id).status_code == 503
