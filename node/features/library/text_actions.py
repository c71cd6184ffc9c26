"""Changes the texts of a photo for one album. The actions raise Refused and Problem.

Albums from version 1.3, and those of a photo with very many uploads, can share an upload. So can an album and
a profile.
"""

from contextlib import suppress
from functools import partial

from cluster.partition.commands import Refused
from node.features.album_access.rows import album_not_found
from node.features.albums.actions import send_to_album
from node.features.albums.use_commands import ReplaceAlbumUpload
from node.features.library.commands import CopyUploads
from node.features.library.reads import photos_among
from node.features.library.step_actions import send_items
from node.features.library.viewers import Uses
from node.features.posts.actions import delete_post, edit_post
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from storage.ids import partition_of
from storage.rows import Reader


def find_post_in(user: int, album_id: int, media_id: int, rows: Reader) -> tuple[int, bool]:
    """Return the post through which the album shows the user's photo, or 0; and whether the album needs a
    separate upload for texts of its own."""
    photo = photos_among(rows, user, [media_id]).get(media_id)
    if photo is None or album_id not in photo.albums:
        return 0, False
    return photo.albums[album_id], Uses(rows, user).reaches_further(photo, album_id)


async def write_in_album(
    caller: Caller, album_id: int, media_id: int, *, caption: str | None, alt: str | None
) -> None:
    """None leaves a text unchanged. A post that is no upload changes wherever it is shown."""
    database, alts = caller.node.database, {} if alt is None else {media_id: alt}
    if partition_of(album_id) >= caller.node.partitions:
        raise album_not_found(album_id)
    await database.require_current(caller.home, partition_of(album_id))
    post_id, is_shared = await database.with_rows(partial(find_post_in, caller.user, album_id, media_id))
    if not post_id:
        raise Refused("not_found", f"the album has no photo {media_id} of yours")
    if not is_shared or (caption, alt) == (None, None):
        await edit_post(caller, post_id, caption=caption, alts=alts)
        await database.require_visible(caller.home)
        return
    database.require_level(Level.VERSION_1_4)
    [copy] = (
        await send_items(caller, CopyUploads(caller.user, ()), {media_id: (media_id, post_id)})
    ).values()
    if copy.code:
        raise Refused(copy.code, copy.detail)
    try:
        await database.require_visible(caller.home)
        await edit_post(caller, copy.post, caption=caption, alts=alts)
        command = ReplaceAlbumUpload(caller.user, album_id, media_id, post_id, copy.post)
        await send_to_album(caller, album_id, command, delivered_to=caller.home)
    except Refused, Problem:
        with suppress(Refused):
            await delete_post(caller, copy.post)
        raise
