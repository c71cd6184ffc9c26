"""The caller's uploads that only albums show."""

from typing import Annotated

from msgspec import Meta

from node.features.home.upload_actions import delete_uploads
from node.features.home.upload_commands import DELETED_MAX
from node.features.home.upload_views import list_name, uploads_page
from node.features.posts.views import PostList
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.social.grids import Place
from storage.rows import Reader

routes = Routes("albums")


class AlbumUploadsQuery(PageQuery, frozen=True):
    unused: bool = False  # only those that are in no album


class ChosenAlbumUploads(Body, frozen=True):
    """Ids that are not in your list of uploads are ignored."""

    post_ids: Annotated[tuple[str, ...], Meta(min_length=1, max_length=DELETED_MAX)]


@routes.add(
    "GET", "/v1/album-uploads", "Your uploads to albums that are not on your profile, the latest first",
    query=AlbumUploadsQuery, answers={200: PostList}, problems=("invalid_cursor",),
)  # fmt: skip
def list_album_uploads(
    node: ReadNode, rows: Reader, viewer: int, query: AlbumUploadsQuery, page: Page
) -> Response:
    after = page.open(list_name(unused=query.unused), Place)
    posts, last = uploads_page(node, rows, viewer, after, page.limit, unused=query.unused)
    return render({"posts": posts, "next_cursor": page.seal(last)})


@routes.add(
    "POST", "/v1/album-uploads/delete", "Delete several of your uploads for good, also from their albums",
    body=ChosenAlbumUploads, answers={204: None}, problems=("invalid_field", "conflict"),
    idempotent_by_key=True,
)  # fmt: skip
async def delete_album_uploads(caller: Caller, body: ChosenAlbumUploads) -> Response:
    await delete_uploads(caller, [checked_id("post_ids", text) for text in body.post_ids])
    return empty()
