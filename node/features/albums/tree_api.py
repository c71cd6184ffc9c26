"""The albums in an album, and one audience for a whole tree."""

from typing import Annotated

from msgspec import Meta

from node.features.album_access.rows import require_album
from node.features.albums import tree_actions
from node.features.albums.api_parts import ALBUM, OWN, render_album
from node.features.albums.tree_reads import children_page
from node.features.albums.tree_views import AudiencePreview, view_preview
from node.features.albums.views import AlbumList, AlbumView, view_albums
from node.features.member_groups.audience_views import GroupId, parse_group_id
from node.http.pagination import Page, PageQuery
from node.http.problems import Body
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.social.audiences import BY_NAME, ME, AudienceName, group_audience
from storage.rows import Reader

routes = Routes("albums")


class TreeAudience(Body, frozen=True, kw_only=True):
    """Without both fields, the audience is that of the album itself."""

    audience: AudienceName | None = None
    group_id: GroupId | None = None


class TreeAudienceChange(TreeAudience, frozen=True):
    version: Annotated[str, Meta(max_length=40)]  # of the preview; another one is a conflict


def _audience(chosen: TreeAudience) -> str | None:
    if group_id := parse_group_id(chosen.group_id):
        return group_audience(group_id)
    if chosen.audience is not None:
        return BY_NAME[chosen.audience]
    return None if group_id is None else ME


@routes.add(
    "GET", f"{ALBUM}/albums", "The albums in an album that you may see, oldest first", query=PageQuery,
    answers={200: AlbumList}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def list_child_albums(node: ReadNode, rows: Reader, viewer: int, page: Page, album_id: int) -> Response:
    listed = album_id, require_album(rows, album_id, viewer)
    albums, last = children_page(rows, listed, viewer, page.open(f"children/{album_id}", int), page.limit)
    return render(AlbumList(view_albums(node, rows, albums, viewer), page.seal(last)))


@routes.add(
    "GET", f"{ALBUM}/tree-audience", "Preview giving your album and all below it one audience",
    query=TreeAudience, answers={200: AudiencePreview}, problems=(*OWN, "invalid_field"),
)  # fmt: skip
def preview_tree_audience(rows: Reader, viewer: int, query: TreeAudience, album_id: int) -> Response:
    return render(view_preview(rows, album_id, viewer, _audience(query)))


@routes.add(
    "PUT", f"{ALBUM}/tree-audience", "Give your album and all below it one audience, as previewed",
    body=TreeAudienceChange, answers={200: AlbumView}, problems=(*OWN, "invalid_field", "conflict"),
    publishes=True,
)  # fmt: skip
async def apply_tree_audience(caller: Caller, body: TreeAudienceChange, album_id: int) -> Response:
    await tree_actions.apply_audience(caller, album_id, _audience(body), body.version)
    return render_album(caller, album_id)
