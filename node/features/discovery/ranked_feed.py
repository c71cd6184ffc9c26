"""Pages of the ranked feed; pure.

The first page chooses up to SELECTED_MAX posts: the best of the newest ones, of those by the closest authors,
and of the popular ones. Their order is then fixed, because the cursor contains it. So no post appears twice
or is left out while likes change everything, and every node can continue, without a list that one of them
keeps.

After these posts, the feed continues with all others, newest first. For that, the cursor contains a short
mark of each post that was shown. One in 100,000 posts has the mark of another one, and is missing there.

Access is checked on every page, as in any feed (`feeds/page_builder.py`).
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from node.features.discovery import followed_tag_commands
from node.features.discovery.closeness import Closeness, closest
from node.features.discovery.ranking import Ranked, rank
from node.features.discovery.trending import Trending
from node.features.feeds import tag_rule_commands
from node.features.feeds.merge import Places, place, published_of
from node.features.feeds.page_builder import EMPTY_PAGE, LIMIT_MAX, Page
from node.features.feeds.reader import Feeds, FollowedAuthors
from node.social.keys import PostKey
from node.social.records import POSTS
from storage.ids import ID_MAX, time_of
from storage.records import Codec
from storage.rows import Reader

SELECTED_MAX: Final = 160  # eight pages of 20; a cursor has up to 1.8 KB for them
NEWEST_READ: Final = 300  # posts that are compared: the newest ones …
CLOSEST_AUTHORS: Final = 40  # … those by the closest authors, and the trends of this week
CLOSEST_READ: Final = 100
OWN_FIRST_MS: Final = 3600 * 1000  # the reader's own posts come first, to show that they have arrived
PERIOD_MS: Final = 14 * 24 * 3600 * 1000  # how old the posts of the last two groups may be
MARK_BYTES: Final = 3
_SPREAD: Final = 0x9E3779B97F4A7C15  # 2^64 divided by the golden ratio: neighbouring ids get distant marks


class Position(msgspec.Struct, array_like=True, frozen=True):
    """The beginning of a page."""

    rest: bytes  # the ids of the selected posts that follow, in order
    shown: bytes  # a mark of each selected post before them
    before: int  # `published` from which on the rest of the feed follows; 0 if there is nothing else


class _Placed(msgspec.Struct, array_like=True, frozen=True):
    """The fields of a `Post` up to those that make its place."""

    author: int
    caption: msgspec.Raw
    location: msgspec.Raw
    hashtags: msgspec.Raw
    media: msgspec.Raw
    status: msgspec.Raw
    failure: msgspec.Raw
    likes: int
    comments: int
    created_ms: int
    published: int


_PLACED: Final = Codec(_Placed)


class Reasons(NamedTuple):
    """The reasons for the place of a post."""

    position: int | None  # from 1 on; None if it is not among the selected posts
    ranked: Ranked
    closeness: Closeness | None  # of the reader and its author


class RankedFeed:
    def __init__(self, feeds: Feeds, trending: Trending) -> None:
        self._feeds = feeds
        self._trending = trending

    def page(
        self, rows: Reader, viewer: int, position: Position | None, limit: int, now_ms: int
    ) -> tuple[Page, Position | None]:
        """Return up to `limit` posts, and where the next page begins; None at the end. `Page.next` means
        nothing."""
        limit = max(1, min(limit, LIMIT_MAX))
        if position is None:
            selected, newest = self.select(rows, viewer, closest(rows, viewer, now_ms), now_ms)
            position = Position(b"".join(ranked.place[8:16] for ranked in selected), b"", newest)
        if position.rest:
            return self._selected(rows, viewer, position, limit, now_ms)
        return self._others(rows, viewer, position, limit, now_ms)

    def select(
        self, rows: Reader, viewer: int, closeness: Sequence[Closeness], now_ms: int
    ) -> tuple[list[Ranked], int]:
        """Return the posts for the first pages, in order; and `Position.before` of the others."""
        rows = self._feeds.hot.over(rows)
        following = self._feeds.followed(rows, viewer)
        if following is None:
            return [], 0
        places = self._feeds.newest(rows, following)[0].take(NEWEST_READ)
        newest = published_of(places[0]) + 1 if places else 0
        is_complete = len(places) < NEWEST_READ
        if not is_complete:
            followed = _ids(following.authors)
            close = [friend.author.to_bytes(8, "big") for friend in closeness[:CLOSEST_AUTHORS]]
            since = published_of(places[-1])
            close = [author for author in close if author in followed]
            places += self._older(rows, close, followed, since, now_ms)
        ranked = rank(dict.fromkeys(places), closeness, self._trending.popularity)
        ranked.sort(key=lambda entry: not is_own_new(entry, viewer, now_ms))
        return ranked[:SELECTED_MAX], 0 if is_complete and len(ranked) <= SELECTED_MAX else newest

    def _older(
        self, rows: Reader, close: Sequence[bytes], followed: set[bytes], since: int, now_ms: int
    ) -> list[bytes]:
        """Places before `since` that may still be among the best."""
        older = self._feeds.merge(rows, b"".join(close), since).take(CLOSEST_READ) if close else []
        older += [
            place(trend.published, trend.post, trend.author)
            for trend in self._trending.posts["week"]
            if trend.published < since and trend.author.to_bytes(8, "big") in followed
        ]
        return [post_place for post_place in older if time_of(published_of(post_place)) > now_ms - PERIOD_MS]

    def _selected(
        self, rows: Reader, viewer: int, position: Position, limit: int, now_ms: int
    ) -> tuple[Page, Position | None]:
        ids, followed = position.rest, self._feeds.followed(rows, viewer)
        if followed is None:
            return EMPTY_PAGE, None
        places = _Selected(rows, ids, followed)
        page = self._feeds.fill(rows, places, places.tags, followed.viewer, limit, now_ms)
        passed = len(ids) if page.next is None else places.after(page.next)
        shown = position.shown + b"".join(_mark(ids[at : at + 8]) for at in range(0, passed, 8))
        rest = ids[passed:]
        if not rest and not position.before:
            return page, None
        return page, Position(rest, shown, position.before)

    def _others(
        self, rows: Reader, viewer: int, position: Position, limit: int, now_ms: int
    ) -> tuple[Page, Position | None]:
        followed = self._feeds.followed(rows, viewer) if position.before else None
        if followed is None:
            return EMPTY_PAGE, None
        places, tags = self._feeds.newest(rows, followed, position.before)
        others = _Others(places, position.shown)
        page = self._feeds.fill(rows, others, tags, followed.viewer, limit, now_ms)
        return page, None if page.next is None else Position(b"", position.shown, page.next)

    def explain(self, rows: Reader, viewer: int, post_id: int, now_ms: int) -> Reasons | None:
        """Return why a post is at its place, if the feed were read now. The caller has checked the viewer's
        access. None if the post is not in the viewer's feed."""
        closeness = closest(rows, viewer, now_ms)
        by_author = {friend.author.to_bytes(8, "big"): friend for friend in closeness}
        selected, _ = self.select(rows, viewer, closeness, now_ms)
        post_bytes = post_id.to_bytes(8, "big")
        for number, entry in enumerate(selected, 1):
            if entry.place[8:16] == post_bytes:
                return Reasons(number, entry, by_author.get(entry.place[16:]))
        followed = self._feeds.followed(rows, viewer)
        places = places_of(rows, [post_id])
        for entry in rank(places, closeness, self._trending.popularity):
            if followed and (entry.place[16:] in _ids(followed.authors) or tags_of(rows, followed, places)):
                return Reasons(None, entry, by_author.get(entry.place[16:]))
        return None


def is_own_new(ranked: Ranked, viewer: int, now_ms: int) -> bool:
    return ranked.published_ms > now_ms - OWN_FIRST_MS and ranked.place[16:] == viewer.to_bytes(8, "big")


def places_of(rows: Reader, posts: Sequence[int]) -> list[bytes]:
    """Return the places of those of the posts that are published, in their order."""
    keys = [PostKey(post).encode() for post in posts]
    values = rows.get_many(keys)
    return [
        place(placed.published, post, placed.author)
        for post, key in zip(posts, keys, strict=True)
        if key in values and (placed := _PLACED.decode(key, values[key])).published
    ]


def tags_of(rows: Reader, followed: FollowedAuthors, places: Sequence[bytes]) -> dict[bytes, str]:
    """For posts of people who are not followed, the hashtag for which they are in the feed."""
    if not followed.viewer.follows_tags:
        return {}
    authors = _ids(followed.authors)
    tags = tag_rule_commands.not_banned(rows, followed_tag_commands.read(rows, followed.viewer.id))
    others = {
        PostKey(int.from_bytes(post_place[8:16], "big")): post_place
        for post_place in places
        if post_place[16:] not in authors
    }
    return {
        others[key]: next(tag for tag in post.hashtags if tag in tags)
        for key, post in POSTS.get_many(rows, others).items()
        if not set(tags).isdisjoint(post.hashtags)
    }


class _Selected:
    """The places of posts with these ids, in this order, without those that are no longer published."""

    def __init__(self, rows: Reader, ids: bytes, followed: FollowedAuthors) -> None:
        self.tags: dict[bytes, str] = {}  # for `Feeds.fill`
        self._rows = rows
        self._followed = followed
        self._ids = ids
        self._at = 0
        self._posts: dict[int, bytes] = {}  # by `published`

    def take(self, limit: int) -> list[bytes]:
        taken: list[bytes] = []
        while len(taken) < limit and self._at < len(self._ids):
            batch = self._ids[self._at : self._at + 8 * (limit - len(taken))]
            self._at += len(batch)
            posts = [int.from_bytes(batch[at : at + 8], "big") for at in range(0, len(batch), 8)]
            post_places = places_of(self._rows, posts)
            self._posts.update((published_of(post_place), post_place[8:16]) for post_place in post_places)
            self.tags |= tags_of(self._rows, self._followed, post_places)
            taken += post_places
        return taken

    def after(self, published: int) -> int:
        """Return the offset in `ids` after this post."""
        post = self._posts[published]
        return next(at + 8 for at in range(0, len(self._ids), 8) if self._ids[at : at + 8] == post)


class _Others:
    """The places of a feed without the posts that were shown."""

    def __init__(self, places: Places, shown: bytes) -> None:
        self._places = places
        self._shown = {shown[at : at + MARK_BYTES] for at in range(0, len(shown), MARK_BYTES)}

    def take(self, limit: int) -> list[bytes]:
        taken: list[bytes] = []
        while len(taken) < limit:
            missing = limit - len(taken)
            batch = self._places.take(missing)
            taken += [post_place for post_place in batch if _mark(post_place[8:16]) not in self._shown]
            if len(batch) < missing:
                break
        return taken


def _ids(joined: bytes) -> set[bytes]:
    return {joined[at : at + 8] for at in range(0, len(joined), 8)}


def _mark(post: bytes) -> bytes:
    return (int.from_bytes(post, "big") * _SPREAD & ID_MAX).to_bytes(8, "big")[:MARK_BYTES]
