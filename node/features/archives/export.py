"""What archives contain of the rows of this feature."""

from collections.abc import Callable, Iterator
from functools import cache
from typing import Any

from cluster.partition.commands import Refused
from node.features.album_access.rows import (
    FULL_ORDERS,
    TRASHED_ALBUMS,
    TRASHED_PHOTOS,
    Album,
    TrashedPhotoKey,
    may_see,
    stored_album,
)
from node.features.album_access.tree_rows import trashed_below
from node.features.albums.export import album_document
from node.features.albums.reads import shown_order
from node.features.archives import commands as archives
from node.features.archives.commands import ARCHIVE_NEWS, ARCHIVES_DUE, CHECKSUMS
from node.features.archives.documents import archived_medium, read_trashed
from node.features.messages.reads import find_conversation, has_kept, is_hidden, name_of
from node.features.trash.album_commands import full_order
from node.features.trash.reads import trashed_items
from node.social import conversation_rows, records
from node.social.album_uses import ALBUM_USES, guest_of
from node.social.keys import MediaKey
from node.social.people import rfc3339
from node.social.post_kinds import is_album_only
from node.social.records import Post
from node.social.sections import exclude, link, section, username_of
from node.social.trash_rows import TRASH
from storage.ids import time_of
from storage.rows import Reader


@section("archives", archives.ARCHIVES)
def archives_made(rows: Reader, user: int) -> Iterator[Any]:
    for _, archive in archives.ARCHIVES.scan(rows, user):
        yield {"state": archive.state, "requested_at": rfc3339(archive.created_ms), "size": archive.size}


exclude("work on photos and videos that is under way", CHECKSUMS, ARCHIVE_NEWS, ARCHIVES_DUE)


@section(
    "messages",
    conversation_rows.CONVERSATIONS,
    conversation_rows.MESSAGES_SENT,
    conversation_rows.MESSAGE_MARKS,
    conversation_rows.COVERED_MESSAGES,
    conversation_rows.MEMBERSHIPS,
    own=True,
)
def messages(rows: Reader, user: int) -> Iterator[Any]:
    """Yield the messages that the person sees, the newest first in each conversation. Of conversations that
    they have left, or that a block hides, only their own messages."""
    for key, _ in conversation_rows.MEMBERSHIPS.scan(rows, user):
        try:
            shown = find_conversation(rows, key.conversation, user)
        except Refused:
            shown = None
        title = name_of(rows, shown) if shown else ""
        others = (
            [member.user for member in shown.conversation.members if member.user != user] if shown else []
        )
        with_names = sorted(username_of(rows, other) for other in others if not is_hidden(rows, user, other))
        for message_key, message in conversation_rows.MESSAGES_SENT.scan(rows, key.conversation):
            is_own = message.sender == user
            if not is_own and (
                shown is None or not shown.shows(message) or is_hidden(rows, user, message.sender)
            ):
                continue
            if not has_kept(rows, user, message_key, message):
                continue
            marks = conversation_rows.marks_of(rows, key.conversation, message_key.message)
            yield {
                "conversation": title,
                "with": with_names,
                "by": username_of(rows, message.sender),
                "text": message.text,
                "photos": _files_of(rows, user, message.photos) if is_own else [],
                "post": link(message.attachment.id)
                if message.attachment and message.attachment.kind == "post"
                else None,
                "at": rfc3339(time_of(message_key.message)),
                "edited_at": rfc3339(marks.edited_ms) if marks.edited_ms else None,
                "liked": user in marks.liked_by,
                "saved": user in marks.saved_by,
            }


def _files_of(rows: Reader, user: int, photos: tuple[int, ...]) -> list[str]:
    """Return the paths of the person's own photos in the archive."""
    media = records.MEDIA.get_many(rows, [MediaKey(user, photo) for photo in photos])
    files = (archived_medium(key.media, medium, "", []).file for key, medium in media.items())
    return [file for file in files if file]


@section("trash", TRASH, TRASHED_ALBUMS, TRASHED_PHOTOS, FULL_ORDERS, own=True)
def trash(rows: Reader, user: int) -> Iterator[Any]:
    """Yield the items trashed last first. Like the rest of an archive, it has no posts of custodians."""

    @cache
    def positions(album_id: int, newest_first: bool) -> dict[int, int]:
        order = full_order(rows, album_id)[:: -1 if newest_first else 1]
        return {media: position for position, media in enumerate(order, 1)}

    for stamp, item_id, row, *_ in trashed_items(rows, user):
        item = {"id": str(item_id), "trashed_at": rfc3339(time_of(stamp))}
        if isinstance(row, Album):
            album = album_document(rows, (item_id, row), shown_order(rows, (item_id, row)), user)
            yield {"kind": "album", **item, "title": row.title, "album": album}
            for below in trashed_below(rows, item_id):
                album = album_document(rows, below, shown_order(rows, below), user)
                within = {"id": str(below[0]), "parent_id": str(below[1].parent), "title": below[1].title}
                yield {"kind": "album", **item, **within, "album": album}
        elif row.author == user and (archived := read_trashed(rows, item_id)):
            yield {
                "kind": "upload" if is_album_only(row) else "post",
                **item,
                "title": row.caption,
                "guest": guest_of(rows, item_id),
                "post": archived[0],
                "places": list(_places(rows, item_id, row, positions)),
            }


def _places(
    rows: Reader, post_id: int, post: Post, positions: Callable[[int, bool], dict[int, int]]
) -> Iterator[Any]:
    """Only an album's owner gets the position, which also counts photos that others do not see."""
    numbers = {entry.media: number for number, entry in enumerate(post.media)}
    for use, _ in ALBUM_USES.scan(rows, post_id):
        album = stored_album(rows, use.album)
        trashed = TRASHED_PHOTOS.get(rows, TrashedPhotoKey(use.album, use.media))
        if album is None or trashed is None:
            continue
        is_own = album.owner == post.author
        if is_own or (not album.trashed and may_see(rows, album, post.author)):
            yield {
                "album": album.title,
                "number": numbers.get(use.media),  # among the media of the post, from 0
                "position": positions(use.album, album.newest_first).get(use.media) if is_own else None,
                "cover": trashed.was_cover,
                "name": trashed.photo.more.name if trashed.photo.more else "",
            }
