"""Finds the limit that would refuse an upload, so that pages need not send the files to find out."""

from functools import partial
from itertools import islice
from typing import Final

import trio

from node.blobs.receiver import UploadReceiver
from node.features.albums import actions as albums
from node.features.checks.publishing import require_allowance
from node.features.stories.commands import require_room_for_story
from node.runtime.caller import Caller
from node.social.keys import MediaKey
from node.social.records import MEDIA
from storage.rows import Reader

MEDIA_AT_ONCE: Final = 500  # that are read before other requests get a turn
MEDIA_READ_MAX: Final = 50_000  # their sizes make a response of about 400 kB


async def require_room(caller: Caller, *, size: int, posts: int, album_id: int, is_story: bool) -> None:
    """`size` is in bytes, and each of the `posts` is a photo in the album, if there is one. Changes nothing.
    Raises Refused, Problem."""
    if album_id:
        await albums.require_room(caller, album_id, posts)
    if is_story:
        await caller.node.database.require_current(caller.home)
        with caller.node.database.read() as rows:
            require_room_for_story(rows, caller.user)
    require_allowance(caller, posts)
    await caller.node.get(UploadReceiver).quota.check_room(caller.user, size)


async def stored_sizes(caller: Caller) -> set[int] | None:
    """Return the sizes in bytes of the caller's files, or None if there are too many to read. A file that
    was uploaded before needs no room. Browsers cannot compute its BLAKE3 hash, but they know its size."""
    database = caller.node.database
    await database.require_current(caller.home)
    sizes, after = set[int](), 0
    for _ in range(0, MEDIA_READ_MAX, MEDIA_AT_ONCE):
        step = await database.with_rows(partial(_sizes_after, user=caller.user, after=after))
        sizes.update(step.values())
        if len(step) < MEDIA_AT_ONCE:
            return sizes
        after = max(step)
        await trio.lowlevel.checkpoint()
    return None


def _sizes_after(rows: Reader, user: int, after: int) -> dict[int, int]:
    media = islice(MEDIA.scan(rows, user, beyond=MediaKey(user, after)), MEDIA_AT_ONCE)
    return {key.media: medium.size for key, medium in media}
