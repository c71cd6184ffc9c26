"""Events about posts, likes, comments and followers. Pure."""

from typing import Final

import msgspec

from node.features.album_access.reaction_rows import album_of_comment
from node.features.live_events.event_types import EventType, FollowersOf, View
from node.features.posts.comment_mark_rows import comment_marks
from node.features.posts.reads import CommentView, comment_view
from node.features.posts.reply_photos import comment_photos, photo_views
from node.social import changes
from node.social.audiences import restriction_name
from node.social.keys import CommentKey, FollowerKey, FollowRequestKey, LikeKey, UserKey
from node.social.people import ShortUser, rfc3339
from node.social.post_states import is_for_readers
from node.social.records import COMMENTS, FOLLOW_REQUESTS, FOLLOWERS, LIKES, USERS
from node.social.visibility import audiences, comment_audience, find_post
from storage.ids import time_of
from storage.rows import Reader


class PostEvent(msgspec.Struct, frozen=True):
    """A new post of the user, or of somebody whom they follow."""

    post_id: str
    user: ShortUser
    published_at: str


class RemovedEvent(msgspec.Struct, frozen=True):
    """Such a post was deleted or hidden."""

    post_id: str


class LikeEvent(msgspec.Struct, frozen=True):
    """Somebody likes a post of the user."""

    post_id: str
    user: ShortUser
    like_count: int


class CommentEvent(msgspec.Struct, frozen=True):
    """Somebody commented on a post of the user."""

    comment: CommentView
    comment_count: int


class FollowEvent(msgspec.Struct, frozen=True):
    """A new follower, or a new request."""

    user: ShortUser


# --- posts ---------------------------------------------------------------------------------------------
def _followers(
    _: Reader,
    change: changes.Published | changes.PostGone | changes.Withdrawn | changes.AudienceNarrowed,
) -> FollowersOf:
    return FollowersOf(change.author)


def _published(view: View, change: changes.Published, viewer: int) -> PostEvent | None:
    post = find_post(view.rows, change.post, viewer)
    user = view.person(change.author, viewer)
    if post is None or user is None or post.published != change.published:
        return None
    return PostEvent(str(change.post), user, rfc3339(time_of(change.published)))


def _gone(view: View, change: changes.PostGone, viewer: int) -> RemovedEvent | None:
    """Return an event only for those who could see the post. Its row may be deleted already."""
    if change.audience not in audiences(view.rows, change.author, viewer):
        return None
    return _removed(view, change.post, viewer)


def _withdrawn(view: View, change: changes.Withdrawn, viewer: int) -> RemovedEvent | None:
    """Return an event only for the posts of deleted accounts, which get no `PostGone`."""
    author = USERS.get(view.rows, UserKey(change.author))
    if author is not None and author.state != "deleted":
        return None
    return _removed(view, change.post, viewer)


def _narrowed(view: View, change: changes.AudienceNarrowed, viewer: int) -> RemovedEvent | None:
    """Return an event only for those who could see the post before."""
    if change.before not in audiences(view.rows, change.author, viewer):
        return None
    return _removed(view, change.post, viewer)


def _removed(view: View, post_id: int, viewer: int) -> RemovedEvent | None:
    post = find_post(view.rows, post_id, viewer)
    return None if is_for_readers(post) else RemovedEvent(str(post_id))


# --- the author of a post ------------------------------------------------------------------------------
def _author(_: Reader, change: changes.Liked | changes.Commented) -> tuple[int, ...]:
    return (change.author,) if change.user != change.author else ()


def _liked(view: View, change: changes.Liked, viewer: int) -> LikeEvent | None:
    like = LIKES.get(view.rows, LikeKey(change.post, change.user))
    post = find_post(view.rows, change.post, viewer)
    if like is None or like.version != change.version or post is None:
        return None
    user = view.person(change.user, viewer)
    return LikeEvent(str(change.post), user, post.likes) if user else None


def _commented(view: View, change: changes.Commented, viewer: int) -> CommentEvent | None:
    comment = COMMENTS.get(view.rows, CommentKey(change.post, change.comment))
    post = find_post(view.rows, change.post, viewer)
    user = view.person(change.user, viewer)
    if comment is None or post is None or user is None:
        return None
    album = album_of_comment(view.rows, change.post, change.comment)
    audience = None if album else restriction_name(comment_audience(view.rows, change.post, change.comment))
    shown = comment_view(change.comment, change.post, comment, user)
    photos = comment_photos(view.rows, change.post, change.comment, change.user)
    if view.may_lag and len(photos) < len(comment_marks(view.rows, change.post, change.comment).photos):
        return None  # they are in the writer's partition
    if view.file_url and photos:
        shown = msgspec.structs.replace(shown, photos=photo_views(view.file_url, viewer, photos))
    shown = msgspec.structs.replace(shown, audience=audience, album_id=str(album.id) if album else None)
    return CommentEvent(shown, post.comments)


# --- followers -----------------------------------------------------------------------------------------
def _followed(_: Reader, change: changes.Followed) -> tuple[int, ...]:
    return (change.author,) if change.granted else ()


def _requested(_: Reader, change: changes.Followed) -> tuple[int, ...]:
    return () if change.granted else (change.author,)


def _follower(view: View, change: changes.Followed, viewer: int) -> FollowEvent | None:
    if not FOLLOWERS.has(view.rows, FollowerKey(viewer, change.viewer)):
        return None
    user = view.person(change.viewer, viewer)
    return FollowEvent(user) if user else None


def _request(view: View, change: changes.Followed, viewer: int) -> FollowEvent | None:
    if not FOLLOW_REQUESTS.has(view.rows, FollowRequestKey(viewer, change.viewer)):
        return None
    user = view.person(change.viewer, viewer)
    return FollowEvent(user) if user else None


EVENT_TYPES: Final = (
    EventType("post", changes.Published, _followers, _published, waits_for_rows=False),
    EventType("post_removed", changes.PostGone, _followers, _gone, waits_for_rows=False),
    EventType("post_removed", changes.Withdrawn, _followers, _withdrawn, waits_for_rows=False),
    EventType("post_removed", changes.AudienceNarrowed, _followers, _narrowed, waits_for_rows=False),
    EventType("like", changes.Liked, _author, _liked),
    EventType("comment", changes.Commented, _author, _commented),
    EventType("follow", changes.Followed, _followed, _follower),
    EventType("follow_request", changes.Followed, _requested, _request),
)
