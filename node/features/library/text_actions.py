"""Changes the texts of a photo for one album. The actions raise Refused and Problem.

Albums from version 1.3, and those of a photo with very many uploads, can share an upload. So can an album and
a profile.
"""

from contextlib import suppress
from typing import Final, Literal, NamedTuple

from cluster.partition.commands import Refused
from node.features.album_access.reaction_rows import has_reactions
from node.features.album_access.reads import find_shown
from node.features.album_access.rows import album_not_found, require_album
from node.features.albums.actions import send_to_album
from node.features.albums.use_commands import ReplaceAlbumUpload
from node.features.library.commands import CopyUploads
from node.features.library.reads import photos_among
from node.features.library.step_actions import send_items
from node.features.library.viewers import Uses
from node.features.posts.actions import delete_post, edit_post
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.custody import with_held
from node.social.feature_levels import Level
from node.social.post_kinds import is_album_only, is_upload
from node.social.records import Post
from storage.ids import partition_of
from storage.rows import Reader

IS_SHARED: Final = "a post or another album has the same texts; set everywhere to change them there too"


class Writing(NamedTuple):
    """The upload or post through which an album shows a photo, and the effect of a new text there."""

    post_id: int
    post: Post
    # It reaches only this album; a copy for this album, which lacks the reactions; or all places of the post.
    effect: Literal["alone", "copy", "copy_without_reactions", "everywhere"]


def plan_writing(user: int, album_id: int, media_id: int, rows: Reader) -> Writing | None:
    """Return None unless the album shows this photo of the user's. Likes, comments and tags cannot follow a
    copy, so an upload that has some stays shared if its texts reach nobody else."""
    photos = (photos_among(rows, account, [media_id]).get(media_id) for account in with_held(rows, user))
    if (photo := next((photo for photo in photos if photo and album_id in photo.albums), None)) is None:
        return None
    post_id, uses = photo.albums[album_id], Uses(rows, user)
    post = photo.posts[post_id]
    if is_album_only(post) and len(post.media) == 1 and [*photo.albums.values()].count(post_id) == 1:
        return Writing(post_id, post, "alone")
    # Those viewers see the upload only through its own audience, which a copy would lack.
    needs_audience = not is_album_only(post) and uses.awaits_consent(photo, album_id)
    if is_upload(post) and photo.owner == user and not needs_audience:
        if not has_reactions(rows, post_id, post):
            return Writing(post_id, post, "copy")
        if uses.reaches_further(photo, album_id):
            return Writing(post_id, post, "copy_without_reactions")
    return Writing(post_id, post, "everywhere")


async def write_in_album(
    caller: Caller, album_id: int, media_id: int, *, caption: str | None, alt: str | None, everywhere: bool
) -> None:
    """None leaves a text unchanged. `everywhere`: the caller accepts that other places get the texts too."""
    database, alts = caller.node.database, {} if alt is None else {media_id: alt}
    if partition_of(album_id) >= caller.node.partitions:
        raise album_not_found(album_id)
    await database.require_current(caller.home, partition_of(album_id))

    def plan(rows: Reader) -> Writing | None:
        listed = album_id, require_album(rows, album_id, caller.user)
        if not find_shown(rows, listed, media_id, caller.user):
            return None
        return plan_writing(caller.user, album_id, media_id, rows)

    if (writing := await database.with_rows(plan)) is None:
        raise Refused("not_found", f"the album has no photo {media_id} of yours")
    post_id, post = writing.post_id, writing.post
    present_alt = next(entry.alt for entry in post.media if entry.media == media_id)
    is_unchanged = caption in (None, post.caption) and alt in (None, present_alt)
    if writing.effect == "everywhere" and not (everywhere or is_unchanged):
        raise Refused("conflict", IS_SHARED)
    if writing.effect in ("alone", "everywhere") or is_unchanged:
        await edit_post(caller, post_id, caption=caption, alts=alts)
        await database.require_visible(partition_of(post_id))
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
