"""Lists the photos with a vector, counts those without, and finds the newest of these.

No queue is stored, so a site without the model writes nothing. The posts of a partition are divided into
spans of consecutive ids, each with its tally. A change of a post discards one tally, and the next question
counts only that span again.
"""

import time
from array import array
from bisect import bisect, insort
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache, lru_cache, partial
from itertools import islice
from operator import attrgetter
from typing import Final, NamedTuple

import trio

from cluster.partition.change_stream import StreamRecord
from cluster.row_cache.exactness import exactness
from node.features.album_access.rows import ALBUMS, Album
from node.runtime.byte_cache import ByteCache
from node.runtime.database import Database
from node.social import changes
from node.social.album_uses import ALBUM_ROWS, ALBUM_USES, AlbumKey, AlbumUseKey
from node.social.audiences import audience_of
from node.social.keys import PostKey
from node.social.picture_vectors import (
    PICTURE_VECTORS,
    PictureOptOutKey,
    PictureVectorKey,
    allows_picture_search,
    gets_vectors,
    picture_of,
)
from node.social.post_kinds import is_upload
from node.social.records import POSTS, Post
from storage.ids import TIME_MAX, compose, partition_of
from storage.rows import Reader

SPAN_POSTS: Final = 100  # Requests wait while a span is counted.
STEP_S: Final = 0.002  # of counting, before a rest that is as long
SHARED_GATES_MAX: Final = 50_000  # Beyond that, equal gates may be stored several times.
CONSENTS_BYTES_MAX: Final = 8 << 20
SHARINGS_MAX: Final = 100_000  # albums, about 25 MB; further ones are read for each search
IN_ALBUM: Final = "album"  # in place of an audience


class WaitingPhoto(NamedTuple):
    """A photo without a vector. Newer ones compare as greater."""

    published: int
    post: int
    owner: int
    media: int
    picture: bytes


@dataclass(frozen=True, slots=True, eq=False)  # Hashing by identity is several times quicker.
class Gate:
    """One way to see a photo: through its post's audience, or through an album."""

    owner: int
    audience: str
    album: int = 0


class Tally(NamedTuple):
    """A photo that is in several posts counts once for each."""

    indexed: int
    waiting: int
    newest: WaitingPhoto | None  # of the waiting photos that are not deferred
    media: array[int]  # the indexed ones, once for each of their gates
    gates: tuple[Gate, ...]


@dataclass(slots=True)
class _Span:
    start: bytes  # keys of posts
    stop: bytes
    tally: Tally | None = None


class Census:
    """Answers for the partitions that this node holds. It calls `on_change` after it discards a tally."""

    def __init__(self, database: Database, on_change: Callable[[], None]) -> None:
        self.model = ""  # the revision whose vectors count; empty: any
        # For `masks.py`: by partition, stranger and owner. It is discarded when an account is restricted.
        self.public_owners = defaultdict[int, dict[int, dict[int, bool]]](dict)
        # For `masks.py`, by an album's version: the authors of the media whose consent may exclude a viewer.
        self.narrow_consents = ByteCache[dict[int, int]](CONSENTS_BYTES_MAX)
        self.sharings: dict[int, Album] = {}  # For `masks.py`: results of `read_sharing`, by album.
        self._gate = lru_cache(SHARED_GATES_MAX)(Gate)
        self._database = database
        self._on_change = on_change
        self._spans: dict[int, list[_Span]] = {}  # by partition, oldest first
        self._deferred: set[WaitingPhoto] = set()
        self._is_listening = False
        self._worked_s = 0.0  # since the last rest

    def use_model(self, model: str) -> None:
        if model != self.model:
            self.model = model
            self._spans.clear()
            self._on_change()

    def defer(self, photo: WaitingPhoto) -> None:
        """Keep a photo from being the newest, until `resume` is called."""
        self._deferred.add(photo)
        self._recount(photo.post)

    def resume(self, photo: WaitingPhoto) -> None:
        """Count the photo again, whether or not it was deferred."""
        self._deferred.discard(photo)
        self._recount(photo.post)

    def is_waiting(self, photo: WaitingPhoto) -> bool:
        """Return whether the present rows still have this picture without a vector."""
        with self._database.read() as rows:
            post = POSTS.get(rows, PostKey(photo.post))
            return post is not None and photo in self._examine(rows, {photo.post: post})[1]

    def read_sharing(self, rows: Reader, album_id: int) -> Album | None:
        """Return an album with only the fields that decide who sees it, and keep that until it changes."""
        if (album := ALBUMS.get(rows, AlbumKey(album_id))) is None:
            return None
        sharing = Album(
            album.owner, "", audience=album.audience, contributors=album.contributors, custody=album.custody
        )
        if exactness.is_exact and len(self.sharings) < SHARINGS_MAX:
            self.sharings[album_id] = sharing
        return sharing

    def _sharings_changed(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            self.sharings.pop(int.from_bytes(key[3:11], "big"), None)  # The id follows partition and family.

    def _recount(self, *post_ids: int) -> None:
        for post_id in post_ids:
            if spans := self._spans.get(partition_of(post_id)):
                spans[bisect(spans, PostKey(post_id).encode(), key=attrgetter("start")) - 1].tally = None
                self._on_change()

    async def tallies(self, partition: int) -> list[Tally]:
        """The first call reads all posts of the partition. Raises Postponed, and the errors in DAMAGE."""
        self._listen()
        if partition not in self._spans:
            first, last = PostKey(compose(0, partition, 0)), PostKey(compose(TIME_MAX, partition, 0))
            self._spans[partition] = [_Span(first.encode(), last.encode())]
        spans, tallies = self._spans[partition], []
        for span in spans:  # Counting may split a span, whose rest then comes next.
            tallies.append(span.tally or self._count(span, spans))
            if self._worked_s >= STEP_S:
                rest_s, self._worked_s = self._worked_s, 0.0
                await trio.sleep(rest_s)
        return tallies

    def _count(self, span: _Span, spans: list[_Span]) -> Tally:
        began = time.thread_time()
        with self._database.read() as rows:
            stored = list(islice(rows.scan(span.start, span.stop), SPAN_POSTS + 1))
            if len(stored) > SPAN_POSTS:
                rest = _Span(stored.pop()[0], span.stop)
                span.stop = rest.start
                insort(spans, rest, key=attrgetter("start"))
            posts = {PostKey.decode(key).post: POSTS.codec.decode(key, value) for key, value in stored}
            indexed, waiting = self._examine(rows, posts)
            gated = [
                (media, gate)
                for post_id, media in indexed
                for gate in self._gates(rows, post_id, posts[post_id], media)
            ]
        span.tally = Tally(
            indexed=len(indexed),
            waiting=len(waiting),
            newest=max(set(waiting) - self._deferred, default=None),
            media=array("Q", [media for media, _ in gated]),
            gates=tuple(gate for _, gate in gated),
        )
        self._worked_s += time.thread_time() - began
        return span.tally

    def _gates(self, rows: Reader, post_id: int, post: Post, media: int) -> Iterator[Gate]:
        yield self._gate(post.author, audience_of(post))
        for use, _ in ALBUM_USES.scan(rows, post_id) if is_upload(post) else ():
            if use.media == media:
                yield self._gate(post.author, IN_ALBUM, use.album)

    def _examine(
        self, rows: Reader, posts: Mapping[int, Post]
    ) -> tuple[list[tuple[int, int]], list[WaitingPhoto]]:
        """Return the photos with a vector, as ids of post and medium, and those without."""
        indexed, waiting, is_allowed = [], [], cache(partial(allows_picture_search, rows))
        for post_id, post in posts.items():
            for entry in post.media if gets_vectors(rows, post_id, post) and is_allowed(post.author) else ():
                vector = PICTURE_VECTORS.get(rows, PictureVectorKey(post.author, entry.media))
                if vector is not None and self.model in ("", vector.model):
                    indexed.append((post_id, entry.media))
                elif picture := picture_of(entry):
                    waiting.append(WaitingPhoto(post.published, post_id, post.author, entry.media, picture))
        return indexed, waiting

    def _listen(self) -> None:
        """Begin with the first question, so that writes cost no more on a site without the model."""
        if not self._is_listening:
            self._is_listening = True
            engine = self._database.router.engine
            engine.on_changes(self._posts_changed)
            engine.on_rows(self._choices_changed, PictureOptOutKey.KIND)
            engine.on_rows(self._albums_changed, AlbumUseKey.KIND)
            engine.on_rows(self._sharings_changed, ALBUM_ROWS)
            self._database.holdings.row_listeners.add(self._sharings_changed, (ALBUM_ROWS,))
            self._database.holdings.reset_listeners.append(lambda _: self.sharings.clear())
            engine.on_installed(self._forget)
            engine.holdings.on_change(lambda moved: self._forget(*moved))

    def _posts_changed(self, records: Iterable[StreamRecord]) -> None:
        for change in changes.decode_all(records):
            match change:
                case changes.Published() | changes.Withdrawn() | changes.Returned() | changes.Edited():
                    self._recount(change.post)
                case changes.VectorChanged():
                    self._recount(*change.posts)
                case changes.Restricted():
                    self.public_owners.pop(partition_of(change.author), None)

    def _albums_changed(self, keys: Iterable[bytes]) -> None:
        self._recount(*(AlbumUseKey.decode(key).post for key in keys))

    def _choices_changed(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            self._forget(partition_of(PictureOptOutKey.decode(key).user))

    def _forget(self, *partitions: int) -> None:
        self.sharings.clear()
        for partition in partitions:
            self._spans.pop(partition, None)
            self.public_owners.pop(partition, None)
        self._on_change()
