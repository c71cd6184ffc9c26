"""Search results as a viewer sees them.

The index finds ids (`search.py`). Who may see them is decided here, from the present rows.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final, TypeVar

import msgspec

from cluster.clock import now_ms
from cluster.row_cache.exactness import exactness
from node.features.album_access.rows import ALBUMS, may_see
from node.features.albums.views import AlbumView, view_albums
from node.features.discovery.index import NotReady
from node.features.discovery.search import Kind, Match, Rank, add_new, enough
from node.features.discovery.site_index import SiteIndex
from node.features.discovery.site_search import SiteSearch
from node.features.discovery.text import has_all, terms, words
from node.features.feeds import tag_rule_commands
from node.features.feeds.reader import Feeds
from node.features.follows import following_index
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
from node.social.keys import CommentPostKey
from node.social.people import NOBODY, UserView
from node.social.records import COMMENT_POSTS, Comment
from storage.rows import Reader

# How many results of each kind a search without `kind` shows, in the order of the page.
MIXED: Final[dict[Kind, int]] = {"people": 6, "tags": 8, "places": 4, "albums": 6, "posts": 24, "comments": 4}
PAGE: Final = 24  # results of one kind
# The index also counts hidden ones of these, so a missing correction would reveal their words.
_OVERCOUNTED: Final[tuple[Kind, ...]] = ("people", "places", "posts", "comments", "albums")
UNRESOLVED: Final = Resolved()
T = TypeVar("T")


class TagView(msgspec.Struct, frozen=True):
    name: str  # without the sign
    post_count: int  # posts that everybody may see
    sensitive: bool  # clients cover its photos until the reader uncovers them


class PlaceView(msgspec.Struct, frozen=True):
    name: str
    post_count: int  # posts that everybody may see


class Found(msgspec.Struct):
    """The visible results of each kind; posts as JSON."""

    people: list[UserView] = []
    tags: list[TagView] = []
    places: list[PlaceView] = []
    albums: list[AlbumView] = []
    posts: list[bytes] = []
    comments: list[CommentView] = []
    after: Rank | None = None  # of the last result, if there are more of a single kind


class _Visible:
    """Selects what the viewer may see, and renders it."""

    def __init__(
        self, node: Node, rows: Reader, viewer: int, text: str, suggests: bool, resolved: Resolved
    ) -> None:
        self._node = node
        self._rows = rows
        self._viewer = viewer
        # Anybody who knows a username can look it up, even that of a private account.
        self._linked = resolved.post
        self._named = resolved.user or node.find_user(rows, text.strip().removeprefix("@")) or 0
        self._rules = tag_rule_commands.all_rules(rows)
        self._unsuggested = self._rules.keys() - {tag_rule_commands.tag_named(text)} if suggests else set()
        query_terms = terms(text)
        self._all_banned = {tag for tag, rule in self._rules.items() if rule == tag_rule_commands.BANNED}
        self._banned = {
            tag
            for tag in self._all_banned
            if any(has_all(" ".join(words(tag)), (term,)) for term in query_terms)
        }

    def results(
        self, matches: Mapping[Kind, list[Match]], limits: Mapping[Kind, int], after: Rank | None
    ) -> Found:
        results = Found()
        for kind, limit in limits.items():
            candidates = matches.get(kind, [])
            exact = {"people": self._named, "posts": self._linked}.get(kind)
            if exact:  # on the first page, and on no other one
                first = [Match(Rank(-1, 0, 0, 0, -exact))] if after is None else []
                candidates = [*first, *(match for match in candidates if match.id != exact)]
            shown, last = take(candidates, after, limit, self._view(kind))
            setattr(results, kind, shown)
            if len(limits) == 1:
                results.after = last
        return results

    def has_few(self, kind: Kind, matches: Sequence[Match]) -> bool:
        shown, _ = take(matches, None, enough(kind), self._view(kind))
        return len(shown) < enough(kind)

    def _view(self, kind: Kind) -> Callable[[Sequence[Match]], Mapping[int, Any]]:
        views: dict[Kind, Callable[[Sequence[Match]], Mapping[int, Any]]] = {
            "people": self._people,
            "tags": self._tags,
            "places": self._places,
            "albums": self._albums,
            "posts": self._posts,
            "comments": self._comments,
        }
        return views[kind]

    def _people(self, matches: Sequence[Match]) -> Mapping[int, UserView]:
        user_ids, avatar_url = [match.id for match in matches], self._node.avatar_url
        views = people.user_views(self._rows, user_ids, self._viewer, avatar_url)
        if self._named in user_ids and self._named not in {int(view.id) for view in views}:
            views += people.user_views(self._rows, [self._named], self._viewer, avatar_url, lists=False)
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
        rules = self._rules
        return {
            match.id: TagView(match.name, match.posts, rules.get(match.name) == tag_rule_commands.SENSITIVE)
            for match in matches
            if rules.get(match.name) != tag_rule_commands.BANNED and match.name not in self._unsuggested
        }

    def _places(self, matches: Sequence[Match]) -> Mapping[int, PlaceView]:
        """Places as the author of the newest post wrote them that the viewer may see."""
        places = {}
        for match in matches:
            for example in match.examples:
                post = visibility.find_post(self._rows, example, self._viewer)
                if post and not visibility.muted(self._rows, self._viewer, [post.author]):
                    places[match.id] = PlaceView(post.location, match.posts)
                    break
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

    def _posts(self, matches: Sequence[Match]) -> Mapping[int, bytes]:
        """Without posts that a banned hashtag of the search text would find."""
        visible = visible_posts(self._node, self._rows, self._viewer, [match.id for match in matches])
        banned = {match.id: self._banned_for(match) for match in matches} if self._all_banned else {}
        return {
            post: raw
            for post, raw in visible.items()
            if not banned.get(post) or banned[post].isdisjoint(_decode(raw).hashtags)
        }

    def _banned_for(self, match: Match) -> set[str]:
        """Return the banned hashtags that may have led to this match; after a correction, it could be any."""
        return self._all_banned if match.rank.is_corrected else self._banned

    def _comments(self, matches: Sequence[Match]) -> Mapping[int, CommentView]:
        rows, viewer = self._rows, self._viewer
        comments: list[tuple[int, int, Comment]] = []
        for match in matches:
            of = COMMENT_POSTS.get(rows, CommentPostKey(match.id))
            comment = visibility.addressed_comment(rows, of.post, match.id, viewer) if of else None
            if not (of and comment and visibility.find_post(rows, of.post, viewer)):
                continue
            if comment.author != viewer and is_unlisted(rows, of.post, match.id):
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
            if comment.author in users
        }


class _Shown(msgspec.Struct, frozen=True):
    """The fields of a `PostView` that are needed here."""

    id: str
    hashtags: tuple[str, ...]


def list_name(kind: Kind | None, text: str) -> str:
    """Return the name of the list for cursors: each search is a list of its own."""
    return f"search/{kind}/{text}"


async def find(
    node: Node,
    viewer: int,
    text: str,
    limits: Mapping[Kind, int],
    after: Rank | None = None,
    *,
    suggests: bool = False,
    resolved: Resolved = UNRESOLVED,
) -> Found:
    """Return the results that the viewer may see, up to the limit of each kind. `suggests`: hashtags with a
    rule are only there if the text is exactly their name. Raises Problem unavailable."""
    search = SiteSearch(node.get(SiteIndex), await followed_by(node, viewer))
    # Nodes of earlier versions reject a query for albums.
    has_albums = node.get(SiteIndex).is_local or node.database.level >= Level.VERSION_1_1
    matches = await from_index(search.run([kind for kind in limits if has_albums or kind != "albums"], text))

    def visible(rows: Reader) -> _Visible:
        return _Visible(node, rows, viewer, text, suggests, resolved)

    def has_few(kind: Kind, exact: Sequence[Match], rows: Reader) -> bool:
        return visible(rows).has_few(kind, exact)

    for kind in _OVERCOUNTED:
        exact = [match for match in matches.get(kind, ()) if not match.rank.is_corrected]
        if len(exact) >= enough(kind) and await node.database.with_rows(partial(has_few, kind, exact)):
            add_new(matches[kind], await from_index(search.corrected_matches(kind, text)))
    return await node.database.with_rows(lambda rows: visible(rows).results(matches, limits, after))


async def resolve(caller: Caller, text: str) -> Resolved:
    """Return what a handle or a URL names, for `find`. It may be fetched from another server."""
    return await caller.node.get(RemoteLookup).resolve(caller, text)


async def followed_by(node: Node, viewer: int) -> set[int]:
    """Return the people whose posts the viewer may see even if others may not, with the viewer."""
    if viewer == NOBODY:
        return set()
    return {viewer, *await node.database.with_rows(lambda rows: following_index.read(rows, viewer))}


_decode: Final = msgspec.json.Decoder(_Shown).decode


def visible_posts(node: Node, rows: Reader, viewer: int, posts: Iterable[int]) -> dict[int, bytes]:
    """Return those of the posts that the viewer may see, as JSON, without those of muted people. Pictures
    with a sensitive hashtag are covered."""
    rules = tag_rule_commands.all_rules(rows).items()
    sensitive = {tag for tag, rule in rules if rule == tag_rule_commands.SENSITIVE}
    visible = {}
    for raw in node.get(Feeds).visible(rows, viewer, list(posts), now_ms(), suggested=True):
        post = _decode(raw)
        visible[int(post.id)] = raw if sensitive.isdisjoint(post.hashtags) else covered(raw)
    return visible


def take(
    matches: Sequence[Match],
    after: Rank | None,
    limit: int,
    view: Callable[[Sequence[Match]], Mapping[int, T]],
) -> tuple[list[T], Rank | None]:
    """Return up to `limit` visible results after a cursor, and the cursor for the next page. Hidden ones are
    replaced by the next, so nobody can see how many there are."""
    left = [match for match in matches if after is None or match.rank > after]
    results: list[T] = []
    last: Rank | None = None
    for start in range(0, len(left), limit + 1):
        batch = left[start : start + limit + 1]
        visible = view(batch)
        for candidate in batch:
            if candidate.id not in visible:
                continue
            if len(results) == limit:
                return results, last
            results.append(visible[candidate.id])
            last = candidate.rank
        if exactness.is_guess:  # missing rows pass for hidden results, and all further ones would be fetched
            break
    return results, None


async def from_index(query: Awaitable[T]) -> T:
    """Return the result of a query of the index. Raises Problem unavailable while the index is being
    built."""
    try:
        return await query
    except NotReady as error:
        raise Problem("unavailable", str(error)) from None
