"""The files of photos and their variants.

Files of public posts are public. The URLs of other files need a signature, which names the viewer for whom it
was made. Whoever has such a URL can read the file until the signature expires, or until what showed
the file is deleted or hidden by moderators.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from io import FileIO
from typing import Final

import trio

from cluster.blob_replication.fetching import BlobUnavailable
from cluster.clock import now_s
from node.auth.tokens import Signer, TokenError
from node.feeds.rendering import SIGNED_S
from node.http.endpoints import ForMainProcess
from node.http.files import answer_file
from node.http.part_files import answer_parts
from node.http.problems import Body, Problem
from node.http.request import STALE_HEADER, Request, Response
from node.http.routes import Routes, parse_query
from node.logs import get_logger
from node.media.blob_index import had
from node.media.probe import MEDIA_TYPES, VIDEO_TYPES
from node.services import ReadServices, Services
from node.social import blobs
from node.social.withheld_files import is_withheld
from node.video.recipes import SECONDS_MAX
from storage.blobs import BlobDamaged, BlobMissing
from storage.part_list import PartList
from storage.shared_files import SharedFile

PUBLIC: Final = "public, max-age=86400, immutable"  # caches may keep a file for a day after it became private
# Not even the browser may keep a private file: it could be shown to the next user after signing out. The
# service worker keeps some for offline use, and deletes them itself.
PRIVATE: Final = "private, no-store"
FILE_POLICY: Final = "default-src 'none'; sandbox"  # harmless even if a browser takes the bytes for a page
PUBLISHED_WITHIN_S: Final = 0.5  # after the photo's post is complete
PUBLISHED_INTERVAL_S: Final = 0.01
MEDIA_ROUTE: Final = "/media/<name>"
VIEW: Final = "media"  # the purpose of the signatures
MODERATORS: Final = (1 << 63) - 1  # in place of a viewer in their signatures: they may see every post
EXTENSIONS: Final = {
    **{one.extension: one.mime for one in (*MEDIA_TYPES, *VIDEO_TYPES)},
    "jpeg": "image/jpeg",
    "jpg": "image/jpeg",
    "m4a": "audio/mp4",
    "vtt": "text/vtt",
}
# Players request the parts of a video until its end.
LONGER_SIGNED_S: Final = {"mp4": SECONDS_MAX, "m4a": SECONDS_MAX, "vtt": SECONDS_MAX}
_NAME: Final = re.compile(r"([0-9a-f]{64})\.([a-z0-9]{3,5})", re.ASCII)

log = get_logger("media")
routes = Routes("media")


class ViewQuery(Body, frozen=True):
    viewer: int | None = None
    expires: int | None = None
    signature: str | None = None
    passing: int | None = None  # of a story or message: devices keep no copy for offline use (`sw.js`)


def sign_view(signer: Signer, viewer: int, name: str, until_s: int) -> str:
    """The query that lets `viewer` see the file `name` until then."""
    return f"viewer={viewer}&expires={until_s}&signature={signer.sign(VIEW, (name, str(viewer)), until_s)}"


@routes.add(
    "GET", MEDIA_ROUTE, "The file of a photo in one of its sizes", query=ViewQuery,
    answers={200: "image/*", 206: "image/*", 304: None}, sign_in="ignored", limit="none",
    problems=("not_found", "range_not_satisfiable"),
)  # fmt: skip
async def blob(services: ReadServices, request: Request, name: str) -> Response:
    digest, etag, headers, parts = await resolve_current(services, request, name)
    if parts is not None:
        if not isinstance(services, Services):
            raise ForMainProcess
        return await answer_parts(request, parts, partial(open_blob, services), etag=etag, headers=headers)
    return answer_file(request, await open_blob(services, digest), etag=etag, headers=headers)


async def resolve_current(
    services: ReadServices, request: Request, name: str
) -> tuple[bytes, str, dict[str, str], PartList | None]:
    """Like `resolve`, but does not deny a file that was published a moment ago: by another node, or by a
    message between partitions that is still under way."""
    try:
        return resolve(services, name, request.query)
    except Problem:
        match = _NAME.fullmatch(name)
        if match is None or not isinstance(services, Services):
            raise
    digest = bytes.fromhex(match[1])
    if not services.database.is_single_node:
        await services.database.require_current(blobs.blob_partition(digest))
        if _is_known(services, digest):  # another node may have yet to deliver the message that publishes it
            await services.database.require_delivered(blobs.blob_partition(digest))
    due = trio.current_time() + PUBLISHED_WITHIN_S
    while services.engine.messages_queued and _is_known(services, digest) and trio.current_time() < due:
        with suppress(Problem):
            return resolve(services, name, request.query)
        await trio.sleep(PUBLISHED_INTERVAL_S)
    return resolve(services, name, request.query)


def _is_known(services: Services, digest: bytes) -> bool:
    """Return whether the blob exists, on this node or on those that store it."""
    with services.database.read() as rows:
        return blobs.is_known(rows, digest)


async def open_blob(services: ReadServices, digest: bytes) -> FileIO | SharedFile:
    """The file from this node, its cache, or another node. Raises Problem unavailable, because its rows
    exist."""
    if not isinstance(services, Services):
        return await _open_in_reader(services, digest)
    try:
        if services.blobs.is_verified(digest):
            return services.blobs.share(digest)
        if services.blob_cache.is_verified(digest):
            return services.blob_cache.share(digest)
    except (BlobMissing, BlobDamaged):
        pass  # another node may have it
    try:
        opened = partial(trio.to_thread.run_sync, _share, services, digest)
        if services.blob_services.fetching.owns_blob(digest):
            return await had(services.blob_services.fetching, digest, opened)
        with suppress(BlobMissing, BlobDamaged):
            return await opened()
        return await services.blob_services.fetching.fetch_cached(digest)
    except (BlobMissing, BlobDamaged, BlobUnavailable) as error:
        log.error("blob_not_served", blob=digest.hex(), reason=str(error))
        raise Problem("unavailable", "this file cannot be read now") from None


def _share(services: Services, digest: bytes) -> SharedFile:
    """Read and verify the file. Raises BlobMissing, BlobDamaged."""
    with suppress(BlobMissing):
        return services.blobs.share(digest)
    return services.blob_cache.share(digest)


async def _open_in_reader(services: ReadServices, digest: bytes) -> FileIO:
    """Open a file in a reader process, by its name: such a process does not learn when a file is removed, so
    it keeps none open."""
    try:
        for files in (services.blobs, services.blob_cache):
            if files.is_verified(digest):
                return files.open(digest)
        return await trio.to_thread.run_sync(_open, services, digest)  # reads and verifies all of it
    except (BlobMissing, BlobDamaged):
        raise ForMainProcess from None


def _open(services: ReadServices, digest: bytes) -> FileIO:
    """Raises BlobMissing, BlobDamaged."""
    try:
        return services.blobs.open(digest)
    except BlobMissing:
        return services.blob_cache.open(digest)


def resolve(
    services: ReadServices, name: str, arguments: Mapping[str, str]
) -> tuple[bytes, str, dict[str, str], PartList | None]:
    """The blob behind a file name, its ETag, its headers, and its parts if it is stored as parts. Raises
    Problem not_found if it does not exist, or if the sender may not see it.

    A node without a connection to the leader does not know whether the file was deleted or made private. Its
    response must not be cached, and has another ETag, so that a cache cannot revalidate its copy with a 304.
    """
    match = _NAME.fullmatch(name)
    if match is None or match[2] not in EXTENSIONS:
        raise Problem("not_found")
    digest = bytes.fromhex(match[1])
    with services.database.read() as rows:
        served = blobs.served(rows, digest)
        parts = blobs.part_list(rows, digest, served) if served else None
    if served is None or served.type != EXTENSIONS[match[2]]:
        raise Problem("not_found")
    if served.public and arguments:  # other sites add arguments of their own to links, such as `fbclid`
        arguments = {name: text for name, text in arguments.items() if name in ViewQuery.__struct_fields__}
    try:
        query = parse_query(ViewQuery, arguments)
    except Problem:
        raise Problem("not_found") from None
    if not served.public:
        check_signature(services.signer, name, query)
        with services.database.read() as rows:
            if is_withheld(rows, digest, query.viewer or 0, is_moderator=query.viewer == MODERATORS):
                raise Problem("not_found")
    headers = {
        "Content-Type": served.type,
        "Cache-Control": PUBLIC if served.public else PRIVATE,
        "Content-Security-Policy": FILE_POLICY,
    }
    if services.database.is_single_node or services.database.is_current((blobs.blob_partition(digest),)):
        return digest, digest.hex(), headers, parts
    headers |= {"Cache-Control": "no-store", STALE_HEADER: "true"}
    return digest, f"{digest.hex()}-stale", headers, parts


def check_signature(signer: Signer, name: str, query: ViewQuery) -> None:
    """Raises Problem not_found, whatever is wrong: without a valid signature the file does not exist."""
    viewer, expires = query.viewer or 0, query.expires or 0
    try:
        if expires > now_s() + SIGNED_S + LONGER_SIGNED_S.get(name.rpartition(".")[2], 0):
            raise TokenError("no signature is valid for so long")
        signer.verify(VIEW, (name, str(viewer)), expires, query.signature or "", now_s())
    except TokenError:
        raise Problem("not_found") from None


def viewer_of(services: Services, request: Request, query: ViewQuery, name: str) -> int:
    """The reader for whom the URL was signed, as `name`, or who is signed in. Raises Problem not_found for an
    invalid signature."""
    if query.signature is None:
        return request.viewer
    viewer, expires = query.viewer or 0, query.expires or 0
    try:
        services.signer.verify(VIEW, (name, str(viewer)), expires, query.signature, now_s())
    except TokenError:
        raise Problem("not_found") from None
    return viewer
