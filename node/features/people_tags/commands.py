"""Authors tag people in the post's partition, and the tagged people decide in their own."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.people_tags.rows import (
    APPROVES_TAGS,
    REMOVED,
    SHOWN,
    TAGGED,
    WAITING,
    ApprovesTagsKey,
    TaggedKey,
)
from node.social import stored_notifications
from node.social.keys import CountsKey, PostKey
from node.social.mentions import PEOPLE_TAGS, PeopleTags, PeopleTagsKey, PersonTag, TellTagged
from node.social.records import COUNTS, POSTS
from node.social.state_machine import encode
from node.social.visibility import find_post, muted, require_active_user, require_own_post
from storage.ids import partition_of
from storage.rows import PRESENT

TAGS_MAX: Final = 30  # in all photos of a post
TOLD_MAX: Final = 100  # people who learn of one post, however often its tags change


class TagPeople(msgspec.Struct, array_like=True, frozen=True, tag=1300):
    """Replaces the tags of a post. Refused `not_found`, `forbidden`, `invalid_field`."""

    actor: int
    post: int
    tags: tuple[PersonTag, ...]


class DecideTag(msgspec.Struct, array_like=True, frozen=True, tag=1301):
    """Approves or removes the user's tags in a post. Refused `not_found`."""

    user: int
    post: int
    is_shown: bool


class SetTagApproval(msgspec.Struct, array_like=True, frozen=True, tag=1302):
    user: int
    is_required: bool


class Tagged(msgspec.Struct, array_like=True, frozen=True, tag=1300):
    """Sent to the tagged person, once for each post."""

    user: int
    post: int
    author: int


class TaggedPostGone(msgspec.Struct, array_like=True, frozen=True, tag=1301):
    user: int
    post: int


class TaggedUserGone(msgspec.Struct, array_like=True, frozen=True, tag=1302):
    post: int
    user: int


# --- the post's end ------------------------------------------------------------------------------------


def tag_people(apply: Apply, command: TagPeople) -> None:
    post = require_own_post(apply, command.post, command.actor)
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
    tell_tagged(apply, TellTagged(command.post))


def tell_tagged(apply: Apply, work: TellTagged) -> None:
    row, post = PEOPLE_TAGS.get(apply, PeopleTagsKey(work.post)), POSTS.get(apply, PostKey(work.post))
    if row is None:
        return
    if post is None or post.deleting:
        PEOPLE_TAGS.delete(apply, PeopleTagsKey(work.post))
        for user in row.told:
            apply.send(partition_of(user), encode(TaggedPostGone(user, work.post)))
    elif post.published:
        waiting = dict.fromkeys(tag.user for tag in row.tags if tag.user not in row.told)
        new = tuple(user for user in waiting if find_post(apply, work.post, user))
        for user in new:
            apply.send(partition_of(user), encode(Tagged(user, work.post, post.author)))
        _put(apply, work.post, PeopleTags(row.tags, row.told + new))


def tagged_user_gone(apply: Apply, _: int, message: TaggedUserGone) -> None:
    if row := PEOPLE_TAGS.get(apply, PeopleTagsKey(message.post)):
        tags = tuple(tag for tag in row.tags if tag.user != message.user)
        _put(apply, message.post, PeopleTags(tags, tuple(user for user in row.told if user != message.user)))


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
    waits = user != author and (
        APPROVES_TAGS.has(apply, ApprovesTagsKey(user)) or muted(apply, user, [author])
    )
    TAGGED.put(apply, TaggedKey(user, post), WAITING if waits else SHOWN)
    stored_notifications.notify(apply, user, "tag_request" if waits else "tag", by=author, post=post)


def tagged_post_gone(apply: Apply, _: int, message: TaggedPostGone) -> None:
    TAGGED.delete(apply, TaggedKey(message.user, message.post))
    stored_notifications.withdraw(apply, message.user, message.post)


def decide_tag(apply: Apply, command: DecideTag) -> None:
    require_active_user(apply, command.user)
    key = TaggedKey(command.user, command.post)
    if not TAGGED.has(apply, key):
        raise Refused("not_found", f"you are not tagged in post {command.post}")
    TAGGED.put(apply, key, SHOWN if command.is_shown else REMOVED)


def set_tag_approval(apply: Apply, command: SetTagApproval) -> None:
    require_active_user(apply, command.user)
    if command.is_required:
        APPROVES_TAGS.put(apply, ApprovesTagsKey(command.user), PRESENT)
    else:
        APPROVES_TAGS.delete(apply, ApprovesTagsKey(command.user))


def delete_tags_piece(apply: Apply, user: int, limit: int) -> bool:
    """Remove a deleted account from up to `limit` posts. Returns whether nothing is left."""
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
COMMANDS: Final[_Functions] = {TagPeople: tag_people, DecideTag: decide_tag, SetTagApproval: set_tag_approval}
MESSAGES: Final[_Functions] = {
    Tagged: tagged,
    TaggedPostGone: tagged_post_gone,
    TaggedUserGone: tagged_user_gone,
}
WORK: Final[_Functions] = {TellTagged: tell_tagged}
