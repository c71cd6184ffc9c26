"""Builds a page of a feed: turns places into posts, as JSON, if the viewer may see them; pure.

A *place* is the position of a post in a feed: 24 bytes with the time of its publication, the post and the
author (`merge.py`). Places come from merged timelines or from the cache.

Every page checks access, whatever the source of its places. In the authors' partitions it checks the
follower's edge (which ends with an unfollow, a block and a rejection by a private account), the author's
account, the post and its audience; in the viewer's partition, the viewer's own blocks and mutes. Older posts
fill the gaps that these checks leave.

These are the rules of `node/social/visibility.py`, except that a feed also requires the follow for public
accounts, and contains nothing of muted people. They are repeated here because a page reads the rows of all
its posts and authors at once, which is faster than a few reads per post. A change of one must change the
other. The state of a post is not repeated: `Rendered.shown` keeps the answer of `is_for_readers`.
"""

from functools import partial
from typing import Final

import msgspec

from cluster.row_cache.exactness import exactness
from node.features.feeds.merge import Places, published_of
from node.features.posts.views import Author, PagePost, Rendered, Renderer
from node.runtime.derived_values import DerivedValues
from node.social.audiences import CLOSE, FOLLOWERS
from node.social.keys import BlockKey, CloseFriendKey, LikeGivenKey, MuteKey
from node.social.records import CLOSE_FRIENDS, Counts
from storage.rows import Reader

LIMIT_MAX: Final = 100  # posts in a page
PLACES_READ_MAX: Final = 1000  # places read for one page; then it ends short, with a cursor
LIKES_SCANNED_MAX: Final = 48  # between a page's oldest and newest post; if there are more, look each post up
_ADMITTED_BYTES: Final = 300  # of a post that passed the checks, with its place
_NOT_KEPT: Final = DerivedValues(0)

Admitted = tuple[bytes, bytes, Author, bool]  # a post's id, key and author, and whether the viewer likes it


class Page(msgspec.Struct, frozen=True):
    posts: bytes  # a JSON array
    count: int
    next: int | None  # `published` of the last place that the page passed; None at the end


EMPTY_PAGE: Final = Page(b"[]", 0, None)


class Viewer:
    """The reader of a page, with the key prefixes that are needed for each post."""

    __slots__ = ("follows_tags", "hides", "id", "id_bytes", "like_prefix")

    def __init__(self, viewer: int, counts: Counts | None = None) -> None:
        self.id = viewer
        self.id_bytes = viewer.to_bytes(8, "big")
        # The kinds of rows that hide an author from this viewer, of those that exist at all.
        self.hides: tuple[type[BlockKey | MuteKey], ...] = ()
        if counts is not None and counts.blocks:
            self.hides += (BlockKey,)
        if counts is not None and counts.more is not None and counts.more.mutes:
            self.hides += (MuteKey,)
        self.follows_tags = counts is not None and counts.more is not None and counts.more.tags > 0
        self.like_prefix = LikeGivenKey.prefix(viewer)


def fill(
    rows: Reader,
    places: Places,
    viewer: Viewer,
    limit: int,
    renderer: Renderer,
    now_ms: int,
    page: PageBuilder | None = None,
) -> Page:
    """Build a page, with `page` if it is given. Raises RecordDamaged."""
    page = page or PageBuilder(rows, viewer, renderer, now_ms)
    count = places_read = 0
    guesses = exactness.guesses
    batch = places.take(limit + 1)  # one extra place shows whether there are more
    while True:
        fitting = batch[: limit - count]
        page.append(fitting)
        count = len(page.posts)
        places_read += len(fitting)
        rest = batch[len(fitting) :]
        # Posts whose rows are being fetched leave no gaps to fill.
        if not rest or count == limit or places_read >= PLACES_READ_MAX or exactness.guesses > guesses:
            following = published_of(fitting[-1]) if rest else None
            return Page(renderer.page(rows, page.posts), count, following)
        batch = rest + places.take(limit + 1 - count - len(rest))


class PageBuilder:
    """A page under construction. Each `append` costs one bulk read for the checks of a batch of places, one
    read of likes, and one of posts."""

    def __init__(
        self,
        rows: Reader,
        viewer: Viewer,
        renderer: Renderer,
        now_ms: int,
        derived: DerivedValues = _NOT_KEPT,
    ) -> None:
        """`derived` keeps the checks of the first batch, which a like of somebody else does not change."""
        self._derived = derived
        self.posts: list[PagePost] = []
        self._rows = rows
        self._viewer = viewer
        self._renderer = renderer
        self._now_ms = now_ms

    def append(self, batch: list[bytes]) -> None:
        """Append the posts of the batch that the viewer may see."""
        viewer, renderer = self._viewer, self._renderer
        derived, self._derived = self._derived, _NOT_KEPT
        name, stamp = ("admitted", viewer.id, len(batch)), (b"".join(batch), viewer.hides)
        guesses = exactness.guesses
        posts = derived.get(self._rows, name, partial(self._admit, batch), stamp, _size_of)
        if exactness.guesses > guesses:  # nearly all will be admitted, so they are fetched in the same round
            authors = renderer.authors
            self._rows.get_many([authors[place[16:]].post_prefix + place[8:16] for place in batch])
        values, known = self._rows.get_many([post[1] for post in posts]), renderer.posts
        for post, key, author, is_liked in posts:
            value = values.get(key)
            if value is None:
                continue
            rendered = known.get(post)
            if (
                rendered is None
                or author.private
                or author.id == viewer.id
                or rendered.value != value
                or rendered.audience
            ):
                rendered = self._personal(post, key, value, author, rendered)
            if rendered.shown:
                self.posts.append((rendered, author, is_liked))

    def _admit(self, batch: list[bytes], rows: Reader) -> list[Admitted]:
        """Return the posts of those authors whom the viewer may see in a feed."""
        viewer, authors = self._viewer, self._renderer.authors
        posts = [(place[8:16], authors[place[16:]]) for place in batch]
        edges = {author: author.follower_prefix + viewer.id_bytes for _, author in posts}
        hiding = {kind(viewer.id, author.id).encode(): author for kind in viewer.hides for author in edges}
        values = rows.get_many([*[author.user_key for author in edges], *edges.values(), *hiding])
        denied = {author for key, author in hiding.items() if key in values}
        for author, edge in edges.items():
            user = values.get(author.user_key)
            if user != author.value:
                author.update(user, self._renderer)
            if not author.active or not (edge in values or author.id == viewer.id):
                denied.add(author)
        liked = likes(rows, viewer, [post for post, _ in posts])
        return [
            (post, author.post_prefix + post, author, post in liked)
            for post, author in posts
            if author not in denied
        ]

    def _personal(
        self, post: bytes, key: bytes, value: bytes, author: Author, known: Rendered | None
    ) -> Rendered:
        """Return a post that is not cached for everyone. It is not `shown` if its audience lacks the
        viewer."""
        is_noted = known is not None and known.value == value and bool(known.audience)
        if known is not None and is_noted and not self._is_addressed(author, known.audience):
            return known
        rendered = self._renderer.pieces(post, key, value, self._viewer.id, author, self._now_ms)
        if rendered.audience and not self._is_addressed(author, rendered.audience):
            return self._renderer.note_audience(post, rendered)
        return rendered

    def _is_addressed(self, author: Author, audience: str) -> bool:
        """Return whether the audience contains the viewer, who is the author or a follower."""
        viewer = self._viewer.id
        if author.id == viewer or audience == FOLLOWERS:
            return True
        return audience == CLOSE and CLOSE_FRIENDS.has(self._rows, CloseFriendKey(author.id, viewer))


def _size_of(posts: list[Admitted]) -> int:
    return _ADMITTED_BYTES * len(posts)


def likes(rows: Reader, viewer: Viewer, posts: list[bytes]) -> set[bytes]:
    """Return the posts that the viewer likes. Posts of a page are close in time and ids are ordered by time,
    so one short scan of the likes between them usually covers all."""
    if not posts:
        return set()
    prefix = viewer.like_prefix
    liked: set[bytes] = set()
    for key, _ in rows.scan(prefix + min(posts), prefix + max(posts) + b"\x00"):
        liked.add(key[-8:])
        if len(liked) > LIKES_SCANNED_MAX:
            values = rows.get_many([prefix + post for post in posts])
            return {key[-8:] for key in values}
    return liked
