"""Chooses which new photos an edge node fetches before anybody asks for them; pure."""

from typing import Final

FOLLOWERS_MIN: Final = 10  # of the author; photos with fewer possible readers are not worth a fetch
POSTS_MAX: Final = 500  # that wait; those by the least followed authors are dropped


class PrefetchQueue:
    """New posts, the one with the most followers first."""

    def __init__(self) -> None:
        self.dropped = 0  # because too many were waiting
        self._posts: dict[int, int] = {}  # post → followers of its author

    def __len__(self) -> int:
        return len(self._posts)

    def add(self, post: int, followers: int) -> None:
        """Add a post, unless its author has few followers."""
        if followers < FOLLOWERS_MIN:
            return
        self._posts[post] = followers
        if len(self._posts) > POSTS_MAX:
            del self._posts[min(self._posts, key=self._rank)]
            self.dropped += 1

    def remove(self, post: int) -> None:
        """Forget a post that was withdrawn."""
        self._posts.pop(post, None)

    def take(self) -> int | None:
        """Remove and return the next post; None if there is none."""
        if not self._posts:
            return None
        post = max(self._posts, key=self._rank)
        del self._posts[post]
        return post

    def _rank(self, post: int) -> tuple[int, int]:
        return self._posts[post], post  # of equal ones, the newest first
