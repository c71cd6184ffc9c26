"""The authors and texts of what moderators remove."""

from cluster.partition.commands import Refused
from node.features.booking.rows import BOOKING_EVENTS, EventKey
from node.features.moderation import removal_commands as removals
from node.social.findings import COMMENT, EVENT, POST, USER
from node.social.keys import CommentKey, CommentPostKey, PostKey, UserKey
from node.social.records import COMMENT_POSTS, COMMENTS, POSTS, USERS
from node.social.visibility import find_post, is_gone
from storage.rows import Reader


def author_name(rows: Reader, kind: str, subject: int) -> str:
    """The username of the author of a post or comment; empty if it does not exist."""
    author = 0
    if kind == removals.POST:
        post = POSTS.get(rows, PostKey(subject))
        author = post.author if post else 0
    elif of := COMMENT_POSTS.get(rows, CommentPostKey(subject)):
        comment = COMMENTS.get(rows, CommentKey(of.post, subject))
        author = comment.author if comment else 0
    account = USERS.get(rows, UserKey(author)) if author else None
    return account.username if account else ""


def author_of(rows: Reader, kind: str, subject: int) -> int:
    """The account that a post, a comment, an event or an account's id belongs to. Raises Refused
    not_found."""
    author = subject if kind == USER else 0
    if kind == POST:
        post = POSTS.get(rows, PostKey(subject))
        author = post.author if post is not None and not is_gone(post) else 0
    elif kind == COMMENT:
        of = COMMENT_POSTS.get(rows, CommentPostKey(subject))  # hidden ones do not exist here
        comment = COMMENTS.get(rows, CommentKey(of.post, subject)) if of else None
        author = comment.author if comment else 0
    elif kind == EVENT:
        event = BOOKING_EVENTS.get(rows, EventKey(subject))
        author = event.organiser if event else 0
    if not author:
        raise Refused("not_found", f"there is no {kind} {subject}")
    return author


def visible_text(rows: Reader, viewer: int, kind: str, subject: int) -> str:
    """Return the caption or comment, if the viewer may see it: admins do not see private posts."""
    if kind == POST:
        post = find_post(rows, subject, viewer)
        return post.caption if post else ""
    parent = COMMENT_POSTS.get(rows, CommentPostKey(subject))
    if parent is None or find_post(rows, parent.post, viewer) is None:
        return ""
    comment = COMMENTS.get(rows, CommentKey(parent.post, subject))
    return comment.text if comment else ""
