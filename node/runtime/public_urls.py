"""Decides at which other URLs of a site clients may continue.

Nodes announce these URLs. Clients check them again, because they send their session there."""

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from ipaddress import ip_address
from urllib.parse import urlsplit


def alternatives(own: str, others: Iterable[str]) -> tuple[str, ...]:
    """Return the URLs of `others` that are as safe as `own`, and for the same clients: not without TLS if
    `own` has it, and on this machine only if `own` is."""
    here = _tls_and_locality(own)
    urls = dict.fromkeys(url.rstrip("/") for url in others)
    return tuple(
        url for url in urls if here and url != own.rstrip("/") and _is_alike(here, _tls_and_locality(url))
    )


def is_on_this_machine(url: str) -> bool:
    """Return whether only clients on the node's own machine can use this URL."""
    place = _tls_and_locality(url)
    return place is not None and place[1]


def _is_alike(own: tuple[bool, bool], other: tuple[bool, bool] | None) -> bool:
    return other is not None and other[0] >= own[0] and other[1] == own[1]


def _tls_and_locality(url: str) -> tuple[bool, bool] | None:
    """Return whether it has TLS, and whether it is on this machine; None if it is not the URL of a site."""
    try:
        parts = urlsplit(url)
        host = parts.hostname or ""
        is_plain = (
            not (parts.username or parts.query or parts.fragment) and url.isascii() and url.isprintable()
        )
    except ValueError:
        return None
    if parts.scheme not in ("http", "https") or not host or not is_plain:
        return None
    try:
        address = ip_address(host)
    except ValueError:
        return parts.scheme == "https", host == "localhost"
    if address.is_unspecified or address.is_link_local or address.is_multicast:
        return None
    return parts.scheme == "https", address.is_loopback


async def _no_urls() -> tuple[str, ...]:
    return ()


@dataclass
class SiteUrls:
    """Where clients reach the site."""

    own: str  # `http.public_url`, or else the listener's address once it is open
    others: Callable[[], Awaitable[tuple[str, ...]]] = _no_urls  # at which clients may continue
