"""Records when a private account last became public, and when an account was for members only. Other
people's earlier uploads and comments do not become public with it."""

from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social.closed_site import FIRST_WRITES, FirstWriteKey
from node.social.feature_levels import Level
from node.social.records import User
from node.social.state_machine import encode
from node.social.visibility import is_members_only
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

SWITCHES_MAX: Final = 16  # of an account, whose row every feed reads


class OpeningKey(Key, kind=0xA7):
    user: Id


OPENINGS: Final = Table(OpeningKey, Codec(int))  # an id that was minted then


class AccountOpened(msgspec.Struct, array_like=True, frozen=True, tag=2841):
    """Work of `albums/`: request the consent of those who have uploads in the user's albums."""

    user: int


def last_opening(rows: Reader, user: int) -> int:
    """Return the id that was minted then; 0 if it never happened from `Level.CONSENT` on."""
    return OPENINGS.get(rows, OpeningKey(user)) or 0


def note_opening(apply: Apply, user: int) -> None:
    if apply.level >= Level.CONSENT:
        OPENINGS.put(apply, OpeningKey(user), apply.mint())
    if apply.level >= Level.VERSION_1_2:
        apply.add_work(encode(AccountOpened(user)))


def note_members_only(apply: Apply, user: int, before: User, after: User, since: int | None) -> User:
    """Return the account with its `members_only_switches`. With `since`, an id or 0, the period that begins
    is backdated."""
    if after.more is None or after.state == "deleted" or is_members_only(before) == is_members_only(after):
        return after
    switches = after.more.members_only_switches
    if len(switches) >= SWITCHES_MAX:  # The two oldest periods become one.
        switches = switches[:1] + switches[3:]
    if not is_members_only(after):
        switches = switches or (0,)
        apply.add_work(encode(AccountOpened(user)))
    switch = apply.mint() if since is None else max((since, *switches))
    return replace(after, more=replace(after.more, members_only_switches=(*switches, switch)))


def clear(apply: Apply, user: int) -> None:
    if OPENINGS.has(apply, OpeningKey(user)):
        OPENINGS.delete(apply, OpeningKey(user))
    if FIRST_WRITES.has(apply, FirstWriteKey(user)):
        FIRST_WRITES.delete(apply, FirstWriteKey(user))
