"""Finds the limit that would refuse an upload, so that pages need not send the files to find out."""

from node.blobs.receiver import UploadReceiver
from node.features.albums import actions as albums
from node.features.checks.publishing import require_allowance
from node.features.stories.commands import require_room_for_story
from node.runtime.caller import Caller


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
