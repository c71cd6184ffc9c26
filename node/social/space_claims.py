"""Bytes of an account that are stored, but belong to no medium yet. They count against its quota.

A claim is made before a file is stored (`quotas/commands.py`). It ends when a medium refers to the file, or
when the unused file loses its reference. Sites without a quota have no claims.
"""

import re
from collections.abc import Iterable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import USER_ROWS, CountsKey, UserKey
from node.social.records import COUNTS, USERS
from node.social.trash_rows import total_of
from storage.keys import Hash, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

DELETE_ADVICE: Final = "; delete some of them"  # `http/problems.py` replaces it
# Pages and scripts (`problems.js`) find the number in the detail of a refusal.
TRASH_ADVICE: Final = re.compile(r"\. Your trash counts too: emptying it frees about (\d+) bytes$")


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


def delete_claims_piece(apply: Apply, user: int, limit: int) -> bool:
    """Delete up to `limit` claims of a deleted account. Returns whether there were none, so that this apply
    has room for something else."""
    keys = [key for key, _ in islice(SPACE_CLAIMS.scan(apply, user), limit)]
    for key in keys:
        SPACE_CLAIMS.delete(apply, key)
    return not keys


class UnfinishedUploadsKey(Key, kind=0x2C, family=USER_ROWS):
    owner: Id


class UnfinishedUploads(msgspec.Struct, array_like=True, frozen=True):
    """What the unfinished uploads of an account use of its quotas."""

    count: int
    size: int  # bytes, as announced


UNFINISHED_UPLOADS: Final = Table(UnfinishedUploadsKey, Codec(UnfinishedUploads))


def unfinished_uploads(rows: Reader, owner: int) -> UnfinishedUploads:
    return UNFINISHED_UPLOADS.get(rows, UnfinishedUploadsKey(owner)) or UnfinishedUploads(0, 0)


def quota_of(rows: Reader, owner: int, usual_bytes: int) -> int:
    """Return the account's own quota, or else the usual one; 0 for no limit."""
    account = USERS.get(rows, UserKey(owner))
    return (account.more.quota_bytes if account and account.more else 0) or usual_bytes


def check_quota(rows: Reader, owner: int, size: int, bytes_max: int, now_ms: int) -> None:
    """Raises Refused `quota_reached` if the account has no room for this many more bytes."""
    counts = COUNTS.get(rows, CountsKey(owner))
    used = (counts.uploads if counts else 0) + unfinished_uploads(rows, owner).size
    used += claimed_bytes(rows, owner, now_ms)
    if bytes_max and used + size > bytes_max:
        raise quota_refusal(rows, owner, used, size, bytes_max)


def quota_refusal(rows: Reader, owner: int, used: int, size: int, bytes_max: int) -> Refused:
    """Reads the owner's partition, which lacks the trash of custodians. The detail is not for guests."""
    detail = f"your photos, videos and unfinished uploads have {used} of {bytes_max} bytes"
    detail += f", and this one has {size}{DELETE_ADVICE}"
    return Refused("quota_reached", with_trash_advice(detail, total_of(rows, owner).size))


def with_trash_advice(detail: str, trash_bytes: int) -> str:
    """Return a refusal's detail with this size of the trash, if it is about the quota of bytes."""
    detail = TRASH_ADVICE.sub("", detail)
    if trash_bytes and detail.endswith(DELETE_ADVICE):
        return f"{detail}. Your trash counts too: emptying it frees about {trash_bytes} bytes"
    return detail


class ClaimSpace(msgspec.Struct, array_like=True, frozen=True, tag=1001):
    """Claims space for all files, or for none. The same bytes are claimed once. Refused `unauthenticated`,
    `quota_reached`."""

    owner: int
    files: tuple[tuple[bytes, int], ...]  # the name of each blob, and its size
    bytes_max: int


class WithinQuota(msgspec.Struct, array_like=True, frozen=True, tag=1002):
    """Executes the command and returns its result. Refused `quota_reached`, and as the command."""

    owner: int
    command: Any  # one that adds media; `quotas/commands.py` decodes it
    bytes_max: int
