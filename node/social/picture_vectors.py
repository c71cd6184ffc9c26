"""The vectors of the picture search (`node/features/picture_search/`), in the partitions of their media.

Invariant: a vector describes the present picture of its medium. The apply that crops or deletes the medium
deletes the vector, so nobody can search for what was cut off.
"""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.changes import VectorChanged, announce
from node.social.keys import CountsKey, PostKey
from node.social.post_kinds import kind_of
from node.social.post_states import is_for_readers
from node.social.records import COUNTS, POSTS, VARIANTS, Media, Post, PostMedia
from node.social.visibility import is_remote_post, story_of
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Present, Reader, Table

LARGE: Final = VARIANTS.index("large")  # smaller variants give worse vectors


class PictureVectorKey(Key, kind=0x7D):
    """This is outside USER_ROWS, whose pages feeds read."""

    owner: Id
    media: U64


class PictureOptOutKey(Key, kind=0x7E):
    user: Id


class PictureVector(msgspec.Struct, array_like=True, frozen=True):
    model: str  # its revision; vectors of two models cannot be compared
    values: bytes  # one row of `model.vectors.row_type`


PICTURE_VECTORS: Final = Table(PictureVectorKey, Codec(PictureVector))
PICTURE_OPT_OUTS: Final = Table(PictureOptOutKey, Codec(Present))


def picture_of(medium: Media | PostMedia) -> bytes:
    """Return the blob from which the vector is made: the published crop, or a video's poster."""
    return medium.variants[LARGE].jpeg if medium.variants else b""


def allows_picture_search(rows: Reader, user: int) -> bool:
    """A deleted account has lost its choice and its counts, before its posts."""
    return COUNTS.has(rows, CountsKey(user)) and not PICTURE_OPT_OUTS.has(rows, PictureOptOutKey(user))


def gets_vectors(rows: Reader, post_id: int, post: Post) -> bool:
    """Return whether the post's media get vectors, if its author allows it. The audience does not matter."""
    if not is_for_readers(post) or story_of(post) or is_remote_post(post):
        return False
    return kind_of(rows, post_id, post) != "entry"


def is_in_searchable_post(rows: Reader, medium: Media) -> bool:
    posts = POSTS.get_many(rows, map(PostKey, medium.posts))
    return any(gets_vectors(rows, key.post, post) for key, post in posts.items())


def delete_vector(apply: Apply, owner: int, media_id: int, post_ids: tuple[int, ...]) -> None:
    if PICTURE_VECTORS.has(apply, PictureVectorKey(owner, media_id)):
        PICTURE_VECTORS.delete(apply, PictureVectorKey(owner, media_id))
        announce(apply, VectorChanged(owner, media_id, post_ids))


def delete_outdated_vector(apply: Apply, owner: int, media_id: int, before: Media, after: Media) -> None:
    """Delete the vector of a medium that has another picture now, or outlasts its posts."""
    has_left = len(after.posts) < len(before.posts) and not is_in_searchable_post(apply, after)
    if before.variants and (has_left or picture_of(before) != picture_of(after)):
        delete_vector(apply, owner, media_id, before.posts)
