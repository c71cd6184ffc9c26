"""Counts the photos with and without a vector, and finds the newest one without.

No queue is stored, so a site without the model writes nothing. The posts of a partition are divided into
spans of consecutive ids, each with its tally. A change of a post discards one tally, and the next question
counts only that span again.
"""

import time
from bisect import bisect, insort
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import cache, partial
from itertools import islice
from operator import attrgetter
from typing import Final, NamedTuple

import trio

from cluster.partition.change_stream import StreamRecord
from node.runtime.database import Database
from node.social import changes
from node.social.keys import PostKey
from node.social.picture_vectors import (
    PICTURE_VECTORS,
    PictureOptOutKey,
    PictureVectorKey,
    allows_picture_search,
    gets_vectors,
    picture_of,
)
from node.social.records import POSTS, Post
from storage.ids import TIME_MAX, compose, partition_of
from storage.rows import Reader

SPAN_POSTS: Final = 100  # Requests wait while a span is counted.
STEP_S: Final = 0.002  # of counting, before a rest that is as long


class WaitingPhoto(NamedTuple):
    """A photo without a vector. Newer ones compare as greater."""

    published: int
    post: int
    owner: int
    media: int
    picture: bytes


class Tally(NamedTuple):
    """A photo that is in several posts counts once for each."""

    indexed: int
    waiting: int
    newest: WaitingPhoto | None  # of the waiting photos that are not deferred


@dataclass(slots=True)
class _Span:
    start: bytes  # keys of posts
    stop: bytes
    tally: Tally | None = None


class Census:
    """Answers for the partitions that this node holds. It calls `on_change` after it discards a tally."""

    def __init__(self, database: Database, on_change: Callable[[], None]) -> None:
        self.model = ""  # the revision whose vectors count; empty: any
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
        span.tally = Tally(indexed, len(waiting), max(set(waiting) - self._deferred, default=None))
        self._worked_s += time.thread_time() - began
        return span.tally

    def _examine(self, rows: Reader, posts: Mapping[int, Post]) -> tuple[int, list[WaitingPhoto]]:
        """Return the number of photos with a vector, and those without."""
        indexed, waiting, is_allowed = 0, [], cache(partial(allows_picture_search, rows))
        for post_id, post in posts.items():
            for entry in post.media if gets_vectors(rows, post_id, post) and is_allowed(post.author) else ():
                vector = PICTURE_VECTORS.get(rows, PictureVectorKey(post.author, entry.media))
                if vector is not None and self.model in ("", vector.model):
                    indexed += 1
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
            engine.on_installed(self._forget)

    def _posts_changed(self, records: Iterable[StreamRecord]) -> None:
        for change in changes.decode_all(records):
            match change:
                case changes.Published() | changes.Withdrawn() | changes.Returned() | changes.Edited():
                    self._recount(change.post)
                case changes.VectorChanged():
                    self._recount(*change.posts)

    def _choices_changed(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            self._forget(partition_of(PictureOptOutKey.decode(key).user))

    def _forget(self, partition: int) -> None:
        self._spans.pop(partition, None)
        self._on_change()
