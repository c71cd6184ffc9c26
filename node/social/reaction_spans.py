"""Notes which of an author's posts were liked or commented on, and when; notifications read only those.

A *span* is a period with the posts that got reactions in it. An author's latest span is open: a reaction to
one of its posts writes nothing, and any other post joins it. A full span is closed, and a new one begins.
Spans only name candidates: the reaction may have been withdrawn, and the post deleted.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social.index_fills import IndexFill, posts_prefix
from node.social.keys import USER_ROWS, PostKey
from node.social.post_states import is_deleted
from node.social.records import COMMENTS, HELD_COMMENTS, LIKE_LIST, POSTS, Post
from node.social.visibility import is_remote_post
from storage.ids import ID_MAX
from storage.keys import Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

SPAN_POSTS_MAX: Final = 32  # so that one or two spans fill a page of notifications
CLEANED_MAX: Final = 20  # spans after a post's creation from which its deletion removes it
OPEN: Final = ID_MAX  # in place of the end


class ReactionSpanKey(Key, kind=0x34, family=USER_ROWS):
    author: Id
    end: Descending  # no reaction of the span has a larger id


class ReactionSpan(msgspec.Struct, array_like=True, frozen=True):
    start: int  # the id of its first reaction
    posts: tuple[int, ...]
    noted_since: int = 0  # only of the open span: earlier reactions were found by the fill


REACTION_SPANS: Final = Table(ReactionSpanKey, Codec(ReactionSpan))


class FillReactionSpans(msgspec.Struct, array_like=True, frozen=True, tag=3002):
    """Command and work: give a span of its own to each post that has reactions from below level 13."""


def note_in_span(apply: Apply, post_id: int, post: Post, reaction_id: int) -> bool:
    """Return False if the partition keeps no spans yet."""
    key = ReactionSpanKey(post.author, OPEN)
    span = REACTION_SPANS.get(apply, key)
    if span is None:
        if is_remote_post(post) or not REACTIONS_FILL.is_kept(apply):
            return False
        span = ReactionSpan(reaction_id, (), noted_since=reaction_id)
    elif post_id in span.posts:
        return True
    elif len(span.posts) >= SPAN_POSTS_MAX:
        REACTION_SPANS.put(apply, ReactionSpanKey(post.author, apply.mint()), replace(span, noted_since=0))
        span = replace(span, start=reaction_id, posts=())
    REACTION_SPANS.put(apply, key, replace(span, posts=(*span.posts, post_id)))
    return True


def spans_before(rows: Reader, author: int, before: int) -> Iterator[tuple[int, tuple[int, ...]]]:
    """Yield the ends and the posts of the spans that began before an id, the latest first."""
    return ((key.end, span.posts) for key, span in REACTION_SPANS.scan(rows, author) if span.start < before)


def was_noted(rows: Reader, author: int, reaction_id: int) -> bool:
    """Return whether a reaction was noted when it happened, and not by the fill."""
    span = REACTION_SPANS.get(rows, ReactionSpanKey(author, OPEN))
    return span is not None and span.noted_since <= reaction_id


def forget_post(apply: Apply, post_id: int, author: int) -> None:
    """Remove a deleted post from the spans that follow its creation, which have most of its reactions."""
    later = REACTION_SPANS.scan(apply, author, beyond=ReactionSpanKey(author, post_id), reverse=True)
    for key, span in list(islice(later, CLEANED_MAX)):
        if post_id in span.posts and apply.has_room(2):
            rest = tuple(other for other in span.posts if other != post_id)
            if rest or 0 < span.noted_since < span.start:
                REACTION_SPANS.put(apply, key, replace(span, posts=rest))
            else:
                REACTION_SPANS.delete(apply, key)


def delete_spans_piece(apply: Apply, author: int, limit: int) -> bool:
    """Delete spans of a deleted account. Returns whether there were none."""
    keys = [key for key, _ in islice(REACTION_SPANS.scan(apply, author), limit)]
    for key in keys:
        REACTION_SPANS.delete(apply, key)
    return not keys


def _add_earlier_post(apply: Apply, key: bytes, value: bytes) -> None:
    post_id, post = PostKey.decode(key).post, POSTS.codec.decode(key, value)
    if is_deleted(post) or is_remote_post(post):
        return
    lists: list[Table[Any, Any]] = [HELD_COMMENTS]  # a held comment keeps its id when it is shown
    lists += [table for table, count in ((LIKE_LIST, post.likes), (COMMENTS, post.comments)) if count]
    ends = [
        reaction_id
        for table in lists
        for reverse in (False, True)
        for (_, reaction_id), _ in islice(table.scan(apply, post_id, reverse=reverse), 1)
    ]
    if ends:
        REACTION_SPANS.put(
            apply, ReactionSpanKey(post.author, max(ends)), ReactionSpan(min(ends), (post_id,))
        )


REACTIONS_FILL: Final = IndexFill(1, posts_prefix, _add_earlier_post, changes_per_row=1)

COMMANDS: Final[dict[type, Callable[..., Any]]] = {FillReactionSpans: REACTIONS_FILL.begin}
WORK: Final[dict[type, Callable[..., Any]]] = {FillReactionSpans: REACTIONS_FILL.go_on}
