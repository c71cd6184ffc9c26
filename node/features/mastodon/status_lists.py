"""Lists of statuses, each read downwards from an id for `paging.read_page`, and the context of a status."""

import sqlite3
from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import partial
from heapq import merge, nlargest
from itertools import chain, islice
from operator import itemgetter
from typing import Any, Final

import msgspec
import trio
from msgspec import Raw

from cluster.clock import now_ms
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.search_views import from_index
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.discovery.tag_posts import Place
from node.features.feeds.reader import Feeds
from node.features.feeds.repost_commands import reposts_of
from node.features.feeds.tag_rule_commands import tag_named
from node.features.mastodon.entities import Status
from node.features.mastodon.paging import PASSED_MAX, TOP, Entry, Paging, Slice, slice_of
from node.features.mastodon.posting import scheduled_status
from node.features.mastodon.rendering import Rendering
from node.features.mastodon.status_ids import Target
from node.features.pins.commands import pinned
from node.features.posts.reads import addressed_comments, visible_users
from node.features.posts.views import post_array
from node.features.saved.reads import places
from node.features.saved.rows import EVERYTHING
from node.runtime.node import Node
from node.runtime.remote_lookup import RemoteOrigins
from node.social.keys import CommentKey, CommentMadeKey, DraftKey, LikeGivenKey, TimelineKey
from node.social.media import signed_until
from node.social.mentions import COMMENT_LINKS, CommentLinksKey
from node.social.people import NOBODY, counts
from node.social.post_kinds import is_album_only
from node.social.publication import is_imported
from node.social.records import COMMENTS, COMMENTS_MADE, DRAFTS, IMPORTS, LIKES_GIVEN, TIMELINES
from node.social.visibility import account_access, user_not_found
from storage.rows import Reader

COMMENTS_MAX: Final = 10_000  # descendants in a context, which has no cursor: the oldest ones
VISITOR_COMMENTS_MAX: Final = 300  # the same without an account
COMMENTS_PER_STEP: Final = 100  # of a context; other requests wait meanwhile
ANCESTORS_MAX: Final = 300  # opening the oldest one shows more
FETCHED_MAX: Final = 1000  # older posts of a remote account that are found without the index
LIKES_SORTED_MAX: Final = 2000  # liked posts that are ordered by their likes; older ones by their age

Newest = Callable[[Place, int], Awaitable[tuple[list[bytes], Place | None]]]


class AccountFilter(Paging, frozen=True):
    pinned: bool = False
    only_media: bool = False
    exclude_replies: bool = False
    exclude_reblogs: bool = False
    tagged: str = ""


class _Reposter(msgspec.Struct, frozen=True):
    id: str


class _Reason(msgspec.Struct, frozen=True):
    user: _Reposter | None = None


class _Listed(msgspec.Struct, frozen=True):
    """What is needed of a post of our own API."""

    id: str
    reason: _Reason | None = None


_decode_page: Final = msgspec.json.Decoder(list[_Listed]).decode


def home(node: Node, viewer: int, base: str, before: int, count: int, rows: Reader) -> Slice:
    """Translate a page of the feed. A first page is kept while that page and its rows are unchanged."""
    page = node.get(Feeds).page(rows, viewer, None if before == TOP else before, count, now_ms())

    def translate(rows: Reader) -> list[Entry]:
        rendering, listed = Rendering(node, rows, viewer, base), _decode_page(page.posts)
        entries: list[Entry] = []
        for post, (encoded, shown) in zip(
            listed, rendering.admitted([int(post.id) for post in listed]), strict=True
        ):
            if post.reason is None or post.reason.user is None:
                entries.append((encoded.id, shown))
            elif repost := rendering.wrapped(int(post.reason.user.id), int(post.id), shown):
                entries.append(repost)
        return entries

    if before != TOP:
        return Slice(translate(rows), page.next)
    name, stamp = ("home", viewer, base, count), (page.posts, signed_until(now_ms()))
    return Slice(node.hot.for_apps.get(rows, name, translate, stamp, lambda _: len(page.posts)), page.next)


async def public(
    node: Node,
    viewer: int,
    base: str,
    lists: Sequence[Newest],
    fits: Callable[[set[str]], bool],
    before: int,
    count: int,
) -> Slice:
    """Merge lists of the search index. Only public posts whose hashtags fit are shown."""
    pages = [await newest(Place(before, 0), count) for newest in lists]
    last = max((place.key for _, place in pages if place), default=None)
    listed = _decode_page(post_array(chain(*(posts for posts, _ in pages))))

    def translate(rows: Reader) -> list[Entry]:
        rendering, entries = Rendering(node, rows, viewer, base), []
        for post_id in {int(post.id) for post in listed}:
            post = rendering.visible_post(post_id)
            if (
                post
                and not is_imported(post)
                and (last or 0) <= post.published < before
                and fits(set(post.hashtags))
            ):
                encoded, shown = rendering.admitted([post_id])[0]
                entries += [(encoded.id, shown)] if encoded.visibility == "public" else []
        return sorted(entries, key=itemgetter(0), reverse=True)

    return Slice(await node.database.with_rows(translate), last)


async def of_account(
    node: Node, viewer: int, base: str, user: int, only: AccountFilter, before: int, count: int
) -> Slice:
    """Return the posts, reposts and comments of an account; none of a private one. Raises Refused."""
    numbers = await node.database.with_rows(partial(counts, user=user))
    imported: list[int] = []
    if numbers.more and numbers.more.imported and not only.pinned:
        answers = await from_index(node.get(SiteIndex).gather(partial(_imported, author=user, before=before)))
        imported = nlargest(PASSED_MAX, chain(*answers))

    def read(rows: Reader) -> Slice:
        access, rendering = account_access(rows, user, viewer), Rendering(node, rows, viewer, base)
        if not access.account:
            raise user_not_found(user)
        if not access.posts:
            return Slice([], None)
        older = imported
        if node.get(RemoteOrigins).of_user(rows, user):  # the index may not have those that were just fetched
            fetched = (of.post for _, of in islice(IMPORTS.scan(rows, user), FETCHED_MAX) if of.post < before)
            older = nlargest(PASSED_MAX, {*imported, *fetched})
        targets = merge(*_targets(rendering, user, only, before, older), reverse=True)
        tag = tag_named(only.tagged) if only.tagged else None

        def shown(target: Target) -> Raw | None:
            post = rendering.visible_post(target.post) if target.post else None
            return rendering.target(target) if post and (tag is None or tag in post.hashtags) else None

        return slice_of(((number, shown(target)) for number, target in targets), count)

    return await node.database.with_rows(read)


def _targets(
    rendering: Rendering, user: int, only: AccountFilter, before: int, imported: list[int]
) -> Iterator[Iterator[tuple[int, Target]]]:
    rows = rendering.rows
    if only.pinned:
        pins = [(rendering.encoded(post).id, Target(post)) for post in pinned(rows, user, rendering.viewer)]
        yield (pin for pin in sorted(pins, reverse=True) if pin[0] < before)
        return
    timeline = TIMELINES.scan(rows, user, beyond=TimelineKey(user, before))
    yield ((key.published, Target(entry.post)) for key, entry in timeline)
    for_profile = (
        (post, (row := rendering.visible_post(post)) and is_imported(row) and not is_album_only(row))
        for post in imported
    )  # Hidden ones count as passed, so that a read ends where `imported` does.
    yield ((post, Target(post if is_shown else 0)) for post, is_shown in for_profile)
    if only.only_media or only.tagged:
        return
    if not only.exclude_reblogs:
        yield (
            (minted, Target(post, reposter=user))
            for minted, post in reposts_of(rows, user)
            if minted < before
        )
    if not only.exclude_replies:
        comments = COMMENTS_MADE.scan(rows, user, beyond=CommentMadeKey(user, before), reverse=True)
        yield ((key.comment, Target(of.post, key.comment)) for key, of in comments)


@index_query("imported_posts")
def _imported(tables: sqlite3.Connection, author: int, before: int, scope: Scope = ALL) -> list[int]:
    """Only imported posts were published before they were created."""
    find = f"""
        SELECT id FROM search_posts WHERE author = ? AND id < ? AND published <= id AND {scope.has("id")}
        AND NOT album_only ORDER BY id DESC LIMIT {PASSED_MAX}
    """
    return [post_id for (post_id,) in tables.execute(find, (author, before))]


def favourites(rendering: Rendering, before: int) -> Iterator[Entry]:
    likes = LIKES_GIVEN.scan(rendering.rows, rendering.viewer, reverse=True)
    recent = [(like.version, key) for key, like in islice(likes, LIKES_SORTED_MAX)]
    for version, key in sorted(recent, key=itemgetter(0), reverse=True):
        if version < before:
            yield version, rendering.post(key.post)
    if len(recent) == LIKES_SORTED_MAX:
        beyond = LikeGivenKey(rendering.viewer, min(before, recent[-1][1].post))
        for key, _ in LIKES_GIVEN.scan(rendering.rows, rendering.viewer, beyond=beyond, reverse=True):
            yield key.post, rendering.post(key.post)


def bookmarks(rendering: Rendering, before: int) -> Iterator[Entry]:
    saved = places(rendering.rows, rendering.viewer, EVERYTHING, before)
    return ((place, rendering.post(post)) for place, post in saved)


def scheduled(rendering: Rendering, before: int) -> Iterator[Entry]:
    drafts = DRAFTS.scan(rendering.rows, rendering.viewer, beyond=DraftKey(rendering.viewer, before))
    return ((key.post, scheduled_status(rendering, key.post)) for key, _ in drafts)


class Context:
    """Collects the ancestors and descendants of a post or comment, in steps."""

    def __init__(self, rendering: Rendering, target: Target) -> None:
        """Takes the first step. The reader may see the target."""
        self._target, self._post_status = target, rendering.encoded(target.post).id
        self._limit = VISITOR_COMMENTS_MAX if rendering.viewer == NOBODY else COMMENTS_MAX
        self._ancestors: list[Raw | None] = []
        above = target.comment or self._post_status
        while above != self._post_status and len(self._ancestors) < ANCESTORS_MAX:
            above = rendering.answered(target.post, above).status
            comment = 0 if above == self._post_status else above
            self._ancestors.append(rendering.target(Target(target.post, comment)))
        self._descendants: dict[int, Status] = {}  # oldest first
        self._descendants, self._after = self._step(rendering, target.comment)

    async def finish(self, node: Node, rendering_of: Callable[[Reader], Rendering]) -> dict[str, list[Any]]:
        """Return the context, with each status after what it replies to."""
        while self._after and len(self._descendants) < self._limit:
            await trio.lowlevel.checkpoint()
            later, self._after = await node.database.with_rows(
                lambda rows: self._step(rendering_of(rows), self._after)
            )
            self._descendants |= later
        root = self._target.comment or self._post_status
        replies: dict[int, list[Status]] = {}  # by what they reply to, newest first
        for status in reversed(list(self._descendants.values())[: self._limit]):
            parent = int(status.in_reply_to_id or 0)
            replies.setdefault(parent if parent in self._descendants else root, []).append(status)
        descendants, pending = [], replies.get(root, [])
        while pending:
            descendants.append(pending.pop())
            pending += replies.get(int(descendants[-1].id), [])
        return {"ancestors": self._ancestors[::-1], "descendants": descendants}

    def _step(self, rendering: Rendering, after: int) -> tuple[dict[int, Status], int]:
        """Return the descendants among the next comments, and the last comment passed; 0 at the end."""
        rows, viewer = rendering.rows, rendering.viewer
        post_id, root = self._target.post, self._target.comment
        post = rendering.visible_post(post_id)
        if post is None:
            return {}, 0
        beyond = CommentKey(post_id, after) if after else None
        passed = list(islice(COMMENTS.scan(rows, post_id, beyond=beyond, reverse=True), COMMENTS_PER_STEP))
        comments = addressed_comments(rows, post_id, viewer, passed)
        if root:  # Only comments with links can be replies.
            links = COMMENT_LINKS.get_many(rows, [CommentLinksKey(post_id, later) for later in comments])
            comments = {id: row for id, row in comments.items() if CommentLinksKey(post_id, id) in links}
        known = visible_users(rows, viewer, {comment.author for comment in comments.values()}, post.author)
        statuses: dict[int, Status] = {}
        for comment_id, comment in comments.items():
            parent = rendering.answered(post_id, comment_id).status if root else 0
            is_descendant = parent == root or parent in statuses or parent in self._descendants
            if is_descendant and comment.author in known:
                statuses[comment_id] = rendering.comment_status(post_id, comment_id, comment)
        return statuses, passed[-1][0].comment if len(passed) == COMMENTS_PER_STEP else 0
