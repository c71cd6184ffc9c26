"""Sends the photos of an album as one ZIP file, in their full size, as far as their authors allow it.

Large files are made on request. While some are missing, each is made shortly before it is sent, so the
download begins at once, but has no known length. Later downloads have one, and can be continued.
"""

import re
from collections import deque
from collections.abc import Iterable
from datetime import UTC, datetime
from itertools import islice
from pathlib import PurePosixPath
from typing import Final

import trio
from blake3 import blake3

from node.features.album_access.reads import Listed, Shown, find_shown
from node.features.albums.reads import file_name, is_downloadable, shown_order
from node.features.archives.bundle import Bundle, BundledFile
from node.features.archives.bundle_checksums import Checksums
from node.features.archives.bundle_responses import BundleBody, require_all_restored, send_items, zip_headers
from node.features.archives.downloads import DownloadItem, bundled, missing_file
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.features.video.plain_files import PlainFiles
from node.http.request import Request, Response
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.text_input import cleaned_name, without_middle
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
_UNSAFE: Final = re.compile(r'[<>:"/\\|?*%]+')  # Windows forbids these, and browsers decode the last


async def send_album(
    node: Node, request: Request, checksums: Checksums, listed: Listed, viewer: int, link: int = 0
) -> Response:
    """The caller has checked that the viewer sees the album, and that a guest's `link` allows downloads.
    Raises Problem forbidden if no author does."""

    def read() -> tuple[list[DownloadItem], int]:
        with node.database.read() as rows:
            photos = (find_shown(rows, listed, media, viewer, link) for media in shown_order(rows, listed))
            seen = [shown for shown in photos if shown and shown.medium.variants]
            return album_items(rows, seen, viewer), len(seen)

    items, seen = await trio.to_thread.run_sync(read)
    name = (_safe(listed[1].title) or str(listed[0])) + (
        f" ({len(items)} of {seen})" if len(items) < seen else ""
    )
    return await send_full_sizes(node, request, checksums, items, viewer, name)


def album_items(rows: Reader, photos: Iterable[Shown], viewer: int) -> list[DownloadItem]:
    """Return the photos that the viewer may download, with names that sort in their order."""
    items: dict[int, DownloadItem] = {}
    for shown in photos:
        photo = Photo(shown.post.author, shown.medium.media)
        medium = media_rows.get(rows, *photo) if is_downloadable(rows, shown, viewer) else None
        if medium is not None and photo.media not in items and (photo.owner == viewer or _has_file(medium)):
            guest = shown.photo.guest
            author = shown.author.username if guest is None else _safe(f"guest {guest}", AUTHOR_BYTES_MAX)
            start = f"{len(items) + 1:04}-{author}"
            stem = _safe(PurePosixPath(file_name(shown, viewer)).stem, NAME_BYTES_MAX - len(start.encode()))
            name = f"{start}-{stem}" if stem else start
            items[photo.media] = DownloadItem(name, photo, medium, offers_originals(shown.post), True)
    return list(items.values())


def _has_file(medium: Media) -> bool:
    """Return False for a video of which no size is encoded yet. Others never get its original."""
    video = medium.more.video if medium.more else None
    return video is None or bool(video.plain or video.renditions)


async def _with_video(node: Node, item: DownloadItem, viewer: int) -> DownloadItem:
    """Join the largest size of a video and its sound, unless the viewer gets a stored file."""
    video = item.medium.more.video if item.medium.more else None
    if video is None or video.plain or item.photo.owner == viewer:
        return item
    largest = max(video.renditions, key=lambda size: size.width * size.height).blob
    plain = await node.get(PlainFiles).find([largest, video.sound] if video.sound else [largest])
    joined = BundledFile(
        name=f"{item.name}.mp4",
        at=datetime.fromtimestamp(item.medium.created_ms / 1000, UTC),
        blob=blake3(largest + video.sound + plain.head).digest(),
        size=plain.size,
        parts=(),
        head=plain.head,
        ranges=tuple(plain.spans(len(plain.head), plain.size - len(plain.head))),
    )
    return item._replace(joined=joined)


def _safe(text: str, bytes_max: int = NAME_BYTES_MAX) -> str:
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

    def __aiter__(self) -> "GrowingBody":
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
        derived, item = self._node.get(DerivedFiles), self._current(self._waiting.popleft())
        for later in islice(self._waiting, MADE_AHEAD - 1):
            if file := missing_file(later, self._viewer):
                derived.request(later.photo, file)
        with trio.move_on_after(MADE_WITHIN_S):
            for _ in range(TRIES_MAX):
                if item and (file := missing_file(item, self._viewer)) and derived.request(item.photo, file):
                    await derived.wait(item.photo, file, MADE_WITHIN_S)
                    item = self._current(item)
        if item and missing_file(item, self._viewer):
            item = item._replace(name=f"{item.name}-reduced")
        with self._node.database.read() as rows:
            return Bundle(bundled(rows, [item] if item else [], self._viewer))

    def _current(self, item: DownloadItem) -> DownloadItem | None:
        with self._node.database.read() as rows:
            medium = media_rows.get(rows, *item.photo)
        return item._replace(medium=medium) if medium else None
