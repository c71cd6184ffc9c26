"""Comments: stored and counted in the post's partition; their author's partition keeps a row for each.

The post's partition mints a comment's id, so the partition follows from the id. The author's partition is
notified with `CommentMade` and `CommentGone`; if the author was deleted, it answers with `TakeBackComment`.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, ClassVar, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts.mention_rows import forget_mentions
from node.features.album_access.reaction_rows import (
    album_of_comment,
    comment_for,
    may_own_album,
    note_reaction,
    require_upload,
)
from node.features.posts.comment_mark_rows import EndCommentLikes, comment_marks
from node.features.posts.recall_commands import recall_comment, withdraw_from_commenters
from node.features.posts.switch_rows import ALL_ON, put_switches, switches_for
from node.social import changes, legal_copies, mentions, newcomers, stored_notifications
from node.social.album_uses import is_upload_in_album
from node.social.audiences import (
    COMMENT_AUDIENCES,
    EVERYONE,
    ME,
    CommentAudience,
    InAlbum,
    audience_of,
    checked_audience,
    narrowest,
)
from node.social.feature_levels import Level
from node.social.findings import COMMENT, Review, report
from node.social.hiding import REVIEW
from node.social.keys import (
    CommentAudienceKey,
    CommentKey,
    CommentMadeKey,
    CommentPostKey,
    CountsKey,
    HeldCommentKey,
    PostKey,
)
from node.social.mark_rows import COMMENT_MARKS, CommentMarksKey
from node.social.media import check_text, drop_photos
from node.social.post_states import REMOVED, is_deleted
from node.social.published_texts import PublishedProse
from node.social.records import (
    COMMENT_POSTS,
    COMMENTS,
    COMMENTS_MADE,
    COUNTS,
    HELD_COMMENTS,
    POSTS,
    Comment,
    HeldComment,
    Post,
    PostOf,
)
from node.social.state_machine import encode
from node.social.visibility import (
    addressed_comment,
    comment_audience,
    find_post,
    remote_among,
    reply_audience,
    require_published_post,
)
from storage.ids import partition_of

COMMENT_MAX: Final = 2200  # characters
HELD_PER_PIECE: Final = 60  # comments that a piece deletes if legal holds may need copies
# Changes that the deletion of one may make: its rows, a copy for each legal hold, and messages.
ROWS_PER_COMMENT: Final = 30 + mentions.ROWS_PER_COMMENT
MARK_ROWS: Final = 4  # further changes for a comment that was liked
NEEDS_ALBUM: Final = "a comment on an upload needs its album"  # or only its author would read it


class AddComment(msgspec.Struct, array_like=True, frozen=True, tag=170):
    """Sent to the post's partition. Returns `Added`. Refused `not_found`, `forbidden`, `conflict`,
    `invalid_field`."""

    author: int
    post: int
    text: PublishedProse
    review: Review | None = None  # why a moderator must read it first; only from `checks.LEVEL` on
    answers: int = 0  # the comment that it answers; only from `Level.CONVERSATIONS` on, like `mentions`
    mentions: tuple[int, ...] = ()
    # The widest audience that it may get, even if the post was opened since its author read it. Only from
    # `Level.VERSION_1_1` on.
    audience: str = EVERYONE
    is_unlisted: bool = False  # from the same level on. Replies to such a comment are unlisted, too
    album: InAlbum | None = None  # of a reply: that of the comment that it answers

    COUNTS_AS: ClassVar[str] = newcomers.COMMENTS


class Added(msgspec.Struct, array_like=True, frozen=True):
    comment: int
    created_ms: int
    first: int = 0  # the comment below which it is shown
    audience: str = EVERYONE


class DeleteComment(msgspec.Struct, array_like=True, frozen=True, tag=171):
    """Sent to the comment's partition by the author of the comment or the post. Refused `not_found`,
    `forbidden`."""

    actor: int
    comment: int


class DeleteAlbumComment(msgspec.Struct, array_like=True, frozen=True, tag=2850):
    """Sent to the comment's partition by the owner of the album in which it was written. Refused
    `not_found`."""

    actor: int
    comment: int
    album: int


class DeleteTakenAlbumComment(DeleteAlbumComment, frozen=True, tag=3089):
    """The same by an owner who took the album over from another partition."""


class CommentMade(msgspec.Struct, array_like=True, frozen=True, tag=170):
    author: int
    comment: int
    post: int


class CommentGone(msgspec.Struct, array_like=True, frozen=True, tag=171):
    author: int
    comment: int


class TakeBackComment(msgspec.Struct, array_like=True, frozen=True, tag=172):
    """Sent by the partition of a deleted author: deletes the comment."""

    post: int
    comment: int


def add_comment(apply: Apply, command: AddComment) -> Added | tuple[int, ...]:
    """Results are stored, so they lack the fields that older nodes would not write."""
    added = make_comment(apply, command)
    if added.audience == ME != command.audience and is_upload_in_album(apply, command.post):
        raise Refused("not_found", NEEDS_ALBUM)
    if apply.level < Level.CONVERSATIONS:
        return added.comment, added.created_ms
    return added if added.audience else (added.comment, added.created_ms, added.first)


def make_comment(apply: Apply, command: AddComment, *, has_photos: bool = False) -> Added:
    author, post_id = command.author, command.post
    if album := command.album:
        post = require_upload(apply, post_id, author, album)
    else:
        post = require_published_post(apply, post_id, author)
    require_open_comments(apply, post_id, post, author)
    if not (command.text or has_photos):
        raise Refused("invalid_field", f"text: empty, want 1 to {COMMENT_MAX} characters")
    check_text("text", command.text, COMMENT_MAX)
    if command.answers:
        if comment_for(apply, post_id, command.answers, author, album) is None:
            raise Refused("not_found", f"there is no comment {command.answers} under this post")
        album = album and _narrowed(album_of_comment(apply, post_id, command.answers), album)
    audience = new_audience(apply, post_id, post, command.audience, command.answers)
    comment_id = apply.mint()
    keep_audience(apply, post_id, comment_id, author, audience, album)
    note_reaction(apply, post_id, post, comment_id)
    if command.is_unlisted or (
        command.answers and comment_marks(apply, post_id, command.answers).is_unlisted
    ):
        change_marks(apply, post_id, comment_id, is_unlisted=True)
    comment = Comment(author, command.text, apply.now)
    COMMENT_POSTS.put(apply, CommentPostKey(comment_id), PostOf(post_id))
    first = mentions.link_comment(apply, post_id, comment_id, command.answers, command.mentions)
    if command.review is None:
        COMMENTS.put(apply, CommentKey(post_id, comment_id), comment)
        POSTS.put(apply, PostKey(post_id), msgspec.structs.replace(post, comments=post.comments + 1))
        changes.announce(apply, changes.Commented(post.author, post_id, comment_id, author))
        if command.answers or command.mentions:  # other comments spare the read
            mentions.notify_about_comment(apply, post_id, post.author, comment_id, author)
    else:
        HELD_COMMENTS.put(apply, HeldCommentKey(post_id, comment_id), HeldComment(comment, REVIEW))
        report(apply, COMMENT, comment_id, author, command.review)
    apply.send(partition_of(author), encode(CommentMade(author, comment_id, post_id)))
    return Added(comment_id, apply.now, first, audience)


def new_audience(apply: Apply, post_id: int, post: Post, widest: str, answers: int = 0) -> str:
    """Return the audience that a new comment keeps. Raises Refused `invalid_field`."""
    if apply.level < Level.VERSION_1_1 and not widest:
        return EVERYONE
    return narrowest(checked_audience(widest), reply_audience(apply, post_id, post, answers))


def keep_audience(
    apply: Apply, post_id: int, comment_id: int, writer: int, audience: str, album: InAlbum | None = None
) -> None:
    """Restrict a comment to this audience, unless it has a narrower one."""
    if audience:
        kept = narrowest(audience, comment_audience(apply, post_id, comment_id))
        row = CommentAudience(kept, writer, _narrowed(album_of_comment(apply, post_id, comment_id), album))
        COMMENT_AUDIENCES.put(apply, CommentAudienceKey(post_id, comment_id), row)


def _narrowed(earlier: InAlbum | None, present: InAlbum | None) -> InAlbum | None:
    if earlier and present:
        return InAlbum(earlier.id, narrowest(earlier.audience, present.audience))
    return earlier or present


def change_marks(apply: Apply, post_id: int, comment_id: int, **fields: Any) -> None:
    before = comment_marks(apply, post_id, comment_id)
    if (after := msgspec.structs.replace(before, **fields)) != before:
        COMMENT_MARKS.put(apply, CommentMarksKey(post_id, comment_id), after)


def require_open_comments(apply: Apply, post_id: int, post: Post, writer: int) -> None:
    """Authors on other servers can always continue their own threads."""
    if switches_for(apply, post_id, post.author, writer).comments_off and not (
        apply.level >= Level.VERSION_1_1 and writer == post.author and remote_among(apply, [writer])
    ):
        raise Refused("forbidden", "the author has turned off comments on this post")


def delete_comment(apply: Apply, command: DeleteComment) -> None:
    """Delete a comment. Its author may do so even if the post is hidden from them by now, or if moderators
    hide the comment."""
    absent = Refused("not_found", f"there is no comment {command.comment}")
    of = COMMENT_POSTS.get(apply, CommentPostKey(command.comment))
    if of is None:
        raise absent
    comment = addressed_comment(apply, of.post, command.comment, command.actor)
    post = POSTS.get(apply, PostKey(of.post))
    if post is None or is_deleted(post):
        raise absent
    if comment is None:
        held = HELD_COMMENTS.get(apply, HeldCommentKey(of.post, command.comment))
        if held is None or held.comment.author != command.actor or held.why == REMOVED:
            raise absent
        drop_held(apply, of.post, post.author, command.comment, held.comment)
        return
    if command.actor not in (comment.author, post.author):
        if find_post(apply, of.post, command.actor) is None:
            raise absent
        raise Refused("forbidden", f"comment {command.comment} is neither yours nor under a post of yours")
    delete_and_notify(apply, of.post, post, command.comment, comment)


def delete_album_comment(apply: Apply, command: DeleteAlbumComment) -> None:
    actor, album = command.actor, InAlbum(command.album, ME)
    of = COMMENT_POSTS.get(apply, CommentPostKey(command.comment))
    comment = comment_for(apply, of.post, command.comment, actor, album) if of else None
    is_taken_over = isinstance(command, DeleteTakenAlbumComment)
    if (
        of is None
        or comment is None
        or not may_own_album(apply, actor, album.id, is_taken_over=is_taken_over)
    ):
        raise Refused("not_found", f"there is no comment {command.comment}")
    delete_and_notify(apply, of.post, require_upload(apply, of.post, actor, album), command.comment, comment)


def delete_and_notify(apply: Apply, post_id: int, post: Post, comment_id: int, comment: Comment) -> None:
    """Delete a comment from its post, and notify its author's partition."""
    legal_copies.keep_comment(apply, post_id, post.author, comment_id, comment)
    _remove(apply, post_id, post.author, comment_id, comment.author)
    POSTS.put(apply, PostKey(post_id), msgspec.structs.replace(post, comments=post.comments - 1))
    apply.send(partition_of(comment.author), encode(CommentGone(comment.author, comment_id)))
    changes.announce(apply, changes.CommentWithdrawn(post.author, post_id, comment_id, comment.author))


def drop_held(apply: Apply, post_id: int, post_author: int, comment_id: int, comment: Comment) -> None:
    """Delete a comment that is held, and notify its author's partition."""
    legal_copies.keep_comment(apply, post_id, post_author, comment_id, comment)
    _remove_held(apply, post_id, post_author, comment_id, comment.author)
    apply.send(partition_of(comment.author), encode(CommentGone(comment.author, comment_id)))


def _remove(apply: Apply, post_id: int, post_author: int, comment_id: int, author: int) -> None:
    COMMENTS.delete(apply, CommentKey(post_id, comment_id))
    _forget(apply, post_id, post_author, comment_id, author)


def _remove_held(apply: Apply, post_id: int, post_author: int, comment_id: int, author: int) -> None:
    HELD_COMMENTS.delete(apply, HeldCommentKey(post_id, comment_id))
    _forget(apply, post_id, post_author, comment_id, author)


def _forget(apply: Apply, post_id: int, post_author: int, comment_id: int, author: int) -> None:
    COMMENT_POSTS.delete(apply, CommentPostKey(comment_id))
    if comment_audience(apply, post_id, comment_id):
        COMMENT_AUDIENCES.delete(apply, CommentAudienceKey(post_id, comment_id))
    forget_mentions(apply, comment_id)
    mentions.forget_comment(apply, post_id, post_author, comment_id, author)
    if marks := COMMENT_MARKS.get(apply, CommentMarksKey(post_id, comment_id)):
        COMMENT_MARKS.delete(apply, CommentMarksKey(post_id, comment_id))
        drop_photos(apply, author, comment_id, marks.photos)
        if marks.likes:
            stored_notifications.withdraw(apply, author, comment_id)
            apply.add_work(encode(EndCommentLikes(post_id, comment_id)))


# --- the author's end ----------------------------------------------------------------------------------
def comment_made(apply: Apply, _: int, message: CommentMade) -> None:
    author = message.author
    if COUNTS.has(apply, CountsKey(author)):
        COMMENTS_MADE.put(apply, CommentMadeKey(author, message.comment), PostOf(message.post))
    else:
        take_back = TakeBackComment(message.post, message.comment)
        apply.send(partition_of(message.post), encode(take_back))


def comment_gone(apply: Apply, _: int, message: CommentGone) -> None:
    COMMENTS_MADE.delete(apply, CommentMadeKey(message.author, message.comment))


def take_back_comment(apply: Apply, _: int, message: TakeBackComment) -> None:
    post = POSTS.get(apply, PostKey(message.post))
    held_key = HeldCommentKey(message.post, message.comment)
    held = HELD_COMMENTS.get(apply, held_key)
    comment = held.comment if held else COMMENTS.get(apply, CommentKey(message.post, message.comment))
    if comment is not None:
        post_author = post.author if post else 0
        legal_copies.keep_comment(apply, message.post, post_author, message.comment, comment)
    if held is not None:
        author = post.author if post else 0
        _remove_held(apply, message.post, author, message.comment, held.comment.author)
    elif post is not None and comment is not None:
        _remove(apply, message.post, post.author, message.comment, comment.author)
        post = msgspec.structs.replace(post, comments=post.comments - 1)
        POSTS.put(apply, PostKey(message.post), post)
        gone = changes.CommentWithdrawn(post.author, message.post, message.comment, comment.author)
        changes.announce(apply, gone)


# --- the end of a post, and of an account --------------------------------------------------------------
def end_comments(apply: Apply, post_id: int, limit: int) -> bool:
    """Delete up to `limit` comments of a post that is being deleted, and its switches; True when none is
    left."""
    put_switches(apply, post_id, ALL_ON)
    post = POSTS.get(apply, PostKey(post_id))
    author = post.author if post else 0
    if legal_copies.has_held(apply):
        limit = min(limit, HELD_PER_PIECE)
    batch = [row for _, row in zip(range(limit), COMMENTS.scan(apply, post_id), strict=False)]
    if post is not None and _has_room(apply):
        withdraw_from_commenters(apply, post_id, audience_of(post), (comment.author for _, comment in batch))
    for key, comment in batch:
        if not _has_room(apply):
            return False
        legal_copies.keep_comment(apply, post_id, author, key.comment, comment)
        if post is not None:
            recall_comment(apply, author, post_id, audience_of(post), key.comment, comment.author)
        _remove(apply, post_id, author, key.comment, comment.author)
        apply.send(partition_of(comment.author), encode(CommentGone(comment.author, key.comment)))
    held = list(islice(HELD_COMMENTS.scan(apply, post_id), limit - len(batch)))
    for held_key, held_comment in held:
        if not _has_room(apply):
            return False
        legal_copies.keep_comment(apply, post_id, author, held_key.comment, held_comment.comment)
        _remove_held(apply, post_id, author, held_key.comment, held_comment.comment.author)
        gone = CommentGone(held_comment.comment.author, held_key.comment)
        apply.send(partition_of(held_comment.comment.author), encode(gone))
    return len(batch) + len(held) < limit


def _has_room(apply: Apply) -> bool:
    """Return whether one more comment can be deleted. Older versions do not check it."""
    rows = ROWS_PER_COMMENT + (MARK_ROWS if apply.level >= Level.STRICT else 0)
    rows += 3 if apply.level >= Level.VERSION_1_1 else 0  # its audience, and the message about its photos
    return apply.level < Level.CONVERSATIONS or apply.has_room(rows)


def delete_comments_piece(apply: Apply, author: int, limit: int) -> bool:
    """Withdraw up to `limit` comments of a deleted account; True when none is left."""
    batch = [row for _, row in zip(range(limit), COMMENTS_MADE.scan(apply, author), strict=False)]
    for key, of in batch:
        COMMENTS_MADE.delete(apply, key)
        apply.send(partition_of(of.post), encode(TakeBackComment(of.post, key.comment)))
    return len(batch) < limit


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    AddComment: add_comment,
    DeleteComment: delete_comment,
    DeleteAlbumComment: delete_album_comment,
    DeleteTakenAlbumComment: delete_album_comment,
}
MESSAGES: Final[_Functions] = {
    CommentMade: comment_made,
    CommentGone: comment_gone,
    TakeBackComment: take_back_comment,
}
