"""The numbers of likes and comments that followers see on open pages.

A popular post can get hundreds of likes a second, and each would concern thousands of followers. So changes
are gathered: every few seconds, the posts that changed get one event each. It has no id and is not repeated,
because the next one replaces it. Pure."""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from node.features.album_access.reads import find_open_post
from node.features.live_events.event_types import View
from node.social import changes

NAME: Final = "counts"
INTERVAL_S: Final = 2.0
POSTS_MAX: Final = 20  # per interval; the others wait
WAITING_MAX: Final = 1000  # posts; later changes of others are left out
COUNTED: Final = (changes.Liked, changes.Unliked, changes.Commented, changes.CommentWithdrawn)


class CountsEvent(msgspec.Struct, frozen=True):
    """The likes and comments of a post of the user, or of somebody whom they follow, have changed."""

    post_id: str
    like_count: int
    comment_count: int


class ChangedPosts:
    """Posts whose numbers have changed since the last event."""

    def __init__(self) -> None:
        self._authors: dict[int, int] = {}  # by post

    def note(self, change: Any) -> None:
        if isinstance(change, COUNTED) and len(self._authors) < WAITING_MAX:
            self._authors[change.post] = change.author

    def take(self) -> Iterator[tuple[int, int]]:
        """Yield the next posts, with their authors."""
        for post in list(self._authors)[:POSTS_MAX]:
            yield post, self._authors.pop(post)


def counts_of(view: View, post_id: int, viewer: int) -> CountsEvent | None:
    post = find_open_post(view.rows, post_id, viewer)
    return CountsEvent(str(post_id), post.likes, post.comments) if post else None
