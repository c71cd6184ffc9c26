"""Authors tag people in the post's partition, and the tagged people decide in their own."""

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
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
    TaggedKey,
    TagPhotos,
    TagPhotosKey,
)
from node.social import stored_notifications
from node.social.entry_photos import require_unlocked
from node.social.feature_levels import Level
from node.social.keys import CountsKey, PostKey
from node.social.mentions import PEOPLE_TAGS, PeopleTags, PeopleTagsKey, PersonTag, TellTagged
from node.social.post_states import is_deleted, is_for_readers
from node.social.records import COUNTS, POSTS
from node.social.state_machine import encode
from node.social.visibility import find_post, muted, require_active_user, require_own_post
from storage.ids import partition_of
from storage.rows import PRESENT, Reader

TAGS_MAX: Final = 30  # in all photos of a post
TOLD_MAX: Final = 100  # people who learn of one post, however often its tags change
APPROVED_MAX: Final = 100  # photos of one post; an older one that returns needs another approval


class TagPeople(msgspec.Struct, array_like=True, frozen=True, tag=1300):
    """Replaces the tags of a post. Refused `not_found`, `forbidden`, `invalid_field`."""

    actor: int
    post: int
    tags: tuple[PersonTag, ...]
    album_viewers: tuple[int, ...] = ()  # tagged people who see the post in an album. Only from level 11 on


class DecideTag(msgspec.Struct, array_like=True, frozen=True, tag=1301):
    """Approves or removes the user's tags in a post. Refused `not_found`."""

    user: int
    post: int
    is_shown: bool


class ApproveTags(msgspec.Struct, array_like=True, frozen=True, tag=2200):
    """Approves the user's tags in these photos of a post. Refused `not_found`."""

    user: int
    post: int
    media: tuple[int, ...]


class SetTagApproval(msgspec.Struct, array_like=True, frozen=True, tag=1302):
    user: int
    is_required: bool


class Tagged(msgspec.Struct, array_like=True, frozen=True, tag=1300):
    """Sent to the tagged person, once for each post."""

    user: int
    post: int
    author: int


class TagsMoved(msgspec.Struct, array_like=True, frozen=True, tag=2200):
    """Sent to a person who knows of the post, when the photos with their tag change."""

    user: int
    post: int
    author: int
    before: tuple[int, ...]  # media
    after: tuple[int, ...]


class TaggedPostGone(msgspec.Struct, array_like=True, frozen=True, tag=1301):
    user: int
    post: int


class TaggedUserGone(msgspec.Struct, array_like=True, frozen=True, tag=1302):
    post: int
    user: int


# --- the post's end ------------------------------------------------------------------------------------


def tag_people(apply: Apply, command: TagPeople) -> None:
    post = require_own_post(apply, command.post, command.actor)
    require_unlocked(apply, command.post)
    tags, media = command.tags, {entry.media for entry in post.media}
    if len(tags) > TAGS_MAX or len({(tag.user, tag.media) for tag in tags}) < len(tags):
        raise Refused("invalid_field", f"people: want at most {TAGS_MAX}, and nobody twice in one photo")
    if any(tag.media not in media for tag in tags):
        raise Refused("invalid_field", f"media_id: want a medium of post {command.post}")
    before = PEOPLE_TAGS.get(apply, PeopleTagsKey(command.post))
    told = before.told if before else ()
    if len({*told, *(tag.user for tag in tags)}) > TOLD_MAX:
        raise Refused("invalid_field", f"people: at most {TOLD_MAX} can ever be tagged in one post")
    _put(apply, command.post, PeopleTags(tags, told))
    if before and apply.level >= Level.VERSION_1_1:
        for user in told:
            old, new = media_with(before.tags, user), media_with(tags, user)
            if old != new:
                MOVED_TAGS.put(apply, MovedTagKey(command.post, user), PRESENT)
                apply.send(partition_of(user), encode(TagsMoved(user, command.post, post.author, old, new)))
    tell_tagged(apply, TellTagged(command.post), command.album_viewers)


def media_with(tags: Iterable[PersonTag], user: int) -> tuple[int, ...]:
    return tuple(sorted(tag.media for tag in tags if tag.user == user))


def tell_tagged(apply: Apply, work: TellTagged, album_viewers: tuple[int, ...] = ()) -> None:
    row, post = PEOPLE_TAGS.get(apply, PeopleTagsKey(work.post)), POSTS.get(apply, PostKey(work.post))
    if row is None:
        return
    if post is None or is_deleted(post):
        PEOPLE_TAGS.delete(apply, PeopleTagsKey(work.post))
        for user in row.told:
            _forget_move(apply, work.post, user)
            apply.send(partition_of(user), encode(TaggedPostGone(user, work.post)))
    elif is_for_readers(post):
        waiting = dict.fromkeys(tag.user for tag in row.tags if tag.user not in row.told)
        new = tuple(user for user in waiting if user in album_viewers or find_post(apply, work.post, user))
        for user in new:
            apply.send(partition_of(user), encode(Tagged(user, work.post, post.author)))
        _put(apply, work.post, PeopleTags(row.tags, row.told + new))


def tagged_user_gone(apply: Apply, _: int, message: TaggedUserGone) -> None:
    _forget_move(apply, message.post, message.user)
    if row := PEOPLE_TAGS.get(apply, PeopleTagsKey(message.post)):
        tags = tuple(tag for tag in row.tags if tag.user != message.user)
        _put(apply, message.post, PeopleTags(tags, tuple(user for user in row.told if user != message.user)))


def _forget_move(apply: Apply, post: int, user: int) -> None:
    if MOVED_TAGS.has(apply, MovedTagKey(post, user)):
        MOVED_TAGS.delete(apply, MovedTagKey(post, user))


def _put(apply: Apply, post: int, row: PeopleTags) -> None:
    if row.tags or row.told:
        PEOPLE_TAGS.put(apply, PeopleTagsKey(post), row)
    else:
        PEOPLE_TAGS.delete(apply, PeopleTagsKey(post))


# --- the tagged person's end ---------------------------------------------------------------------------


def tagged(apply: Apply, _: int, message: Tagged) -> None:
    user, post, author = message.user, message.post, message.author
    if not COUNTS.has(apply, CountsKey(user)):
        apply.send(partition_of(post), encode(TaggedUserGone(post, user)))
        return
    waits = needs_approval(apply, user, author)
    TAGGED.put(apply, TaggedKey(user, post), WAITING if waits else SHOWN)
    stored_notifications.notify(apply, user, "tag_request" if waits else "tag", by=author, post=post)


def needs_approval(rows: Reader, user: int, author: int) -> bool:
    return user != author and bool(
        APPROVES_TAGS.has(rows, ApprovesTagsKey(user)) or muted(rows, user, [author])
    )


def tags_moved(apply: Apply, _: int, message: TagsMoved) -> None:
    user, post, author = message.user, message.post, message.author
    state = TAGGED.get(apply, TaggedKey(user, post))
    if state is None:  # the account was deleted
        return
    photos = TAG_PHOTOS.get(apply, TagPhotosKey(user, post))
    approved = photos.approved if photos else message.before if state == SHOWN else ()
    new = tuple(medium for medium in message.after if medium not in (*approved, *message.before))
    if new and state == SHOWN:
        if needs_approval(apply, user, author):
            TAGGED.put(apply, TaggedKey(user, post), WAITING)
            stored_notifications.notify(apply, user, "tag_request", by=author, post=post)
        else:
            approved = new + approved
    _put_photos(apply, user, post, approved, message.after)


def _put_photos(
    apply: Apply, user: int, post: int, approved: tuple[int, ...], tagged: tuple[int, ...]
) -> None:
    TAG_PHOTOS.put(
        apply, TagPhotosKey(user, post), TagPhotos(tuple(dict.fromkeys(approved))[:APPROVED_MAX], tagged)
    )


def tagged_post_gone(apply: Apply, _: int, message: TaggedPostGone) -> None:
    if TAG_PHOTOS.has(apply, TagPhotosKey(message.user, message.post)):
        TAG_PHOTOS.delete(apply, TagPhotosKey(message.user, message.post))
    TAGGED.delete(apply, TaggedKey(message.user, message.post))
    stored_notifications.withdraw(apply, message.user, message.post)


def decide_tag(apply: Apply, command: DecideTag) -> None:
    user, post = command.user, command.post
    _decide(apply, user, post, SHOWN if command.is_shown else REMOVED)
    if photos := TAG_PHOTOS.get(apply, TagPhotosKey(user, post)):
        _put_photos(
            apply, user, post, photos.tagged + photos.approved if command.is_shown else (), photos.tagged
        )


def approve_tags(apply: Apply, command: ApproveTags) -> None:
    user, post = command.user, command.post
    _decide(apply, user, post, SHOWN)
    photos = TAG_PHOTOS.get(apply, TagPhotosKey(user, post)) or TagPhotos((), command.media)
    _put_photos(apply, user, post, command.media + photos.approved, photos.tagged)


def _decide(apply: Apply, user: int, post: int, state: str) -> None:
    require_active_user(apply, user)
    if not TAGGED.has(apply, TaggedKey(user, post)):
        raise Refused("not_found", f"you are not tagged in post {post}")
    TAGGED.put(apply, TaggedKey(user, post), state)


def set_tag_approval(apply: Apply, command: SetTagApproval) -> None:
    require_active_user(apply, command.user)
    if command.is_required:
        APPROVES_TAGS.put(apply, ApprovesTagsKey(command.user), PRESENT)
    else:
        APPROVES_TAGS.delete(apply, ApprovesTagsKey(command.user))


def delete_tags_piece(apply: Apply, user: int, limit: int) -> bool:
    """Remove a deleted account from up to `limit` posts. Returns whether nothing is left."""
    if photos := list(islice(TAG_PHOTOS.scan(apply, user), limit)):
        for photos_key, _ in photos if apply.has_room(limit) else ():
            TAG_PHOTOS.delete(apply, photos_key)
        return False
    if not apply.has_room(3 * limit + 1) and next(TAGGED.scan(apply, user), None):
        return False
    piece = list(islice(TAGGED.scan(apply, user), limit))
    for key, _ in piece:
        TAGGED.delete(apply, key)
        apply.send(partition_of(key.post), encode(TaggedUserGone(key.post, user)))
    if APPROVES_TAGS.has(apply, ApprovesTagsKey(user)):
        APPROVES_TAGS.delete(apply, ApprovesTagsKey(user))
    return not piece  # the next kind of rows gets an apply of its own


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    TagPeople: tag_people,
    DecideTag: decide_tag,
    ApproveTags: approve_tags,
    SetTagApproval: set_tag_approval,
}
MESSAGES: Final[_Functions] = {
    Tagged: tagged,
    TagsMoved: tags_moved,
    TaggedPostGone: tagged_post_gone,
    TaggedUserGone: tagged_user_gone,
}
WORK: Final[_Functions] = {TellTagged: tell_tagged}
