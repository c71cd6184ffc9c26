"""Takes posts and their comments back from other servers."""

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.posts.reposter_rows import LISTED_MAX, reposters_of
from node.features.posts.switch_rows import switches_of
from node.social import changes
from node.social.audiences import EVERYONE, FOLLOWERS, audience_of
from node.social.feature_levels import Level
from node.social.keys import CommentKey, PostKey, UserKey
from node.social.post_states import is_deleted, is_for_readers
from node.social.records import COMMENTS, POSTS, USERS, Post
from node.social.state_machine import encode
from node.social.visibility import (
    is_closed,
    is_known_abroad,
    is_remote,
    require_own_post,
    story_of,
)
from storage.rows import Reader

COMMENTS_PER_PIECE: Final = 100


class ResendPost(msgspec.Struct, array_like=True, frozen=True, tag=2325):
    """Has other servers delete a post with its earlier versions, and sends it with a new id. Refused
    `not_found`, `forbidden`."""

    actor: int
    post: int


class RecallComments(msgspec.Struct, array_like=True, frozen=True, tag=2325):
    """Work: has other servers delete the comments on a post whose id has ended there."""

    author: int
    post: int
    audience: str
    before: int  # a comment


def _is_for_servers(rows: Reader, post_id: int, post: Post) -> bool:
    was_shown = post.published or (post.more is not None and post.more.place)
    is_for_them = audience_of(post) in (EVERYONE, FOLLOWERS) and story_of(post) is None
    return bool(was_shown) and is_for_them and not switches_of(rows, post_id).stays_local


def may_have_left(rows: Reader, post_id: int, post: Post) -> bool:
    """Return whether other servers may have a local post."""
    return is_known_abroad(USERS.get(rows, UserKey(post.author))) and _is_for_servers(rows, post_id, post)


def spreaders_of(rows: Reader, post_id: int, author: int) -> tuple[int, ...]:
    """Return the latest reposters and commenters, whose servers and followers know a public post."""
    account = USERS.get(rows, UserKey(author))
    if account is None or is_closed(account):  # only a repost proves that the post was ever public
        return reposters_of(rows, post_id).users
    commenters = (comment.author for _, comment in islice(COMMENTS.scan(rows, post_id), LISTED_MAX))
    return tuple(dict.fromkeys((*reposters_of(rows, post_id).users, *commenters)))


def withdraw_from_servers(apply: Apply, post_id: int, post: Post) -> None:
    """Have other servers delete a post, if they may have it."""
    if _is_for_servers(apply, post_id, post):
        has_commenters = apply.level >= Level.VERSION_1_1
        users = (
            spreaders_of(apply, post_id, post.author)
            if has_commenters
            else reposters_of(apply, post_id).users
        )
        is_public = audience_of(post) == EVERYONE
        changes.for_servers(apply, "withdraw", post.author, post_id, int(is_public), reposters=users)


def withdraw_from_commenters(apply: Apply, post_id: int, audience: str, writers: Iterable[int]) -> None:
    """Repeat a post's deletion for some commenters, if `spreaders_of` did not have all. Version 1.0 did not
    note which servers a comment reached."""
    if apply.level < Level.VERSION_1_3 or audience != EVERYONE:
        return
    post = POSTS.get(apply, PostKey(post_id))
    account = USERS.get(apply, UserKey(post.author)) if post and post.comments > LISTED_MAX else None
    has_chosen = account is not None and account.more is not None and account.more.federates is not None
    if post and account and has_chosen and not is_closed(account) and (users := (*dict.fromkeys(writers),)):
        changes.for_servers(apply, "withdraw_again", post.author, post_id, reposters=users)


def send_for_audience(apply: Apply, post_id: int, before: Post, after: Post) -> None:
    """Other servers cannot change the audience of a post, so they get a deletion and a new post. For them,
    all posts of a private account are for followers, except those from before it became private."""
    author = USERS.get(apply, UserKey(before.author))
    if author is None or not is_known_abroad(author):
        return
    is_same = is_closed(author) and {audience_of(before), audience_of(after)} == {EVERYONE, FOLLOWERS}
    if not is_same or (audience_of(before) == EVERYONE and apply.level >= Level.VERSION_1_1):
        _send_anew(apply, post_id, before)
        if audience_of(after) != EVERYONE:
            _recall_comments_later(apply, post_id, before)


def resend_post(apply: Apply, command: ResendPost) -> None:
    post = require_own_post(apply, command.post, command.actor)
    if may_have_left(apply, command.post, post):
        _send_anew(apply, command.post, post)
        _recall_comments_later(apply, command.post, post)


def _send_anew(apply: Apply, post_id: int, post: Post) -> None:
    withdraw_from_servers(apply, post_id, post)
    changes.for_servers(apply, "show", post.author, post_id)


def recall_if_withheld(apply: Apply, item: int) -> None:
    """Recall the comments of a post that stays here, because it is hidden or its author has opted out."""
    post = POSTS.get(apply, PostKey(item))
    if post is None or is_deleted(post):
        return
    if not (is_for_readers(post) and may_have_left(apply, item, post)):
        _recall_comments_later(apply, item, post)


def _recall_comments_later(apply: Apply, post_id: int, post: Post) -> None:
    if apply.level >= Level.VERSION_1_1 and post.comments and _is_for_servers(apply, post_id, post):
        apply.add_work(encode(RecallComments(post.author, post_id, audience_of(post), apply.mint())))


def recall_comments(apply: Apply, work: RecallComments) -> RecallComments | None:
    scan = COMMENTS.scan(apply, work.post, beyond=CommentKey(work.post, work.before))
    writers = {key.comment: comment.author for key, comment in islice(scan, COMMENTS_PER_PIECE)}
    withdraw_from_commenters(apply, work.post, work.audience, writers.values())
    for comment_id, writer in writers.items():
        recall_comment(apply, work.author, work.post, work.audience, comment_id, writer)
    return msgspec.structs.replace(work, before=min(writers)) if len(writers) == COMMENTS_PER_PIECE else None


def recall_comment(
    apply: Apply, author: int, post_id: int, audience: str, comment_id: int, writer: int
) -> None:
    """On other servers, a comment is a post of its writer, which outlives the post that it answers."""
    if apply.level >= Level.VERSION_1_1 and audience in (EVERYONE, FOLLOWERS):
        account = USERS.get(apply, UserKey(author))
        if account and account.more and (account.more.federates is not None or is_remote(account)):
            changes.for_servers(apply, "orphan", writer, comment_id, post_id, audience, (author,))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {ResendPost: resend_post}
WORK: Final[_Functions] = {RecallComments: recall_comments}
