"""Makes and withdraws announcements in the site's partition, and notes in a user's what they have read."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.announcements.rows import (
    ANNOUNCEMENTS,
    READ_ANNOUNCEMENTS,
    Announcement,
    Announcements,
    AnnouncementsKey,
    ReadAnnouncements,
    ReadAnnouncementsKey,
    announcements,
    read_by,
)
from node.social.media import check_text
from node.social.validation import has_control, is_blank
from node.social.visibility import require_active_user

ANNOUNCEMENTS_MAX: Final = 5  # a new member has to read all of them
TITLE_MAX: Final = 120  # characters
TEXT_MAX: Final = 1000


class Announce(msgspec.Struct, array_like=True, frozen=True, tag=1610):
    """Returns the id. Refused `invalid_field`, `conflict`."""

    title: str
    text: str


class WithdrawAnnouncement(msgspec.Struct, array_like=True, frozen=True, tag=1611):
    announcement: int


class ReadAnnouncement(msgspec.Struct, array_like=True, frozen=True, tag=1612):
    """Refused `unauthenticated`."""

    user: int
    announcement: int
    present: tuple[int, ...]  # all announcements; the marks of older ones are deleted


def announce(apply: Apply, command: Announce) -> int:
    if is_blank(command.title) or len(command.title) > TITLE_MAX or has_control(command.title):
        raise Refused("invalid_field", f"title: want one line with 1 to {TITLE_MAX} characters")
    check_text("text", command.text, TEXT_MAX)
    earlier = announcements(apply)
    if len(earlier) >= ANNOUNCEMENTS_MAX:
        raise Refused("conflict", f"there are {ANNOUNCEMENTS_MAX} announcements; withdraw one first")
    new = Announcement(apply.mint(), command.title, command.text)
    ANNOUNCEMENTS.put(apply, AnnouncementsKey(apply.partition), Announcements((new, *earlier)))
    return new.id


def withdraw_announcement(apply: Apply, command: WithdrawAnnouncement) -> None:
    rest = tuple(other for other in announcements(apply) if other.id != command.announcement)
    ANNOUNCEMENTS.put(apply, AnnouncementsKey(apply.partition), Announcements(rest))


def read_announcement(apply: Apply, command: ReadAnnouncement) -> None:
    require_active_user(apply, command.user)
    read = {*read_by(apply, command.user), command.announcement} & set(command.present)
    READ_ANNOUNCEMENTS.put(apply, ReadAnnouncementsKey(command.user), ReadAnnouncements(tuple(sorted(read))))


def clear(apply: Apply, user: int) -> None:
    """Delete the row of a deleted account."""
    if READ_ANNOUNCEMENTS.has(apply, ReadAnnouncementsKey(user)):
        READ_ANNOUNCEMENTS.delete(apply, ReadAnnouncementsKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    Announce: announce,
    WithdrawAnnouncement: withdraw_announcement,
    ReadAnnouncement: read_announcement,
}
