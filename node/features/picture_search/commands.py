"""Stores vectors, and the choice to have none. `node/social/picture_vectors.py` has the rows."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import media as media_rows
from node.social.changes import VectorChanged, announce
from node.social.picture_vectors import (
    PICTURE_OPT_OUTS,
    PICTURE_VECTORS,
    PictureOptOutKey,
    PictureVector,
    PictureVectorKey,
    allows_picture_search,
    delete_vector,
    is_in_searchable_post,
    picture_of,
)
from node.social.state_machine import encode
from node.social.visibility import require_active_user
from storage.rows import PRESENT

VECTOR_BYTES_MAX: Final = 1900  # LMDB is slow for values above 2 KB
DELETED_PER_PIECE: Final = 50  # vectors, with two changes each


class StoreVector(msgspec.Struct, array_like=True, frozen=True, tag=2971):
    """Sent by the partition's leader. Refused `not_found`, `invalid_field`, and `conflict` if the medium has
    another picture by now, or gets no vector."""

    owner: int
    media: int
    picture: bytes  # the blob from which the vector was made
    vector: PictureVector


class ChoosePictureSearch(msgspec.Struct, array_like=True, frozen=True, tag=2972):
    """Refused `unauthenticated`."""

    user: int
    is_allowed: bool


class DeleteVectors(msgspec.Struct, array_like=True, frozen=True, tag=2973):
    """Work: delete the vectors of a member who has opted out."""

    owner: int


def store_vector(apply: Apply, command: StoreVector) -> None:
    owner, media_id = command.owner, command.media
    if not 0 < len(command.vector.values) <= VECTOR_BYTES_MAX:
        raise Refused("invalid_field", f"vector: want 1 to {VECTOR_BYTES_MAX} bytes")
    medium = media_rows.get(apply, owner, media_id)
    if medium is None:
        raise Refused("not_found", f"there is no medium {media_id}")
    if not allows_picture_search(apply, owner) or not is_in_searchable_post(apply, medium):
        raise Refused("conflict", f"medium {media_id} gets no vector")
    if picture_of(medium) != command.picture:
        raise Refused("conflict", f"medium {media_id} has another picture by now")
    PICTURE_VECTORS.put(apply, PictureVectorKey(owner, media_id), command.vector)
    announce(apply, VectorChanged(owner, media_id, medium.posts))


def choose_picture_search(apply: Apply, command: ChoosePictureSearch) -> None:
    user = command.user
    require_active_user(apply, user)
    if command.is_allowed:
        clear(apply, user)
    elif allows_picture_search(apply, user):
        PICTURE_OPT_OUTS.put(apply, PictureOptOutKey(user), PRESENT)
        if rest := delete_vectors(apply, DeleteVectors(user)):
            apply.add_work(encode(rest))


def delete_vectors(apply: Apply, work: DeleteVectors) -> DeleteVectors | None:
    if allows_picture_search(apply, work.owner):  # The member has opted in again.
        return None
    keys = [key for key, _ in islice(PICTURE_VECTORS.scan(apply, work.owner), DELETED_PER_PIECE)]
    for key in keys:
        medium = media_rows.get(apply, key.owner, key.media)
        delete_vector(apply, key.owner, key.media, medium.posts if medium else ())
    return work if len(keys) == DELETED_PER_PIECE else None


def clear(apply: Apply, user: int) -> None:
    if PICTURE_OPT_OUTS.has(apply, PictureOptOutKey(user)):
        PICTURE_OPT_OUTS.delete(apply, PictureOptOutKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {StoreVector: store_vector, ChoosePictureSearch: choose_picture_search}
WORK: Final[_Functions] = {DeleteVectors: delete_vectors}
