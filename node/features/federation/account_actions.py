"""Opting in and out, aliases, and moving an account. The methods raise Problem and Refused."""

from collections.abc import Sequence

from node.features.federation import policy
from node.features.federation.account_commands import ChooseFederation, MoveAccount
from node.features.federation.actor_actions import Actors
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.client import Budget, Unreachable
from node.features.federation.lookup_actions import Lookups
from node.features.federation.move_actions import Moves
from node.features.federation.parsing import Malformed
from node.features.federation.rows import local_actor, remote_account
from node.features.sign_in.session_actions import Sessions
from node.runtime.caller import Caller, is_recent
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.remote_lookup import OPT_IN, STAYS_HERE
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import stays_here
from storage.ids import partition_of


class Accounts:
    def __init__(self, node: Node, keys: ActorKeys, actors: Actors, lookups: Lookups, moves: Moves) -> None:
        self._node, self._keys, self._actors, self._lookups = node, keys, actors, lookups
        self._moves = moves

    async def choose(self, caller: Caller, federates: bool | None, aliases: Sequence[str] | None) -> None:
        """`aliases`: handles or addresses of the accounts that may move to this one."""
        caller.require_session()
        with self._node.database.read() as rows:
            present = local_actor(rows, caller.user).aliases
        ids = [
            alias if alias in present else (await self._find(caller, "aliases", alias))[1]
            for alias in aliases or ()
        ]
        command = ChooseFederation(
            caller.user, federates, None if aliases is None else tuple(dict.fromkeys(ids))
        )
        await caller.do(caller.home, command, retry=None, grows=bool(ids))
        await self._node.database.require_visible(caller.home)

    async def move(self, caller: Caller, target: str, password: str | None) -> None:
        """Send the followers to an account that names this one as an alias."""
        node = self._node
        caller.require_session()
        if password is not None:
            await node.get(Sessions).confirm_password(caller, password)
        elif not is_recent(node, caller.session):
            raise Problem("session_too_old", "to move your account, send your password or sign in again")
        site = node.site.view()
        with node.database.read() as rows:
            if policy.federating(rows, site, caller.user) is None:
                account = USERS.get(rows, UserKey(caller.user))
                raise Problem("conflict", STAYS_HERE if stays_here(account) else OPT_IN)
        addresses, (successor, url) = policy.addresses_of(site), await self._find(caller, "target", target)
        aliases, moved_to = await self._current(successor, url)
        if addresses.actor(caller.user) not in aliases:
            raise Problem(
                "invalid_field", "target: first add this account as an alias in the new one's settings"
            )
        if moved_to:
            raise Problem("invalid_field", "target: that account has moved, too")
        await self._keys.public_key(caller.user)
        await self._moves.carry_over(caller.user, successor)
        since_ms = 0 if addresses.is_own(url) else site.federation_since_ms
        await caller.do(caller.home, MoveAccount(caller.user, url, successor, since_ms), retry=None)
        await node.database.require_visible(caller.home)

    async def cancel_move(self, caller: Caller) -> None:
        """Accept followers again. Those who have moved do not come back."""
        caller.require_session()
        await caller.do(caller.home, MoveAccount(caller.user, "", 0, 0), retry=None, grows=False)
        await self._node.database.require_visible(caller.home)

    async def _find(self, caller: Caller, field: str, text: str) -> tuple[int, str]:
        """Return another account and its actor's id."""
        user, site = (await self._lookups.resolve(caller, text)).user, self._node.site.view()
        if user and user != caller.user and partition_of(user) < self._node.partitions:
            with self._node.database.read() as rows:
                if remote := remote_account(rows, user):
                    return user, remote.actor
                if policy.federating(rows, site, user):
                    return user, policy.addresses_of(site).actor(user)
        raise Problem("not_found", f"{field}: no other account was found for {text[:100]!r}; want name@host")

    async def _current(self, user: int, url: str) -> tuple[tuple[str, ...], str]:
        """Return the aliases of an account and where it has moved, as its server says now."""
        if policy.addresses_of(self._node.site.view()).is_own(url):
            await self._node.database.require_current(partition_of(user))
            with self._node.database.read() as rows:
                actor = local_actor(rows, user)
            return actor.aliases, actor.moved_to
        try:
            remote = await self._actors.fetch(url, Budget())
        except Unreachable as error:
            raise Problem("unavailable", f"the new server does not answer: {error}") from None
        except Malformed as error:
            raise Problem("not_found", f"target: {error}") from None
        if remote.user != user or not remote.is_active:
            raise Problem("not_found", "target: that account is not active")
        return remote.account.aliases, remote.account.moved_to
