"""Applies the rules for servers to their stored accounts, and lets unused remote rows expire. Each node does
that for the partitions that it leads."""

from collections.abc import AsyncIterator, Iterable
from itertools import islice
from typing import Final

import trio

from cluster.clock import now_ms
from cluster.members.meta_rows import SettingKey
from cluster.partition.keys import META_PARTITION
from cluster.raft.ready import LeaderStatus
from cluster.raft.roles import Role
from node.features.federation import policy
from node.features.federation.object_commands import OBJECTS
from node.features.federation.order_commands import LATEST_ACTIONS, ForgetActions
from node.features.federation.rows import (
    ACTOR,
    BLOCK,
    COMMENT,
    FOLLOW,
    KNOWN,
    MESSAGE,
    MOVE,
    REMOTE_ACCOUNTS,
    REMOTE_OBJECTS,
    Known,
    RemoteObject,
    ServerRuleKey,
    remote_account,
    remote_object,
)
from node.features.federation.upkeep_commands import (
    ExpireAccount,
    ExpireObject,
    ForgetKnown,
    KeepPost,
    SetStanding,
    is_unused,
)
from node.features.posts.reposter_rows import reposters_of
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.supervision import Skipped
from node.social.conversation_rows import MESSAGES_SENT, MessageKey
from node.social.keys import SITE_PARTITION, CommentPostKey, PostKey, UserKey
from node.social.records import COMMENT_POSTS, COMMENTS, LIKES, POSTS, USERS
from node.social.validation import DAY_MS
from storage.ids import partition_of, time_of
from storage.keys import Key
from storage.rows import Reader, Table

PAGE_ROWS: Final = 200  # that are read without letting other tasks run
REACTIONS_READ_MAX: Final = 1000  # of a post, in search of a member's
EXPIRY_INTERVAL_S_MAX: Final = 6 * 3600.0
ROUNDS_PER_PERIOD: Final = 4  # of `federation.keep_days`, at least


async def pages[K: Key, V](
    node: Node, table: Table[K, V], partition: int
) -> AsyncIterator[list[tuple[K, V]]]:
    """Yield all rows that a table has in a partition."""
    beyond: K | None = None
    while True:
        with node.database.read() as rows:
            page = list(islice(table.scan(rows, partition, beyond=beyond), PAGE_ROWS))
        if not page:
            return
        yield page
        beyond = page[-1][0]
        await trio.lowlevel.checkpoint()


class Upkeep:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._unchecked = set(range(node.partitions))  # whose accounts may have an old standing
        self._woken = trio.Event()
        node.engine.on_rows(self._rules_changed, ServerRuleKey.KIND, SettingKey.KIND)
        node.engine.on_leader_status(self._leader_changed)

    def _rules_changed(self, keys: Iterable[bytes]) -> None:
        if any(key[2] == ServerRuleKey.KIND or b"site.federation" in key for key in keys):
            self._unchecked.update(range(self._node.partitions))
            self._woken.set()

    def _leader_changed(self, partition: int, status: LeaderStatus) -> None:
        if status.role is Role.LEADER and partition != META_PARTITION:
            self._unchecked.add(partition)
            self._woken.set()

    async def keep(self, caller: Caller, post: int) -> None:
        with self._node.database.read() as rows:
            origin = remote_object(rows, post)
        if origin is not None and not origin.is_saved:
            await caller.do(partition_of(post), KeepPost(post), retry=None)

    # --- standings -------------------------------------------------------------------------------------
    async def follow_rules(self) -> None:
        while True:
            self._woken = trio.Event()
            if led := list(filter(self._node.engine.leads, self._unchecked)):
                self._unchecked.difference_update(led)
                try:
                    await self.set_standings(led)
                except Exception:
                    self._unchecked.update(led)
                    raise
            await self._woken.wait()

    async def set_standings(self, partitions: Iterable[int]) -> None:
        """Give the remote accounts of these partitions the standing of their servers."""
        node = self._node
        await node.database.require_current(META_PARTITION, SITE_PARTITION)
        for partition in partitions:
            async for page in pages(node, REMOTE_ACCOUNTS, partition):
                with node.database.read() as rows:
                    site = node.site.view()
                    standings = {
                        key.user: policy.standing_of_account(rows, site, account) for key, account in page
                    }
                    users = USERS.get_many(rows, [UserKey(key.user) for key, _ in page])
                for key, user in users.items():
                    if user.more and user.more.standing != (standing := standings[key.user]):
                        await node.database.do(partition, SetStanding(key.user, standing), grows=False)
            await node.database.visible(partition)

    # --- expiry ----------------------------------------------------------------------------------------
    async def expire_regularly(self) -> None:
        keep_ms = int(self._node.settings.federation.keep_days * DAY_MS)
        interval_s = min(EXPIRY_INTERVAL_S_MAX, keep_ms / 1000 / ROUNDS_PER_PERIOD)
        await trio.sleep(min(interval_s, 600))  # a node that restarts daily still gets its turn
        while True:
            for partition in filter(self._node.engine.leads, range(self._node.partitions)):
                with Skipped("federation upkeep").if_unavailable(partition):  # until the next round
                    await self.expire(partition, now_ms() - keep_ms)
                    await self.set_standings([partition])  # of accounts that came while a rule changed
            await trio.sleep(interval_s)

    async def expire(self, partition: int, before_ms: int) -> None:
        database = self._node.database
        async for objects in pages(self._node, REMOTE_OBJECTS, partition):
            old = [(key.item, origin) for key, origin in objects if time_of(key.item) < before_ms]
            for item, origin in old:
                command = None  # it stays if somebody's partition cannot be asked whether they use it
                with Skipped("federation upkeep").if_unavailable(partition), database.read() as rows:
                    command = _expiry_of(rows, item, origin)
                if command is not None:
                    await database.do(partition, command, grows=False)
        async for accounts in pages(self._node, REMOTE_ACCOUNTS, partition):
            with database.read() as rows:
                unused = [
                    key.user
                    for key, account in accounts
                    if account.fetched_ms < before_ms and is_unused(rows, key.user)
                ]
            for user in unused:
                await database.do(partition, ExpireAccount(user, before_ms), grows=False)
        async for entries in pages(self._node, KNOWN, partition):
            with database.read() as rows:
                digests = tuple(
                    key.digest
                    for key, entry in entries
                    if entry.at_ms < before_ms and not _names_something(rows, entry)
                )
            if digests:
                await database.do(partition, ForgetKnown(digests, before_ms), grows=False)
        async for actions in pages(self._node, LATEST_ACTIONS, partition):
            settled = [
                (key.sender, key.target, key.action) for key, latest in actions if latest.at_ms < before_ms
            ]
            if settled:
                await database.do(partition, ForgetActions(tuple(settled), before_ms), grows=False)


def _expiry_of(rows: Reader, item: int, origin: RemoteObject) -> ExpireObject | None:
    """Comments and messages stay as long as their post or conversation; posts as long as a member uses
    them."""
    if origin.kind == COMMENT:
        return None if COMMENT_POSTS.has(rows, CommentPostKey(item)) else ExpireObject(item, (0, 0))
    if origin.kind == MESSAGE:
        message = MESSAGES_SENT.get(rows, MessageKey(origin.within, item))
        return None if message and not message.gone else ExpireObject(item, (0, 0))
    post = POSTS.get(rows, PostKey(item))
    if post is None:
        return ExpireObject(item, (0, 0))
    reposters = reposters_of(rows, item)
    people = {
        *(key.user for key, _ in islice(LIKES.scan(rows, item), REACTIONS_READ_MAX)),
        *(comment.author for _, comment in islice(COMMENTS.scan(rows, item), REACTIONS_READ_MAX)),
        *reposters.users,
    }
    is_used = origin.is_saved or max(post.likes, post.comments) > REACTIONS_READ_MAX
    is_used |= reposters.count > len(reposters.users)  # a member may be among the earlier ones
    if is_used or any(remote_account(rows, user) is None for user in people):
        return None
    return ExpireObject(item, (post.likes, post.comments))


def _names_something(rows: Reader, entry: Known) -> bool:
    if entry.kind in OBJECTS:
        return any(remote_object(rows, item) for item, _ in entry.items)
    if entry.kind == MOVE:
        return remote_account(rows, entry.items[0][0]) is not None
    return entry.kind in (ACTOR, FOLLOW, BLOCK) and remote_account(rows, entry.author) is not None
