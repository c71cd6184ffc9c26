"""Hides, shows and deletes albums and events for a decision, and deletes topics, which cannot be hidden."""

from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.album_access.rows import link_holder, put_album, stored_album
from node.features.albums.commands import DeleteAlbum, delete_album
from node.features.booking import event_commands, hiding_commands
from node.features.booking.rows import BOOKING_EVENTS, EventKey
from node.features.moderation.decision_messages import Item
from node.features.topics.state.rows import OWN_TOPICS, OwnTopicKey
from node.features.topics.state.topics import EndTopic
from node.social import trash_rows
from node.social.custody import Custody
from node.social.feature_levels import Level
from node.social.findings import ALBUM, TOPIC
from node.social.media import has_room
from node.social.post_states import REMOVED
from node.social.state_machine import encode
from storage.ids import partition_of

ALBUM_END_ROWS: Final = 1500  # changes for the contributors and the guest links of one album


class EndShared(msgspec.Struct, array_like=True, frozen=True, tag=3087):
    """Sent to the partition of an album or event, if that is not its owner's."""

    user: int
    decision: int
    item: Item


class HideShared(msgspec.Struct, array_like=True, frozen=True, tag=3242):
    """Sent to the partition of an album or event, if that is not its owner's."""

    user: int
    item: Item
    why: str  # as in `post_states.py`; empty: it is shown again
    cause: Literal["decision", "undoing"]  # Only undoing turns a removal into less.


class DropShared(msgspec.Struct, array_like=True, frozen=True, tag=3245):
    """A message, and its work: delete an album or event, if it is still removed."""

    user: int
    item: Item


def _has_owned(user: int, owner: int, custody: Custody | None) -> bool:
    """Handing something over does not escape a report."""
    return user == owner or (custody is not None and any(former.user == user for former in custody.former))


def end_shared(apply: Apply, _: int, message: EndShared) -> None:
    end_item(apply, message.user, message.decision, message.item)


def hide_item(apply: Apply, change: HideShared) -> str:
    """Change an album or event of the user. Returns the text by which they recognise it."""
    user, item = change.user, change.item
    if partition_of(item.id) != apply.partition:
        apply.send(partition_of(item.id), encode(change))
        return ""
    album = stored_album(apply, item.id) if item.kind == ALBUM else None
    event = None if item.kind == ALBUM else BOOKING_EVENTS.get(apply, EventKey(item.id))
    if album and _has_owned(user, album.owner, album.custody):
        if album.hidden != REMOVED or change.cause == "undoing":
            put_album(apply, item.id, replace(album, hidden=change.why))
            if album.trashed:
                key = trash_rows.TrashKey(link_holder(item.id, album), album.trashed)
                trash_rows.set_withheld(apply, key, item.id, change.why == REMOVED)
        return f"{album.title}\n{album.text}".strip()
    if event and _has_owned(user, event.organiser, event.custody):
        if event.hidden != REMOVED or change.cause == "undoing":
            hiding_commands.set_hidden(apply, item.id, event, change.why)
        return event.terms.title
    return ""


def hide_shared(apply: Apply, _: int, message: HideShared) -> None:
    hide_item(apply, message)


def drop_later(apply: Apply, _: int, message: DropShared) -> None:
    apply.add_work(encode(message))  # a message may change fewer rows than work


def drop_shared(apply: Apply, work: DropShared) -> None:
    item = work.item
    row = stored_album(apply, item.id) if item.kind == ALBUM else BOOKING_EVENTS.get(apply, EventKey(item.id))
    if row is not None and row.hidden == REMOVED:
        end_item(apply, work.user, 0, item)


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
