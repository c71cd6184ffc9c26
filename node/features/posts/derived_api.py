"""Photos by post, size and format: URLs of files that may not exist yet.

They redirect to the file, which is named by its hash (`media/files_api.py`). The first request has the file
made (`media/derived_files.py`). Until it exists, the URL redirects to the next smaller size, and no cache may
keep that. Who may see the post is checked first, so nobody else can cause any work.
"""

from typing import Final

from cluster.clock import now_ms
from node.features.media.derived_files import DerivedFiles
from node.features.media.derived_queue import Photo
from node.features.media.original_downloads import original_file
from node.features.posts.viewing import find_photo
from node.features.posts.views import Renderer
from node.http.media_files import PRIVATE, ViewQuery, viewer_of
from node.http.request import Request, Response
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import photo_sizes
from node.social.media import ORIGINAL
from node.social.records import Post, PostMedia
from node.social.visibility import GUESTS
from storage.ids import partition_of

# How long browsers may keep a redirect to an existing file. Shorter than the day for which a replaced file
# still exists.
REDIRECT: Final = "public, max-age=3600"
UNCACHED: Final = "no-store"
MADE_WITHIN_S: Final = 2.0  # larger sizes are worth waiting for, because readers see a smaller one meanwhile

routes = Routes("media")


class FileQuery(ViewQuery, frozen=True):
    again: int = 0  # any number: browsers request a URL again only if it differs
    edition: int = 0  # of an edited photo; every number leads to the present one


@routes.add(
    "GET", "/media/<id:post_id>/<id:media_id>/<name>",
    "Redirects to the file of a photo in a size and format, which is made if it does not exist. "
    "`original` is the original without private data, if the post offers it",
    query=FileQuery, answers={302: None, 200: "image/*", 206: "image/*", 304: None}, sign_in="optional",
    limit="none", problems=("not_found", "unavailable", "range_not_satisfiable"),
)  # fmt: skip
async def photo_file(
    node: Node, request: Request, query: FileQuery, post_id: int, media_id: int, name: str
) -> Response:
    size, _, form = name.partition(".")
    is_size = size in photo_sizes.EDGES and form in photo_sizes.FORMATS
    if not is_size and name != ORIGINAL:
        raise Problem("not_found")
    viewer = viewer_of(node, request, query, f"{post_id}/{media_id}")
    post, entry, is_public = await _find(node, post_id, media_id, viewer)
    if name == ORIGINAL:
        if viewer == GUESTS:  # they download the whole post, if their link allows it
            raise Problem("not_found")
        return await original_file(node, request, post_id, post, entry, viewer)
    size = photo_sizes.exact_size(size, entry.width, entry.height)
    file_name = f"{size}.{form}"
    files = _files(post, entry)
    caching = REDIRECT if is_public else PRIVATE
    if photo_sizes.remote_name(entry.variants[0].jpeg):  # no other files are made of it
        file_name = photo_sizes.next_best(size, form, files)
    elif file_name not in files:
        photo = Photo(post.author, media_id)
        is_coming = node.get(DerivedFiles).request(photo, file_name)
        if is_coming and size in photo_sizes.LARGER:
            await node.get(DerivedFiles).wait(photo, file_name, MADE_WITHIN_S)
            post, entry, is_public = await _find(node, post_id, media_id, viewer)
            files = _files(post, entry)
        if file_name not in files:
            file_name, caching = photo_sizes.next_best(size, form, files), UNCACHED
    form = file_name.partition(".")[2]
    url = node.get(Renderer).file_url(files[file_name], form, viewer, not is_public, now_ms())
    return Response(302, b"", [("Location", url), ("Cache-Control", caching)])


async def _find(node: Node, post_id: int, media_id: int, viewer: int) -> tuple[Post, PostMedia, bool]:
    """Return the post, its photo, and whether everybody may see it. Raises Problem not_found if the reader
    may not. Another node may have published the post a moment ago."""
    photo = find_photo(node, post_id, media_id, viewer)
    if photo is None and not node.database.is_single_node:
        await node.database.require_current(partition_of(post_id))
        photo = find_photo(node, post_id, media_id, viewer)
    if photo is None:
        raise Problem("not_found")
    return photo


def _files(post: Post, entry: PostMedia) -> dict[str, bytes]:
    shown = post.more.media if post.more else ()
    derived = shown[post.media.index(entry)].derived if shown else ()
    return photo_sizes.files_of(entry.variants, derived)
