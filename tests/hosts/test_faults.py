"""A cluster keeps working in a troubled network, and loses no acknowledged write."""

import io
import re
import time
from random import Random

import pytest
from blake3 import blake3
from PIL import Image

from cluster.snapshots.exchange import STREAM_TIMEOUT_S
from tests.chaos.load_clients import PASSWORD
from tests.crash.node_process import NodeEnded
from tests.hosts.ledger import Ledger
from tests.hosts.network import (
    HELIOGRAPH,
    NAME_SERVER,
    PEER_PORT,
    SILENT_NAME_SERVER,
    form_cluster,
    invitation,
    wait_until,
    wait_until_healthy,
)
from tests.node.features.video.sample_videos import video
from tests.upgrade.releases import SIXTH_RELEASE, unpacked

pytestmark = [pytest.mark.proof, pytest.mark.release]

SLOW_TIMEOUT_S = 600.0  # so that a hang fails the test
MB = 1_000_000


def large_photo(seed=1):
    """Return a JPEG file of 8 MB."""
    file = io.BytesIO()
    Image.frombytes("RGB", (3200, 2200), Random(seed).randbytes(3200 * 2200 * 3)).save(
        file, "JPEG", quality=95
    )
    assert 8 * MB < file.tell() < 8 << 20, "the command line sends larger files in parts"
    return file.getvalue()


def write_everywhere(ledger, hosts):
    """Each of these writes must succeed at the first attempt."""
    for host in hosts:
        post_id = ledger.complete_post(host)
        assert ledger.comment(host, post_id).is_success and ledger.like(host, post_id).is_success


def leads(host, seen_from):
    (member,) = (it for it in seen_from.status()["members"] if it["address"].startswith(host.dns_name))
    assert member["heard"]
    return member["leads"]


def test_silent_name_servers_stop_neither_uploads_nor_restarts(network):
    a, b, c = hosts = network.add_hosts(3)
    form_cluster(*hosts)
    ledger = Ledger(a)
    for host in hosts:
        host.set_name_servers(SILENT_NAME_SERVER, NAME_SERVER)
    write_everywhere(ledger, hosts)
    joining = network.add_host()
    joining.set_name_servers(SILENT_NAME_SERVER, NAME_SERVER)
    joining.start("--join", invitation(a))
    hosts.append(joining)
    wait_until_healthy(*hosts)
    for host in hosts:
        wait_until(lambda host=host: (host.data / "cluster.json").read_text().count("10.77.0.") == 3)
    for host in hosts:  # as after a power cut
        host.kill()
        host.set_name_servers(SILENT_NAME_SERVER)
    for host in hosts:
        host.start()
    wait_until_healthy(*hosts)
    write_everywhere(ledger, (b, c))
    ledger.check(*hosts)


def test_a_name_that_gets_another_address_is_followed(network):
    a, _, c = hosts = network.add_hosts(3)
    form_cluster(*hosts)
    ledger = Ledger(a)
    c.change_address()
    wait_until(lambda: any(c.address in line["address"] for line in a.events("address_found")))
    wait_until_healthy(*hosts)
    write_everywhere(ledger, hosts)
    ledger.check(*hosts)


def test_one_setting_heals_a_cluster_whose_addresses_all_changed(network):
    a, *_ = hosts = network.add_hosts(3)
    for host in hosts:
        host.settings["cluster.advertise"] = f"{host.address}:{PEER_PORT}"
    form_cluster(*hosts)
    ledger = Ledger(a)
    write_everywhere(ledger, [a])
    for host in hosts:
        host.kill()
        host.change_address()
        host.settings["cluster.advertise"] = f"{host.address}:{PEER_PORT}"
    for host in hosts:
        host.start()
    wait_until(lambda: "set cluster.peers if its address has changed" in " ".join(a.status()["words"]))
    a.stop()
    a.start(settings={"cluster.peers": ",".join(f"{host.address}:{PEER_PORT}" for host in hosts)})
    wait_until_healthy(*hosts)
    write_everywhere(ledger, hosts)
    a.stop()
    a.start()  # The setting is needed only once.
    wait_until_healthy(*hosts)
    ledger.check(*hosts)


@pytest.mark.parametrize("mbit_per_s", [10, 2])
def test_a_large_photo_crosses_a_slow_link(network, tell, mbit_per_s):
    a, _, c = hosts = network.add_hosts(3)
    form_cluster(*hosts)
    ledger = Ledger(a)
    c.limit_bandwidth(mbit_per_s)
    began = time.monotonic()
    response = ledger.post(c, large_photo(), timeout=SLOW_TIMEOUT_S)
    assert response.status_code == 201, response.text
    tell(f"8 MB are uploaded at a node with {mbit_per_s} Mbit/s in {time.monotonic() - began:.0f} s")
    path = f"/v1/posts/{response.json()['photo_id']}"
    wait_until(
        lambda: a.request("GET", path, headers=ledger.headers).json()["upload_status"] == "complete",
        within_s=SLOW_TIMEOUT_S,
    )
    c.heal()
    ledger.check(*hosts)


def test_a_video_crosses_a_slow_link(network, tmp_path):
    a, _, c = hosts = network.add_hosts(3)
    form_cluster(*hosts)
    ledger = Ledger(a)
    clip = video(tmp_path / "clip.avi", (320, 180), 4, codec="rawvideo", sound=None)
    assert clip.stat().st_size > 5 * MB
    c.limit_bandwidth(2)
    headers = {
        "Tus-Resumable": "1.0.0",
        "Upload-Length": str(clip.stat().st_size),
        "Content-Type": "application/offset+octet-stream",
        **ledger.headers,
    }
    upload = c.request(
        "POST", "/v1/uploads", headers=headers, content=clip.read_bytes(), timeout=SLOW_TIMEOUT_S
    )
    assert upload.status_code == 201, upload.text
    post = {"media_ids": [upload.headers["Location"].rpartition("/")[2]]}
    response = c.request("POST", "/v1/posts", headers=ledger.headers, json=post)
    assert response.status_code == 201, response.text

    def encoded():
        post = a.request("GET", f"/v1/posts/{response.json()['id']}", headers=ledger.headers).json()
        assert post["upload_status"] == "complete" and post["media"][0]["video"]["progress"] is None, post
        return post["media"][0]["video"]

    result = wait_until(encoded, within_s=SLOW_TIMEOUT_S)
    assert result["failure"] is None
    for host in hosts:
        file = host.request("GET", result["mp4"], headers=ledger.headers)
        assert blake3(file.content).hexdigest() in result["mp4"], host.name


def test_a_node_behind_a_slow_link_gets_its_snapshots_and_serves_a_large_photo(network, tell):
    a, b, edge = network.add_hosts(3)
    for host in (a, b):  # so that the journal soon lacks the first entries
        host.settings["storage.segment_bytes"] = str(1 << 20)
    form_cluster(a, b)
    ledger = Ledger(a)
    post_id = ledger.complete_post(a, large_photo())
    ideographs = [chr(code) for code in range(0x20000, 0x21000)]  # of four bytes each
    for number in range(5000):  # 40 MB of rows in one partition
        comment = {"text": "".join(Random(number).choices(ideographs, k=2000))}
        response = a.request("POST", f"/v1/posts/{post_id}/comments", headers=ledger.headers, json=comment)
        assert response.status_code == 201, response.text
    edge.limit_bandwidth(2)
    began = time.monotonic()
    edge.start("--join", invitation(a), "--edge")
    wait_until(lambda: edge.request("GET", "/readyz").status_code == 200, within_s=SLOW_TIMEOUT_S)
    received = re.search(r'snapshot_bytes_total{way="taken"} (\S+)', edge.admin("GET", "/metrics").text)
    assert float(received[1]) > 1.25 * STREAM_TIMEOUT_S * 2 * MB / 8, "more than fits into the usual timeout"
    tell(f"{float(received[1]) / MB:.0f} MB of snapshots arrive in {time.monotonic() - began:.0f} s")
    url = edge.request("GET", f"/v1/posts/{post_id}", headers=ledger.headers).json()["media"][0]["urls"][
        "original"
    ]
    response = edge.request("GET", url, headers=ledger.headers, timeout=SLOW_TIMEOUT_S)
    assert response.status_code == 200 and len(response.content) > 8 * MB
    assert blake3(response.content).hexdigest() in url
    edge.heal()
    ledger.check(a, b, edge)


@pytest.mark.parametrize("first_release", [None, SIXTH_RELEASE], ids=["current", "next_to_1.2"])
def test_a_node_that_loses_large_packets_leads_nothing_and_its_mtu_is_named(network, tmp_path, first_release):
    a, b, c = hosts = network.add_hosts(3)
    if first_release:
        a.root = unpacked(first_release, tmp_path / "release")
    form_cluster(*hosts)
    ledger = Ledger(a)
    wait_until(lambda: leads(c, seen_from=b))
    c.drop_packets_above(1420)
    named = "packets above 1420 bytes are lost between node "
    wait_until(lambda: any(named in word and "2 other nodes" in word for word in b.status()["words"]))
    wait_until(lambda: not leads(c, seen_from=b))
    for _ in range(5):
        write_everywhere(ledger, (a, b))
    status = b.heliograph("cluster", "status")
    assert status.returncode == 1 and "Set the MTU of the network interface to 1420" in status.stderr
    c.heal()
    wait_until_healthy(*hosts)
    wait_until(lambda: leads(c, seen_from=b))
    ledger.check(*hosts)


def test_a_node_that_joins_across_a_wrong_mtu_names_it(network):
    a, b = network.add_hosts(2)
    form_cluster(a)
    b.drop_packets_above(1280)
    with pytest.raises(NodeEnded, match="try a lower MTU"):
        b.start("--join", invitation(a))


def test_the_command_line_posts_a_large_photo_once_at_a_slow_node(network):
    a, _, c = hosts = network.add_hosts(3)
    form_cluster(*hosts)
    ledger, home = Ledger(a), {"HOME": str(c.folder), "XDG_CONFIG_HOME": str(c.folder)}
    login = c.heliograph(
        "login", "ann", "--password-stdin", "--url", "http://127.0.0.1:8000", env=home, stdin=f"{PASSWORD}\n"
    )
    assert login.returncode == 0, login.stderr
    (c.folder / "large.jpg").write_bytes(large_photo())
    c.limit_bandwidth(2)
    command = c.spawn(
        *HELIOGRAPH, "post", c.folder / "large.jpg", log=c.folder / "post.log", cwd=c.root, env=home
    )
    assert command.wait(SLOW_TIMEOUT_S) == 0, (c.folder / "post.log").read_text()
    photos = f"/v1/users/{ledger.user_id}/photos"
    assert len(a.request("GET", photos, headers=ledger.headers).json()["photos"]) == 1
