"""One database of the discovery index, with the place in each change stream up to which it is complete.

Its caller decides when to work: `follow` processes new changes, `build` the next objects of a new database.
Each call is one transaction of limited size, which also stores how far it has come. So the work continues
after a crash.

A partition is followed from the moment its building begins. Objects that change meanwhile are processed
twice, which has no effect, and new posts can be found before everything older is.

The building merges all partitions in the order of their ids. So SQLite appends to its tables, while partition
after partition would write a page of each table for each post.

A user's posts lie in the user's partition, and their comments too. So a database can have any set of
partitions, and reads the rows of no others.
"""

import heapq
import sqlite3
import struct
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Sequence
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from cluster.partition.change_stream import read_from
from cluster.partition.keys import Head
from node.features.discovery.index_part import Batch, Feature
from node.features.discovery.scope import Scope, count_by_partition
from node.social import changes
from node.social.changes import Change
from node.social.keys import USER_ROWS, UserKey
from node.social.records import COMMENT_POSTS, POSTS, USERS
from node.social.visibility import story_of
from storage.keys import after
from storage.rows import Reader, Table

FORMAT: Final = 1  # of the tables below
RECORDS_MAX: Final = 200  # in one transaction: about 10 ms of work
# Built in one transaction. Each one writes a segment of words and most pages of the vocabulary, so many
# objects must share it.
OBJECTS_MAX: Final = 4000
WRITTEN_MAX: Final = 10_000  # keys that wait; for further ones, their whole partitions are compared
CACHE_KIB: Final = 16 << 10  # for the connection that writes
CHECKPOINT_PAGES: Final = 2000  # 8 MB of changes are copied into the file at once
BUILD_CHECKPOINT_PAGES: Final = 16_000  # 64 MB while it is built, as each step changes the same pages again
PAGE_BYTES: Final = 4096
BUSY_TIMEOUT_S: Final = 5.0  # of a checkpoint that waits for readers
MERGED_PAGES: Final = 200  # in one step of `scrub`: about 10 ms
# Each merge of all segments adds levels to an FTS5 table, and SQLite 3.40 reports one with 2,000 as damaged.
SCRUBS_MAX: Final = 300

_PREFIX: Final = struct.Struct(">HB")  # of keys: partition and kind

_SCHEMA: Final = """
CREATE TABLE about(name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
CREATE TABLE followed(
    partition INTEGER PRIMARY KEY,
    next INTEGER NOT NULL,   -- offset in the change stream; 0 while the partition is being removed
    stage INTEGER NOT NULL,  -- of STAGES; their number once everything is built
    beyond BLOB NOT NULL     -- the last key that was built in this stage
);
"""


class Unusable(Exception):
    """The database cannot follow the streams any more, or has another format: build a new one."""


class IndexStatistics(msgspec.Struct, frozen=True):
    records: int  # processed since the start
    built: int  # partitions that are complete
    partitions: int
    percent: int = 0  # of the building; an estimate


class Stage(NamedTuple):
    """A part of the building: all objects of one kind, found in a table that names each once."""

    kind: str  # the field of `Batch`
    table: Table[Any, Any]
    number: Callable[[Any, Any], int]  # of the object, from a key and its record; 0: none
    percent: range  # its part of the building

    def prefix(self, partition: int) -> bytes:
        return _PREFIX.pack(partition, USER_ROWS if self.table is USERS else self.table.key.KIND)


STAGES: Final = (
    Stage("users", USERS, lambda key, _: key.user, range(5)),
    # Nothing of a story may be left when it ends, so the index does not contain any.
    Stage("posts", POSTS, lambda key, post: 0 if story_of(post) else key.post, range(5, 80)),
    Stage("comments", COMMENT_POSTS, lambda key, _: key.comment, range(80, 100)),
)


class IndexFile:
    """Opens or creates the database. One thread uses it. Raises Unusable, sqlite3.Error."""

    def __init__(self, path: Path, number: int, features: Sequence[Feature]) -> None:
        self.path = path
        self.number = number
        self._features = features
        self._records = 0
        self._percent = 0
        self._spans: dict[int, tuple[int, int]] = {}  # by stage: the numbers of its first and last keys
        self._merging: list[tuple[str, int]] = []  # the steps that are left of a scrub: table and pages
        self.tables = sqlite3.connect(
            path, isolation_level=None, check_same_thread=False, timeout=BUSY_TIMEOUT_S
        )
        try:
            self._prepare(_description(features))
        except BaseException:
            self.tables.close()
            raise
        followed = self.tables.execute("SELECT partition, next, stage FROM followed")
        self._next: dict[int, int] = {}
        self._unbuilt: set[int] = set()
        self._leaving: set[int] = set()  # partitions whose objects are being removed
        self._compared: set[int] = set()  # partitions whose albums and events are up to date
        self._written: set[bytes] = set()  # … apart from these keys
        self._is_shared = False
        for partition, following, stage in followed:
            if not following:
                self._leaving.add(partition)
                continue
            self._next[partition] = following
            if stage < len(STAGES):
                self._unbuilt.add(partition)

    def _prepare(self, description: str) -> None:
        run = self.tables.execute
        run("PRAGMA journal_mode = WAL")
        run(
            "PRAGMA synchronous = NORMAL"
        )  # a power failure may undo the last changes, which are then repeated
        run(f"PRAGMA cache_size = -{CACHE_KIB}")
        run(f"PRAGMA wal_autocheckpoint = {CHECKPOINT_PAGES}")
        run("PRAGMA secure_delete = ON")
        if not run("SELECT 1 FROM sqlite_master LIMIT 1").fetchone():
            schema = "".join((_SCHEMA, *(feature.schema for feature in self._features)))
            self.tables.executescript(f"BEGIN;{schema}")
            run("INSERT INTO about VALUES ('features', ?), ('scrubs', '0')", (description,))
            run("COMMIT")
            return
        try:
            stored = run("SELECT value FROM about WHERE name = 'features'").fetchone()
        except sqlite3.OperationalError as error:
            raise Unusable(f"it is incomplete: {error}") from error
        if stored != (description,):
            raise Unusable("it has another format")

    def check(self, heads: Iterable[tuple[int, Head]]) -> None:
        """Check that the streams still have what comes next. Raises Unusable.

        A partition that was empty until now is built again: a node that joins a cluster gets its rows in a
        snapshot."""
        for partition, head in heads:
            following = self._next.get(partition)
            if following == 1:
                self._begin(partition, head)
            elif following is not None and not head.stream_first <= following <= head.stream_next:
                raise Unusable(f"the stream of partition {partition} does not continue at {following}")

    def _begin(self, partition: int, head: Head) -> None:
        change = "UPDATE followed SET next = ?, stage = 0, beyond = x'' WHERE partition = ?"
        self.tables.execute(change, (head.stream_next, partition))
        self._unbuilt.add(partition)
        self._next[partition] = head.stream_next

    @property
    def is_built(self) -> bool:
        return not self._unbuilt

    def complete(self) -> frozenset[int]:
        """Return the partitions for which queries with a scope lack nothing. Any thread may call it."""
        return frozenset(self._next) - self._unbuilt if self._is_shared else frozenset()

    def share(self) -> None:
        """Prepare for queries with a scope."""
        if not self._is_shared:
            count_by_partition(self.tables)
            self._is_shared = True

    def missing(self, partitions: Iterable[int]) -> list[int]:
        """Return those that can be added: a partition that comes back is removed completely first."""
        return [number for number in partitions if number not in self._next and number not in self._leaving]

    def drop_partitions(self, partitions: Collection[int]) -> None:
        """Stop following these partitions. `remove_dropped` removes their objects."""
        if dropped := self._next.keys() & partitions:
            change = f"UPDATE followed SET next = 0, stage = {len(STAGES)} WHERE partition = ?"
            with _Transaction(self.tables):
                self.tables.executemany(change, [(partition,) for partition in dropped])
            self._next = {number: offset for number, offset in self._next.items() if number not in dropped}
            self._unbuilt -= dropped
            self._leaving |= dropped

    def remove_dropped(self, pause: Callable[[], None] = lambda: None) -> bool:
        """Remove the next objects of dropped partitions. Returns whether there was something to do."""
        if not self._leaving:
            return False
        scope = Scope(frozenset(self._leaving))
        with _Transaction(self.tables):
            for feature in self._features:
                batch = feature.objects(self.tables, scope, OBJECTS_MAX)
                if batch.users or batch.posts or batch.comments or batch.compared:
                    feature.update(self.tables, _NoRows(), msgspec.structs.replace(batch, pause=pause))
                    return True
            self.tables.execute("DELETE FROM followed WHERE next = 0")
        self._leaving.clear()
        return True

    def is_worn(self) -> bool:
        """Return whether the database must be replaced instead of being scrubbed again. So must one that was
        written without scrubs."""
        scrubs = self.tables.execute("SELECT value FROM about WHERE name = 'scrubs'").fetchone()
        return scrubs is None or int(scrubs[0]) >= SCRUBS_MAX

    def needs_scrub(self) -> bool:
        return self.tables.execute("SELECT 1 FROM about WHERE name = 'deleted'").fetchone() is not None

    def scrub(self) -> bool:
        """Do a step of removing deleted words from the disk. Returns whether more steps follow.

        FTS5 only marks words as deleted until it merges their segments, and the write-ahead log keeps old
        pages until it is truncated."""
        run = self.tables.execute
        if not self._merging:
            with _Transaction(self.tables):
                run("UPDATE about SET value = 'begun' WHERE name = 'deleted'")
                run("UPDATE about SET value = value + 1 WHERE name = 'scrubs'")
            names = run("SELECT name FROM sqlite_master WHERE sql LIKE '%USING fts5%'").fetchall()
            self._merging = [(name, -MERGED_PAGES) for (name,) in names]  # negative: begin with all segments
        if self._merging:
            (name, pages), before = self._merging[-1], self.tables.total_changes
            run(f"INSERT INTO {name}({name}, rank) VALUES ('merge', ?)", (pages,))
            has_merged = self.tables.total_changes - before > 1
            self._merging[-1:] = [(name, MERGED_PAGES)] if has_merged else []
        if self._merging:
            return True
        is_busy, *_ = run("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
        if not is_busy:
            run("DELETE FROM about WHERE name = 'deleted' AND value = 'begun'")
        return False

    def size(self) -> int:
        """Return the bytes of the file."""
        return self.path.stat().st_size

    def add_partitions(self, heads: Iterable[tuple[int, Head]]) -> None:
        """Begin with the partitions that the database does not have yet. `heads` must be older than the rows
        that are read next."""
        offsets = {partition: head.stream_next for partition, head in heads}
        new = {partition: offsets[partition] for partition in self.missing(offsets)}
        with _Transaction(self.tables):
            self.tables.executemany("INSERT INTO followed VALUES (?, ?, 0, x'')", new.items())
        self._compared.difference_update(new)
        self._unbuilt.update(new)  # first, so that they never pass for complete
        self._next.update(new)

    def follow(self, rows: Reader, partition: int) -> int:
        """Process new changes of a partition, and return their number; RECORDS_MAX if there may be more.
        Raises Unusable if the stream lacks some."""
        following = self._next.get(partition)
        if following is None:
            return 0
        records = list(islice(read_from(rows, partition, following), RECORDS_MAX))
        if not records:
            return 0
        if records[0].offset != following:
            raise Unusable(f"partition {partition} has no change {following} any more")
        batch = changed_objects([changes.decode(record.body) for record in records])
        following = records[-1].offset + 1
        batch = self._own(batch)
        with _Transaction(self.tables):
            self._update(rows, msgspec.structs.replace(batch, records=batch.read_posts(rows)))
            self.tables.execute("UPDATE followed SET next = ? WHERE partition = ?", (following, partition))
        self._next[partition] = following
        self._records += len(records)
        return len(records)

    def outdate(self, partition: int) -> None:
        self._compared.discard(partition)

    def outdate_row(self, key: bytes) -> None:
        if len(self._written) < WRITTEN_MAX:
            self._written.add(key)
        else:
            self.outdate(_PREFIX.unpack_from(key)[0])

    def compare_outdated(self, rows: Reader, pause: Callable[[], None] = lambda: None) -> None:
        """Update outdated rows. Compare the albums and events of new or outdated partitions; after the file
        was opened, of all."""
        partitions = sorted(self._next.keys() - self._compared)
        written = [key for key in self._written if _PREFIX.unpack_from(key)[0] in self._next]
        if partitions or written:
            with _Transaction(self.tables):
                self._update(rows, Batch(compared=partitions, written=written, pause=pause))
            self._compared.update(partitions)
        self._written.clear()

    def _own(self, batch: Batch) -> Batch:
        """Leave out the objects of other partitions, which changes may name too."""
        is_own = Scope(frozenset(self._next)).contains
        users, posts, comments = (
            [*filter(is_own, ids)] for ids in (batch.users, batch.posts, batch.comments)
        )
        return Batch(users, posts, comments, batch.changes)

    def build(self, rows: Reader, pause: Callable[[], None] = lambda: None) -> None:
        """Process the next objects of the partitions that are not complete. `pause` is called often."""
        find = "SELECT partition, beyond, stage FROM followed WHERE stage = (SELECT min(stage) FROM followed)"
        places = self.tables.execute(find).fetchall()
        stage = places[0][2]
        kind, table, number, _ = STAGES[stage]
        reached: dict[int, tuple[int, bytes]] = {}  # by partition: the new stage and last key
        scans = [_scan(rows, partition, stage, beyond, reached) for partition, beyond, _ in places]
        objects: dict[int, Any] = {}
        last = b""
        for last, partition, key, value in islice(heapq.merge(*scans), OBJECTS_MAX):  # noqa: B007
            record = table.codec.decode(key, value)
            objects[number(table.key.decode(key), record)] = record
            reached[partition] = stage, key
            pause()
        for scan in scans:
            scan.close()
        objects.pop(0, None)
        fields: dict[str, Any] = {kind: list(objects), "records": objects if table is POSTS else {}}
        with _Transaction(self.tables):
            self._update(rows, Batch(is_build=True, pause=pause, **fields))
            change = "UPDATE followed SET stage = ?, beyond = ? WHERE partition = ?"
            self.tables.executemany(change, [(*place, partition) for partition, place in reached.items()])
        self._unbuilt -= {partition for partition, place in reached.items() if place[0] == len(STAGES)}
        self._estimate(rows, stage, _number(last))
        pages = CHECKPOINT_PAGES if self.is_built else BUILD_CHECKPOINT_PAGES
        self.tables.execute(f"PRAGMA wal_autocheckpoint = {pages}")
        self.tables.execute(f"PRAGMA journal_size_limit = {2 * pages * PAGE_BYTES}")

    def _estimate(self, rows: Reader, stage: int, reached: int) -> None:
        """Estimate the progress from the place of a key between the first step and the stage's last key."""
        percent = STAGES[stage].percent
        if stage not in self._spans:
            prefixes = (STAGES[stage].prefix(partition) for partition in self._unbuilt)
            ends = (next(rows.scan(prefix, after(prefix), reverse=True), (b"",))[0] for prefix in prefixes)
            self._spans[stage] = reached, max((_number(key[_PREFIX.size :]) for key in ends), default=0)
        first, last = self._spans[stage]
        done = len(percent) * max(0, reached - first) // max(1, last - first)
        self._percent = percent[min(done, len(percent) - 1)]

    def _update(self, rows: Reader, batch: Batch) -> None:
        for feature in self._features:
            feature.update(self.tables, rows, batch)

    def statistics(self) -> IndexStatistics:
        partitions = len(self._next)
        return IndexStatistics(
            self._records,
            partitions - len(self._unbuilt),
            partitions,
            100 if self.is_built else self._percent,
        )

    def close(self) -> None:
        self.tables.close()


def _scan(
    rows: Reader, partition: int, stage: int, beyond: bytes, reached: dict[int, tuple[int, bytes]]
) -> Generator[tuple[bytes, int, bytes, bytes]]:
    """Yield a partition's next rows of a stage: the key without its prefix, the partition, the key and the
    value. When the caller has taken all, the partition has reached the next stage."""
    prefix = STAGES[stage].prefix(partition)
    start = beyond + b"\0" if beyond.startswith(prefix) else prefix  # older versions built from other tables
    scan = partial(_accounts, rows) if STAGES[stage].table is USERS else rows.scan
    for key, value in scan(start, after(prefix)):
        yield key[_PREFIX.size :], partition, key, value
    reached[partition] = stage + 1, b""


def _accounts(rows: Reader, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the rows of USERS in a range of USER_ROWS, and skip the other rows of each user."""
    while row := next(rows.scan(start, stop), None):
        user = _number(row[0][_PREFIX.size :])
        key = UserKey(user).encode()
        if key >= start and (value := rows.get(key)) is not None:
            yield key, value
        start = after(row[0][: _PREFIX.size + 8])


def _number(fields: bytes) -> int:
    """Return the beginning of a key's fields as a number, in the order of the keys."""
    return int.from_bytes(fields[:8].ljust(8, b"\0"), "big")


class _NoRows:
    """The rows of a dropped partition, for removing its objects."""

    def get(self, key: bytes) -> bytes | None:
        return None

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        return {}

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return iter(())


class _Transaction:
    """Commits at the end of the block, or undoes everything after an error."""

    def __init__(self, tables: sqlite3.Connection) -> None:
        self._tables = tables

    def __enter__(self) -> None:
        self._tables.execute("BEGIN")

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self._tables.execute("COMMIT")
        elif self._tables.in_transaction:  # SQLite ends it itself after some errors
            self._tables.execute("ROLLBACK")


def _description(features: Sequence[Feature]) -> str:
    formats = {"index": FORMAT, "all_changes": 1}  # files without all changes are built again
    formats |= {feature.name: feature.format for feature in features}
    return msgspec.json.encode(formats).decode()


def changed_objects(stream_changes: Sequence[Change | changes.Unknown]) -> Batch:
    """Return the objects that these changes are about, each once."""
    users: dict[int, None] = {}
    posts: dict[int, None] = {}
    comments: dict[int, None] = {}
    known: list[Change] = []
    for change in stream_changes:
        match change:
            case changes.Unknown():
                continue
            case changes.Restricted() | changes.Followed() | changes.Unfollowed():
                users[change.author] = None
            case changes.ProfileChanged() | changes.AccountDeleted():
                users[change.user] = None
            case changes.Commented() | changes.CommentWithdrawn() | changes.CommentEdited():
                comments[change.comment] = None
            case changes.Published():
                posts[change.post] = None
                users[change.author] = None  # older nodes announce no new accounts
            case _:
                if post := getattr(change, "post", 0):
                    posts[post] = None
        known.append(change)
    return Batch(tuple(users), tuple(posts), tuple(comments), tuple(known))
