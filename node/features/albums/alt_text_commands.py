"""Gives the alt texts of version 1.3 the audience of the posts and albums that show them
(`node/social/alt_texts.py`)."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.consent_rows import photo_readers
from node.features.album_access.rows import stored_album
from node.features.albums.use_commands import audience_for
from node.features.posts.commands import ALBUM_MAX
from node.social.album_uses import ALBUM_USES
from node.social.alt_texts import FILL_NUMBER, shown_in, shown_to
from node.social.audiences import ME
from node.social.former_readers import ONLY_AUTHOR
from node.social.index_fills import IndexFill, posts_prefix
from node.social.keys import MediaKey, PostKey
from node.social.post_kinds import is_album_only, is_upload
from node.social.records import MEDIA, POSTS
from storage.ids import partition_of


class FillAltAudiences(msgspec.Struct, array_like=True, frozen=True, tag=3265):
    """The command and the work of `ALT_TEXTS_FILL`."""


def _note_audiences(apply: Apply, key: bytes, value: bytes) -> None:
    """An album in another partition cannot be read here, so it counts as private. So does a text that was
    changed in its post, because nobody knows who has seen it."""
    post_id, post = PostKey.decode(key).post, POSTS.codec.decode(key, value)
    for entry in post.media:
        media_key = MediaKey(post.author, entry.media)
        if (before := MEDIA.get(apply, media_key)) is None or not before.alt:
            continue
        medium = before if entry.alt == before.alt else shown_to(apply, ME, before, before.alt)
        medium = medium if is_album_only(post) else shown_in(apply, post, medium, entry.alt)
        for use, _ in list(ALBUM_USES.scan(apply, post_id)) if is_upload(post) else ():
            album = stored_album(apply, use.album) if partition_of(use.album) == apply.partition else None
            if use.media == entry.media:
                readers = (
                    photo_readers(apply, use.album, album, use.media, post.author) if album else ONLY_AUTHOR
                )
                medium = shown_to(apply, audience_for(post.author, readers), medium, entry.alt)
        if medium != before:
            MEDIA.put(apply, media_key, medium)


ALT_TEXTS_FILL: Final = IndexFill(FILL_NUMBER, posts_prefix, _note_audiences, changes_per_row=ALBUM_MAX)

COMMANDS: Final[dict[type, Callable[..., Any]]] = {FillAltAudiences: ALT_TEXTS_FILL.begin}
WORK: Final[dict[type, Callable[..., Any]]] = {FillAltAudiences: ALT_TEXTS_FILL.go_on}
