"""Carries the restrictions of an account over to the one to which it has moved: members' blocks and mutes,
a remote account's own blocks of members, and moderators' limits and suspensions.

Both accounts must confirm a move, or anybody could get another account blocked, or learn who blocks it. Each
restriction is carried over once, so it can be ended for the new account alone. Sanctions move only when the
move is first seen: a later one may be about somebody who has taken over the old account.

The methods raise Problem and Refused.
"""

from collections.abc import Iterator
from typing import Any, Final

import msgspec
import trio

from cluster.clock import now_s
from cluster.partition.commands import Refused
from node.features.blocks.commands import BlockUser
from node.features.federation.actor_actions import Actors, Remote
from node.features.federation.client import SERVERS_MAX, Budget, Unreachable
from node.features.federation.note_actions import is_temporary
from node.features.federation.object_commands import Remember
from node.features.federation.parsing import Malformed
from node.features.federation.rows import MOVE
from node.features.follows.mute_commands import MuteUser
from node.features.moderation.decision_actions import appeal_ms
from node.features.moderation.decision_commands import Decide, notices
from node.features.moderation.decision_messages import NO_REASON, REASON_MAX, Decision, Item
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import Limit
from node.social.findings import USER
from node.social.hiding import LIMIT, SUSPEND
from node.social.keys import BlockKey, MuteKey, UserKey
from node.social.records import BLOCKS, MUTED_BY, MUTES, USERS, User
from node.social.visibility import is_remote, remote_among
from storage.ids import partition_of
from storage.rows import Reader

MOVES_MAX: Final = 5  # of a chain, that one `Move` follows
ASK_INTERVAL_S: Final = 300.0  # between two fetches of a restricted account that another names as its alias
ASK_TIMEOUT_S: Final = 4.0  # for all of them, while the sender of an activity waits
_SANCTIONS: Final = frozenset({LIMIT, SUSPEND})

log = get_logger("federation")


class Moves:
    def __init__(self, node: Node, actors: Actors) -> None:
        self._node, self._actors = node, actors
        self._asked = Limit(1, ASK_INTERVAL_S, SERVERS_MAX)

    async def carry_over(self, old: int, new: int, *, with_sanctions: bool = True) -> None:
        """Restrict the new account of a confirmed move, and those to which that one has moved already."""
        inherited: frozenset[str] = frozenset()  # by `old` just now, because moves may overtake each other
        for _ in range(MOVES_MAX):
            since_ms = await self._carried_ms(old, new)
            sanctions = _SANCTIONS if with_sanctions and not since_ms else inherited
            inherited = await self._carry(old, new, since_ms, sanctions)
            moved = self._actors.by_id(new)
            later = moved and moved.account.moved_to and await self._actors.stored(moved.account.moved_to)
            if not moved or not later or moved.account.actor not in later.account.aliases:
                return
            old, new = new, later.user

    async def inherit(self, new: Remote) -> Remote:
        """Restrict an account like those that have moved to it, and return it. Some servers send a `Move`
        only to those of followers."""
        deadline = trio.current_time() + ASK_TIMEOUT_S
        for alias in new.account.aliases:
            old = await self._actors.stored(alias)
            if old is None or old.user == new.user:
                continue
            since_ms = await self._carried_ms(old.user, new.user)
            sanctions = frozenset() if since_ms else _SANCTIONS
            with self._node.database.read() as rows:
                is_restricted = any(self._restrictions(rows, old.user, new.user, since_ms, sanctions))
            # A move is remembered even without restrictions, so that later sanctions stay behind.
            is_first = not since_ms and old.account.moved_to == new.account.actor
            if is_first or (is_restricted and (since_ms or await self._has_moved(old, new, deadline))):
                await self._carry(old.user, new.user, since_ms, sanctions)
                new = self._actors.by_id(new.user) or new
        return new

    async def _has_moved(self, old: Remote, new: Remote, deadline: float) -> bool:
        if self._asked.take(f"{old.user} {new.user}", now_s()).allowed:
            try:
                with trio.fail_at(deadline):
                    current = await self._actors.fetch(old.account.actor, Budget())
                return current.user == old.user and current.account.moved_to == new.account.actor
            except (Malformed, Unreachable, Problem, Refused, trio.TooSlowError) as error:
                log.debug("move_not_confirmed", reason=str(error))
        return False

    async def _carried_ms(self, old: int, new: int) -> int:
        """Return when restrictions were last carried over, or 0."""
        entry = await self._actors.known(_name_of(old, new))
        return entry.at_ms if entry else 0

    async def _carry(self, old: int, new: int, since_ms: int, sanctions: frozenset[str]) -> frozenset[str]:
        """Return those of the `sanctions` that the new account has got."""
        database, mark = self._node.database, self._actors.mark(_name_of(old, new))
        await database.require_current(partition_of(old), partition_of(new))
        with database.read() as rows:
            restrictions = list(self._restrictions(rows, old, new, since_ms, sanctions))
        for user, command in restrictions:  # if this is interrupted, the next attempt does the rest
            await self._restrict(user, command)
        await database.do(mark.partition, Remember(mark.digest, MOVE, new, old), grows=False)
        await database.require_visible(mark.partition, partition_of(new))
        return frozenset(
            command.content.actions[0] for _, command in restrictions if isinstance(command, Decide)
        )

    def _restrictions(
        self, rows: Reader, old: int, new: int, since_ms: int, sanctions: frozenset[str]
    ) -> Iterator[tuple[int, msgspec.Struct]]:
        """Yield the commands for these sanctions, and for the blocks and mutes since that time, which the new
        account lacks, each with the user in whose partition it runs."""
        before, after = USERS.get(rows, UserKey(old)), USERS.get(rows, UserKey(new))
        if before is None or after is None:
            return
        for action in sorted(sanctions & (_sanctions(before) - _sanctions(after))):
            decided = (notice for _, notice in notices(rows, old) if not notice.undone_ms)
            notice = next((notice for notice in decided if action in notice.actions), None)
            reason = f"@{before.username}: {notice.reason if notice else NO_REASON}"[:REASON_MAX]
            by, items = notice.by if notice else 0, (Item(USER, new),)
            decision = Decision((action,), items, reason, by, 0, appeal_ms(self._node))
            yield new, Decide(new, decision, as_admin=False)
        for key, block in BLOCKS.scan(rows, old):
            if block.by_user and block.since_ms >= since_ms and key.other != new and is_remote(before):
                carried = BLOCKS.get(rows, BlockKey(new, key.other))
                if not (carried and carried.by_user):
                    yield new, BlockUser(new, key.other)
            if block.by_other and key.other != new and not remote_among(rows, [key.other]):
                own, carried = (BLOCKS.get(rows, BlockKey(key.other, user)) for user in (old, new))
                if own and own.since_ms >= since_ms and not (carried and carried.by_user):
                    yield key.other, BlockUser(key.other, new)
        for muted_by, _ in MUTED_BY.scan(rows, old):
            member = muted_by.viewer
            mute, has_new = MUTES.get(rows, MuteKey(member, old)), MUTES.has(rows, MuteKey(member, new))
            if mute and mute.since_ms >= since_ms and member != new and not has_new:
                yield member, MuteUser(member, new)

    async def _restrict(self, user: int, command: msgspec.Struct) -> None:
        caller = Caller.on_behalf_of(self._node, user)
        try:
            await caller.do(caller.home, command, Any, grows=False, delivered_to=ALL_DESTINATIONS)
        except (Refused, Problem) as error:  # for example, the member mutes too many people
            if is_temporary(error):
                raise
            log.info("restriction_not_moved", user=user, reason=str(error))


def _name_of(old: int, new: int) -> str:
    return f"{MOVE} {old} {new}"


def _sanctions(account: User) -> set[str]:
    """Return what moderators have decided. The rule for a server stays with that server."""
    in_force = {SUSPEND: account.state == "suspended", LIMIT: account.more and account.more.limited}
    return {action for action, is_in_force in in_force.items() if is_in_force}
