"""Liking and editing comments, and the switches of a post. The actions raise Refused and Problem."""

from node.features.accounts import mention_reads
from node.features.checks.edit_locks import require_unlocked
from node.features.checks.publishing import before_publishing
from node.features.comments.commands import (
    EditComment,
    Edited,
    LikeComment,
    SetPostSwitches,
    no_comment,
    require_comment,
)
from node.features.posts.actions import mentioned
from node.features.posts.comment_commands import COMMENT_MAX
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import require_opt_in, resolve_mentions
from node.social.validation import is_blank
from node.social.visibility import account_access
from storage.ids import partition_of


async def like_comment(caller: Caller, comment_id: int, *, is_liked: bool) -> int:
    """Give or take back a like, and return the number of likes."""
    database, partition = caller.node.database, partition_of(comment_id)
    if is_liked:
        caller.require_accepted_texts()
        await database.require_current(partition)
        with database.read() as rows:  # the post's partition does not know whom the comment's author blocks
            _, _, comment = require_comment(rows, comment_id, caller.user)
            if not account_access(rows, comment.author, caller.user).account:
                raise no_comment(comment_id)
        require_opt_in(caller, user=comment.author)
    command = LikeComment(caller.user, comment_id, is_liked)
    likes = await caller.do(partition, command, int, grows=is_liked, delivered_to=caller.home)
    await database.visible(partition)
    return likes


async def edit_comment(caller: Caller, comment_id: int, text: str) -> tuple[Edited, bool]:
    """Return the new comment, and whether it is hidden until a moderator has read it."""
    if is_blank(text) or len(text) > COMMENT_MAX:
        raise Problem("invalid_field", f"text: want 1 to {COMMENT_MAX} characters")
    review = await before_publishing(caller, "", text)
    await require_unlocked(caller, (comment_id,))
    await resolve_mentions(caller, text)
    people = mentioned(caller.node, text, await _unlinked_before(caller, comment_id, text))
    command = EditComment(caller.user, comment_id, text, review, people)
    edited = await caller.do(partition_of(comment_id), command, Edited)
    await caller.node.database.require_visible(partition_of(comment_id))
    return edited, review is not None


async def _unlinked_before(caller: Caller, comment_id: int, text: str) -> tuple[str, ...]:
    """Return the unlinked names of a comment that is about to get this text."""
    node = caller.node
    if not mention_reads.names_in(text) or partition_of(comment_id) >= node.partitions:
        return ()
    await node.database.require_current(partition_of(comment_id))
    with node.database.read() as rows:
        post_id, _, comment = require_comment(rows, comment_id, caller.user)
        return mention_reads.in_comment(rows, node.find_user, post_id, comment_id, comment.text)


async def set_switches(
    caller: Caller, post: int, *, comments_off: bool | None = None, reposts_off: bool | None = None
) -> None:
    await caller.do(partition_of(post), SetPostSwitches(caller.user, post, comments_off, reposts_off))
    await caller.node.database.visible(partition_of(post))
