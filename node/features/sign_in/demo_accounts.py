"""The accounts that the sign-in page of a demo names.

`heliograph demo` writes them into its temporary data directories. No setting, route or backup creates that
file, so a real site has nothing to show.
"""

from ipaddress import ip_address
from pathlib import Path
from typing import Final

import msgspec

from node.http.request import Request
from node.runtime.public_urls import is_on_this_machine
from storage.directory import write_durably

FILE: Final = "demo.json"
PROXY_HEADERS: Final = ("forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-real-ip")


class DemoAccounts(msgspec.Struct, frozen=True):
    usernames: tuple[str, ...]
    password: str  # of all accounts
    admin: str | None

    def save(self, data: Path) -> None:
        write_durably(data / FILE, msgspec.json.encode(self))


def demo_accounts(data: Path) -> DemoAccounts | None:
    """Return the accounts of the demo with this data directory, or None for a real site."""
    try:
        return msgspec.json.decode((data / FILE).read_bytes(), type=DemoAccounts)
    except FileNotFoundError:
        return None


def is_local_visit(request: Request) -> bool:
    """Return whether the browser runs on the node's machine. Proxies and tunnels connect from there too, so
    the requested host and their headers also count."""
    return (
        bool(request.peer)
        and ip_address(request.peer).is_loopback
        and is_on_this_machine(f"http://{request.header('host') or ''}")
        and not any(map(request.header, PROXY_HEADERS))
    )
