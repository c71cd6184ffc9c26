"""A mixed load of feeds, photos, likes and uploads, from the client's core.

Open loop: requests have scheduled starts (seeded Poisson arrivals), and latency counts from there even if the
request was sent late. This avoids coordinated omission. Closed loop (`rate` 0): workers send their next
request after each response, which finds the highest rate. For every uploaded photo, a follower polls the feed
until the photo appears. Each request has a connection with HTTP/2 and TLS to itself, as those of different
users have.
"""

import random
import time
from collections import Counter
from datetime import datetime
from functools import partial
from typing import Any, Final

import msgspec
import trio

from bench.clients.connections import Client, Connection
from bench.clients.exchanges import Exchange
from bench.clients.load import request
from bench.content.pictures import BOUNDARY, multipart, unlike
from bench.machine import as_client
from bench.measure import percentile
from node.social.records import VARIANTS

CYCLE: Final = (
    ("feed",) * 90 + ("variant",) * 10 + ("like",) * 5 + ("photo",)
)  # 100 reads : 5 likes : 1 photo
POSTS: Final = ("post",)  # a photo, and the wait until a follower sees it
FEED_LIMIT: Final = 20
POLL_INTERVAL_S: Final = 0.1
VISIBLE_TIMEOUT_S: Final = 30.0
RESPONSE_TIMEOUT_S: Final = 60.0
SEED: Final = 7


class Author(msgspec.Struct, frozen=True):
    token: str
    follower_token: str


class Mix(msgspec.Struct, frozen=True):
    port: int
    readers: list[str]  # access tokens
    posts: list[str]  # ids of posts to like
    authors: list[Author]
    variants: list[str]  # paths; those of new photos are added
    photo: bytes
    seconds: float  # longer if the cycle is not complete by then
    rate: float  # requests per second; 0: closed loop
    workers: int = 32
    cycle: tuple[str, ...] = CYCLE


class Timing(msgspec.Struct, frozen=True):
    count: int
    p50_ms: float
    p99_ms: float
    worst_ms: float


class Mixed(msgspec.Struct, frozen=True):
    rate: float  # answers per second
    timings: dict[str, Timing]  # by kind; "visible" is the time from publication to a follower's feed
    failed: dict[str, int]  # kind and status or error → count
    late_start_p99_ms: float  # how late requests were sent; if this is not near 0, the client was too slow
    variants: list[str]


def run(mix: Mix) -> Mixed:
    with as_client(), Client(mix.port, "h2") as client:
        return trio.run(_Client(mix, client).run)


class _Client:
    def __init__(self, mix: Mix, client: Client) -> None:
        self._mix = mix
        self._client = client
        self._random = random.Random(SEED)
        self._idle: list[Connection] = []
        self._ends: dict[Exchange, trio.Event] = {}
        self._seconds: dict[str, list[float]] = {}
        self._failed: Counter[str] = Counter()
        self._late: list[float] = []
        self._photos = self._turns = 0
        self._followers: trio.Nursery  # polls feeds for photos; may run longer than the load
        self.variants = list(mix.variants)

    async def run(self) -> Mixed:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._receive)
            result = await (self._open_loop() if self._mix.rate else self._closed_loop())
            nursery.cancel_scope.cancel()
        return result

    async def _receive(self) -> None:
        while True:
            await trio.lowlevel.wait_readable(self._client.poll)
            for _, exchange in self._client.receive(0):
                self._ends[exchange].set()

    async def _open_loop(self) -> Mixed:
        began = trio.current_time()
        due, number = began, 0
        async with trio.open_nursery() as self._followers, trio.open_nursery() as nursery:
            while True:
                due += self._random.expovariate(self._mix.rate)
                if due - began > self._mix.seconds and number >= len(self._mix.cycle):
                    break
                await trio.sleep_until(due)
                self._late.append(trio.current_time() - due)
                nursery.start_soon(self._one, self._kind(number), due)
                number += 1
        return self._result(due - began)

    async def _closed_loop(self) -> Mixed:
        began = trio.current_time()

        async def work() -> None:
            while self._turns < len(self._mix.cycle) or trio.current_time() - began < self._mix.seconds:
                self._turns += 1
                await self._one(self._kind(self._turns), trio.current_time())

        async with trio.open_nursery() as self._followers:
            async with trio.open_nursery() as nursery:
                for _ in range(self._mix.workers):
                    nursery.start_soon(work)
            took = trio.current_time() - began
        return self._result(took)

    def _kind(self, number: int) -> str:
        return self._mix.cycle[number * 37 % len(self._mix.cycle)]

    def _result(self, took: float) -> Mixed:
        timings = {
            kind: Timing(len(all_), *(percentile(all_, p) * 1000 for p in (50, 99, 100)))
            for kind, all_ in self._seconds.items()
        }
        answers = sum(timing.count for kind, timing in timings.items() if kind != "visible")
        late = percentile(self._late, 99) * 1000
        return Mixed(answers / took, timings, dict(self._failed), late, self.variants[-200:])

    # --- one request -----------------------------------------------------------------------------------
    async def _one(self, kind: str, due: float) -> None:
        if kind == "variant" and not self.variants:
            kind = "feed"
        work = {
            "feed": self._feed, "variant": self._variant, "like": self._like, "post": self._post,
            "photo": partial(self._photo, self._followers),
        }[kind]  # fmt: skip
        try:
            with trio.fail_after(RESPONSE_TIMEOUT_S):
                status = await work()
        except trio.TooSlowError:
            self._failed[f"{kind}: too slow"] += 1
            return
        if status // 100 != 2:
            self._failed[f"{kind}: {status}"] += 1
            return
        self._seconds.setdefault(kind, []).append(trio.current_time() - due)

    async def _feed(self) -> int:
        status, _ = await self._send(
            "GET", f"/v1/feed?limit={FEED_LIMIT}", self._random.choice(self._mix.readers)
        )
        return status

    async def _variant(self) -> int:
        status, _ = await self._send("GET", self._random.choice(self.variants), "")
        return status

    async def _like(self) -> int:
        post, token = self._random.choice(self._mix.posts), self._random.choice(self._mix.readers)
        status, _ = await self._send("POST", f"/v1/posts/{post}/like", token)
        return status

    async def _post(self) -> int:
        async with trio.open_nursery() as follower:
            return await self._photo(follower)

    async def _photo(self, followers: trio.Nursery) -> int:
        """Post a photo, and let a follower wait for it in the background."""
        self._photos += 1
        author = self._mix.authors[self._photos % len(self._mix.authors)]
        caption = f"bench photo {time.time_ns()} {self._photos}"
        body = multipart(unlike(self._mix.photo), caption)
        followers.start_soon(self._wait_visible, author, caption.encode())
        kind = f"multipart/form-data; boundary={BOUNDARY}"
        status, _ = await self._send("POST", "/v1/photos", author.token, body, kind)
        return status

    async def _wait_visible(self, author: Author, caption: bytes) -> None:
        """Poll a follower's feed until the post appears."""
        until = trio.current_time() + VISIBLE_TIMEOUT_S
        while trio.current_time() < until:
            await trio.sleep(POLL_INTERVAL_S)
            path = "/v1/feed?limit=50"
            status, page = await self._send("GET", path, author.follower_token, keeps_body=True)
            if status == 200 and caption in page:
                seen = time.time()
                posts = msgspec.json.decode(page)["posts"]
                post = next(post for post in posts if post["caption"].encode() == caption)
                lag = seen - datetime.fromisoformat(post["published_at"]).timestamp()
                self._seconds.setdefault("visible", []).append(max(0.0, lag))
                self._remember(post)
                return
        self._failed[f"visible: not within {VISIBLE_TIMEOUT_S:.0f} s"] += 1

    def _remember(self, post: dict[str, Any]) -> None:
        """Add the variants of a post to those that are requested."""
        self.variants += variant_paths(post)

    async def _send(
        self,
        method: str,
        path: str,
        token: str,
        body: bytes = b"",
        content_type: str = "application/json",
        keeps_body: bool = False,
    ) -> tuple[int, bytes]:
        headers = [("authorization", f"Bearer {token}")] if token else []
        if body:
            headers.append(("content-type", content_type))
        connection = self._idle.pop() if self._idle else Connection(self._client)
        exchange = Exchange(request(method, path, headers, body), keeps_body=keeps_body)
        self._ends[exchange] = trio.Event()
        connection.send(exchange)
        try:
            await self._ends[exchange].wait()
        finally:
            del self._ends[exchange]
            if not exchange.has_ended:
                connection.cancel(exchange)
        self._idle.append(connection)
        return exchange.status, bytes(exchange.body or b"")


def variant_paths(post: dict[str, Any]) -> list[str]:
    """Return the files that were made for the first photo. The URLs of other sizes and formats only
    redirect."""
    urls = post["media"][0]["urls"]
    return [path_of(urls[size][form]) for size in VARIANTS for form in ("webp", "jpeg")]


def path_of(url: str) -> str:
    """Return the path of an absolute or relative URL."""
    return url if url.startswith("/") else "/" + url.split("/", 3)[3]
