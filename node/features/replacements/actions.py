"""Replaces a photo's file. The action raises Refused and Problem, and returns when its result can be read."""

from contextlib import suppress
from typing import Final

from cluster.partition.commands import Refused
from node.blobs.receiver import Received
from node.features.checks.edit_locks import require_unlocked
from node.features.media.actions import discard_medium, edit_photo, store_temporary, wait_for_variants
from node.features.media.edit_commands import own_medium
from node.features.media.editor import PhotoEditor
from node.features.replacements.commands import NOT_A_PHOTO, ReplaceFile, replaceable
from node.features.replacements.frames import is_same_frame
from node.features.trash import actions as trash
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.media import FAILED, READY, edit_of, replace, source_of
from node.social.records import Media, PhotoEdit

PROCESSED_WITHIN_S: Final = 30.0  # proxies usually give up after a minute
RETRY_AFTER_S: Final = "30"
OTHER_FRAME: Final = (
    "the photo is cropped, and the new file has another frame; send its crop as `edit`; {} shows it whole"
)


async def require_replaceable(caller: Caller, media_id: int) -> Media:
    """Call this before a file is read, too."""
    database = caller.node.database
    database.require_level(Level.VERSION_1_3)
    caller.require_accepted_texts()
    await database.require_current(caller.home)
    with database.read() as rows:
        medium, _ = replaceable(rows, caller.user, media_id)
    await require_unlocked(caller, (*medium.posts, *([caller.user] if medium.avatar else [])))
    return medium


async def replace_file(
    caller: Caller, media_id: int, file: Received, edit: PhotoEdit | None = None
) -> int | None:
    """Return the post in the trash that has the old file. None if the site has no trash, or if the photo has
    this file already. Without an `edit`, the new file gets that of the old one. Abandon the staged file
    afterwards."""
    if not file.size:
        raise Problem("invalid_field", "photo: the file is empty")
    if file.type is None or not file.type.mime.startswith("image/"):
        raise Problem("unsupported_media", file.refusal or NOT_A_PHOTO)
    if (old := await require_replaceable(caller, media_id)).original == file.hash:
        await _edit_present(caller, media_id, edit)
        return None
    new_id = await store_temporary(caller, file)
    try:
        new = await _processed(caller, new_id)
        new_edit = await _kept_edit(caller, old, new) if edit is None else edit
        if new_edit != PhotoEdit() or (_has_credits(new) and not (new.more and new.more.animated)):
            await edit_photo(caller, new_id, new_edit, keeps_credits=_has_credits(new) and _has_credits(old))
        # A report may have arrived meanwhile. And a file of several parts is known by another hash.
        if (present := await require_replaceable(caller, media_id)).original == new.original:
            await discard_medium(caller, new_id)
            await _edit_present(caller, media_id, edit)
            return None
        if source_of(present) != source_of(old):
            raise Problem("conflict", "the photo was cropped or replaced meanwhile; send the file again")
        command = ReplaceFile(caller.user, media_id, new_id)
        old_post = await caller.do(caller.home, command, int, delivered_to=ALL_DESTINATIONS)
    except (Refused, Problem):
        with suppress(Refused):  # It expires anyway.
            await discard_medium(caller, new_id)
        raise
    await caller.node.database.require_visible(caller.home)
    if (await caller.node.site.current_view()).trash_days:
        return old_post
    await trash.empty(caller, trash.items_of([old_post]))
    return None


async def _edit_present(caller: Caller, media_id: int, edit: PhotoEdit | None) -> None:
    """The photo has the file already, but maybe not the crop that came with it."""
    if edit is not None:
        await edit_photo(caller, media_id, edit)


async def _kept_edit(caller: Caller, old: Media, new: Media) -> PhotoEdit:
    """Return the old file's edit if it fits the new one. Raises Problem crop_needed if it does not, and has
    cut something away."""
    edit, editor = replace(edit_of(old) or PhotoEdit(), credits=False), caller.node.get(PhotoEditor)
    if edit == PhotoEdit():
        return edit
    outlines = [await editor.outline(caller.user, medium) for medium in (old, new)]
    if is_same_frame(*outlines) and not (new.more and new.more.animated):
        return edit
    if replace(edit, turns=0) != PhotoEdit():
        raise Problem("crop_needed", OTHER_FRAME)
    return PhotoEdit()


def _has_credits(medium: Media) -> bool:
    return (edit_of(medium) or PhotoEdit()).credits


async def _processed(caller: Caller, media_id: int) -> Media:
    await wait_for_variants(caller.node, media_id, PROCESSED_WITHIN_S)
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        medium = own_medium(rows, caller.user, media_id)
    if medium.state == FAILED:
        raise Problem("invalid_media", medium.failure)
    if medium.state != READY:
        detail = "the site is too busy to process this file now; nothing was changed, so send it again later"
        raise Problem("unavailable", detail, {"Retry-After": RETRY_AFTER_S})
    return medium
