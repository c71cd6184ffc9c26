"""Selects the upright videos of a feed, for a page with one video per screen; pure.

The page is built like any page of a feed (`page_builder.py`), with the same checks of access, from places
whose posts show such a video. To find them, the posts' rows are searched, of which a request reads only a
limited number.
"""

from typing import Final

from node.features.feeds.merge import Places, published_of
from node.features.posts.views import MediaView, PostView
from node.images.probe import VIDEO
from node.social.keys import PostKey
from node.social.records import POSTS, Post
from storage.rows import Reader

POSTS_SEARCHED_MAX: Final = 1000  # for one page; then it ends short, with a cursor
BATCH: Final = 50  # posts read at once
_VIDEO: Final = VIDEO.encode()  # every row of a post with a video contains it
REELS_LIMIT: Final = 5  # posts of a page, if the request does not say otherwise: each is a screen
LIST: Final = "reels"


class Reels:
    """The places among `places` whose posts show an upright video that can be played."""

    def __init__(self, rows: Reader, places: Places) -> None:
        self.next: int | None = (
            None  # `published` of the last place, if the search has reached its limit there
        )
        self._rows = rows
        self._places = places
        self._left = POSTS_SEARCHED_MAX
        self._found: list[bytes] = []

    def take(self, limit: int) -> list[bytes]:
        while len(self._found) < limit and self._left:
            batch_size = min(BATCH, self._left)
            batch = self._places.take(batch_size)
            self._left -= batch_size
            self._found += self._with_reels(batch)
            if len(batch) < batch_size:
                self._left = 0
            elif not self._left:
                self.next = published_of(batch[-1])
        taken, self._found = self._found[:limit], self._found[limit:]
        return taken

    def _with_reels(self, batch: list[bytes]) -> list[bytes]:
        keys = [PostKey(int.from_bytes(place[8:16], "big")).encode() for place in batch]
        values = self._rows.get_many(keys)
        return [
            place
            for place, key in zip(batch, keys, strict=True)
            if _VIDEO in values.get(key, b"") and shows_reel(POSTS.codec.decode(key, values[key]))
        ]


def shows_reel(post: Post) -> bool:
    """Return whether `reel_of` finds a medium in the rendered post."""
    shown_media = post.more.media if post.more else ()
    return any(
        entry.height > entry.width and shown.video is not None and shown.video.renditions
        for entry, shown in zip(post.media, shown_media, strict=False)
    )


def reel_of(post: PostView) -> MediaView | None:
    """Return the first upright video of a post that can be played."""
    for medium in post.media:
        if medium.height > medium.width and medium.video is not None and medium.video.hls:
            return medium
    return None
