"""The page on which people find their uploads to albums, delete them, or add them to another album."""

from itertools import islice
from typing import Final

from node.features.albums.actions import add_posts
from node.features.albums.commands import TITLE_MAX
from node.features.albums.list_reads import albums_titled
from node.features.home.upload_actions import delete_uploads
from node.features.home.upload_views import list_name, uploads_page
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.entry_photos import entered_in
from node.social.grids import Place
from node.web.lists import list_of
from node.web.shell import Web

UPLOADS: Final = "/settings/album-uploads"
SHOWN: Final = 100  # uploads on a page
OFFERED_MAX: Final = 100  # albums in the list; a filter finds the others
CHOSEN: Final = "post_"  # and an id: the name of a checkbox

routes = Routes(WEB)


@routes.add("GET", UPLOADS, "Your uploads to albums")
def show_album_uploads(node: Node, web: Web, request: Request) -> Response:
    lacks_choice = "none" in request.query  # The trash's form has come back without one.
    return _page(node, web, request, {}, web.words(request)("own_uploads_choose") if lacks_choice else "")


def _page(node: Node, web: Web, request: Request, fields: dict[str, str], error: str = "") -> Response:
    viewer, unused = request.viewer, request.query.get("unused") == "true"
    cursors, after = list_of(node, request, list_name(unused=unused), Place)
    with node.database.read() as rows:
        posts, last = uploads_page(node, rows, viewer, after, SHOWN, unused=unused)
        title = fields.get("title", "")[:TITLE_MAX].strip()
        albums = list(islice(albums_titled(rows, viewer, title), OFFERED_MAX + 1)) if posts else []
        return web.page(
            request, "own_uploads.html", 422 if fields and error else 200, rows=rows, posts=posts,
            error=error, unused=unused, cursor=cursors.next(last), start=request.query.get("cursor", ""),
            all_chosen="all" in request.query and not fields, done="done" in request.query,
            entered={post.id for post in posts if entered_in(rows, int(post.id))},
            albums=albums[:OFFERED_MAX], has_further_albums=len(albums) > OFFERED_MAX, fields=fields,
        )  # fmt: skip


@routes.add("POST", UPLOADS, "Delete uploads, or add them to an album")
async def change_album_uploads(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, UPLOADS, "own_uploads")
    posts = [checked_id("post", name.removeprefix(CHOSEN)) for name in fields if name.startswith(CHOSEN)]
    if fields.get("do") == "filter":
        return await node.database.whole(lambda: _page(node, web, request, fields))
    if not posts or fields.get("do") not in ("add", "delete"):
        return _page(node, web, request, fields, web.words(request)("own_uploads_choose"))
    if fields["do"] == "add":
        album_id = checked_id("album", fields.get("album", ""))
        await add_posts(caller, album_id, posts[::-1])
        return web.redirect(f"/albums/{album_id}")
    await delete_uploads(caller, posts)
    return web.redirect(f"{UPLOADS}?{'unused=true&' if request.query.get('unused') == 'true' else ''}done")
