"""Compares the CPU time of requests over plain HTTP/1.1, HTTP/1.1 with TLS and HTTP/2 with TLS, and measures
a whole visit.

Two nodes on the same core have the same data, and one of them has a certificate. Short rounds alternate
between the protocols, so that a slow moment affects all of them.
"""

import itertools
import os
import re
import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec

from bench.cases.feed_http import CONNECTIONS, PAGE, WARM_PAGES, browser_requests, signed_requests
from bench.cases.serve_media import call_api, download, post_photo, publish
from bench.clients.connections import NAMES, Client, Connection, Protocol, fetch
from bench.clients.exchanges import Exchange
from bench.clients.load import Batches, request
from bench.clients.open_load import path_of
from bench.clients.upload_load import MAGIC
from bench.comparison import finish_start, settle
from bench.content import bench_data
from bench.content.api_content import PASSWORD, wait_until
from bench.content.pictures import TINY_CAMERA, photograph, photograph_of
from bench.machine import SERVER_CORE, as_client
from bench.measure import cpu_seconds
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.in_process import copied_data
from bench.servers.server_process import ServerProcess

TLS_GOAL: Final = 1.4  # for HTTP/1.1 with TLS, relative to plain
READERS: Final = 40  # so few that their pages stay cached; rendering would hide the cost of the protocol
PER_ROUND: Final = 400  # requests
TICK_S: Final = 0.011  # the kernel adds to the CPU time of a process only when it pauses, or at a tick
SMALL_VARIANT_BYTES: Final = 8000
LARGE_BYTES: Final = 8_000_000  # of an upload, and of the file whose ranges are read
RANGE_BYTES: Final = 1_000_000
PHOTO_SIZE: Final = (1440, 1080)
PICTURES: Final = 10  # the posts of the home page
BROWSER: Final = (
    ("user-agent", "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0"),
    ("accept-language", "en-US,en;q=0.5"),
)
WEBP_FILES: Final = re.compile(r'<source type="image/webp" srcset="([^"]*)"')
STORED_FILE: Final = re.compile(r"/media/[0-9a-f]{64}\.webp")  # the URLs of other sizes only redirect

Site = dict[Protocol, ServerProcess]


class Kind(NamedTuple):
    what: str
    requests: Callable[[Protocol], Iterator[bytes]]
    per_round: int
    http2_goal: float | None = None  # relative to plain HTTP/1.1; None: neither protocol has a goal
    connections: int = CONNECTIONS


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    size = TINY_CAMERA if run.tiny else PHOTO_SIZE
    # This creates the keys if no node has yet, so it comes before the copies. No reader follows the author,
    # so that all pages stay the same.
    people = [manifest.eager[0], *manifest.members[: run.size(READERS, quick=READERS)]]
    author, *tokens = single_node.tokens(bench_data.node_folder(run), people)
    with ExitStack() as stack:
        folders = [stack.enter_context(copied_data(run, name)) for name in ("plain", "tls")]
        plain, secure = (
            stack.enter_context(single_node.running(data, SERVER_CORE, flags))
            for data, flags in zip(folders, ((), tls_flags(write_certificate(run.folder))), strict=True)
        )
        finish_start(run, plain.pid, secure.pid)
        site: Site = {"http": plain, "https": secure, "h2": secure}
        photo = photograph_of(LARGE_BYTES, size)
        paths = {
            node: publish(node.port, author, photo, SMALL_VARIANT_BYTES, tls=node is secure)
            for node in (plain, secure)
        }
        rows = [row for kind in _kinds(run, site, tokens, paths) for row in _compare(run, site, kind)]
        photos = [photograph(size) for _ in range(run.size(PICTURES, quick=PICTURES))]
        posts = [post_photo(secure.port, author, photo, tls=True)["id"] for photo in photos]
        rows += _visit_rows(run, secure, _new_follower(secure, manifest.eager[0].user), posts)
        uploads = Kind("an upload of 8 MB", partial(_uploads, site, author), 1, connections=1)
        return [*rows, *_compare(run, site, uploads)]


def _kinds(run: Run, site: Site, tokens: list[str], paths: dict[ServerProcess, dict[str, str]]) -> list[Kind]:
    def feeds(_: Protocol) -> Iterator[bytes]:
        return itertools.cycle(signed_requests(PAGE, tokens))

    def pages(protocol: Protocol) -> Iterator[bytes]:
        return itertools.cycle(browser_requests("/", tokens, protocol))

    def variants(protocol: Protocol) -> Iterator[bytes]:
        return itertools.repeat(request("GET", paths[site[protocol]]["variant"]))

    def ranges(protocol: Protocol) -> Iterator[bytes]:
        for first in itertools.cycle(range(0, LARGE_BYTES, RANGE_BYTES)):
            wanted = [("range", f"bytes={first}-{first + RANGE_BYTES - 1}")]
            yield request("GET", paths[site[protocol]]["8 MB"], wanted)

    count = run.size(PER_ROUND, quick=PER_ROUND, tiny=CONNECTIONS)
    return [
        Kind("feed page", feeds, count, 2),
        Kind("home page", pages, count, 1.5),
        Kind("a small variant", variants, count, 2),
        Kind("feed page for one client", feeds, count // 2, connections=1),
        Kind("a range of a large file", ranges, count // 10),
    ]


def _post(node: ServerProcess, path: str, token: str, body: object, *, tls: bool = True) -> dict[str, Any]:
    return call_api(node.port, "POST", path, token, msgspec.json.encode(body), "application/json", tls=tls)


def _new_follower(node: ServerProcess, user: int) -> str:
    """Return the access token of a new account that follows only this user."""
    token: str = _post(node, "/v1/users", "", {"username": "visitor", "password": PASSWORD})["access_token"]
    _post(node, "/v1/follows", token, {"followed_id": str(user)})
    return token


def _uploads(site: Site, token: str, protocol: Protocol) -> Iterator[bytes]:
    """The bodies only begin like a JPEG, so the node makes no variants."""
    promise = {"content_type": "image/jpeg", "size": LARGE_BYTES}
    while True:
        url = _post(site[protocol], "/v1/media/upload", token, promise, tls=protocol != "http")["upload_url"]
        yield request("PUT", path_of(url), body=MAGIC + os.urandom(LARGE_BYTES - len(MAGIC)))


def _compare(run: Run, site: Site, kind: Kind) -> list[Row]:
    """The first rounds fill caches, and do not count. Nor does the time of worker processes."""
    rounds, warm = run.size((21, WARM_PAGES), quick=(7, WARM_PAGES), tiny=(1, 0))
    cpu_us: dict[Protocol, list[float]] = {protocol: [] for protocol in site}
    requests = {protocol: kind.requests(protocol) for protocol in site}
    if not run.tiny:
        settle(*{node.pid for node in site.values()})
    with as_client(), ExitStack() as stack:
        clients = {
            protocol: stack.enter_context(closing(Batches(node.port, kind.connections, protocol)))
            for protocol, node in site.items()
        }
        for number, (protocol, node) in itertools.product(range(warm + rounds), site.items()):
            batch = list(itertools.islice(requests[protocol], kind.per_round))
            before = cpu_seconds([node.pid])
            clients[protocol].send(batch)
            time.sleep(TICK_S)
            if number >= warm:
                cpu_us[protocol].append((cpu_seconds([node.pid]) - before) / len(batch) * 1e6)
    rows, plain_us = [], statistics.median(cpu_us["http"])
    for protocol, limit in (("https", TLS_GOAL), ("h2", kind.http2_goal)):
        ratio = statistics.median(a / b for a, b in zip(cpu_us[protocol], cpu_us["http"], strict=True))
        what = f"{kind.what}, {NAMES[protocol]}: CPU time relative to {NAMES['http']}"
        details = (
            f"{statistics.median(cpu_us[protocol]):,.0f} and {plain_us:,.0f} µs; "
            f"responses of {clients[protocol].body_bytes / 1000:,.1f} KB"
        )
        goal = at_most(limit) if kind.http2_goal else None
        rows.append(Row(run.benchmark, what, "×", ratio, goal, details))
    return rows


def _visit_rows(run: Run, node: ServerProcess, token: str, posts: list[str]) -> list[Row]:
    """A browser without a cache connects, reads the home page, and then all its pictures at once."""
    [readable] = browser_requests("/", [token], "h2", *BROWSER)
    text = wait_until(
        lambda: fetch(node.port, readable, "h2").decode(), lambda text: all(post in text for post in posts)
    )
    paths = [STORED_FILE.findall(srcset)[-1] for srcset in WEBP_FILES.findall(text)[: len(posts)]]
    for path in paths:
        download(node.port, path, tls=True)
    [page] = browser_requests("/", [token], "h2", *BROWSER, ("accept-encoding", "gzip"))
    pictures = [browser_requests(path, [token], "h2", *BROWSER)[0] for path in paths]
    settle(node.pid)
    seconds, before = [], cpu_seconds([node.pid])
    with as_client(), Client(node.port, "h2") as client:
        for _ in range(run.size(300, quick=100, tiny=2)):
            first, *others = exchanges = [Exchange(each) for each in (page, *pictures)]
            began = time.perf_counter()
            with closing(Connection(client)) as connection:
                for step in ([first], others):
                    connection.send(*step)
                    client.complete(*step)
                seconds.append(time.perf_counter() - began)
    time.sleep(TICK_S)
    cpu_s = (cpu_seconds([node.pid]) - before) / len(seconds)
    what = f"a visit over HTTP/2 with TLS: a new connection, the home page and its {len(paths)} pictures"
    size = sum(exchange.body_bytes for exchange in exchanges)
    details = f"{size / 1000:,.0f} KB over loopback; {client.cipher}"
    return [
        Row(run.benchmark, what, "ms", statistics.median(seconds) * 1000, details=details),
        Row(run.benchmark, "… CPU time of the node", "ms", cpu_s * 1000),
    ]
