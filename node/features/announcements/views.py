"""Announcements as the API and the pages show them."""

import msgspec

from node.features.announcements.rows import announcements, read_by
from node.social.people import rfc3339
from storage.ids import time_of
from storage.rows import Reader


class AnnouncementView(msgspec.Struct, frozen=True):
    id: str
    title: str
    text: str
    created_at: str
    read: bool  # by you


def view_announcements(rows: Reader, viewer: int) -> tuple[AnnouncementView, ...]:
    """Return all announcements, newest first."""
    present = announcements(rows)
    read = read_by(rows, viewer) if present else ()
    return tuple(
        AnnouncementView(str(id), title, text, rfc3339(time_of(id)), id in read)
        for id, title, text in map(msgspec.structs.astuple, present)
    )
