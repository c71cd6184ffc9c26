"""Feeds, likes and comments on Redis and PostgreSQL, as a well-tuned service that someone could run instead
of a node.

It uses the fastest common parts for Python: uvicorn with uvloop and httptools, Falcon, redis-py with hiredis
and asyncpg. Redis has the sessions and a list of post ids per reader, which are complete before the
measurement. PostgreSQL has users, posts, follows and likes. A page takes one round trip to each. The bodies
are the same as those of a node, except for the cursor and the signed URLs of the reader's own originals.

A like or a comment takes one round trip to Redis for the session, and one prepared statement that checks
access and writes the row, the post's count and a notification. PostgreSQL syncs it before it answers.
"""

import asyncio
import gc
import os
import socket
import sys
import time
from collections import deque
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Any, Final

import asyncpg
import falcon
import falcon.asgi
import hiredis
import msgspec
import redis.asyncio
import uvicorn
import uvloop

from bench.content.bench_data import Manifest
from bench.servers.server_process import report_port
from node.features.posts.comment_commands import COMMENT_MAX
from node.features.posts.views import Renderer
from node.runtime.cycle_collector import GC_THRESHOLDS
from node.runtime.tokens import Claims, Keyring, TokenError
from node.social.keys import PostKey, UserKey
from node.social.people import NOBODY, ShortUser, rfc3339
from node.social.records import POSTS, USERS
from storage.shard import ReadOnlyShard, Snapshot

CONNECTIONS: Final = 16  # to each database: one per connection of the load client
FEED_LIST_MAX: Final = 500  # posts per reader, as stored by fan-out on write
PIPELINE: Final = 1000  # members whose lists are written at once
TOKENS_CACHED: Final = 50_000
READS_COUNT: Final = 1_000_000_000  # a limit that is checked but never reached
READS_WINDOW_S: Final = 300.0
BODY_BYTES_MAX: Final = 16 * 1024
KEEP_ALIVE_S: Final = 3600  # connections stay open between the rounds

# The parts of a post that never change are stored as JSON, so that nothing is built from columns. The
# subqueries run once per page; as joins they would run once per post. The last one makes sure that the page
# shows only authors whom the reader still follows.
PAGE: Final = """
SELECT p.id, u.shown, p.id = ANY (ARRAY(SELECT post FROM likes WHERE user_id = $2 AND post = ANY ($1))),
       p.shown, p.likes, p.comments, p.times
  FROM posts p JOIN users u ON u.id = p.author AND u.active
 WHERE p.id = ANY ($1::bigint[])
   AND (p.author = $2::bigint OR p.author = ANY (ARRAY(SELECT author FROM follows WHERE viewer = $2)))
 ORDER BY p.id DESC
"""
TABLES: Final = """
CREATE TABLE users (id bigint PRIMARY KEY, active boolean NOT NULL, shown text NOT NULL,
    private boolean NOT NULL);
CREATE TABLE follows (viewer bigint, author bigint, PRIMARY KEY (viewer, author));
CREATE TABLE posts (id bigint PRIMARY KEY, author bigint NOT NULL, shown text NOT NULL,
    likes int NOT NULL, comments int NOT NULL, times text NOT NULL) WITH (fillfactor = 75);
CREATE TABLE likes (post bigint, user_id bigint, at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (post, user_id));
CREATE INDEX ON likes (user_id, post);
CREATE TABLE blocks (blocker bigint, blocked bigint, PRIMARY KEY (blocker, blocked));
CREATE TABLE comments (post bigint, id bigserial, author bigint NOT NULL, text text NOT NULL,
    at timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (post, id));
CREATE INDEX ON comments (author);
CREATE TABLE notifications (user_id bigint, id bigserial, actor bigint NOT NULL, post bigint NOT NULL,
    comment bigint, PRIMARY KEY (user_id, id));
"""
# The post $1, if the user $2 may see it. The free room in the pages of `posts` lets counts change in place.
VISIBLE: Final = """
WITH visible AS (
    SELECT p.id, p.author, p.likes FROM posts p JOIN users u ON u.id = p.author AND u.active
     WHERE p.id = $1::bigint
       AND NOT EXISTS (SELECT FROM blocks WHERE blocker = p.author AND blocked = $2::bigint)
       AND (NOT u.private OR u.id = $2 OR EXISTS (SELECT FROM follows WHERE viewer = $2 AND author = u.id))
)"""
LIKE: Final = f"""{VISIBLE},
added AS (INSERT INTO likes (post, user_id) SELECT id, $2 FROM visible ON CONFLICT DO NOTHING RETURNING post),
counted AS (UPDATE posts SET likes = likes + 1 WHERE id = (SELECT post FROM added) RETURNING author, likes),
notified AS (INSERT INTO notifications (user_id, actor, post) SELECT author, $2, $1 FROM counted)
SELECT coalesce((SELECT likes FROM counted), likes) FROM visible
"""
COMMENT: Final = f"""{VISIBLE},
added AS (INSERT INTO comments (post, author, text) SELECT id, $2, $3 FROM visible RETURNING id),
counted AS (UPDATE posts SET comments = comments + 1 WHERE id = (SELECT id FROM visible)),
notified AS (INSERT INTO notifications (user_id, actor, post, comment)
    SELECT author, $2, $1, added.id FROM visible, added)
SELECT id, (SELECT shown FROM users WHERE id = $2) FROM added
"""
# Otherwise PostgreSQL plans the statement again for each page, because the lists differ.
SESSION_SETTINGS: Final = {"plan_cache_mode": "force_generic_plan"}


class DatabaseConfig(msgspec.Struct, frozen=True):
    http_socket: str  # on which the service listens for nginx, besides its port
    redis_socket: str
    postgres_sockets: str  # the folder of its socket
    postgres_port: int  # part of the name of the socket
    keys: str  # folder with the node's keys, so that its tokens are valid here too
    node_id: str

    async def connect_postgres(self) -> asyncpg.Connection:
        return await asyncpg.connect(
            host=self.postgres_sockets,
            port=self.postgres_port,
            user="bench",
            database="postgres",
            server_settings=SESSION_SETTINGS,
        )


# --- data ----------------------------------------------------------------------------------------------
def fill(config: DatabaseConfig, manifest: Manifest, data: Path) -> None:
    """Fill both databases with the data of the benchmarks, which is in the data directory `data`."""
    uvloop.run(_fill_postgres(config, manifest, data))
    uvloop.run(_fill_redis(config, manifest))


def _posts(manifest: Manifest, data: Path) -> Iterator[tuple[int, int, str, int, int, str]]:
    """Yield the rows of the table `posts`. The node's renderer makes their JSON, so they have all its
    fields."""
    renderer = Renderer(lambda *_: "")
    with Snapshot([ReadOnlyShard(path, 0) for path in sorted((data / "shards").iterdir())]) as rows:
        for listed in manifest.posts:
            post, author = POSTS.get(rows, PostKey(listed.post)), USERS.get(rows, UserKey(listed.author))
            view = renderer.view(listed.post, post, author, NOBODY, False, 0)
            fields = list(msgspec.to_builtins(view).items())
            counts_at = [name for name, _ in fields].index("like_count")
            before = _members_of(**dict(fields[3:counts_at]))  # after id, user and liked_by_me
            after = _members_of(**dict(fields[counts_at + 2 :]))
            yield listed.post, listed.author, before, view.like_count, view.comment_count, after


async def _fill_postgres(config: DatabaseConfig, manifest: Manifest, data: Path) -> None:
    members = [*manifest.members, *manifest.eager]
    posts = list(_posts(manifest, data))
    users = [
        (
            member.user,
            True,
            _json(ShortUser(str(member.user), member.username, f"Bench {number}", None)),
            False,
        )
        for number, member in enumerate(members)
    ]
    follows = [(viewer, author) for viewer, authors in manifest.following.items() for author in authors]
    connection = await config.connect_postgres()
    await connection.execute(TABLES)
    for table, rows in (("users", users), ("follows", follows), ("posts", posts)):
        await connection.copy_records_to_table(table, records=rows)
    await connection.copy_records_to_table("likes", records=manifest.likes, columns=("post", "user_id"))
    # Not the tables that are still empty, whose plans would then scan them.
    await connection.execute("VACUUM ANALYZE users, follows, posts, likes, blocks")
    await connection.execute("CHECKPOINT")
    await connection.close()


def _json(value: object) -> str:
    return msgspec.json.encode(value).decode()


def _members_of(**members: object) -> str:
    """Return the members of a JSON object, without its braces."""
    return _json(members)[1:-1]


async def _fill_redis(config: DatabaseConfig, manifest: Manifest) -> None:
    posts_of: dict[int, list[int]] = {}
    for post in manifest.posts:
        posts_of.setdefault(post.author, []).append(post.post)
    members = [*manifest.members, *manifest.eager]
    async with redis.asyncio.Redis(unix_socket_path=config.redis_socket) as client:
        for start in range(0, len(members), PIPELINE):
            pipeline = client.pipeline(transaction=False)
            for member in members[start : start + PIPELINE]:
                pipeline.set(f"session:{member.session}", member.user)
                authors = [*manifest.following.get(member.user, ()), member.user]
                newest = sorted(
                    (post for author in authors for post in posts_of.get(author, ())), reverse=True
                )
                if newest:
                    pipeline.rpush(f"feed:{member.user}", *newest[:FEED_LIST_MAX])
            await pipeline.execute()


# --- serving -------------------------------------------------------------------------------------------
class _RateLimit:
    """The same algorithm as a node's, with one number per user."""

    def __init__(self) -> None:
        self._spacing_s = READS_WINDOW_S / READS_COUNT
        self._due: dict[int, float] = {}

    def take(self, user: int) -> None:
        """Count a request. Raises falcon.HTTPTooManyRequests."""
        now = time.monotonic()
        due = max(now, self._due.get(user, 0.0)) + self._spacing_s
        if due - now > READS_WINDOW_S:
            raise falcon.HTTPTooManyRequests(retry_after=1)
        self._due[user] = due


class _Sessions:
    """Redis, through connections that one request uses at a time. They are those of redis-py; its client and
    pipelines would take three times as long."""

    def __init__(self, connections: list[redis.asyncio.Connection]) -> None:
        self._idle = deque(connections)

    async def read(self, claims: Claims, count: int) -> tuple[bytes | None, list[bytes]]:
        """Return the session's user and the newest posts in the user's feed, in one round trip."""
        commands = hiredis.pack_command(("GET", f"session:{claims.session_id}"))
        commands += hiredis.pack_command(("LRANGE", f"feed:{claims.user_id}", 0, count - 1))
        connection = self._idle.popleft()
        await connection.send_packed_command(commands, check_health=False)
        responses = await connection.read_response(), await connection.read_response()
        self._idle.append(connection)
        return responses

    async def user(self, claims: Claims) -> bytes | None:
        """Return the session's user."""
        connection = self._idle.popleft()
        command = hiredis.pack_command(("GET", f"session:{claims.session_id}"))
        await connection.send_packed_command(command, check_health=False)
        user: bytes | None = await connection.read_response()
        self._idle.append(connection)
        return user


class _Posts:
    """PostgreSQL, through connections with the prepared statements. One request uses each at a time."""

    def __init__(self, connections: list[dict[str, Any]]) -> None:
        self._idle = deque(connections)

    async def run(self, statement: str, *arguments: object) -> list[asyncpg.Record]:
        prepared = self._idle.popleft()
        rows: list[asyncpg.Record] = await prepared[statement].fetch(*arguments)
        self._idle.append(prepared)
        return rows


class _NewComment(msgspec.Struct):
    text: Annotated[str, msgspec.Meta(min_length=1, max_length=COMMENT_MAX)]


_NEW_COMMENT: Final = msgspec.json.Decoder(_NewComment)


class _Routes:
    """The feed, likes and comments."""

    def __init__(self, keyring: Keyring, sessions: _Sessions, posts: _Posts) -> None:
        self._keyring = keyring
        self._sessions = sessions
        self._posts = posts
        self._limit = _RateLimit()
        self._places = asyncio.Semaphore(CONNECTIONS)

    def _claims(self, request: falcon.asgi.Request) -> Claims:
        """Check the access token and the rate limit."""
        scheme, _, token = (request.get_header("authorization") or "").partition(" ")
        try:
            claims = self._keyring.verify(token if scheme.lower() == "bearer" else "", int(time.time()))
        except TokenError as error:
            raise falcon.HTTPUnauthorized(description=str(error)) from None
        self._limit.take(claims.user_id)
        return claims

    async def on_get(self, request: falcon.asgi.Request, response: falcon.asgi.Response) -> None:
        claims = self._claims(request)
        limit = request.get_param_as_int("limit", min_value=1, max_value=50, default=10)
        async with self._places:
            user, ids = await self._sessions.read(claims, limit + 1)
            _require_session(user, claims)
            rows = await self._posts.run(PAGE, [int(post) for post in ids[:limit]], claims.user_id)
        posts = ",".join(
            [
                f'{{"id":"{post}","user":{user},"liked_by_me":{"true" if liked else "false"},{shown},'
                f'"like_count":{likes},"comment_count":{comments},{times}}}'
                for post, user, liked, shown, likes, comments, times in rows
            ]
        )
        cursor = f'"{int(ids[limit - 1])}"' if len(ids) > limit else "null"
        response.content_type = falcon.MEDIA_JSON
        response.data = f'{{"posts":[{posts}],"next_cursor":{cursor}}}'.encode()

    async def on_post_like(
        self, request: falcon.asgi.Request, response: falcon.asgi.Response, post: int
    ) -> None:
        (likes,) = await self._write(self._claims(request), LIKE, post)
        response.data = b'{"like_count":%d,"liked_by_me":true}' % likes

    async def on_post_comment(
        self, request: falcon.asgi.Request, response: falcon.asgi.Response, post: int
    ) -> None:
        claims = self._claims(request)
        try:
            text = _NEW_COMMENT.decode(await request.stream.read(BODY_BYTES_MAX)).text
        except msgspec.DecodeError as error:
            raise falcon.HTTPUnprocessableEntity(description=str(error)) from None
        comment, user = await self._write(claims, COMMENT, post, text)
        fields = _members_of(text=text, created_at=rfc3339(int(time.time() * 1000)))
        response.status = 201
        response.data = f'{{"id":"{comment}","post_id":"{post}","user":{user},{fields}}}'.encode()

    async def _write(self, claims: Claims, statement: str, post: int, *more: object) -> asyncpg.Record:
        async with self._places:
            _require_session(await self._sessions.user(claims), claims)
            rows = await self._posts.run(statement, post, claims.user_id, *more)
        if not rows:
            raise falcon.HTTPNotFound
        return rows[0]


def _require_session(user: bytes | None, claims: Claims) -> None:
    if user is None or int(user) != claims.user_id:
        raise falcon.HTTPUnauthorized(description="this session has ended: sign in again")


async def _prepare(connection: asyncpg.Connection) -> dict[str, Any]:
    return {statement: await connection.prepare(statement) for statement in (PAGE, LIKE, COMMENT)}


async def _connect_redis(path: str) -> redis.asyncio.Connection:
    connection = redis.asyncio.UnixDomainSocketConnection(path=path, socket_timeout=None)
    await connection.connect()
    return connection


async def serve(config: DatabaseConfig) -> None:
    gc.set_threshold(*GC_THRESHOLDS)
    keyring = Keyring(
        Path(config.keys),
        node_id=config.node_id,
        token_s=0,
        cache_entries=TOKENS_CACHED,
        now=int(time.time()),
    )
    sessions = _Sessions([await _connect_redis(config.redis_socket) for _ in range(CONNECTIONS)])
    posts = _Posts([await _prepare(await config.connect_postgres()) for _ in range(CONNECTIONS)])
    app = falcon.asgi.App()
    routes = _Routes(keyring, sessions, posts)
    app.add_route("/v1/feed", routes)
    app.add_route("/v1/posts/{post:int}/like", routes, suffix="like")
    app.add_route("/v1/posts/{post:int}/comments", routes, suffix="comment")
    listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
    for_proxy = socket.create_server(config.http_socket, family=socket.AF_UNIX, backlog=1024)
    server = uvicorn.Server(
        uvicorn.Config(
            app,
            http="httptools",
            ws="none",
            lifespan="off",
            access_log=False,
            log_level="warning",
            proxy_headers=False,
            server_header=False,
            timeout_keep_alive=KEEP_ALIVE_S,
        )
    )

    def stop_at_end_of_input() -> None:
        if not os.read(0, 4096):
            server.should_exit = True

    asyncio.get_running_loop().add_reader(0, stop_at_end_of_input)
    report_port(listener.getsockname()[1])  # the socket already accepts connections
    await server.serve([listener, for_proxy])


if __name__ == "__main__":
    uvloop.run(serve(msgspec.json.decode(sys.argv[1], type=DatabaseConfig)))
