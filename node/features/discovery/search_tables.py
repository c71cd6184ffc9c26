"""The tables of the search: the words of people, posts, comments, albums and events, and hashtags and places.

Each row is derived from the present rows of its object. `public` means that all members may see a post; it
only saves looking at posts that a reader will probably not see, and is never what decides about access.
Hashtags and places count public posts, so that numbers reveal nothing about others. The posts of accounts for
members only are counted once more, and subtracted for visitors.

Words have tables of their own, so that the others stay small: a search compares thousands of their rows.
"""

import sqlite3
from collections import Counter
from collections.abc import Callable, Iterable
from itertools import chain
from typing import Final, NamedTuple

import msgspec
from blake3 import blake3

from node.features.album_access.rows import ALBUMS, SITE_ALBUMS, album_date
from node.features.booking.rows import BOOKING_EVENTS, UPCOMING_EVENTS, Event, EventKey
from node.features.discovery.index_part import Batch, note_deleted_words
from node.features.discovery.scope import Scope, partition_in
from node.features.discovery.text import TYPO_LETTERS_MIN, WORD_MAX, folded, words
from node.features.follows.reads import plain_names
from node.social.album_uses import AlbumKey, AlbumUseKey
from node.social.audiences import ME, audience_of, group_of
from node.social.changes import Returned
from node.social.grids import grid_key
from node.social.keys import CommentKey, CommentPostKey, CountsKey, PostKey, RemoteObjectKey, UserKey
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import is_for_readers, is_gone
from node.social.publication import is_imported
from node.social.records import COMMENT_POSTS, COMMENTS, COUNTS, POSTS, USERS, Post, PostMore, User
from node.social.validation import UNIX_EPOCH_MS, date_ms
from node.social.visibility import is_closed, is_custodian, is_members_only, is_remote
from storage.ids import EPOCH_MS, SEQUENCE_MAX, compose, partition_of
from storage.keys import after
from storage.rows import Reader

_KIND: Final = 2  # the place in a key, after its partition
_FIRST_ID: Final = slice(3, 11)
COMMENTS_AT_ONCE: Final = 1000  # whose rows are held in memory

REMOTE: Final = 2  # added to `closed` of an account of another server
ONLY_AUTHOR: Final = 2  # `closed` of a post with the audience "me", such as an upload to an album
_SCHEMA: Final = f"""
CREATE TABLE search_people(
    id INTEGER PRIMARY KEY, followers INTEGER NOT NULL, closed INTEGER NOT NULL, names TEXT NOT NULL
);
CREATE INDEX search_people_names ON search_people(id, names, closed) WHERE NOT closed;
CREATE INDEX search_people_followers ON search_people(followers);
CREATE TABLE search_posts(
    id INTEGER PRIMARY KEY,
    author INTEGER NOT NULL,
    likes INTEGER NOT NULL,
    closed INTEGER NOT NULL,  -- 1: not for everybody, whatever its author's account is; ONLY_AUTHOR
    public INTEGER NOT NULL,
    place INTEGER,
    published INTEGER NOT NULL,  -- `publication_order`
    album_only INTEGER NOT NULL,  -- an upload that does not count as a post
    dated INTEGER NOT NULL  -- its date in the profile, in Unix milliseconds
);
CREATE INDEX search_posts_listed ON search_posts(published, id, author, public, closed)
    WHERE closed != {ONLY_AUTHOR};
CREATE INDEX search_posts_published ON search_posts(published);
CREATE INDEX search_posts_author ON search_posts(author);
CREATE INDEX search_posts_likes ON search_posts(likes);
CREATE INDEX search_posts_place ON search_posts(place, published) WHERE place IS NOT NULL;
CREATE TABLE search_comments(
    id INTEGER PRIMARY KEY, post INTEGER NOT NULL, author INTEGER NOT NULL
);
CREATE INDEX search_comments_post ON search_comments(post);
CREATE TABLE search_tags(
    id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, posts INTEGER NOT NULL
);
CREATE INDEX search_tags_posts ON search_tags(posts);
CREATE TABLE search_tagged(
    tag INTEGER, published INTEGER, post INTEGER, PRIMARY KEY(tag, published, post)
) WITHOUT ROWID;
CREATE INDEX search_tagged_post ON search_tagged(post);
CREATE TABLE search_places(
    id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, posts INTEGER NOT NULL
);
CREATE INDEX search_places_posts ON search_places(posts);
-- Accounts for members only that are not closed, and how many of their public posts have a hashtag or place.
CREATE TABLE search_members_only(id INTEGER PRIMARY KEY);
CREATE TABLE search_members_tags(
    number INTEGER, partition INTEGER, posts INTEGER NOT NULL, PRIMARY KEY(number, partition)
) WITHOUT ROWID;
CREATE TABLE search_members_places(
    number INTEGER, partition INTEGER, posts INTEGER NOT NULL, PRIMARY KEY(number, partition)
) WITHOUT ROWID;
CREATE TABLE search_albums(
    id INTEGER PRIMARY KEY,
    home INTEGER NOT NULL,  -- its partition
    owner INTEGER NOT NULL,
    photos INTEGER NOT NULL,
    closed INTEGER NOT NULL,  -- not for everybody, whatever its owner's account is: `_restriction`
    contributors TEXT NOT NULL,  -- JSON
    dated INTEGER NOT NULL,
    digest BLOB NOT NULL  -- of its row
);
CREATE INDEX search_albums_home ON search_albums(home);
CREATE INDEX search_albums_photos ON search_albums(photos);
CREATE TABLE search_events(
    id INTEGER PRIMARY KEY,
    home INTEGER NOT NULL,
    owner INTEGER NOT NULL,
    starts INTEGER NOT NULL,
    closed INTEGER NOT NULL,
    digest BLOB NOT NULL
);
CREATE INDEX search_events_home ON search_events(home);
CREATE INDEX search_events_starts ON search_events(starts);
-- Uploads again. Only their albums know who sees them, so they must not take the places of other posts.
CREATE TABLE search_uploads(
    id INTEGER PRIMARY KEY, author INTEGER NOT NULL, likes INTEGER NOT NULL, dated INTEGER NOT NULL
);
CREATE TABLE search_album_uses(
    home INTEGER, post INTEGER, album INTEGER, PRIMARY KEY(home, post, album)
) WITHOUT ROWID;
CREATE INDEX search_uploads_likes ON search_uploads(likes);
CREATE TABLE search_vocabulary(
    word TEXT PRIMARY KEY,
    count INTEGER NOT NULL,
    public INTEGER NOT NULL  -- how many public posts have it
) WITHOUT ROWID;
"""
KINDS: Final = ("people", "posts", "comments", "tags", "places", "albums", "events", "uploads")
# The words need no tokenizer: they are separated by spaces and have no other ASCII characters than letters
# and digits. Prefixes of up to three letters have indexes of their own, as so many words begin with them.
_WORDS: Final = """
CREATE VIRTUAL TABLE search_{0}_words USING fts5(words, tokenize='ascii', prefix='1 2 3');
"""


class _Indexed(NamedTuple):
    """The fields of a post in the index."""

    public: int
    place: int | None
    words: str
    closed: int
    place_name: str


class _Added(NamedTuple):
    """A post that waits to be written with the others of its batch."""

    number: int
    post: Post
    words: str | None  # None: the index has them
    public: int
    place: str


class SearchTables:
    name: Final = "search"
    format: Final = 12
    schema: Final = _SCHEMA + "".join(map(_WORDS.format, KINDS))

    def objects(self, tables: sqlite3.Connection, scope: Scope, limit: int) -> Batch:
        for kind, field in (("comments", "comments"), ("posts", "posts"), ("people", "users")):
            find = f"SELECT id FROM search_{kind} WHERE {scope.has('id')} LIMIT ?"
            if ids := [number for (number,) in tables.execute(find, (limit,))]:
                return msgspec.structs.replace(Batch(), **{field: ids})
        of_kind = [f"SELECT home FROM search_{kind} WHERE {scope.has('id')}" for kind in ("albums", "events")]
        of_kind.append(f"SELECT home FROM search_album_uses WHERE {scope.has('post')}")
        homes = tables.execute(" UNION ".join(of_kind))
        return Batch(compared=[home for (home,) in homes])

    def update(self, tables: sqlite3.Connection, rows: Reader, batch: Batch) -> None:
        update = _Update(tables, rows)
        for user in batch.users:
            update.person(user)
            batch.pause()
        if batch.posts:
            update.posts(batch)
        if batch.comments:
            update.comments(batch)
        for partition in batch.compared:
            update.compare(partition, batch)
        for key in batch.written:
            update.written(key)
            batch.pause()
        update.vocabulary()


class _Update:
    """One batch of changes."""

    def __init__(self, tables: sqlite3.Connection, rows: Reader) -> None:
        self._tables = tables
        self._run = tables.execute
        self._run_many = tables.executemany
        self._rows = rows
        self._added: list[_Added] = []
        self._counts: Counter[str] = Counter()  # by how much the vocabulary changes
        self._public_counts: Counter[str] = Counter()

    # --- words -----------------------------------------------------------------------------------------
    def _replace_words(self, kind: str, number: int, old: str | None, new: str | None) -> None:
        """Replace the words of an object; None: it has none yet, or none any more."""
        if old == new:
            return
        if old is not None:
            self._run(f"DELETE FROM search_{kind}_words WHERE rowid = ?", (number,))
            note_deleted_words(self._tables)
            self._counts.subtract(set(old.split(" ")))
        if new is not None:
            self._run(f"INSERT INTO search_{kind}_words(rowid, words) VALUES (?, ?)", (number, new))
            self._counts.update(set(new.split(" ")))

    def _put(self, kind: str, number: int, text: str, columns: tuple[object, ...]) -> None:
        self._replace_words(kind, number, self._words_of(kind, number), " ".join(words(text)))
        marks = ", ?" * len(columns)
        self._run(f"INSERT OR REPLACE INTO search_{kind} VALUES (?{marks})", (number, *columns))

    def _remove(self, kind: str, number: int) -> None:
        self._replace_words(kind, number, self._words_of(kind, number), None)
        self._run(f"DELETE FROM search_{kind} WHERE id = ?", (number,))

    def _count_public(self, text: str, *, is_public: bool) -> None:
        """Count the words of a post that becomes public, or stops to be."""
        (self._public_counts.update if is_public else self._public_counts.subtract)(set(text.split(" ")))

    def _words_of(self, kind: str, number: int) -> str | None:
        row = self._run(f"SELECT words FROM search_{kind}_words WHERE rowid = ?", (number,)).fetchone()
        return None if row is None else str(row[0])

    def vocabulary(self) -> None:
        """Count the words that corrections may suggest."""
        counts, public = self._counts, self._public_counts
        changed = [
            (word, counts.get(word, 0), public.get(word, 0))
            for word in counts.keys() | public.keys()
            if TYPO_LETTERS_MIN - 1 <= len(word) <= WORD_MAX and not word.isdecimal()
            if counts.get(word) or public.get(word)
        ]
        add = """
            INSERT INTO search_vocabulary VALUES (?, ?, ?)
            ON CONFLICT DO UPDATE SET count = count + excluded.count, public = public + excluded.public
        """
        self._run_many(add, sorted(changed))
        gone = [(word,) for word, by, _ in changed if by < 0]
        self._run_many("DELETE FROM search_vocabulary WHERE word = ? AND count <= 0", gone)

    # --- people ----------------------------------------------------------------------------------------
    def person(self, user: int) -> None:
        account = USERS.get(self._rows, UserKey(user))
        is_active = account is not None and account.state == "active" and not is_custodian(account)
        find = """
            SELECT closed, words FROM search_people JOIN search_people_words AS found ON found.rowid = id
            WHERE id = ?
        """
        old = self._run(find, (user,)).fetchone()
        closed = not is_active or account is None or is_closed(account)
        if account is not None and is_active:
            counts = COUNTS.get(self._rows, CountsKey(user))
            followers = counts.followers if counts else 0
            new = names_of(account)
            self._replace_words("people", user, old[1] if old else None, new)
            change = "INSERT OR REPLACE INTO search_people VALUES (?, ?, ?, ?)"
            self._run(change, (user, followers, closed + REMOTE * is_remote(account), plain_names(account)))
            closed = closed or is_remote(account)
        elif old is not None:
            self._replace_words("people", user, old[1], None)
            self._run("DELETE FROM search_people WHERE id = ?", (user,))
        is_for_members = not closed and account is not None and is_members_only(account)
        if old is not None and not is_for_members and self._among("search_members_only", [user]):
            self._count_for_members("author", [user], -1)
            self._run("DELETE FROM search_members_only WHERE id = ?", (user,))
        if closed != (old is None or bool(old[0])):
            self._publish_posts(user, is_public=not closed)
        if (
            is_for_members
            and self._run("INSERT OR IGNORE INTO search_members_only VALUES (?)", (user,)).rowcount
        ):
            self._count_for_members("author", [user], 1)
        if account is None or account.state == "deleted":  # the change streams do not name its posts
            for (post,) in self._run("SELECT id FROM search_posts WHERE author = ?", (user,)).fetchall():
                self._remove_post(post)

    def _count_for_members(self, column: str, ids: list[int], by: int) -> None:
        """Count or discount the public posts with these ids or authors, if they are for members only."""
        for what, join in (("tag", "CROSS JOIN search_tagged ON post = p.id"), ("place", "")):
            change = f"""
                INSERT INTO search_members_{what}s SELECT {what}, {partition_in("p.id")}, ? * count(*)
                FROM json_each(?) CROSS JOIN search_posts AS p ON p.{column} = value {join}
                WHERE public AND +author IN search_members_only AND +{what} IS NOT NULL GROUP BY 1, 2
                ON CONFLICT DO UPDATE SET posts = posts + excluded.posts
            """
            self._run(change, (by, msgspec.json.encode(ids).decode()))

    def _find_post(self, number: int) -> Post | None:
        """None also if the post or its author is being deleted."""
        post = POSTS.get(self._rows, PostKey(number))
        return post if post and _exists(post, USERS.get(self._rows, UserKey(post.author))) else None

    def _publish_posts(self, author: int, *, is_public: bool) -> None:
        """Change what everybody may see of an author's posts."""
        differs = "author = ? AND public != (? AND NOT closed)"
        by = 1 if is_public else -1
        where = (author, is_public)
        for what in ("tag", "place"):
            join = "JOIN search_tagged ON post = id" if what == "tag" else ""
            change = f"""
                UPDATE search_{what}s SET posts = posts + ? * found.count FROM (
                    SELECT {what} AS number, count(*) AS count FROM search_posts {join}
                    WHERE {differs} AND {what} IS NOT NULL GROUP BY {what}
                ) AS found WHERE id = found.number
            """
            self._run(change, (by, *where))
        texts = f"""
            SELECT words FROM search_posts CROSS JOIN search_posts_words AS w ON w.rowid = id WHERE {differs}
        """
        for (text,) in self._run(texts, where):
            self._count_public(text, is_public=is_public)
        self._run(f"UPDATE search_posts SET public = NOT public WHERE {differs}", where)

    # --- posts -----------------------------------------------------------------------------------------
    def posts(self, batch: Batch) -> None:
        """Update the posts of a batch. Those that are new, as all are in a building, share their
        statements."""
        records = batch.read_posts(self._rows)
        authors = {post.author for post in records.values()}
        accounts = {key.user: user for key, user in USERS.get_many(self._rows, map(UserKey, authors)).items()}
        known = self._among("search_posts", batch.posts)
        # The authors as the index knows them, so that both always agree.
        open_authors = self._among("search_people", authors, "NOT closed")
        returned = {change.post for change in batch.changes if isinstance(change, Returned)}
        for number in batch.posts:
            post = records.get(number)
            if post is None or not _exists(post, accounts.get(post.author)):
                self._remove_post(number)
            elif is_for_readers(post):
                post = _unlisted(post) if is_remote(accounts[post.author]) else post
                old = self._indexed(number) if number in known else None
                self._change_post(number, post, old, is_open=post.author in open_authors)
                if is_upload(post):
                    self._change_upload(number, post)
                if post.comments and not batch.is_build and (old is None or number in returned):
                    self._add_comments(number, batch)
            elif number in known:
                self._withdraw(number)
            batch.pause()
        if self._added:
            self._write_added()

    def _among(self, table: str, ids: Iterable[int], condition: str = "true") -> set[int]:
        """Return those of the ids that the table has."""
        find = f"SELECT t.id FROM json_each(?) CROSS JOIN {table} AS t ON t.id = value WHERE {condition}"
        return {number for (number,) in self._run(find, (msgspec.json.encode(list(ids)).decode(),))}

    def _indexed(self, number: int) -> _Indexed | None:
        find = """
            SELECT post.public, post.place, found.words, post.closed, coalesce(place.name, '')
            FROM search_posts AS post JOIN search_posts_words AS found ON found.rowid = post.id
            LEFT JOIN search_places AS place ON place.id = post.place WHERE post.id = ?
        """
        row = self._run(find, (number,)).fetchone()
        return _Indexed(*row) if row else None

    def _remove_post(self, number: int) -> None:
        self._remove_comments(number)
        self._withdraw(number)

    def _withdraw(self, number: int) -> None:
        if (old := self._indexed(number)) is not None:
            self._untag(number, old)
            self._replace_words("posts", number, old.words, None)
            self._run("DELETE FROM search_posts WHERE id = ?", (number,))
            self._remove("uploads", number)

    def _change_upload(self, number: int, post: Post) -> None:
        """Index only the texts that everybody gets who sees the upload in an album, and its keywords.
        `search_views.py` checks who gets those."""
        alt = post.media[0].alt if len(post.media) == 1 else ""  # of several, an album may show only one
        keywords = _keywords(post) if len(post.media) == 1 else ()
        if (text := "\n".join((post.caption, alt, *keywords))).strip():
            self._put("uploads", number, text, (post.author, post.likes, _dated_ms(number, post)))
        else:
            self._remove("uploads", number)

    def _change_post(self, number: int, post: Post, old: _Indexed | None, *, is_open: bool) -> None:
        closed = _closed(post)
        public = int(is_open and not closed)
        new = " ".join(words(text_of(post)))
        place = place_named(post.location) if post.location else ""
        if old is not None:
            is_same = (old.public, old.words, old.closed, old.place_name) == (public, new, closed, place)
            if is_same and self._has_tags(number, post):
                change = "UPDATE search_posts SET likes = ?, dated = ? WHERE id = ?"
                self._run(change, (post.likes, _dated_ms(number, post), number))
                return
            self._untag(number, old)
            self._replace_words("posts", number, old.words, new)
        if public:
            self._count_public(new, is_public=True)
        self._added.append(_Added(number, post, None if old else new, public, place))

    def _write_added(self) -> None:
        added = self._added
        tags = self._count("tags", ((tag, new.public) for new in added for tag in new.post.hashtags))
        places = self._count("places", ((new.place, new.public) for new in added if new.place))
        tagged = [
            (tags[tag], publication_order(new.number, new.post), new.number)
            for new in added
            for tag in new.post.hashtags
        ]
        self._run_many("INSERT INTO search_tagged VALUES (?, ?, ?)", tagged)
        posts = [
            (
                number,
                post.author,
                post.likes,
                _closed(post),
                public,
                places.get(place),
                publication_order(number, post),
                is_album_only(post),
                _dated_ms(number, post),
            )
            for number, post, _, public, place in added
        ]
        self._run_many("INSERT OR REPLACE INTO search_posts VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", posts)
        self._count_for_members("id", [new.number for new in added], 1)
        texts = [(new.number, new.words) for new in added if new.words is not None]
        self._run_many("INSERT INTO search_posts_words(rowid, words) VALUES (?, ?)", texts)
        self._counts.update(chain.from_iterable(set(text.split(" ")) for _, text in texts))

    def _has_tags(self, number: int, post: Post) -> bool:
        """Return whether the index has the same hashtags of the post."""
        find = "SELECT name FROM search_tagged JOIN search_tags ON id = tag WHERE post = ?"
        return {name for (name,) in self._run(find, (number,))} == set(post.hashtags)

    def _count(self, kind: str, uses: Iterable[tuple[str, int]]) -> dict[str, int]:
        """Add posts to hashtags or places, and return their numbers by name. `uses`: for each post, the name
        and whether the post is public."""
        public_posts: Counter[str] = Counter()
        for name, public in uses:
            public_posts[name] += public
        numbers, new = {}, []
        for name, count in public_posts.items():
            if known := self._run(f"SELECT id FROM search_{kind} WHERE name = ?", (name,)).fetchone():
                numbers[name] = known[0]
            else:
                new.append((name, count))
        change = f"UPDATE search_{kind} SET posts = posts + ? WHERE id = ?"
        self._run_many(change, [(public_posts[name], number) for name, number in numbers.items()])
        for name, count in new:
            number = self._run(
                f"INSERT INTO search_{kind}(name, posts) VALUES (?, ?)", (name, count)
            ).lastrowid
            assert number is not None
            numbers[name] = number
            self._replace_words(kind, number, None, " ".join(words(name)))
        return numbers

    def _untag(self, number: int, old: _Indexed) -> None:
        """Remove the post from its hashtags and its place. Those without posts are removed, too."""
        if old.public:
            self._count_public(old.words, is_public=False)
            self._count_for_members("id", [number], -1)
        tags = self._run("SELECT tag FROM search_tagged WHERE post = ?", (number,)).fetchall()
        self._run("DELETE FROM search_tagged WHERE post = ?", (number,))
        self._run("UPDATE search_posts SET place = NULL WHERE id = ?", (number,))
        for tag in tags:
            self._discount("tags", tag[0], old.public, "SELECT 1 FROM search_tagged WHERE tag = ? LIMIT 1")
        if old.place is not None:
            self._discount(
                "places", old.place, old.public, "SELECT 1 FROM search_posts WHERE place = ? LIMIT 1"
            )

    def _discount(self, kind: str, number: int, public: int, is_used: str) -> None:
        self._run(f"UPDATE search_{kind} SET posts = posts - ? WHERE id = ?", (public, number))
        if self._run(is_used, (number,)).fetchone() is None:
            self._remove(kind, number)
            self._run(f"DELETE FROM search_members_{kind} WHERE number = ?", (number,))

    # --- comments --------------------------------------------------------------------------------------
    def comments(self, batch: Batch) -> None:
        """Update the comments of a batch, which share their reads and statements."""
        rows, known = self._rows, self._among("search_comments", batch.comments)
        places = COMMENT_POSTS.get_many(rows, map(CommentPostKey, batch.comments))
        posts = set(filter(self._find_post, {of.post for of in places.values()}))
        keys = {
            key.comment: CommentKey(of.post, key.comment) for key, of in places.items() if of.post in posts
        }
        stored = COMMENTS.get_many(rows, keys.values())
        # The author's partition may be absent, but that of the comment knows its origin too.
        origins = {RemoteObjectKey(partition_of(number), number).encode(): number for number in keys}
        remote = {origins[key] for key in rows.get_many(origins)}
        added: list[tuple[int, int, int]] = []
        for number in dict.fromkeys(batch.comments):
            comment = stored.get(keys[number]) if number in keys and number not in remote else None
            old = self._words_of("comments", number) if number in known else None
            if comment is not None:
                self._replace_words("comments", number, old, " ".join(words(comment.text)))
                if number not in known:
                    added.append((number, keys[number].post, comment.author))
            elif number in known:
                self._remove_comment(number, old)
            batch.pause()
        self._run_many("INSERT INTO search_comments VALUES (?, ?, ?)", added)

    def _add_comments(self, post: int, batch: Batch) -> None:
        """Index the comments of a post that was removed or trashed. They have no changes of their own."""
        numbers = [key.comment for key, _ in COMMENTS.scan(self._rows, post)]
        for at in range(0, len(numbers), COMMENTS_AT_ONCE):
            self.comments(Batch(comments=numbers[at : at + COMMENTS_AT_ONCE], pause=batch.pause))

    def _remove_comment(self, number: int, old: str | None) -> None:
        self._replace_words("comments", number, old, None)
        self._run("DELETE FROM search_comments WHERE id = ?", (number,))

    def _remove_comments(self, post: int) -> None:
        for (number,) in self._run("SELECT id FROM search_comments WHERE post = ?", (post,)).fetchall():
            self._remove_comment(number, self._words_of("comments", number))

    # --- albums and events -----------------------------------------------------------------------------
    def written(self, key: bytes) -> None:
        """Update the album, event or use of a photo that has this key."""
        number = int.from_bytes(key[_FIRST_ID], "big")
        if key[_KIND] == AlbumUseKey.KIND:
            self._album_uses(key[: _FIRST_ID.stop], f"home = {partition_of(number)} AND post = {number}")
            return
        kind = "albums" if key == AlbumKey(number).encode() else "events"
        if (value := self._rows.get(key)) is None:
            self._remove(kind, number)
        else:
            self._put_row(kind, number, key, value)

    def compare(self, partition: int, batch: Batch) -> None:
        """Update all of those in a partition."""
        rows = self._rows
        albums = {AlbumKey(key.album).encode(): key.album for key, _ in SITE_ALBUMS.scan(rows, partition)}
        listed = UPCOMING_EVENTS.scan(rows, partition)  # it keeps past ones, too
        events = {EventKey(key.event).encode(): key.event for key, _ in listed}
        for kind, ids in (("albums", albums), ("events", events)):
            known = dict(self._run(f"SELECT id, digest FROM search_{kind} WHERE home = ?", (partition,)))
            for key, value in rows.get_many(ids).items():
                if known.pop(ids[key], None) != _digest(value):
                    self._put_row(kind, ids[key], key, value)
                batch.pause()
            for number in known:
                self._remove(kind, number)
        prefix = AlbumUseKey(compose(0, partition, 0), 0, 0).encode()[: _FIRST_ID.start]
        self._album_uses(prefix, f"home = {partition}", batch.pause)

    def _put_row(self, kind: str, number: int, key: bytes, value: bytes) -> None:
        columns: tuple[object, ...]
        if kind == "albums":
            album = ALBUMS.codec.decode(key, value)
            invited = msgspec.json.encode(album.contributors).decode()
            dated_ms = date_ms(album_date(number, album)) - UNIX_EPOCH_MS
            text = f"{album.title}\n{album.text}"
            columns = album.owner, album.photos, _restriction(album.audience), invited, dated_ms
        else:
            event = BOOKING_EVENTS.codec.decode(key, value)
            text = event_text(event)
            columns = event.organiser, event.terms.starts_ms, _restriction(event.terms.audience)
        self._put(kind, number, text, (partition_of(number), *columns, _digest(value)))

    def _album_uses(self, prefix: bytes, condition: str, pause: Callable[[], None] = lambda: None) -> None:
        """Make the uses that meet the condition equal to the rows with the prefix."""
        known = set(self._run(f"SELECT * FROM search_album_uses WHERE {condition}"))
        present = set()
        for key, _ in self._rows.scan(prefix, after(prefix)):
            use = AlbumUseKey.decode(key)
            present.add((partition_of(use.post), use.post, use.album))
            pause()
        self._run_many("INSERT INTO search_album_uses VALUES (?, ?, ?)", present - known)
        self._run_many("DELETE FROM search_album_uses WHERE (home, post, album) = (?, ?, ?)", known - present)


def _digest(value: bytes) -> bytes:
    return blake3(value).digest(length=16)


def _dated_ms(number: int, post: Post) -> int:
    return grid_key(number, post).at_ms - UNIX_EPOCH_MS


def _unlisted(post: Post) -> Post:
    """Return a post of another server so that no search or list has it. Apps find it by its place."""
    more = msgspec.structs.replace(post.more or PostMore(), audience=ME)
    return msgspec.structs.replace(post, caption="", location="", hashtags=(), media=(), more=more)


def _exists(post: Post, author: User | None) -> bool:
    return not is_gone(post) and author is not None and author.state != "deleted"


def publication_order(number: int, post: Post) -> int:
    """Return when the post was published, as a minted id; of an imported post, when it was first,
    elsewhere. Ids begin in 2024 and feeds need positive places, so an earlier post has its Unix milliseconds,
    which are less than the ids after the first minutes of that year."""
    if not is_imported(post):
        return post.published
    at_ms = max(0, post.created_ms - EPOCH_MS)
    return max(post.created_ms, compose(at_ms, partition_of(number), number & SEQUENCE_MAX))


def place_named(location: str) -> str:
    """Return the name under which the index has a location."""
    return " ".join(folded(location).split())


def _closed(post: Post) -> int:
    """Return 0 unless the author chose who sees the post."""
    return ONLY_AUTHOR if audience_of(post) == ME else int(bool(audience_of(post)))


def names_of(account: User) -> str:
    """Return the words with which an account is found. `ada.lovelace` is also found as `adalovelace`."""
    name_words = words(f"{account.username} {account.display_name}")
    joined = "".join(folded(account.username).split())
    return " ".join(dict.fromkeys((*name_words, joined)))


def event_text(event: Event) -> str:
    return "\n".join((event.terms.title, event.terms.place, event.terms.text))


def text_of(post: Post) -> str:
    """Return all texts with which a post is found."""
    return "\n".join((post.caption, post.location, *(medium.alt for medium in post.media), *_keywords(post)))


def _keywords(post: Post) -> list[str]:
    return [keyword for _, keywords in post.more.keywords for keyword in keywords] if post.more else []


def _restriction(audience: str) -> int:
    """Return the column `closed` of an album or event: 0, 1, ONLY_AUTHOR, or the id of its group."""
    return ONLY_AUTHOR if audience == ME else group_of(audience) or bool(audience)
