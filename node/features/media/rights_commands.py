"""What an author decides about all their photos: who may download them, and whether files name their
creator."""

from collections.abc import Callable
from typing import Any, Final, Literal

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.social.keys import UserKey
from node.social.media import replace
from node.social.records import USERS, Post, UserMore
from node.social.visibility import GUESTS, offers_originals, require_active_user
from storage.rows import Reader

# What others may download as a ZIP file: the whole profile, any single post, or only posts that offer their
# originals.
Downloads = Literal["profile", "posts", "offered"]


class SetRights(msgspec.Struct, array_like=True, frozen=True, tag=1263):
    """None leaves a choice unchanged."""

    user: int
    downloads: str | None  # one of `Downloads`
    keeps_credits: bool | None


class LimitDownloads(msgspec.Struct, array_like=True, frozen=True, tag=1265):
    """Sent after a sign-up, also for an account that waits: others cannot download its whole profile."""

    user: int


def limit_downloads(apply: Apply, command: LimitDownloads) -> None:
    user = USERS.get(apply, UserKey(command.user))
    if user is not None and user.state != "deleted" and rights_of(apply, command.user).downloads == "profile":
        more = replace(user.more or UserMore(), downloads="posts")
        accounts.put(apply, command.user, user, replace(user, more=more))


def set_rights(apply: Apply, command: SetRights) -> None:
    user = require_active_user(apply, command.user)
    more = user.more or UserMore()
    if command.downloads is not None:
        more = replace(more, downloads=command.downloads)
    if command.keeps_credits is not None:
        more = replace(more, keeps_credits=command.keeps_credits)
    accounts.put(apply, command.user, user, replace(user, more=None if more == UserMore() else more))


def rights_of(rows: Reader, user: int) -> UserMore:
    account = USERS.get(rows, UserKey(user))
    return (account and account.more) or UserMore()


def may_download(rows: Reader, author: int, viewer: int, post: Post | None = None) -> bool:
    """Return whether somebody who sees them may download all files of this post, or of the profile. For
    guests, their link decides."""
    if viewer in (author, GUESTS) or (post is not None and offers_originals(post)):
        return True
    rights = rights_of(rows, author)  # the files of other servers are not ours to hand out
    return not rights.actor and rights.downloads in (("profile",) if post is None else ("profile", "posts"))


def require_download(rows: Reader, author: int, viewer: int, post: Post | None = None) -> None:
    """Raises Refused `forbidden`."""
    if not may_download(rows, author, viewer, post):
        raise Refused("forbidden", "the author does not offer this as a download")


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {SetRights: set_rights, LimitDownloads: limit_downloads}
