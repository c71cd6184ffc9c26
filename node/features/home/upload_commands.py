"""Deletes uploads to albums, and moves those from below level 11 out of profiles (`node/social/grids.py`)."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.posts.commands import begin_deletion
from node.social import grids
from node.social.held_uploads import is_held_upload
from node.social.keys import GridStartKey, PostKey
from node.social.media import has_room
from node.social.media_jobs import note_failed_upload
from node.social.post_kinds import is_album_only
from node.social.post_states import is_gone
from node.social.records import GRID_STARTS, GRIDS, POSTS, GridStart
from node.social.state_machine import encode
from node.social.visibility import require_active_user
from storage.ids import partition_of
from storage.keys import after
from storage.rows import Reader

POSTS_PER_PIECE: Final = 400  # four changes each
DELETED_MAX: Final = 200  # uploads of one request


class SetUploadsApart(msgspec.Struct, array_like=True, frozen=True, tag=2420):
    """Proposed by the leader, once in each partition that had posts below level 11."""


class DeleteUploads(msgspec.Struct, array_like=True, frozen=True, tag=2421):
    """Deletes the user's uploads among these posts, as far as one apply can. Returns how many posts it has
    passed. Refused `unauthenticated`."""

    user: int
    posts: tuple[int, ...]


class MoveUploads(msgspec.Struct, array_like=True, frozen=True, tag=2420):
    """Work: move the uploads among the partition's posts after this one."""

    beyond: int


def delete_uploads(apply: Apply, command: DeleteUploads) -> int:
    require_active_user(apply, command.user)
    for passed, post_id in enumerate(command.posts):
        if not has_room(apply):
            return passed
        post = POSTS.get(apply, PostKey(post_id)) if partition_of(post_id) == apply.partition else None
        if post is None or post.author != command.user or is_gone(post):
            continue
        if is_album_only(post) and not is_held_upload(apply, post_id, post):
            begin_deletion(apply, post_id, post)
    return len(command.posts)


def next_move_ms(rows: Reader, partition: int) -> int | None:
    """Return 0 if the partition needs `SetUploadsApart`."""
    started = GRID_STARTS.get(rows, GridStartKey(partition))
    return None if started is None or started.has_uploads_apart else 0


def set_uploads_apart(apply: Apply, _: SetUploadsApart) -> None:
    key = GridStartKey(apply.partition)
    started = GRID_STARTS.get(apply, key)
    if started is not None and not started.has_uploads_apart:
        GRID_STARTS.put(apply, key, GridStart(started.first, True))
        if rest := move_uploads(apply, MoveUploads(started.first)):  # albums are younger than grids
            apply.add_work(encode(rest))


def move_uploads(apply: Apply, work: MoveUploads) -> MoveUploads | None:
    start = PostKey(work.beyond).encode()
    stop = after(start[:-8])  # without the id: all posts of the partition
    stored = list(islice(apply.scan(start + b"\0", stop), POSTS_PER_PIECE))
    for key, value in stored:
        post_id, post = PostKey.decode(key).post, POSTS.codec.decode(key, value)
        if is_album_only(post) and GRIDS.has(apply, grids.grid_key(post_id, post)):
            grids.set_apart(apply, post_id, post)
        note_failed_upload(apply, post_id, post)
    return MoveUploads(post_id) if len(stored) == POSTS_PER_PIECE else None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {SetUploadsApart: set_uploads_apart, DeleteUploads: delete_uploads}
WORK: Final[_Functions] = {MoveUploads: move_uploads}
