"""Sends the photos of a post or a profile as one ZIP file, to members and to guests."""

import errno
from collections.abc import Iterator
from itertools import islice
from typing import Final
from urllib.parse import quote

import trio

from node.blobs.opening import open_blob, require_restored
from node.blobs.restores import PER_USER_MAX
from node.features.archives.bundle import Bundle, Made
from node.features.archives.bundle_checksums import Checksums, described_head
from node.features.archives.downloads import (
    POSTS_MAX,
    ZIP,
    DownloadItem,
    bundled,
    download_items,
    missing_file,
    profile_posts,
    username_of,
    year_parts,
)
from node.features.media.derived_files import DerivedFiles
from node.http.files import decide
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.request import Request, Response
from node.http.sendfile import FilePart
from node.runtime.node import Node
from node.runtime.problems import Problem, Restoring
from node.social.media import ORIGINAL
from storage.part_list import Span

ORIGINALS_WITHIN_S: Final = 20.0  # then the large JPEG takes the place of originals that are not ready


class BundleBody:
    """Pieces of a ZIP file as the body of a response. One file is open at a time."""

    def __init__(
        self, node: Node, bundle: Bundle, pieces: Iterator[Made | Span], checksums: Checksums
    ) -> None:
        self._node = node
        self._bundle = bundle
        self._pieces = pieces
        self._checksums = checksums
        self._current: FilePart | None = None

    def close(self) -> None:
        """Close the open file. Can be called several times."""
        if self._current is not None:
            self._current.close()

    def __aiter__(self) -> BundleBody:
        return self

    async def __anext__(self) -> bytes:
        while True:
            if self._current is not None:
                try:
                    return await anext(self._current)
                except StopAsyncIteration:
                    self._current.close()
                    self._current = None
            piece = next(self._pieces, None)
            if piece is None:
                raise StopAsyncIteration
            try:
                if isinstance(piece, Made):
                    return (await self._make(piece.number))[piece.start : piece.start + piece.length]
                self._current = FilePart(await open_blob(self._node, piece.hash), piece.start, piece.length)
            except Problem as problem:
                # The status has been sent. The client notices the error, because bytes are missing at the
                # end.
                raise OSError(errno.EIO, f"ZIP file: {problem}") from None

    async def _make(self, number: int) -> bytes:
        """Return the header of a file, or the directory."""
        files = self._bundle.files
        if number < len(files):
            crc = await self._checksums.find(self._node, files[number])
            return self._bundle.header(number, crc) + await described_head(self._node, files[number])
        return self._bundle.directory([await self._checksums.find(self._node, file) for file in files])


async def send_post(
    node: Node, request: Request, checksums: Checksums, post_id: int, viewer: int
) -> Response:
    """Return all photos of a post. The caller has checked that the viewer may see it."""
    return await _send(node, request, checksums, [post_id], viewer, str(post_id), guests=True)


async def send_profile(
    node: Node,
    request: Request,
    checksums: Checksums,
    user: int,
    viewer: int,
    year: int | None,
    part: int | None,
) -> Response:
    """Return the photos of all published posts, or of one of a year's `year_parts`, from 1. Raises Refused,
    and Problem not_found, or conflict if they are too many."""

    def read() -> tuple[str, list[tuple[int, int]]]:
        with node.database.read() as rows:
            posts = islice(profile_posts(rows, user, viewer, year), None if year else POSTS_MAX + 1)
            return username_of(rows, user), list(posts)

    name, dated = await trio.to_thread.run_sync(read)
    if year is None:
        if len(dated) > POSTS_MAX:
            raise Problem("conflict", f"this profile has more than {POSTS_MAX} posts: download each `year`")
        return await _send(node, request, checksums, [post for _, post in dated], viewer, name, guests=False)
    parts = year_parts(dated).get(year, [])
    if part is None and len(parts) > 1:
        detail = f"{year} has more than {POSTS_MAX} posts: download each `part` from 1 to {len(parts)}"
        raise Problem("conflict", detail)
    if (part or 1) > len(parts):
        raise Problem("not_found", f"{year} has {len(parts)} parts" if parts else f"{year} has no posts")
    name += f"_{year}_{part}" if len(parts) > 1 else f"_{year}"
    return await _send(node, request, checksums, parts[(part or 1) - 1], viewer, name, guests=False)


async def profile_years(node: Node, user: int, viewer: int) -> dict[int, list[list[int]]]:
    """Return the `year_parts` of a profile. Raises Refused."""

    def read() -> dict[int, list[list[int]]]:
        with node.database.read() as rows:
            return year_parts(profile_posts(rows, user, viewer))

    return await trio.to_thread.run_sync(read)


async def _send(
    node: Node,
    request: Request,
    checksums: Checksums,
    posts: list[int],
    viewer: int,
    name: str,
    *,
    guests: bool,
) -> Response:
    def read() -> list[DownloadItem]:
        with node.database.read() as rows:
            return list(download_items(rows, posts, viewer, guests=guests))

    items = await trio.to_thread.run_sync(read)
    if await _make_originals(node, items, viewer):
        items = await trio.to_thread.run_sync(read)
    return await send_items(node, request, checksums, items, viewer, name)


def zip_headers(name: str) -> list[tuple[str, str]]:
    return attachment_headers(f"{name}.zip", ZIP)


def attachment_headers(name: str, media_type: str) -> list[tuple[str, str]]:
    """`name` has no quotation marks, backslashes or control characters."""
    file = f'filename="{name}"' if name.isascii() else f"filename*=UTF-8''{quote(name)}"
    return [
        ("Content-Type", media_type),
        ("Content-Disposition", f"attachment; {file}"),
        ("Cache-Control", PRIVATE),
        ("Content-Security-Policy", FILE_POLICY),
        ("X-Robots-Tag", "noindex"),
    ]


async def send_items(
    node: Node, request: Request, checksums: Checksums, items: list[DownloadItem], viewer: int, name: str
) -> Response:
    """Return the files that exist of these photos, or the requested range of them."""

    def bundle() -> Bundle:
        with node.database.read() as rows:
            return Bundle(bundled(rows, items, viewer))

    return await send_bundle(node, request, checksums, await trio.to_thread.run_sync(bundle), viewer, name)


async def send_bundle(
    node: Node, request: Request, checksums: Checksums, zip_file: Bundle, viewer: int, name: str
) -> Response:
    """Return the ZIP file, or the requested range of it."""
    decided, own = decide(request, zip_file.size, zip_file.etag)
    headers = [*zip_headers(name), *own]
    if request.method == "HEAD" or decided.length == 0:
        return Response(decided.status, b"", headers)
    client = f"user:{request.signed.user}" if request.signed else request.address
    checksums.check(client, zip_file.checksummed(decided.start, decided.length), decided.length)
    await require_all_restored(node, [file.blob for file in zip_file.files], viewer)
    pieces = zip_file.pieces(decided.start, decided.length)
    return Response(decided.status, BundleBody(node, zip_file, pieces, checksums), headers)


async def require_all_restored(node: Node, blobs: list[bytes], viewer: int) -> None:
    """Request archived originals while the response can still say so. Later ones interrupt the download."""
    restoring = None
    for blob in blobs[-PER_USER_MAX:]:
        try:
            await require_restored(node, blob, viewer)
        except Restoring as problem:
            restoring = problem
    if restoring is not None:
        raise restoring


async def _make_originals(node: Node, media: list[DownloadItem], viewer: int) -> bool:
    """Have missing originals without private data made, and wait for them. Returns whether any was
    missing."""
    derived = node.get(DerivedFiles)
    missing = [item.photo for item in media if missing_file(item, viewer)]
    with trio.move_on_after(ORIGINALS_WITHIN_S):
        async with trio.open_nursery() as nursery:
            for photo in missing:
                if derived.request(photo, ORIGINAL):
                    nursery.start_soon(derived.wait, photo, ORIGINAL, ORIGINALS_WITHIN_S)
    return bool(missing)
