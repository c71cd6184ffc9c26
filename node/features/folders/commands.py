"""Makes the albums of folders, and adds their files. Each command also notes what it has imported."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import require_own_album
from node.features.albums.commands import CreateAlbum, create_album
from node.features.albums.upload_commands import AddAlbumUpload, add_album_upload
from node.features.albums.upload_rows import FOLDER_FILES, FOLDERS, FolderFileKey, FolderKey
from node.features.media.fact_commands import write_facts
from node.features.media.text_commands import described_medium
from node.social import media as media_rows
from node.social.media import NO_MORE, READY
from node.social.records import PhotoFacts
from node.social.visibility import require_active_user
from storage.keys import after

FOLDERS_MAX: Final = 50_000  # of one root, with those whose albums are deleted


class CreateFolderAlbum(CreateAlbum, frozen=True, tag=3134):
    """Like `CreateAlbum`, for the root's partition. If the folder has another album than `replaces`, this
    returns that one."""

    root: int
    mark: bytes
    replaces: int


class AddFolderFile(AddAlbumUpload, frozen=True, tag=3135):
    """Like `AddAlbumUpload`, but only for the album's owner."""

    blob: bytes
    stamp: str


class Sidecar(msgspec.Struct, array_like=True, frozen=True):
    """Texts that take the place of those in a file, unless they are empty. Only the owner sees them."""

    caption: str = ""
    keywords: tuple[str, ...] = ()
    taken: str = ""  # as in `PhotoFacts`


class TakeSidecar(msgspec.Struct, array_like=True, frozen=True, tag=3136):
    """Keeps what the owner or another sidecar has set. Refused `not_found`, `conflict`."""

    owner: int
    media: int
    sidecar: Sidecar


def create_folder_album(apply: Apply, command: CreateFolderAlbum) -> int:
    if command.root != command.owner:
        require_own_album(apply, command.root, command.owner)
    key, prefix = FolderKey(command.root, command.mark), FolderKey.prefix(command.root)
    known = FOLDERS.get(apply, key)
    if known is not None and known != command.replaces:
        return known
    if known is None and any(islice(apply.scan(prefix, after(prefix)), FOLDERS_MAX - 1, FOLDERS_MAX)):
        raise Refused("conflict", f"you have imported {FOLDERS_MAX} folders here; import into another album")
    album_id = create_album(apply, command)
    FOLDERS.put(apply, key, album_id)
    return album_id


def add_folder_file(apply: Apply, command: AddFolderFile) -> None:
    require_own_album(apply, command.album, command.user)
    add_album_upload(apply, command)
    FOLDER_FILES.put(apply, FolderFileKey(command.album, command.blob), command.stamp)


def take_sidecar(apply: Apply, command: TakeSidecar) -> None:
    require_active_user(apply, command.owner)
    before, sidecar = described_medium(apply, command.owner, command.media), command.sidecar
    if before.state != READY:  # The time in the file is not known yet.
        raise Refused("conflict", f"the medium is {before.state}; wait until it is ready")
    more = before.more or NO_MORE
    medium = media_rows.with_more(before, caption=more.caption or sidecar.caption)
    if sidecar.keywords and more.keywords is None:
        medium = media_rows.with_more(medium, keywords=sidecar.keywords)
    media_rows.put(apply, command.owner, command.media, before, medium)
    facts = more.facts or PhotoFacts()
    if "taken" not in facts.typed and not facts.taken.startswith(sidecar.taken):  # The file may know more.
        write_facts(apply, command.owner, command.media, medium, {"taken": sidecar.taken})


def delete_folders_piece(apply: Apply, user: int, limit: int) -> bool:
    """Delete up to `limit` folders of a deleted account. Returns whether none is left."""
    keys = [key for key, _ in islice(FOLDERS.scan(apply, user), limit)]
    for key in keys:
        FOLDERS.delete(apply, key)
    return len(keys) < limit


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    CreateFolderAlbum: create_folder_album,
    AddFolderFile: add_folder_file,
    TakeSidecar: take_sidecar,
}
