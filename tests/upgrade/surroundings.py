"""Gives a node the same date and the same other servers in every run.

Stored data names its bucket and remote accounts by their URLs, and parts of it expire. So a node that makes
or opens such data knows its servers by fixed names, which lead to free ports on loopback, and has a clock of
its own. No other name resolves.

`environment` returns variables that make `tests/crash/heliograph.py` execute this file before the command. It
replaces only functions of the standard library, and so works with every release.
"""

import json
import os
import socket
import time

VARIABLE = "UPGRADE_SURROUNDINGS"


def environment(ports=None, shift_s=0):
    """`ports`: host name → the port of its server on loopback. `shift_s` is added to the clock."""
    return {"CRASH_PLANTED": __file__, VARIABLE: json.dumps([ports or {}, shift_s])}


def _shift_clock(shift_s):
    time_ns = time.time_ns
    time.time_ns = lambda: time_ns() + shift_s * 10**9
    time.time = lambda: time.time_ns() / 10**9


def _name_servers(ports):
    """Each name resolves to a loopback address of its own, by which `connect` finds the port."""
    addresses = {name: f"127.0.1.{number}" for number, name in enumerate(ports, 1)}
    servers = {addresses[name]: ("127.0.0.1", port) for name, port in ports.items()}
    getaddrinfo, connect = socket.getaddrinfo, socket.socket.connect

    def resolve(host, port, family=0, type=0, proto=0, flags=0):
        host = host.decode() if isinstance(host, bytes) else host
        address = addresses.get(host, host)
        return getaddrinfo(address, port, family, type, proto, flags | socket.AI_NUMERICHOST)

    socket.getaddrinfo = resolve
    socket.socket.connect = lambda self, address: connect(self, servers.get(address[0], address))


if __name__ in ("injected", "planted"):  # as `tests/crash/heliograph.py` calls it, now and in older releases
    _ports, _shift_s = json.loads(os.environ[VARIABLE])
    _name_servers(_ports)
    _shift_clock(_shift_s)
