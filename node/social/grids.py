"""The order of profile grids: by the date of each post, the latest first.

A post has the place of its own date, else of its creation, and keeps it while it is processed. So a cursor is
a place, and pages neither repeat nor skip posts. An imported post has that of its first publication.

Posts that were created or published below Level.VIDEOS have no row here. Each partition stores the first id
from which on all posts have one; older posts are found in timelines, and merged. One of them gets a row when
its author gives it a date.
"""

from collections.abc import Iterator
from heapq import merge
from typing import Final, NamedTuple

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.keys import GridKey, GridStartKey, TimelineKey, UnfinishedKey
from node.social.records import (
    GRID_STARTS,
    GRIDS,
    TIMELINES,
    UNFINISHED,
    GridStart,
    InGrid,
    Post,
    TimelineEntry,
)
from node.social.validation import UNIX_EPOCH_MS, date_ms, id_ms
from storage.ids import EPOCH_MS, ID_MAX, TIME_MAX, compose, partition_of
from storage.rows import Reader


class Place(NamedTuple):
    """A place in a grid: larger ones come first."""

    at_ms: int  # as in `post_dates`
    id: int  # of the post; for an older one, of its publication


TOP: Final = Place(ID_MAX, ID_MAX)


def grid_key(post_id: int, post: Post) -> GridKey:
    """Return the place of a post in its author's grid."""
    more = post.more
    if more and more.date:
        return GridKey(post.author, date_ms(more.date), post_id)
    if more and more.imported and not more.unpublished:
        return GridKey(post.author, post.created_ms + UNIX_EPOCH_MS, post_id)
    released_ms = more.released_ms + UNIX_EPOCH_MS if more and more.released_ms else id_ms(post_id)
    return GridKey(post.author, released_ms, post_id)


# --- writing -------------------------------------------------------------------------------------------
def add(apply: Apply, post_id: int, post: Post) -> None:
    """List a new post, or a draft that was released, or show the post to others once it is published."""
    is_story = post.more is not None and post.more.story is not None
    if apply.level >= Level.VIDEOS and not is_story:
        GRIDS.put(apply, grid_key(post_id, post), InGrid(bool(post.published)))


def add_withdrawn(apply: Apply, post_id: int, post: Post) -> None:
    """List a post that was published and is hidden now. An older one is found in the list of unfinished
    posts."""
    started = GRID_STARTS.get(apply, GridStartKey(apply.partition))
    if started is not None and post_id >= started.first:
        add(apply, post_id, post)


def needs_mark(apply: Apply, published: int) -> bool:
    """Return whether the timeline must say that a post with this place has a row in the grid."""
    started = GRID_STARTS.get(apply, GridStartKey(apply.partition))
    return started is not None and published < started.first


def start(apply: Apply) -> None:
    """Note that all posts that are created or published from now on have a row, if that is new."""
    if apply.level >= Level.VIDEOS and not GRID_STARTS.has(apply, GridStartKey(apply.partition)):
        GRID_STARTS.put(apply, GridStartKey(apply.partition), GridStart(apply.mint()))


def move(apply: Apply, post_id: int, before: Post, after: Post) -> None:
    """Change the place of a post whose date has changed."""
    old, new = grid_key(post_id, before), grid_key(post_id, after)
    if old == new:
        return
    if GRIDS.has(apply, old):
        GRIDS.delete(apply, old)
    elif not after.published:
        return  # it gets its row when it is published
    else:
        TIMELINES.put(apply, TimelineKey(after.author, after.published), TimelineEntry(post_id, True))
    add(apply, post_id, after)


def remove(apply: Apply, post_id: int, post: Post) -> None:
    key = grid_key(post_id, post)
    if GRIDS.has(apply, key):
        GRIDS.delete(apply, key)


# --- reading -------------------------------------------------------------------------------------------
def places(rows: Reader, author: int, beyond: Place, *, own: bool) -> Iterator[tuple[Place, int]]:
    """Return the author's posts after a place, with their places; unfinished ones only if `own`."""
    started = GRID_STARTS.get(rows, GridStartKey(partition_of(author)))
    before = started.first if started else ID_MAX
    scans = [_listed(rows, author, beyond, own), _published(rows, author, beyond, before)]
    if own:
        scans.append(_unfinished(rows, author, beyond, before))
    return merge(*scans, reverse=True)


def _listed(rows: Reader, author: int, beyond: Place, own: bool) -> Iterator[tuple[Place, int]]:
    for key, entry in GRIDS.scan(rows, author, beyond=GridKey(author, *beyond)):
        if own or entry.published:
            yield Place(key.at_ms, key.post), key.post


def _published(rows: Reader, author: int, beyond: Place, before: int) -> Iterator[tuple[Place, int]]:
    """Posts published before the ids that have rows in the grid."""
    first = min(before, _id_after(beyond))
    for key, entry in TIMELINES.scan(rows, author, beyond=TimelineKey(author, first)):
        place = Place(id_ms(key.published), key.published)
        if place < beyond and not entry.in_grid:
            yield place, entry.post


def _unfinished(rows: Reader, author: int, beyond: Place, before: int) -> Iterator[tuple[Place, int]]:
    first = min(before, _id_after(beyond))
    for key, _ in UNFINISHED.scan(rows, author, beyond=UnfinishedKey(author, first)):
        place = Place(id_ms(key.post), key.post)
        if place < beyond:
            yield place, key.post


def _id_after(place: Place) -> int:
    """Return an id that is larger than all ids minted up to the time of a place."""
    time = place.at_ms - UNIX_EPOCH_MS - EPOCH_MS + 1
    return 0 if time < 0 else ID_MAX if time > TIME_MAX else compose(time, 0, 0)
