"""Keeps the picture of a profile that moderators hide or remove, so that undoing brings it back.

Meanwhile it is a medium without a use. The item of the notice has its id in `before`. Only from level 14 on.
"""

from contextlib import suppress

from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.features.moderation.notices import Notice, NoticeItem
from node.social import media
from node.social.findings import USER
from node.social.keys import UploadExpiryKey, UserKey
from node.social.medium_uses import AVATAR, Step, end_uses, set_avatar
from node.social.records import UPLOAD_EXPIRIES, USERS


def set_aside(apply: Apply, user: int) -> str:
    """Take the picture out of the profile, and return the value for `NoticeItem.before`."""
    account = USERS.get(apply, UserKey(user))
    if account is None or account.avatar is None:
        return ""
    media_id = account.avatar.media
    if (medium := media.get(apply, user, media_id)) is None or not medium.original:  # of another server
        return ""
    if medium.expires_ms:
        UPLOAD_EXPIRIES.delete(apply, UploadExpiryKey(apply.partition, medium.expires_ms, media_id))
    media.put(apply, user, media_id, medium, replace(medium, avatar=False, avatar_public=False, expires_ms=0))
    accounts.put(apply, user, account, replace(account, avatar=None))
    return str(media_id)


def put_back(apply: Apply, user: int, item: NoticeItem) -> None:
    """A picture that the person has chosen since stays, and this one goes into the trash."""
    account = USERS.get(apply, UserKey(user))
    if item.before and account is not None and account.state != "deleted" and account.avatar is None:
        with suppress(Refused):  # It was deleted, or a check has found it.
            avatar = set_avatar(apply, user, int(item.before))
            accounts.put(apply, user, account, replace(account, avatar=avatar))
    _end_unused(apply, user, item, "removes" if account and account.state != "deleted" else "deletes")


def drop(apply: Apply, user: int, notice: Notice) -> None:
    """Call this when a decision can no longer be undone."""
    for item in () if notice.undone_ms else notice.items:
        if item.kind == USER:
            _end_unused(apply, user, item, "deletes")


def _end_unused(apply: Apply, user: int, item: NoticeItem, step: Step) -> None:
    medium = media.get(apply, user, int(item.before)) if item.before else None
    if medium is not None and not media.is_used(medium):
        end_uses(apply, user, AVATAR, [int(item.before)], step)
