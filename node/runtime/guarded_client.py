"""Calls URLs that users supplied, such as the addresses of photos in an archive of another network.

Such a URL could name a server in the operator's own network, so every request is HTTPS to a public address.
The address is checked after its name was resolved, and the connection goes to exactly that address: a name
could have another one a moment later. Redirects are checked in the same way. The operator can allow single
hosts of the own network with `outgoing.allowed_hosts`.

Nothing else in the node calls URLs, except those that are settings (`tests/test_layering.py`).
"""

import ipaddress
import re
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Mapping
from contextlib import aclosing, asynccontextmanager, suppress
from email.utils import parsedate_to_datetime
from itertools import zip_longest
from typing import TYPE_CHECKING, Final, NamedTuple, cast

import trio

from cluster.late_imports import LateModule
from node.runtime.own_authorities import allow_own_authorities

if TYPE_CHECKING:
    import httpcore
    import httpx
else:
    httpcore = LateModule("httpcore")
    httpx = LateModule("httpx")

URL_MAX: Final = 2048  # characters; longer ones are not usual
CONNECT_TIMEOUT_S: Final = 10.0  # for name and connection together, and again for the TLS handshake
STALL_TIMEOUT_S: Final = 20.0  # without a byte
REST_TIMEOUT_S: Final = 1.0  # for a body that nobody needs
TIMEOUT_S: Final = 30.0  # for a whole request, with its redirects
ANSWER_BYTES_MAX: Final = 64 << 10  # of a response that is kept in memory
REDIRECTS_MAX: Final = 3  # of a download; other requests follow none
ADDRESSES_MAX: Final = 4  # of a name that are tried
NEXT_ADDRESS_S: Final = 0.25  # until the next one is tried, too; as RFC 8305 recommends
CONNECTIONS_MAX: Final = 20
IDLE_CONNECTIONS_PART: Final = 4  # a fourth of them may be idle
IDLE_S: Final = 15.0
REDIRECTS: Final = frozenset({301, 302, 303, 307, 308})
PORTS: Final = {"https": 443, "http": 80}
_HOST: Final = re.compile(r"[a-z0-9._:-]{1,253}")  # or an address
_UNICAST: Final = ipaddress.IPv6Network("2000::/3")  # all other IPv6 addresses have special purposes
_NAT64: Final = ipaddress.IPv6Network("64:ff9b::/96")  # the last four bytes are an IPv4 address

Resolve = Callable[[str, int], Awaitable[list[str]]]
Connect = Callable[[str, int], Awaitable["httpcore.AsyncNetworkStream"]]


class UrlNotAllowed(Exception):
    """The URL is invalid or must not be called; another attempt is useless."""


class RequestFailed(Exception):
    """There was no complete response. Another attempt may succeed."""


class ResponseTooLarge(RequestFailed):
    """The body exceeds the caller's limit."""


class Reply(NamedTuple):
    """A response whose body arrives with `chunks`, which raises RequestFailed."""

    status: int
    headers: dict[str, str]  # names in lower case
    chunks: AsyncIterator[bytes]


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes


class GuardedClient:
    """One per node. Connections are kept for some seconds, so many requests to one server are quick."""

    def __init__(
        self,
        allowed_hosts: Iterable[str] = (),
        *,
        resolve: Resolve | None = None,
        connect: Connect | None = None,
        create_tls: Callable[[], ssl.SSLContext] | None = None,
        connections_max: int = CONNECTIONS_MAX,
    ) -> None:
        """`allowed_hosts`: HOST or HOST:PORT, which may have private addresses and use plain HTTP. Tests pass
        the functions, to connect to nothing but their own servers."""
        self._connections_max = connections_max
        self._network = _CheckedNetwork(frozenset(map(str.lower, allowed_hosts)), resolve, connect)
        self._create_tls = create_tls or default_tls
        self._pool: httpcore.AsyncConnectionPool | None = None

    async def call(
        self,
        method: str,
        url: str,
        *,
        headers: Mapping[str, str] | None = None,
        content: bytes = b"",
        bytes_max: int = ANSWER_BYTES_MAX,
        timeout_s: float = TIMEOUT_S,
    ) -> Answer:
        """Send a request and return the whole response, of any status. Follows no redirects. Raises
        UrlNotAllowed and RequestFailed."""
        async with self._stream(method, url, headers or {}, content, bytes_max, timeout_s, 0) as reply:
            body = b"".join([chunk async for chunk in reply.chunks])
            return Answer(reply.status, reply.headers, body)

    async def notify(
        self, url: str, *, headers: Mapping[str, str], content: bytes, timeout_s: float = TIMEOUT_S
    ) -> Answer:
        """POST something, and return the status and the headers of the response, whatever its body is. The
        body is only read if it is short and quick, because the connection can be used again then. Follows no
        redirects. Raises UrlNotAllowed and RequestFailed."""
        async with self._stream("POST", url, headers, content, ANSWER_BYTES_MAX, timeout_s, 0) as reply:
            with trio.move_on_after(REST_TIMEOUT_S), suppress(RequestFailed):
                async for _ in reply.chunks:
                    pass
            return Answer(reply.status, reply.headers, b"")

    @asynccontextmanager
    async def download(
        self, url: str, *, bytes_max: int, timeout_s: float = TIMEOUT_S
    ) -> AsyncGenerator[Reply]:
        """Request a file, and follow redirects. The timeout includes what the caller does with the chunks.
        Raises UrlNotAllowed and RequestFailed."""
        async with self._stream("GET", url, {}, b"", bytes_max, timeout_s, REDIRECTS_MAX) as reply:
            yield reply

    @asynccontextmanager
    async def get(
        self, url: str, headers: Mapping[str, str], bytes_max: int, timeout_s: float
    ) -> AsyncGenerator[Reply]:
        """Like `download`, for callers that check each redirect themselves."""
        async with self._stream("GET", url, headers, b"", bytes_max, timeout_s, 0) as reply:
            yield reply

    def check(self, url: str) -> None:
        """Raise UrlNotAllowed for a URL that can never be called. Whether its host has a public address is
        only checked when it is called."""
        self._parse(url)

    async def aclose(self) -> None:
        """Close idle connections."""
        if self._pool is not None:
            await self._pool.aclose()

    @asynccontextmanager
    async def _stream(
        self,
        method: str,
        url: str,
        headers: Mapping[str, str],
        content: bytes,
        bytes_max: int,
        timeout_s: float,
        redirects_max: int,
    ) -> AsyncGenerator[Reply]:
        if self._pool is None:
            await trio.to_thread.run_sync(lambda: (httpx.URL, httpcore.URL))  # imports both libraries
        target = self._parse(url)
        with trio.move_on_after(timeout_s) as scope:
            for _ in range(redirects_max + 1):
                response = await self._send(method, target, headers, content)
                try:
                    received = {
                        key.decode("latin-1").lower(): _text(value) for key, value in response.headers
                    }
                    if "link" in received:  # this header is often repeated
                        links = (value for key, value in response.headers if key.lower() == b"link")
                        received["link"] = ", ".join(map(_text, links))
                    if redirects_max and response.status in REDIRECTS and received.get("location"):
                        target = self._parse(received["location"], target)
                        continue
                    async with aclosing(_limited(response, received, bytes_max)) as chunks:
                        yield Reply(response.status, received, chunks)
                    return
                finally:
                    await response.aclose()
            raise RequestFailed(f"more than {redirects_max} redirects")
        if scope.cancelled_caught:
            raise RequestFailed(f"no complete response within {timeout_s:g} s")

    def _parse(self, url: str, base: httpx.URL | None = None) -> httpx.URL:
        if len(url) > URL_MAX:
            raise UrlNotAllowed(f"a URL of {len(url)} characters, at most {URL_MAX} are allowed")
        try:
            parsed = httpx.URL(url) if base is None else base.join(url)
        except (httpx.InvalidURL, ValueError) as error:
            raise UrlNotAllowed(f"not a URL: {error}") from None
        host = parsed.raw_host.decode("ascii")
        if parsed.scheme not in PORTS or not _HOST.fullmatch(host) or parsed.userinfo:
            raise UrlNotAllowed("expected a URL such as https://photos.example/path")
        port = parsed.port or PORTS[parsed.scheme]
        if parsed.scheme != "https" and not self._network.is_allowed(host, port):
            raise UrlNotAllowed("only https:// URLs are called, except for hosts in outgoing.allowed_hosts")
        return parsed

    async def _send(
        self, method: str, url: httpx.URL, headers: Mapping[str, str], content: bytes
    ) -> httpcore.Response:
        sent = {
            "Host": url.netloc.decode("ascii"),
            "User-Agent": "Heliograph",
            "Accept": "*/*",
            "Accept-Encoding": "identity",  # so that limits apply to what is received
            **({"Content-Length": str(len(content))} if content or method != "GET" else {}),
            **headers,
        }
        request = httpcore.Request(
            method,
            httpcore.URL(scheme=url.raw_scheme, host=url.raw_host, port=url.port, target=url.raw_path),
            headers=list(sent.items()),
            content=content,
            extensions={
                "timeout": {
                    "connect": CONNECT_TIMEOUT_S,
                    "read": STALL_TIMEOUT_S,
                    "write": STALL_TIMEOUT_S,
                    "pool": None,  # the timeout of the whole request applies
                }
            },
        )
        if self._pool is None:
            tls = await trio.to_thread.run_sync(self._create_tls)  # reads a file of 300 KB
            self._pool = self._pool or httpcore.AsyncConnectionPool(
                tls,
                max_connections=self._connections_max,
                max_keepalive_connections=self._connections_max // IDLE_CONNECTIONS_PART,
                keepalive_expiry=IDLE_S,
                network_backend=cast(httpcore.AsyncNetworkBackend, self._network),
            )
        try:
            return await self._pool.handle_async_request(request)
        except _errors() as error:
            raise RequestFailed(_reason(error)) from error


class _CheckedNetwork:
    """A network backend of httpcore that connects to the addresses of a name that may be called."""

    def __init__(self, allowed: frozenset[str], resolve: Resolve | None, connect: Connect | None) -> None:
        self._allowed = allowed
        self._resolve = resolve or _resolve
        self._connect = connect or (lambda address, port: httpcore.TrioBackend().connect_tcp(address, port))

    def is_allowed(self, host: str, port: int) -> bool:
        """Return whether the operator allows this host, whatever its address."""
        name = f"[{host}]" if ":" in host else host
        return f"{name}:{port}" in self._allowed or (port in PORTS.values() and name in self._allowed)

    async def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: str | None = None,
        socket_options: Iterable[httpcore.SOCKET_OPTION] | None = None,
    ) -> httpcore.AsyncNetworkStream:
        with trio.move_on_after(timeout or CONNECT_TIMEOUT_S):
            try:
                addresses = await self._resolve(host, port)
            except (OSError, UnicodeError) as error:
                raise httpcore.ConnectError(f"{host}: {error}") from error
            if not self.is_allowed(host, port):
                addresses = [address for address in addresses if is_public(address)]
                if not addresses:
                    raise UrlNotAllowed(f"{host} has no public address")
            return await self._connect_to_any(host, port, _alternating(addresses)[:ADDRESSES_MAX])
        raise httpcore.ConnectTimeout(f"{host}: no connection")

    async def _connect_to_any(
        self, host: str, port: int, addresses: list[str]
    ) -> httpcore.AsyncNetworkStream:
        """Try the next address if one fails or is slow, and use the first connection (RFC 8305)."""
        streams: list[httpcore.AsyncNetworkStream] = []
        errors: list[Exception] = []

        async def attempt(address: str, failed: trio.Event) -> None:
            try:
                streams.append(await self._connect(address, port))
                attempts.cancel_scope.cancel()
            except (httpcore.ConnectError, OSError) as error:
                errors.append(error)
                failed.set()

        try:
            async with trio.open_nursery() as attempts:
                for address in addresses:
                    failed = trio.Event()
                    attempts.start_soon(attempt, address, failed)
                    with trio.move_on_after(NEXT_ADDRESS_S):
                        await failed.wait()
            if streams:
                return streams.pop(0)
        finally:
            with trio.CancelScope(shield=True):
                for stream in streams:
                    await stream.aclose()
        raise httpcore.ConnectError(f"{host}: {errors[-1]}" if errors else f"{host} has no address")

    async def sleep(self, seconds: float) -> None:
        await trio.sleep(seconds)


def default_tls() -> ssl.SSLContext:
    """Load the certificates of the usual authorities. Several clients may share the result."""
    return allow_own_authorities(httpx.create_ssl_context())


def retry_after_s(headers: Mapping[str, str], now_s: float) -> float:
    """Return the time that a response's `Retry-After` asks for, in seconds or as a date; 0 without one."""
    value = headers.get("retry-after", "").strip()
    if value.isascii() and value.isdecimal():
        return int(value[:12])
    with suppress(ValueError, OverflowError):
        return max(0.0, parsedate_to_datetime(value).timestamp() - now_s)
    return 0


def is_public(address: str) -> bool:
    """Return whether an IP address belongs to the public internet, and to a single machine."""
    try:
        ip = ipaddress.ip_address(address)
    except ValueError:
        return False
    if isinstance(ip, ipaddress.IPv4Address):
        return ip.is_global and not ip.is_multicast and not ip.is_reserved
    if ip in _NAT64:
        return is_public(str(ipaddress.IPv4Address(int(ip) & 0xFFFFFFFF)))
    inner = ip.ipv4_mapped or ip.sixtofour
    if inner is not None:
        return is_public(str(inner))
    return ip in _UNICAST and ip.is_global


def _alternating(addresses: list[str]) -> list[str]:
    """IPv6 and IPv4 in turn, beginning as the resolver prefers: one of the two may not work at all."""
    families: dict[bool, list[str]] = {}
    for address in addresses:
        families.setdefault(":" in address, []).append(address)
    return [address for turn in zip_longest(*families.values()) for address in turn if address]


async def _resolve(host: str, port: int) -> list[str]:
    addresses = await trio.socket.getaddrinfo(host, port, type=trio.socket.SOCK_STREAM)
    return list(dict.fromkeys(str(address[0]) for *_, address in addresses))


async def _limited(
    response: httpcore.Response, headers: dict[str, str], bytes_max: int
) -> AsyncGenerator[bytes]:
    size = 0
    if headers.get("content-length", "").isdecimal() and int(headers["content-length"]) > bytes_max:
        raise ResponseTooLarge(f"a response of more than {bytes_max} bytes")
    try:
        async for chunk in response.aiter_stream():
            size += len(chunk)
            if size > bytes_max:
                raise ResponseTooLarge(f"a response of more than {bytes_max} bytes")
            yield chunk
    except _errors() as error:
        raise RequestFailed(_reason(error)) from error


def _errors() -> tuple[type[Exception], ...]:
    return httpcore.NetworkError, httpcore.TimeoutException, httpcore.ProtocolError


def _text(value: bytes) -> str:
    return value.decode("latin-1")


def _reason(error: Exception) -> str:
    return f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
