"""`heliograph cluster …` with a cluster of two nodes."""

import json
import signal
import socket
import subprocess
import time

import msgspec
import pytest

from cli.operator.cluster import _not_compared, _show_status
from cluster.partition.keys import META_PARTITION
from cluster.routing.forwarding import Unavailable
from cluster.status import NodeReport, picture
from tests.cli.live import HELIOGRAPH
from tests.cli.operator.test_operator import FREE, SMALL, environment, heliograph, result
from tests.node.node_fixture import GROUPS, PARTITIONS

WELL_S = 60.0


def peers():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return "--cluster", f"127.0.0.1:{listener.getsockname()[1]}"


def started(data, *words):
    """Start a node and wait until it serves requests. Its log is written to a file, because nobody reads a
    pipe."""
    log = data.with_suffix(".log")
    command = [*HELIOGRAPH, "node", "run", "--data", str(data), *FREE, *SMALL, *words]
    with open(log, "w") as file:
        variables = environment() | {"FEW_PARTITIONS": str(PARTITIONS)}
        process = subprocess.Popen(command, stderr=file, env=variables)
    deadline = time.monotonic() + WELL_S
    while '"serving"' not in log.read_text():
        assert process.poll() is None and time.monotonic() < deadline, log.read_text()
        time.sleep(0.02)
    return process


def well(data, nodes):
    deadline = time.monotonic() + WELL_S
    while True:
        done = heliograph("cluster", "status", "--data", data, "--json")
        found = json.loads(done.stdout)
        if done.returncode == 0 and found["nodes"] == nodes:
            return found
        assert done.returncode in (0, 1) and time.monotonic() < deadline, found
        time.sleep(0.1)


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    """The data directories of two nodes that run as a cluster for the whole module."""
    folder = tmp_path_factory.mktemp("pair")
    first, second = folder / "first", folder / "second"
    processes = [started(first, *peers())]
    try:
        alone = heliograph("cluster", "status", "--data", first)
        assert alone.returncode == 0 and "none" in alone.stdout
        refused = heliograph("cluster", "invite", "--data", first)
        assert refused.returncode == 1 and "cluster init" in refused.stderr
        made = result("cluster", "init", "--data", first)
        assert len(made["cluster_id"]) == 32
        again = heliograph("cluster", "init", "--data", first)
        assert again.returncode == 1 and "already" in again.stderr
        token = heliograph("cluster", "invite", "--data", first).stdout.strip()
        processes.append(started(second, *peers(), "--zone", "attic", "--join", token))
        well(first, 2)
        yield first, second
    finally:
        for process in processes:
            process.send_signal(signal.SIGTERM)
        for process in processes:
            process.wait(30)


@pytest.mark.slow
def test_status_reports_the_members_and_groups(pair):
    first, second = pair
    shown = heliograph("cluster", "status", "--data", second)
    assert shown.returncode == 0
    assert "2 of 2 reachable" in shown.stdout and "this node" in shown.stdout
    assert "no problems" in shown.stderr
    members = result("cluster", "members", "--data", first)["members"]
    assert [one["zone"] for one in sorted(members, key=lambda one: one["joined_at"])] == ["", "attic"]
    assert "attic" in heliograph("cluster", "members", "--data", first).stdout
    partitions = result("cluster", "partitions", "--data", second)["partitions"]
    assert len(partitions) == GROUPS and all(one["leader"] for one in partitions)
    assert "meta" in heliograph("cluster", "partitions", "--data", second).stdout


@pytest.mark.parametrize(("repaired", "expected"), [(0, "no problems\n"), (1, "Check its disk\n")])
def test_status_says_that_there_are_no_problems_only_without_warnings(capsys, repaired, expected):
    node = "aa" * 16
    report = NodeReport(node, leads=(META_PARTITION,), shards_repaired=repaired)
    found = picture(node, "0c" * 16, {node: "10.0.0.1:8002"}, {node: report}, {}, (META_PARTITION,))
    _show_status(msgspec.to_builtins(found))
    shown = capsys.readouterr().err
    assert shown.endswith(expected) and shown.count("\n") == 1


def test_partitions_that_were_not_compared_for_the_same_reason_share_a_sentence():
    late = [
        {"partition": number, "why": str(Unavailable(number, 10_000 + 100 * number, settled=True))}
        for number in range(90)
    ]
    assert _not_compared([*late, {"partition": META_PARTITION, "why": "node aa: no link"}]) == [
        "90 partitions were not compared (0, 1, 2, 3, 4, 5, 6, 7, …): "
        "the command was not completed in time; it had no effect",
        "1 partition was not compared (meta): node aa: no link",
    ]


def test_settings_of_the_cluster_are_validated(pair):
    first, second = pair
    setting, *_ = result("cluster", "settings", "get", "--data", first)
    assert (setting["name"], setting["value"], setting["default"]) == ("replication_factor", "3", "3")
    assert (
        heliograph("cluster", "settings", "set", "replication_factor", "5", "--data", second).returncode == 0
    )
    deadline = time.monotonic() + WELL_S
    while result("cluster", "settings", "get", "replication_factor", "--data", second)[0]["value"] != "5":
        assert time.monotonic() < deadline
    wrong = heliograph("cluster", "settings", "set", "replication_factor", "4", "--data", first)
    assert wrong.returncode == 1 and "1, 3, 5, 7" in wrong.stderr
    assert heliograph("cluster", "settings", "set", "colour", "red", "--data", first).returncode == 3
    assert heliograph("cluster", "settings", "get", "colour", "--data", first).returncode == 1
    assert heliograph("cluster", "settings", "set", "replication_factor", "", "--data", first).returncode == 0


@pytest.mark.slow
def test_layouts_are_staged_planned_and_applied(pair):
    first, second = pair

    def done(*words, code=0):
        ended = heliograph("cluster", *words, "--data", first)
        assert ended.returncode == code, ended.stderr
        return ended.stdout + ended.stderr

    node = max(result("cluster", "members", "--data", first)["members"], key=lambda one: one["joined_at"])
    assert "automatic" in done("layout", "show") and "no layout was applied" in done("layout", "history")
    done("node", node["address"], code=2)
    done("node", node["address"], "--zone", "cellar", "--weight", "50")
    assert "zone cellar, weight 50" in done("layout", "show")
    version = result("cluster", "layout", "plan", "--data", first)["version"]
    assert f"layout apply {version}" in done("layout", "plan", "--rate", "9")
    done("drain", node["node_id"][:8])
    assert "have changed since" in done("layout", "apply", version, code=1)
    assert "it is to be drained" in done("layout", "plan")
    done("drain", node["node_id"][:8], "--undo")
    done("drain", "zz", code=3)
    done("layout", "apply", result("cluster", "layout", "plan", "--data", first)["version"])
    limited = done("rebalance", "--pause", "--rate", "7")
    assert "limit 7 MB/s per node, paused" in limited and "lost copies are still restored" in limited
    assert "the limit of `rebalance --rate`" in done("layout", "plan")
    done("rebalance", "--resume", "--rate", "0")
    assert "every photograph is where the layout wants it" in done("rebalance", "--watch")
    assert ":50" in done("layout", "history")
    well(first, 2)
    assert "'cellar' in the layout" in done("status")
    done("replace", node["node_id"], node["node_id"], code=1)
    done("remove", node["node_id"])
    done("layout", "revert")
    assert "nothing is staged" in done("drain", node["node_id"][:8], "--undo")
    assert not any(one["staged"] for one in result("cluster", "layout", "show", "--data", first)["nodes"])
    well(second, 2)


@pytest.mark.slow
def test_members_can_be_changed_by_command(pair):
    first, second = pair
    for what in ("repair", "scrub"):
        assert result("cluster", what, "--data", second) == {"begun": 2, "unheard": []}
    compared = result("cluster", "digest", "--data", second)
    assert (compared["compared"], compared["replicas"], compared["different"]) == (GROUPS, 2, [])
    learner = max(result("cluster", "members", "--data", first)["members"], key=lambda one: one["joined_at"])
    refused = heliograph("cluster", "transfer", "7", learner["node_id"][:6], "--data", first)
    assert refused.returncode == 1 and "not another voter" in refused.stderr
    nobody = heliograph("cluster", "transfer", "--all", "zz", "--data", first)
    assert nobody.returncode == 3 and learner["address"] in nobody.stderr
    for words in (("transfer", "7"), ("transfer", "seven", "x"), ("transfer", "--all", "1", "x")):
        assert heliograph("cluster", *words, "--data", first).returncode == 2


@pytest.mark.slow
def test_a_node_with_an_invalid_invitation_cannot_join(pair, tmp_path):
    wrong = heliograph("node", "run", "--data", tmp_path / "x", *FREE, *peers(), "--join", "abc")
    assert wrong.returncode == 1 and "an invitation begins with" in wrong.stderr
    (tmp_path / "token").write_text("abc\r\n", "utf-16")
    from_file = ("node", "run", "--data", tmp_path / "x", *FREE, *peers(), "--join-file", tmp_path / "token")
    assert "an invitation begins with" in heliograph(*from_file).stderr
    assert heliograph(*from_file, "--join", "abc").returncode == 2
    assert not (tmp_path / "x").exists()


@pytest.mark.slow
def test_a_port_in_use_does_not_use_up_the_invitation(pair, tmp_path):
    first, _ = pair
    token = heliograph("cluster", "invite", "--data", first).stdout.strip()
    before = result("cluster", "members", "--data", first)["members"]
    with socket.create_server(("127.0.0.1", 0)) as used_port:
        at = f"127.0.0.1:{used_port.getsockname()[1]}"
        ports = ("--http", at, "--admin", "127.0.0.1:0")
        done = heliograph("node", "run", "--data", tmp_path / "x", *ports, *peers(), *SMALL, "--join", token)
    assert done.returncode == 1 and f"cannot listen on {at}" in done.stderr and "--cluster" in done.stderr
    after = result("cluster", "members", "--data", first)["members"]
    assert [one["node_id"] for one in after] == [one["node_id"] for one in before]


@pytest.mark.proof
def test_a_node_can_continue_alone_after_the_majority_is_lost(tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    elder = started(first, *peers())
    result("cluster", "init", "--data", first)
    token = heliograph("cluster", "invite", "--data", first).stdout.strip()
    younger = started(second, *peers(), "--join", token)
    well(first, 2)
    for process in (elder, younger):
        process.kill()
        process.wait()
    recovery = heliograph("cluster", "recover", "--data", second)
    assert recovery.returncode == 0 and "nothing was changed" in recovery.stderr
    assert result("cluster", "recover", "--data", second)["needed"]
    done = heliograph("cluster", "recover", "--data", second, "--accept-data-loss")
    assert done.returncode == 0 and "1 members are revoked" in done.stderr
    alone = started(second, *peers())
    try:
        assert well(second, 1)["writes"] == "taken"
        recovery = heliograph("cluster", "recover", "--data", second)
        assert recovery.returncode == 0 and "nothing to recover from" in recovery.stderr
    finally:
        alone.send_signal(signal.SIGTERM)
        alone.wait(30)
    recovery = heliograph("cluster", "recover", "--data", second)
    assert recovery.returncode == 0 and "nothing to recover from" in recovery.stderr


@pytest.mark.proof
def test_a_revoked_node_exits_with_a_message_and_a_code(pair, tmp_path):
    first, _ = pair
    token = heliograph("cluster", "invite", "--data", first).stdout.strip()
    third = started(tmp_path / "third", *peers(), "--join", token)
    well(first, 3)
    members = result("cluster", "members", "--data", first)["members"]
    newest = max(members, key=lambda one: one["joined_at"])
    assert heliograph("cluster", "revoke", newest["address"], "--data", first).returncode == 0
    assert third.wait(30) == 4
    assert "was revoked" in (tmp_path / "third.log").read_text()
    well(first, 2)
