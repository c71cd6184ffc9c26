"""The site's announcements, in one row, and those that each user has read."""

from typing import Final

import msgspec

from node.social.keys import SITE_PARTITION
from storage.keys import U16, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class AnnouncementsKey(Key, kind=0xB9):
    partition: U16


class ReadAnnouncementsKey(Key, kind=0xBA):
    user: Id


class Announcement(msgspec.Struct, array_like=True, frozen=True):
    id: int
    title: str
    text: str


class Announcements(msgspec.Struct, array_like=True, frozen=True):
    announcements: tuple[Announcement, ...]  # newest first


class ReadAnnouncements(msgspec.Struct, array_like=True, frozen=True):
    ids: tuple[int, ...]


ANNOUNCEMENTS: Final = Table(AnnouncementsKey, Codec(Announcements))
READ_ANNOUNCEMENTS: Final = Table(ReadAnnouncementsKey, Codec(ReadAnnouncements))


def announcements(rows: Reader) -> tuple[Announcement, ...]:
    row = ANNOUNCEMENTS.get(rows, AnnouncementsKey(SITE_PARTITION))
    return row.announcements if row else ()


def read_by(rows: Reader, user: int) -> tuple[int, ...]:
    row = READ_ANNOUNCEMENTS.get(rows, ReadAnnouncementsKey(user))
    return row.ids if row else ()
