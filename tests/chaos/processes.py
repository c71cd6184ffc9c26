"""The nodes of a cluster as separate processes, which are started and joined with the commands for
operators."""

import json
import shutil
import signal
import socket
import subprocess
import time

import httpx
import trio

from tests.chaos.proxy import LinkProxy
from tests.crash.node_process import ROOT, NodeProcess, program_of
from tests.proof_scale import IS_SMALL

HELIOGRAPH = program_of(ROOT)
REQUEST_TIMEOUT_S = 120.0  # timeout of the admin listener, which also computes digests of all data
COMMAND_TIMEOUT_S = 60.0  # timeout of a command, so that a hang fails the test
QUICK = (
    "accounts.access_token_s=86400",  # so that no user has to sign in again after half an hour
    "http.graceful_s=3",
    "feed.cache_bytes=8388608",
    "storage.map_bytes=8589934592",
)
# Why a plan cannot be applied for the moment: others have changed the layout, or a leader is being elected.
PASSING = ("have changed since", "was computed from version", "(unavailable)", "(outcome_unknown)")


class CommandFailed(Exception):
    """A command for operators failed. The message contains its output."""


def heliograph(*words, root=ROOT):
    """Run `heliograph WORDS` from the source tree `root` and return its output. Blocking. Raises
    CommandFailed."""
    command = [*program_of(root), *map(str, words)]
    done = subprocess.run(command, capture_output=True, text=True, cwd=root, timeout=COMMAND_TIMEOUT_S)
    if done.returncode:
        raise CommandFailed(f"heliograph {' '.join(map(str, words))}: {done.returncode}: {done.stderr}")
    return done.stdout


def free_port():
    """Return a port on which a server can listen. A closed connection lingers on it, so for a minute the
    system does not choose it for another socket."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()):
        listener.accept()[0].close()
        return listener.getsockname()[1]


class Node:
    """One node, which may be running, suspended or stopped. It keeps its number; after the loss of its disk,
    it gets a new one."""

    def __init__(self, number, data, port, proxy_port, root=ROOT):
        self.number, self.data = number, data
        self.port = port  # the port on which the node listens to peers
        self.proxy_port = proxy_port  # the port of the proxy, to which the other nodes connect
        self.process = None  # set when the node serves requests
        self.running = None  # set when the process exists, because a joining node sends data before it serves
        self.stopped = False  # with SIGSTOP
        self.root = root  # the source tree that the node runs
        self.settings = ()  # of this node alone

    @property
    def pid(self):
        return self.running.pid if self.running is not None and self.running.poll() is None else None

    @property
    def url(self):
        return self.process.url

    @property
    def up(self):
        """Return whether the node can respond."""
        serves = self.process is not None and self.process.process is self.running
        return serves and self.pid is not None and not self.stopped

    def start(self, *words, flags=()):
        """Start the process. Blocking. Raises NodeEnded."""
        self.stopped = False
        has_reader = self.root == ROOT and (self.number == 1 or not IS_SMALL)
        own = ("http.processes=2",) if has_reader else ()
        settings = (
            *(*QUICK, *own, f"cluster.advertise=127.0.0.1:{self.proxy_port}"),
            *(*self.settings, *flags),
        )
        words = ("--cluster", f"127.0.0.1:{self.port}", *words)
        # Replicas must stay equal although their sets have different orders.
        env = {"PYTHONHASHSEED": "2"} if self.number == 2 else {}
        self.process = NodeProcess(
            self.data, *settings, env=env, words=words, spawned=self._spawned, root=self.root
        )
        return self.process

    def _spawned(self, running):
        self.running = running

    def kill(self):
        if self.process is not None:
            if self.stopped:
                self.resume()
            self.process.kill()

    def freeze(self):
        self.process.process.send_signal(signal.SIGSTOP)
        self.stopped = True

    def resume(self):
        self.process.process.send_signal(signal.SIGCONT)
        self.stopped = False

    def ask(self, method, path, **request):
        """Send a request to the admin listener and return the JSON of the response. Blocking."""
        token = (self.data / "keys" / "admin.token").read_text().strip()
        headers = {"Authorization": f"Bearer {token}"}
        url = f"{self.process.admin_url}{path}"
        answer = httpx.request(
            method, url, headers=headers, trust_env=False, timeout=REQUEST_TIMEOUT_S, **request
        )
        assert answer.status_code < 300, f"{path}: {answer.status_code} {answer.text}"
        return answer.json() if answer.content else None

    def command(self, *words):
        return heliograph(*words, "--data", self.data, root=self.root)

    def status(self):
        return self.ask("GET", "/v1/admin/cluster/status")


class Cluster:
    """Nodes that are connected through proxies. Methods that start a node or send a request are blocking, so
    call them in threads."""

    def __init__(self, folder, flags=(), root=ROOT):
        self.folder = folder
        self.root = root  # the source tree of new nodes
        self.flags = flags
        self.nodes = {}
        self.proxy = LinkProxy(lambda: {number: node.pid for number, node in self.nodes.items()})
        self._listeners = []

    async def run(self, *, task_status=trio.TASK_STATUS_IGNORED):
        """Transfer the data between the nodes until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            task_status.started()
            await trio.sleep_forever()

    async def add(self, data=None, settings=()):
        """Create a node with its proxy, but do not start it. `data` can select another directory."""
        number = max(self.nodes, default=0) + 1
        (listener,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
        proxy_port = listener.socket.getsockname()[1]
        node = Node(number, data or self.folder / f"node{number}", free_port(), proxy_port, self.root)
        node.settings = settings
        self.nodes[number] = node
        self._nursery.start_soon(self.proxy.serve, listener, number, node.port)
        return node

    async def found(self, settings=()):
        """Start the first node and found a cluster."""
        node = await self.add(settings=settings)
        await self.start(node)
        await _in_thread(node.command, "cluster", "init")
        return node

    async def join(self, by, data=None, settings=()):
        """Add a node with an invitation from `by`. `settings`: of this node alone."""
        token = (await self.commanded(by, "cluster", "invite")).strip()
        node = await self.add(data, settings)
        await _in_thread(lambda: node.start("--join", token, flags=self.flags))
        return node

    async def commanded(self, node, *words, within_s=COMMAND_TIMEOUT_S):
        """Run a command and return its output. It is repeated while groups elect leaders or a node receives
        its data."""
        with trio.fail_after(within_s):
            while True:
                try:
                    return await _in_thread(node.command, *words)
                except CommandFailed:
                    await trio.sleep(0.5)

    async def apply_layout(self, *staged):
        """Stage changes, each given as the words after `heliograph cluster`, and apply the next layout."""
        by = self.up[0]
        for words in staged:
            await self.commanded(by, "cluster", *words)
        with trio.fail_after(COMMAND_TIMEOUT_S):
            while True:
                planned = json.loads(await self.commanded(by, "cluster", "layout", "plan", "--json"))
                try:
                    return await _in_thread(by.command, "cluster", "layout", "apply", planned["version"])
                except CommandFailed as error:
                    if not any(reason in str(error) for reason in PASSING):
                        raise
                await trio.sleep(0.5)

    async def start(self, node):
        await _in_thread(lambda: node.start(flags=self.flags))

    @property
    def up(self):
        return [node for node in self.nodes.values() if node.up]

    def pairs(self, *nodes):
        """Return all pairs (from, to) between `nodes` and the others."""
        inside = {node.number for node in nodes}
        rest = set(self.nodes) - inside
        return [pair for one in inside for other in rest for pair in ((one, other), (other, one))]

    async def healthy(self, within_s=60.0, voters=None):
        """Return when every running node reports that each group has a leader and all replicas are up to
        date."""
        deadline = time.monotonic() + within_s
        found = []
        while True:
            found = []
            for node in self.up:
                try:
                    found.append(await _in_thread(node.status))
                except (httpx.TransportError, AssertionError) as error:
                    found.append({"healthy": False, "words": [repr(error)]})
                if not found[-1]["healthy"]:
                    break  # each status costs all nodes a report, while they are busy recovering
            if found and found[-1]["healthy"]:
                return found
            if time.monotonic() > deadline:
                raise AssertionError(
                    f"the cluster has not recovered after {within_s} s: "
                    + json.dumps([one["words"] for one in found] + found)[:6000]
                )
            await trio.sleep(0.2)

    def end(self):
        for node in self.nodes.values():
            node.kill()


async def _in_thread(work, *arguments):
    return await trio.to_thread.run_sync(work, *arguments)


def wipe(node):
    """Delete the node's disk with all data."""
    shutil.rmtree(node.data)
