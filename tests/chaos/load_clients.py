"""Users of a cluster with faults. They switch between nodes and record all acknowledged writes.

Each user does one thing at a time. A request with an `Idempotency-Key` is repeated at any node until it
succeeds, and must take effect once. A request without a key is sent once. If it gets no response, it may or
may not have taken effect, but not twice. Follows and likes are idempotent, so they are repeated until they
succeed.
"""

import math
import re
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from itertools import count
from random import Random

import httpx
import trio

from tests.crash.load_clients import photograph

PASSWORD = "correct horse battery"
RESPONSE_TIMEOUT_S = 4.0  # after this time, a client tries another node
RETRY_DELAY_S = (0.02, 0.5)  # the first and the longest delay before a retry
PAUSE_S = (0.0, 0.15)  # between two operations of one user
READ_PAUSE_S = (0.0, 0.1)
SOURCES = ("post", "follow", "like", "comment")
_numbers = count(1)


@dataclass
class Span:
    """One write or read, from its first attempt to its success."""

    kind: str  # "write" | "read"
    began: float
    ended: float
    trail: tuple = ()  # (node, seconds, error) of each attempt


@dataclass
class History:
    """All acknowledged writes, and those with an unknown outcome."""

    posts: dict = field(default_factory=dict)  # caption → (id, author)
    maybe_posts: dict = field(default_factory=dict)  # caption → author
    comments: dict = field(default_factory=dict)  # text → (id, post, author)
    maybe_comments: dict = field(default_factory=dict)  # text → post
    likes: dict = field(default_factory=dict)  # (user, post) → whether the like exists, as last acknowledged
    follows: dict = field(default_factory=dict)  # (viewer, author) → bool
    names: Counter = field(default_factory=Counter)  # name → number of users who were told that it is theirs
    name_asked: set = field(default_factory=set)
    spans: list = field(default_factory=list)
    answers: Counter = field(
        default_factory=Counter
    )  # "good" | "refused" | "none" → requests to running nodes
    reasons: Counter = field(default_factory=Counter)
    stale: int = 0
    violations: list = field(default_factory=list)

    def worst(self, kind, since=-math.inf, until=math.inf):
        """Return the slowest operation that overlaps this period."""
        spans = [s for s in self.spans if s.kind == kind and s.ended >= since and s.began <= until]
        return max(spans, key=lambda span: span.ended - span.began, default=Span(kind, 0.0, 0.0))

    @property
    def availability(self):
        asked = sum(self.answers.values())
        return self.answers["good"] / asked if asked else 1.0


class TryAgain(Exception):
    """There was no usable response. The request can be retried, at any node."""


class Person:
    def __init__(self, name, clients, rng):
        self.name, self.clients, self.history, self.rng = name, clients, clients.history, rng
        self.id = self.token = ""
        self.asked = 0  # number of the node that got the last request
        self.home = None  # this user's requests go to this node as long as it responds

    # --- requests --------------------------------------------------------------------------------------
    async def ask(self, method, path, *, node=None, **request):
        """Send one request to one node. Raises TryAgain unless the response is final."""
        node = node or self._node()
        self.asked = node.number
        headers = dict(request.pop("headers", {}))
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        client = self.clients.client_of(node)
        was_up = node.up
        # The many reads of the final checks, to a healthy cluster, would raise the availability.
        answers = Counter() if self.clients.ending else self.history.answers
        try:
            with trio.fail_after(RESPONSE_TIMEOUT_S):
                answer = await client.request(method, path, headers=headers, **request)
        except (httpx.TransportError, trio.TooSlowError) as error:
            self.home = None
            if was_up and node.up:
                answers["none"] += 1
                self.history.reasons[type(error).__name__] += 1
            raise TryAgain(repr(error)) from None
        final = answer.status_code < 500 and answer.status_code not in (401, 429)
        if final and answer.status_code == 409 and "request_in_progress" in answer.text:
            raise TryAgain("in progress")
        answers["good" if final else "refused"] += 1
        if answer.status_code == 500:
            self.history.violations.append(f"{method} {path}: 500 {answer.text[:300]}")
        if not final:
            self.history.reasons[f"{answer.status_code} {method} {said(answer)}"] += 1
            self.home = None
            if answer.status_code == 401 and self.token:
                await self._sign_in()
            raise TryAgain(f"{answer.status_code} {said(answer)}")
        if answer.headers.get("Heliograph-Stale"):
            self.history.stale += 1
        return answer

    def _node(self):
        if self.home is None or not self.home.up:
            running = self.clients.cluster.up
            if not running:
                raise TryAgain("no node runs")
            self.home = self.rng.choice(running)
        return self.home

    async def until_answered(self, kind, method, path, **request):
        began = trio.current_time()
        wait = RETRY_DELAY_S[0]
        trail = []
        while True:
            asked = trio.current_time()
            try:
                answer = await self.ask(method, path, **request)
                break
            except TryAgain as why:
                failure = f"{method} {path}: {why}"[:200]
                trail.append((self.asked, round(trio.current_time() - asked, 2), failure))
                await trio.sleep(wait * self.rng.uniform(0.5, 1))
                wait = min(wait * 2, RETRY_DELAY_S[1])
        self.history.spans.append(Span(kind, began, trio.current_time(), tuple(trail)))
        return answer

    async def sign_up(self):
        form = {"username": self.name, "password": PASSWORD}
        answer = await self.until_answered("write", "POST", "/v1/users", json=form, headers=key())
        assert answer.status_code == 201, answer.text
        self.id, self.token = answer.json()["user"]["id"], answer.json()["access_token"]

    async def _sign_in(self):
        """Sign in again if the node that issued the token has left the cluster."""
        self.token = ""
        form = {"username": self.name, "password": PASSWORD}
        answer = await self.until_answered("write", "POST", "/v1/sessions", json=form)
        assert answer.status_code == 201, answer.text
        self.token = answer.json()["access_token"]

    # --- operations ------------------------------------------------------------------------------------
    async def live(self):
        operations = (self.post, self.follow, self.like, self.comment, self.like, self.contest)
        weights = (6, 3, 6, 4, 2, 1)
        while not self.clients.ending:
            (operation,) = self.rng.choices(operations, weights)
            try:
                await operation()
            except TryAgain:
                continue  # sent once without a response; the outcome is recorded as unknown
            await trio.sleep(self.rng.uniform(*PAUSE_S))

    async def post(self):
        caption, data = f"number {next(_numbers)} of {self.name}", photograph(self.rng)
        request = {"files": {"photo": ("photo.jpg", data, "image/jpeg")}, "data": {"caption": caption}}
        answer = await self._once_or_with_key(
            "/v1/photos", request, lambda: self.history.maybe_posts.__setitem__(caption, self.id)
        )
        assert answer.status_code == 201, answer.text
        self.history.maybe_posts.pop(caption, None)
        self.history.posts[caption] = (answer.json()["photo_id"], self.id)
        await self._find_own(answer)

    async def _once_or_with_key(self, path, request, unsure):
        if self.rng.random() < 0.7:
            return await self.until_answered("write", "POST", path, headers=key(), **request)
        unsure()
        began = trio.current_time()
        answer = await self.ask("POST", path, **request)
        self.history.spans.append(Span("write", began, trio.current_time()))
        return answer

    async def _find_own(self, made):
        """Check that the author can read a new post at any node, or that the response is marked as stale."""
        token = made.headers.get("Heliograph-Token")
        node = self.rng.choice(self.clients.cluster.up or [None])
        if node is None:
            return
        headers = {"Heliograph-Token": token} if token else {}
        path = f"/v1/posts/{made.json()['photo_id']}"
        try:
            answer = await self.ask("GET", path, node=node, headers=headers)
        except TryAgain:
            return
        if answer.status_code != 200 and not answer.headers.get("Heliograph-Stale"):
            self.history.violations.append(
                f"node {node.number}: the author cannot find a new post: {answer.text[:200]}"
            )

    async def follow(self):
        other = self.rng.choice([one for one in self.clients.people if one is not self and one.id])
        edge = (self.id, other.id)
        if self.history.follows.get(edge):
            answer = await self.until_answered("write", "DELETE", f"/v1/follows/{other.id}")
            assert answer.status_code == 204, answer.text
            self.history.follows[edge] = False
        else:
            form = {"followed_id": other.id}
            answer = await self.until_answered("write", "POST", "/v1/follows", json=form)
            assert answer.status_code == 200, answer.text
            self.history.follows[edge] = True

    async def like(self):
        if not self.history.posts:
            return
        post, _ = self.rng.choice(list(self.history.posts.values()))
        edge = (self.id, post)
        method = "DELETE" if self.history.likes.get(edge) else "POST"
        answer = await self.until_answered("write", method, f"/v1/posts/{post}/like")
        if answer.status_code == 200:  # 409: the post is not complete yet
            self.history.likes[edge] = method == "POST"
        else:
            assert answer.status_code in (404, 409), answer.text

    async def comment(self):
        if not self.history.posts:
            return
        post, _ = self.rng.choice(list(self.history.posts.values()))
        text = f"comment {next(_numbers)} of {self.name}"
        path = f"/v1/posts/{post}/comments"
        answer = await self._once_or_with_key(
            path, {"json": {"text": text}}, lambda: self.history.maybe_comments.__setitem__(text, post)
        )
        self.history.maybe_comments.pop(text, None)
        if answer.status_code == 201:
            self.history.comments[text] = (answer.json()["id"], post, self.id)
        else:
            assert answer.status_code in (404, 409), answer.text

    async def contest(self):
        """Send two sign-ups with the same name to two nodes at once. At most one may succeed."""
        name = f"wanted{next(_numbers)}.{self.rng.randrange(10**6)}"
        self.history.name_asked.add(name)

        async def want(word):
            try:
                node = self.rng.choice(self.clients.cluster.up or [None])
                form = {"username": name, "password": f"{PASSWORD} {word}"}
                answer = await self.ask("POST", "/v1/users", node=node, json=form)
                self.history.names[name] += answer.status_code == 201
            except TryAgain:
                pass

        token, self.token = self.token, ""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(want, "one")
                nursery.start_soon(want, "two")
        finally:
            self.token = token

    async def read(self):
        """Read the feed and posts of others repeatedly."""
        while not self.clients.ending:
            if self.history.posts and self.rng.random() < 0.5:
                post, _ = self.rng.choice(list(self.history.posts.values()))
                await self.until_answered("read", "GET", f"/v1/posts/{post}")
            else:
                answer = await self.until_answered("read", "GET", "/v1/feed?limit=20")
                assert answer.status_code == 200, answer.text
            await trio.sleep(self.rng.uniform(*READ_PAUSE_S))


class LoadClients:
    """Users who write, users who read, and the history of their operations."""

    def __init__(self, cluster, writers, readers, seed):
        self.cluster, self.history, self.ending = cluster, History(), False
        self.rng = Random(seed)
        names = [f"person{seed}.{number}" for number in range(writers + readers)]
        self.people = [Person(name, self, Random(f"{seed} {name}")) for name in names]
        self.writers, self.readers = self.people[:writers], self.people[writers:]
        self._clients = {}
        self._idle = defaultdict(list)

    def client_of(self, node):
        """Return the client for a running process. A restarted node has another address."""
        client = self._clients.get(node.number)
        if client is None or str(client.base_url).rstrip("/") != node.url:
            limits = httpx.Limits(max_connections=200, max_keepalive_connections=50)
            client = httpx.AsyncClient(
                base_url=node.url, timeout=RESPONSE_TIMEOUT_S, trust_env=False, limits=limits
            )
            self._clients[node.number] = client
        return client

    async def sign_up(self):
        async with trio.open_nursery() as nursery:
            for person in self.people:
                nursery.start_soon(person.sign_up)

    async def live(self, *, task_status=trio.TASK_STATUS_IGNORED):
        """Let all users act until `end` is called. Return when the last operation has finished."""
        async with trio.open_nursery() as nursery:
            for person in self.writers:
                nursery.start_soon(person.live)
            for person in self.readers:
                nursery.start_soon(person.read)
            task_status.started()

    def end(self):
        self.ending = True


def said(answer):
    """Return the text of a problem without ids and numbers."""
    detail = answer.json()["detail"] if "json" in answer.headers.get("Content-Type", "") else answer.text
    return re.sub(r"[0-9a-f]{8,}|[0-9.]+", "…", detail)[:100]


def key():
    return {"Idempotency-Key": f"deed-{next(_numbers)}"}
