"""Members who each open one page, with HTTP/2, TLS and gzip, and the check that it has content."""

import gzip
import random
import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from bench.clients.connections import Client, Connection
from bench.clients.exchanges import Exchange
from bench.clients.load import request
from bench.content.bench_data import Manifest, Member
from bench.servers import single_node
from bench.servers.cli_node import CliNode

GZIP_MAGIC: Final = b"\x1f\x8b"
REJECTIONS_MAX: Final = 5  # for each request of a call; nodes that share few cores reject one now and then
RETRY_DELAY_S: Final = 0.2


class Page(NamedTuple):
    name: str
    path: str  # `{post}` and `{username}` are chosen at random
    content: bytes  # is not in an empty list or an error page
    is_json: bool = False


_POST, _TILE, _PERSON = b'class="post"', b'class="tile', b'class="person"'
FEED: Final = Page("feed as JSON", "/v1/feed", b'"caption"', is_json=True)
HOME: Final = Page("home page", "/", _POST)
TIMELINE: Final = Page("timeline of apps", "/api/v1/timelines/home", b'"media_attachments"', is_json=True)
NOTIFICATIONS: Final = Page("notifications", "/notifications", b'class="happened')
EXPLORE: Final = Page("Explore", "/explore", _TILE)
SEARCH: Final = Page("search for a common word", "/explore?q=bridge", _TILE)
PAGES: Final = (
    FEED,
    HOME,
    TIMELINE,
    Page("a post", "/p/{post}", _POST),
    Page("a profile", "/@{username}", _TILE),
    Page("followers", "/@{username}/followers", _PERSON),
    NOTIFICATIONS,
    EXPLORE,
    SEARCH,
    Page("a hashtag", "/tags/river", _TILE),
    Page("community", "/community", _POST),
    Page("directory", "/people", _PERSON),
    Page("messages", "/messages", b"<talk-list"),  # the data have no conversations
)


class Visit(NamedTuple):
    page: Page
    username: str
    request: bytes

    def check(self, status: int, body: bytes) -> None:
        """Raise RuntimeError unless the response has content, and a web page is that of the member."""
        text = gzip.decompress(body) if body.startswith(GZIP_MAGIC) else body
        is_signed_in = self.page.is_json or self.username.encode() in text
        if status != 200 or self.page.content not in text or not is_signed_in:
            raise RuntimeError(
                f"{self.request.splitlines()[0]!r} of {self.username}: expected status 200 and the member's "
                f"page with {self.page.content!r}, got {status} {text[max(0, text.find(b'<main')) :][:400]!r}"
            )


class Visitors:
    """The members of a data set in random order. The same seed gives the same members and paths."""

    def __init__(self, manifest: Manifest, seed: int) -> None:
        self._manifest = manifest
        self._random = random.Random(seed)
        self.unused = self._random.sample(manifest.members, len(manifest.members))

    def visits(self, node: CliNode, page: Page, count: int) -> list[Visit]:
        """Return visits of members who have not come yet. Raises IndexError if too few are left."""
        members = [self.unused.pop() for _ in range(count)]
        tokens = single_node.tokens(node.data, members)
        return [self._visit(page, member, token) for member, token in zip(members, tokens, strict=True)]

    def _visit(self, page: Page, member: Member, token: str) -> Visit:
        post, shown = self._random.choice(self._manifest.posts), self._random.choice(self._manifest.members)
        return visit_of(page, page.path.format(post=post.post, username=shown.username), member, token)


def visit_of(page: Page, path: str, member: Member, token: str) -> Visit:
    bearer, cookie = ("authorization", f"Bearer {token}"), ("cookie", f"__Host-heliograph-session={token}~")
    headers = [bearer if page.is_json else cookie, ("accept-encoding", "gzip")]
    return Visit(page, member.username, request("GET", path, headers))


class Browsers:
    """Connections to one node, which stay open between calls. Call `close` at the end."""

    def __init__(self, port: int, connections: int = 1) -> None:
        self._client = Client(port, "h2")
        self._connections = [Connection(self._client) for _ in range(connections)]

    def send(self, visits: Sequence[Visit]) -> list[float]:
        """Send one visit at a time on each connection. Returns the latencies in seconds, which include
        retries after status 503. Raises RuntimeError if a response fails its check."""
        unsent, rejections, latencies_s = iter(visits), 0, []
        running: dict[Connection, Visit] = {}

        def start(connection: Connection, visit: Visit | None, began: float) -> None:
            if visit is not None:
                running[connection] = visit
                connection.send(Exchange(visit.request, began, keeps_body=True))

        for connection in self._connections:
            start(connection, next(unsent, None), time.perf_counter())
        while running:
            for connection, exchange in self._client.responses():
                visit = running.pop(connection)
                if exchange.status == 503 and rejections < REJECTIONS_MAX * len(visits):
                    rejections += 1
                    time.sleep(RETRY_DELAY_S)
                    start(connection, visit, exchange.began)
                    continue
                latencies_s.append(time.perf_counter() - exchange.began)
                start(connection, next(unsent, None), time.perf_counter())
                visit.check(exchange.status, bytes(exchange.body or b""))
        return latencies_s

    def close(self) -> None:
        self._client.close()
