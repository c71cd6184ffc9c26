"""The quota of an account, enforced in its partition, so that uploads at the same time cannot exceed it.

`ClaimSpace` comes before a file is stored, and `WithinQuota` wraps the command that makes a medium of it.
Both carry the limit, because apply functions read no settings.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.albums import commands as albums
from node.features.albums import upload_commands as album_uploads
from node.features.guests import commands as guest_uploads
from node.features.imports import commands as imports
from node.features.media import upload_commands
from node.features.posts import commands as posts
from node.social.blob_references import SWEEP_AFTER_MS
from node.social.keys import CountsKey, UserKey
from node.social.records import COUNTS, USERS, UserMore
from node.social.space_claims import (
    SPACE_CLAIMS,
    ClaimSpace,
    SpaceClaim,
    SpaceClaimKey,
    WithinQuota,
    claimed_bytes,
    quota_refusal,
    unfinished_uploads,
)
from node.social.stored_notifications import notify
from node.social.visibility import require_active_user, user_not_found

CLAIMS_MAX: Final = 2000  # of an account: each upload reads them all
EXPIRED_MAX: Final = 500  # claims that one command deletes

AddsMedia = (
    posts.CreatePhoto
    | upload_commands.StoreUpload
    | guest_uploads.AddGuestPhoto
    | imports.ImportPost
    | imports.AddImportedPhotos
    | imports.ImportPicture
    | albums.CreateAlbumPost
    | album_uploads.CreateCaptionedAlbumPost
    | album_uploads.AddGuestUpload
    | album_uploads.CreateEntryPost
)
_ADDS_MEDIA: Final[dict[type, Callable[..., Any]]] = {
    **posts.COMMANDS,
    **upload_commands.COMMANDS,
    **guest_uploads.COMMANDS,
    **imports.COMMANDS,
    **albums.COMMANDS,
    **album_uploads.COMMANDS,
}


class DecodedWithinQuota(WithinQuota, frozen=True, tag=1002):
    command: AddsMedia


class SetQuota(msgspec.Struct, array_like=True, frozen=True, tag=1650):
    """Gives an account a quota of its own; with 0, the setting applies again."""

    user: int
    bytes_max: int


def set_quota(apply: Apply, command: SetQuota) -> None:
    account = USERS.get(apply, UserKey(command.user))
    if account is None or account.state == "deleted":
        raise user_not_found(command.user)
    more = replace(account.more or UserMore(), quota_bytes=command.bytes_max)
    USERS.put(apply, UserKey(command.user), replace(account, more=None if more == UserMore() else more))
    if more.quota_bytes != (account.more or UserMore()).quota_bytes:
        size = f"{command.bytes_max >> 20} MiB" if command.bytes_max else ""
        notify(apply, command.user, "quota_changed", by=0, text=size)


def claim_space(apply: Apply, command: ClaimSpace) -> None:
    owner = command.owner
    require_active_user(apply, owner)
    before, claims = _used_bytes(apply, owner), dict(SPACE_CLAIMS.scan(apply, owner))
    for key in [key for key, claim in claims.items() if claim.until_ms <= apply.now][:EXPIRED_MAX]:
        SPACE_CLAIMS.delete(apply, key)
        del claims[key]
    for blob, size in command.files:
        key = SpaceClaimKey(owner, blob)
        claims[key] = SpaceClaim(size, apply.now + SWEEP_AFTER_MS)
        SPACE_CLAIMS.put(apply, key, claims[key])
    if len(claims) > CLAIMS_MAX:
        raise Refused("quota_reached", f"you have {CLAIMS_MAX} unused uploads; post them, or wait a day")
    _check_growth(apply, owner, before, command.bytes_max)


def within_quota(apply: Apply, limited: DecodedWithinQuota) -> object:
    before = _used_bytes(apply, limited.owner)
    result = _ADDS_MEDIA[type(limited.command)](apply, limited.command)
    _check_growth(apply, limited.owner, before, limited.bytes_max)
    return result


def _used_bytes(apply: Apply, owner: int) -> int:
    counts = COUNTS.get(apply, CountsKey(owner))
    unfinished = unfinished_uploads(apply, owner).size + claimed_bytes(apply, owner, apply.now)
    return (counts.uploads if counts else 0) + unfinished


def _check_growth(apply: Apply, owner: int, before: int, bytes_max: int) -> None:
    after = _used_bytes(apply, owner)
    if after > max(before, bytes_max):
        raise quota_refusal(apply, owner, before, after - before, bytes_max)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {ClaimSpace: claim_space, DecodedWithinQuota: within_quota, SetQuota: set_quota}
