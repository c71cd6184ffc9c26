"""Moves whole trees of albums into the trash and back. Only the top album of a tree gets an entry.

Each step lets a child follow the state that its parent has by then. So a tree can be restored, moved or
deleted while it is still on its way.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.album_access.rows import ALBUMS, TRASHED_ALBUMS, Album, TrashedAlbumKey
from node.features.albums.commands import EndDescendants, end_album, end_descendants, is_kept_for_group
from node.features.albums.tree_commands import (
    Next,
    Pending,
    first_place,
    leave_to_work,
    move_out,
    places_above,
    relist,
    unlist_trashed,
    walk,
)
from node.features.trash.album_commands import restore_album, trash_album
from node.social.album_uses import AlbumKey


class TrashDescendants(msgspec.Struct, array_like=True, frozen=True, tag=3142):
    """Work: trash the albums below a trashed one."""

    pending: Pending


class RestoreDescendants(msgspec.Struct, array_like=True, frozen=True, tag=3143):
    """Work: restore the albums that were trashed with a restored one."""

    pending: Pending
    with_links: bool


def trash_tree(apply: Apply, album_id: int, album: Album) -> None:
    """The top album leaves its parent's children, and remembers the parent for its return."""
    relist(apply, album_id, album.parent, 0)
    trash_album(apply, album_id, album)
    leave_to_work(apply, trash_descendants(apply, TrashDescendants(((album_id, 0),)), may_wait=True))


def trash_descendants(
    apply: Apply, work: TrashDescendants, *, may_wait: bool = False
) -> TrashDescendants | None:
    def step(parent_id: int, child_id: int, child: Album) -> Next:
        parent = TRASHED_ALBUMS.get(apply, TrashedAlbumKey(parent_id))
        if parent is None:
            return "pass"
        if child.owner != parent.owner and may_wait:
            return "wait"
        if child.owner != parent.owner or (not child.trashed and is_kept_for_group(apply, child_id, child)):
            move_out(apply, child_id, child, places_above(apply, parent))
            return "pass"
        if not child.trashed:
            trash_album(apply, child_id, child, parents_stamp=parent.trashed)
        return "enter"

    pending = walk(apply, work.pending, step)
    return replace(work, pending=pending) if pending else None


def restore_tree(apply: Apply, album_id: int, album: Album, *, with_links: bool) -> None:
    """The tree returns to its nearest ancestor that can take it, or else to the top."""
    parent_id = first_place(apply, album_id, album, places_above(apply, album))
    unlist_trashed(apply, album_id, album)
    relist(apply, album_id, album.parent, parent_id)
    restore_album(apply, album_id, replace(album, parent=parent_id), with_links=with_links)
    leave_to_work(apply, restore_descendants(apply, RestoreDescendants(((album_id, 0),), with_links)))


def restore_descendants(apply: Apply, work: RestoreDescendants) -> RestoreDescendants | None:
    def step(parent_id: int, child_id: int, child: Album) -> Next:
        if not ALBUMS.has(apply, AlbumKey(parent_id)):
            return "pass"
        if child.trashed:
            unlist_trashed(apply, child_id, child)
            restore_album(apply, child_id, child, with_links=work.with_links)
        return "enter"

    pending = walk(apply, work.pending, step)
    return replace(work, pending=pending) if pending else None


def end_tree(apply: Apply, album_id: int, album: Album) -> None:
    """Delete a trashed album with those that were trashed with it."""
    end_album(apply, album_id, album)
    leave_to_work(apply, end_descendants(apply, EndDescendants(((album_id, 0),), album.owner), may_wait=True))


WORK: Final[dict[type, Callable[..., Any]]] = {
    TrashDescendants: trash_descendants,
    RestoreDescendants: restore_descendants,
}
