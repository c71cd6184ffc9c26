"""Lets the latest action of a remote account win, in whatever order its activities arrive.

`order_commands.py` has the rules. Some servers use an id again, and such an activity looks like a repetition.
So a repeated `Block` counts even with a date, and its repeated `Undo` does not.

Below level 11, follows, likes, reposts and blocks count as they arrive.
"""

import re
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

import trio
from msgspec.structs import replace

from cluster.clock import now_ms, now_s
from cluster.partition.keys import STREAMS, StreamKey
from node.features.blocks import actions as blocks
from node.features.comments.actions import like_comment
from node.features.federation import parsing
from node.features.federation.actor_actions import Actors, Remote
from node.features.federation.addresses import host_of, registered_domain
from node.features.federation.client import SERVERS_MAX, Budget, Client, Unreachable
from node.features.federation.delivery_commands import SENT, SentKey
from node.features.federation.object_commands import OBJECTS, Remember
from node.features.federation.order_commands import (
    EDIT,
    LATEST_ACTIONS,
    REPEATED_MS,
    UNDONE,
    EndLike,
    LatestActionKey,
    NoteAction,
)
from node.features.federation.parsing import Json, Malformed
from node.features.federation.rows import BLOCK, FOLLOW, LIKE, REPOST, Known, Mark, known, remote_object
from node.features.feeds import repost_actions
from node.features.feeds.repost_commands import has_reposted
from node.features.follows import actions as follows
from node.features.follows.edges import FollowState, follow_state
from node.features.posts import actions as posts
from node.features.posts.comment_mark_rows import COMMENT_LIKES_GIVEN, CommentLikeGivenKey
from node.runtime.caller import Caller
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.rate_limits import Limit
from node.social import changes
from node.social.feature_levels import Level
from node.social.keys import BlockKey, CommentPostKey, LikeKey
from node.social.people import rfc3339
from node.social.records import BLOCKS, COMMENT_POSTS, LIKES
from node.social.validation import DAY_MS
from storage.ids import partition_of
from storage.rows import Reader

# Some servers date their edits to the second, and some not at all. Such edits count as the milliseconds after
# that second, or after the publication.
TIED_MS_MAX: Final = 100
_PROFILE_UPDATE: Final = re.compile(r"#updates/([0-9]{10})$")
_ENDINGS: Final = {FOLLOW: follows.unfollow, REPOST: repost_actions.undo_repost, BLOCK: blocks.unblock}

log = get_logger("federation")


class Incoming(NamedTuple):
    """An activity that its actor has signed."""

    json: Json
    sender: Remote
    caller: Caller
    budget: Budget

    @property
    def subject(self) -> str:
        return parsing.id_of(self.json.get("object"))

    @property
    def embedded(self) -> Json:
        return parsing.first_object(self.json.get("object"))

    @property
    def published_ms(self) -> int:
        return parsing.time_ms(self.json.get("published"))


class Order:
    def __init__(self, node: Node, client: Client, actors: Actors) -> None:
        self._node, self._client, self._actors = node, client, actors
        self._remembered = Limit(node.settings.federation.objects_per_day, DAY_MS / 1000, SERVERS_MAX)
        self._ordered = Limit(node.settings.federation.objects_per_day, DAY_MS / 1000, SERVERS_MAX)
        self._locks: WeakValueDictionary[tuple[int, int], trio.Lock] = WeakValueDictionary()

    def may_remember(self, url: str) -> bool:
        """Count a row that only remembers an id against the limit of its server."""
        return self._remembered.take(registered_domain(host_of(url)), now_s()).allowed

    @property
    def _is_kept(self) -> bool:
        return self._node.database.level >= Level.VERSION_1_1

    def _digest(self, incoming: Incoming, identifier: str) -> bytes:
        return self._actors.mark(f"{incoming.sender.user} {identifier}").digest if identifier else b""

    async def _note(self, incoming: Incoming, action: NoteAction) -> bool:
        if not self._is_kept:
            return True
        domain = registered_domain(host_of(incoming.sender.account.actor))
        if not self._ordered.take(domain, now_s()).allowed:
            log.debug("order_not_kept", server=domain)
            return True
        return await incoming.caller.do(incoming.caller.home, action, bool, early=True, grows=False)

    async def _noted(self, caller: Caller, digest: bytes) -> Known | None:
        await self._node.database.require_current(caller.home)
        with self._node.database.read() as rows:
            return known(rows, Mark(caller.home, digest)) if digest else None

    # --- follows, likes, reposts and blocks --------------------------------------------------------------
    async def do(
        self, incoming: Incoming, kind: str, target: int, act: Callable[[], Awaitable[object]]
    ) -> None:
        """Call `act`, unless the sender has undone or replaced this activity."""
        caller, identifier = incoming.caller, parsing.id_of(incoming.json)
        action = NoteAction(
            caller.user, kind, target, self._digest(incoming, identifier), incoming.published_ms
        )
        async with self._locks.setdefault((caller.user, target), trio.Lock()):
            if kind == BLOCK and await self._blocks_again(caller, action):
                action = replace(action, digest=b"", published_ms=0)  # its date may be in use again, too
            if not await self._note(incoming, action):
                return
            await act()
            if not self._is_kept:
                if identifier and self.may_remember(identifier):
                    mark = self._actors.mark(identifier)
                    await caller.do(
                        mark.partition, Remember(mark.digest, kind, caller.user, target), early=True
                    )
            elif not self._node.database.is_single_node:  # the `Undo` may have reached another node meanwhile
                entry = await self._noted(caller, action.digest)
                if (
                    entry is not None
                    and entry.kind.startswith(UNDONE)
                    and self._latest(action) == action.digest
                ):
                    await self._end(caller, kind, target)

    async def undo(self, incoming: Incoming, kind: str, target: int) -> None:
        """End the sender's action. Without a target, the undone id must name it."""
        caller, digest = incoming.caller, self._digest(incoming, incoming.subject)
        published_ms = max(incoming.published_ms, parsing.time_ms(incoming.embedded.get("published")))
        if not target:
            kind, target = await self._named(incoming, digest)
        if target:
            action = NoteAction(caller.user, kind, target, digest, published_ms, is_undo=True)
            async with self._locks.setdefault((caller.user, target), trio.Lock()):
                if kind == BLOCK:
                    await self._unblock(incoming, action)
                    return
                if await self._is_forgotten(caller, action):  # Otherwise, the next passes for overtaken.
                    await self._note(incoming, replace(action, published_ms=0, is_undo=False))
                if await self._note(incoming, action):
                    await self._end(caller, kind, target)

    async def _is_forgotten(self, caller: Caller, action: NoteAction) -> bool:
        """Return whether the action is in force, but so old that its activity is no longer known."""
        sender, target, database = action.sender, action.target, self._node.database
        entry = await self._noted(caller, action.digest)
        if not action.digest or (entry and entry.items) or self._latest(action) not in (b"", action.digest):
            return False
        await database.require_current(partition_of(target))
        with database.read() as rows:
            if action.kind == FOLLOW:
                return follow_state(rows, target, sender) is not FollowState.NOTHING
            if action.kind == REPOST:
                return has_reposted(rows, sender, target)
            return LIKES.has(rows, LikeKey(target, sender)) or COMMENT_LIKES_GIVEN.has(
                rows, CommentLikeGivenKey(sender, target)
            )

    async def _blocks_again(self, caller: Caller, action: NoteAction) -> bool:
        """Return whether a `Block` with this id has arrived before, and the target is not blocked now."""
        entry = await self._noted(caller, action.digest)
        with self._node.database.read() as rows:
            block = BLOCKS.get(rows, BlockKey(caller.user, action.target))
        return bool(entry and entry.items) and not (block and block.by_user)

    async def _unblock(self, incoming: Incoming, action: NoteAction) -> None:
        """Carry out the `Undo` of a block, unless the same one has ended a block lately."""
        caller, identifier = incoming.caller, parsing.id_of(incoming.json)
        own = identifier and f"{identifier} {incoming.subject} {action.target} {action.published_ms}"
        digest = self._digest(incoming, own)
        earlier = await self._noted(caller, digest)
        is_repeat = earlier is not None and now_ms() < earlier.at_ms + REPEATED_MS
        if not is_repeat and await self._note(incoming, action):
            await self._end(caller, BLOCK, action.target)
            await self._note(incoming, NoteAction(caller.user, "", 0, digest, 0, is_undo=True))

    async def _named(self, incoming: Incoming, digest: bytes) -> tuple[str, int]:
        """Return kind and target of an undone id. It is marked first, in case its activity is under way."""
        caller = incoming.caller
        if not digest:
            return "", 0
        await self._note(incoming, NoteAction(caller.user, "", 0, digest, 0, is_undo=True))
        entry = await self._noted(caller, digest)
        if entry is None or not entry.items:
            entry = await self._actors.known(incoming.subject)  # remembered below level 11
        if entry is None or not entry.items or entry.author != caller.user:
            return "", 0
        return entry.kind.removeprefix(UNDONE), entry.items[0][0]

    def _latest(self, action: NoteAction) -> bytes:
        key = LatestActionKey(partition_of(action.sender), action.sender, action.target, action.kind)
        with self._node.database.read() as rows:
            latest = LATEST_ACTIONS.get(rows, key)
        return latest.digest if latest else b""

    async def _end(self, caller: Caller, kind: str, target: int) -> None:
        if kind == LIKE:
            with self._node.database.read() as rows:
                is_comment = COMMENT_POSTS.has(rows, CommentPostKey(target))
            if is_comment:
                await like_comment(caller, target, is_liked=False)
            elif self._is_kept:
                await caller.do(partition_of(target), EndLike(caller.user, target), grows=False)
            else:
                await posts.unlike(caller, target)
        elif kind in _ENDINGS:
            await _ENDINGS[kind](caller, target)

    # --- edits -----------------------------------------------------------------------------------------
    async def is_latest_profile(self, incoming: Incoming) -> bool:
        """Few actors have a date, so this goes by the activity. Mastodon's has the time in its id."""
        user, identifier = incoming.sender.user, parsing.id_of(incoming.json)
        numbered = _PROFILE_UPDATE.search(identifier)
        date_ms = incoming.published_ms or (int(numbered[1]) * 1000 if numbered else 0)
        return await self._note(
            incoming, NoteAction(user, EDIT, user, self._digest(incoming, identifier), date_ms)
        )

    async def note_first_version(self, incoming: Incoming, note: Json) -> None:
        digest = self._digest(incoming, _version(note))
        await self._note(incoming, NoteAction(incoming.sender.user, EDIT, 0, digest, 0))

    async def dated(self, incoming: Incoming, note: Json) -> Json | None:
        """Return the note of an `Update` with a date that orders it; None if it is outdated. Where dates do
        not decide, a version loses if it was replaced before, or if its server still has the stored one."""
        published_ms, named_ms = (parsing.time_ms(note.get(name)) for name in ("published", "updated"))
        date_ms, sent = (
            named_ms or max(published_ms, incoming.published_ms),
            self._digest(incoming, _version(note)),
        )
        item, stored_ms = await self._stored(incoming)
        action = NoteAction(incoming.sender.user, EDIT, item, sent, now_ms())
        is_repeat = await self._noted(incoming.caller, sent) is not None
        if stored_ms > date_ms or (is_repeat and not named_ms):
            served = await self._served(incoming)
            if parsing.time_ms(served.get("updated")) > named_ms:
                return served
            present = self._digest(incoming, _version(served))
            if named_ms % 1000 or stored_ms >= date_ms + TIED_MS_MAX:  # its date is earlier
                is_outdated = bool(named_ms) or is_repeat or sent != present or not self._is_kept
            else:
                latest = self._latest(action)
                is_outdated = sent not in (present, latest) and (is_repeat or present == latest)
            if is_outdated:
                return None
        await self._note(incoming, action)
        return {**note, "updated": rfc3339(max(date_ms, stored_ms + 1))}

    async def _stored(self, incoming: Incoming) -> tuple[int, int]:
        """Return the item that an `Update` names, and the date of its version."""
        entry = await self._actors.known(incoming.subject)
        if entry is None or entry.kind not in OBJECTS:
            return 0, 0
        item = entry.items[0][0]
        await self._node.database.require_current(partition_of(item))
        with self._node.database.read() as rows:
            origin = remote_object(rows, item)
        return item, origin.updated_ms if origin else 0

    async def _served(self, incoming: Incoming) -> Json:
        try:
            return await self._client.fetch(incoming.subject, incoming.budget)
        except (Malformed, Unreachable) as error:
            log.debug("version_not_fetched", reason=str(error))
            return {}


def is_replaced_follow(rows: Reader, user: int, author: int, activity: str) -> bool:
    """Return whether the user has followed the author anew since the `Follow` whose id ends like this."""
    home, number = partition_of(author), activity.rpartition("-")[2]
    sent = SENT.get(rows, SentKey(home, author, user))
    if sent is None or number not in map(str, sent.offsets):
        return False
    later = (STREAMS.get(rows, StreamKey(home, offset)) for offset in sent.offsets if offset > int(number))
    return any(isinstance(changes.decode(record.body), changes.Followed) for record in later if record)


def _version(note: Json) -> str:
    texts = (parsing.natural(note, name) for name in ("content", "summary", "name"))
    return ascii((*texts, *map(note.get, ("id", "attachment", "sensitive", "location", "to", "cc"))))
