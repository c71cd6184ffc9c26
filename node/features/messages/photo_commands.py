"""Photos in messages. They are media of the sender, and end with the message.

The message names its photos, and the sender's partition marks them (`MediaMore.message`), so that no post can
show them. Their files are never public: pages sign their URLs for the members of the conversation.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.media.edit_commands import put_temporary
from node.social import legal_copies, media
from node.social.media import PhotosGone
from node.social.media import drop_photos as drop_photos
from node.social.records import Retracted
from node.social.state_machine import encode
from storage.ids import partition_of


class PhotosSent(msgspec.Struct, array_like=True, frozen=True, tag=804):
    """Sent to the sender's partition: marks the photos of a message."""

    owner: int
    message: int
    photos: tuple[int, ...]


class PhotosReturned(msgspec.Struct, array_like=True, frozen=True, tag=2250):
    """Sent to the sender's partition when the message has been retracted."""

    owner: int
    message: int
    photos: tuple[int, ...]


def send_photos(apply: Apply, owner: int, message: int, photos: tuple[int, ...]) -> None:
    if photos:
        apply.send(partition_of(owner), encode(PhotosSent(owner, message, photos)))


def replace_photos(
    apply: Apply, owner: int, message: int, before: tuple[int, ...], after: tuple[int, ...]
) -> None:
    if before != after:
        drop_photos(apply, owner, message, tuple(photo for photo in before if photo not in after))
        send_photos(apply, owner, message, after)


def return_photos(apply: Apply, owner: int, message: int, photos: tuple[int, ...]) -> None:
    if photos:
        apply.send(partition_of(owner), encode(PhotosReturned(owner, message, photos)))


def photos_sent(apply: Apply, _: int, message: PhotosSent) -> None:
    """A photo that has become a part of something else meanwhile belongs to that."""
    for media_id in message.photos:
        medium = media.get(apply, message.owner, media_id)
        if medium is not None and not (medium.posts or medium.avatar or media.is_apart(medium)):
            marked = media.with_more(medium, message=message.message)
            media.put(apply, message.owner, media_id, medium, marked)


def photos_gone(apply: Apply, _: int, message: PhotosGone) -> None:
    for media_id in message.photos:
        medium = media.get(apply, message.owner, media_id)
        if medium is not None and media.message_of(medium) == message.message:
            legal_copies.keep_medium(apply, message.owner, media_id, medium, 0)
            media.delete_medium(apply, message.owner, media_id, medium)


def photos_returned(apply: Apply, _: int, message: PhotosReturned) -> None:
    for media_id in message.photos:
        medium = media.get(apply, message.owner, media_id)
        if medium is not None and media.message_of(medium) == message.message:
            legal_copies.keep_medium(apply, message.owner, media_id, medium, 0)
            upload = media.with_more(medium, message=0, retracted=Retracted())
            put_temporary(apply, message.owner, media_id, medium, upload)


_Functions = dict[type, Callable[..., Any]]
MESSAGES: Final[_Functions] = {
    PhotosSent: photos_sent,
    PhotosGone: photos_gone,
    PhotosReturned: photos_returned,
}
