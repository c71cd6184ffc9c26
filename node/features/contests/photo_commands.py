"""The private uploads of entries, in the partitions of their authors."""

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.posts.commands import CAPTION_MAX, begin_deletion
from node.features.trash.post_commands import trash_post
from node.social.changes import Edited, announce
from node.social.entry_photos import ENTERED_POSTS, EnteredPostKey, EntryPhotoGone, EntryTexts
from node.social.former_readers import note_readers
from node.social.keys import PostKey
from node.social.library_rows import mark_post
from node.social.post_states import is_deleted, is_gone
from node.social.records import POSTS
from node.social.state_machine import encode
from storage.ids import partition_of


class PhotoEntered(msgspec.Struct, array_like=True, frozen=True, tag=2951):
    """Sent to the author's partition. If the post was deleted meanwhile, the reply is `EntryPhotoGone`."""

    contest: int
    author: int
    post: int


class EntryPhotoReleased(msgspec.Struct, array_like=True, frozen=True, tag=2952):
    """Sent to the author's partition: no entry has the post any more."""

    post: int
    deletes: bool  # the author withdrew it; otherwise it stays as a private upload


class EntryPhotoKept(msgspec.Struct, array_like=True, frozen=True, tag=3001):
    """Like `EntryPhotoReleased` for a post that stays, and gets the entry's texts as its caption."""

    post: int
    texts: EntryTexts


class EntryPhotoReplaced(msgspec.Struct, array_like=True, frozen=True, tag=3200):
    """Like `EntryPhotoReleased` for a post that goes into the trash, as a private upload."""

    post: int


def photo_entered(apply: Apply, _: int, message: PhotoEntered) -> None:
    post = POSTS.get(apply, PostKey(message.post))
    if post is None or is_deleted(post):
        reply = EntryPhotoGone(message.contest, message.author, message.post)
        apply.send(partition_of(message.contest), encode(reply))
    else:
        ENTERED_POSTS.put(apply, EnteredPostKey(message.post), message.contest)


def entry_photo_released(apply: Apply, _: int, message: EntryPhotoReleased) -> None:
    """A post that moderators have removed stays while an appeal is possible."""
    ENTERED_POSTS.delete(apply, EnteredPostKey(message.post))
    post = POSTS.get(apply, PostKey(message.post))
    if post is None or is_gone(post):
        return
    if message.deletes:
        begin_deletion(apply, message.post, post)
    elif post.published:
        announce(apply, Edited(post.author, message.post))  # The searches may index its picture and caption.


def entry_photo_replaced(apply: Apply, source: int, message: EntryPhotoReplaced) -> None:
    entry_photo_released(apply, source, EntryPhotoReleased(message.post, deletes=False))
    if (post := POSTS.get(apply, PostKey(message.post))) and not is_gone(post):
        trash_post(apply, message.post, post)


def entry_photo_kept(apply: Apply, source: int, message: EntryPhotoKept) -> None:
    """The texts passed the checks of captions when they were entered. Their hashtags and mentions take effect
    only if the author edits the caption. A removed post gets them too, because an appeal may restore it."""
    post = POSTS.get(apply, PostKey(message.post))
    if post is not None and not is_deleted(post):
        # Nothing is cut: a locked post has no caption, and the longest texts fill half of one.
        caption = message.texts.as_caption(post.caption)[:CAPTION_MAX]
        POSTS.put(apply, PostKey(message.post), post := replace(post, caption=caption))
        note_readers(apply, message.post, post)
        mark_post(apply, post)
    entry_photo_released(apply, source, EntryPhotoReleased(message.post, deletes=False))


MESSAGES: Final[dict[type, Callable[..., Any]]] = {
    PhotoEntered: photo_entered,
    EntryPhotoReleased: entry_photo_released,
    EntryPhotoReplaced: entry_photo_replaced,
    EntryPhotoKept: entry_photo_kept,
}
