"""Imports folders and their files. Each action can be repeated, and raises Problem or Refused."""

from functools import partial
from typing import Final, Literal, NamedTuple

from node.features.album_access.rows import Album, AlbumPhotoMore
from node.features.album_access.tree_rows import DEPTH_MAX, ancestors
from node.features.albums.actions import (
    allowed_details,
    create_album,
    current_own_album,
    require_room,
    send_to_album,
)
from node.features.albums.commands import TITLE_MAX, AlbumChoices
from node.features.albums.upload_actions import Upload, UploadPost, blob_names, outcome_of, store_upload
from node.features.folders.commands import AddFolderFile, CreateFolderAlbum, Sidecar, TakeSidecar
from node.features.folders.reads import MARK_BYTES, Folder, Verdict, album_of, earlier_verdict, upload_of
from node.features.library.album_actions import choose_for_file, complete_texts
from node.features.library.plans import Texts
from node.features.media.actions import clean_name
from node.features.posts.text_actions import wants_file_texts
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.text_input import cleaned, without_middle
from node.social import media as media_rows
from node.social.album_uses import ALBUM_USES
from node.social.audiences import ME, group_of, narrowest, without_group
from node.social.feature_levels import Level
from node.social.post_states import is_gone
from storage.rows import Reader

BATCH: Final = "folder"  # All imported files of an album are ordered together.
UNNAMED: Final = "–"  # the title of a folder whose name is blank


class FolderFile(NamedTuple):
    """A file of a folder: one that has arrived, or the name of the blob that the caller has uploaded."""

    content: Upload | bytes
    name: str
    stamp: str
    rank: int
    sidecar: Sidecar
    file_texts: bool | None  # as in `Upload`


class Imported(NamedTuple):
    status: Verdict | Literal["added", "processing"]
    blob: bytes
    media: int = 0


async def find_root(caller: Caller, parent: int, audience: str | None) -> tuple[int, str]:
    """Return the root of a tree in an album of the caller, or at the top if `parent` is 0, and the audience
    of its new albums: this one, or else the parent's."""
    caller.node.database.require_level(Level.VERSION_1_3)
    await caller.node.database.require_current(caller.home)
    if not parent:
        return caller.user, ME if audience is None else audience
    album = await current_own_album(caller, parent)
    with caller.node.database.read() as rows:
        if not _has_room_below(rows, album):
            raise Problem(
                "conflict", f"parent_id: this album is {DEPTH_MAX} levels deep, so it takes no albums"
            )
    return parent, album.audience if audience is None else audience


async def make_album(
    caller: Caller, folder: Folder, audience: str, date: str, *, again: bool, is_for_guests: bool = False
) -> int:
    """Return a folder's album, after making it and those above it if they are missing. With `again`, one that
    is gone counts as missing. A new one is no wider than that of the folder above it."""
    with caller.node.database.read() as rows:
        found = album_of(rows, folder, caller.user)
    if found and found.album:
        return found.id
    if found and not again:
        raise Problem("conflict", "this folder's album was trashed, deleted or handed over")
    caller.retry = None  # With it, all albums of the request would get the result of the first.
    if folder.above:
        above_id = await make_album(
            caller, folder.above, audience, date, again=again, is_for_guests=is_for_guests
        )
        audience = narrowest(audience, (await current_own_album(caller, above_id)).audience)
    parent, title = _place(caller, folder)
    choices = AlbumChoices(
        title, audience=without_group(audience), date=date, parent=parent, is_for_guests=is_for_guests or None
    )
    replaces = found.id if found else 0
    command = partial(CreateFolderAlbum, root=folder.root, mark=folder.key.mark, replaces=replaces)
    return await create_album(caller, choices, group_of(audience) or None, command)


def _has_room_below(rows: Reader, album: Album) -> bool:
    return len(list(ancestors(rows, album))) + 1 < DEPTH_MAX


async def require_target(caller: Caller, album_id: int) -> None:
    """Refuse a file before it is read."""
    caller.node.database.require_level(Level.VERSION_1_3)
    await current_own_album(caller, album_id)


def _place(caller: Caller, folder: Folder) -> tuple[int, str]:
    """Return the parent and the title of a new album. One that would be too deep goes into the nearest album
    with room, and has its path from there as its title."""
    above, parent = folder.above, 0 if folder.root == caller.user else folder.root
    with caller.node.database.read() as rows:
        while above is not None:
            found = album_of(rows, above, caller.user)
            if found and found.album and _has_room_below(rows, found.album):
                parent = found.id
                break
            above = above.above
    names = folder.path[len(above.path) if above else 0 :] or folder.path[-1:]
    title = " / ".join(cleaned(name, 4 * TITLE_MAX) or UNNAMED for name in names)
    return parent, without_middle(f"{title} ({folder.part})" if folder.part > 1 else title, TITLE_MAX)


async def add_file(caller: Caller, album_id: int, file: FolderFile, *, again: bool) -> Imported:
    """Add a file to an album, after `require_target` and within `admitted`. The last step notes it as
    imported, so a repetition completes the others. With `again`, a removed one returns."""
    database = caller.node.database
    blobs = [file.content] if isinstance(file.content, bytes) else blob_names(file.content.file)
    await database.require_current(caller.home)
    with database.read() as rows:
        verdict = earlier_verdict(rows, album_id, caller.user, blobs)
        earlier = upload_of(rows, caller.user, blobs)
    if verdict == "present" and earlier:  # It may be another copy, and only this one may have a sidecar.
        texts = await _take_sidecar(caller, earlier.post_id, earlier.media, file)
        await complete_texts(caller, earlier.media, texts, album_id=album_id)
    if verdict == "present" or (verdict and not again):
        return Imported(verdict, blobs[-1])
    await require_room(caller, album_id)
    stored = await _store(caller, file.content)
    if stored.is_processing:
        return Imported("processing", blobs[-1], stored.media)
    texts = await _take_sidecar(caller, stored.post, stored.media, file)
    photo = await choose_for_file(caller, album_id, stored._replace(is_new=False), texts)
    more = AlbumPhotoMore(name=clean_name(file.name), is_full_size=True, batch=BATCH, rank=file.rank)
    command = AddFolderFile(
        caller.user, album_id, photo.post if photo else stored.post, stored.media,
        allowed_details(caller, more), blobs[-1][:MARK_BYTES], file.stamp,
    )  # fmt: skip
    await send_to_album(caller, album_id, command, retry=None, delivered_to=caller.home)
    return Imported("added", blobs[-1], stored.media)


async def _take_sidecar(caller: Caller, post: int, media: int, file: FolderFile) -> Texts:
    """Take the sidecar, unless the photo has further posts, and return what the file publishes. A default
    does not publish texts of earlier uploads."""
    with caller.node.database.read() as rows:
        medium = media_rows.get(rows, caller.user, media)
        is_alone = medium is not None and len(medium.posts) == 1 and medium.state == media_rows.READY
        is_unused = is_alone and not any(ALBUM_USES.scan(rows, post))
    if is_alone and file.sidecar != Sidecar():
        await caller.do(caller.home, TakeSidecar(caller.user, media, file.sidecar), retry=None)
    publishes = bool(is_unused or file.file_texts) and wants_file_texts(caller, file.file_texts)
    return Texts(publishes_file=publishes)


async def _store(caller: Caller, content: Upload | bytes) -> UploadPost:
    if not isinstance(content, bytes):
        return await store_upload(caller, content._replace(name="", file_texts=False))
    with caller.node.database.read() as rows:
        upload = upload_of(rows, caller.user, [content])
    if upload is None or is_gone(upload.post):
        raise Problem("invalid_field", "blob: you have no such upload; send the file")
    return await outcome_of(caller, UploadPost(upload.post_id, upload.media, is_new=False))
