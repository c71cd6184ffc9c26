"""Posts that their authors have covered, with or without a warning.

The warning is also the first paragraph of the caption, so checks, searches, archives and clients that know
no warnings treat it like any other text.
"""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import POST_ROWS, PostKey
from node.social.media import replace
from node.social.publication import NO_POST_MORE
from node.social.records import POSTS, Post
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

PARAGRAPH: Final = "\n\n"


class CoverKey(Key, kind=0x21, family=POST_ROWS):
    post: Id


class Cover(msgspec.Struct, array_like=True, frozen=True):
    warning: str
    by_moderators: bool  # they have covered the post too, so its author cannot uncover it


COVERS: Final = Table(CoverKey, Codec(Cover))


def with_warning(warning: str, text: str) -> str:
    return PARAGRAPH.join(part for part in (warning, text) if part)


def split_caption(rows: Reader, post_id: int, post: Post) -> tuple[str, str]:
    """Return the warning, and the rest of the caption."""
    cover = COVERS.get(rows, CoverKey(post_id)) if post.more and post.more.sensitive else None
    if cover and cover.warning and (post.caption + PARAGRAPH).startswith(cover.warning + PARAGRAPH):
        return cover.warning, post.caption[len(cover.warning + PARAGRAPH) :]
    return "", post.caption


def covered(apply: Apply, post_id: int, post: Post, is_covered: bool, warning: str) -> Post:
    """Store the author's choice. Returns the post, which the caller writes."""
    more, before = post.more or NO_POST_MORE, COVERS.get(apply, CoverKey(post_id))
    by_moderators = before.by_moderators if before else more.sensitive
    if is_covered:
        COVERS.put(apply, CoverKey(post_id), Cover(warning, by_moderators))
    else:
        forget_cover(apply, post_id)
    more = replace(more, sensitive=is_covered or by_moderators)
    return replace(post, more=None if more == NO_POST_MORE else more)


def is_covered_by_moderators(rows: Reader, post_id: int) -> bool:
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or not (post.more and post.more.sensitive):
        return False
    cover = COVERS.get(rows, CoverKey(post_id))
    return cover is None or cover.by_moderators


def note_moderators(apply: Apply, post_id: int) -> None:
    if cover := COVERS.get(apply, CoverKey(post_id)):
        COVERS.put(apply, CoverKey(post_id), replace(cover, by_moderators=True))


def forget_cover(apply: Apply, post_id: int) -> None:
    if COVERS.has(apply, CoverKey(post_id)):
        COVERS.delete(apply, CoverKey(post_id))
