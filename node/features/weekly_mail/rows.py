"""Stores the subscriptions to the weekly mail, and their due times. Other members have no rows."""

from typing import Final

import msgspec

from node.social.keys import USER_ROWS
from storage.keys import U16, U64, Id, Key
from storage.records import Codec
from storage.rows import Present, Reader, Table

WEEK_MS: Final = 7 * 24 * 3600 * 1000


class WeeklyMailKey(Key, kind=0x32, family=USER_ROWS):
    user: Id


class WeeklyMailDueKey(Key, kind=0x6C):
    partition: U16
    due_ms: U64
    user: U64


class WeeklyMail(msgspec.Struct, frozen=True, omit_defaults=True):
    language: str  # empty: that of the member's other mails
    since_ms: int  # the next mail has what happened from this time on
    due_ms: int  # of the next attempt
    attempts: int = 0  # for this week's mail


WEEKLY_MAILS: Final = Table(WeeklyMailKey, Codec(WeeklyMail))
WEEKLY_MAILS_DUE: Final = Table(WeeklyMailDueKey, Codec(Present))


def find_subscription(rows: Reader, user: int) -> WeeklyMail | None:
    return WEEKLY_MAILS.get(rows, WeeklyMailKey(user))
