"""The page with a user's archives: have one made, download it, and import others."""

from typing import Final

from node.features.archives import actions as archives
from node.features.archives.views import own_archives
from node.features.imports import actions, linked_post_commands
from node.features.imports.views import PAGE_LIMIT, linked_page
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.web.shell import Web

PAGE: Final = "/settings/archives"
STALE: Final = (PAGE, "archives_title")  # where a stale form leads

routes = Routes(WEB)


@routes.add("GET", PAGE, "Your archives")
def archives_page(node: Node, web: Web, request: Request, viewer: int) -> Response:
    own = own_archives(node, viewer)
    with node.database.read() as rows:
        linked, _ = linked_page(rows, viewer, None, PAGE_LIMIT)
        fetching = linked_post_commands.waiting_posts(rows, viewer)
    return web.page(
        request, "archives.html", archives=own, making=any(archive.state == "waiting" for archive in own),
        linked=linked, fetching=fetching,
    )  # fmt: skip


@routes.add("POST", PAGE, "Have an archive made", limit="uploads")
async def make_archive(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    await web.session_form(request, *STALE)
    await archives.request_archive(caller, web.words(request).language)
    await node.database.require_visible(caller.home)
    return web.redirect(PAGE)


@routes.add("POST", PAGE + "/<id:archive_id>/delete", "Delete an archive")
async def delete_archive(node: Node, web: Web, request: Request, caller: Caller, archive_id: int) -> Response:
    await web.session_form(request, *STALE)
    await archives.delete_archive(caller, archive_id)
    await node.database.require_visible(caller.home)
    return web.redirect(PAGE)


@routes.add("POST", PAGE + "/linked/clear", "Stop fetching photos for an import, and forget the results")
async def clear_linked(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    await web.session_form(request, *STALE)
    await actions.clear_linked_posts(caller)
    await node.database.require_visible(caller.home)
    return web.redirect(PAGE)
