"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.posts.comment_mark_rows import COMMENT_LIKES, COMMENT_LIKES_GIVEN
from node.features.posts.switch_rows import ALL_ON, switches_of
from node.social import grids
from node.social.mark_rows import COMMENT_MARKS, SWITCHES
from node.social.sections import exclude, link, section
from storage.rows import Reader


@section("comment_likes", COMMENT_LIKES_GIVEN, own=True)
def comment_likes(rows: Reader, user: int) -> Iterator[Any]:
    for key, of in COMMENT_LIKES_GIVEN.scan(rows, user):
        yield {"comment": f"{link(of.post)}#comment-{key.comment}"}


@section("post_switches", SWITCHES, own=True)
def post_switches(rows: Reader, user: int) -> Iterator[Any]:
    for _, post in grids.places(rows, user, grids.TOP, own=True):
        if (switches := switches_of(rows, post)) != ALL_ON:
            yield {
                "post": link(post),
                "comments_off": switches.comments_off,
                "reposts_off": switches.reposts_off,
            }


exclude("the likes of others, and when comments in the archive were edited", COMMENT_LIKES, COMMENT_MARKS)
