"""Search results as a viewer sees them.

The index finds ids (`search.py`). Who may see them is decided here, from the present rows.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

import msgspec
import trio
from msgspec.structs import replace

from cluster.clock import now_ms
from node.features.album_access.reads import find_open_post, listed_uploads
from node.features.album_access.rows import ALBUMS, may_see
from node.features.albums.views import AlbumView, view_albums
from node.features.booking.coming import ComingEvent, short_event
from node.features.booking.reads import is_listed
from node.features.booking.rows import BOOKING_EVENTS, EventKey
from node.features.discovery.index import NotReady
from node.features.discovery.result_walk import ResultWalk, SearchCursor, pack_ids
from node.features.discovery.search import DATED, EXAMPLES_MAX, UNRANKED, Kind, Match, Order, Rank, enough
from node.features.discovery.search_tables import event_text, place_named, text_of
from node.features.discovery.seen_counts import Named, seen_counts
from node.features.discovery.site_index import SiteIndex
from node.features.discovery.site_search import SiteSearch
from node.features.discovery.tag_examples import Examples, find_examples, unused_tags
from node.features.discovery.text import has_all, terms, words
from node.features.feeds import tag_rule_commands
from node.features.feeds.reader import Feeds
from node.features.follows import following_index
from node.features.member_groups.rows import joined_or_requested
from node.features.posts import reads as post_pages
from node.features.posts.comment_mark_rows import is_unlisted
from node.features.posts.reads import CommentView, comment_view
from node.features.posts.views import covered
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.remote_lookup import RemoteLookup, Resolved
from node.social import people, visibility
from node.social.album_uses import AlbumKey
from node.social.feature_levels import Level
from node.social.hashtags import hashtags
from node.social.keys import CommentPostKey, PostKey
from node.social.people import NOBODY, ShortUser, UserView
from node.social.publication import published_keywords
from node.social.records import COMMENT_POSTS, POSTS, Comment
from storage.rows import Reader

# How many results of each kind a search without `kind` shows, in the order of the page.
MIXED: Final[dict[Kind, int]] = {
    "people": 6, "tags": 8, "places": 4, "albums": 6, "events": 4, "posts": 24, "comments": 4,
}  # fmt: skip
PAGE: Final = 24  # results of one kind
# Nodes below these levels reject a query for these kinds.
_LEVELS: Final = {"albums": Level.VERSION_1_1, "events": Level.VERSION_1_2, "uploads": Level.VERSION_1_2}
UNRESOLVED: Final = Resolved()
View = Callable[[Sequence[Match]], Mapping[int, Any]]  # returns the visible matches by their ids


class TagView(msgspec.Struct, frozen=True):
    name: str  # without the sign
    post_count: int  # posts that you see
    sensitive: bool  # clients cover its photos until the reader uncovers them


class PlaceView(msgspec.Struct, frozen=True):
    name: str
    post_count: int  # posts that you see


class Found(msgspec.Struct):
    """The visible results of each kind; posts as JSON."""

    people: list[UserView] = []
    tags: list[TagView] = []
    places: list[PlaceView] = []
    albums: list[AlbumView] = []
    events: list[ComingEvent] = []
    posts: list[bytes] = []
    comments: list[CommentView] = []
    after: SearchCursor | None = None  # if there are more of a single kind
    unfinished: list[Kind] = []  # kinds that may have more results


class _Visible:
    """Selects what the viewer may see, and renders it."""

    def __init__(
        self, node: Node, rows: Reader, viewer: int, text: str, suggests: bool, named: int,
        examples: Examples,
    ) -> None:  # fmt: skip
        self._examples = examples  # Hashtags without any pass unchecked, because older nodes name none.
        self._node = node
        self._rows = rows
        self._viewer = viewer
        self._viewed: dict[tuple[Kind, Rank], Any] = {}  # None: hidden
        self._named = named
        self._suggests = suggests
        self._rules = tag_rule_commands.all_rules(rows)
        self._unsuggested = self._rules.keys() - {tag_rule_commands.tag_named(text)} if suggests else set()
        self._terms = query_terms = terms(text)
        self._all_banned = {tag for tag, rule in self._rules.items() if rule == tag_rule_commands.BANNED}
        self._banned = {
            tag
            for tag in self._all_banned
            if any(has_all(" ".join(words(tag)), (term,)) for term in query_terms)
        }

    def view(self, kind: Kind, matches: Sequence[Match]) -> Mapping[int, Any]:
        """Return the visible matches by their ids. Each is checked and rendered once."""
        views: dict[Kind, View] = {
            "people": self._people,
            "tags": self._tags,
            "places": self._places,
            "albums": self._albums,
            "events": self._events,
            "posts": self._posts,
            "uploads": self._uploads,
            "comments": self._comments,
        }
        viewed = self._viewed
        if new := [match for match in matches if (kind, match.rank) not in viewed]:
            visible = views[kind](new)
            viewed.update({(kind, match.rank): visible.get(match.id) for match in new})
        return {match.id: view for match in matches if (view := viewed[kind, match.rank]) is not None}

    def _people(self, matches: Sequence[Match]) -> Mapping[int, UserView]:
        user_ids, avatar_url = [match.id for match in matches], self._node.avatar_url
        views = people.user_views(self._rows, user_ids, self._viewer, avatar_url)
        if self._named in user_ids and self._named not in {int(view.id) for view in views}:
            views += people.user_views(self._rows, [self._named], self._viewer, avatar_url, lists=False)
        if self._suggests:
            retired = visibility.retired_among(self._rows, [int(view.id) for view in views])
            views = [view for view in views if int(view.id) not in retired]
        muted = visibility.muted(self._rows, self._viewer, [int(view.id) for view in views])
        always = (self._named, self._viewer)
        if self._viewer == NOBODY:  # only members browse the accounts of other servers
            views = [view for view in views if "@" not in view.username or int(view.id) == self._named]
        return {
            user: view
            for view in views
            if (user := int(view.id)) in always
            or (user not in muted and (not view.private or view.followed_by_me))
        }

    def _tags(self, matches: Sequence[Match]) -> Mapping[int, TagView]:
        rules, unwanted = self._rules, self._all_banned | self._unsuggested
        allowed = [match for match in matches if match.name not in unwanted]
        examples = {
            match.name: self._examples[match.name] for match in allowed if match.name in self._examples
        }
        unused = unused_tags(self._rows, examples, for_visitors=self._viewer == NOBODY)
        return {
            match.id: TagView(match.name, match.posts, rules.get(match.name) == tag_rule_commands.SENSITIVE)
            for match in allowed
            if match.name not in unused
        }

    def _places(self, matches: Sequence[Match]) -> Mapping[int, PlaceView]:
        """Places as the author of the newest post wrote them that the viewer may see."""
        rows, viewer = self._rows, self._viewer
        places: dict[int, PlaceView] = {}
        for number in range(EXAMPLES_MAX):
            examples = {
                match.examples[number]: match
                for match in matches
                if match.id not in places and number < len(match.examples)
            }
            posts = visibility.find_posts(rows, list(examples), viewer)
            muted = visibility.muted(rows, viewer, {post.author for post in posts.values()})
            for post_id, post in posts.items():
                if post.author not in muted:
                    places[examples[post_id].id] = PlaceView(post.location, examples[post_id].posts)
        return places

    def _albums(self, matches: Sequence[Match]) -> Mapping[int, AlbumView]:
        rows, viewer = self._rows, self._viewer
        stored = ALBUMS.get_many(rows, [AlbumKey(match.id) for match in matches])
        muted = visibility.muted(rows, viewer, {album.owner for album in stored.values()})
        albums = [
            (match.id, album)
            for match in matches
            if (album := stored.get(AlbumKey(match.id)))
            and album.owner not in muted
            and may_see(rows, album, viewer)
            and self._banned_for(match).isdisjoint(hashtags(f"{album.title}\n{album.text}"))
        ]
        return {int(view.id): view for view in view_albums(self._node, rows, albums, viewer)}

    def _events(self, matches: Sequence[Match]) -> Mapping[int, ComingEvent]:
        stored = BOOKING_EVENTS.get_many(self._rows, [EventKey(match.id) for match in matches])
        return {
            match.id: short_event(match.id, event)
            for match in matches
            if (event := stored.get(EventKey(match.id)))
            and is_listed(self._rows, event, self._viewer)
            and self._banned_for(match).isdisjoint(hashtags(event_text(event)))
        }

    def _posts(self, matches: Sequence[Match]) -> Mapping[int, bytes]:
        post_ids = [match.id for match in matches]
        posts = self._node.get(Feeds).visible(self._rows, self._viewer, post_ids, now_ms(), suggested=True)
        return self._not_banned(matches, covered_by_id(self._rules, posts))

    def _uploads(self, matches: Sequence[Match]) -> Mapping[int, bytes]:
        rows, viewer = self._rows, self._viewer
        listed = listed_uploads(rows, [match.id for match in matches], viewer)
        post_ids = [post_id for post_id in listed if not self._needs_withheld_keywords(post_id)]
        posts = self._node.get(Feeds).render(rows, viewer, post_ids, now_ms())
        return self._not_banned(matches, covered_by_id(self._rules, posts))

    def _needs_withheld_keywords(self, post_id: int) -> bool:
        """Return whether the viewer gets an upload without its keywords, and its other texts do not match."""
        post = POSTS.get(self._rows, PostKey(post_id))
        if post is None or not any(published_keywords(post).values()):
            return False
        shown = find_open_post(self._rows, post_id, self._viewer)
        if shown is None or published_keywords(shown):
            return False
        return not has_all(" ".join(words(text_of(shown))), self._terms)

    def _not_banned(self, matches: Sequence[Match], visible: Mapping[int, bytes]) -> Mapping[int, bytes]:
        """Leave out the posts that a banned hashtag of the search text would find."""
        banned = {match.id: self._banned_for(match) for match in matches} if self._all_banned else {}
        return {
            post: raw
            for post, raw in visible.items()
            if not banned.get(post) or banned[post].isdisjoint(summary_of(raw).written_hashtags())
        }

    def _banned_for(self, match: Match) -> set[str]:
        """Return the banned hashtags that may have led to this match; after a correction, it could be any."""
        return self._all_banned if match.rank.is_corrected else self._banned

    def _comments(self, matches: Sequence[Match]) -> Mapping[int, CommentView]:
        rows, viewer = self._rows, self._viewer
        places = COMMENT_POSTS.get_many(rows, [CommentPostKey(match.id) for match in matches])
        posts = visibility.find_posts(rows, [of.post for of in places.values()], viewer)
        comments: list[tuple[int, int, Comment]] = []
        for match in matches:
            if (of := places.get(CommentPostKey(match.id))) is None:
                continue
            # Both are read before any decision, so that one round fetches their rows.
            comment = visibility.addressed_comment(rows, of.post, match.id, viewer)
            unlisted = is_unlisted(rows, of.post, match.id)
            if comment is None or (unlisted and comment.author != viewer):
                continue
            if (banned := self._banned_for(match)) and not banned.isdisjoint(hashtags(comment.text)):
                continue
            comments.append((match.id, of.post, comment))
        visible = post_pages.visible_users(rows, viewer, {comment.author for _, _, comment in comments})
        users = people.short_users(rows, visible, self._node.avatar_url)
        return {
            number: post_pages.with_mentions(
                rows, comment_view(number, post, comment, users[comment.author]), self._node.find_user
            )
            for number, post, comment in comments
            if post in posts and comment.author in users
        }


class PostSummary(msgspec.Struct, frozen=True):
    """The fields of a `PostView` by which lists select posts. Decoding the others would take most of the
    time."""

    id: str
    user: ShortUser
    hashtags: tuple[str, ...]
    caption: str

    def written_hashtags(self) -> tuple[str, ...]:
        """Return the hashtags for moderators' rules. None are stored for a deleted contest's captions."""
        return self.hashtags or hashtags(self.caption)


summary_of: Final = msgspec.json.Decoder(PostSummary).decode


def authors_shown(posts: Iterable[bytes]) -> Iterator[ShortUser]:
    """Yield the authors of posts, which are given as JSON."""
    return (summary_of(raw).user for raw in posts)


def list_name(kind: str | None, text: str, year: int | None) -> str:
    """Return the name of the list for cursors: each search is a list of its own."""
    return f"search{year or ''}/{kind}/{text}"


async def find(
    node: Node,
    viewer: int,
    text: str,
    limits: Mapping[Kind, int],
    after: SearchCursor | None = None,
    *,
    suggests: bool = False,
    resolved: Resolved = UNRESOLVED,
    with_uploads: bool = True,
    order: Order | None = None,
) -> Found:
    """Return the results that the viewer may see, up to the limit of each kind. `suggests`: hashtags with a
    rule are only there if the text is exactly their name, and retired people never. `order` replaces the
    ranking of the kinds that have dates. Raises Problem unavailable."""
    with node.database.read() as rows:
        groups = joined_or_requested(rows, viewer)  # The rows decide later, so requests do no harm.
    index = node.get(SiteIndex)
    if order and not index.answers_from(Level.VERSION_1_3):
        raise Problem("unavailable", "a search can jump to a year once all nodes are upgraded")
    follows, named = await node.database.with_rows(
        lambda rows: (
            () if viewer == NOBODY else (viewer, *following_index.read(rows, viewer)),
            # Anybody who knows a username can look it up, even that of a private account.
            resolved.user or node.find_user(rows, text.strip().removeprefix("@")) or 0,
        )
    )
    search = SiteSearch(index, text, viewer, {*follows, *groups})
    kinds: list[Kind] = [*limits, "uploads"] if with_uploads and "posts" in limits else [*limits]
    kinds = [kind for kind in kinds if index.answers_from(_LEVELS.get(kind, 0))]
    matches = await from_index(search.run(kinds))
    lists = [
        _ResultList(
            kind, matches, limit, after, order, {"people": named, "posts": resolved.post}.get(kind, 0)
        )
        for kind, limit in limits.items()
        if kind in matches
    ]

    def check(walks: list[ResultWalk], examples: Examples, rows: Reader) -> list[dict[int, Any]]:
        view = _Visible(node, rows, viewer, text, suggests, named, examples).view
        return [walk.check(view) for walk in walks]

    async def finish(walks: list[ResultWalk]) -> None:
        """The walks share their steps, and thus their rounds of fetches."""
        while walks := [walk for walk in walks if not walk.is_done]:
            for walk in walks:
                await walk.choose_batch(search)
            tags = sorted({match.name for walk in walks if "tags" in walk.kinds for match in walk.batch})
            examples = await find_examples(index, tags, for_visitors=viewer == NOBODY)
            checked = await node.database.with_rows(partial(check, walks, examples))
            for walk, visible in zip(walks, checked, strict=True):
                walk.advance(visible)
            await trio.lowlevel.checkpoint()

    await from_index(finish([walk for listed in lists for walk in listed.first_walks]))
    await from_index(finish([walk for listed in lists if (walk := await listed.correct(search))]))
    results = Found()
    for listed in lists:
        shown, last = listed.page()
        setattr(results, listed.kind, shown)
        results.unfinished += [listed.kind] if last else []
        results.after = last if len(limits) == 1 else None
    if results.tags or results.places:
        await from_index(_count_for_viewer(node, viewer, results))
    return results


async def _count_for_viewer(node: Node, viewer: int, results: Found) -> None:
    tags = {Named(tag.name): tag for tag in results.tags}
    places = {Named(place_named(place.name), is_place=True): place for place in results.places}
    public = {named: view.post_count for views in (tags, places) for named, view in views.items()}
    counts = await seen_counts(node, viewer, public)
    results.tags = [replace(tag, post_count=counts[named].posts) for named, tag in tags.items()]
    results.places = [replace(place, post_count=counts[named].posts) for named, place in places.items()]


class _ResultList:
    """One kind on a page. It has corrected matches only if few exact ones are visible; if hidden ones
    counted, a missing correction would reveal their words. `first`: an id before all matches, or 0."""

    def __init__(
        self, kind: Kind, matches: Mapping[Kind, list[Match]], limit: int, after: SearchCursor | None,
        order: Order | None, first: int,
    ) -> None:  # fmt: skip
        self.kind = kind
        self._limit = limit
        self._order = order = order if kind in DATED else None
        self._new_walk = partial(ResultWalk, limit=limit, after=after, order=order)
        self._first = first
        self._earlier = after.shown if after else b""
        self._shown: list[tuple[Rank, Any]] = []  # before those of `_walk`
        ranked = {kind: matches[kind]}
        if kind == "posts" and "uploads" in matches:
            ranked["uploads"] = matches["uploads"]
        exact = {own: [hit for hit in hits if not hit.rank.is_corrected] for own, hits in ranked.items()}
        # With so few, the index has added the corrected matches already.
        has_few = sum(map(len, exact.values())) < enough(kind)
        is_corrected = has_few and ranked != exact
        ranked = ranked if has_few else dict(exact)
        if first:
            others = [match for match in ranked[kind] if match.id != first]
            ranked[kind] = [Match(Rank(-1, 0, 0, 0, -first)), *others]
        self._walk = self._new_walk(ranked, is_corrected=is_corrected)
        self._count = None if has_few else ResultWalk(exact, enough(kind) - 1)
        self.first_walks = [self._walk, self._count] if self._count else [self._walk]

    async def correct(self, search: SiteSearch) -> ResultWalk | None:
        """After the first walks, return that through the corrected matches, if the page needs one."""
        count, walk = self._count, self._walk
        if count is None or len(count.shown) >= enough(self.kind):
            return None
        if count.stopped_at or (walk.stopped_at and not self._order):  # Exact matches are left.
            return None
        if not (ranked := await from_index(search.corrected_matches(walk.kinds))):
            return None
        skipped: set[int] = set()
        if not self._order:  # An order has the exact matches among the corrected ones.
            self._shown, skipped = walk.shown, {self._first, *(-rank.id for rank, _ in count.shown)}
        self._walk = self._new_walk(ranked, is_corrected=True, skipped=skipped)
        return self._walk

    def page(self) -> tuple[list[Any], SearchCursor | None]:
        """Return the results, and the cursor for the next page."""
        shown, limit = self._shown + self._walk.shown, self._limit
        last = shown[limit - 1][0] if len(shown) > limit else self._walk.stopped_at
        ranked = pack_ids([-rank.id for rank, _ in shown[:limit] if rank.is_strange != UNRANKED])
        cursor = SearchCursor.at(last, self._earlier + ranked) if last else None
        return [result for _, result in shown[:limit]], cursor


async def resolve(caller: Caller, text: str) -> Resolved:
    """Return what a handle or a URL names, for `find`. It may be fetched from another server."""
    return await caller.node.get(RemoteLookup).resolve(caller, text)


async def followed_by(node: Node, viewer: int) -> set[int]:
    """Return the people whose posts the viewer may see even if others may not, with the viewer."""
    if viewer == NOBODY:
        return set()
    return {viewer, *await node.database.with_rows(lambda rows: following_index.read(rows, viewer))}


def visible_posts(node: Node, rows: Reader, viewer: int, posts: Iterable[int]) -> dict[int, bytes]:
    """Return those of the posts that the viewer may see, as JSON, without those of muted people. Pictures
    with a sensitive hashtag are covered."""
    visible = node.get(Feeds).visible(rows, viewer, list(posts), now_ms(), suggested=True)
    return covered_by_id(tag_rule_commands.all_rules(rows), visible)


def covered_by_id(rules: Mapping[str, str], posts: Iterable[bytes]) -> dict[int, bytes]:
    sensitive = {tag for tag, rule in rules.items() if rule == tag_rule_commands.SENSITIVE}
    visible = {}
    for raw in posts:
        post = summary_of(raw)
        visible[int(post.id)] = (
            covered(raw) if sensitive and sensitive.intersection(post.written_hashtags()) else raw
        )
    return visible


async def from_index[T](query: Awaitable[T]) -> T:
    """Return the result of a query of the index. Raises Problem unavailable while the index is being
    built."""
    try:
        return await query
    except NotReady as error:
        raise Problem("unavailable", str(error)) from None
