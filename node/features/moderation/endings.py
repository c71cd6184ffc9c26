"""Deletes events, topics and albums for a decision, because they cannot be hidden."""

from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.rows import stored_album
from node.features.albums.commands import DeleteAlbum, delete_album
from node.features.booking import event_commands
from node.features.booking.rows import BOOKING_EVENTS, EventKey
from node.features.moderation.decision_messages import Item
from node.features.topics.state.rows import OWN_TOPICS, OwnTopicKey
from node.features.topics.state.topics import EndTopic
from node.social.custody import Custody
from node.social.feature_levels import Level
from node.social.findings import ALBUM, TOPIC
from node.social.media import has_room
from node.social.state_machine import encode
from storage.ids import partition_of

ALBUM_END_ROWS: Final = 1500  # changes for the contributors and the guest links of one album


class EndShared(msgspec.Struct, array_like=True, frozen=True, tag=3087):
    """Sent to the partition of an album or event, if that is not its owner's."""

    user: int
    decision: int
    item: Item


def _has_owned(user: int, owner: int, custody: Custody | None) -> bool:
    """Handing something over does not escape a report."""
    return user == owner or (custody is not None and any(former.user == user for former in custody.former))


def end_shared(apply: Apply, _: int, message: EndShared) -> None:
    end_item(apply, message.user, message.decision, message.item)


def has_room_for(apply: Apply, item: Item) -> bool:
    return apply.has_room(ALBUM_END_ROWS) if item.kind == ALBUM else has_room(apply)


def end_item(apply: Apply, user: int, decision: int, item: Item) -> str:
    """Delete an event, a topic or an album of the user. Returns the text by which they recognise it; the
    partition of a topic sends its name."""
    if item.kind == TOPIC:
        if OWN_TOPICS.has(apply, OwnTopicKey(user, item.id)):
            apply.send(partition_of(item.id), encode(EndTopic(item.id, decision)))
        return ""
    if partition_of(item.id) != apply.partition:  # It was handed over.
        if apply.level >= Level.VERSION_1_3:
            apply.send(partition_of(item.id), encode(EndShared(user, decision, item)))
        return ""
    if item.kind == ALBUM:
        album = stored_album(apply, item.id)
        if album is None or not _has_owned(user, album.owner, album.custody):
            return ""
        delete_album(apply, DeleteAlbum(user, item.id, as_moderator=True))
        return f"{album.title}\n{album.text}".strip()
    event = BOOKING_EVENTS.get(apply, EventKey(item.id))
    if event is None or not _has_owned(user, event.organiser, event.custody):
        return ""
    event_commands.end(apply, item.id, event)
    return event.terms.title
