"""The page with a user's archives: have one made, download it, and import others."""

from typing import Final

from node.features.archives import api as archives
from node.features.archives.commands import DeleteArchive, RequestArchive
from node.features.imports import linked_api as linked_imports
from node.features.imports import linked_post_commands as linked_posts
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.web.shell import Web
from storage.ids import partition_of

PAGE: Final = "/settings/archives"
STALE: Final = (PAGE, "archives_title")  # where a stale form leads

routes = Routes(WEB)


@routes.add("GET", PAGE, "Your archives")
def archives_page(node: Node, web: Web, request: Request, viewer: int) -> Response:
    found = archives.own_archives(node, viewer)
    with node.database.read() as rows:
        linked, _ = linked_imports.page(rows, viewer, None, linked_imports.PAGE_LIMIT)
        fetching = linked_posts.waiting_posts(rows, viewer)
    return web.page(
        request, "archives.html", archives=found, making=any(one.state == "waiting" for one in found),
        linked=linked, fetching=fetching,
    )  # fmt: skip


@routes.add("POST", PAGE, "Have an archive made", limit="uploads")
async def make_archive(node: Node, web: Web, request: Request, viewer: int) -> Response:
    await web.session_form(request, *STALE)
    archives.check_level(node)
    command = RequestArchive(viewer, "own", web.words(request).language)
    await node.database.do(partition_of(viewer), command, int)
    await node.database.require_visible(partition_of(viewer))
    return web.redirect(PAGE)


@routes.add("POST", PAGE + "/<id:archive_id>/delete", "Delete an archive")
async def delete_archive(node: Node, web: Web, request: Request, viewer: int, archive_id: int) -> Response:
    await web.session_form(request, *STALE)
    await node.database.do(partition_of(viewer), DeleteArchive(viewer, archive_id), grows=False)
    await node.database.require_visible(partition_of(viewer))
    return web.redirect(PAGE)


@routes.add("POST", PAGE + "/linked/clear", "Stop fetching photos for an import, and forget the results")
async def clear_linked(node: Node, web: Web, request: Request, viewer: int) -> Response:
    await web.session_form(request, *STALE)
    await linked_imports.clear_all(node, request, viewer)
    await node.database.require_visible(partition_of(viewer))
    return web.redirect(PAGE)
