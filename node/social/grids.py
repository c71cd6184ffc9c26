"""The order of profile grids: by the date of each post, the latest first.

A post has the place of its own date, else of its creation, and keeps it while it is processed. So a cursor is
a place, and pages neither repeat nor skip posts. An imported post has that of its first publication.

Posts that were created or published below Level.VIDEOS have no row here. Each partition stores the first id
from which on all posts have one; older posts are found in timelines, and merged. One of them gets a row when
its author gives it a date.

From level 11 on, uploads that only albums show have their rows in a second grid, so that a profile need not
pass thousands of them. `home/upload_commands.py` moves the earlier ones there.
"""

from collections.abc import Iterator
from heapq import merge
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social.custody import with_held
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS, CountsKey, GridKey, GridStartKey, TimelineKey, UnfinishedKey
from node.social.post_kinds import is_album_only, is_upload
from node.social.records import (
    COUNTS,
    GRID_STARTS,
    GRIDS,
    NO_COUNTS_MORE,
    TIMELINES,
    UNFINISHED,
    GridStart,
    InGrid,
    Post,
    TimelineEntry,
)
from node.social.space_sums import outdate_sums
from node.social.validation import DAY_MS, UNIX_EPOCH_MS, date_ms, id_ms
from storage.ids import EPOCH_MS, ID_MAX, TIME_MAX, compose, partition_of
from storage.keys import Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class Place(NamedTuple):
    """A place in a grid: larger ones come first."""

    at_ms: int  # as in `post_dates`
    id: int  # of the post; for an older one, of its publication


TOP: Final = Place(ID_MAX, ID_MAX)


class UploadGridKey(Key, kind=0x2D, family=USER_ROWS):
    """An author's uploads that only albums show, in the order of `GridKey`."""

    author: Id
    at_ms: Descending
    post: Descending


UPLOAD_GRIDS: Final = Table(UploadGridKey, Codec(InGrid))


def upload_key(post_id: int, post: Post) -> UploadGridKey:
    return UploadGridKey(post.author, grid_key(post_id, post).at_ms, post_id)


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
    if _is_apart(apply, post_id, post) or (apply.level >= Level.VERSION_1_1 and is_album_only(post)):
        set_apart(apply, post_id, post)
    elif apply.level >= Level.VIDEOS and not is_story:
        GRIDS.put(apply, grid_key(post_id, post), InGrid(bool(post.published)))


def set_apart(apply: Apply, post_id: int, post: Post) -> None:
    """List a post among the uploads, wherever it was."""
    remove(apply, post_id, post)
    UPLOAD_GRIDS.put(apply, upload_key(post_id, post), InGrid(bool(post.published)))
    if post.published:
        _count_upload(apply, post.author, 1)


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
        started = GridStart(apply.mint(), apply.level >= Level.VERSION_1_1)
        GRID_STARTS.put(apply, GridStartKey(apply.partition), started)


def move(apply: Apply, post_id: int, before: Post, after: Post) -> None:
    """Change the place of a post whose date or audience has changed."""
    if is_album_only(before) != is_album_only(after):
        outdate_sums(apply, after.author, [entry.media for entry in after.media])
    old, new = grid_key(post_id, before), grid_key(post_id, after)
    was_apart = _is_apart(apply, post_id, before)
    if old == new and was_apart == (is_album_only(after) and apply.level >= Level.VERSION_1_1):
        return
    if was_apart or GRIDS.has(apply, old):
        remove(apply, post_id, before)
    elif not after.published:
        return  # it gets its row when it is published
    else:
        TIMELINES.put(apply, TimelineKey(after.author, after.published), TimelineEntry(post_id, True))
    add(apply, post_id, after)


def remove(apply: Apply, post_id: int, post: Post) -> None:
    key = grid_key(post_id, post)
    if GRIDS.has(apply, key):
        GRIDS.delete(apply, key)
    elif is_upload(post) and (entry := UPLOAD_GRIDS.get(apply, upload_key(post_id, post))):
        UPLOAD_GRIDS.delete(apply, upload_key(post_id, post))
        if entry.published:
            _count_upload(apply, post.author, -1)


def _is_apart(rows: Reader, post_id: int, post: Post) -> bool:
    return is_upload(post) and UPLOAD_GRIDS.has(rows, upload_key(post_id, post))


def _count_upload(apply: Apply, author: int, change: int) -> None:
    counts = COUNTS.get(apply, CountsKey(author))
    if counts is not None:  # without counts the account is being deleted
        more = counts.more or NO_COUNTS_MORE
        more = replace(more, album_only=more.album_only + change)
        COUNTS.put(apply, CountsKey(author), replace(counts, more=None if more == NO_COUNTS_MORE else more))


# --- reading -------------------------------------------------------------------------------------------
def year_end(year: int) -> Place:
    """Return the place after which the posts of this year and of earlier ones follow."""
    return Place(date_ms(f"{year:04}-12-31") + DAY_MS, 0)


def places(rows: Reader, author: int, beyond: Place, *, own: bool) -> Iterator[tuple[Place, int]]:
    """Return the author's posts after a place, with their places; unfinished ones and uploads that only
    albums show only if `own`."""
    posts = profile_places(rows, author, beyond, own=own)
    return merge(posts, upload_places(rows, author, beyond), reverse=True) if own else posts


def upload_places(rows: Reader, author: int, beyond: Place) -> Iterator[tuple[Place, int]]:
    """Return the user's uploads, with the photos of guests that custodians store for the user."""
    return merge(*(_uploads(rows, account, beyond) for account in with_held(rows, author)), reverse=True)


def _uploads(rows: Reader, author: int, beyond: Place) -> Iterator[tuple[Place, int]]:
    for key, _ in UPLOAD_GRIDS.scan(rows, author, beyond=UploadGridKey(author, *beyond)):
        yield Place(key.at_ms, key.post), key.post


def profile_places(rows: Reader, author: int, beyond: Place, *, own: bool) -> Iterator[tuple[Place, int]]:
    """Return `places` without `upload_places`."""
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
