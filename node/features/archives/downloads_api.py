"""Downloads of all photos of a post or a profile, as one ZIP file.

The file is made while it is sent (`bundle.py`), so it takes no space and little memory.
Browsers and `heliograph download` can continue it.
"""

from node.features.archives.bundle_checksums import Checksums
from node.features.archives.bundle_responses import send_post, send_profile
from node.features.archives.downloads import POSTS_MAX, ZIP
from node.features.media.rights_commands import require_download
from node.features.posts import reads as post_pages
from node.http.request import Request, Response
from node.http.routes import Routes
from node.runtime.node import Node

routes = Routes("posts")


@routes.add(
    "GET", "/v1/posts/<id:post_id>/download", "All photos of a post, also those of guests, as a ZIP file",
    answers={200: ZIP, 206: ZIP, 304: None}, problems=("not_found", "forbidden", "range_not_satisfiable"),
)  # fmt: skip
async def download_post(
    node: Node, request: Request, checksums: Checksums, viewer: int, post_id: int
) -> Response:
    with node.database.read() as rows:
        post = post_pages.post_page(rows, post_id, viewer).post
        require_download(rows, post.author, viewer, post)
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
