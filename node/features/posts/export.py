"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.album_access.reaction_rows import NOTICED_UPLOADS
from node.features.album_access.reads import find_open_post
from node.features.posts import preference_commands
from node.features.posts.choices import ALL_RIGHTS_RESERVED
from node.features.posts.reposter_rows import POST_REPOSTERS
from node.features.posts.warning_rows import COVERS
from node.social import records
from node.social.audiences import COMMENT_AUDIENCES, NAMES
from node.social.checked_media import MARKS
from node.social.keys import CommentKey, HeldCommentKey
from node.social.mentions import COMMENT_LINKS, POST_MENTIONS, REPLIES
from node.social.people import rfc3339
from node.social.reaction_spans import REACTION_SPANS
from node.social.records import (
    COMMENT_POSTS,
    COMMENTS,
    DRAFTS,
    GRID_STARTS,
    GRIDS,
    LIKE_LIST,
    LIKES,
    POSTS,
    SCHEDULED,
    TIMELINE_HEADS,
    TIMELINES,
    UNFINISHED,
    VIDEO_PIECES,
)
from node.social.sections import exclude, link, section, username_of
from node.social.visibility import comment_audience
from storage.rows import Reader


@section("likes", records.LIKES_GIVEN, own=True)
def likes(rows: Reader, user: int) -> Iterator[Any]:
    for key, like in records.LIKES_GIVEN.scan(rows, user):
        yield {"post": link(key.post), "by": _author_of(rows, key.post, user), "at": rfc3339(like.since_ms)}


@section("comments", records.COMMENTS_MADE, records.HELD_COMMENTS, COMMENT_AUDIENCES, own=True)
def comments(rows: Reader, user: int) -> Iterator[Any]:
    """The comments that the person wrote, wherever they are."""
    for key, of in records.COMMENTS_MADE.scan(rows, user):
        comment = records.COMMENTS.get(rows, CommentKey(of.post, key.comment))
        if comment is None:
            held = records.HELD_COMMENTS.get(rows, HeldCommentKey(of.post, key.comment))
            comment = held.comment if held else None
        if comment is not None:
            at = rfc3339(comment.created_ms)
            audience = comment_audience(rows, of.post, key.comment)
            yield {
                "post": link(of.post),
                "by": _author_of(rows, of.post, user),
                "text": comment.text,
                "at": at,
                **({"audience": NAMES[audience]} if audience else {}),
            }


def _author_of(rows: Reader, post_id: int, user: int) -> str:
    post = find_open_post(rows, post_id, user)
    return username_of(rows, post.author) if post else ""


@section("settings", preference_commands.PREFERENCES, own=True)
def settings(rows: Reader, user: int) -> Iterator[Any]:
    usual = preference_commands.read(rows, user)
    yield {
        "license": usual.license or ALL_RIGHTS_RESERVED,
        "show_facts": usual.shows,
        "original_download": usual.offers_original,
        "audience": NAMES[usual.audience],
        "file_texts": usual.file_texts,
    }


exclude("in the documents of the posts", POSTS, COMMENTS, COMMENT_POSTS)
exclude("the likes of others; their number is in the archive", LIKES, LIKE_LIST)
exclude(
    "an index of posts, which are in the archive",
    TIMELINE_HEADS,
    TIMELINES,
    GRIDS,
    GRID_STARTS,
    DRAFTS,
    SCHEDULED,
    UNFINISHED,
)
exclude("work on photos and videos that is under way", VIDEO_PIECES)
exclude("which pictures are on a list; telling would help to get around it", MARKS)
exclude("an index of texts, which are in the archive", POST_MENTIONS, COMMENT_LINKS, REPLIES, COVERS)
exclude("indexes of notifications", NOTICED_UPLOADS, REACTION_SPANS)
exclude("the reposts of others", POST_REPOSTERS)
