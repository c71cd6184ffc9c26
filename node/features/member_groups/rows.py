"""The rows of groups. They are in the site's partition, which every node holds.

Apply functions cannot read that partition, so each partition that has shared an album or event with a group
keeps a *roll*: a copy of the ids of its members.
"""

import unicodedata
from typing import Final, Literal

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import SITE_PARTITION, USER_ROWS
from node.social.validation import has_control, is_blank
from storage.ids import partition_of
from storage.keys import U16, U64, Descending, Id, Key, Text
from storage.records import Codec
from storage.rows import Present, Reader, Table

MEMBER_GROUP_ROWS: Final = 0x5A  # partition | 0x5A | group or SITE | kind | …
SITE: Final = 0  # an id in the site's partition
NAME_MAX: Final = 60  # characters
FOLDED_MAX: Final = 120  # the same, in a key; folding can make a name longer
ROLL_PARTS: Final = 31  # so that a row of a full group stays below 2 KB

Joining = Literal["open", "on_request", "managed"]  # the most open first
Makers = Literal["admins", "moderators", "members"]  # each includes those before it


class MemberGroupKey(Key, kind=0x01, family=MEMBER_GROUP_ROWS):
    group: Id


class GroupPersonKey(Key, kind=0x02, family=MEMBER_GROUP_ROWS):
    group: Id
    user: U64


class JoinRequestKey(Key, kind=0x03, family=MEMBER_GROUP_ROWS):
    group: Id
    user: U64


class GroupAlbumKey(Key, kind=0x04, family=MEMBER_GROUP_ROWS):
    group: Id
    album: Descending


class GroupEventKey(Key, kind=0x05, family=MEMBER_GROUP_ROWS):
    group: Id
    event: Descending


class NamedGroupKey(Key, kind=0x06, family=MEMBER_GROUP_ROWS):
    """The groups that are not archived, by their folded names."""

    site: Id
    name: Text


class ArchivedGroupKey(Key, kind=0x07, family=MEMBER_GROUP_ROWS):
    site: Id
    group: Descending


class UserGroupsKey(Key, kind=0x08, family=MEMBER_GROUP_ROWS):
    """The groups that a user belongs to, or has requested to join."""

    site: Id
    user: U64


class GroupPolicyKey(Key, kind=0x09, family=MEMBER_GROUP_ROWS):
    site: Id


class GroupSeasonKey(Key, kind=0x0A, family=MEMBER_GROUP_ROWS):
    group: Id
    season: Descending


class RollKey(Key, kind=0x5C):
    partition: U16
    group: U64
    part: U16  # a member's id modulo ROLL_PARTS


class HasGroupsKey(Key, kind=0x27, family=USER_ROWS):
    """The deletion of this account must notify the site's partition."""

    user: Id


class MemberGroup(msgspec.Struct, frozen=True, omit_defaults=True):
    name: str
    folded_name: str
    joining: Joining
    description: str = ""
    is_archived: bool = False
    leaders: tuple[int, ...] = ()  # they are members, too
    members: int = 0
    requests: int = 0
    rolls: tuple[int, ...] = ()  # the partitions that keep one


class GroupPerson(msgspec.Struct, frozen=True, omit_defaults=True):
    since_ms: int
    is_provided: bool = False  # only the identity provider has added this member, and can remove them


class GroupPolicy(msgspec.Struct, frozen=True, omit_defaults=True):
    makers: Makers = "admins"
    groups: int = 0  # with the archived ones


MEMBER_GROUPS: Final = Table(MemberGroupKey, Codec(MemberGroup))
GROUP_PEOPLE: Final = Table(GroupPersonKey, Codec(GroupPerson))
JOIN_REQUESTS: Final = Table(JoinRequestKey, Codec(GroupPerson))
GROUP_ALBUMS: Final = Table(GroupAlbumKey, Codec(Present))
GROUP_EVENTS: Final = Table(GroupEventKey, Codec(Present))
GROUP_SEASONS: Final = Table(GroupSeasonKey, Codec(Present))
NAMED_GROUPS: Final = Table(NamedGroupKey, Codec(int))
ARCHIVED_GROUPS: Final = Table(ArchivedGroupKey, Codec(Present))
USER_GROUPS: Final = Table(UserGroupsKey, Codec(tuple[int, ...]))
GROUP_POLICIES: Final = Table(GroupPolicyKey, Codec(GroupPolicy))
ROLLS: Final = Table(RollKey, Codec(tuple[int, ...]))
HAS_GROUPS: Final = Table(HasGroupsKey, Codec(Present))


def is_member(rows: Reader, group_id: int, user: int) -> bool:
    """Apply functions of other partitions get the answer of their roll, which follows a moment later."""
    if isinstance(rows, Apply) and rows.partition != SITE_PARTITION:
        return user in (ROLLS.get(rows, RollKey(rows.partition, group_id, user % ROLL_PARTS)) or ())
    return partition_of(group_id) == SITE_PARTITION and GROUP_PEOPLE.has(rows, GroupPersonKey(group_id, user))


def is_provided(rows: Reader, group_id: int, user: int) -> bool:
    person = GROUP_PEOPLE.get(rows, GroupPersonKey(group_id, user))
    return person is not None and person.is_provided


def joined_or_requested(rows: Reader, user: int) -> tuple[int, ...]:
    return USER_GROUPS.get(rows, UserGroupsKey(SITE, user)) or ()


def groups_of(rows: Reader, user: int) -> list[int]:
    return [group_id for group_id in joined_or_requested(rows, user) if is_member(rows, group_id, user)]


def member_ids(rows: Reader, group_id: int) -> list[int]:
    if isinstance(rows, Apply) and rows.partition != SITE_PARTITION:
        return [user for _, part in ROLLS.scan(rows, rows.partition, group_id) for user in part]
    return [key.user for key, _ in GROUP_PEOPLE.scan(rows, group_id)]


def find_group(rows: Reader, group_id: int) -> MemberGroup | None:
    is_possible = partition_of(group_id) == SITE_PARTITION
    return MEMBER_GROUPS.get(rows, MemberGroupKey(group_id)) if is_possible else None


def require_group(rows: Reader, group_id: int) -> MemberGroup:
    """Raises Refused `not_found`."""
    group = find_group(rows, group_id)
    if group is None:
        raise Refused("not_found", f"there is no group {group_id}")
    return group


def find_named(rows: Reader, name: str) -> int | None:
    """Return the group with this name that is not archived."""
    return NAMED_GROUPS.get(rows, NamedGroupKey(SITE, folded_name(name)))


def group_policy(rows: Reader) -> GroupPolicy:
    return GROUP_POLICIES.get(rows, GroupPolicyKey(SITE)) or GroupPolicy()


def folded_name(name: str) -> str:
    """Return the form in which a name is unique. It depends on Python's version, so commands carry it."""
    return " ".join(unicodedata.normalize("NFKC", name).casefold().split())[:FOLDED_MAX]


def checked_name(name: str) -> str:
    """Return the name with single spaces. Raises Refused `invalid_field`."""
    name = " ".join(name.split())
    if is_blank(name) or len(name) > NAME_MAX or has_control(name):
        raise Refused("invalid_field", f"name: want one line with 1 to {NAME_MAX} characters")
    return name
