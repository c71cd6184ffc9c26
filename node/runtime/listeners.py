"""Opens the sockets on which the node accepts connections: of clients, admins and other nodes. Says how
many open files they need, for the node itself, for `doctor`, and for its service."""

import fcntl
import resource
import socket
from contextlib import suppress
from typing import Final

import trio
from msgspec.structs import replace

from cluster.peers import addresses
from node.runtime.settings import Settings

BACKLOG: Final = 1024  # connections that the kernel queues until they are accepted
SPARE_FILES: Final = 512  # for files, LMDB and peers, in addition to one per connection
PLAIN_CONNECTIONS_MAX: Final = 256  # next to HTTPS; each lasts for one short request
FITTED_LIMITS: Final = ("http.connections_max", "http.event_streams_max", "kafka.connections_max")
FITTED_PERMILLE_MIN: Final = 5  # of a default; with fewer than 50 connections, a node is of no use
WILDCARD_HOSTS: Final = frozenset({"0.0.0.0", "::", ""})  # to listen on; nobody can connect to them
SIOCGIFADDR: Final = 0x8915  # of netdevice(7)


class CannotListen(Exception):
    """The address is in use, does not belong to this machine, or cannot be reached by other nodes."""

    def __init__(self, host: str, port: int, error: OSError) -> None:
        at = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        reason = error.strerror or str(error)
        if isinstance(error, PermissionError):
            reason += " (ports below 1024 need root, or the service that `heliograph setup` installs)"
        super().__init__(f"cannot listen on {at if host else f'port {port}'}: {reason}")


async def open_listeners(host: str, port: int) -> list[trio.SocketListener]:
    """An empty `host` means all addresses, of IPv4 and IPv6. Raises CannotListen."""
    try:
        return await trio.open_tcp_listeners(port, host=host or None, backlog=BACKLOG)
    except OSError as error:
        raise CannotListen(host, port, error) from error


async def check_free(host: str, port: int) -> None:
    """Check the address before a slow start, or one that uses up an invitation. Raises CannotListen."""
    for listener in await open_listeners(host, port):
        listener.socket.close()


def reachable_host(host: str, settings: Settings, *, is_container: bool) -> str:
    """Return the host for links to a listener. In place of a wildcard, that is the host at which other nodes
    reach this one, or else the address of the first network interface. A container's interfaces and short
    name mean nothing outside of it."""
    if host not in WILDCARD_HOSTS:
        return host
    cluster = settings.cluster
    for_peers = cluster.advertise or addresses.join(cluster.host or "::", cluster.port)
    if not addresses.is_local(for_peers) and not (host == "0.0.0.0" and for_peers.startswith("[")):
        peer_host = addresses.split(for_peers)[0]
        if not is_container or "." in peer_host or ":" in peer_host:
            return peer_host
    if is_container:
        return "localhost"
    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        for _, name in sorted(socket.if_nameindex()):
            with suppress(OSError):  # it has no address
                ifreq = fcntl.ioctl(sock, SIOCGIFADDR, name.encode().ljust(40, b"\0"))
                found = socket.inet_ntoa(ifreq[20:24])
                if not found.startswith(("127.", "169.254.")):
                    return found
    return "localhost"


def expected_url(settings: Settings, *, is_container: bool) -> str:
    """Return the URL that a node with these settings has in its links."""
    http = settings.http
    address = addresses.join(reachable_host(http.host, settings, is_container=is_container), http.port)
    return http.public_url or f"{'https' if http.tls_cert else 'http'}://{address}"


def files_needed(settings: Settings) -> int:
    """Return the open files of a node whose listeners are all at their limits."""
    http, kafka = settings.http, settings.kafka
    needed = http.connections_max + http.event_streams_max + SPARE_FILES
    if http.tls_cert or settings.acme.domain:
        needed += http.connections_max  # Each connection that a reader process relays has a socket.
    if settings.acme.domain:
        needed += PLAIN_CONNECTIONS_MAX
    return needed + (kafka.connections_max if kafka.enabled else 0)


def fitted_to_files(settings: Settings, allowed: int) -> Settings:
    """Return the settings with the default limits on connections lowered evenly, as far as is needed for this
    many open files. Limits that the operator has set stay. If lowering does not suffice, nothing changes."""
    for permille in range(1000, FITTED_PERMILLE_MIN - 1, -1):
        fitted = settings
        for key in FITTED_LIMITS:
            section_name, name = key.split(".")
            section = getattr(fitted, section_name)
            limit = getattr(section, name)
            if key not in settings.sources and limit == getattr(type(section)(), name):
                section = replace(section, **{name: limit * permille // 1000})
                fitted = replace(fitted, **{section_name: section})
        if files_needed(fitted) <= allowed:
            return fitted
    return settings


def allow_files(needed: int) -> int:
    """Raise the soft limit as far as is needed and the hard limit allows. Returns how many are allowed."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= needed:
        return needed
    allowed = needed if hard == resource.RLIM_INFINITY else min(needed, hard)
    resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, hard))
    return allowed
