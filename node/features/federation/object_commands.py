"""Remote posts, comments and messages: stored with the apply functions of local ones, once per URL.

Activities come again, for days and at any node, and in any order. So the partition of an item remembers the
mark of its URL, and the partition of the mark remembers the item or its deletion. If a deletion comes first,
the item is deleted when its index row arrives.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.comments.commands import EditComment, edit_comment
from node.features.federation.media_commands import NewFile, add_medium, url_of
from node.features.federation.rows import (
    ACTOR,
    COMMENT,
    GONE,
    KNOWN,
    MESSAGE,
    POST,
    REMOTE_OBJECTS,
    Known,
    KnownKey,
    Mark,
    RemoteObject,
    remote_object,
)
from node.features.messages import commands as messages
from node.features.messages.mark_commands import EditMessage, edit_message
from node.features.messages.photo_commands import replace_photos
from node.features.posts import commands as posts
from node.features.posts import comment_commands as comments
from node.features.posts.choices import Choices
from node.features.posts.comment_mark_rows import comment_marks
from node.features.posts.switch_rows import put_switches
from node.social.audiences import EVERYONE, checked_audience
from node.social.conversation_rows import MESSAGES_SENT, Attachment, MessageKey
from node.social.findings import Review
from node.social.keys import CommentKey, CommentPostKey, ImportKey, PostKey, RemoteObjectKey
from node.social.mark_rows import Switches
from node.social.media import check_text, replace
from node.social.post_states import is_deleted
from node.social.publication import pending_post
from node.social.published_texts import Published, PublishedProse, Unreviewed
from node.social.records import COMMENT_POSTS, COMMENTS, IMPORTS, POSTS, PostMore, PostOf
from node.social.state_machine import encode
from storage.ids import partition_of

ITEMS_MAX: Final = 10  # messages that one direct note becomes
OBJECTS: Final = (POST, COMMENT, MESSAGE)


class StorePost(msgspec.Struct, array_like=True, frozen=True, tag=1970):
    """Sent to the author's partition. Creates or updates a post, and returns its id. Refused `not_found` if
    it was deleted, `forbidden` if somebody else wrote it, `invalid_field`, `unauthenticated`."""

    origin: RemoteObject
    caption: Published
    location: Published
    hashtags: tuple[str, ...]
    files: tuple[NewFile, ...]
    created_ms: int
    is_old: bool  # it is only shown in the grid, like an imported one
    choices: Choices  # audience, mentions, cover
    switches: Switches
    review: Review | None


class StoreComment(msgspec.Struct, array_like=True, frozen=True, tag=1971):
    """Sent to the partition of the post `origin.within`; otherwise like `StorePost`."""

    origin: RemoteObject
    text: PublishedProse
    answers: int
    mentions: tuple[int, ...]
    created_ms: int
    review: Review | None
    audience: str = EVERYONE  # as in `AddComment`; an update can narrow it
    # Like `audience`, only from `Level.VERSION_1_1` on:
    is_unlisted: bool = False
    photos: tuple[int, ...] = ()  # from `AddReplyFiles`


class NarrowComment(msgspec.Struct, array_like=True, frozen=True, tag=2254):
    """Sent to the comment's partition before an update's text, whose refusal must not keep the comment
    public. Has no effect unless the update is a later version by the comment's author."""

    comment: int
    author: int
    updated_ms: int
    audience: str
    is_unlisted: bool = False


class StoreMessage(msgspec.Struct, array_like=True, frozen=True, tag=1972):
    """Sent to the partition of the conversation `origin.within`."""

    origin: RemoteObject
    text: Unreviewed
    unique: bytes  # the digest of the mark of URL and recipient
    # Only from `Level.VERSION_1_1` on:
    photos: tuple[int, ...] = ()  # from `AddReplyFiles`
    attachment: Attachment | None = None  # the post below which it was written
    updates: bool = False  # an earlier version of the message
    answers: int = 0  # that post or its comment, if the message is to arrive like a comment


class Remember(msgspec.Struct, array_like=True, frozen=True, tag=1973):
    """Sent to the partition of an activity's mark, so that an `Undo` may name only its id."""

    digest: bytes
    kind: str
    author: int
    target: int


class DeleteObject(msgspec.Struct, array_like=True, frozen=True, tag=1974):
    """Sent to the partition of the mark. Refused `forbidden` if somebody else wrote the object."""

    digest: bytes
    author: int


class RenameMessages(msgspec.Struct, array_like=True, frozen=True, tag=2600):
    """Sent to the partition of the mark. Gives the author's messages another mark, so that the note can
    become a post. Has no effect on other objects."""

    digest: bytes
    author: int
    mark: Mark


class SetMark(msgspec.Struct, array_like=True, frozen=True, tag=2600):
    """Sent to the partition of an item."""

    item: int
    mark: Mark


class Index(msgspec.Struct, array_like=True, frozen=True, tag=1970):
    """Sent to the partition of a mark."""

    digest: bytes
    known: Known


class DropItem(msgspec.Struct, array_like=True, frozen=True, tag=1971):
    item: int


def store_post(apply: Apply, command: StorePost) -> int:
    origin, choices = command.origin, command.choices
    check_text("caption", command.caption, posts.CAPTION_MAX)
    check_text("location", command.location, posts.LOCATION_MAX)
    if not 1 <= len(command.files) <= posts.ALBUM_MAX:
        raise Refused("invalid_field", f"files: {len(command.files)}, want 1 to {posts.ALBUM_MAX}")
    if post_id := _stored(apply, origin, origin.mark.digest):
        if _note_update(apply, post_id, origin):
            _edit_post(apply, post_id, command)
        return post_id
    audience = checked_audience(choices.audience or "")
    more = PostMore(audience=audience, imported=origin.mark.digest if command.is_old else b"")
    new = pending_post(
        author=origin.author,
        caption=command.caption,
        location=command.location,
        hashtags=command.hashtags,
        created_ms=min(command.created_ms or apply.now, apply.now),
        more=more,
    )
    media = tuple(add_medium(apply, origin.author, file) for file in command.files)
    post_id, _ = posts.make_post(apply, new, media, command.review, choices)
    if command.is_old:
        IMPORTS.put(apply, ImportKey(origin.author, origin.mark.digest), PostOf(post_id))
    put_switches(apply, post_id, command.switches)
    return _register(apply, post_id, origin, origin.mark.digest)


def _edit_post(apply: Apply, post_id: int, command: StorePost) -> None:
    author, post = command.origin.author, POSTS.get(apply, PostKey(post_id))
    present = {url_of(apply, author, entry.media): entry.media for entry in (post.media if post else ())}
    media = tuple(present.pop(file.url, 0) or add_medium(apply, author, file) for file in command.files)
    alts = tuple((media_id, file.alt) for media_id, file in zip(media, command.files, strict=True))
    edit = posts.EditPost(
        author, post_id, command.caption, command.hashtags, command.location, alts, media, command.choices,
        command.review,
    )  # fmt: skip
    posts.edit_post(apply, edit)
    put_switches(apply, post_id, command.switches)


def store_comment(apply: Apply, command: StoreComment) -> int:
    origin, text, audience = command.origin, command.text, checked_audience(command.audience)
    if comment_id := _stored(apply, origin, origin.mark.digest):
        if _note_update(apply, comment_id, origin):
            comments.keep_audience(apply, origin.within, comment_id, origin.author, audience)
            edit_comment(
                apply,
                EditComment(origin.author, comment_id, text, command.review, command.mentions),
                has_new_photos=bool(command.photos),
            )
            _mark_comment(apply, comment_id, command)
        return comment_id
    new = comments.AddComment(
        origin.author, origin.within, text, command.review, command.answers, command.mentions, audience
    )
    added = comments.make_comment(apply, new, has_photos=bool(command.photos))
    _mark_comment(apply, added.comment, command)
    key = CommentKey(origin.within, added.comment)
    if (comment := COMMENTS.get(apply, key)) and 0 < command.created_ms < apply.now:
        COMMENTS.put(apply, key, replace(comment, created_ms=command.created_ms))
    return _register(apply, added.comment, origin, origin.mark.digest)


def _mark_comment(apply: Apply, comment_id: int, command: StoreComment) -> None:
    post_id, photos = command.origin.within, command.photos
    before = comment_marks(apply, post_id, comment_id)
    replace_photos(apply, command.origin.author, comment_id, before.photos, photos)
    comments.change_marks(apply, post_id, comment_id, is_unlisted=command.is_unlisted, photos=photos)


def narrow_comment(apply: Apply, command: NarrowComment) -> None:
    comment_id, audience = command.comment, checked_audience(command.audience)
    of, origin = COMMENT_POSTS.get(apply, CommentPostKey(comment_id)), remote_object(apply, comment_id)
    if of and origin and origin.author == command.author and origin.updated_ms < command.updated_ms:
        comments.keep_audience(apply, of.post, comment_id, origin.author, audience)
        if command.is_unlisted:
            comments.change_marks(apply, of.post, comment_id, is_unlisted=True)


def store_message(apply: Apply, command: StoreMessage) -> int:
    origin = command.origin
    if message_id := _stored(apply, origin, command.unique):
        if command.updates and _note_update(apply, message_id, origin):
            edit_message(
                apply, EditMessage(origin.author, origin.within, message_id, command.text), command.photos
            )
        return message_id
    new = messages.SendMessage(
        origin.author, origin.within, command.text, command.photos, command.attachment, notifies=True,
        answers=command.answers,
    )  # fmt: skip
    sent = messages.send_message(apply, new, is_comment=bool(command.answers))
    return _register(apply, sent.message, origin, command.unique)


def _stored(apply: Apply, origin: RemoteObject, digest: bytes) -> int:
    """Return the item that this object became in this partition, or 0."""
    stored = KNOWN.get(apply, KnownKey(apply.partition, digest))
    if stored is None or (stored.kind == GONE and stored.author != origin.author):
        return 0
    if stored.kind == GONE:
        raise Refused("not_found", "this object was deleted")
    if (stored.kind, stored.author) != (origin.kind, origin.author) or not stored.items:
        raise Refused("forbidden", "this id belongs to another object")
    if stored.items[0][1] != origin.within:
        raise Refused("forbidden", "a reply cannot move to another post")
    return stored.items[0][0]


def _note_update(apply: Apply, item: int, origin: RemoteObject) -> bool:
    """Return whether this is a later version."""
    before = remote_object(apply, item)
    if before is None or before.updated_ms >= origin.updated_ms:
        return False
    REMOTE_OBJECTS.put(
        apply, RemoteObjectKey(apply.partition, item), replace(origin, is_saved=before.is_saved)
    )
    return True


def _register(apply: Apply, item: int, origin: RemoteObject, digest: bytes) -> int:
    entry = Known(origin.kind, origin.author, apply.now, ((item, origin.within),))
    KNOWN.put(apply, KnownKey(apply.partition, digest), entry)
    REMOTE_OBJECTS.put(apply, RemoteObjectKey(apply.partition, item), origin)
    apply.send(origin.mark.partition, encode(Index(origin.mark.digest, entry)))
    return item


def index(apply: Apply, _: int, message: Index) -> None:
    key, new = KnownKey(apply.partition, message.digest), message.known
    before = KNOWN.get(apply, key)
    if before is None or (before.kind == GONE and before.author != new.author):
        KNOWN.put(apply, key, new)
    elif (before.kind, before.author) != (new.kind, new.author):  # deleted, or an id that is used twice
        _drop_all(apply, new)
    elif more := [item for item in new.items if item not in before.items]:
        if new.kind == MESSAGE and len(before.items) < ITEMS_MAX:
            KNOWN.put(apply, key, replace(before, items=(*before.items, *more)))
        else:
            _drop_all(apply, new)


def remember(apply: Apply, command: Remember) -> None:
    key = KnownKey(apply.partition, command.digest)
    before = KNOWN.get(apply, key)
    if before is None or (before.kind, before.author) == (command.kind, command.author):
        KNOWN.put(apply, key, Known(command.kind, command.author, apply.now, ((command.target, 0),)))


def delete_object(apply: Apply, command: DeleteObject) -> None:
    key = KnownKey(apply.partition, command.digest)
    before = KNOWN.get(apply, key)
    if before is not None and (before.author != command.author or before.kind == ACTOR):
        raise Refused("forbidden", "only its author deletes an object")
    if before is not None:
        _drop_all(apply, before)
    KNOWN.put(apply, key, Known(GONE, command.author, apply.now))


def rename_messages(apply: Apply, command: RenameMessages) -> None:
    key = KnownKey(apply.partition, command.digest)
    entry = KNOWN.get(apply, key)
    if entry is None or (entry.kind, entry.author) != (MESSAGE, command.author):
        return
    KNOWN.delete(apply, key)
    apply.send(command.mark.partition, encode(Index(command.mark.digest, entry)))
    for item, _ in entry.items:
        apply.send(partition_of(item), encode(SetMark(item, command.mark)))


def set_mark(apply: Apply, _: int, message: SetMark) -> None:
    """The expiry of an item deletes the row of its mark, which must not be that of the post."""
    if origin := remote_object(apply, message.item):
        key = RemoteObjectKey(apply.partition, message.item)
        REMOTE_OBJECTS.put(apply, key, replace(origin, mark=message.mark))


def _drop_all(apply: Apply, entry: Known) -> None:
    for item, _ in entry.items if entry.kind in OBJECTS else ():
        apply.send(partition_of(item), encode(DropItem(item)))


def drop_item(apply: Apply, _: int, message: DropItem) -> None:
    """Delete an item, whatever moderators have decided about it or its author."""
    item, origin = message.item, remote_object(apply, message.item)
    if origin is None:
        return
    if origin.kind == POST:
        if (post := POSTS.get(apply, PostKey(item))) and not is_deleted(post):
            posts.begin_deletion(apply, item, post)
    elif origin.kind == COMMENT:
        comments.take_back_comment(apply, apply.partition, comments.TakeBackComment(origin.within, item))
        apply.send(partition_of(origin.author), encode(comments.CommentGone(origin.author, item)))
    elif (sent := MESSAGES_SENT.get(apply, MessageKey(origin.within, item))) and (sent.text or sent.photos):
        messages.erase(apply, origin.within, item, sent)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    StorePost: store_post,
    StoreComment: store_comment,
    NarrowComment: narrow_comment,
    StoreMessage: store_message,
    Remember: remember,
    DeleteObject: delete_object,
    RenameMessages: rename_messages,
}
MESSAGES: Final[_Functions] = {Index: index, DropItem: drop_item, SetMark: set_mark}
