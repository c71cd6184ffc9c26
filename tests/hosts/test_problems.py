"""Operators learn what is wrong with the network, and what to do, wherever they look."""

import json
import re

import pytest

from tests.crash.node_process import NodeEnded
from tests.hosts.ledger import Ledger
from tests.hosts.network import HTTP_PORT, PEER_PORT, form_cluster, invitation, wait_until, wait_until_healthy
from tests.upgrade.releases import SIXTH_RELEASE, unpacked

pytestmark = [pytest.mark.proof, pytest.mark.release]

CLOSED = "runs, but no other node can connect to it at "


def admin_of(host):
    """Return the ledger of a user who is an admin."""
    ledger = Ledger(host)
    host.output_of("account", "role", "ann", "--role", "admin")
    return ledger


def wait_for_problem(host, *parts):
    """Wait until `cluster status` names a problem with all these parts, and return it."""

    def named():
        words = host.status()["words"]
        found = [word for word in words if all(part in word for part in parts)]
        assert found, words
        return found[0]

    return wait_until(named, f"{parts} at {host.name}")


def check_all_places(host, ledger, kind, part):
    """Require the problem in each place that lists the problems."""
    status = host.heliograph("cluster", "status")
    assert status.returncode == 1 and part in status.stderr, status.stderr
    doctor = host.heliograph("doctor")
    assert doctor.returncode == 1 and part in doctor.stdout + doctor.stderr, doctor.stdout
    findings = host.request("GET", "/v1/admin/overview", headers=ledger.headers).json()["findings"]
    assert any(part in finding["found"] and not finding["ok"] for finding in findings), findings
    assert f'heliograph_cluster_problem{{kind="{kind}"}} 1.0' in host.admin("GET", "/metrics").text


def alerts(host, ledger):
    notifications = host.request("GET", "/v1/notifications", headers=ledger.headers).json()["notifications"]
    return [json.dumps(one) for one in notifications if one["type"] == "cluster_failed"]


def test_a_firewall_for_new_connections_is_reported_everywhere(network):
    a, _, c = hosts = network.add_hosts(3)
    form_cluster(*hosts)
    ledger = admin_of(a)
    post_id = ledger.complete_post(a)
    c.firewall(incoming=[f"tcp dport {PEER_PORT} ct state new drop"])
    for host in hosts:
        wait_for_problem(host, f"{CLOSED}c.test:{PEER_PORT}", f"Open TCP port {PEER_PORT}")
    assert ledger.like(c, post_id).is_success
    for host in (a, c):
        check_all_places(host, ledger, "closed", CLOSED)
    (alert,) = wait_until(lambda: alerts(a, ledger))
    assert CLOSED in alert
    c.heal()
    wait_until_healthy(*hosts)
    assert "heliograph_cluster_problems 0.0" in a.admin("GET", "/metrics").text
    ledger.check(*hosts)


@pytest.mark.parametrize("first_release", [None, SIXTH_RELEASE], ids=["current", "next_to_1.2"])
def test_a_member_with_a_closed_port_knows_that_it_accepts_no_writes(network, tmp_path, first_release):
    a, b, c = hosts = network.add_hosts(3)
    if first_release:
        a.root = unpacked(first_release, tmp_path / "release")
    form_cluster(*hosts)
    ledger = Ledger(a)
    c.firewall(incoming=[f"tcp dport {PEER_PORT} drop"])
    wait_for_problem(c, CLOSED)
    wait_until(lambda: c.status()["writes"] == "stopped")
    wait_until(lambda: b.status()["writes"] == "taken")
    ledger.complete_post(b)
    if not first_release:
        wait_for_problem(b, CLOSED)
        assert not any("Start it" in word for word in b.status()["words"])
    c.firewall(outgoing=[f"tcp dport {PEER_PORT} drop"])
    for host in (b, c):
        wait_for_problem(host, "cannot connect to any other node", "Allow its outgoing connections")
    assert not any(CLOSED in word for word in c.status()["words"])
    c.heal()
    wait_until_healthy(*hosts)
    ledger.check(*hosts)


def test_a_lost_majority_is_reported_everywhere(network):
    a, b, c = hosts = network.add_hosts(3)
    form_cluster(*hosts)
    ledger = admin_of(a)
    ledger.complete_post(a)
    b.kill()
    c.kill()
    wait_for_problem(a, "no group has a reachable leader")
    check_all_places(a, ledger, "no_majority", "no group has a reachable leader")
    wait_until(lambda: any(line["kind"] == "no_majority" for line in a.events("cluster_problem")))
    b.start()
    c.start()
    wait_until_healthy(*hosts)
    ledger.check(*hosts)


def close_port(host):
    host.firewall(incoming=[f"tcp dport {PEER_PORT} drop"])
    return {}


def map_own_name_to_loopback(host):
    host.set_hosts_file(f"127.0.1.1 {host.dns_name}")
    return {"cluster.host": host.dns_name, "cluster.advertise": None}


# Each returns the settings of the host. The texts are parts of the cause and the remedy.
MISTAKES = {
    close_port: ("no connection within 3 s", f"Open TCP port {PEER_PORT}"),
    (lambda _: {"cluster.host": None, "cluster.advertise": None}): ("127.0.0.1:8002", "--cluster ADDRESS"),
    map_own_name_to_loopback: ("Connection refused", "/etc/hosts maps it to 127.0.1.1"),
    (lambda _: {"cluster.advertise": f"0.0.0.0:{PEER_PORT}"}): (
        "0.0.0.0:8002 leads every machine to itself",
    ),
    (lambda _: {"cluster.advertise": f"typo.test:{PEER_PORT}"}): ("the name typo.test is unknown",),
}


def test_a_node_that_nobody_reaches_is_not_admitted_and_is_reported_after_a_restart(network):
    a, b, c = hosts = network.add_hosts(3)
    form_cluster(a, b)
    ledger, token = Ledger(a), invitation(a)
    for mistake, parts in MISTAKES.items():
        with pytest.raises(NodeEnded, match="not admitted: the cluster cannot connect to this node") as ended:
            c.start("--join", token, settings=mistake(c))
        assert all(part in str(ended.value).rpartition("not admitted: ")[2] for part in parts), ended.value
        assert a.status()["nodes"] == 2
        c.heal()
        c.set_hosts_file()
    c.start("--join", token)
    wait_until_healthy(*hosts)
    for mistake, parts in MISTAKES.items():
        c.stop()
        c.start(settings=mistake(c))
        for host in (a, c):
            wait_for_problem(host, CLOSED, *parts)
        ledger.complete_post(a)
        c.heal()
        c.set_hosts_file()
    c.stop()
    c.start()
    wait_until_healthy(*hosts)
    ledger.check(*hosts)


def test_a_node_that_an_older_one_has_admitted_says_why_it_gets_no_data(network, tmp_path):
    a, b = network.add_hosts(2)
    a.root = unpacked(SIXTH_RELEASE, tmp_path / "release")
    form_cluster(a)
    b.start("--join", invitation(a), settings=close_port(b))
    wait_for_problem(b, CLOSED)
    b.heal()
    wait_until_healthy(a, b)


def test_an_older_node_is_admitted_only_if_it_can_be_reached(network, tmp_path):
    a, b = network.add_hosts(2)
    for host in (a, b):  # The cluster stays at the level of 1.2 while it has such a member.
        host.root, present = unpacked(SIXTH_RELEASE, tmp_path / host.name / "release"), host.root
    form_cluster(a, b)
    a.stop()
    a.root = present
    a.start()
    c = network.add_host()
    c.root, token = b.root, invitation(a)
    c.start("--join", token, settings={"cluster.host": None, "cluster.advertise": None}, wait=False)
    assert "--cluster ADDRESS" in wait_until(lambda: c.events("not_yet_admitted"))[0]["reason"]
    c.kill()
    c.start("--join", token)
    wait_until_healthy(a, b, c)


def test_links_name_addresses_that_others_can_open(network):
    a, b, alone = network.add_hosts(3)
    form_cluster(a, b)
    ledger = admin_of(a)
    addresses = a.request("GET", "/v1/site/addresses", headers=ledger.headers).text
    assert f"http://b.test:{HTTP_PORT}" in addresses, addresses
    alone.start(settings={"cluster.host": None, "cluster.advertise": None})
    (line,) = wait_until(lambda: alone.events("no_admin_yet"))
    assert re.fullmatch(rf"http://{alone.address}:{HTTP_PORT}/setup/\S+", line["setup"])


def test_nodes_that_were_cut_off_do_not_report_a_lost_cluster(network):
    a, b, c, edge = hosts = network.add_hosts(4)
    form_cluster(a, b, c)
    edge.start("--join", invitation(a), "--edge")
    wait_until_healthy(*hosts)
    ledger = admin_of(a)
    edge.cut_off()
    c.cut_off()
    assert "c.test:8002) is unreachable" in wait_until(lambda: alerts(a, ledger))[0]
    wait_until(lambda: c.events("cluster_alert"))
    edge.heal()
    c.heal()
    wait_until(lambda: any("failed for lack of a majority" in alert for alert in alerts(a, ledger)))
    wait_until_healthy(*hosts)
    assert len(alerts(a, ledger)) == 2 and not edge.events("cluster_alert")
