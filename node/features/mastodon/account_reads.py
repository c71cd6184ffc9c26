"""How a user is related to other accounts. Pure reads."""

from collections.abc import Sequence
from typing import Final

import msgspec

from node.features.follows import following_index
from node.features.moderation.report_commands import REPORTS, ReportKey
from node.social.keys import BlockKey, FollowerKey, FollowRequestKey, MuteKey
from node.social.people import NOBODY, AvatarUrl, UserView, user_view, user_views
from node.social.records import BLOCKS, FOLLOW_REQUESTS, FOLLOWERS, MUTES
from node.social.visibility import ANY_MEMBER, account_access
from storage.rows import Reader

FOLLOWS_CHECKED_MAX: Final = 2000  # for the familiar followers of one request: a few milliseconds
FAMILIAR_MAX: Final = 10  # of one account; apps show a few avatars


class Relationship(msgspec.Struct, frozen=True):
    id: str
    following: bool = False
    showing_reblogs: bool = False
    followed_by: bool = False
    requested: bool = False
    requested_by: bool = False
    blocking: bool = False
    muting: bool = False
    muting_notifications: bool = False
    blocked_by: bool = False  # never revealed: such an account looks like one that does not exist
    notifying: bool = False
    domain_blocking: bool = False
    endorsed: bool = False
    languages: None = None
    note: str = ""


def relationships(rows: Reader, viewer: int, users: Sequence[int]) -> list[Relationship]:
    """Return one for each id, also for those that the viewer cannot see."""
    views = {int(view.id): view for view in user_views(rows, users, viewer, lambda *_: "", lists=False)}
    related = []
    for user in users:
        block, view = BLOCKS.get(rows, BlockKey(viewer, user)), views.get(user)
        is_blocked = block is not None and block.by_user
        is_muted = (view is not None or is_blocked) and MUTES.has(rows, MuteKey(viewer, user))
        is_followed = view is not None and view.followed_by_me
        related.append(
            Relationship(
                str(user),
                following=is_followed,
                showing_reblogs=is_followed,
                followed_by=view is not None and view.follows_me,
                requested=view is not None and view.requested_by_me,
                requested_by=view is not None and FOLLOW_REQUESTS.has(rows, FollowRequestKey(viewer, user)),
                blocking=is_blocked,
                muting=is_muted,
                muting_notifications=is_muted,
            )
        )
    return related


def familiar_followers(rows: Reader, viewer: int, users: Sequence[int]) -> dict[int, list[int]]:
    """Return for each id some of its followers whom the viewer follows; none if its followers are hidden."""
    followed = following_index.read(rows, viewer)[: FOLLOWS_CHECKED_MAX // max(1, len(users))]
    familiar: dict[int, list[int]] = {user: [] for user in users}
    for user in familiar:
        if account_access(rows, user, viewer).posts:
            follows = FOLLOWERS.get_many(rows, [FollowerKey(user, other) for other in followed])
            familiar[user] = sorted(key.viewer for key in follows)[:FAMILIAR_MAX]
    return familiar


def reported_as(rows: Reader, viewer: int, subject: int) -> str:
    """Return the category of the viewer's report of the subject; empty without a report."""
    report = REPORTS.get(rows, ReportKey(viewer, subject))
    return report.category if report else ""


def profile(rows: Reader, user: int, viewer: int, avatar_url: AvatarUrl) -> UserView:
    """Return an account, also one that the viewer blocks: apps unblock it on its profile. Raises Refused
    `not_found`."""
    block = BLOCKS.get(rows, BlockKey(viewer, user)) if viewer != NOBODY else None
    return user_view(rows, user, ANY_MEMBER if block and block.by_user else viewer, avatar_url)


def user_at(address: str, base: str) -> str:
    """Return the name in `@name` or `name@domain`, with the domain unless it is that of the site at
    `base`."""
    name, _, domain = address.strip().removeprefix("@").partition("@")
    own = base.partition("://")[2].lower()
    return name if domain.lower() in ("", own, own.partition(":")[0]) else f"{name}@{domain}"
