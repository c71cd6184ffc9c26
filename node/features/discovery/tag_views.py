"""Hashtags, their posts and their rules, as a viewer sees them."""

from collections.abc import Awaitable, Callable, Collection
from functools import partial
from typing import Final, Literal, NamedTuple

import msgspec

from node.features.discovery import followed_tag_commands, tag_posts
from node.features.discovery.result_walk import has_ranked_room, pack_ids, unpack_ids
from node.features.discovery.search import TOP
from node.features.discovery.search_views import TagView, followed_by, from_index, summary_of, visible_posts
from node.features.discovery.seen_counts import Named, seen_counts
from node.features.discovery.site_index import SiteIndex
from node.features.discovery.tag_examples import unused_tags
from node.features.discovery.tag_posts import Order, Place, TagList
from node.features.feeds import tag_rule_commands
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.people import NOBODY, rfc3339
from storage.rows import Reader

PAGE: Final = 24
SPARE: Final = 10  # places that are read in case some posts are hidden
READ_MAX: Final = 1000  # places read for one page; then it ends short, with a cursor


class TagCursor(NamedTuple):
    """A `Place`, or 0 and 0 among the most liked posts. With `shown`, the place is among the newest ones."""

    key: int
    post: int
    shown: bytes = b""  # the most liked posts of all pages so far


class TagDetails(msgspec.Struct, frozen=True):
    """The `tag` of the API."""

    name: str  # without the sign
    post_count: int  # posts that you see
    sensitive: bool  # clients cover its photos until the reader uncovers them
    followed_by_me: bool
    related: tuple[TagView, ...]


class TagRuleView(msgspec.Struct, frozen=True):
    tag: str
    rule: Literal["quiet", "sensitive", "banned"]
    by: str | None  # the id of the moderator; None: the operator
    at: str


class TagRules(msgspec.Struct, frozen=True):
    rules: tuple[TagRuleView, ...]


async def tag_details(node: Node, viewer: int, tag: str) -> tuple[TagDetails, bool]:
    """Also return whether the number of posts is exactly that of the viewer's list."""
    index, for_visitors = node.get(SiteIndex), viewer == NOBODY
    public = await from_index(tag_posts.count_posts(index, "tags", [tag], for_visitors=for_visitors))
    related = await from_index(tag_posts.related_tags(index, tag, for_visitors=for_visitors))
    names = {Named(name): posts for name, posts in ((tag, public[tag]), *related.counts)}
    counts = await from_index(seen_counts(node, viewer, names))
    related = related._replace(counts=[(name, counts[Named(name)].posts) for name, _ in related.counts])
    count, is_exact = counts[Named(tag)]

    def details(rows: Reader) -> TagDetails:
        rules = tag_rule_commands.all_rules(rows)
        follows = viewer != NOBODY and followed_tag_commands.follows(rows, viewer, tag)
        is_sensitive = rules.get(tag) == tag_rule_commands.SENSITIVE
        return TagDetails(tag, count, is_sensitive, follows, shown_tags(node, rows, related, rules))

    return await node.database.with_rows(details), is_exact


def shown_tags(node: Node, rows: Reader, tags: TagList, left_out: Collection[str]) -> tuple[TagView, ...]:
    """Return the hashtags that are still in use. `left_out` must include those that have a rule."""
    counts, examples, for_visitors, beside = tags
    unused = node.hot.values_for(rows).get(
        rows,
        ("unused hashtags", for_visitors, beside),
        partial(unused_tags, examples=examples, for_visitors=for_visitors, beside=beside),
        stamp=tuple(examples.items()),
    )
    return tuple(
        TagView(name, count, False)
        for name, count in counts
        if count and name not in left_out and name not in unused
    )


async def posts_page(
    node: Node, viewer: int, tag: str, order: Order, after: Place | None, limit: int
) -> tuple[list[bytes], Place | None]:
    """Return up to `limit` posts that the viewer may see, as JSON, and the place of the last one."""
    find = partial(tag_posts.tag_posts, tag=tag, order=order, viewer=viewer)
    return await indexed_page(node, viewer, find, after, limit)


async def sorted_page(
    node: Node, viewer: int, tag: str, order: Order, after: TagCursor | None, limit: int
) -> tuple[list[bytes], TagCursor | Place | None]:
    """Like `posts_page`, with a cursor. Likes change between pages, so the most liked posts are paged like a
    search (`result_walk.py`). Nodes of version 1.3 can open only a `Place`."""
    place = Place(after.key, after.post) if after and after.post else None
    earlier = unpack_ids(after.shown) if after else set()
    is_ranked = place is None and has_ranked_room(earlier, limit)

    async def find(index: SiteIndex, after: Place | None, follows: set[int], limit: int) -> list[Place]:
        by = order if is_ranked or not earlier else "newest"
        places = await tag_posts.tag_posts(index, tag, by, after, follows, limit + len(earlier), viewer)
        return [place for place in places if place.post not in earlier][:limit]

    posts, last = await indexed_page(node, viewer, find, place, limit)
    if last is None or order == "newest" or node.database.level < Level.VERSION_1_4:
        return posts, last
    if not is_ranked:
        return posts, TagCursor(*last, pack_ids(earlier))
    shown = pack_ids([*earlier, *(int(summary_of(post).id) for post in posts)])
    if len(posts) == limit:
        return posts, TagCursor(0, 0, shown)
    # The cursor lists no hidden posts, so after too many of them it must lead out of the ranked ones.
    return posts, TagCursor(TOP, TOP, shown) if shown else last


async def indexed_page(
    node: Node,
    viewer: int,
    find: Callable[..., Awaitable[list[Place]]],
    after: Place | None,
    limit: int,
    expect: Callable[[Reader], None] = lambda _: None,
) -> tuple[list[bytes], Place | None]:
    """The same for any list in the index. `find` takes the index, `after`, `follows` and `limit`. `expect`
    asks for further rows, which then share the rounds of the posts."""

    def read(posts: list[int], needed: int, rows: Reader) -> dict[int, bytes]:
        expect(rows)
        return _first_visible(node, viewer, posts, needed, rows)

    follows = await followed_by(node, viewer)
    shown: list[bytes] = []
    last: Place | None = None
    places_read = 0
    while True:
        batch_size = limit + 1 - len(shown) + SPARE
        places = await from_index(find(node.get(SiteIndex), after=after, follows=follows, limit=batch_size))
        posts = [place.post for place in places]
        needed = limit + 1 - len(shown)
        visible = await node.database.with_rows(partial(read, posts, needed))
        for place in places:
            if place.post in visible:
                if len(shown) == limit:
                    return shown, last
                shown.append(visible[place.post])
                last = place
        if len(places) < batch_size:
            return shown, None
        after = places[-1]
        places_read += len(places)
        if places_read >= READ_MAX:
            return shown, after


def _first_visible(node: Node, viewer: int, posts: list[int], needed: int, rows: Reader) -> dict[int, bytes]:
    """Like `visible_posts`, but reads the spare posts only if some of the needed ones are hidden."""
    visible = visible_posts(node, rows, viewer, posts[:needed])
    return visible if len(visible) == needed else visible | visible_posts(node, rows, viewer, posts[needed:])


def require_tag(node: Node, name: str) -> str:
    """Return the hashtag that a path names. Raises Problem not_found for one that is banned."""
    tag = tag_rule_commands.tag_named(name)
    with node.database.read() as rows:
        if not tag or tag_rule_commands.rule_of(rows, tag) == tag_rule_commands.BANNED:
            raise Problem("not_found", "there is no such hashtag")
    return tag


def read_rules(rows: Reader) -> TagRules:
    rules = tag_rule_commands.TAG_RULES.scan(rows, SITE_PARTITION)
    return TagRules(
        tuple(
            TagRuleView(key.tag, rule.rule, str(rule.by) if rule.by else None, rfc3339(rule.at_ms))  # type: ignore[arg-type]
            for key, rule in rules
        )
    )
