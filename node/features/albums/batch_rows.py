"""Orders the uploads of each batch by their ranks, so that a new one finds its neighbours in a few reads.

Uploads have such a row from level 13 on. A batch that goes on after the upgrade does so at the album's end.
"""

from itertools import islice
from typing import Final

import msgspec
from blake3 import blake3

from cluster.partition.apply import Apply
from node.features.album_access.rows import AlbumPhoto, AlbumPhotoKey, batch_of, rank_of
from node.social.album_uses import ALBUM_ROWS
from storage.ids import ID_MAX
from storage.keys import U64, Bytes16, Id, Key
from storage.records import Codec
from storage.rows import PRESENT, Present, Table


class BatchPhotoKey(Key, kind=0x09, family=ALBUM_ROWS):
    album: Id
    batch: Bytes16  # a hash
    rank: U64
    media: U64


BATCH_PHOTOS: Final = Table(BatchPhotoKey, Codec(Present))


def join_batch(apply: Apply, key: AlbumPhotoKey, photo: AlbumPhoto) -> list[tuple[int, int]]:
    """List an upload in its batch. Returns the ranks and media of the first and the last upload of the
    nearest rank on each side; that may be its own rank."""
    if (own := _batch_key(key, photo)) is None:
        return []
    ranks = {
        nearest.rank
        for media, reverse in ((0, False), (ID_MAX, True))
        for nearest, _ in islice(
            BATCH_PHOTOS.scan(
                apply, *own[:2], beyond=BatchPhotoKey(own.album, own.batch, own.rank, media), reverse=reverse
            ),
            1,
        )
    }
    neighbours = [
        (rank, neighbour.media)
        for rank in ranks
        for reverse in (False, True)
        for neighbour, _ in islice(BATCH_PHOTOS.scan(apply, *own[:2], rank, reverse=reverse), 1)
    ]
    BATCH_PHOTOS.put(apply, own, PRESENT)
    return neighbours


def leave_batch(apply: Apply, key: AlbumPhotoKey, photo: AlbumPhoto) -> None:
    if (own := _batch_key(key, photo)) and BATCH_PHOTOS.has(apply, own):
        BATCH_PHOTOS.delete(apply, own)


def _batch_key(key: AlbumPhotoKey, photo: AlbumPhoto) -> BatchPhotoKey | None:
    if (batch := batch_of(photo)) is None:
        return None
    digest = blake3(msgspec.msgpack.encode(batch)).digest(16)
    return BatchPhotoKey(key.album, digest, max(0, rank_of(photo)), key.media)
