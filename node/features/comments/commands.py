"""Likes and edits of comments, and the switches of a post. All commands go to the post's partition."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts.mention_rows import bind_mentions
from node.features.album_access.reaction_rows import comment_for, require_upload
from node.features.posts.comment_commands import (
    COMMENT_MAX,
    keep_audience,
    new_audience,
    require_open_comments,
)
from node.features.posts.comment_mark_rows import (
    COMMENT_LIKES,
    COMMENT_LIKES_GIVEN,
    NO_MARKS,
    CommentLikeGivenKey,
    CommentLikeKey,
    EndCommentLikes,
)
from node.features.posts.switch_rows import put_switches, switches_of
from node.social import changes, legal_copies, mentions, stored_notifications
from node.social.audiences import EVERYONE, ME, InAlbum
from node.social.findings import COMMENT, Review, report
from node.social.hiding import REVIEW
from node.social.keys import CommentKey, CommentPostKey, CountsKey, HeldCommentKey, PostKey
from node.social.legal_rows import CHANGED
from node.social.mark_rows import COMMENT_MARKS, CommentMarksKey
from node.social.media import check_text, replace
from node.social.published_texts import PublishedProse
from node.social.records import (
    COMMENT_POSTS,
    COMMENTS,
    COUNTS,
    HELD_COMMENTS,
    POSTS,
    Comment,
    HeldComment,
    Post,
    PostOf,
)
from node.social.state_machine import encode
from node.social.visibility import find_post, require_own_post
from storage.ids import partition_of
from storage.rows import PRESENT

LIKES_PER_PIECE: Final = 200  # three changes each


class LikeComment(msgspec.Struct, array_like=True, frozen=True, tag=1310):
    """Gives or takes back a like. Returns the number of likes. Refused `not_found`."""

    user: int
    comment: int
    is_liked: bool
    album: InAlbum | None = None


class UnlikeHiddenComment(msgspec.Struct, array_like=True, frozen=True, tag=3203):
    """Takes back the like of a comment that the user no longer sees."""

    user: int
    comment: int


class EditComment(msgspec.Struct, array_like=True, frozen=True, tag=1311):
    """Returns `Edited`. Refused `not_found`, `forbidden`, `invalid_field`."""

    author: int
    comment: int
    text: PublishedProse
    review: Review | None  # why a moderator must read it first
    mentions: tuple[int, ...]
    album: InAlbum | None = None


class Edited(msgspec.Struct, array_like=True, frozen=True):
    post: int
    comment: Comment


class SetPostSwitches(msgspec.Struct, array_like=True, frozen=True, tag=1312):
    """None leaves a switch as it is. Refused `not_found`, `forbidden`."""

    actor: int
    post: int
    comments_off: bool | None
    reposts_off: bool | None


class CommentLiked(msgspec.Struct, array_like=True, frozen=True, tag=1310):
    """Sent to the partition of the user who likes the comment, or no longer does."""

    user: int
    post: int
    comment: int
    is_liked: bool


class TakeBackCommentLike(msgspec.Struct, array_like=True, frozen=True, tag=1311):
    """Sent by the partition of a deleted account."""

    post: int
    comment: int
    user: int


def no_comment(comment_id: int) -> Refused:
    return Refused("not_found", f"there is no comment {comment_id}")


def require_comment(
    apply: Apply, comment_id: int, viewer: int, album: InAlbum | None
) -> tuple[int, Post, Comment]:
    """Return a comment that the viewer may see, after its post's id and row."""
    of = COMMENT_POSTS.get(apply, CommentPostKey(comment_id))
    if of is None:
        raise no_comment(comment_id)
    post = require_upload(apply, of.post, viewer, album) if album else find_post(apply, of.post, viewer)
    comment = comment_for(apply, of.post, comment_id, viewer, album)
    if post is None or comment is None:
        raise no_comment(comment_id)
    return of.post, post, comment


# --- edits and switches --------------------------------------------------------------------------------


def edit_comment(apply: Apply, command: EditComment, *, has_new_photos: bool = False) -> Edited:
    comment_id, author = command.comment, command.author
    post_id, post, before = require_comment(apply, comment_id, author, command.album)
    if before.author != author:
        raise Refused("forbidden", f"comment {comment_id} is not yours")
    require_open_comments(apply, post_id, post, author)
    check_text("text", command.text, COMMENT_MAX)
    after = replace(before, text=command.text)
    if after == before and not has_new_photos:
        return Edited(post_id, after)
    audience = new_audience(apply, post_id, post, ME if command.album else EVERYONE)
    keep_audience(apply, post_id, comment_id, author, audience, command.album)
    legal_copies.keep_comment(apply, post_id, post.author, comment_id, before, CHANGED)
    bind_mentions(apply, comment_id, before.text, after.text)
    key = CommentMarksKey(post_id, comment_id)
    COMMENT_MARKS.put(apply, key, replace(COMMENT_MARKS.get(apply, key) or NO_MARKS, edited_ms=apply.now))
    if command.review is None:
        COMMENTS.put(apply, CommentKey(post_id, comment_id), after)
        changes.announce(apply, changes.CommentEdited(post_id, comment_id))
        mentions.mention_more(apply, post_id, post.author, comment_id, author, command.mentions)
    else:
        COMMENTS.delete(apply, CommentKey(post_id, comment_id))
        HELD_COMMENTS.put(apply, HeldCommentKey(post_id, comment_id), HeldComment(after, REVIEW))
        POSTS.put(apply, PostKey(post_id), replace(post, comments=post.comments - 1))
        changes.announce(apply, changes.CommentWithdrawn(post.author, post_id, comment_id, author))
        report(apply, COMMENT, comment_id, author, command.review)
    return Edited(post_id, after)


def set_post_switches(apply: Apply, command: SetPostSwitches) -> None:
    require_own_post(apply, command.post, command.actor)
    switches = switches_of(apply, command.post)
    if command.comments_off is not None:
        switches = replace(switches, comments_off=command.comments_off)
    if command.reposts_off is not None:
        switches = replace(switches, reposts_off=command.reposts_off)
    put_switches(apply, command.post, switches)


# --- likes ---------------------------------------------------------------------------------------------


def like_comment(apply: Apply, command: LikeComment) -> int:
    user, comment_id = command.user, command.comment
    post_id, _, comment = require_comment(apply, comment_id, user, command.album)
    if _set_like(apply, CommentLikeKey(post_id, comment_id, user), command.is_liked):
        apply.send(partition_of(user), encode(CommentLiked(user, post_id, comment_id, command.is_liked)))
        changes.for_servers(apply, "like_comment" if command.is_liked else "unlike_comment", user, comment_id)
        if command.is_liked:
            stored_notifications.notify(
                apply, comment.author, "comment_like", by=user, post=post_id, subject=comment_id
            )
    return (COMMENT_MARKS.get(apply, CommentMarksKey(post_id, comment_id)) or NO_MARKS).likes


def unlike_hidden_comment(apply: Apply, command: UnlikeHiddenComment) -> None:
    user, comment_id = command.user, command.comment
    of = COMMENT_POSTS.get(apply, CommentPostKey(comment_id))
    if of and _set_like(apply, CommentLikeKey(of.post, comment_id, user), is_liked=False):
        apply.send(partition_of(user), encode(CommentLiked(user, of.post, comment_id, is_liked=False)))
        changes.for_servers(apply, "unlike_comment", user, comment_id)


def _set_like(apply: Apply, like: CommentLikeKey, is_liked: bool) -> bool:
    """Return whether this changed anything."""
    if COMMENT_LIKES.has(apply, like) == is_liked:
        return False
    if is_liked:
        COMMENT_LIKES.put(apply, like, PRESENT)
    else:
        COMMENT_LIKES.delete(apply, like)
        held = HELD_COMMENTS.get(apply, HeldCommentKey(like.post, like.comment))
        if comment := held.comment if held else COMMENTS.get(apply, CommentKey(like.post, like.comment)):
            stored_notifications.retract(
                apply, comment.author, "comment_like", by=like.user, subject=like.comment
            )
    key = CommentMarksKey(like.post, like.comment)
    marks = COMMENT_MARKS.get(apply, key)
    if marks is not None or is_liked:  # otherwise the comment was deleted, and its likes are about to be
        marks = marks or NO_MARKS
        COMMENT_MARKS.put(apply, key, replace(marks, likes=marks.likes + (1 if is_liked else -1)))
    return True


def comment_liked(apply: Apply, _: int, message: CommentLiked) -> None:
    key = CommentLikeGivenKey(message.user, message.comment)
    if not message.is_liked:
        COMMENT_LIKES_GIVEN.delete(apply, key)
    elif COUNTS.has(apply, CountsKey(message.user)):
        COMMENT_LIKES_GIVEN.put(apply, key, PostOf(message.post))
    else:
        apply.send(
            partition_of(message.post), encode(TakeBackCommentLike(message.post, key.comment, key.user))
        )


def take_back_comment_like(apply: Apply, _: int, message: TakeBackCommentLike) -> None:
    _set_like(apply, CommentLikeKey(message.post, message.comment, message.user), False)


def end_comment_likes(apply: Apply, work: EndCommentLikes) -> EndCommentLikes | None:
    piece = list(islice(COMMENT_LIKES.scan(apply, work.post, work.comment), LIKES_PER_PIECE))
    for key, _ in piece:
        COMMENT_LIKES.delete(apply, key)
        apply.send(partition_of(key.user), encode(CommentLiked(key.user, work.post, work.comment, False)))
    return work if len(piece) == LIKES_PER_PIECE else None


def delete_comment_likes_piece(apply: Apply, user: int, limit: int) -> bool:
    """Take back up to `limit` likes of a deleted account. Returns whether there were none."""
    piece = list(islice(COMMENT_LIKES_GIVEN.scan(apply, user), limit))
    for key, of in piece if apply.has_room(3 * len(piece)) else ():
        COMMENT_LIKES_GIVEN.delete(apply, key)
        apply.send(partition_of(of.post), encode(TakeBackCommentLike(of.post, key.comment, user)))
    return not piece


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    LikeComment: like_comment,
    UnlikeHiddenComment: unlike_hidden_comment,
    EditComment: edit_comment,
    SetPostSwitches: set_post_switches,
}
MESSAGES: Final[_Functions] = {CommentLiked: comment_liked, TakeBackCommentLike: take_back_comment_like}
WORK: Final[_Functions] = {EndCommentLikes: end_comment_likes}
