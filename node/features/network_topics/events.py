"""What the built-in topics contain: records of the change streams, as one reader may see them now. Pure.

The rows decide at the time of reading. So an event disappears with what it is about, and with the right to
see it. Likes, comments and follows only go to the two people concerned, everything about posts to those who
can open them, and reports to moderators. People whom the reader muted cause no events.

**To add a type**, write a function for a record of `node/social/changes.py`, and add it to `_EVENTS` and
TYPES.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgspec

from node.features.moderation import case_commands
from node.features.moderation.case_commands import CASE_ITEMS, CASE_REPORTS, CaseItemKey, CaseReportKey
from node.features.posts.reads import visible_users
from node.social import changes
from node.social.audiences import CLOSE, EVERYONE, ME
from node.social.findings import OTHER, UNKNOWN
from node.social.keys import (
    CloseFriendKey,
    CommentKey,
    FollowerKey,
    FollowRequestKey,
    LikeKey,
    PostKey,
    UserKey,
)
from node.social.post_states import is_for_readers
from node.social.records import (
    CLOSE_FRIENDS,
    COMMENTS,
    FOLLOW_REQUESTS,
    FOLLOWERS,
    LIKES,
    POSTS,
    USERS,
)
from node.social.visibility import account_access, audiences, find_post, hidden_between, remote_among
from storage.rows import Reader

TYPES: Final = {  # names and descriptions
    "posted": "You posted something. It is published when its photos are ready",
    "published": "A post that you can open was published, or is shown again",
    "edited": "A post that you can open was changed",
    "deleted": "A post that you could open, a comment, or an account is gone: delete what you stored of it",
    "liked": "Somebody likes your post, or you like one",
    "commented": "Somebody commented on your post, or you commented on one",
    "followed": "Somebody follows you or asks to, or you follow somebody",
    "profile_changed": "The name, text or picture of an account changed",
    "reported": "For moderators: something was reported, or a check has found it",
}
OPERATORS: Final = ("admin", "moderator")


# --- values --------------------------------------------------------------------------------------------
class Person(msgspec.Struct, frozen=True):
    id: str
    username: str
    url: str


class PostValue(msgspec.Struct, frozen=True):
    """Of `posted`, `published`, `edited` and `liked`."""

    post_id: str
    url: str
    user: Person  # the author; of a like, who likes it


class CommentValue(msgspec.Struct, frozen=True):
    comment_id: str
    post_id: str
    url: str
    user: Person


class FollowValue(msgspec.Struct, frozen=True):
    user: Person
    followed: Person
    accepted: bool  # false: a request that waits for an answer


class ProfileValue(msgspec.Struct, frozen=True):
    user: Person


class DeletedValue(msgspec.Struct, frozen=True):
    kind: str  # "post" | "comment" | "account"
    id: str
    user_id: str  # the author, or the account itself


class ReportValue(msgspec.Struct, frozen=True):
    kind: str  # "post" | "comment" | "user" | "message" | …, as in the queue of the moderators
    id: str
    user_id: str  # the accused account; "0" for a group of accounts
    category: str
    source: str  # "report" by a user, or the check that has found it
    text: str
    case_id: str
    url: str


class Event(NamedTuple):
    account: int  # whom it is about: events with the same one stay in order
    value: msgspec.Struct


class Readership(NamedTuple):
    """Who reads, and from which rows."""

    rows: Reader
    viewer: int
    is_operator: bool
    site: str  # the address before each path

    def person(self, user: int) -> Person | None:
        """Return the user, or None if the reader may not see the account, or muted it."""
        if user != self.viewer and not visible_users(self.rows, self.viewer, {user}):
            return None
        account = USERS.get(self.rows, UserKey(user))
        if account is None or account.state != "active":
            return None
        return Person(str(user), account.username, f"{self.site}/@{account.username}")

    def post_url(self, post: int) -> str:
        return f"{self.site}/p/{post}"


def is_operator(rows: Reader, user: int) -> bool:
    account = USERS.get(rows, UserKey(user))
    return account is not None and account.state == "active" and account.role in OPERATORS


def type_of(change: changes.Change | changes.Unknown) -> str:
    """Return the type of the events that such a record becomes; empty if it becomes none."""
    return _EVENTS[type(change)][0] if type(change) in _EVENTS else ""


def people_of(change: changes.Change | changes.Unknown) -> tuple[int, ...] | None:
    """Return the only people who can get the event; None if others can, too."""
    match change:
        case changes.Posted():
            return (change.author,)
        case changes.Liked() | changes.Commented():
            return (change.author, change.user) if change.author != change.user else (change.author,)
        case changes.Followed():
            return (change.author, change.viewer)
    return None


def render(reader: Readership, change: changes.Change | changes.Unknown, at_ms: int) -> Event | None:
    """Return the event as the reader may see it; None if there is none for them. `at_ms`: when it
    happened."""
    if type(change) not in _EVENTS or _is_of_stranger(reader, change):
        return None
    return _EVENTS[type(change)][1](reader, change, at_ms)


def _is_of_stranger(reader: Readership, change: changes.Change | changes.Unknown) -> bool:
    """Only their followers get the posts and profiles of other servers' accounts."""
    match change:
        case changes.Published() | changes.Returned() | changes.Edited():
            user = change.author
        case changes.ProfileChanged():
            user = change.user
        case _:
            return False
    is_remote = bool(remote_among(reader.rows, [user]))
    return is_remote and not FOLLOWERS.has(reader.rows, FollowerKey(user, reader.viewer))


# --- posts ---------------------------------------------------------------------------------------------
def _posted(reader: Readership, change: changes.Posted, _: int) -> Event | None:
    if reader.viewer != change.author:
        return None
    return _post_event(reader, change.post)


def _published(reader: Readership, change: changes.Published | changes.Returned, _: int) -> Event | None:
    return _post_event(reader, change.post, change.published)


def _edited(reader: Readership, change: changes.Edited, _: int) -> Event | None:
    return _post_event(reader, change.post)


def _post_event(reader: Readership, post_id: int, published: int = 0) -> Event | None:
    """`published`: the place in the timeline that the post must still have."""
    post = find_post(reader.rows, post_id, reader.viewer)
    if post is None or (published and post.published != published):
        return None
    user = reader.person(post.author)
    if user is None:
        return None
    return Event(post.author, PostValue(str(post_id), reader.post_url(post_id), user))


# --- deletions -----------------------------------------------------------------------------------------
def _post_gone(reader: Readership, change: changes.PostGone, at_ms: int) -> Event | None:
    post = POSTS.get(reader.rows, PostKey(change.post))
    if is_for_readers(post):
        return None  # it is shown again, which is an event of its own
    if find_post(reader.rows, change.post, reader.viewer) is not None:
        return None  # authors see what moderators have hidden
    if not (reader.is_operator or _could_see(reader, change, at_ms)):
        return None
    return _deleted("post", change.post, change.author)


def _could_see(reader: Readership, change: changes.PostGone, at_ms: int) -> bool:
    """Return whether the reader could see the post when it ended, and may still see its author."""
    rows, author, viewer = reader.rows, change.author, reader.viewer
    if viewer == author:
        return True
    if change.audience == ME or not account_access(rows, author, viewer).account:
        return False
    if change.audience == EVERYONE and not change.closed:
        return True
    edge = FOLLOWERS.get(rows, FollowerKey(author, viewer))
    if edge is None or edge.since_ms > at_ms:
        return False
    if change.audience != CLOSE:
        return True
    friend = CLOSE_FRIENDS.get(rows, CloseFriendKey(author, viewer))
    return friend is not None and friend.since_ms <= at_ms


def _narrowed(reader: Readership, change: changes.AudienceNarrowed, _: int) -> Event | None:
    """Return a deletion for people who were in the audience before, and are not any more."""
    rows, viewer = reader.rows, reader.viewer
    if (
        find_post(rows, change.post, viewer) is not None
        or not account_access(rows, change.author, viewer).posts
    ):
        return None
    if change.before not in audiences(rows, change.author, viewer):
        return None
    post = POSTS.get(rows, PostKey(change.post))
    if not is_for_readers(post):
        return None  # `PostGone` follows
    return _deleted("post", change.post, change.author)


def _comment_gone(reader: Readership, change: changes.CommentWithdrawn, _: int) -> Event | None:
    if not reader.is_operator:
        if reader.viewer not in (change.author, change.user):
            return None
        if find_post(reader.rows, change.post, reader.viewer) is None:
            return None
    if COMMENTS.has(reader.rows, CommentKey(change.post, change.comment)):
        return None  # it is shown again
    return _deleted("comment", change.comment, change.user, change.author)


def _account_deleted(_reader: Readership, change: changes.AccountDeleted, _: int) -> Event | None:
    """Return a deletion for everybody, because whoever has stored something of the account must delete it."""
    return _deleted("account", change.user, change.user)


def _deleted(kind: str, id: int, user: int, about: int = 0) -> Event:
    return Event(about or user, DeletedValue(kind, str(id), str(user)))


# --- people --------------------------------------------------------------------------------------------
def _liked(reader: Readership, change: changes.Liked, _: int) -> Event | None:
    if reader.viewer not in (change.author, change.user):
        return None
    like = LIKES.get(reader.rows, LikeKey(change.post, change.user))
    if like is None or like.version != change.version:
        return None
    if find_post(reader.rows, change.post, reader.viewer) is None:
        return None
    user = reader.person(change.user)
    if user is None:
        return None
    return Event(change.author, PostValue(str(change.post), reader.post_url(change.post), user))


def _commented(reader: Readership, change: changes.Commented, _: int) -> Event | None:
    if reader.viewer not in (change.author, change.user):
        return None
    if not COMMENTS.has(reader.rows, CommentKey(change.post, change.comment)):
        return None
    if find_post(reader.rows, change.post, reader.viewer) is None:
        return None
    user = reader.person(change.user)
    if user is None:
        return None
    url = f"{reader.post_url(change.post)}#comment-{change.comment}"
    return Event(change.author, CommentValue(str(change.comment), str(change.post), url, user))


def _followed(reader: Readership, change: changes.Followed, at_ms: int) -> Event | None:
    if reader.viewer not in (change.author, change.viewer):
        return None
    if change.granted:
        edge = FOLLOWERS.get(reader.rows, FollowerKey(change.author, change.viewer))
    else:
        edge = FOLLOW_REQUESTS.get(reader.rows, FollowRequestKey(change.author, change.viewer))
    if edge is None or edge.since_ms > at_ms:  # it ended, or began again later
        return None
    if hidden_between(reader.rows, change.author, change.viewer):
        return None
    user, followed = reader.person(change.viewer), reader.person(change.author)
    if user is None or followed is None:
        return None
    return Event(change.author, FollowValue(user, followed, change.granted))


def _profile_changed(reader: Readership, change: changes.ProfileChanged, _: int) -> Event | None:
    user = reader.person(change.user)
    return Event(change.user, ProfileValue(user)) if user else None


# --- moderation ----------------------------------------------------------------------------------------
def _reported(reader: Readership, change: changes.Reported, _: int) -> Event | None:
    if not reader.is_operator:
        return None
    rows, case = reader.rows, case_commands.find(reader.rows, change.case)
    item = CASE_ITEMS.get(rows, CaseItemKey(change.case, change.item))
    report = CASE_REPORTS.get(rows, CaseReportKey(change.case, change.by, change.source, change.item))
    if case is None or item is None or case_commands.is_about(rows, change.case, case, reader.viewer):
        return None
    value = ReportValue(
        kind=item.kind,
        id=str(change.item),
        user_id=str(case.account),
        category=report.category if report else OTHER,
        source=case_commands.SOURCE_NAMES.get(change.source, UNKNOWN),
        text=report.text if report else "",
        case_id=str(change.case),
        url=f"{reader.site}/admin/queue/{change.case}",
    )
    return Event(case.account, value)


_EVENTS: Final[dict[type, tuple[str, Callable[[Readership, Any, int], Event | None]]]] = {
    changes.Posted: ("posted", _posted),
    changes.Published: ("published", _published),
    changes.Returned: ("published", _published),
    changes.Edited: ("edited", _edited),
    changes.PostGone: ("deleted", _post_gone),
    changes.AudienceNarrowed: ("deleted", _narrowed),
    changes.CommentWithdrawn: ("deleted", _comment_gone),
    changes.AccountDeleted: ("deleted", _account_deleted),
    changes.Liked: ("liked", _liked),
    changes.Commented: ("commented", _commented),
    changes.Followed: ("followed", _followed),
    changes.ProfileChanged: ("profile_changed", _profile_changed),
    changes.Reported: ("reported", _reported),
}
