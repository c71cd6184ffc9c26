"""`heliograph demo --nodes 3`: runs the demo on a cluster of several nodes, each in its own process.

The demo starts, joins and inspects the nodes with the commands that an operator would type. It prints
commands to kill a node and start it again. When the demo ends, it stops its nodes and deletes their data.
"""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Sequence
from ipaddress import ip_address
from pathlib import Path
from typing import Any, Final, NamedTuple

import httpx

from cli.client.admin_client import Target, admin
from cli.client.output import Failure, called, note, print_table
from storage import presence

START_TIMEOUT_S: Final = 60.0  # until a node serves
HEALTHY_TIMEOUT_S: Final = 120.0  # until all replicas are up to date
STOP_TIMEOUT_S: Final = 20.0  # until a node has stopped by itself
POLL_INTERVAL_S: Final = 0.1
PROGRAM: Final = "from cli.main import main; main(prog_name='heliograph')"


class DemoNode(NamedTuple):
    number: int
    data: Path
    config: Path
    log: Path
    url: str
    process: subprocess.Popen[bytes]

    @property
    def target(self) -> Target:
        return Target(self.data, None, None)

    @property
    def start(self) -> str:
        """The command that starts the node again."""
        return f"{called()} node run --data {self.data} --config {self.config}"


class DemoCluster:
    """The nodes of the demo. Methods block; `close` leaves no process behind."""

    def __init__(self, folder: Path, host: str, port: int, flags: Sequence[str]) -> None:
        self.nodes: list[DemoNode] = []
        self._folder = folder
        self._host = host
        self._port = port  # of the first node; 0: free ports
        self._flags = flags
        self._closed = False

    def grow(self, count: int) -> None:
        """Start and join `count` nodes. Raises Failure."""
        self._check_free(count)
        note(f"starting node 1 of {count}")
        first = self._begin(1)
        with admin(first.target) as client:
            client.post("/v1/admin/cluster/init", dict)
            for number in range(2, count + 1):
                note(f"starting node {number} of {count}")
                invited: dict[str, Any] = client.post("/v1/admin/cluster/invitations", dict)
                self._begin(number, "--join", invited["token"])
            note("waiting until all nodes have all data")
            self._wait_until_healthy()

    def _check_free(self, count: int) -> None:
        """Check that the ports are free: another node on one of them would answer instead of ours."""
        for port in range(self._port, self._port + count) if self._port else ():
            try:
                socket.create_server((self._host, port)).close()
            except OSError as error:
                why = os.strerror(error.errno or 0)  # the message of create_server is very long
                raise Failure(
                    f"cannot listen on {self._host}:{port}: {why}; {count} nodes use the ports from "
                    f"{self._port} on; --http selects others"
                ) from None

    def _begin(self, number: int, *words: str) -> DemoNode:
        port = self._port + number - 1 if self._port else _free_port(self._host)
        name = f"node{number}"
        data, config, log = (self._folder / (name + ending) for ending in ("", ".toml", ".log"))
        flags = [*self._flags, f"http.host={self._host}", f"http.port={port}"]
        config.write_text(_settings(flags), encoding="utf-8")
        command = [sys.executable, "-c", PROGRAM, "node", "run", "--data", str(data), "--config", str(config)]
        with open(log, "ab") as file:
            # Each node gets its own session: Ctrl-C in the terminal ends the demo, which then ends its nodes.
            process = subprocess.Popen([*command, *words], stderr=file, stdout=file, start_new_session=True)
        node = DemoNode(number, data, config, log, f"http://{self._host}:{port}", process)
        self.nodes.append(node)
        if self._closed:  # closed from another thread during the start
            process.kill()
        self._wait_until_served(node)
        return node

    def _wait_until_served(self, node: DemoNode) -> None:
        addresses = node.data / "keys" / "addresses.json"  # written a moment after the listeners have opened
        for _ in range(round(START_TIMEOUT_S / POLL_INTERVAL_S)):
            try:
                if httpx.get(f"{node.url}/healthz", trust_env=False).is_success and presence.exists(
                    addresses
                ):
                    return
            except httpx.TransportError:
                pass  # not listening yet, or ended: the next line finds out
            try:
                node.process.wait(POLL_INTERVAL_S)
            except subprocess.TimeoutExpired:
                continue
            raise Failure(_last_message(node.log))
        raise Failure(f"node {node.number} did not start within {START_TIMEOUT_S:.0f} s; see {node.log}")

    def _wait_until_healthy(self) -> None:
        with admin(self.nodes[0].target) as client:
            for _ in range(round(HEALTHY_TIMEOUT_S / POLL_INTERVAL_S)):
                status: dict[str, Any] = client.get("/v1/admin/cluster/status", dict)
                if status["healthy"] and status["nodes"] == len(self.nodes):
                    return
                time.sleep(POLL_INTERVAL_S)
        raise Failure(f"the cluster was not ready within {HEALTHY_TIMEOUT_S:.0f} s: {status['words']}")

    def make_admin(self, username: str) -> None:
        """Make a user an admin. Only if nobody else can reach the nodes, because the demo's password is
        public."""
        if not self._is_local:
            return
        with admin(self.nodes[0].target) as client:
            account: dict[str, Any] = client.get(f"/v1/admin/accounts/by-name/{username}", dict)
            client.post(f"/v1/admin/accounts/{account['id']}/role", dict, {"role": "admin"})

    def show_accounts(self, usernames: tuple[str, ...], password: str) -> None:
        for node in self.nodes:
            show_accounts(node.data, self._host, usernames, password)

    def facts(self) -> list[dict[str, Any]]:
        return [{"url": node.url, "data": str(node.data), "pid": node.process.pid} for node in self.nodes]

    def print_commands(self, operator: str) -> None:
        """Print commands to try; `operator` is an admin."""
        rows = [(node.number, node.url, node.process.pid, node.data) for node in self.nodes]
        print_table(("node", "address", "process", "data"), rows)
        sys.stdout.flush()
        first, last = self.nodes[0], self.nodes[-1]
        note(
            f"""
  Every node serves all users. Kill one, then read and post on another:
    kill -9 {last.process.pid}
    {called()} cluster status --data {first.data} --watch

  Or watch it in a browser, signed in as {operator}: {first.url}/admin/cluster
{self._how_to_be_admin(operator)}
  Start it again:
    {last.start}
"""
        )

    @property
    def _is_local(self) -> bool:
        return is_local(self._host)

    def _how_to_be_admin(self, operator: str) -> str:
        if self._is_local:
            return ""
        return f"    {called()} account role {operator} --role admin --data {self.nodes[0].data}\n"

    def close(self) -> None:
        self._closed = True
        for node in self.nodes:
            for pid in {node.process.pid, _holder(node.data)} - {0}:
                _send(pid, signal.SIGTERM)
        for node in self.nodes:
            try:
                node.process.wait(STOP_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                node.process.kill()
                node.process.wait()


def _settings(flags: Sequence[str]) -> str:
    """Return the settings as a --config file, so that a node can be started again without further flags."""
    from node.runtime.settings_sources import load

    given = load(flags=[*flags, "admin.port=0", f"cluster.port={_free_port('127.0.0.1')}"], environment={})
    lines: list[str] = []
    for section in ("http", "admin", "cluster", "media", "limits", "web"):
        keys = [key for key in given.sources if key.startswith(section + ".")]
        lines.append(f"[{section}]")
        for key in keys:
            name = key.partition(".")[2]
            value = getattr(getattr(given, section), name)
            lines.append(f"{name} = {json.dumps(value, ensure_ascii=False)}")
    return "\n".join(lines) + "\n"


def _free_port(host: str) -> int:
    with socket.create_server((host, 0)) as listener:
        port: int = listener.getsockname()[1]
        return port


def _holder(data: Path) -> int:
    """Return the process that runs on the directory now, so that a node started again by hand is stopped,
    too."""
    try:
        return int((data / "lock").read_text())
    except (OSError, ValueError):
        return 0


def _send(pid: int, number: signal.Signals) -> None:
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        return


def _last_message(log: Path) -> str:
    lines = log.read_text(errors="replace").splitlines()
    words = [line.removeprefix("Error: ") for line in lines if line.startswith("Error: ")]
    return (words or lines or ["a node stopped without a message"])[-1]


def show_accounts(data: Path, host: str, usernames: tuple[str, ...], password: str) -> None:
    """Name the accounts on a node's sign-in page. The first one is the admin of a local demo."""
    from node.features.sign_in.demo_accounts import DemoAccounts

    DemoAccounts(usernames, password, admin=usernames[0] if is_local(host) else None).save(data)


def is_local(host: str) -> bool:
    """Return whether only this machine can reach the host."""
    return all(ip_address(info[4][0]).is_loopback for info in socket.getaddrinfo(host, None))
