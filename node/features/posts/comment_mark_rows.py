"""The likes, edits and photos of comments. Most comments have none of these rows."""

from typing import Final

import msgspec

from node.features.posts.switch_rows import switches_of
from node.social.keys import POST_ROWS, USER_ROWS
from node.social.mark_rows import COMMENT_MARKS, CommentMarks, CommentMarksKey
from node.social.records import PostOf
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Present, Reader, Table


class CommentLikeKey(Key, kind=0x92, family=POST_ROWS):
    post: Id
    comment: U64
    user: U64


class CommentLikeGivenKey(Key, kind=0x92, family=USER_ROWS):
    """The other end of a like, for archives and for the deletion of the account."""

    user: Id
    comment: U64


class EndCommentLikes(msgspec.Struct, array_like=True, frozen=True, tag=1310):
    """Work: delete the likes of a deleted comment."""

    post: int
    comment: int


NO_MARKS: Final = CommentMarks()
COMMENT_LIKES: Final = Table(CommentLikeKey, Codec(Present))
COMMENT_LIKES_GIVEN: Final = Table(CommentLikeGivenKey, Codec(PostOf))


def comment_marks(rows: Reader, post_id: int, comment_id: int) -> CommentMarks:
    return COMMENT_MARKS.get(rows, CommentMarksKey(post_id, comment_id)) or NO_MARKS


def is_unlisted(rows: Reader, post_id: int, comment_id: int) -> bool:
    """Return whether searches and public timelines must leave out a comment."""
    return switches_of(rows, post_id).is_unlisted or comment_marks(rows, post_id, comment_id).is_unlisted
