"""Sends the photos of an album in their full size, as far as their authors allow it: one, or a ZIP file.

Large files are made on request. While some are missing, each is made shortly before it is sent, so the
download begins at once, but has no known length. Later downloads have one, and can be continued.
"""

import re
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping
from datetime import UTC, datetime
from functools import partial
from itertools import islice
from pathlib import PurePosixPath
from typing import Final

import trio
from blake3 import blake3

from node.blobs.opening import open_blob
from node.features.album_access.reads import Listed, Shown, find_shown
from node.features.album_access.tree_rows import descendants
from node.features.albums.photographers import media_by, numbered_media
from node.features.albums.reads import file_name, is_credited, is_downloadable, shown_order
from node.features.albums.tree_reads import sight_of
from node.features.archives.bundle import Bundle, BundledFile, StoredFile
from node.features.archives.bundle_checksums import Checksums
from node.features.archives.bundle_responses import (
    BundleBody,
    attachment_headers,
    require_all_restored,
    send_items,
    zip_headers,
)
from node.features.archives.downloads import DownloadItem, bundled, missing_file
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.features.media.described_files import description_for
from node.features.media.described_responses import answer_described
from node.features.video.plain_files import PlainFiles
from node.http.part_files import answer_parts
from node.http.request import Request, Response
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.text_input import cleaned_name, without_middle
from node.social import blob_references
from node.social import media as media_rows
from node.social.records import Media
from node.social.visibility import offers_originals
from storage.rows import Reader

MADE_WITHIN_S: Final = 45.0  # for one file; proxies usually end a response that is silent for a minute
TRIES_MAX: Final = 3  # to make one file; then a smaller one takes its place
MADE_AHEAD: Final = 2  # files; so few that readers of single photos hardly wait
# File systems allow 255 bytes. The rest is for the extension, and for marks such as "-reduced".
NAME_BYTES_MAX: Final = 220
AUTHOR_BYTES_MAX: Final = 90  # of a guest's name within them
TREE_FILES_MAX: Final = 20_000  # in one ZIP file, as in that of a profile
TOO_MANY: Final = "these albums have more than {} photos; download the albums in this one separately"
_UNSAFE: Final = re.compile(r'[<>:"/\\|?*%]+')  # Windows forbids these, and browsers decode the last


async def send_album(
    node: Node,
    request: Request,
    checksums: Checksums,
    listed: Listed,
    viewer: int,
    link: int = 0,
    *,
    by: str = "",
    selected: Collection[int] = (),
) -> Response:
    """Send the `selected` media, those `by` one photographer, or all. A selection of one is sent as its file.

    The caller has checked that the viewer sees the album, and that a guest's `link` allows downloads. Raises
    Problem forbidden if no author does, and not_found if the viewer sees nothing of the selection."""
    with node.database.read() as rows:
        only = selected or media_by(node, rows, listed, by, viewer, link)
        order = numbered_media(node, rows, listed, viewer, link)

    def read() -> tuple[list[DownloadItem], int]:
        with node.database.read() as rows:
            numbered = enumerate(order, 1)
            positions = {media: position for position, media in numbered if only is None or media in only}
            photos = (find_shown(rows, listed, media, viewer, link) for media in positions)
            seen = [shown for shown in photos if shown and shown.medium.variants]
            return album_items(rows, seen, viewer, positions if only else None), len(seen)

    items, seen = await trio.to_thread.run_sync(read)
    if selected and not seen:
        raise Problem("not_found", "the album has no such photo")
    if len(selected) == 1 and items:
        return await send_file(node, request, items[0], viewer)
    name = (safe_name(listed[1].title) or str(listed[0])) + (
        f" ({len(items)} of {seen})" if len(items) < seen else ""
    )
    return await send_full_sizes(node, request, checksums, items, viewer, name)


async def send_tree(
    node: Node, request: Request, checksums: Checksums, listed: Listed, viewer: int
) -> Response:
    """Send an album with a folder for each album below it that the viewer may see. Raises Problem forbidden
    like `send_album`, and conflict for too many photos."""

    def read() -> list[DownloadItem]:
        items: list[DownloadItem] = []
        with node.database.read() as rows:
            for folder, within in _folders(rows, listed, viewer):
                photos = (find_shown(rows, within, media, viewer) for media in shown_order(rows, within))
                seen = [shown for shown in photos if shown and shown.medium.variants]
                items += [item._replace(name=folder + item.name) for item in album_items(rows, seen, viewer)]
                if len(items) > TREE_FILES_MAX:
                    raise Problem("conflict", TOO_MANY.format(TREE_FILES_MAX))
        return items

    items = await trio.to_thread.run_sync(read)
    name = safe_name(listed[1].title) or str(listed[0])
    return await send_full_sizes(node, request, checksums, items, viewer, name)


def _folders(rows: Reader, top: Listed, viewer: int) -> Iterator[tuple[str, Listed]]:
    """Yield each album with its folder. The names differ even where capitals do not count."""
    yield "", top
    folders, used = {top[0]: ""}, set[str]()
    for album_id, album in descendants(rows, top[0], top[1].owner, sight_of(rows, viewer)):
        folder = folders[album.parent] + (safe_name(album.title) or str(album_id))
        while folder.casefold() in used:
            folder += f" ({album_id})"
        used.add(folder.casefold())
        folders[album_id] = f"{folder}/"
        yield folders[album_id], (album_id, album)


async def send_file(node: Node, request: Request, item: DownloadItem, viewer: int) -> Response:
    """Send the bytes that a ZIP file would have of this photo or video."""
    if tracks := _tracks(item, viewer):
        headers = dict(attachment_headers(f"{item.name}.mp4", "video/mp4"))
        return await node.get(PlainFiles).answer(request, tracks, headers)
    if request.method != "HEAD" and (item.photo.owner == viewer or missing_file(item, viewer)):
        await require_all_restored(node, [item.medium.original], viewer)
    file = await _make_file(node, item, viewer)
    with node.database.read() as rows:
        blob = blob_references.served(rows, file.blob) if file else None
    if file is None or blob is None:
        raise Problem("not_found", "the photo was deleted")
    headers, parts = dict(attachment_headers(file.name, blob.type)), StoredFile(file)
    if file.described:
        return await answer_described(request, file.described, partial(open_blob, node), headers)
    return await answer_parts(request, parts, partial(open_blob, node), etag=file.blob.hex(), headers=headers)


async def _make_file(node: Node, item: DownloadItem, viewer: int) -> BundledFile | None:
    """Wait until the viewer's file is made. Returns None if the photo was deleted meanwhile."""
    derived, current = node.get(DerivedFiles), _current(node, item)
    with trio.move_on_after(MADE_WITHIN_S):
        for _ in range(TRIES_MAX):
            if current and (file := missing_file(current, viewer)) and derived.request(item.photo, file):
                await derived.wait(item.photo, file, MADE_WITHIN_S)
                current = _current(node, item)
    if current and missing_file(current, viewer):
        current = current._replace(name=f"{item.name}-reduced")
    with node.database.read() as rows:
        return next(bundled(rows, [current] if current else [], viewer), None)


def _current(node: Node, item: DownloadItem) -> DownloadItem | None:
    with node.database.read() as rows:
        medium = media_rows.get(rows, *item.photo)
    return item._replace(medium=medium) if medium else None


def album_items(
    rows: Reader, photos: Iterable[Shown], viewer: int, positions: Mapping[int, int] | None = None
) -> list[DownloadItem]:
    """Return the photos that the viewer may download, with names that sort in their order. A part of an album
    is numbered by its `positions`, so that the names of two downloads differ."""
    items: dict[int, DownloadItem] = {}
    for shown in photos:
        photo = Photo(shown.post.author, shown.medium.media)
        medium = media_rows.get(rows, *photo) if is_downloadable(rows, shown, viewer) else None
        if medium is not None and photo.media not in items and (photo.owner == viewer or _has_file(medium)):
            guest = shown.photo.guest
            author = shown.author.username if guest is None else safe_name(f"guest {guest}", AUTHOR_BYTES_MAX)
            start = f"{positions[photo.media] if positions else len(items) + 1:04}"
            start += f"-{author}" if guest is not None or is_credited(shown, viewer) else ""
            stem = safe_name(
                PurePosixPath(file_name(shown, viewer)).stem, NAME_BYTES_MAX - len(start.encode())
            )
            name = f"{start}-{stem}" if stem else start
            items[photo.media] = DownloadItem(
                name,
                photo,
                medium,
                offers_originals(shown.post),
                True,
                description=description_for(shown.post, photo.media),
            )
    return list(items.values())


def _has_file(medium: Media) -> bool:
    """Return False for a video of which no size is encoded yet. Others never get its original."""
    video = medium.more.video if medium.more else None
    return video is None or bool(video.plain or video.renditions)


def _tracks(item: DownloadItem, viewer: int) -> list[bytes]:
    """Return the blobs of a video's largest size and its sound, unless the viewer gets a stored file."""
    video = item.medium.more.video if item.medium.more else None
    if video is None or video.plain or item.photo.owner == viewer:
        return []
    largest = max(video.renditions, key=lambda size: size.width * size.height).blob
    return [largest, video.sound] if video.sound else [largest]


async def _with_video(node: Node, item: DownloadItem, viewer: int) -> DownloadItem:
    """Join the tracks of a video, if it needs that."""
    if not (tracks := _tracks(item, viewer)):
        return item
    plain = await node.get(PlainFiles).find(tracks)
    joined = BundledFile(
        name=f"{item.name}.mp4",
        at=datetime.fromtimestamp(item.medium.created_ms / 1000, UTC),
        blob=blake3(b"".join(tracks) + plain.head).digest(),
        size=plain.size,
        parts=(),
        head=plain.head,
        ranges=tuple(plain.spans(len(plain.head), plain.size - len(plain.head))),
    )
    return item._replace(joined=joined)


def safe_name(text: str, bytes_max: int = NAME_BYTES_MAX) -> str:
    """Return a text as a part of a file's name that all systems accept."""
    name = "_".join(filter(None, _UNSAFE.split(cleaned_name(text, len(text)).strip(" .")))).strip(" .")
    return without_middle(name, bytes_max, lambda part: len(part.encode()))


async def send_full_sizes(
    node: Node, request: Request, checksums: Checksums, items: list[DownloadItem], viewer: int, name: str
) -> Response:
    if not items:
        raise Problem("forbidden", "no author offers a photo or a finished video here as a download")
    items = [await _with_video(node, item, viewer) for item in items]
    if not any(missing_file(item, viewer) for item in items):
        return await send_items(node, request, checksums, items, viewer, name)
    sent = [] if request.method == "HEAD" else items
    originals = [
        item.medium.original for item in sent if item.photo.owner == viewer or missing_file(item, viewer)
    ]
    await require_all_restored(node, originals, viewer)
    return Response(200, GrowingBody(node, checksums, sent, viewer), zip_headers(name))


class GrowingBody:
    """A ZIP file whose photos are made while it is sent."""

    def __init__(self, node: Node, checksums: Checksums, items: list[DownloadItem], viewer: int) -> None:
        self._node = node
        self._checksums = checksums
        self._viewer = viewer
        self._waiting = deque(items)
        self._sent: list[BundledFile] = []
        self._section: BundleBody | None = None  # of one file, or of the directory
        self._is_last = False

    def close(self) -> None:
        if self._section is not None:
            self._section.close()

    def __aiter__(self) -> GrowingBody:
        return self

    async def __anext__(self) -> bytes:
        while (chunk := await anext(self._section, None) if self._section else None) is None:
            if self._is_last:
                raise StopAsyncIteration
            self._is_last = not self._waiting
            if self._is_last:
                bundle = await trio.to_thread.run_sync(Bundle, self._sent)
                pieces = bundle.pieces(bundle.directory_start, bundle.size)
            else:
                bundle = await self._next_file()
                pieces = bundle.pieces(0, bundle.directory_start)
                self._sent += bundle.files
            self._section = BundleBody(self._node, bundle, pieces, self._checksums)
        return chunk

    async def _next_file(self) -> Bundle:
        """Return a bundle of the next photo. It is empty if the photo was deleted meanwhile."""
        item = self._waiting.popleft()
        for later in islice(self._waiting, MADE_AHEAD - 1):
            if name := missing_file(later, self._viewer):
                self._node.get(DerivedFiles).request(later.photo, name)
        file = await _make_file(self._node, item, self._viewer)
        return Bundle([file] if file else [])
