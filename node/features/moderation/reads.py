"""Pure reads for moderation: cases, and the authors and texts of what moderators decide about."""

from cluster.partition.commands import Refused
from node.features.album_access.rows import stored_album
from node.features.booking.rows import BOOKING_EVENTS, EventKey
from node.features.moderation import case_commands, removal_commands
from node.features.moderation.case_commands import Case
from node.features.moderation.decision_log_commands import Logged
from node.social.findings import ALBUM, COMMENT, EVENT, POST, USER
from node.social.keys import CommentKey, CommentPostKey, HeldCommentKey, PostKey, UserKey
from node.social.post_states import REMOVED, is_deleted, why_hidden
from node.social.records import COMMENT_POSTS, COMMENTS, HELD_COMMENTS, POSTS, USERS, Comment
from node.social.visibility import addressed_comment, find_post, is_limited
from storage.rows import Reader


def author_name(rows: Reader, kind: str, subject: int) -> str:
    """Return the username of the author of a post or comment; empty if it does not exist."""
    author = 0
    if kind == removal_commands.POST:
        post = POSTS.get(rows, PostKey(subject))
        author = post.author if post else 0
    elif of := COMMENT_POSTS.get(rows, CommentPostKey(subject)):
        comment = COMMENTS.get(rows, CommentKey(of.post, subject))
        author = comment.author if comment else 0
    return username(rows, author)


def author_of(rows: Reader, kind: str, subject: int) -> int:
    """Return the account that a post, a comment, an event, an album or an account's id belongs to, also in
    the trash. Raises Refused not_found."""
    author = subject if kind == USER else 0
    if kind == POST:
        post = POSTS.get(rows, PostKey(subject))
        author = post.author if post and not is_deleted(post) and why_hidden(post) != REMOVED else 0
    elif kind == COMMENT:
        of = COMMENT_POSTS.get(rows, CommentPostKey(subject))  # hidden ones do not exist here
        comment = COMMENTS.get(rows, CommentKey(of.post, subject)) if of else None
        author = comment.author if comment else 0
    elif kind == EVENT:
        event = BOOKING_EVENTS.get(rows, EventKey(subject))
        author = event.organiser if event else 0
    elif kind == ALBUM:
        album = stored_album(rows, subject)
        author = album.owner if album else 0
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
    comment = addressed_comment(rows, parent.post, subject, viewer)
    return comment.text if comment else ""


def find_comment(rows: Reader, comment: int) -> tuple[int, Comment | None]:
    """Return the post of a comment, and the comment, even if it is hidden; (0, None) if it does not exist."""
    of = COMMENT_POSTS.get(rows, CommentPostKey(comment))
    if of is None:
        return 0, None
    held = HELD_COMMENTS.get(rows, HeldCommentKey(of.post, comment))
    return of.post, held.comment if held else COMMENTS.get(rows, CommentKey(of.post, comment))


def username(rows: Reader, user: int) -> str:
    """Return the username, or an empty text for the operator and for an account that does not exist."""
    account = USERS.get(rows, UserKey(user)) if user else None
    return account.username if account else ""


def is_account_limited(rows: Reader, user: int) -> bool:
    account = USERS.get(rows, UserKey(user))
    return account is not None and is_limited(account)


def author_to_hold(rows: Reader, kind: str, subject: int) -> int:
    """Return the author of something that exists, even if moderators have hidden it. Raises Refused
    not_found."""
    if kind == POST:
        post = POSTS.get(rows, PostKey(subject))
        author = post.author if post is not None and not is_deleted(post) else 0
    elif kind == COMMENT:
        _, comment = find_comment(rows, subject)
        author = comment.author if comment else 0
    else:
        account = USERS.get(rows, UserKey(subject))
        author = subject if account is not None and account.state != "deleted" else 0
    if not author:
        raise Refused("not_found", f"there is no {kind} {subject}")
    return author


def require_case(rows: Reader, case_id: int) -> Case:
    case = case_commands.find(rows, case_id)
    if case is None:
        raise Refused("not_found", f"there is no case {case_id}")
    return case


def case_name(rows: Reader, case: Case) -> str:
    """Return the name of a case in the audit log."""
    account = USERS.get(rows, UserKey(case.account)) if case.kind == case_commands.ACCOUNT else None
    if account is not None and account.state != "deleted":
        return account.username
    return f"{max(1, case.members)} accounts ({case.kind})"


def concerns(rows: Reader, logged: Logged, user: int) -> bool:
    """Return whether the decision is about the user, or about a group with the user."""
    if logged.user:
        return logged.user == user
    return case_commands.CASE_MEMBERS.has(rows, case_commands.CaseMemberKey(logged.case, user))
