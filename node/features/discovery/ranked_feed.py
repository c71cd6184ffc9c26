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

from node.features.discovery import followed_tag_commands as followed_tags
from node.features.discovery.closeness import Closeness, closest
from node.features.discovery.ranking import Ranked, rank
from node.features.discovery.trending import Trending
from node.features.feeds import tag_rule_commands as tag_rules
from node.features.feeds.merge import Places, place, published_of
from node.features.feeds.page_builder import LIMIT_MAX, Page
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
        """Up to `limit` posts, and where the next page begins; None at the end. `Page.next` means nothing."""
        limit = max(1, min(limit, LIMIT_MAX))
        if position is None:
            selected, newest = self.select(rows, viewer, closest(rows, viewer, now_ms), now_ms)
            position = Position(b"".join(one.place[8:16] for one in selected), b"", newest)
        if position.rest:
            return self._selected(rows, viewer, position, limit, now_ms)
        return self._others(rows, viewer, position, limit, now_ms)

    def select(
        self, rows: Reader, viewer: int, closeness: Sequence[Closeness], now_ms: int
    ) -> tuple[list[Ranked], int]:
        """The posts for the first pages, in order; and `Position.before` of the others."""
        rows = self._feeds.hot.over(rows)
        found = self._feeds.followed(rows, viewer)
        if found is None:
            return [], 0
        places = self._feeds.newest(rows, found)[0].take(NEWEST_READ)
        newest = published_of(places[0]) + 1 if places else 0
        is_complete = len(places) < NEWEST_READ
        if not is_complete:
            followed = _ids(found.authors)
            close = [one.author.to_bytes(8, "big") for one in closeness[:CLOSEST_AUTHORS]]
            since = published_of(places[-1])
            close = [author for author in close if author in followed]
            places += self._older(rows, close, followed, since, now_ms)
        ranked = rank(dict.fromkeys(places), closeness, self._trending.popularity)
        ranked.sort(key=lambda one: not is_own_new(one, viewer, now_ms))
        return ranked[:SELECTED_MAX], 0 if is_complete and len(ranked) <= SELECTED_MAX else newest

    def _older(
        self, rows: Reader, close: Sequence[bytes], followed: set[bytes], since: int, now_ms: int
    ) -> list[bytes]:
        """Places before `since` that may still be among the best."""
        found = self._feeds.merge(rows, b"".join(close), since).take(CLOSEST_READ) if close else []
        found += [
            place(trend.published, trend.post, trend.author)
            for trend in self._trending.posts["week"]
            if trend.published < since and trend.author.to_bytes(8, "big") in followed
        ]
        return [one for one in found if time_of(published_of(one)) > now_ms - PERIOD_MS]

    def _selected(
        self, rows: Reader, viewer: int, position: Position, limit: int, now_ms: int
    ) -> tuple[Page, Position | None]:
        ids, found = position.rest, self._feeds.followed(rows, viewer)
        if found is None:
            return Page(b"[]", 0, None), None
        places = _Selected(rows, ids, found)
        page = self._feeds.fill(rows, places, places.tags, found.viewer, limit, now_ms)
        passed = len(ids) if page.next is None else places.after(page.next)
        shown = position.shown + b"".join(_mark(ids[at : at + 8]) for at in range(0, passed, 8))
        rest = ids[passed:]
        if not rest and not position.before:
            return page, None
        return page, Position(rest, shown, position.before)

    def _others(
        self, rows: Reader, viewer: int, position: Position, limit: int, now_ms: int
    ) -> tuple[Page, Position | None]:
        found = self._feeds.followed(rows, viewer) if position.before else None
        if found is None:
            return Page(b"[]", 0, None), None
        places, tags = self._feeds.newest(rows, found, position.before)
        others = _Others(places, position.shown)
        page = self._feeds.fill(rows, others, tags, found.viewer, limit, now_ms)
        return page, None if page.next is None else Position(b"", position.shown, page.next)

    def explain(self, rows: Reader, viewer: int, post_id: int, now_ms: int) -> Reasons | None:
        """Why a post is at its place, if the feed were read now. The caller has checked the viewer's access.
        None if the post is not in the viewer's feed."""
        closeness = closest(rows, viewer, now_ms)
        by_author = {one.author.to_bytes(8, "big"): one for one in closeness}
        selected, _ = self.select(rows, viewer, closeness, now_ms)
        wanted = post_id.to_bytes(8, "big")
        for number, one in enumerate(selected, 1):
            if one.place[8:16] == wanted:
                return Reasons(number, one, by_author.get(one.place[16:]))
        followed = self._feeds.followed(rows, viewer)
        places = places_of(rows, [post_id])
        for one in rank(places, closeness, self._trending.popularity):
            if followed and (one.place[16:] in _ids(followed.authors) or tags_of(rows, followed, places)):
                return Reasons(None, one, by_author.get(one.place[16:]))
        return None


def is_own_new(one: Ranked, viewer: int, now_ms: int) -> bool:
    return one.published_ms > now_ms - OWN_FIRST_MS and one.place[16:] == viewer.to_bytes(8, "big")


def places_of(rows: Reader, posts: Sequence[int]) -> list[bytes]:
    """The places of those of the posts that are published, in their order."""
    keys = [PostKey(post).encode() for post in posts]
    found = rows.get_many(keys)
    return [
        place(one.published, post, one.author)
        for post, key in zip(posts, keys, strict=True)
        if key in found and (one := _PLACED.decode(key, found[key])).published
    ]


def tags_of(rows: Reader, followed: FollowedAuthors, places: Sequence[bytes]) -> dict[bytes, str]:
    """For posts of people who are not followed, the hashtag for which they are in the feed."""
    if not followed.viewer.follows_tags:
        return {}
    authors = _ids(followed.authors)
    tags = tag_rules.not_banned(rows, followed_tags.read(rows, followed.viewer.id))
    others = {PostKey(int.from_bytes(one[8:16], "big")): one for one in places if one[16:] not in authors}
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

    def take(self, most: int) -> list[bytes]:
        taken: list[bytes] = []
        while len(taken) < most and self._at < len(self._ids):
            batch = self._ids[self._at : self._at + 8 * (most - len(taken))]
            self._at += len(batch)
            posts = [int.from_bytes(batch[at : at + 8], "big") for at in range(0, len(batch), 8)]
            found = places_of(self._rows, posts)
            self._posts.update((published_of(one), one[8:16]) for one in found)
            self.tags |= tags_of(self._rows, self._followed, found)
            taken += found
        return taken

    def after(self, published: int) -> int:
        """The offset in `ids` after this post."""
        post = self._posts[published]
        return next(at + 8 for at in range(0, len(self._ids), 8) if self._ids[at : at + 8] == post)


class _Others:
    """The places of a feed without the posts that were shown."""

    def __init__(self, places: Places, shown: bytes) -> None:
        self._places = places
        self._shown = {shown[at : at + MARK_BYTES] for at in range(0, len(shown), MARK_BYTES)}

    def take(self, most: int) -> list[bytes]:
        taken: list[bytes] = []
        while len(taken) < most:
            wanted = most - len(taken)
            batch = self._places.take(wanted)
            taken += [one for one in batch if _mark(one[8:16]) not in self._shown]
            if len(batch) < wanted:
                break
        return taken


def _ids(joined: bytes) -> set[bytes]:
    return {joined[at : at + 8] for at in range(0, len(joined), 8)}


def _mark(post: bytes) -> bytes:
    return (int.from_bytes(post, "big") * _SPREAD & ID_MAX).to_bytes(8, "big")[:MARK_BYTES]
