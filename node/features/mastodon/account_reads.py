"""How a user is related to other accounts. Pure reads."""

from collections.abc import Sequence

import msgspec

from node.social.keys import BlockKey, FollowRequestKey, MuteKey
from node.social.people import NOBODY, AvatarUrl, UserView, user_view, user_views
from node.social.records import BLOCKS, FOLLOW_REQUESTS, MUTES
from storage.rows import Reader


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


def profile(rows: Reader, user: int, viewer: int, avatar_url: AvatarUrl) -> UserView:
    """Return an account, also one that the viewer blocks: apps unblock it on its profile. Raises Refused
    `not_found`."""
    block = BLOCKS.get(rows, BlockKey(viewer, user)) if viewer != NOBODY else None
    return user_view(rows, user, NOBODY if block and block.by_user else viewer, avatar_url)


def user_at(address: str, base: str) -> str:
    """Return the name in `@name` or `name@domain`, with the domain unless it is that of the site at
    `base`."""
    name, _, domain = address.strip().removeprefix("@").partition("@")
    own = base.partition("://")[2].lower()
    return name if domain.lower() in ("", own, own.partition(":")[0]) else f"{name}@{domain}"
