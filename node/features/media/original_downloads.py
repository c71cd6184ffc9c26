"""Downloads of originals, which authors can offer.

The file has the pixels of the original that were not cropped away, but neither place nor device.
It is made by the first download. It never has a public URL of its own: each download checks the post, so
nobody gets the file once its author offers it no longer.
"""

from functools import partial
from typing import Final

from node.blobs.opening import open_blob, require_restored
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.features.media.described_files import DescribedFile, description_for
from node.features.media.described_responses import answer_described
from node.http.files import answer_file
from node.http.media_files import FILE_POLICY, PRIVATE
from node.http.part_files import answer_parts
from node.http.request import Request, Response
from node.images.probe import BY_MIME, JPEG
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import blob_references
from node.social import media as media_rows
from node.social.keys import UserKey
from node.social.records import USERS, Post, PostMedia
from node.social.visibility import offers_originals
from storage.part_list import Part

MADE_WITHIN_S: Final = 20.0  # a large original may first have to come from another node
RETRY_AFTER_S: Final = "5"


async def original_file(
    node: Node, request: Request, post_id: int, post: Post, entry: PostMedia, viewer: int
) -> Response:
    """Return the original of a photo without private data, as a file to save. Raises Problem."""
    if not offers_originals(post) or not entry.type.startswith("image/"):
        raise Problem("not_found")
    photo = Photo(post.author, entry.media)
    digest = _made(node, photo)
    if digest is None and node.get(DerivedFiles).request(photo, media_rows.ORIGINAL):
        await node.get(DerivedFiles).wait(photo, media_rows.ORIGINAL, MADE_WITHIN_S)
        digest = _made(node, photo)
    if digest is None:
        with node.database.read() as rows:
            medium = media_rows.get(rows, photo.owner, photo.media)
        if medium is not None:
            await require_restored(node, medium.original, viewer, post_id)
        detail = "this file cannot be prepared for download now; try again later"
        raise Problem("unavailable", detail, {"Retry-After": RETRY_AFTER_S})
    with node.database.read() as rows:
        author = USERS.get(rows, UserKey(post.author))
        served = blob_references.served(rows, digest)
        parts = blob_references.part_list(rows, digest, served) if served else None
    kind = BY_MIME.get(served.type if served else entry.type, JPEG)  # it may have been encoded again
    number = f"-{post.media.index(entry) + 1}" if len(post.media) > 1 else ""
    name = f"{author.username if author else 'photo'}-{post_id}{number}.{kind.extension}"
    headers = {
        "Content-Type": kind.mime,
        "Content-Disposition": f'attachment; filename="{name}"',  # usernames need no quoting
        "Cache-Control": PRIVATE,
        "Content-Security-Policy": FILE_POLICY,
    }
    open_part = partial(open_blob, node, reader=lambda: viewer, post=post_id)
    if served and kind == JPEG and (description := description_for(post, entry.media)):
        file = DescribedFile(digest, parts.parts if parts else [Part(digest, served.size)], description)
        return await answer_described(request, file, open_part, headers)
    if parts is not None:
        return await answer_parts(request, parts, open_part, etag=digest.hex(), headers=headers)
    return answer_file(request, await open_part(digest), etag=digest.hex(), headers=headers)


def _made(node: Node, photo: Photo) -> bytes | None:
    """Return the name of the file, if it exists."""
    with node.database.read() as rows:
        medium = media_rows.get(rows, photo.owner, photo.media)
    return media_rows.derived_blobs(medium).get(media_rows.ORIGINAL) if medium else None
