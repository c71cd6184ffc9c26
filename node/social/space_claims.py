"""Bytes of an account that are stored, but belong to no medium yet. They count against its quota.

A claim is made before a file is stored (`quotas.py`). It ends when a medium refers to the file, or when the
unused file loses its reference. Sites without a quota have no claims.
"""

from collections.abc import Iterable
from itertools import islice
from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import USER_ROWS
from storage.keys import Hash, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class SpaceClaimKey(Key, kind=0x67, family=USER_ROWS):
    user: Id
    hash: Hash  # the name of the blob


class SpaceClaim(msgspec.Struct, array_like=True, frozen=True):
    size: int  # bytes
    until_ms: int


SPACE_CLAIMS: Final = Table(SpaceClaimKey, Codec(SpaceClaim))


def claimed_bytes(rows: Reader, user: int, now_ms: int) -> int:
    return sum(claim.size for _, claim in SPACE_CLAIMS.scan(rows, user) if claim.until_ms > now_ms)


def release(apply: Apply, user: int, blobs: Iterable[bytes]) -> None:
    for blob in blobs:
        if SPACE_CLAIMS.has(apply, SpaceClaimKey(user, blob)):
            SPACE_CLAIMS.delete(apply, SpaceClaimKey(user, blob))


def delete_claims_piece(apply: Apply, user: int, most: int) -> bool:
    """Delete up to `most` claims of a deleted account. Returns whether there were none, so that this apply
    has room for something else."""
    keys = [key for key, _ in islice(SPACE_CLAIMS.scan(apply, user), most)]
    for key in keys:
        SPACE_CLAIMS.delete(apply, key)
    return not keys
