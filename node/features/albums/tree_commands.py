"""Places albums in trees, and passes through a tree in bounded steps.

A change of a tree begins at its top, in the command. The rest continues as work.
"""

from collections.abc import Callable, Iterable
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import (
    ALBUMS,
    Album,
    link_holder,
    put_album,
    require_own_album,
    stored_album,
)
from node.features.album_access.tree_rows import (
    CHILD_ALBUMS,
    DEPTH_MAX,
    TRASHED_CHILDREN,
    ChildAlbumKey,
    TrashedChildrenKey,
    ancestors,
    children_of,
    has_more_levels,
)
from node.social import trash_rows
from node.social.album_uses import AlbumKey
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import PRESENT, Reader

ALBUM_CHANGES: Final = 1200  # for which one album needs room, with 100 guest links or contributors
PASSED_AT_ONCE: Final = 500  # albums of one step, also if they stay unchanged
TOO_DEEP: Final = f"parent_id: albums can be at most {DEPTH_MAX} levels deep"
IN_ITSELF: Final = "parent_id: an album cannot be in itself, or in an album that it contains"
OTHER_PARTITION: Final = "parent_id: these albums had different first owners, so they cannot be in one tree"

# The albums whose children are being passed, the deepest last, each with the last child that was passed.
Pending = tuple[tuple[int, int], ...]
# "wait": earlier work has yet to reach the child. Only commands may wait, because work runs in order.
Next = Literal["enter", "pass", "wait"]


class MoveChildrenUp(msgspec.Struct, array_like=True, frozen=True, tag=3140):
    """Work: move the children of an album that is deleted, or has another owner, to one of `places`."""

    pending: Pending
    places: tuple[int, ...]  # the album's ancestors, the nearest first


def walk(apply: Apply, pending: Pending, step: Callable[[int, int, Album], Next]) -> Pending:
    """Call `step` with the parent's id, the child's id and its row while there is room, and return the rest.
    An entered album is finished wherever it moves meanwhile."""
    stack, passed = list(pending), 0
    while stack:
        parent_id, after = stack[-1]
        child_id = next(children_of(apply, parent_id, after), 0)
        if not child_id:
            stack.pop()
            continue
        if passed == PASSED_AT_ONCE or not apply.has_room(ALBUM_CHANGES):
            break
        child = stored_album(apply, child_id)
        assert child is not None, f"album {parent_id} lists the deleted album {child_id}"
        if (following := step(parent_id, child_id, child)) == "wait":
            break
        stack[-1], passed = (parent_id, child_id), passed + 1
        if following == "enter":
            stack.append((child_id, 0))
    return tuple(stack)


def leave_to_work(apply: Apply, rest: msgspec.Struct | None) -> None:
    if rest is not None:
        apply.add_work(encode(rest))


# --- places --------------------------------------------------------------------------------------------
def misfit(rows: Reader, album_id: int, parent_id: int, parent: Album) -> str:
    """Return why an album, with those in it, cannot be in this parent; empty if it can."""
    above = [parent_id, *(ancestor_id for ancestor_id, _ in ancestors(rows, parent))]
    if album_id in above:
        return IN_ITSELF
    return TOO_DEEP if has_more_levels(rows, album_id, DEPTH_MAX - len(above)) else ""


def require_place(apply: Apply, album_id: int, owner: int, parent_id: int) -> Album:
    """Return the parent. Raises Refused `not_found`, `forbidden`, `conflict`."""
    if partition_of(parent_id) != apply.partition:
        raise Refused("conflict", OTHER_PARTITION)
    parent = require_own_album(apply, parent_id, owner)
    if reason := misfit(apply, album_id, parent_id, parent):
        raise Refused("conflict", reason)
    return parent


def first_place(rows: Reader, album_id: int, album: Album, places: Iterable[int]) -> int:
    """Return the first of these albums that can take the album, or 0 for the top."""
    for place in places:
        parent = ALBUMS.get(rows, AlbumKey(place))
        if parent and parent.owner == album.owner and not misfit(rows, album_id, place, parent):
            return place
    return 0


def places_above(rows: Reader, album: Album) -> tuple[int, ...]:
    """Return the ids of the ancestors, the nearest first, with those that are in the trash."""
    places: list[int] = []
    while album.parent and len(places) < DEPTH_MAX and (parent := stored_album(rows, album.parent)):
        places.append(album.parent)
        album = parent
    return tuple(places)


def relist(apply: Apply, album_id: int, before: int, after: int) -> None:
    """Move an album from the children of one parent to those of another; 0 is none."""
    if before:
        CHILD_ALBUMS.delete(apply, ChildAlbumKey(before, album_id))
    if after:
        CHILD_ALBUMS.put(apply, ChildAlbumKey(after, album_id), PRESENT)


def move_out(apply: Apply, album_id: int, album: Album, places: tuple[int, ...]) -> None:
    """Take an album out of its parent. One that is in the trash gets an entry of its own."""
    if album.trashed:
        unlist_trashed(apply, album_id, album)
        stamp = trash_rows.add(apply, link_holder(album_id, album), trash_rows.TrashEntry(album_id, True))
        relist(apply, album_id, album.parent, 0)
        put_album(apply, album_id, replace(album, trashed=stamp, parent=places[0] if places else 0))
    else:
        parent_id = first_place(apply, album_id, album, places)
        relist(apply, album_id, album.parent, parent_id)
        put_album(apply, album_id, replace(album, parent=parent_id))


def release_children(apply: Apply, album_id: int, album: Album) -> None:
    """Call this after an album alone was deleted, or got another owner. `album` is its earlier row."""
    leave_to_work(
        apply, move_children_up(apply, MoveChildrenUp(((album_id, 0),), places_above(apply, album)))
    )


def move_children_up(apply: Apply, work: MoveChildrenUp) -> MoveChildrenUp | None:
    def step(parent_id: int, child_id: int, child: Album) -> Next:
        parent = stored_album(apply, parent_id)
        if parent is None or parent.owner != child.owner:
            move_out(apply, child_id, child, work.places)
        return "pass"

    pending = walk(apply, work.pending, step)
    return replace(work, pending=pending) if pending else None


# --- the trash -----------------------------------------------------------------------------------------
def count_trashed_child(apply: Apply, album: Album, change: int) -> None:
    """Keep the albums of a trashed tree within their first owner's limit."""
    if not album.custody:
        key = TrashedChildrenKey(album.owner)
        if count := (TRASHED_CHILDREN.get(apply, key) or 0) + change:
            TRASHED_CHILDREN.put(apply, key, count)
        else:
            TRASHED_CHILDREN.delete(apply, key)


def unlist_trashed(apply: Apply, album_id: int, album: Album) -> None:
    """Remove a trashed album's entry, or its part in the entry of an ancestor."""
    if album.parent and CHILD_ALBUMS.has(apply, ChildAlbumKey(album.parent, album_id)):
        count_trashed_child(apply, album, -1)
    else:
        trash_rows.remove(apply, link_holder(album_id, album), album.trashed)


WORK: Final[dict[type, Callable[..., Any]]] = {MoveChildrenUp: move_children_up}
