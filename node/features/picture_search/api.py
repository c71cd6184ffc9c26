"""Similar photos, a member's choice about the picture search, and its progress for admins."""

from typing import Final

from node.features.discovery.picture_results import PictureResults
from node.features.discovery.search_views import PAGE
from node.features.picture_search.actions import allow_picture_search
from node.features.picture_search.search_actions import PictureSearcher
from node.features.picture_search.views import PictureSearchStatus, view_picture_search
from node.http.admin_routes import AdminRoutes
from node.http.pagination import PageQuery
from node.http.problems import Body, optional_id
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.picture_vectors import allows_picture_search
from storage.rows import Reader

CHOICE: Final = "/v1/users/me/picture-search"

routes = Routes("accounts")
search_routes = Routes("search")
admin_routes = AdminRoutes("admin_media")


class PictureSearchChoice(Body, frozen=True):
    allowed: bool  # Those who see your photos may find them by what they show.


class SimilarQuery(PageQuery, frozen=True):
    media_id: str | None = None  # None: the post's first photo


@search_routes.add(
    "GET", "/v1/posts/<id:post_id>/similar", "Photos that resemble one of this post", query=SimilarQuery,
    answers={200: PictureResults}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
async def list_similar_photos(
    searcher: PictureSearcher, request: Request, caller: Caller, query: SimilarQuery, post_id: int
) -> Response:
    request.end_turn()
    media_id, limit = optional_id("media_id", query.media_id), query.limit or PAGE
    return render(await searcher.similar(caller, post_id, media_id, cursor=query.cursor, limit=limit))


@routes.add("GET", CHOICE, "Whether the picture search has your photos", answers={200: PictureSearchChoice})
def show_picture_search_choice(rows: Reader, viewer: int) -> Response:
    return render(PictureSearchChoice(allows_picture_search(rows, viewer)))


@routes.add(
    "PUT", CHOICE, "Allow the picture search, or keep your photos out", body=PictureSearchChoice,
    answers={200: PictureSearchChoice}, problems=("conflict",),
)  # fmt: skip
async def put_picture_search_choice(caller: Caller, body: PictureSearchChoice) -> Response:
    await allow_picture_search(caller, is_allowed=body.allowed)
    return render(body)


@admin_routes.add(
    "GET",
    "/v1/admin/picture-search",
    "The progress of the picture search",
    answers={200: PictureSearchStatus},
)
async def show_picture_search(node: Node) -> Response:
    return render(await view_picture_search(node))
