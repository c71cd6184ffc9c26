"""Remembers which servers may have something of a local account, so that edits and deletions reach them.

There is no row per post. `RemoteFollower.at_ms` says up to when the account's posts and comments may have
reached the remote account's server, and is only written again for a newer one.
"""

from node.features.federation import policy
from node.features.federation.actor_actions import Remote
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.addresses import Own
from node.features.federation.delivery_commands import NoteAcquaintance, NoteRecipient
from node.features.federation.rows import REMOTE_FOLLOWERS, RemoteAccount, RemoteFollowerKey
from node.runtime.database import Database
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.social.keys import CommentKey, CommentPostKey, PostKey
from node.social.records import COMMENT_POSTS, COMMENTS, POSTS
from storage.ids import partition_of, time_of


async def note_copy(node: Node, keys: ActorKeys, holder: Remote, own: Own, until_ms: int = 0) -> bool:
    """Note that the holder's server has a post, comment or profile, and its author's items up to a time.
    Returns whether that is new."""
    is_new = False
    for user, item_ms in await _owners_of(node, own) if partition_of(own.id) < node.partitions else ():
        await keys.public_key(user)  # only accounts with a key send deletions
        is_new |= await acquaint(node.database, user, holder.user, holder.account, max(item_ms, until_ms))
    return is_new


async def _owners_of(node: Node, own: Own) -> list[tuple[int, int]]:
    """Return the federating authors of a post, or of a comment and its post, each with the item's time."""
    await node.database.require_current(partition_of(own.id))
    with node.database.read() as rows:
        owners = [(own.id, 0)] if own.kind == "user" else []
        of = COMMENT_POSTS.get(rows, CommentPostKey(own.id)) if own.kind == "comment" else None
        post_id = of.post if of else own.id
        if of and (comment := COMMENTS.get(rows, CommentKey(post_id, own.id))):
            owners.append((comment.author, time_of(own.id)))
        if post := POSTS.get(rows, PostKey(post_id)):
            owners.append((post.author, time_of(post_id)))
        return [owner for owner in owners if policy.federating(rows, node.site.view(), owner[0])]


async def acquaint(database: Database, user: int, viewer: int, account: RemoteAccount, item_ms: int) -> bool:
    """Note that the viewer's server has a post or comment of the user from that time; with 0, only the
    profile. Returns whether that is new."""
    home, inbox = partition_of(user), account.shared_inbox or account.inbox
    with database.read() as rows:
        noted = REMOTE_FOLLOWERS.get(rows, RemoteFollowerKey(home, user, viewer))
    can_update = database.level >= Level.PHOTO_APPROVALS
    if noted is not None and (not can_update or (noted.at_ms >= item_ms and noted.inbox == inbox)):
        return False
    note = NoteRecipient(user, viewer, account.actor, inbox)
    await database.do(home, NoteAcquaintance(note, item_ms) if can_update else note, grows=False)
    await database.require_visible(home)
    return True
