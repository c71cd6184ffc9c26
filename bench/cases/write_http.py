"""Compares likes and comments over HTTP with the same API on Redis and PostgreSQL, on one core each.

Both sides answer only after the write is synced. The result is the lower one of two ratios: of the rates, and
of the requests per CPU second, which includes the work that a node defers beyond its response.
"""

import itertools
import random
import statistics
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Final

import msgspec

from bench.cases.feed_http import READERS, start_pair
from bench.clients.load import request
from bench.comparison import Contender, Cost, costs, finish_start
from bench.content import bench_data
from bench.content.api_content import call
from bench.content.bench_data import WORDS, Manifest
from bench.machine import SERVER_CORE
from bench.registry import Run
from bench.results import Row, at_least, skipped
from bench.servers import single_node
from bench.servers.in_process import copied_data

WHAT: Final = "{} over plain HTTP/1.1, one core: rate relative to the same API on Redis and PostgreSQL"
GOAL: Final = at_least(1)
PER_ROUND: Final = 400
SEED: Final = 29


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    with ExitStack() as stack:
        pair, databases, reason = start_pair(stack, run, manifest)
        if reason:
            return [
                skipped(run.benchmark, WHAT.format(name), reason, "×", GOAL) for name in ("likes", "comments")
            ]
        data = stack.enter_context(copied_data(run))
        node = stack.enter_context(single_node.running(data, SERVER_CORE))
        finish_start(run, node.pid)
        (first, *targets) = _targets(manifest, single_node.tokens(data, manifest.members[:READERS]))
        _check_same_answers(node.port, pair.port, *first)
        theirs = Contender(pair.port, (pair.pid, *(database.pid for database in databases)))
        contenders = theirs, Contender(node.port, (node.pid,))
        rounds, per_round = run.size((31, PER_ROUND), quick=(11, PER_ROUND))
        return [
            _row(run, name, *costs(contenders, requests, rounds, per_round))
            for name, requests in (("likes", _likes(targets)), ("comments", _comments(targets)))
        ]


def _targets(manifest: Manifest, tokens: list[str]) -> list[tuple[str, int]]:
    """Return pairs of a token and a post in that user's feed, in random order."""
    posts_of: dict[int, list[int]] = {}
    for post in manifest.posts:
        posts_of.setdefault(post.author, []).append(post.post)
    liked = set(map(tuple, manifest.likes))
    targets = [
        (token, post)
        for member, token in zip(manifest.members, tokens, strict=False)
        for author in manifest.following[member.user]
        for post in posts_of.get(author, ())
        if (post, member.user) not in liked
    ]
    random.Random(SEED).shuffle(targets)
    return targets


def _check_same_answers(port: int, other_port: int, token: str, post: int) -> None:
    """Raise RuntimeError if two servers answer a like or a comment differently."""
    for action, body in (("like", b""), ("like", b""), ("comments", b'{"text":"the same"}')):
        ours, theirs = (
            call(at, "POST", f"/v1/posts/{post}/{action}", token, body) for at in (port, other_port)
        )
        compared = (ours.keys() | theirs.keys()) - {"id", "created_at"}
        if ours.keys() != theirs.keys() or any(ours[name] != theirs[name] for name in compared):
            raise RuntimeError(f"the answers differ: {ours} and {theirs}")


def _likes(targets: list[tuple[str, int]]) -> Iterator[bytes]:
    for token, post in targets:
        yield request("POST", f"/v1/posts/{post}/like", [("authorization", f"Bearer {token}")])


def _comments(targets: list[tuple[str, int]]) -> Iterator[bytes]:
    randomness = random.Random(SEED)
    for token, post in itertools.cycle(targets):
        body = msgspec.json.encode({"text": " ".join(randomness.choices(WORDS, k=randomness.randint(3, 12)))})
        headers = [("authorization", f"Bearer {token}"), ("content-type", "application/json")]
        yield request("POST", f"/v1/posts/{post}/comments", headers, body)


def _row(run: Run, name: str, theirs: Cost, ours: Cost) -> Row:
    by_rate = statistics.median(b.rate / a.rate for a, b in zip(theirs.rounds, ours.rounds, strict=True))
    by_cpu = theirs.total_cpu_us / ours.total_cpu_us
    details = (
        f"{ours.describe()}; Redis and PostgreSQL: {theirs.describe()}; "
        f"by rate {by_rate:.2f}×, by CPU time {by_cpu:.2f}×"
    )
    return Row(run.benchmark, WHAT.format(name), "×", min(by_rate, by_cpu), GOAL, details)
