"""The form with which members opt out of the picture search, and its progress for admins."""

from node.features.picture_search.actions import allow_picture_search
from node.features.picture_search.views import view_picture_search
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.web.admin_shell import admin_page
from node.web.shell import Web

routes = Routes(WEB)


@routes.add("POST", "/settings/picture-search", "Allow the picture search, or keep your photos out")
async def save_picture_search_choice(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, "/settings", "settings")
    await allow_picture_search(caller, is_allowed="picture_search" in fields)
    return web.redirect("/settings#picture-search")


@routes.add("GET", "/admin/picture-search", "The progress of the picture search", admins_only=True)
async def picture_search_page(node: Node, web: Web, request: Request) -> Response:
    return admin_page(web, request, "admin_picture_search.html", progress=await view_picture_search(node))
