"""Changes of usernames. An account keeps all its names, so old links lead on and nobody can pose as it.

A name is stored in the partition of its hash, which need not be the account's. The command takes the name
there, and sends `Renamed`. The account's partition enforces the limits, and gives the name back if they are
exceeded.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.accounts import commands as accounts
from node.features.accounts.mention_rows import NAME_TIMES, NameTime, NameTimesKey, note_name
from node.social.keys import USER_ROWS, NameKey, RestingNameKey, UserKey
from node.social.published_texts import Published
from node.social.records import NAMES, RESTING_NAMES, USERS, Name, User
from node.social.state_machine import encode
from node.social.validation import DAY_MS, check_new_username, folded
from storage.ids import partition_of
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import PRESENT, Reader, Table

CHANGES_MAX: Final = 2  # within PERIOD_DAYS: the second one can correct a mistake
PERIOD_DAYS: Final = 30
NAMES_MAX: Final = 10  # of one account, so that nobody hoards names


class UsernamesKey(Key, kind=0x95, family=USER_ROWS):
    """Only accounts that changed their name have this row."""

    user: Id


class Usernames(msgspec.Struct, array_like=True, frozen=True):
    names: tuple[tuple[int, str], ...]  # (partition, name in lower case), the present one among them
    changes_ms: tuple[int, ...]  # the times of the last CHANGES_MAX changes, the oldest first


USERNAMES: Final = Table(UsernamesKey, Codec(Usernames))


class TakeUsername(msgspec.Struct, array_like=True, frozen=True, tag=1340):
    """Sent to the partition of the name's keyed hash. Refused `username_taken`, `invalid_field`."""

    user: int
    username: Published


class Renamed(msgspec.Struct, array_like=True, frozen=True, tag=1340):
    user: int
    username: str
    is_new: bool  # the name was free until now


class ReleaseName(msgspec.Struct, array_like=True, frozen=True, tag=1341):
    user: int
    name: str
    rests_until_ms: int  # 0: the account never had the name, so it is free at once


def usernames_of(rows: Reader, user: int, account: User) -> Usernames:
    first = Usernames(((partition_of(user), folded(account.username)),), ())
    return USERNAMES.get(rows, UsernamesKey(user)) or first


def name_times(rows: Reader, user: int, account: User) -> tuple[NameTime, ...]:
    """Return since when the account has each of its names. Without a row, only the last changes are known."""
    own, noted = usernames_of(rows, user, account), NAME_TIMES.get(rows, NameTimesKey(user))
    first, *later = (name for _, name in own.names)
    last = later[-1] if later and later[-1] == folded(account.username) else ""
    estimates = (
        NameTime(first, account.created_ms, True),
        *(NameTime(name, own.changes_ms[-1 if name == last else 0], True) for name in later),
    )
    known = {time.name: time for time in noted.names} if noted else {}
    other_handles = (time for name, time in known.items() if "@" in name and name != first)
    return (*(known.get(estimate.name, estimate) for estimate in estimates), *other_handles)


def next_change_ms(own: Usernames) -> int:
    """Return the time from which the name may be changed again."""
    return own.changes_ms[0] + PERIOD_DAYS * DAY_MS if len(own.changes_ms) >= CHANGES_MAX else 0


def take_username(apply: Apply, command: TakeUsername) -> None:
    check_new_username(command.username, apply.level)
    key = NameKey(apply.partition, folded(command.username))
    name = NAMES.get(apply, key)
    is_new = name is None or name.user != command.user
    if is_new:
        accounts.take_name(apply, command.username)
        NAMES.put(apply, key, Name(command.user, 0))
    apply.send(partition_of(command.user), encode(Renamed(command.user, command.username, is_new)))


def renamed(apply: Apply, source: int, message: Renamed) -> None:
    user, name = message.user, (source, folded(message.username))
    account = USERS.get(apply, UserKey(user))
    if account is not None and account.state == "active" and account.username != message.username:
        own = usernames_of(apply, user, account)
        # A name that is neither new nor the account's is on its way back.
        names = (*own.names, name) if message.is_new else own.names
        if name in names and len(names) <= NAMES_MAX and next_change_ms(own) <= apply.now:
            note_name(apply, user, message.username, name_times(apply, user, account))
            changes_ms = (*own.changes_ms, apply.now)[-CHANGES_MAX:]
            USERNAMES.put(apply, UsernamesKey(user), Usernames(names, changes_ms))
            accounts.put(apply, user, account, msgspec.structs.replace(account, username=message.username))
            return
    if message.is_new:
        apply.send(source, encode(ReleaseName(user, name[1], 0)))


def release_name(apply: Apply, _: int, message: ReleaseName) -> None:
    key, until_ms = NameKey(apply.partition, message.name), message.rests_until_ms
    if NAMES.get(apply, key) != Name(message.user, 0):
        return
    if until_ms:
        NAMES.put(apply, key, Name(0, until_ms))
        RESTING_NAMES.put(apply, RestingNameKey(apply.partition, until_ms, message.name), PRESENT)
    else:
        NAMES.delete(apply, key)


def rest_names(apply: Apply, user: int, account: User, until_ms: int) -> None:
    """Keep others from taking the names of a deleted account until this time."""
    for partition, name in usernames_of(apply, user, account).names:
        release = ReleaseName(user, name, until_ms)
        if partition == apply.partition:
            release_name(apply, partition, release)
        else:
            apply.send(partition, encode(release))
    if USERNAMES.has(apply, UsernamesKey(user)):
        USERNAMES.delete(apply, UsernamesKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {TakeUsername: take_username}
MESSAGES: Final[_Functions] = {Renamed: renamed, ReleaseName: release_name}
