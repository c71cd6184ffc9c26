"""The `host:port` at which a node is reached, and what to do if it is not; pure."""

from ipaddress import ip_address


def split(address: str) -> tuple[str, int]:
    """Parse `host:port`, or `[IPv6 address]:port`. Raises OSError."""
    host, _, port = address.rpartition(":")
    if not host or not port.isascii() or not port.isdigit() or len(port) > 5 or int(port) > 65535:
        raise OSError(f"{address!r} is not host:port")
    return host.removeprefix("[").removesuffix("]"), int(port)


def join(host: str, port: int | str) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def is_name(address: str) -> bool:
    """Return whether the address has a host that must be looked up."""
    try:
        ip_address(split(address)[0])
    except OSError:
        return False
    except ValueError:
        return True
    return False


def is_local(address: str) -> bool:
    """Return whether the address leads every machine to itself, as 127.0.0.1 and 0.0.0.0 do."""
    try:
        host = split(address)[0]
        return host == "localhost" or ip_address(host).is_loopback or ip_address(host).is_unspecified
    except (OSError, ValueError):
        return False


def remedy(address: str) -> str:
    """Say what to do for a running node that others cannot reach at this address."""
    if is_local(address):
        return (
            f"{address} leads every machine to itself: start the node with --cluster ADDRESS:PORT, or set "
            "cluster.advertise, with an address that the other machines can reach"
        )
    words = f"Open TCP port {address.rpartition(':')[2]} in every firewall on the way"
    if is_name(address):
        return (
            f"{words}, and check the name: if that machine's /etc/hosts maps it to 127.0.1.1, set "
            "cluster.host to 0.0.0.0 and cluster.advertise to the name"
        )
    return f"{words}, and check cluster.host and cluster.advertise"
