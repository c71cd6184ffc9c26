"""Announcements as the API and the pages show them."""

import msgspec

from node.features.accounts import mention_reads
from node.features.announcements.rows import Announcement, announcements, read_by
from node.runtime.node import ReadNode
from node.social.people import rfc3339
from storage.ids import time_of
from storage.rows import Reader


class AnnouncementView(msgspec.Struct, frozen=True):
    id: str
    title: str
    text: str
    created_at: str
    read: bool  # by you
    unlinked_mentions: tuple[str, ...] = ()  # names in the text that belong to somebody else by now


def view_announcements(node: ReadNode, rows: Reader, viewer: int) -> tuple[AnnouncementView, ...]:
    """Return all announcements, newest first."""
    present = node.hot.values_for(rows).get(rows, "announcements", announcements, size=_size)
    read = read_by(rows, viewer) if present else ()
    return tuple(
        AnnouncementView(
            str(id),
            title,
            text,
            rfc3339(time_of(id)),
            id in read,
            mention_reads.in_fixed_text(rows, node.find_user, id, text),
        )
        for id, title, text in map(msgspec.structs.astuple, present)
    )


def _size(present: tuple[Announcement, ...]) -> int:
    return len(msgspec.msgpack.encode(present))
