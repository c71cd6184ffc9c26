"""Sends signed activities of another server to a node on one core: as fast as it takes them, and then at the
rate of the goal while members read their feeds.

Of ten activities, six are likes, three are comments, and one is a post of a followed account. Each is
answered after its effect was synced.
"""

import http.server
import itertools
import shutil
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any, Final

import msgspec
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from bench.clients.feed_readers import Readers
from bench.clients.load import Batches, request
from bench.content import api_content
from bench.content.api_content import call
from bench.machine import CLIENT_CORE, SERVER_CORE, pin
from bench.measure import cpu_seconds
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import cli_node
from node.features.federation.addresses import PUBLIC
from node.features.federation.signatures import sign

SITE: Final = "https://site.example"  # only a name; nothing connects to it
ACTORS: Final = 50
CONNECTIONS: Final = 32
RATE: Final = 300  # activities per second


class Sender:
    """The other server. All its actors have one key, which saves the time to make them."""

    def __init__(self) -> None:
        self.url = ""
        self._key = rsa.generate_private_key(65537, 2048)
        self._numbers = itertools.count()

    def actor(self, url: str) -> dict[str, Any]:
        pem = self._key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
        key = {"id": f"{url}#key", "publicKeyPem": pem}
        return {"id": url, "type": "Person", "inbox": f"{self.url}/inbox", "publicKey": key}

    def signed(self, actor: int, kind: str, subject: Any) -> bytes:
        url = f"{self.url}/user{actor}"
        if kind == "Create":
            note = {"id": f"{self.url}/notes/{next(self._numbers)}", "type": "Note", "to": [PUBLIC]}
            subject = {**note, "attributedTo": url, "content": "<p>What a <b>fine</b> light!</p>", **subject}
        activity = {"id": f"{self.url}/{next(self._numbers)}", "type": kind, "actor": url, "object": subject}
        body = msgspec.json.encode(activity)
        headers = sign(f"{url}#key", self._key, f"{SITE}/ap/inbox", body, time.time())
        del headers["Host"]
        return request("POST", "/ap/inbox", list(headers.items()), body)

    def mixed(self, posts: list[str]) -> Iterator[bytes]:
        pairs = itertools.cycle(itertools.product(posts, range(ACTORS)))
        for number, (post, actor) in enumerate(pairs):
            url = f"{SITE}/ap/posts/{posts[(posts.index(post) + 7 * actor) % len(posts)]}"
            if number % 10 < 6:
                yield self.signed(actor, "Like", url)
            elif number % 10 < 9:
                yield self.signed(actor, "Create", {"inReplyTo": url})
            else:
                yield self.signed(0, "Create", {"attachment": {"url": f"{self.url}/{number}.jpg"}})


@contextmanager
def serving(sender: Sender) -> Iterator[None]:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "application/activity+json")
            self.end_headers()
            self.wfile.write(msgspec.json.encode(sender.actor(sender.url + self.path)))

        def log_message(self, *_: Any) -> None:
            """Keep the benchmark's log short."""

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        sender.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield
        server.shutdown()


def measure(run: Run) -> list[Row]:
    data, sender = run.folder / run.benchmark, Sender()
    shutil.rmtree(data, ignore_errors=True)
    with serving(sender):
        host = sender.url.removeprefix("http://")
        flags = (
            f"http.public_url={SITE}",
            f"outgoing.allowed_hosts={host}",
            "federation.activities_per_s=100000",
        )
        with cli_node.running(cli_node.ROOT, data, SERVER_CORE, flags) as node:
            pin(CLIENT_CORE)
            node.command("site", "set", "--federation", "open")
            content = api_content.create(node.port, run.tiny)
            with closing(Batches(node.port, CONNECTIONS)) as batches:
                _introduce(sender, batches, node.port, content)
                return _rows(run, node, batches, sender.mixed(content.posts), content.tokens)


def _introduce(sender: Sender, batches: Batches, port: int, content: api_content.Content) -> None:
    """Let the node fetch all keys, and a member follow the first actor."""
    batches.send(
        [sender.signed(actor, "Like", f"{SITE}/ap/posts/{content.posts[0]}") for actor in range(ACTORS)]
    )
    token, host = content.tokens[0], sender.url.removeprefix("http://")
    followed = call(port, "GET", f"/v1/users/by-name/user0@{host}", token)["id"]
    call(port, "POST", "/v1/follows", token, msgspec.json.encode({"followed_id": followed}))
    member = f"{SITE}/ap/users/{call(port, 'GET', '/v1/users/me', token)['id']}"
    batches.send([sender.signed(0, "Accept", {"type": "Follow", "actor": member})])


def _rows(
    run: Run, node: cli_node.CliNode, batches: Batches, activities: Iterator[bytes], tokens: list[str]
) -> list[Row]:
    count, seconds = run.size(6000, quick=1500), run.size(20.0, quick=5.0)
    requests, paced = (list(itertools.islice(activities, size)) for size in (count, int(RATE * seconds)))
    cpu_s = cpu_seconds([node.pid])
    rate = count / batches.send(requests)
    cpu_ms = 1000 * (cpu_seconds([node.pid]) - cpu_s) / count
    comments = sum(
        post["comment_count"] for post in call(node.port, "GET", "/v1/feed?limit=50", tokens[1])["posts"]
    )
    if not comments:
        raise RuntimeError("the activities had no effect")
    with Readers([node] * 4, tokens) as before:
        time.sleep(seconds)
    with Readers([node] * 4, tokens) as during:
        began, sent = time.monotonic(), 0
        while sent < len(paced):
            due = max(sent + 1, int((time.monotonic() - began) * RATE))
            time.sleep(max(0.0, began + sent / RATE - time.monotonic()))
            batches.send(paced[sent:due])
            sent = due
    latencies = f"{1000 * during.p99():.1f} ms, before {1000 * before.p99():.1f} ms"
    return [
        Row(
            run.benchmark,
            "signed activities that the inbox takes on one core",
            "/s",
            rate,
            at_least(RATE),
            f"{cpu_ms:.1f} ms of CPU each",
        ),
        Row(
            run.benchmark,
            f"feed page p99 at {RATE} activities per second, relative to before",
            "×",
            during.p99() / before.p99(),
            at_most(2),
            latencies,
        ),
    ]
