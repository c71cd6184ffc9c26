"""The commands of docs/operators/three-machines.md turn one service into a cluster of three.

`systemctl` is a stand-in that runs the unit's command as the service's user.
"""

import os
import pty
import shlex
import shutil
import subprocess
from contextlib import suppress

import pytest

from cli.client.installed_service import USUAL_DATA
from tests.cli.operator import systemctl
from tests.crash.node_process import ROOT
from tests.hosts.balancer import blocks_of_page
from tests.hosts.ledger import Ledger
from tests.hosts.network import HELIOGRAPH, PEER_PORT, wait_until, wait_until_healthy

pytestmark = [
    pytest.mark.proof,
    pytest.mark.release,
    pytest.mark.skipif(not shutil.which("systemd-sysusers"), reason="needs the package systemd"),
]


@pytest.fixture
def servers(network):
    """Three hosts, each with a root for setup and its `variables`."""
    hosts = network.add_hosts(3)
    for step in hosts[0].folder.parents:
        if ".test-data" in step.parts:
            step.chmod(step.stat().st_mode | 0o011)
    for host in hosts:
        host.data = host.folder / USUAL_DATA
        host.variables = systemctl.install(host.folder / "bin", host.folder) | {"PYTHONPATH": str(ROOT)}
        journalctl = host.folder / "bin/journalctl"
        journalctl.write_text(f"#!/bin/sh\ntail -n 20 '{host.folder}/log'\n")
        journalctl.chmod(0o755)
    yield hosts
    for host in hosts:
        systemctl.stop(host.folder)


def typed(host, words, *more, stdin="", status=0):
    done = host.heliograph(*words, *more, env=host.variables, stdin=stdin)
    assert done.returncode == status, done.stdout + done.stderr
    return done


def answered(host, words, dialogue):
    """Run the command in a terminal, answer each question, and return all that the terminal showed."""
    ours, theirs = pty.openpty()
    command = host.entering(["setsid", "--ctty", *HELIOGRAPH, *words], ROOT)
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
    process = subprocess.Popen(command, env={**os.environ, **host.variables}, **streams)
    os.close(theirs)
    shown = bytearray()

    def has_shown(text):
        with suppress(OSError):  # nothing is new, or the command has ended
            shown.extend(os.read(ours, 1 << 16))
        assert text.encode() in shown, shown.decode()
        return True

    try:
        os.set_blocking(ours, False)
        for question, answer in dialogue:
            wait_until(lambda question=question: has_shown(question), question)
            os.write(ours, f"{answer}\n".encode())
        wait_until(lambda: has_shown("") and process.poll() is not None, "the end of setup")
        assert has_shown("") and process.returncode == 0, shown.decode()
        return shown.decode()
    finally:
        process.kill()
        process.wait()
        os.close(ours)


def test_a_service_becomes_a_cluster_of_three(network, servers):
    a, b, c = servers
    blocks = blocks_of_page("sh", [*servers, network.clients])
    found, invite, join, prepare = (shlex.split(block.replace("\\\n", ""))[2:] for block in blocks)
    for command in (join, prepare):
        command.append("--set=http.public_url=")  # Nothing serves the page's domain here.
    first = typed(
        a, ["setup", "--yes", "--name", "Club", "--set=http.host=0.0.0.0", "--set=accounts.admin_first=false"]
    )
    assert f"The site runs at http://{a.address}:8000" in first.stdout
    ledger = Ledger(a)
    ledger.complete_post(a)
    assert "found a cluster" in typed(a, found).stderr
    assert "Nothing to change" in typed(a, found).stderr

    tokens = [typed(a, invite).stdout.strip() for _ in "bc"]
    b.firewall(incoming=[f"tcp dport {PEER_PORT} reject with tcp reset"])
    refused = typed(b, join, "--join-file", "-", "--yes", stdin=tokens[0], status=1)
    assert "not admitted" in refused.stderr and b.address in refused.stderr.partition("not admitted")[2]
    b.heal()
    joined = typed(b, join, "--join-file", "-", "--yes", stdin=tokens[0])
    assert "Nothing to change" in typed(b, join, "--join-file", "-", "--yes", stdin=tokens[0]).stderr

    dialogue = [
        ("Domain", ""),
        ("Folder for the data", ""),
        ("Address at which other nodes", c.dns_name),
        ("Token of", tokens[1]),
        ("Mail server", ""),
        ("Folder for backups", ""),
        ("Make these changes?", "y"),
    ]
    shown = answered(c, ["setup", "--join"], dialogue) + refused.stderr + joined.stdout + joined.stderr
    for host, token in zip((b, c), tokens, strict=True):
        assert token not in shown
        assert (
            host.run("grep", "-rlF", "-f", "-", "etc", "log", host.data / "cluster.json", stdin=token).stdout
            == ""
        )

    for host in (b, c, a):
        typed(host, [word.replace(b.address, host.address) for word in prepare])
    wait_until_healthy(*servers)
    assert "3 of 3 reachable" in typed(a, ["cluster", "status"]).stdout
    assert c.request("GET", "/v1/site").json()["name"] == "Club"
    ledger.complete_post(c)
    ledger.check(*servers)
