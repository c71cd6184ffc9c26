"""Liking and editing comments, and the switches of a post. The actions raise Refused and Problem."""

from msgspec.structs import replace

from cluster.partition.commands import Refused
from node.features.accounts import mention_reads
from node.features.album_access.actions import find_album
from node.features.album_access.reaction_rows import album_of_comment
from node.features.album_access.reads import find_open_post, open_comment
from node.features.checks.edit_locks import require_unlocked
from node.features.comments.commands import (
    EditComment,
    Edited,
    LikeComment,
    SetPostSwitches,
    UnlikeHiddenComment,
    no_comment,
)
from node.features.posts.actions import mentioned
from node.features.posts.comment_commands import COMMENT_MAX
from node.features.posts.comment_mark_rows import COMMENT_LIKES_GIVEN, CommentLikeGivenKey
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import require_opt_in, resolve_mentions
from node.social.audiences import InAlbum
from node.social.keys import CommentPostKey
from node.social.records import COMMENT_POSTS, Comment
from node.social.validation import is_blank
from node.social.visibility import account_access
from storage.ids import partition_of


async def like_comment(caller: Caller, comment_id: int, *, is_liked: bool) -> int:
    """Give or take back a like, and return the number of likes; 0 if the comment is hidden by now."""
    database, partition = caller.node.database, partition_of(comment_id)
    try:
        _, comment, album = await _find(caller, comment_id)
    except Refused:
        with database.read() as rows:
            if is_liked or not COMMENT_LIKES_GIVEN.has(rows, CommentLikeGivenKey(caller.user, comment_id)):
                raise
        unlike = UnlikeHiddenComment(caller.user, comment_id)
        await caller.do(partition, unlike, grows=False, delivered_to=caller.home)
        return 0
    if is_liked:
        caller.require_accepted_texts()
        with database.read() as rows:  # the post's partition does not know whom the comment's author blocks
            if not account_access(rows, comment.author, caller.user).account:
                raise no_comment(comment_id)
        require_opt_in(caller, user=comment.author)
    command = LikeComment(caller.user, comment_id, is_liked, album)
    likes = await caller.do(partition, command, int, grows=is_liked, delivered_to=caller.home)
    await database.visible(partition)
    return likes


async def edit_comment(caller: Caller, comment_id: int, text: str) -> tuple[Edited, bool]:
    """Return the new comment, and whether it is hidden until a moderator has read it."""
    if is_blank(text) or len(text) > COMMENT_MAX:
        raise Problem("invalid_field", f"text: want 1 to {COMMENT_MAX} characters")
    command = await caller.check(EditComment(caller.user, comment_id, text, None, ()))
    await require_unlocked(caller, (comment_id,))
    await resolve_mentions(caller, text)
    post_id, before, album = await _find(caller, comment_id)
    with caller.node.database.read() as rows:
        unlinked = mention_reads.in_comment(rows, caller.node.find_user, post_id, comment_id, before.text)
    command = replace(command, mentions=mentioned(caller.node, text, unlinked), album=album)
    edited = await caller.do(partition_of(comment_id), command, Edited, checked=command)
    await caller.node.database.require_visible(partition_of(comment_id))
    return edited, command.review is not None


async def _find(caller: Caller, comment_id: int) -> tuple[int, Comment, InAlbum | None]:
    """Return a comment that the caller may see, between its post and the album in which they see it."""
    database, user = caller.node.database, caller.user
    if partition_of(comment_id) >= caller.node.partitions:
        raise no_comment(comment_id)
    await database.require_current(partition_of(comment_id))
    with database.read() as rows:
        of = COMMENT_POSTS.get(rows, CommentPostKey(comment_id))
        is_in_album = of is not None and album_of_comment(rows, of.post, comment_id) is not None
    album = await find_album(caller, of.post, comment=comment_id) if of and is_in_album else None
    with database.read() as rows:
        comment = open_comment(rows, of.post, comment_id, user) if of else None
        if of is None or comment is None or find_open_post(rows, of.post, user) is None:
            raise no_comment(comment_id)
    return of.post, comment, album


async def set_switches(
    caller: Caller, post: int, *, comments_off: bool | None = None, reposts_off: bool | None = None
) -> None:
    await caller.do(partition_of(post), SetPostSwitches(caller.user, post, comments_off, reposts_off))
    await caller.node.database.visible(partition_of(post))
