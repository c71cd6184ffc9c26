"""Feeds for the routes: a page from the cache if possible, merged otherwise, and posts as JSON.

    feeds = Feeds(settings.feed, Renderer(sign), shards=2, rows_bytes=settings.feed.rows_bytes)
    engine.on_rows(feeds.hot.changed)
    engine.on_changes(lambda records: feeds.changed(records, now_ms()))   # before the first page
    with service.read() as rows:
        page = feeds.page(rows, viewer, None, 20, now_ms)

Pure: rows and time come in, bytes go out. One task owns it; `rows` is a snapshot opened in the same
synchronous block as the call.
"""

from collections.abc import Iterable, Sequence
from functools import partial
from itertools import chain, islice
from typing import NamedTuple, Protocol

import msgspec

from cluster.partition.change_stream import StreamRecord
from cluster.row_cache.exactness import exactness
from node.features.album_access.reads import find_open_post, row_for
from node.features.feeds.cache import PLACES_KEPT, CachedPlaces, CacheStatistics, Entry, FeedCache
from node.features.feeds.merge import Merge, Places, Timelines, authors_in, pack_keys, place_after
from node.features.feeds.page_builder import EMPTY_PAGE, LIMIT_MAX, Page, PageBuilder, Viewer, fill, likes
from node.features.feeds.reels import Reels
from node.features.feeds.repost_places import REPOSTED, followed_reposts, site_reposters
from node.features.feeds.tag_places import TaggedPage, TagPlace, TagPlaces, WithTags
from node.features.follows.following_index import PACK_AUTHORS_MAX
from node.features.posts.views import Renderer
from node.runtime.derived_values import DerivedValues
from node.runtime.hot_rows import HotRows, HotStatistics
from node.social.keys import CountsKey, PostKey
from node.social.media import signed_until
from node.social.post_states import is_for_readers, is_gone
from node.social.records import COUNTS, POSTS
from node.social.visibility import find_posts, muted
from storage.rows import Reader

_USER_BYTES = 100  # of an id in a set


def _size_of(page: Page) -> int:
    return len(page.posts)


def _size_of_users(users: frozenset[bytes] | None) -> int:
    return _USER_BYTES * len(users or ())


class FeedSettings(Protocol):
    @property
    def cache_bytes(self) -> int: ...


class FollowedAuthors(NamedTuple):
    """Whose posts a feed shows, with the rows that say so."""

    viewer: Viewer
    counts: bytes
    keys: list[bytes]  # of the counts and all packs
    packs: dict[bytes, bytes]
    authors: bytes  # 8 bytes each, the reader among them


class FeedStatistics(msgspec.Struct, frozen=True):
    pages: int
    cached_pages: int
    cache: CacheStatistics
    hot: HotStatistics


class Feeds:
    """Pages of feeds, and single posts in the same rendering."""

    def __init__(
        self,
        settings: FeedSettings,
        renderer: Renderer,
        *,
        shards: int,
        kept: int = PLACES_KEPT,
        hot: HotRows | None = None,
    ) -> None:
        """`shards` of the node is a power of two; `kept` places are cached per feed. `hot` caches rows
        between pages; its owner reports every commit to it."""
        self.renderer = renderer
        self.hot = HotRows(0) if hot is None else hot
        self._kept = kept
        self._timelines = Timelines()
        self._cache = FeedCache(settings.cache_bytes, shards)
        self._tag_places: TagPlaces | None = None
        self._pages = 0
        self._cached = 0

    def with_tags(self, places: TagPlaces) -> None:
        """Add posts with followed hashtags, which `places` finds."""
        self._tag_places = places

    def changed(self, records: Iterable[StreamRecord], now_ms: int) -> None:
        """Apply records of the change streams, after their commit, each partition's in order."""
        self._cache.changed(records, now_ms)

    def clear_cache(self) -> None:
        """Drop all cached feeds and rows, because a snapshot replaced rows without reporting them."""
        self._cache.reset()
        self.hot.clear()

    def page(self, rows: Reader, viewer: int, published: int | None, limit: int, now_ms: int) -> Page:
        """Return up to `limit` posts that come after the cursor `published`. Raises RecordDamaged.

        A run in which it seems empty only because rows are being fetched ends here."""
        guesses = exactness.guesses
        page = self._page(rows, viewer, published, limit, now_ms)
        if not page.count:
            exactness.stop_if_guessed(guesses)
        return page

    def _page(self, rows: Reader, viewer: int, published: int | None, limit: int, now_ms: int) -> Page:
        self._pages += 1
        limit = max(1, min(limit, LIMIT_MAX))
        derived, rows = self.hot.values_for(rows), self.hot.over(rows)
        start = place_after(published)
        entry = self._cache.get(viewer)
        if entry is not None:
            guesses = exactness.guesses
            values = rows.get_many(entry.keys)
            exactness.stop_if_guessed(guesses)
            counts = values.pop(entry.keys[0], None)
            if counts is not None and values == entry.packs and self._cache.hit(entry):
                self._cached += 1
                if counts != entry.counts:
                    decoded = COUNTS.codec.decode(entry.keys[0], counts)
                    entry.counts, entry.viewer = counts, Viewer(viewer, decoded)
                if not start and not entry.viewer.follows_tags:
                    first_page = partial(self._first_page, derived, entry, limit, now_ms)
                    stamp = entry.version, entry.viewer.hides, signed_until(now_ms)
                    return derived.get(rows, ("feed", viewer, limit), first_page, stamp, _size_of)
                places = CachedPlaces(rows, self._timelines, entry, start)
                return self._fill(rows, places, entry.viewer, entry.authors, start, limit, now_ms)
            self._cache.stale(entry)
        merged = partial(self._merged, viewer, start, limit, now_ms)
        return derived.stage(rows, ("merged", viewer, start, limit), merged, _size_of)

    def _first_page(
        self, derived: DerivedValues, entry: Entry, limit: int, now_ms: int, rows: Reader
    ) -> Page:
        places = CachedPlaces(rows, self._timelines, entry, b"")
        return self._fill(rows, places, entry.viewer, entry.authors, b"", limit, now_ms, derived)

    def reels(self, rows: Reader, viewer: int, published: int | None, limit: int, now_ms: int) -> Page:
        """Like `page`, with only those posts that show an upright video."""
        hot = self.hot.over(rows)
        followed = self.followed(hot, viewer)
        if followed is None:
            return EMPTY_PAGE
        # Rows that are only searched do not replace others in the cache.
        reels = Reels(rows, Merge(rows, self._timelines, followed.authors, place_after(published)))
        page = fill(hot, reels, followed.viewer, max(1, min(limit, LIMIT_MAX)), self.renderer, now_ms)
        return page if page.next is not None else msgspec.structs.replace(page, next=reels.next)

    def _merged(self, viewer: int, start: bytes, limit: int, now_ms: int, rows: Reader) -> Page:
        followed = self.followed(rows, viewer)
        if followed is None:
            return EMPTY_PAGE
        places: Places = Merge(rows, self._timelines, followed.authors, start)
        if not start and self._cache.miss(viewer):
            held = places.take(self._kept)
            entry = Entry(*followed, held, self._kept)
            self._cache.fill(rows, entry, now_ms)
            places = CachedPlaces(rows, self._timelines, entry, start)
        return self._fill(rows, places, followed.viewer, followed.authors, start, limit, now_ms)

    def _fill(
        self,
        rows: Reader,
        places: Places,
        viewer: Viewer,
        authors: bytes,
        start: bytes,
        limit: int,
        now_ms: int,
        derived: DerivedValues | None = None,
    ) -> Page:
        """`derived` is that of `PageBuilder`."""
        places, tags = self._with_tags(rows, places, viewer, start)
        reposters = self.hot.values_for(rows).get(rows, "reposters", site_reposters, size=_size_of_users)
        if reposters is None or reposters:
            reposts = followed_reposts(rows, authors, reposters, start)
            if newest := next(reposts, None):
                rest = (TagPlace(place, REPOSTED) for place in chain([newest], reposts))
                places = WithTags(
                    rows, viewer, places, lambda _r, _v, _s, count: list(islice(rest, count)), start, tags
                )
                return self._fill_with_reasons(rows, places, tags, viewer, limit, now_ms)
        if derived is None:
            return self.fill(rows, places, tags, viewer, limit, now_ms)
        page = PageBuilder(rows, viewer, self.renderer, now_ms, derived)
        return fill(rows, places, viewer, limit, self.renderer, now_ms, page)

    def _with_tags(
        self, rows: Reader, places: Places, viewer: Viewer, start: bytes
    ) -> tuple[Places, dict[bytes, str]]:
        if not viewer.follows_tags or self._tag_places is None:
            return places, {}
        merged = WithTags(rows, viewer, places, self._tag_places, start, {})
        return merged, merged.tags

    def fill(
        self,
        rows: Reader,
        places: Places,
        tags: dict[bytes, str],
        viewer: Viewer,
        limit: int,
        now_ms: int,
    ) -> Page:
        """Return a page of a feed with these places, after the same checks as for any other. `tags` has the
        hashtags for which the viewer sees posts of people who are not followed; places may add them when
        taken."""
        if not viewer.follows_tags:
            return fill(rows, places, viewer, limit, self.renderer, now_ms)
        return self._fill_with_reasons(rows, places, tags, viewer, limit, now_ms)

    def _fill_with_reasons(
        self, rows: Reader, places: Places, tags: dict[bytes, str], viewer: Viewer, limit: int, now_ms: int
    ) -> Page:
        def render(post: int) -> list[bytes]:
            return self.render(rows, viewer.id, [post], now_ms)

        page = TaggedPage(rows, viewer, self.renderer, now_ms, tags, render)
        return fill(rows, places, viewer, limit, self.renderer, now_ms, page)

    def newest(
        self, rows: Reader, followed: FollowedAuthors, published: int | None = None
    ) -> tuple[Places, dict[bytes, str]]:
        """Return the places of a feed after the cursor `published`, newest first, for `fill`."""
        start = place_after(published)
        places = Merge(rows, self._timelines, followed.authors, start)
        return self._with_tags(rows, places, followed.viewer, start)

    def merge(self, rows: Reader, authors: bytes, published: int) -> Places:
        """Return the places of these authors after the cursor `published`."""
        return Merge(rows, self._timelines, authors, place_after(published))

    def followed(self, rows: Reader, viewer: int) -> FollowedAuthors | None:
        """None if the account was deleted."""
        counts_key = CountsKey(viewer).encode()
        keys = pack_keys(viewer, 0)
        packs = rows.get_many([counts_key, *keys])
        value = packs.pop(counts_key, None)
        if value is None:
            return None
        counts = COUNTS.codec.decode(counts_key, value)
        if counts.following >= PACK_AUTHORS_MAX:
            keys = pack_keys(viewer, counts.following)
            packs = rows.get_many(keys)
        authors = authors_in(packs) + viewer.to_bytes(8, "big")
        return FollowedAuthors(Viewer(viewer, counts), value, [counts_key, *keys], packs, authors)

    def render(self, rows: Reader, viewer: int, posts: Sequence[int], now_ms: int) -> list[bytes]:
        """Return the posts that exist, as JSON, in the given order, whatever their status: for grids and post
        pages, whose callers have checked the viewer's access. `viewer` is 0 without a session."""
        keys = {PostKey(post).encode(): PostKey(post) for post in posts}
        raw = rows.get_many(keys)
        stored = {keys[key]: POSTS.codec.decode(key, value) for key, value in raw.items()}
        who = {post.author.to_bytes(8, "big") for post in stored.values()}
        authors = {author: self.renderer.authors[author] for author in who}
        users = rows.get_many([author.user_key for author in authors.values()])
        for author in authors.values():
            if users.get(author.user_key) != author.value:
                author.update(users.get(author.user_key), self.renderer)
        seen = Viewer(viewer)
        liked = likes(rows, seen, [key.post.to_bytes(8, "big") for key in stored]) if viewer else set()
        bodies = []
        for post in posts:
            key = PostKey(post)
            record = stored.get(key)
            if record is None or is_gone(record):
                continue
            author = authors[record.author.to_bytes(8, "big")]
            if author.value is None:
                continue
            post_bytes, raw_key = post.to_bytes(8, "big"), key.encode()
            value = row_for(rows, post, record, raw[raw_key], viewer) if record.more else raw[raw_key]
            rendered = self.renderer.pieces(post_bytes, raw_key, value, viewer, author, now_ms)
            bodies.append(self.renderer.joined(rows, rendered, author, post_bytes in liked))
        return bodies

    def visible(
        self, rows: Reader, viewer: int, posts: Sequence[int], now_ms: int, *, suggested: bool = False
    ) -> list[bytes]:
        """Like `render`, but without posts that are unpublished or hidden from the viewer: for ids from an
        index or a list of somebody's choice. `suggested`: without posts of muted people and uploads, too."""
        found = find_posts(rows, posts, viewer)
        for post in () if suggested else posts:
            if post not in found and (in_album := find_open_post(rows, post, viewer)):
                found[post] = in_album
        published = {post: row for post, row in found.items() if is_for_readers(row)}
        hidden = muted(rows, viewer, {row.author for row in published.values()}) if suggested else set()
        shown = [post for post in posts if post in published and published[post].author not in hidden]
        return self.render(rows, viewer, shown, now_ms)

    def statistics(self) -> FeedStatistics:
        return FeedStatistics(self._pages, self._cached, self._cache.statistics(), self.hot.statistics())
