"""The people in a post, and the posts with a person, as one viewer may see them."""

from typing import cast

import msgspec

from node.features.album_access.reads import find_open_post
from node.features.people_tags.rows import (
    APPROVES_TAGS,
    MOVED_TAGS,
    REMOVED,
    SHOWN,
    TAG_PHOTOS,
    TAGGED,
    WAITING,
    ApprovesTagsKey,
    MovedTagKey,
    State,
    TaggedKey,
    TagPhotosKey,
)
from node.features.posts.reads import ENTRIES_READ_MAX, visible_users
from node.social.mentions import PEOPLE_TAGS, PeopleTagsKey, PersonTag
from node.social.people import AvatarUrl, ShortUser, short_users
from node.social.post_kinds import is_upload
from node.social.post_states import is_for_readers
from node.social.records import Post
from node.social.visibility import hidden_between, require_access
from storage.rows import Reader


class PersonTagView(msgspec.Struct, frozen=True):
    user: ShortUser
    media_id: str
    x: int  # percent from the left
    y: int  # percent from the top
    state: State  # only the author and the person see tags that are not "shown"


def people_in(
    rows: Reader, post_id: int, post: Post, viewer: int, avatar_url: AvatarUrl
) -> list[PersonTagView]:
    """Return the tags of a post that the viewer may see."""
    tags = _tags_of(rows, post_id, post)
    if not tags:
        return []
    users = short_users(rows, visible_users(rows, viewer, {tag.user for tag in tags}, viewer), avatar_url)
    states = TAGGED.get_many(rows, [TaggedKey(user, post_id) for user in users])
    views = []
    for tag in tags:
        state = _state_of(rows, post_id, tag, states.get(TaggedKey(tag.user, post_id)))
        # A person who could not see an upload when they were tagged has nothing to decide.
        decides = viewer == tag.user and (TaggedKey(viewer, post_id) in states or not is_upload(post))
        if tag.user in users and (state == SHOWN or viewer == post.author or decides):
            views.append(PersonTagView(users[tag.user], str(tag.media), tag.x, tag.y, state))
    return views


def posts_with(
    rows: Reader, user: int, viewer: int, after: int | None, limit: int, state: State = SHOWN
) -> tuple[list[int], int | None]:
    """Return the visible posts in which the user's tag has this state, newest first, and where the next page
    begins. Raises Refused like `require_access`."""
    require_access(rows, user, viewer)
    scan = TAGGED.scan(rows, user, beyond=None if after is None else TaggedKey(user, after))
    posts: list[int] = []
    for count, (key, stored) in enumerate(scan):
        if len(posts) == limit or count == ENTRIES_READ_MAX:
            return posts, after
        after = key.post
        may_match = stored == state or TAG_PHOTOS.has(rows, TagPhotosKey(user, key.post))
        post = find_open_post(rows, key.post, viewer) if may_match else None
        tags = _tags_of(rows, key.post, post) if is_for_readers(post) else ()
        if any(tag.user == user and _state_of(rows, key.post, tag, stored) == state for tag in tags):
            posts.append(key.post)
    return posts, None


def approves_tags(rows: Reader, user: int) -> bool:
    return APPROVES_TAGS.has(rows, ApprovesTagsKey(user))


def tagged_media(rows: Reader, post_id: int, user: int) -> tuple[int, ...]:
    """Return the photos of a post in which the user can see their own tag."""
    post = find_open_post(rows, post_id, user)
    return tuple(tag.media for tag in _tags_of(rows, post_id, post) if tag.user == user) if post else ()


def _state_of(rows: Reader, post_id: int, tag: PersonTag, stored: str | None) -> State:
    """Return the state of one tag. `stored` is that of the whole post, if the person knows of it."""
    if stored is None:
        return WAITING
    if stored == REMOVED:
        return REMOVED
    if photos := TAG_PHOTOS.get(rows, TagPhotosKey(tag.user, post_id)):
        return SHOWN if tag.media in photos.approved else WAITING
    return WAITING if MOVED_TAGS.has(rows, MovedTagKey(post_id, tag.user)) else cast(State, stored)


def _tags_of(rows: Reader, post_id: int, post: Post) -> list[PersonTag]:
    """Return the tags without those in photos that the post has lost, and those that a block has ended."""
    row, media = PEOPLE_TAGS.get(rows, PeopleTagsKey(post_id)), {entry.media for entry in post.media}
    tags = row.tags if row else ()
    return [tag for tag in tags if tag.media in media and not hidden_between(rows, post.author, tag.user)]
