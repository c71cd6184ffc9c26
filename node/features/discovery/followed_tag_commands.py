"""Hashtags that a user follows. Their feed then also shows public posts with these tags."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.feeds.tag_rule_commands import check_tag
from node.social.keys import USER_ROWS, CountsKey
from node.social.records import COUNTS, NO_COUNTS_MORE
from node.social.visibility import require_active_user
from storage.keys import Id, Key, Text
from storage.records import Codec
from storage.rows import Reader, Table

FOLLOWED_TAGS_MAX: Final = 100  # a feed page looks for new posts of each


class FollowedTagKey(Key, kind=0x63, family=USER_ROWS):
    user: Id
    tag: Text


class FollowedTag(msgspec.Struct, array_like=True, frozen=True):
    since_ms: int


FOLLOWED_TAGS: Final = Table(FollowedTagKey, Codec(FollowedTag))


class FollowTag(msgspec.Struct, array_like=True, frozen=True, tag=751):
    """Sent to the user's partition. Refused `unauthenticated`, `invalid_field`, `conflict` with
    FOLLOWED_TAGS_MAX."""

    user: int
    tag: str


class UnfollowTag(msgspec.Struct, array_like=True, frozen=True, tag=752):
    user: int
    tag: str


def follow_tag(apply: Apply, command: FollowTag) -> None:
    require_active_user(apply, command.user)
    check_tag(command.tag)
    key = FollowedTagKey(command.user, command.tag)
    if FOLLOWED_TAGS.has(apply, key):
        return
    if len(read(apply, command.user)) >= FOLLOWED_TAGS_MAX:
        raise Refused("conflict", f"you can follow at most {FOLLOWED_TAGS_MAX} hashtags")
    FOLLOWED_TAGS.put(apply, key, FollowedTag(apply.now))
    _count(apply, command.user, 1)


def unfollow_tag(apply: Apply, command: UnfollowTag) -> None:
    key = FollowedTagKey(command.user, command.tag)
    if FOLLOWED_TAGS.has(apply, key):
        FOLLOWED_TAGS.delete(apply, key)
        _count(apply, command.user, -1)


def _count(apply: Apply, user: int, by: int) -> None:
    """Feeds read the number, so that those without hashtags cost no further read."""
    counts = COUNTS.get(apply, CountsKey(user))
    if counts is not None:
        more = counts.more or NO_COUNTS_MORE
        changed = msgspec.structs.replace(more, tags=more.tags + by)
        kept = None if changed == NO_COUNTS_MORE else changed
        COUNTS.put(apply, CountsKey(user), msgspec.structs.replace(counts, more=kept))


def read(rows: Reader, user: int) -> list[str]:
    """Return the hashtags that the user follows, in the order of their letters."""
    return [key.tag for key, _ in FOLLOWED_TAGS.scan(rows, user)]


def follows(rows: Reader, user: int, tag: str) -> bool:
    return FOLLOWED_TAGS.has(rows, FollowedTagKey(user, tag))


def clear(apply: Apply, user: int) -> None:
    """Delete the rows of a deleted account."""
    for tag in read(apply, user):
        FOLLOWED_TAGS.delete(apply, FollowedTagKey(user, tag))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {FollowTag: follow_tag, UnfollowTag: unfollow_tag}
