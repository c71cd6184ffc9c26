"""The numbers of likes and comments that a viewer finds in a post's lists; pure.

A post's row has the totals, which feeds show, so that one rendered post serves all readers. These numbers are
for the places that show one post with its lists.
"""

from typing import Final, TypedDict

from cluster.row_cache.read_ahead import first_rows
from node.features.posts.reads import SKIPPED, comment_entries, visible_users
from node.social.records import COMMENTS, LIKE_LIST, Post
from storage.rows import Reader

COUNTED_MAX: Final = 200  # likes, and comments; a post with more keeps its total


class SeenCounts(TypedDict):
    """Fields of the views of a post."""

    like_count: int
    comment_count: int


def seen_counts(rows: Reader, post_id: int, post: Post, viewer: int) -> SeenCounts:
    """The caller has checked that the viewer may see the post."""
    has_few_likes, has_few_comments = (0 < total <= COUNTED_MAX for total in (post.likes, post.comments))
    likes = first_rows(LIKE_LIST.scan(rows, post_id), COUNTED_MAX) if has_few_likes else ()
    comments = first_rows(COMMENTS.scan(rows, post_id), COUNTED_MAX) if has_few_comments else []
    likers = {end.user for _, end in likes}
    writers = [user for _, user, _ in comment_entries(rows, post_id, viewer, comments)] if comments else []
    people = {*likers, *writers} - {SKIPPED}
    known = visible_users(rows, viewer, people, post.author) if people else set()
    return SeenCounts(
        like_count=len(likers & known) if has_few_likes else post.likes,
        comment_count=sum(writer in known for writer in writers) if has_few_comments else post.comments,
    )
