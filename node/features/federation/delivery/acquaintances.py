"""Remembers which servers may have something of a local account, so that edits and deletions reach them.

There is no row per post. `RemoteFollower.at_ms` says up to when the account's posts and comments may have
reached the remote account's server, and is only written again for a newer one.
"""

from typing import Final

from node.features.federation import policy
from node.features.federation.actor_actions import Remote
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.addresses import Own
from node.features.federation.delivery_commands import ACQUAINTANCES_MAX, NoteAcquaintances, NoteRecipient
from node.features.federation.rows import REMOTE_FOLLOWERS, RemoteAccount, RemoteFollower, RemoteFollowerKey
from node.runtime.database import Database
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.social.keys import CommentKey, CommentPostKey, PostKey
from node.social.records import COMMENT_POSTS, COMMENTS, FOLLOWING, POSTS
from storage.ids import partition_of, time_of

NOTED_KEPT: Final = 10_000


class Acquaintances:
    def __init__(self, node: Node, keys: ActorKeys) -> None:
        self._node, self._keys = node, keys
        # The written times by user and inbox, so that a server's other accounts need no rows.
        self._noted: dict[tuple[int, str], int] = {}

    async def note_copy(self, holder: Remote, own: Own, until_ms: int = 0) -> bool:
        """Note that the holder's server has a post, comment or profile, and its author's items up to a time.
        Returns whether that is new."""
        database, account, is_new = self._node.database, holder.account, False
        if partition_of(own.id) >= self._node.partitions:
            return False
        if not (owners := self._owners_of(own)):
            await database.require_current(partition_of(own.id))
        for user, item_ms in owners or self._owners_of(own):
            pair, at_ms = (user, account.shared_inbox or account.inbox), max(item_ms, until_ms)
            if self._noted.get(pair, -1) < at_ms and self._federates(user):
                await self._keys.public_key(user)  # only accounts with a key send deletions
                is_new |= await acquaint(database, user, holder.user, account, at_ms)
                if len(self._noted) >= NOTED_KEPT:
                    self._noted.clear()
                self._noted[pair] = at_ms
        return is_new

    def _federates(self, user: int) -> bool:
        with self._node.database.read() as rows:
            return policy.federating(rows, self._node.site.view(), user) is not None

    def _owners_of(self, own: Own) -> list[tuple[int, int]]:
        """Return the authors of a post, or of a comment and its post, each with the item's time."""
        if own.kind == "user":
            return [(own.id, 0)]
        with self._node.database.read() as rows:
            of = COMMENT_POSTS.get(rows, CommentPostKey(own.id)) if own.kind == "comment" else None
            post_id = of.post if of else own.id
            comment = COMMENTS.get(rows, CommentKey(post_id, own.id)) if of else None
            items = (own.id, comment), (post_id, POSTS.get(rows, PostKey(post_id)))
        return [(row.author, time_of(item)) for item, row in items if row]


async def acquaint(database: Database, user: int, viewer: int, account: RemoteAccount, item_ms: int) -> bool:
    """Note that the viewer's server has a post or comment of the user from that time; with 0, only the
    profile. Returns whether that is new."""
    contact = RemoteFollower("", account.actor, account.shared_inbox or account.inbox, 0)
    return await acquaint_all(database, user, {viewer: contact}, item_ms)


async def acquaint_all(
    database: Database, user: int, contacts: dict[int, RemoteFollower], item_ms: int
) -> bool:
    home, can_update, notes = partition_of(user), database.level >= Level.VERSION_1_1, []
    keys = [RemoteFollowerKey(home, user, viewer) for viewer in contacts]
    with database.read() as rows:
        noted = REMOTE_FOLLOWERS.get_many(rows, keys)
    for key in keys:
        old, new = noted.get(key), contacts[key.viewer]
        if old is None or (can_update and (old.at_ms < item_ms or old.inbox != new.inbox)):
            notes.append(NoteRecipient(user, key.viewer, new.actor, new.inbox))
    starts = range(0, len(notes), ACQUAINTANCES_MAX)
    batches = [NoteAcquaintances(tuple(notes[at : at + ACQUAINTANCES_MAX]), item_ms) for at in starts]
    for command in batches if can_update else notes:
        await database.do(home, command, grows=False)
        await database.require_visible(home)
    return bool(notes)


async def note_new_inbox(database: Database, before: Remote, after: Remote) -> None:
    """Update the rows of the accounts that it follows. Others learn the inbox with its next activity."""
    if (before.account.inbox, before.account.shared_inbox) != (
        after.account.inbox,
        after.account.shared_inbox,
    ):
        with database.read() as rows:
            authors = [key.author for key, _ in FOLLOWING.scan(rows, after.user)]
        for author in authors:
            await acquaint(database, author, after.user, after.account, 0)
