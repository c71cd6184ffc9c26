"""Measures a post by an author with a million followers: how soon followers see it, and how much is written.

All followers are real accounts, created by commands. A sample of them reads its feeds before each post, so
that they are cached, and immediately after it. For comparison, the post is written to one list per follower
in Redis, with ZADD commands in pipelines of 10,000.
"""

import random
import shutil
import socket
import statistics
import time
from pathlib import Path
from typing import Final

import msgspec
import trio

from bench.content.bench_data import DataGenerator, Scale
from bench.content.bulk import Bulk, open_directory, open_engine
from bench.measure import written_bytes
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import baselines
from bench.servers.in_process import services_of
from cluster.clock import now_ms
from node.app import CLUSTER_SECRET
from node.features.feeds.reader import Feeds
from node.features.posts.commands import Created, CreatePost
from node.runtime.node import Node
from node.runtime.tokens import derive, load_secret
from storage.ids import partition_of

FOLLOWERS: Final = 1_000_000
SAMPLE: Final = 2000
POSTS: Final = 7
PIPELINE: Final = 10_000  # commands
VISIBLE_TIMEOUT_S: Final = 10.0
SEED: Final = 13
SETTLE_S: Final = 6.0  # lets the node run its periodic tasks once


class FamousAuthor(msgspec.Struct, frozen=True):
    user: int
    media: int
    followers: list[int]


def measure(run: Run) -> list[Row]:
    count = run.size(FOLLOWERS, quick=FOLLOWERS // 10)
    folder = run.folder / "million"
    manifest = folder / "manifest"
    if not manifest.exists():
        if folder.exists():
            shutil.rmtree(folder)  # incomplete, from an interrupted run
        folder.mkdir()
        manifest.write_bytes(msgspec.msgpack.encode(trio.run(_generate, folder / "node", count)))
    famous = msgspec.msgpack.decode(manifest.read_bytes(), type=FamousAuthor)
    seconds, written = trio.run(_measure, folder / "node", famous)
    details = _fan_out_with_redis(run, famous.followers)
    worst, size = max(seconds), statistics.median(written)
    followers = f"{len(famous.followers):,} followers"
    return [
        Row(
            run.benchmark,
            f"a post by an author with {followers}: time until followers see it",
            "s",
            worst,
            at_most(1),
            f"maximum of {len(seconds)} posts, {SAMPLE:,} followers read in turn; {details}",
        ),
        Row(
            run.benchmark,
            f"a post by an author with {followers}: bytes written",
            "KB",
            size / 1024,
            at_most(64),
            f"journal and LMDB pages; maximum {max(written) / 1024:.0f} KB; {details}",
        ),
    ]


async def _generate(node: Path, count: int) -> FamousAuthor:
    scale = Scale(users=count + 1, eager=0)
    with open_directory(node) as directory:
        name_key = derive(load_secret(directory.keys / CLUSTER_SECRET), "names")
        async with open_engine(directory) as engine:
            bulk = Bulk(engine)
            generator = DataGenerator(bulk, scale, name_key, directory.identity.partition_count)
            await generator.sign_up()
            members = generator.manifest.members
            author = (await generator.with_media(members[:1]))[0]
            followers = [member.user for member in members[1:]]
            for viewer in followers:
                await generator.follow(author.user, viewer)
            await bulk.drain()
    return FamousAuthor(author.user, author.media, followers)


async def _measure(node: Path, famous: FamousAuthor) -> tuple[list[float], list[int]]:
    """Return for each post the seconds until the whole sample has seen it, and the bytes written."""
    sample = random.Random(SEED).sample(famous.followers, SAMPLE)
    async with services_of(node) as services:
        await _post(services, famous)
        for reader in sample:
            for _ in range(2):  # a feed is cached at the second request
                _page(services, reader)
        seconds, written = [], []
        await trio.sleep(SETTLE_S)
        for _ in range(POSTS):
            await services.engine.at_rest()
            before = written_bytes()
            published = time.perf_counter()
            post = await _post(services, famous)
            await services.engine.visible(partition_of(famous.user))
            written.append(written_bytes() - before)
            for reader in sample:
                while str(post).encode() not in _page(services, reader):
                    if time.perf_counter() - published > VISIBLE_TIMEOUT_S:
                        raise RuntimeError(f"reader {reader} does not see post {post}")
                    await trio.sleep(0.001)
            seconds.append(time.perf_counter() - published)
        return seconds, written


async def _post(services: Node, famous: FamousAuthor) -> int:
    command = CreatePost(famous.user, "to all of you", "", (), (famous.media,))
    done = await services.database.do(partition_of(famous.user), command, Created)
    return done.result.post


def _page(services: Node, reader: int) -> bytes:
    with services.database.read() as rows:
        return services.get(Feeds).page(rows, reader, None, 20, now_ms()).posts


def _fan_out_with_redis(run: Run, followers: list[int]) -> str:
    """Measure one ZADD per follower in Redis, and describe the result."""
    try:
        from hiredis import pack_command
    except ImportError:  # the extra `bench` is optional
        return "no comparison with Redis: hiredis is not installed"
    try:
        with baselines.redis(run.folder / "fan-out-redis") as redis:
            commands = [
                b"".join(pack_command(("ZADD", f"feed:{f}", 1, 764276552711027712)) for f in batch)
                for batch in _batches(followers)
            ]
            before = written_bytes(redis.pid)
            began = time.perf_counter()
            with socket.create_connection(("127.0.0.1", redis.port)) as connection:
                for data, batch in zip(commands, _batches(followers), strict=True):
                    connection.sendall(data)
                    _read_replies(connection, len(batch))
            seconds = time.perf_counter() - began
            size = written_bytes(redis.pid) - before
    except baselines.NotInstalled as missing:
        return f"no comparison with Redis: {missing}"
    return f"Redis with one ZADD per follower: {seconds:.1f} s, {size / 1e6:.0f} MB in its log"


def _batches(followers: list[int]) -> list[list[int]]:
    return [followers[start : start + PIPELINE] for start in range(0, len(followers), PIPELINE)]


def _read_replies(connection: socket.socket, replies: int) -> None:
    """Read this number of one-line replies."""
    while replies > 0:
        data = connection.recv(1 << 16)
        if not data or b"-" in data:
            raise RuntimeError(f"Redis replied {data[:200]!r}")
        replies -= data.count(b"\r\n")
