"""A network of test hosts that run nodes on the default ports. All calls block.

    a.test 10.77.0.11 ──┐            ┌── names    10.77.0.2: dnsmasq; 10.77.0.3 drops all queries
    b.test 10.77.0.12 ──┼── switch ──┤
    c.test 10.77.0.13 ──┘            └── clients  10.77.0.4

Each of them, the switch too, is a `Namespace`. No host has a route to any other network.
"""

import json
import signal
import ssl
import sys
import time
from contextlib import suppress

import httpx

from tests.crash.node_process import EASY, ROOT, NodeEnded
from tests.hosts.namespaces import Namespace, kill_group
from tests.node.node_fixture import NO_LIMITS_FOR_NEW_ACCOUNTS

SUBNET = "10.77.0"
NAME_SERVER, SILENT_NAME_SERVER, CLIENTS = f"{SUBNET}.2", f"{SUBNET}.3", f"{SUBNET}.4"
FIRST_HOST = 11  # the last part of its address
HTTP_PORT, ADMIN_PORT, PEER_PORT = 8000, 8001, 8002
HELIOGRAPH = (sys.executable, "-m", "tests.crash.heliograph")
WAIT_TIMEOUT_S = 120.0  # so that a hang fails the test
SETTINGS = (
    *EASY,
    *NO_LIMITS_FOR_NEW_ACCOUNTS,
    "accounts.access_token_s=86400",
    "feed.cache_bytes=8388608",
    "storage.map_bytes=8589934592",
    "http.processes=1",
    "http.graceful_s=3",
    "http.host=0.0.0.0",
    "cluster.host=0.0.0.0",
)
# Without it, httpx would load the system's certificates for each request.
NO_CERTIFICATES = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def wait_until(condition, what="", within_s=WAIT_TIMEOUT_S):
    """Return the first true result of `condition()`. A failed assertion or request counts as false."""
    deadline = time.monotonic() + within_s
    while True:
        try:
            if last := condition():
                return last
        except (AssertionError, httpx.TransportError) as error:
            last = error
        assert time.monotonic() < deadline, f"waited {within_s:.0f} s for {what or condition}: {last!r}"
        time.sleep(0.2)


def _request(method, url, timeout=WAIT_TIMEOUT_S, **request):
    return httpx.request(method, url, trust_env=False, verify=NO_CERTIFICATES, timeout=timeout, **request)


class Host(Namespace):
    """A machine at the switch. `settings` and `root`, the source tree, apply to each start of its node."""

    def __init__(self, network, name, address):
        super().__init__(name, network.folder / name)
        self.network, self.address, self.dns_name = network, address, f"{name}.test"
        self.port = f"to-{name}"  # its interface at the switch
        self.data, self.log_file = self.folder / "data", self.folder / "node.log"
        self.settings = dict(setting.split("=", 1) for setting in SETTINGS)
        self.settings["cluster.advertise"] = f"{self.dns_name}:{PEER_PORT}"
        self.root = ROOT
        self.process = None
        self._log_start = 0

    def plug_in(self):
        self.network.switch.shell(
            f"ip link add name {self.port} type veth peer name eth0 netns {self.pid};"
            f"ip link set dev {self.port} master switch up"
        )
        # With segmentation offload, filters and queues would see packets of up to 64 KB.
        self.shell(f"ip link set dev eth0 gso_max_segs 1 up; ip address add {self.address}/24 dev eth0")
        self.set_name_servers(NAME_SERVER)

    # --- the node --------------------------------------------------------------------------------------
    def _environment(self, env):
        return {"HELIOGRAPH_DATA": str(self.data), "PYTHONPATH": str(self.root), **(env or {})}

    def heliograph(self, *words, env=None, stdin=""):
        """Run `heliograph WORDS` on this host's data, and return its `returncode`, `stdout` and `stderr`."""
        return self.run(*HELIOGRAPH, *words, cwd=self.root, env=self._environment(env), stdin=stdin)

    def output_of(self, *words):
        """Run `heliograph WORDS`, which must succeed, and return its output."""
        done = self.heliograph(*words)
        assert done.returncode == 0, f"{self.name}: {words}: {done.stdout}{done.stderr}"
        return done.stdout

    def start(self, *words, settings=None, env=None, wait=True):
        """Run `heliograph node run WORDS`. `settings` apply to this start only, and None selects a default.
        With `wait`, returns when the node serves, and raises NodeEnded if it exits before."""
        assert not self.is_running
        chosen = {**self.settings, **(settings or {})}
        flags = [f"--set={name}={value}" for name, value in chosen.items() if value is not None]
        self._log_start = self.log_file.stat().st_size if self.log_file.exists() else 0
        command = (*HELIOGRAPH, "node", "run", "--data", self.data, *flags, *words)
        self.process = self.spawn(*command, log=self.log_file, cwd=self.root, env=self._environment(env))
        if wait:
            wait_until(self._serves, f"the start of {self.name}")

    def _serves(self):
        if not self.is_running:
            raise NodeEnded(f"{self.name}: exit {self.process.returncode}: {self.log()[-2000:]}")
        return self.events("serving")

    @property
    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def stop(self):
        """Stop the node as systemd does, and return its exit status."""
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(WAIT_TIMEOUT_S)

    def kill(self):
        kill_group(self.process)

    def log(self):
        """Return the node's output since its last start. `log_file` has that of all starts."""
        return self.log_file.read_bytes()[self._log_start :].decode(errors="replace")

    def events(self, name):
        """Return the fields of each line of `log` with this event."""
        lines = []
        for line in self.log().splitlines():
            with suppress(ValueError):
                lines.append(json.loads(line))
        return [fields for fields in lines if isinstance(fields, dict) and fields.get("event") == name]

    def request(self, method, path, **request):
        """Send one request from the clients' host, with the arguments of httpx, and return the response."""
        url = f"http://{self.address}:{HTTP_PORT}{path}"
        return self.network.clients.call(_request, method, url, **request)

    def admin(self, method, path, **request):
        """Send one request from this host to its admin listener, and return the response."""
        headers = {"Authorization": f"Bearer {(self.data / 'keys' / 'admin.token').read_text().strip()}"}
        return self.call(_request, method, f"http://127.0.0.1:{ADMIN_PORT}{path}", headers=headers, **request)

    def status(self):
        """Return the cluster's status as this node sees it."""
        response = self.admin("GET", "/v1/admin/cluster/status")
        assert response.status_code == 200, response.text
        return response.json()

    # --- faults ----------------------------------------------------------------------------------------
    def firewall(self, *, incoming=(), outgoing=()):
        """Replace this host's nftables rules, such as "tcp dport 8002 drop". Without rules, it is open."""
        # Connections are tracked only while a rule needs it, and an untracked one would later count as new.
        chains = {"input": ("ct state established counter", *incoming), "output": outgoing}
        _replace_table(self, "inet firewall", chains)

    def filter_at_switch(self, *rules):
        """Replace the rules for the packets from and to this host. Unlike with `firewall`, the sender gets no
        error for a dropped packet."""
        both = [f'{side} "{self.port}" {rule}' for rule in rules for side in ("iifname", "oifname")]
        _replace_table(self.network.switch, f"bridge {self.port}", {"forward": both})

    def drop_packets_above(self, size_bytes=1420):
        self.filter_at_switch(f"meta length > {size_bytes} drop")

    def cut_off(self, *others):
        """Drop all packets between this host and `others`, or all its packets if there are none."""
        rules = [f"ip {side} {other.address} drop" for other in others for side in ("saddr", "daddr")]
        self.filter_at_switch(*(rules or ["drop"]))

    def limit_bandwidth(self, mbit_per_s):
        """Limit each direction. None removes the limit."""
        queue = f"tbf rate {mbit_per_s}mbit burst 32kb latency 200ms" if mbit_per_s else "pfifo"
        self.shell(f"tc qdisc replace dev eth0 root {queue}")
        self.network.switch.shell(f"tc qdisc replace dev {self.port} root {queue}")

    def heal(self):
        """Remove all rules and the limit of the bandwidth."""
        self.firewall()
        self.filter_at_switch()
        self.limit_bandwidth(None)

    def change_address(self, address=None, *, update_name=True):
        """Move to `address`, by default the present one plus 100."""
        address = address or f"{SUBNET}.{int(self.address.rpartition('.')[2]) + 100}"
        self.shell(f"ip address del {self.address}/24 dev eth0; ip address add {address}/24 dev eth0")
        self.address = address
        if update_name:
            self.network.set_name(self.dns_name, address)


def _replace_table(namespace, table, chains):
    lines = [f"add table {table}", f"flush table {table}"]
    for hook, rules in chains.items():
        lines.append(f"add chain {table} {hook} {{ type filter hook {hook} priority 0; }}")
        lines += [f"add rule {table} {hook} {rule}" for rule in rules]
    namespace.shell("nft -f -", stdin="\n".join(lines) + "\n")


class Network:
    """The switch, the name server and the clients' host. The fixture `network` opens and closes it."""

    def __init__(self, folder):
        self.folder = folder
        self.hosts = []  # those of `add_host`
        self._namespaces = []
        self._addresses = {}  # by DNS name

    def open(self):
        self.switch = Namespace("switch", self.folder / "switch")
        self._namespaces.append(self.switch)
        self.switch.shell("ip link add name switch up type bridge")
        self.clients = self._plug_in("clients", CLIENTS)
        self.names = self._plug_in("names", NAME_SERVER)
        self.names.shell(f"ip address add {SILENT_NAME_SERVER}/24 dev eth0; touch records")
        self.names.firewall(incoming=[f"ip daddr {SILENT_NAME_SERVER} drop"])
        self._dnsmasq = self.names.spawn(
            *("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"),
            f"--addn-hosts={self.names.folder / 'records'}",
            log=self.names.folder / "dnsmasq.log",
        )
        wait_until(self._records_read, "dnsmasq")

    def _plug_in(self, name, address):
        host = Host(self, name, address)
        self._namespaces.append(host)
        host.plug_in()
        host.firewall()
        return host

    def _records_read(self):
        return (self.names.folder / "dnsmasq.log").read_text().count("/records - ")

    def set_name(self, dns_name, address):
        """Change a record of the name server. None deletes it."""
        self._addresses[dns_name] = address
        records = [f"{address} {name}\n" for name, address in self._addresses.items() if address]
        (self.names.folder / "records").write_text("".join(records))
        before = self._records_read()
        self._dnsmasq.send_signal(signal.SIGHUP)
        wait_until(lambda: self._records_read() > before, "dnsmasq")

    def add_host(self, name=None):
        """Return a new host without a node. The names are a, b, c and so on."""
        number = len(self.hosts)
        host = self._plug_in(name or chr(ord("a") + number), f"{SUBNET}.{FIRST_HOST + number}")
        self.hosts.append(host)
        self.set_name(host.dns_name, host.address)
        return host

    def add_hosts(self, count):
        return [self.add_host() for _ in range(count)]

    def close(self):
        for namespace in reversed(self._namespaces):
            namespace.close()


def invitation(member):
    return wait_until(lambda: member.output_of("cluster", "invite").strip(), "an invitation")


def form_cluster(first, *others):
    """Start a node on each host. Returns when they are a healthy cluster."""
    first.start()
    first.output_of("cluster", "init")
    for host in others:
        host.start("--join", invitation(first))
    wait_until_healthy(first, *others)


def wait_until_healthy(*hosts):
    def is_healthy():
        for host in hosts:
            status = host.status()
            assert status["healthy"], f"{host.name}: {status['words']}"
            assert host.request("GET", "/readyz").status_code == 200, f"{host.name} is not ready"
        return True

    wait_until(is_healthy, "a healthy cluster")
