"""Downloads of all photos of a post or a profile, as one ZIP file.

The file is made while it is sent (`bundle.py`), so it takes no space and little memory.
Browsers and `heliograph download` can continue it.
"""

import errno
from collections.abc import Iterator
from itertools import islice
from typing import Final

import trio

from node.blobs.opening import open_blob
from node.features.archives.bundle import Bundle, Made
from node.features.archives.bundle_checksums import Checksums
from node.features.archives.downloads import POSTS_MAX, ZIP, Wanted, bundled, lacks_original, wanted_media
from node.features.media.derived_files import DerivedFiles
from node.features.posts import reads as post_pages
from node.http.files import decide
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.request import Request, Response
from node.http.routes import Routes
from node.http.sendfile import FilePart
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import grids
from node.social.keys import UserKey
from node.social.media import ORIGINAL
from node.social.records import USERS
from node.social.visibility import require_access
from storage.part_list import Span

ORIGINALS_WITHIN_S: Final = 20.0  # then the large JPEG takes the place of originals that are not ready

routes = Routes("posts")


# --- for members ---------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/posts/<id:post_id>/download", "All photos of a post, also those of guests, as a ZIP file",
    answers={200: ZIP, 206: ZIP, 304: None}, problems=("not_found", "range_not_satisfiable"),
)  # fmt: skip
async def download_post(
    node: Node, request: Request, checksums: Checksums, viewer: int, post_id: int
) -> Response:
    with node.database.read() as rows:
        post_pages.post_page(rows, post_id, viewer)
    return await send_post(node, request, checksums, post_id, viewer)


@routes.add(
    "GET", "/v1/users/<id:user_id>/download",
    f"All photos of a profile with at most {POSTS_MAX} posts, as a ZIP file",
    answers={200: ZIP, 206: ZIP, 304: None},
    problems=("not_found", "forbidden", "conflict", "range_not_satisfiable"),
)  # fmt: skip
async def download_profile(
    node: Node, request: Request, checksums: Checksums, viewer: int, user_id: int
) -> Response:
    return await send_profile(node, request, checksums, user_id, viewer)


# --- shared with the pages for guests ------------------------------------------------------------------
async def send_post(
    node: Node, request: Request, checksums: Checksums, post_id: int, viewer: int
) -> Response:
    """All photos of a post. The caller has checked that the viewer may see it."""
    return await _send(node, request, checksums, [post_id], viewer, str(post_id), guests=True)


async def send_profile(
    node: Node, request: Request, checksums: Checksums, user: int, viewer: int
) -> Response:
    """The photos of all published posts. Raises Problem conflict if they are too many, and Refused."""
    with node.database.read() as rows:
        require_access(rows, user, viewer)
        account = USERS.get(rows, UserKey(user))
        places = grids.places(rows, user, grids.TOP, own=False)
        posts = [post for _, post in islice(places, POSTS_MAX + 1)]
    if len(posts) > POSTS_MAX:
        detail = f"this profile has more than {POSTS_MAX} posts: download them one by one"
        raise Problem("conflict", detail)
    name = account.username if account else str(user)
    return await _send(node, request, checksums, posts, viewer, name, guests=False)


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
    def read() -> list[Wanted]:
        with node.database.read() as rows:
            return list(wanted_media(rows, posts, viewer, guests=guests))

    def bundle(found: list[Wanted]) -> Bundle:
        with node.database.read() as rows:
            return Bundle(bundled(rows, found, viewer))

    found = await trio.to_thread.run_sync(read)
    if await _make_originals(node, found, viewer):
        found = await trio.to_thread.run_sync(read)
    made = await trio.to_thread.run_sync(bundle, found)
    decided, own = decide(request, made.size, made.etag)
    headers = [
        ("Content-Type", ZIP),
        ("Content-Disposition", f'attachment; filename="{name}.zip"'),  # usernames need no quoting
        ("Cache-Control", PRIVATE),
        ("Content-Security-Policy", FILE_POLICY),
        ("X-Robots-Tag", "noindex"),
        *own,
    ]
    if request.method == "HEAD" or decided.length == 0:
        return Response(decided.status, b"", headers)
    client = f"user:{request.signed.user}" if request.signed else request.address
    checksums.check(client, made.checksummed(decided.start, decided.length), decided.length)
    pieces = made.pieces(decided.start, decided.length)
    return Response(decided.status, BundleBody(node, made, pieces, checksums), headers)


async def _make_originals(node: Node, found: list[Wanted], viewer: int) -> bool:
    """Have missing originals without private data made, and wait for them. Returns whether any was
    missing."""
    derived = node.get(DerivedFiles)
    missing = [one.photo for one in found if lacks_original(one, viewer)]
    with trio.move_on_after(ORIGINALS_WITHIN_S):
        async with trio.open_nursery() as nursery:
            for photo in missing:
                if derived.request(photo, ORIGINAL):
                    nursery.start_soon(derived.wait, photo, ORIGINAL, ORIGINALS_WITHIN_S)
    return bool(missing)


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

    def __aiter__(self) -> "BundleBody":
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
        """The header of a file, or the directory."""
        files = self._bundle.files
        if number < len(files):
            return self._bundle.header(number, await self._checksums.find(self._node, files[number]))
        return self._bundle.directory([await self._checksums.find(self._node, file) for file in files])
