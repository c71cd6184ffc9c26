"""Groups of accounts that moderators decide about as one: each has one case in the queue.

A flood is more sign-ups without an invitation within a short time than the settings allow. Its accounts are
limited at once, also those that came before the flood was noticed, so nobody sees what they post. If they are
real people, a moderator dismisses the case, which ends the limit, and more of them are let in for a while.

Moderators make the other groups themselves: accounts that signed up from one network, or with the invitations
of one person.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.moderation import case_commands
from node.features.moderation.case_commands import (
    ACCUSED,
    CASE_MEMBERS,
    HOUR_MS,
    OPEN,
    AccusedIn,
    AccusedKey,
    Case,
    CaseMemberKey,
)
from node.features.moderation.decision_messages import SetLimited
from node.social import moderator_news
from node.social.feature_levels import Level
from node.social.findings import CATEGORIES, FLOOD
from node.social.state_machine import encode
from storage.ids import partition_of, time_of
from storage.keys import U16, U64, Key
from storage.records import Codec
from storage.rows import PRESENT, Present, Table

NETWORK: Final = "network"
INVITED: Final = "invited"
CHOSEN: Final = (NETWORK, INVITED)  # groups that moderators make
FLOOD_MAX: Final = 300  # sign-ups that the settings can allow; joining a case, each takes four changes
# A flood begins after a pause of so many times the mean interval between the sign-ups that are allowed: a
# minute, with the default settings. So people who joined a little earlier are not taken for a part of it.
GAP: Final = 5
GROUP_MAX: Final = 5000  # accounts of a case; a larger flood gets another one
ADDED_MAX: Final = 500  # accounts that one command adds to a group
# After a flood was released, so many times more sign-ups are allowed for a while: the next class of the
# school.
RELEASED_FACTOR: Final = 4
RELEASED_MS: Final = 6 * HOUR_MS
OLD_PER_COMMAND_MAX: Final = 100  # sign-ups that are forgotten with each new one


class RecentSignUpKey(Key, kind=0x57):
    """Sign-ups without an invitation, the oldest first."""

    partition: U16
    at_ms: U64
    user: U64


class FloodKey(Key, kind=0x58):
    partition: U16


class Flood(msgspec.Struct, array_like=True, frozen=True):
    case: int  # of the last flood; 0 before the first
    released_ms: int  # when a moderator last released one


RECENT_SIGN_UPS: Final = Table(RecentSignUpKey, Codec(Present))
FLOODS: Final = Table(FloodKey, Codec(Flood))


class NoteSignUp(msgspec.Struct, array_like=True, frozen=True, tag=312):
    """Sent to SITE_PARTITION after a sign-up without an invitation. Returns whether it belongs to a flood."""

    user: int
    accounts_max: int  # in the window; more are a flood
    window_ms: int


class MakeGroup(msgspec.Struct, array_like=True, frozen=True, tag=313):
    """Sent to SITE_PARTITION: open a case about these accounts, or add them to `case`. Returns its id.
    Refused `invalid_field`, `not_found`, `conflict`."""

    kind: str  # "network" | "invited"
    account: int  # who stands for the group
    accounts: tuple[int, ...]  # up to ADDED_MAX
    case: int = 0


# --- floods --------------------------------------------------------------------------------------------
def note_sign_up(apply: Apply, command: NoteSignUp) -> bool:
    if apply.level < Level.MODERATION:
        return False
    partition = apply.partition
    flood = FLOODS.get(apply, FloodKey(partition)) or Flood(0, 0)
    is_released = bool(flood.released_ms) and flood.released_ms + RELEASED_MS > apply.now
    since_ms = max(apply.now - command.window_ms, flood.released_ms)
    old = list(islice(RECENT_SIGN_UPS.scan(apply, partition), OLD_PER_COMMAND_MAX))
    for key, _ in old:
        if key.at_ms < since_ms:
            RECENT_SIGN_UPS.delete(apply, key)
    # The time in the id is the same if the node repeats this command.
    RECENT_SIGN_UPS.put(apply, RecentSignUpKey(partition, time_of(command.user), command.user), PRESENT)
    limit = min(command.accounts_max * (RELEASED_FACTOR if is_released else 1), FLOOD_MAX)
    newest = list(islice(RECENT_SIGN_UPS.scan(apply, partition, reverse=True), limit + 1))
    if len(newest) <= limit or newest[-1][0].at_ms < since_ms:
        return False
    case_id, case = _flood_case(apply, flood)
    joining = [
        user
        for user in _of_flood([key for key, _ in newest], GAP * command.window_ms // limit)
        if not CASE_MEMBERS.has(apply, CaseMemberKey(case_id, user))
    ]
    for user in joining:
        CASE_MEMBERS.put(apply, CaseMemberKey(case_id, user), PRESENT)
        if not ACCUSED.has(apply, AccusedKey(partition, user)):
            ACCUSED.put(apply, AccusedKey(partition, user), AccusedIn(case_id))
        apply.send(partition_of(user), encode(SetLimited(user, True)))
    case_commands.put(apply, case_id, case, case_commands.replace(case, members=case.members + len(joining)))
    return True


def _of_flood(newest: list[RecentSignUpKey], gap_ms: int) -> list[int]:
    """Return the accounts of the flood that has just been noticed: those before a longer pause do not belong
    to it."""
    accounts: list[int] = []
    after_ms = newest[0].at_ms
    for key in newest:
        if after_ms - key.at_ms > gap_ms:
            break
        accounts.append(key.user)
        after_ms = key.at_ms
    return accounts


def _flood_case(apply: Apply, flood: Flood) -> tuple[int, Case]:
    """Return the open case of the present flood, or a new one."""
    case = case_commands.find(apply, flood.case)
    if case is not None and case.state == OPEN and case.members < GROUP_MAX:
        return flood.case, case
    new_case_id, case = _open(apply, FLOOD, 0)
    FLOODS.put(apply, FloodKey(apply.partition), case_commands.replace(flood, case=new_case_id))
    moderator_news.add(apply, "new_reports", new_case_id)
    return new_case_id, case


def _open(apply: Apply, kind: str, account: int) -> tuple[int, Case]:
    due_ms = apply.now + CATEGORIES[FLOOD] * HOUR_MS
    case_commands.make_room(apply, 0)  # it is worth more than one report
    case_id = apply.mint()
    case = Case(kind, account, OPEN, apply.now, due_ms, 0, 0, 0, 0, 0, 0, (FLOOD,) if kind == FLOOD else ())
    case_commands.put(apply, case_id, None, case)
    return case_id, case


def released(apply: Apply) -> None:
    """Let new accounts in for a while, because a moderator said that a flood was real people."""
    flood = FLOODS.get(apply, FloodKey(apply.partition)) or Flood(0, 0)
    FLOODS.put(apply, FloodKey(apply.partition), case_commands.replace(flood, released_ms=apply.now))


# --- groups that moderators make -----------------------------------------------------------------------
def make_group(apply: Apply, command: MakeGroup) -> int:
    if apply.level < Level.MODERATION:
        raise Refused("conflict", "a node of this cluster runs an older version: upgrade all nodes first")
    if command.kind not in CHOSEN or not 1 <= len(command.accounts) <= ADDED_MAX:
        raise Refused("invalid_field", f"want 1 to {ADDED_MAX} accounts of one network or one inviter")
    if command.case:
        case_id, case = command.case, case_commands.find(apply, command.case)
        if case is None or case.kind != command.kind or case.state != OPEN:
            raise Refused("not_found", f"there is no open group {command.case}")
    else:
        case_id, case = _open(apply, command.kind, command.account)
    new = [
        account
        for account in command.accounts
        if not CASE_MEMBERS.has(apply, CaseMemberKey(case_id, account))
    ]
    new = new[: GROUP_MAX - case.members]
    for account in new:
        CASE_MEMBERS.put(apply, CaseMemberKey(case_id, account), PRESENT)
    case_commands.put(apply, case_id, case, case_commands.replace(case, members=case.members + len(new)))
    return case_id


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {NoteSignUp: note_sign_up, MakeGroup: make_group}
