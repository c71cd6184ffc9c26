"""The commonest requests, and what each makes a node do.

`python -m tests.budgets.common_requests` records their present counts as the budgets.
"""

import itertools
import json
import ssl
import tempfile
from functools import partial
from pathlib import Path
from unittest.mock import patch

import httpx
import trio

from cluster.replication import raft_thread
from node.runtime import cluster_secret
from node.runtime.settings import Storage
from tests.budgets.counter import Counter, Counts
from tests.node.node_fixture import PARTITIONS, make_directory, running
from tests.node.server.test_server import make_certificate

BUDGETS = Path(__file__).with_name("requests.json")
POSTS = 20
READERS = 6  # enough for 120 different likes
WARM_UPS = 3  # a feed is cached at its second request
RECORDED_SAMPLES = 31
SILENCE_S = 0.03  # after a write: by then its commit, its messages and their subscribers have run
SILENCE_TRIES = 10
# On a busy machine, every write takes longer than Raft's usual tick, whose calls would be counted with it.
TICK_S = 1.0
WITH_TLS = {"HTTP/2": ("feed as JSON", "home page", "variant"), "HTTP/1.1": ("feed as JSON",)}
# Each of these requests comes from a new member.
FIRST_VISITS = {
    "first visit of the feed as JSON": "/v1/feed",
    "first visit of the home page": "/",
    "first visit of the notifications": "/notifications",
    "first visit of Explore": "/explore",
    "first search": "/explore?q=bridge",
}


class Requests:
    """Sends requests to a node with a few people and posts, one at a time."""

    def __init__(self, http, version, counter, author, readers, posts):
        self._http, self._version, self._counter = http, version, counter
        cookie = ("__Host-" if http.base_url.scheme == "https" else "") + "heliograph-session"
        api = {"Authorization": f"Bearer {readers[0].access_token}"}
        browser = {"Cookie": f"{cookie}={readers[0].access_token}~", "Accept-Encoding": "gzip"}
        post = f"/v1/posts/{posts[0]['id']}"
        reads = {
            "feed as JSON": (f"/v1/feed?limit={POSTS}", api),
            "home page": ("/", browser),
            "profile grid as JSON": (f"/v1/users/{author.id}/photos", api),
            "profile page": (f"/@{author.name}", browser),
            "variant": (httpx.URL(posts[0]["photo_url"]).raw_path.decode(), {}),
            "one post": (post, api),
        }
        self._next = {name: itertools.repeat(("GET", *read, None)) for name, read in reads.items()}
        self._next["like"] = (
            (
                "POST",
                f"/v1/posts/{liked['id']}/like",
                {"Authorization": f"Bearer {reader.access_token}"},
                None,
            )
            for reader in readers
            for liked in posts
        )
        self._next["comment"] = itertools.repeat(("POST", f"{post}/comments", api, {"text": "What a view"}))
        self.names = [*self._next, *FIRST_VISITS]
        self._author, self._readers, self._newcomers = author, readers, itertools.count()

    async def _prepare(self, name):
        """Sign up the member of a first visit, who follows or is followed if the page needs that."""
        if (path := FIRST_VISITS.get(name)) is None:
            return
        node = self._author.node
        member = await node.sign_up(f"new{next(self._newcomers)}")
        if path in ("/v1/feed", "/"):
            await member.follow(self._author)
        for follower in self._readers[:3] if path == "/notifications" else ():
            await follower.follow(member)
        await node.settled()
        browser = {"Cookie": f"heliograph-session={member.access_token}~", "Accept-Encoding": "gzip"}
        api = {"Authorization": f"Bearer {member.access_token}"}
        self._next[name] = iter([("GET", path, api if path.startswith("/v1/") else browser, None)])

    async def warm_up(self, name):
        for _ in range(WARM_UPS):
            await self._prepare(name)
            await self._send(name)
        await self._count_until_silent(name, self._counter.take())

    async def count(self, name):
        """Return the counts of one request. Those of a write include what follows its response."""
        await self._prepare(name)
        with self._counter.here():
            self._counter.take()
            await self._send(name)
            return await self._count_until_silent(name, self._counter.take())

    async def _send(self, name):
        method, path, headers, body = next(self._next[name])
        # Only browsers get compressed responses here, so that the default form of the API is counted.
        answer = await self._http.request(
            method, path, headers={"Accept-Encoding": "identity", **headers}, json=body
        )
        assert answer.is_success and answer.http_version == self._version, answer.text

    async def _count_until_silent(self, name, counts):
        for _ in range(SILENCE_TRIES if name in ("like", "comment") else 0):
            await trio.sleep(SILENCE_S)
            later = self._counter.take()
            if not later.wake_ups:
                break
            counts = Counts(*map(sum, zip(counts, later, strict=True)))
        return counts


async def measure_each(folder, measure):
    """Return the result of `measure(budget, count)` by the name of each budget. `count` sends its request."""
    results = {}

    async def measure_over(http, version, names=None, suffix=""):
        requests = Requests(http, version, counter, *content)
        for name in names or requests.names:
            await requests.warm_up(name)
            results[name + suffix] = await measure(name + suffix, partial(requests.count, name))

    cert, key = folder / "cert.pem", folder / "key.pem"
    make_certificate(cert, key)
    trusting = ssl.create_default_context(cafile=cert)
    # The secret decides the users' partitions, and so the reads that prove the absence of their rows.
    make_directory(folder / "node", Storage().shards, PARTITIONS)
    (folder / "node" / "keys" / cluster_secret.SECRET).write_bytes(bytes(range(32)))
    with Counter() as counter, patch.object(raft_thread, "TICK_S", TICK_S):
        async with running(folder / "node") as node:
            content = await create_content(node)
            await measure_over(node.http, "HTTP/1.1")
        async with running(folder / "node", f"http.tls_cert={cert}", f"http.tls_key={key}") as node:
            for version, names in WITH_TLS.items():
                options = {"verify": trusting, "http2": version == "HTTP/2", "trust_env": False}
                async with httpx.AsyncClient(base_url=node.url, timeout=20, **options) as http:
                    await measure_over(http, version, names, f", {version} with TLS")
    return results


async def create_content(node):
    author = await node.sign_up("ada")
    readers = [await node.sign_up(f"reader{number}") for number in range(READERS)]
    await readers[0].follow(author)
    posts = [await author.post_photo(caption="A bridge at dusk #river")]
    album = {"caption": "The same bridge #river", "media_ids": [posts[0]["media"][0]["id"]]}
    posts += [await author.call("POST", "/v1/posts", json=album) for _ in range(POSTS - 1)]
    for post in posts[-5:]:
        await readers[1].call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "What a view"})
    await node.settled()
    assert len((await readers[0].call("GET", f"/v1/feed?limit={POSTS}"))["posts"]) == POSTS
    return author, readers, posts


def load_budgets():
    return {name: Counts(**counts) for name, counts in json.loads(BUDGETS.read_text()).items()}


async def record(folder):
    async def usual(_budget, count):
        samples = [await count() for _ in range(RECORDED_SAMPLES)]
        calls, reads, wake_ups = map(sorted, zip(*samples, strict=True))
        # Timers add calls and reads to many samples. Two wake-ups sometimes coincide.
        return Counts(calls[len(calls) // 4], reads[len(reads) // 4], wake_ups[len(wake_ups) // 2])

    found = await measure_each(folder, usual)
    lines = [f"  {json.dumps(name)}: {json.dumps(counts._asdict())}" for name, counts in found.items()]
    return "{\n" + ",\n".join(lines) + "\n}\n"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        BUDGETS.write_text(trio.run(record, Path(scratch)))
    print(BUDGETS.read_text(), end="")
