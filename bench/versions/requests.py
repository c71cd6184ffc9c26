"""The CPU time of common requests in two versions."""

import itertools
import random
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from bench.clients.load import request
from bench.comparison import Contender, compare, compare_cpu
from bench.content.api_content import Content, call
from bench.content.bench_data import WORDS
from bench.machine import SERVER_CORE
from bench.registry import OTHER, RATE_GOAL
from bench.results import Row
from bench.versions.checkouts import Versions

FEED: Final = "/v1/feed?limit=20"
PAGES_PER_LIKE: Final = 20
MIXED_CONNECTIONS: Final = 32
MIX: Final = ("feed",) * 18 + ("image",) * 2 + ("like",)  # the mixed load without photos
MIX_TURNS: Final = 800  # of the mix in a round, more than it needs; twice the number of posts
SEED: Final = 23


class Part(NamedTuple):
    what: str
    per_round: int  # requests
    requests: Callable[[Versions, int], Iterator[bytes]]  # gets the port of a node with the content


def _bearer(token: str) -> list[tuple[str, str]]:
    return [("authorization", f"Bearer {token}")]


def _page(path: str, token: str) -> bytes:
    return request("GET", path, [("cookie", f"heliograph-session={token}~"), ("accept-encoding", "gzip")])


def feeds(content: Content) -> list[bytes]:
    return [request("GET", FEED, _bearer(token)) for token in content.tokens]


def _feeds_with_likes(versions: Versions, port: int) -> Iterator[bytes]:
    """Yield feeds, and likes of posts that they show. After all possible likes, these are removed again."""
    shown = [
        (token, post["id"], post["liked_by_me"])
        for token in versions.content.tokens
        for post in call(port, "GET", FEED, token)["posts"]
    ]
    random.Random(SEED).shuffle(shown)
    pages = itertools.cycle(feeds(versions.content))
    for is_undoing in itertools.cycle((False, True)):
        for token, post, was_liked in shown:
            yield from itertools.islice(pages, PAGES_PER_LIKE)
            method = "POST" if was_liked == is_undoing else "DELETE"
            yield request(method, f"/v1/posts/{post}/like", _bearer(token))


def _profiles(versions: Versions, port: int, *, as_json: bool) -> Iterator[bytes]:
    """Yield requests in which each user looks at the posts of another."""
    tokens = versions.content.tokens
    users = [call(port, "GET", "/v1/users/me", token) for token in tokens]
    for token, user in itertools.cycle(zip(tokens, users[1:] + users[:1], strict=True)):
        if as_json:
            yield request("GET", f"/v1/users/{user['id']}/photos", _bearer(token))
        else:
            yield _page(f"/@{user['username']}", token)


def _users_and_posts(content: Content) -> list[tuple[str, str]]:
    """Return every pair of a token and a post once, in random order."""
    pairs = list(itertools.product(content.tokens, content.posts))
    random.Random(SEED).shuffle(pairs)
    return pairs


def _likes(versions: Versions, _port: int) -> Iterator[bytes]:
    for token, post in _users_and_posts(versions.content):
        yield request("POST", f"/v1/posts/{post}/like", _bearer(token))


def _comments(versions: Versions, _port: int) -> Iterator[bytes]:
    randomness = random.Random(SEED)
    for token, post in _users_and_posts(versions.content):
        body = msgspec.json.encode({"text": " ".join(randomness.choices(WORDS, k=randomness.randint(3, 12)))})
        headers = [*_bearer(token), ("content-type", "application/json")]
        yield request("POST", f"/v1/posts/{post}/comments", headers, body)


# Reads come first, because writes change what they show.
PARTS: Final = {
    "feed": Part("feed page as JSON", 400, lambda versions, _: itertools.cycle(feeds(versions.content))),
    "home": Part(
        "home page as compressed HTML", 120,
        lambda versions, _: itertools.cycle([_page("/", token) for token in versions.content.tokens]),
    ),
    "profile": Part("profile grid as compressed HTML", 200, partial(_profiles, as_json=False)),
    "profile-json": Part("profile grid as JSON", 200, partial(_profiles, as_json=True)),
    "variant": Part("variant", 400, lambda versions, _: itertools.repeat(request("GET", versions.variant))),
    "feed-with-likes": Part(
        f"feed pages as JSON, with a like of one of their posts after every {PAGES_PER_LIKE}",
        15 * (PAGES_PER_LIKE + 1), _feeds_with_likes,
    ),
    "like": Part("like", 160, _likes),
    "comment": Part("comment", 160, _comments),
}  # fmt: skip


def on_one_core(versions: Versions, names: Sequence[str]) -> list[Row]:
    if not names:
        return []
    rows = []
    with versions.nodes(SERVER_CORE) as (other, this):
        for part in (PARTS[name] for name in names):
            contenders = Contender.of(other), Contender.of(this)
            requests = part.requests(versions, other.port)
            rows.append(
                compare_cpu(versions.run, part.what, OTHER, contenders, requests, part.per_round, RATE_GOAL)
            )
    return rows


def mixed(versions: Versions) -> list[Row]:
    with versions.nodes(None) as (other, this):
        what = "mixed load without photos, all cores"
        requests = partial(mix, versions.content, versions.variant)
        return [compare(versions.run, what, (OTHER, other), this, requests, MIXED_CONNECTIONS, RATE_GOAL)]


def mix(content: Content, image: str, number: int) -> list[bytes]:
    """Return the requests of a round. Each like is a new one: reader and post are never the same twice."""
    pages, picture = feeds(content), request("GET", image)
    requests: list[bytes] = []
    for turn in range(MIX_TURNS):
        again, post = divmod(turn, len(content.posts))
        reader = content.tokens[(post + again + 2 * number) % len(content.tokens)]
        like = request("POST", f"/v1/posts/{content.posts[post]}/like", _bearer(reader))
        for place, kind in enumerate(MIX):
            feed = pages[(turn * len(MIX) + place) % len(pages)]
            requests.append({"feed": feed, "image": picture, "like": like}[kind])
    return requests
