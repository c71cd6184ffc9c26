"""The order of the ranked feed: by time, but some posts count as newer than they are; pure.

A post gains up to CLOSE_MAX_MS if its reader often likes or comments on its author's posts, and up to
POPULAR_MAX_MS if many people like it. Each further post of the same author loses some hours, so that a series
does not fill the page. Everything is measured in time, so that readers can understand why a post is at its
place, and so that somebody who follows few people still sees their posts nearly in order.
"""

from collections.abc import Iterable, Mapping
from struct import Struct
from typing import Final, NamedTuple

from node.features.discovery.closeness import Closeness
from storage.ids import ID_MAX, time_of

HOUR_MS: Final = 3600 * 1000
CLOSE_MAX_MS: Final = 36 * HOUR_MS
POPULAR_MAX_MS: Final = 24 * HOUR_MS
# With so much closeness (as five likes today), or popularity (as of five established accounts), a post gains
# half of the maximum.
CLOSE_HALF: Final = 5.0
POPULAR_HALF: Final = 5.0
SERIES_MS: Final = 3 * HOUR_MS  # for each better post of the same author …
SERIES_MAX: Final = 8  # … but not for more than so many
_unpack: Final = Struct(">QQQ").unpack  # a place, as in `feeds/merge.py`


class Ranked(NamedTuple):
    """A place in a ranked feed, and why it is there."""

    counts_as_ms: int  # the time by which it is ordered
    place: bytes  # as in `feeds/merge.py`
    published_ms: int
    closeness_ms: int  # so much newer
    popularity_ms: int
    series_ms: int  # so much older


def rank(
    places: Iterable[bytes], closeness: Iterable[Closeness], popularity: Mapping[int, float]
) -> list[Ranked]:
    """Return the places in the order of the ranked feed. `popularity` is by post."""
    close = {friend.author: int(CLOSE_MAX_MS * _share(friend.strength, CLOSE_HALF)) for friend in closeness}
    scored = []
    for place in places:
        complement, post, author = _unpack(place)
        at_ms = time_of(ID_MAX - complement)
        closer, liked = close.get(author, 0), popularity.get(post)
        popular = int(POPULAR_MAX_MS * _share(liked, POPULAR_HALF)) if liked else 0
        scored.append((at_ms + closer + popular, place, at_ms, closer, popular))
    scored.sort(reverse=True)
    better: dict[bytes, int] = {}  # posts of each author so far
    ranked = []
    for counts_as, place, at_ms, closer, popular in scored:
        author = place[16:]
        count = better.get(author, 0)
        better[author] = count + 1
        older = SERIES_MS * min(count, SERIES_MAX)
        ranked.append(Ranked(counts_as - older, place, at_ms, closer, popular, older))
    ranked.sort(reverse=True)
    return ranked


def _share(value: float, half: float) -> float:
    """From 0 to 1: more of what there is much of changes little."""
    return value / (value + half)
