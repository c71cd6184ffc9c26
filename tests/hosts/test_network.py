"""The faults of the test hosts are real, and a cluster forms on them."""

import socket

import pytest

from tests.hosts.ledger import Ledger
from tests.hosts.network import NAME_SERVER, SILENT_NAME_SERVER, form_cluster
from tests.upgrade.releases import SIXTH_RELEASE, unpacked

pytestmark = [pytest.mark.proof, pytest.mark.release]


def arrives(sender, receiver, size_bytes, timeout_s):
    """Return whether so many bytes get through a new TCP connection."""
    with receiver.call(socket.create_server, (receiver.address, 0)) as server:
        try:
            with sender.call(socket.create_connection, server.getsockname(), timeout_s) as client:
                client.sendall(bytes(size_bytes))
                with server.accept()[0] as accepted, accepted.makefile("rb") as stream:
                    accepted.settimeout(timeout_s)
                    return len(stream.read(size_bytes)) == size_bytes
        except TimeoutError:
            return False


def test_faults_take_effect_and_heal(network):
    a, b, c = network.add_hosts(3)
    assert a.shell("ip route").split()[0::9] == ["10.77.0.0/24"], "the only route"
    b.drop_packets_above(1420)
    assert arrives(a, b, 1000, 30) and arrives(a, c, 20_000, 30)
    assert not arrives(a, b, 20_000, 0.5) and not arrives(b, a, 20_000, 0.5)
    b.cut_off(a)
    assert not arrives(a, b, 1, 0.5) and arrives(c, b, 20_000, 30)
    b.cut_off()
    assert not arrives(c, b, 1, 0.5)
    b.heal()
    b.firewall(incoming=["ct state new drop"])
    assert not arrives(a, b, 1, 0.5) and arrives(b, a, 1, 30)
    b.heal()
    b.limit_bandwidth(2)
    assert arrives(a, b, 20_000, 30) and "rate 2Mbit" in b.shell("tc qdisc")
    b.change_address()
    assert arrives(a, b, 1, 30) and a.shell("getent hosts b.test").split()[0] == b.address == "10.77.0.112"
    assert a.run("getent", "hosts", "unknown.test").returncode
    a.set_hosts_file("127.0.1.1 b.test")
    assert a.shell("getent hosts b.test").split()[0] == "127.0.1.1"
    c.set_name_servers(SILENT_NAME_SERVER, NAME_SERVER)
    assert c.run("timeout", 1, "getent", "hosts", "b.test").returncode == 124


@pytest.mark.parametrize("first_release", [None, SIXTH_RELEASE], ids=["current", "next_to_1.2"])
def test_three_hosts_form_a_cluster_and_keep_its_writes(network, tmp_path, first_release):
    hosts = network.add_hosts(3)
    if first_release:
        hosts[0].root = unpacked(first_release, tmp_path / "release")
    form_cluster(*hosts)
    ledger = Ledger(hosts[0])
    for host in hosts:
        post_id = ledger.complete_post(host)
        assert ledger.comment(host, post_id).is_success and ledger.like(host, post_id).is_success
    hosts[1].kill()
    hosts[1].start()
    ledger.check(*hosts)
