"""Reads a data directory as a node does at its start, and checks its invariants.

`check_image` requires all acknowledged writes, and invariants that hold at every moment: counts match the
rows of their partition, and no message between partitions is missing. `check_at_rest` first completes all
messages and work, and then requires both sides of each relation to agree.
"""

import time
import zlib
from collections import Counter
from contextlib import ExitStack, closing, contextmanager

import trio

from cluster.members import meta
from cluster.partition import keys as cluster_keys
from cluster.partition.keys import META_PARTITION
from cluster.replication.engine import Engine
from node.features.state_machine import social_machine
from node.operations.maintenance import check_rows
from node.social import records
from storage.blobs import Blobs
from storage.directory import DataDirectory
from storage.journal import Journal
from storage.shard import Shard
from tests.storage import declared

SEGMENT_BYTES = 1 << 20
REST_TIMEOUT_S = 30.0
TABLES = {table.key._codec._constants: table for table in declared.TABLES.values()}
FAMILIES = {constants[0] for constants in TABLES if len(constants) == 2}


class Acknowledged:
    """The acknowledged operations according to the markers, and pending ones that may have taken effect."""

    def __init__(self):
        self.posts = {}  # id → hash of the original
        self.deleted, self.uncommented = set(), set()
        self.follows, self.likes = {}, {}  # (user, other) → whether the relation exists
        self.comments = {}  # id → (post, user, text)
        self.pending = {}  # user → (method, path, body)

    def record(self, event):
        match event:
            case ["begins", user, method, path, body]:
                self.pending[user] = (method, path, body)
            case ["ends", user]:
                self.pending.pop(user)
            case ["posted", post, _, digest]:
                self.posts[int(post)] = bytes.fromhex(digest)
            case ["deleted_post", post]:
                self.deleted.add(int(post))
            case ["followed", viewer, author, follows]:
                self.follows[int(viewer), int(author)] = follows
            case ["liked", user, post, likes]:
                self.likes[int(user), int(post)] = likes
            case ["commented", post, comment, user, text]:
                self.comments[int(comment)] = (int(post), int(user), text)
            case ["uncommented", _, comment]:
                self.uncommented.add(int(comment))

    def settle(self):
        """The node has stopped, so pending operations have either taken effect or never will. Both are
        accepted."""
        for user, (method, path, body) in self.pending.items():
            kind, _, rest = path.removeprefix("/v1/").partition("/")
            if kind == "follows":
                self.follows.pop((int(user), int(rest or body["followed_id"])), None)
            elif rest.endswith("/like"):
                self.likes.pop((int(user), int(rest.removesuffix("/like"))), None)
            elif method == "DELETE" and kind == "comments":
                self.comments.pop(int(rest), None)
            elif method == "DELETE" and kind == "posts":
                self.posts.pop(int(rest), None)
        self.pending.clear()
        return self

    def alive(self, post):
        return post in self.posts and post not in self.deleted


@contextmanager
def opened(path, *, runs=False):
    """Open the stores of a data directory as at a node's start. Apply the entries of the journal at once,
    unless `runs` is set."""
    with ExitStack() as stack:
        directory = stack.enter_context(DataDirectory.open(path, now=time.time()))
        shards = [
            stack.enter_context(closing(Shard(directory.shards / f"{number:02}")))
            for number in range(directory.identity.shard_count)
        ]
        journal = stack.enter_context(closing(Journal.open(directory.journal, segment_bytes=SEGMENT_BYTES)))
        machines = dict.fromkeys(range(directory.identity.partition_count), social_machine())
        machines[META_PARTITION] = meta.MetaMachine()
        engine = Engine(journal, shards, machines, me=directory.node_id, boot=directory.boots)
        engine.recover()
        if not runs:
            engine.settle()
        blobs = Blobs(directory.blobs, directory.staging, directory.quarantine)
        yield directory, engine, blobs


class Rows:
    """All rows of a node by table. The checksum of each row is checked."""

    def __init__(self, engine):
        self._found = {}
        with engine.snapshot() as snapshot:
            for shard in snapshot._shards:
                with shard.reading() as rows:
                    for key, value in rows.scan(b"", b"\xff" * 64):
                        self._take(key, value)

    def _take(self, key, value):
        assert zlib.crc32(value[4:], zlib.crc32(key)) == int.from_bytes(value[:4], "big"), key.hex()
        kind = (key[2], key[11]) if key[2] in FAMILIES else (key[2],)
        table = TABLES[kind]
        self._found.setdefault(kind, []).append((table.key.decode(key), table.codec.decode(key, value)))

    def of(self, table):
        return self._found.get(table.key._codec._constants, [])

    def __getitem__(self, table):
        return dict(self.of(table))


def check_image(path, acknowledged):
    """Open the stores and compare them with the acknowledged operations. Return the number of posts that were
    checked."""
    with opened(path) as (directory, engine, blobs):
        rows = Rows(engine)
        _check_mailboxes(rows)
        _check_counts(rows, engine)
        _check_acknowledged(rows, acknowledged)
        checked = _check_blobs(rows, blobs, acknowledged)
        assert not any(directory.staging.iterdir())
        assert not any(directory.quarantine.iterdir())
        return checked


def _check_mailboxes(rows):
    """The messages of each pair of partitions must form a chain from the last accepted to the last sent
    one."""
    sent = {
        (key.partition, key.destination): row.sequence for key, row in rows.of(cluster_keys.OUTBOX_CURSORS)
    }
    taken = {(key.source, key.partition): row.sequence for key, row in rows.of(cluster_keys.INBOX_CURSORS)}
    waiting = {}
    outbox_rows = {}
    for key, row in rows.of(cluster_keys.OUTBOX):
        waiting.setdefault((key.partition, key.destination), {})[row.previous] = key.sequence
        outbox_rows[key.partition] = outbox_rows.get(key.partition, 0) + 1
    assert taken.keys() <= sent.keys()
    for pair, last in sent.items():
        at = taken.get(pair, 0)
        chain = waiting.get(pair, {})
        while at in chain:
            at = chain[at]
        assert at == last, f"partitions {pair}: messages after {at} are lost, {last} was sent"
    for key, head in rows.of(cluster_keys.HEADS):
        assert head.outbox_rows == outbox_rows.get(key.of, 0)
        assert head.dead_rows == 0


def _check_counts(rows, engine):
    """Counts must always match the rows of their partition, and timelines must have all complete posts."""
    findings = []
    with engine.snapshot() as snapshot:
        for key, user in rows.of(records.USERS):
            if user.state != "deleted":
                findings += check_rows.check_counts(snapshot, key.user)
        for key, post in rows.of(records.POSTS):
            if not post.deleting:
                findings += check_rows.check_counts_of_post(snapshot, key.post)
    assert not findings
    timelines = {(key.author, row.post) for key, row in rows.of(records.TIMELINES)}
    complete = {
        (post.author, key.post)
        for key, post in rows.of(records.POSTS)
        if post.status == "complete" and not post.deleting
    }
    assert timelines == complete


def _check_acknowledged(rows, acknowledged):
    posts = {key.post: post for key, post in rows.of(records.POSTS)}
    pending = {path.split("/")[3] for method, path, _ in acknowledged.pending.values() if method == "DELETE"}
    unsure_edges = {
        (int(user), int(path.rpartition("/")[2] if path.count("/") > 2 else body["followed_id"]))
        for user, (_, path, body) in acknowledged.pending.items()
        if path.startswith("/v1/follows")
    }
    unsure_likes = {
        (int(user), int(path.split("/")[3]))
        for user, (_, path, _) in acknowledged.pending.items()
        if path.endswith("/like")
    }
    sure = {post for post in acknowledged.posts if acknowledged.alive(post) and str(post) not in pending}
    assert sure <= posts.keys(), f"posts lost: {sure - posts.keys()}"
    for post in acknowledged.deleted & posts.keys():
        assert posts[post].deleting, f"post {post} was deleted but exists"
    edges = {(key.viewer, key.author) for key, _ in rows.of(records.FOLLOWERS)}
    for edge, follows in acknowledged.follows.items():
        assert edge in unsure_edges or (edge in edges) == follows, f"follow {edge}: expected {follows}"
    likes = {(key.user, key.post) for key, _ in rows.of(records.LIKES)}
    for (user, post), liked in acknowledged.likes.items():
        if post in sure and (user, post) not in unsure_likes:
            assert ((user, post) in likes) == liked, f"like {user, post}: expected {liked}"
    comments = {key.comment: (key.post, row.author, row.text) for key, row in rows.of(records.COMMENTS)}
    for comment, said in acknowledged.comments.items():
        if said[0] in sure and str(comment) not in pending:
            wanted = None if comment in acknowledged.uncommented else said
            assert comments.get(comment) == wanted, f"comment {comment}: expected {wanted}"


def _check_blobs(rows, blobs, acknowledged):
    checked = 0
    for key, post in rows.of(records.POSTS):
        if post.deleting:
            continue
        for medium in post.media:
            hashes = [h for pair in medium.variants for h in (pair.webp, pair.jpeg)]
            for digest in [medium.original, *hashes]:
                blobs.verify(digest)
        wanted = acknowledged.posts.get(key.post)
        assert wanted in (None, post.media[0].original)
        checked += wanted is not None
    return checked


def check_at_rest(path, acknowledged):
    """Complete all messages and work, and check that both sides of each relation agree."""
    with opened(path, runs=True) as (_, engine, _blobs):

        async def rest():
            with trio.fail_after(REST_TIMEOUT_S):
                async with trio.open_nursery() as nursery:
                    await nursery.start(engine.run)
                    await engine.at_rest()
                    nursery.cancel_scope.cancel()

        trio.run(rest)
        rows = Rows(engine)
        assert not rows.of(cluster_keys.OUTBOX) and not rows.of(cluster_keys.WORK)
        _check_mailboxes(rows)
        _check_counts(rows, engine)
        _check_acknowledged(rows, acknowledged)
        _check_ends(rows, engine)


def _check_ends(rows, engine):
    """Check that both ends of each edge agree, and that blobs count their references."""
    findings = []
    with engine.snapshot() as snapshot:
        for key, _ in rows.of(records.USERS):
            findings += check_rows.check_ends(snapshot, key.user)
        for key, _ in rows.of(records.POSTS):
            findings += check_rows.check_ends_of_post(snapshot, key.post)
    assert not findings
    references = Counter(key.hash for key, _ in rows.of(records.BLOB_REFERENCES))
    for key, blob in rows.of(records.BLOBS):
        assert blob.references == references[key.hash]
