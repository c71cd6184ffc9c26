"""Remembers for whom the texts of an upload were written, after it has left its album or its post.

Without this row, an unused upload would pass for one that was made in the library, whose texts follow it into
any album (`node/features/library/plans.py`). Only from level 14 on.
"""

from typing import Final

import msgspec
from blake3 import blake3

from cluster.partition.apply import Apply
from node.social.audiences import ME
from node.social.feature_levels import Level
from node.social.keys import POST_ROWS
from node.social.post_kinds import is_upload
from node.social.post_states import is_deleted
from node.social.records import Post
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

DIGEST_BYTES: Final = 8


class FormerReadersKey(Key, kind=0x27, family=POST_ROWS):
    post: Id


class Readers(msgspec.Struct, array_like=True, frozen=True):
    """Those who may see a photo in an album. By default, that is only its author."""

    owner: int = 0
    audience: str = ME  # of the owner
    is_private: bool = False  # the owner's account
    is_for_members: bool = False
    is_for_guests: bool = False
    contributors: tuple[int, ...] = ()
    newest_link: int = 0  # for guests


class FormerReaders(msgspec.Struct, array_like=True, frozen=True):
    readers: Readers
    caption: bytes  # its digest; a later caption was not written for them
    noted_ms: int
    album: bytes  # a digest, so that nothing names a deleted album
    was_post: bool  # It has had an audience of its own.


FORMER_READERS: Final = Table(FormerReadersKey, Codec(FormerReaders))
ONLY_AUTHOR: Final = Readers()


def digest(*texts: str) -> bytes:
    return blake3("\0".join(texts).encode()).digest(DIGEST_BYTES)


def former_of(rows: Reader, post_id: int) -> FormerReaders | None:
    return FORMER_READERS.get(rows, FormerReadersKey(post_id))


def note_readers(
    apply: Apply,
    post_id: int,
    post: Post,
    readers: Readers = ONLY_AUTHOR,
    album_id: int = 0,
    *,
    was_post: bool = False,
) -> None:
    if apply.level >= Level.VERSION_1_4 and is_upload(post) and not is_deleted(post):
        former = FormerReaders(readers, digest(post.caption), apply.now, digest(str(album_id)), was_post)
        FORMER_READERS.put(apply, FormerReadersKey(post_id), former)
