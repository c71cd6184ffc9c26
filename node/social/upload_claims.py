"""Keeps an unused upload for the request that has chosen it, until its album or its audience has arrived.

Otherwise two requests at once could both take it, and their albums would share its texts; or both could make
one for the same album. Only from level 14 on.
"""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.former_readers import digest
from node.social.keys import POST_ROWS
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Table

PROFILE: Final = 0  # in place of an album
LASTS_MS: Final = 24 * 3600 * 1000  # if its request fails; meanwhile other albums get copies


class UploadClaimKey(Key, kind=0x29, family=POST_ROWS):
    post: Id


class UploadClaim(msgspec.Struct, array_like=True, frozen=True):
    album: bytes  # a digest, so that nothing names a deleted album
    until_ms: int


UPLOAD_CLAIMS: Final = Table(UploadClaimKey, Codec(UploadClaim))


def claim_upload(apply: Apply, post_id: int, album_id: int | None) -> bool:
    """Return whether the album has the claim now. With None, no other request can take the upload."""
    key, album = UploadClaimKey(post_id), digest(str(album_id))
    other = UPLOAD_CLAIMS.get(apply, key)
    if apply.level < Level.VERSION_1_4 or (other and other.album != album and apply.now < other.until_ms):
        return False
    UPLOAD_CLAIMS.put(apply, key, UploadClaim(album, apply.now + LASTS_MS))
    return True


def is_claimed(apply: Apply, post_id: int, album_id: int) -> bool:
    claim = UPLOAD_CLAIMS.get(apply, UploadClaimKey(post_id))
    return claim is not None and claim.album == digest(str(album_id)) and apply.now < claim.until_ms


def end_claim(apply: Apply, post_id: int) -> None:
    if UPLOAD_CLAIMS.has(apply, UploadClaimKey(post_id)):
        UPLOAD_CLAIMS.delete(apply, UploadClaimKey(post_id))
